//! Derives how many warm sessions and cached heaps fit within the limits on descriptors and processes.

use common::config::Machine;
use rustix::process::{Resource, getrlimit};
use supervisor::session::Session;

/// Warm sessions leave one descriptor in this many to connections, runs and files.
const DESCRIPTORS_PER_RESERVED: u64 = 4;
const RESERVED_DESCRIPTORS_MIN: u64 = 512;
/// The heap cache may use one descriptor in this many.
const DESCRIPTORS_PER_CACHED_HEAP: u64 = 16;
const CACHED_HEAPS_MAX: u64 = 1024;
/// Warm sessions leave this many processes, and half of the rest, to threads, runs, commands and other programs.
const RESERVED_PROCESSES: u64 = 64;
/// With `--verify-states`, the node holds a full copy of each warm session, which the memory budget does not count.
const VERIFIED_SESSIONS_MAX: u64 = 64;

/// The limits that the operating system sets for this node.
#[derive(Clone, Copy)]
pub struct SystemLimits {
    descriptors: u64,
    processes: u64,
}

impl SystemLimits {
    pub fn read() -> Self {
        let soft_limit = |resource| getrlimit(resource).current.unwrap_or(u64::MAX);
        Self {
            descriptors: soft_limit(Resource::Nofile),
            processes: soft_limit(Resource::Nproc)
                .min(Machine::processes_max().unwrap_or(u64::MAX)),
        }
    }

    /// The default of `--sessions-warm-max`.
    pub fn warm_sessions_max(self, verifies_states: bool) -> usize {
        let reserved = (self.descriptors / DESCRIPTORS_PER_RESERVED).max(RESERVED_DESCRIPTORS_MIN);
        let by_descriptors = self.descriptors.saturating_sub(reserved) / Session::DESCRIPTORS;
        let by_processes =
            self.processes.saturating_sub(RESERVED_PROCESSES) / 2 / Session::PROCESSES;
        let ceiling = if verifies_states {
            VERIFIED_SESSIONS_MAX
        } else {
            u64::MAX
        };
        by_descriptors.min(by_processes).clamp(1, ceiling) as usize
    }

    /// The maximum number of files in the heap cache.
    pub fn cached_heaps_max(self) -> usize {
        (self.descriptors / DESCRIPTORS_PER_CACHED_HEAP).min(CACHED_HEAPS_MAX) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tightest_limit_bounds_the_warm_sessions() {
        for (descriptors, processes, sessions) in [
            (65_536, u64::MAX, 3780),
            (1024, u64::MAX, 39),
            (65_536, 256, 48),
            (256, 32, 1),
        ] {
            let limits = SystemLimits {
                descriptors,
                processes,
            };
            assert_eq!(limits.warm_sessions_max(false), sessions);
            assert_eq!(limits.warm_sessions_max(true), sessions.min(64));
        }
    }
}
