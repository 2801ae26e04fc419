//! The amounts of memory at which the budget acts.

use common::config::MemoryConfig;

const MIB: u64 = 1 << 20;
/// The memory that a byte of a request takes while it is parsed and run: the body, its values and the worker's frame.
const IN_FLIGHT_COPIES: u64 = 3;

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
    /// The requests and replies that one owner can have in flight while memory is not short.
    pub in_flight_max: u64,
}

impl Levels {
    pub fn new(limit: u64, config: MemoryConfig) -> Self {
        let default_reserve = (limit / 12).clamp(32 * MIB, 256 * MIB);
        let reserve = config.reserve_bytes().unwrap_or(default_reserve);
        let default_in_flight = (limit / 32).min(128 * MIB).max(limit / 256);
        Self {
            limit,
            reserve: reserve.min(limit / 2),
            headroom: (limit / 8).clamp(32 * MIB, 512 * MIB),
            large: (limit / 32).max(32 * MIB),
            in_flight_max: config.in_flight_bytes().unwrap_or(default_in_flight),
        }
    }

    /// The node's own work never leaves less available, because the kernel might find no run to kill instead of the node.
    pub fn floor(self) -> u64 {
        self.reserve / 2
    }

    /// The capacity for requests and replies, of which `held_bytes` are in use. It shrinks to what memory can still hold.
    pub fn in_flight(self, available_bytes: u64, held_bytes: usize) -> usize {
        let room_bytes = available_bytes.saturating_sub(self.reserve) / IN_FLIGHT_COPIES;
        self.in_flight_max.min(held_bytes as u64 + room_bytes) as usize
    }

    /// The memory that stays available while idle processes exist.
    pub fn margin(self) -> u64 {
        self.reserve + self.headroom
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_in_flight_get_only_the_memory_that_is_left() {
        let in_flight_mb = |limit_mb, available_mb, held_mb: usize| {
            let levels = Levels::new(limit_mb * MIB, MemoryConfig::default());
            levels.in_flight(available_mb * MIB, held_mb << 20) >> 20
        };
        assert_eq!(in_flight_mb(2048, 1500, 0), 64);
        assert_eq!(in_flight_mb(8192, 8000, 0), 128);
        assert_eq!(in_flight_mb(65_536, 60_000, 0), 256);
        // The reserve of this node is 256 MiB.
        assert_eq!(in_flight_mb(8192, 256 + 150, 0), 50);
        assert_eq!(in_flight_mb(8192, 256 + 30, 40), 50);
        assert_eq!(in_flight_mb(8192, 100, 0), 0);
    }
}
