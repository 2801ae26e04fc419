//! The steps that a worker executes to replace its own memory with an image.

/// The length of an encoded [`Step`], in bytes.
pub const STEP_BYTES: usize = 32;

/// The operation that a step applies to a memory range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum StepKind {
    /// Unmap the range.
    Unmap = 1,
    /// Replace the range with zeroed memory whose protection is `value` (`PROT_*` bits).
    Map = 2,
    /// Discard the range's pages, so that they read as zeros.
    Drop = 3,
    /// Fill the range from the image, starting at offset `value`.
    Read = 4,
    /// Set the range's protection to `value` (`PROT_*` bits).
    Protect = 5,
    /// The final step: resume execution from the image's state.
    Resume = 6,
    /// Replace the range with a private, writable mapping of the image, starting at offset `value`. Valid only for
    /// workers that advertise [`MAPS_FILES`](crate::layout::MAPS_FILES), and only within the arena.
    MapFile = 7,
    /// Fill the range with the bytes that follow this step on the channel. Valid only for workers that advertise
    /// [`RECEIVES_PAGES`](crate::layout::RECEIVES_PAGES).
    Receive = 8,
}

/// One step of entering an image. Steps are sent over the channel back to back, without framing, because the process
/// that reads them is about to lose all of its memory.
///
/// | offset | bytes | |
/// |---|---|---|
/// | 0 | 4 | the kind |
/// | 4 | 4 | zeros |
/// | 8 | 8 | the range's start address |
/// | 16 | 8 | the range's length |
/// | 24 | 8 | the value |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The operation.
    pub kind: StepKind,
    /// The range's start address.
    pub start: u64,
    /// The range's length.
    pub bytes: u64,
    /// See [`StepKind`].
    pub value: u64,
}

impl Step {
    /// Encodes the step in little-endian byte order.
    pub fn encode(self) -> [u8; STEP_BYTES] {
        let mut bytes = [0; STEP_BYTES];
        bytes[..4].copy_from_slice(&(self.kind as u32).to_le_bytes());
        for (word, at) in [(self.start, 8), (self.bytes, 16), (self.value, 24)] {
            bytes[at..at + 8].copy_from_slice(&word.to_le_bytes());
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes_of_a_step() {
        let step = Step {
            kind: StepKind::Protect,
            start: 0x1000_0000_0000,
            bytes: 0x2000,
            value: 1,
        };
        let mut bytes = [0; STEP_BYTES];
        (bytes[0], bytes[13], bytes[17], bytes[24]) = (5, 0x10, 0x20, 1);
        assert_eq!(step.encode(), bytes);
    }
}
