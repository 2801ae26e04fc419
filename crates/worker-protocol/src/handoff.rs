//! Fork orders, and the hand-off message that assigns a role to a newly forked worker.

use crate::layout::PAGE;

/// The length of an encoded [`Handoff`], in bytes.
pub const HANDOFF_BYTES: usize = 16;

/// Maximum number of [`PageRun`]s after a [`Handoff`].
pub const PAGE_RUNS_MAX: usize = 128;

/// Tells a waiting process to fork. The process does not read an order's contents; it distinguishes orders by length.
pub const ORDER_TO_FORK: &[u8] = b"f";

/// Tells a waiting process to continue as if it were its own fork, from the current contents of its memory. Valid only
/// for workers that advertise [`CONTINUES_IN_PLACE`](crate::layout::CONTINUES_IN_PLACE).
pub const ORDER_TO_CONTINUE: &[u8] = b"go";

/// The role of a newly forked process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub enum Role {
    /// Executes one run and exits. Receives one descriptor: its channel.
    Run = 1,
    /// Executes one run, then waits for orders like its parent. Receives three descriptors: its channel, its hand-off
    /// socket and its order socket.
    Line = 2,
    /// Enters another image, then waits for orders. Receives four descriptors: those of [`Role::Line`], and the image.
    Enter = 3,
    /// Like [`Role::Line`], for a waiting process that [continues](ORDER_TO_CONTINUE) without forking. It keeps its
    /// descriptors and receives none.
    Again = 4,
    /// Like [`Role::Run`], and prefaults the pages of a [large run](crate::Done::is_large). Older workers read only the
    /// low byte, and take it for [`Role::Run`].
    LargeRun = 0x101,
}

/// The information that a new process needs before it reads its first frame. It has a fixed layout instead of using
/// protobuf, so that it can be read without allocating.
///
/// | offset | bytes | |
/// |---|---|---|
/// | 0 | 1 | the role |
/// | 1 | 3 | zeros |
/// | 4 | 4 | the node's process id |
/// | 8 | 4 | the active sandbox layers, as bits of [`layer`](crate::layer) |
/// | 12 | 4 | zeros |
/// | 16 | 8 each | up to [`PAGE_RUNS_MAX`] [`PageRun`]s |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handoff {
    /// The process's role.
    pub role: Role,
    /// The node's process id. A child exits if its parent is any other process.
    pub node_pid: u32,
    /// The active sandbox layers.
    pub layers: u32,
}

/// A range of contiguous pages that the process is likely to write. The process pre-faults private copies while it
/// waits for its frame. This is only a hint and does not change the contents of its memory.
///
/// It is encoded as the first page's address, with the page count in the low 12 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageRun {
    /// The address of the first page.
    pub start: u64,
    /// The number of pages.
    pub pages: u64,
}

impl PageRun {
    /// Maximum number of pages in one range.
    pub const PAGES_MAX: u64 = PAGE as u64 - 1;

    /// Packs the range into an integer, which is sent in little-endian byte order.
    pub fn encode(self) -> u64 {
        debug_assert!(self.start.is_multiple_of(PAGE as u64) && self.pages <= Self::PAGES_MAX);
        self.start | self.pages
    }

    /// The inverse of [`Self::encode`].
    pub fn decode(number: u64) -> Self {
        Self {
            start: number & !Self::PAGES_MAX,
            pages: number & Self::PAGES_MAX,
        }
    }
}

impl Role {
    /// The number of file descriptors that accompany a hand-off with this role.
    pub const fn descriptors(self) -> usize {
        match self {
            Self::Run | Self::LargeRun => 1,
            Self::Line => 3,
            Self::Enter => 4,
            Self::Again => 0,
        }
    }
}

impl Handoff {
    /// Encodes the hand-off in little-endian byte order.
    pub fn encode(self) -> [u8; HANDOFF_BYTES] {
        let mut bytes = [0; HANDOFF_BYTES];
        bytes[..2].copy_from_slice(&(self.role as u16).to_le_bytes());
        bytes[4..8].copy_from_slice(&self.node_pid.to_le_bytes());
        bytes[8..12].copy_from_slice(&self.layers.to_le_bytes());
        bytes
    }

    /// Decodes a hand-off. Returns `None` if this build does not know the role.
    pub fn decode(bytes: [u8; HANDOFF_BYTES]) -> Option<Self> {
        let role = match bytes[0] {
            1 if bytes[1] == 1 => Role::LargeRun,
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
    fn golden_encoding_of_a_page_run() {
        let run = PageRun {
            start: 0x1000_2000,
            pages: 7,
        };
        assert_eq!(run.encode(), 0x1000_2007);
        assert_eq!(PageRun::decode(0x1000_2007), run);
    }

    #[test]
    fn large_run_is_a_run_for_older_workers() {
        let handoff = Handoff {
            role: Role::LargeRun,
            node_pid: 7,
            layers: 127,
        };
        assert_eq!(handoff.encode()[0], Role::Run as u8);
        assert_eq!(Handoff::decode(handoff.encode()), Some(handoff));
    }

    #[test]
    fn golden_bytes_of_a_handoff() {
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
