//! The amounts of memory at which the budget acts.

use common::config::MemoryConfig;
use common::config::capacity::{IN_FLIGHT_COPIES, in_flight_bytes};

const MIB: u64 = 1 << 20;

/// The thresholds of a node, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Levels {
    /// The node's memory.
    pub limit: u64,
    /// With less available, runs are paused and stopped. It holds the node's code and absorbs growth between two readings.
    pub reserve: u64,
    /// Idle processes are evicted to keep this much available beyond the reserve.
    pub headroom: u64,
    /// Runs that use this much take turns when memory is short.
    pub large: u64,
}

impl Levels {
    pub fn new(limit: u64, config: MemoryConfig) -> Self {
        let default_reserve = (limit / 12).clamp(32 * MIB, 256 * MIB);
        let reserve = config.reserve_bytes().unwrap_or(default_reserve);
        Self {
            limit,
            reserve: reserve.min(limit / 2),
            headroom: (limit / 8).clamp(32 * MIB, 512 * MIB),
            large: (limit / 32).max(32 * MIB),
        }
    }

    /// The node's own work never leaves less available, because the kernel might find no run to kill instead of the node.
    pub fn floor(self) -> u64 {
        self.reserve / 2
    }

    /// The capacity for requests and replies, of which `held_bytes` are in use. It shrinks to what memory can still hold.
    pub fn in_flight(self, available_bytes: u64, held_bytes: usize) -> usize {
        let room_bytes = available_bytes.saturating_sub(self.reserve) / IN_FLIGHT_COPIES;
        in_flight_bytes(self.limit).min(held_bytes as u64 + room_bytes) as usize
    }

    /// The memory that stays available while idle processes exist.
    pub fn margin(self) -> u64 {
        self.reserve + self.headroom
    }
}
