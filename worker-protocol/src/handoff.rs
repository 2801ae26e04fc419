use crate::layout::PAGE;

/// The length of an encoded [`Handoff`], in bytes.
pub const HANDOFF_BYTES: usize = 16;

/// The most [`PageRun`]s that may follow a [`Handoff`].
pub const PAGE_RUNS_MAX: usize = 128;

/// Has a process that waits fork. It reads no order, and tells them apart by their lengths.
pub const ORDER_TO_FORK: &[u8] = b"f";

/// Has it go on as a fork of it would, from what its memory is by then. Only for workers that tell
/// [`GOES_ON`](crate::layout::GOES_ON).
pub const ORDER_TO_GO_ON: &[u8] = b"go";

/// What a fresh process is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Role {
    /// One run, after which it ends. One descriptor: its channel.
    Run = 1,
    /// A run after which it waits as its parent does. Three: its channel, its hand-off socket, its
    /// socket of orders.
    Line = 2,
    /// It enters another image first and waits then. Four: as for a line, and the image.
    Enter = 3,
    /// As [`Role::Line`], for a process that has waited and [goes on](ORDER_TO_GO_ON) itself. None: it keeps its own.
    Again = 4,
}

/// What a fresh process must know before it reads its first frame. It is no frame of protobuf, since
/// nothing is allocated for it.
///
/// | offset | bytes | |
/// |---|---|---|
/// | 0 | 1 | the role |
/// | 1 | 3 | zeros |
/// | 4 | 4 | the node's process id |
/// | 8 | 4 | the layers of the sandbox in force, bits of [`layer`](crate::layer) |
/// | 12 | 4 | zeros |
/// | 16 | 8 each | none to [`PAGE_RUNS_MAX`] of [`PageRun`] |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handoff {
    /// What the process is for.
    pub role: Role,
    /// The process id of the node: a child whose parent is another one ends.
    pub node_pid: u32,
    /// The layers of the sandbox in force.
    pub layers: u32,
}

/// Pages side by side that the process is likely to write: it makes them its own while it waits for its
/// frame. A hint, which leaves nothing in its memory.
///
/// As bytes it is the address of the first page, with the number of pages in the 12 bits that are zeros there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageRun {
    /// The address of the first one.
    pub start: u64,
    /// How many.
    pub pages: u64,
}

impl PageRun {
    /// The most pages of one run.
    pub const PAGES_MAX: u64 = PAGE as u64 - 1;

    /// As a number, of which the bytes are little-endian.
    pub fn encode(self) -> u64 {
        debug_assert!(self.start.is_multiple_of(PAGE as u64) && self.pages <= Self::PAGES_MAX);
        self.start | self.pages
    }

    /// From that number.
    pub fn decode(number: u64) -> Self {
        Self {
            start: number & !Self::PAGES_MAX,
            pages: number & Self::PAGES_MAX,
        }
    }
}

impl Role {
    /// How many descriptors come with it.
    pub const fn descriptors(self) -> usize {
        match self {
            Self::Run => 1,
            Self::Line => 3,
            Self::Enter => 4,
            Self::Again => 0,
        }
    }
}

impl Handoff {
    /// As bytes, little-endian.
    pub fn encode(self) -> [u8; HANDOFF_BYTES] {
        let mut bytes = [0; HANDOFF_BYTES];
        bytes[0] = self.role as u8;
        bytes[4..8].copy_from_slice(&self.node_pid.to_le_bytes());
        bytes[8..12].copy_from_slice(&self.layers.to_le_bytes());
        bytes
    }

    /// From bytes; nothing for a role that this build does not know.
    pub fn decode(bytes: [u8; HANDOFF_BYTES]) -> Option<Self> {
        let role = match bytes[0] {
            1 => Role::Run,
            2 => Role::Line,
            3 => Role::Enter,
            4 => Role::Again,
            _ => return None,
        };
        let [.., a, b, c, d, e, f, g, h, _, _, _, _] = bytes;
        Some(Self {
            role,
            node_pid: u32::from_le_bytes([a, b, c, d]),
            layers: u32::from_le_bytes([e, f, g, h]),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_of_pages_is_this_number() {
        let run = PageRun {
            start: 0x1000_2000,
            pages: 7,
        };
        assert_eq!(run.encode(), 0x1000_2007);
        assert_eq!(PageRun::decode(0x1000_2007), run);
    }

    #[test]
    fn a_handoff_is_these_bytes() {
        let handoff = Handoff {
            role: Role::Enter,
            node_pid: 0x0102_0304,
            layers: 127,
        };
        let bytes = [3, 0, 0, 0, 4, 3, 2, 1, 127, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(handoff.encode(), bytes);
        assert_eq!(Handoff::decode(bytes), Some(handoff));
        assert_eq!(Handoff::decode([9; HANDOFF_BYTES]), None);
    }
}
