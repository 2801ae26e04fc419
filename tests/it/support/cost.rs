//! Measures what some work costs a process, without its children.

use std::time::Duration;

use super::process;

/// The memory that a request may take for each of its bytes.
const MEMORY_PER_REQUEST_BYTE: usize = 8;
/// The memory that any request may take. Lists have up to 100,000 entries, and the allocator works in large blocks.
const MEMORY_CONSTANT_BYTES: usize = 48 << 20;
/// Ten times the size may cost this many times the CPU time.
const CPU_GROWTH_MAX: u32 = 15;
/// Covers the clock's resolution, which is multiplied too, and caches that other tests disturb.
const CPU_CONSTANT: Duration = Duration::from_millis(500);

/// A measurement in progress. A process can have only one at a time.
pub struct CostProbe {
    pid: i32,
    resident_bytes: usize,
    cpu: Duration,
}

/// The result of a [`CostProbe`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    /// How far the resident memory rose above its level at the start.
    pub peak_bytes: usize,
    /// The CPU time of all threads.
    pub cpu: Duration,
}

impl CostProbe {
    pub fn start(pid: i32) -> Self {
        // Resets the peak to the current resident size.
        std::fs::write(format!("/proc/{pid}/clear_refs"), "5").expect("the process is ours");
        Self {
            pid,
            resident_bytes: status_bytes(pid, "VmRSS:"),
            cpu: cpu_time(pid),
        }
    }

    /// The cost since the start.
    pub fn cost(&self) -> Cost {
        Cost {
            peak_bytes: status_bytes(self.pid, "VmHWM:").saturating_sub(self.resident_bytes),
            cpu: cpu_time(self.pid) - self.cpu,
        }
    }
}

impl Cost {
    /// Whether the memory was in proportion to a request of this size.
    pub fn fits_memory_of(&self, request_bytes: usize) -> bool {
        self.peak_bytes <= MEMORY_PER_REQUEST_BYTE * request_bytes + MEMORY_CONSTANT_BYTES
    }

    /// Whether the CPU time was in proportion to that of a request of a tenth of the size.
    pub fn fits_cpu_of_tenth(&self, tenth: &Self) -> bool {
        self.cpu <= tenth.cpu * CPU_GROWTH_MAX + CPU_CONSTANT
    }
}

fn status_bytes(pid: i32, label: &str) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"));
    let status = status.expect("the process exists");
    let line = status.lines().find_map(|line| line.strip_prefix(label));
    let number = line.and_then(|line| line.split_whitespace().next());
    let kibibytes: usize = number.expect("the process runs").parse().expect("a number");
    kibibytes << 10
}

fn cpu_time(pid: i32) -> Duration {
    let process = process(pid).expect("the process exists");
    let ticks = process.user_ticks + process.system_ticks;
    Duration::from_millis(ticks * 1000 / rustix::param::clock_ticks_per_second())
}

#[test]
fn the_probe_sees_memory_that_was_freed_again() {
    let probe = CostProbe::start(std::process::id().cast_signed());
    drop(std::hint::black_box(vec![1_u8; 2 * MEMORY_CONSTANT_BYTES]));
    let cost = probe.cost();
    assert!(!cost.fits_memory_of(0), "{cost:?}");
}
