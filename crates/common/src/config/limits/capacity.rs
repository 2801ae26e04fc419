//! Derives how many concurrent runs fit in the available memory.

use super::machine::{Machine, MemorySource};

/// The memory that the defaults leave for everything except runs and results, in MiB. A node with sessions was
/// measured at 202, and a run at 50 above its limit before the node stopped it.
const SAFE_RESERVE_MB: u64 = 272;
/// The memory that explicit settings must leave, in MiB. Raising it would keep existing deployments from starting.
pub const NODE_RESERVE_MB: u64 = 128;
/// The default memory limit of a run is never lowered below this, in MiB.
const DEFAULT_MEMORY_MB_MIN: u64 = 96;
/// Default maximum of runs per CPU. With more, runs would spend their wall-clock limit waiting for a CPU.
const RUNS_PER_CPU_MAX: usize = 32;
const READY_PER_CPU: usize = 4;
const KEPT_BYTES_MAX: u64 = 256 << 20;

/// The inputs of the capacity calculation: the operator's flags and values derived from other settings.
#[derive(Clone, Copy, Debug)]
pub struct CapacityInputs {
    /// `--runs-max`.
    pub runs_max: Option<usize>,
    /// `--runs-ready`.
    pub runs_ready: Option<usize>,
    /// `--kept-bytes-max`.
    pub kept_bytes_max: Option<u64>,
    /// The smallest `kept_bytes_max` that holds the largest possible result and output of one execution.
    pub kept_bytes_min: u64,
    /// `--memory-mb`.
    pub memory_mb: u64,
}

/// Capacity limits that fit in the available memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// Maximum concurrent executions.
    pub runs_max: usize,
    /// Number of worker processes forked ahead of requests.
    pub runs_ready: usize,
    /// Maximum total size of retained results and output, in bytes.
    pub kept_bytes_max: u64,
}

/// The configuration needs more memory than is available.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{runs} runs × {memory_mb} MiB + {NODE_RESERVE_MB} MiB reserve for the node + {kept_mb} MiB of retained \
     results = {sum_mb} MiB, more than the {limit_mb} MiB of {source_of_limit}: {}",
    advice(*runs, *fits)
)]
pub struct InsufficientMemory {
    /// The number of concurrent runs.
    pub runs: u64,
    /// The memory limit of each run.
    pub memory_mb: u64,
    /// The memory for retained results and output.
    pub kept_mb: u64,
    /// The total memory required.
    pub sum_mb: u64,
    /// The memory available.
    pub limit_mb: u64,
    /// The source of `limit_mb`.
    pub source_of_limit: MemorySource,
    /// The number of runs that would fit.
    pub fits: u64,
}

fn advice(runs: u64, fits: u64) -> String {
    match (runs, fits) {
        (2.., 1..) => format!("lower --runs-max (at most {fits}) or --memory-mb"),
        _ => "lower --memory-mb or --kept-bytes-max, or give the node more memory".into(),
    }
}

/// The memory that all runs together can use without risking the kernel's OOM killer, in MiB.
pub fn safe_run_memory_mb(machine: &Machine, kept_bytes_max: u64) -> u64 {
    (machine.memory_bytes >> 20).saturating_sub(SAFE_RESERVE_MB + kept_bytes_max.div_ceil(1 << 20))
}

impl Capacity {
    /// The largest default for `--memory-mb` at which one run is safe.
    pub fn default_memory_mb_max(&self, machine: &Machine) -> u64 {
        safe_run_memory_mb(machine, self.kept_bytes_max).max(DEFAULT_MEMORY_MB_MIN)
    }

    /// Derives the values that are not set, and rejects a configuration that does not fit in memory.
    pub fn derive(machine: &Machine, wanted: CapacityInputs) -> Result<Self, InsufficientMemory> {
        let kept_bytes_max = wanted.kept_bytes_max.unwrap_or_else(|| {
            (machine.memory_bytes / 8)
                .min(KEPT_BYTES_MAX)
                .max(wanted.kept_bytes_min)
        });
        let kept_mb = kept_bytes_max.div_ceil(1 << 20);
        let limit_mb = machine.memory_bytes >> 20;
        let fits = limit_mb.saturating_sub(NODE_RESERVE_MB + kept_mb) / wanted.memory_mb;
        let by_cpu = machine.cpus.saturating_mul(RUNS_PER_CPU_MAX);
        let runs_max = wanted.runs_max.unwrap_or_else(|| {
            let safe = safe_run_memory_mb(machine, kept_bytes_max) / wanted.memory_mb;
            let ready = wanted.runs_ready.unwrap_or(0) as u64;
            usize::try_from(safe.max(ready).min(fits))
                .unwrap_or(usize::MAX)
                .clamp(1, by_cpu.max(1))
        });
        let runs = runs_max as u64;
        if runs > fits {
            let sum_mb = runs
                .saturating_mul(wanted.memory_mb)
                .saturating_add(NODE_RESERVE_MB)
                .saturating_add(kept_mb);
            return Err(InsufficientMemory {
                runs,
                memory_mb: wanted.memory_mb,
                kept_mb,
                sum_mb,
                limit_mb,
                source_of_limit: machine.memory_from.clone(),
                fits,
            });
        }
        let runs_ready = wanted.runs_ready.unwrap_or_else(|| {
            machine
                .cpus
                .saturating_mul(READY_PER_CPU)
                .clamp(1, runs_max)
        });
        Ok(Self {
            runs_max,
            runs_ready,
            kept_bytes_max,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    const MIB: u64 = 1 << 20;

    fn machine(memory_mb: u64, cpus: usize) -> Machine {
        Machine {
            memory_bytes: memory_mb * MIB,
            memory_from: MemorySource::Machine,
            cpus,
        }
    }

    fn wanted() -> CapacityInputs {
        CapacityInputs {
            runs_max: None,
            runs_ready: None,
            kept_bytes_max: None,
            kept_bytes_min: 48 * MIB,
            memory_mb: 256,
        }
    }

    #[test]
    fn large_machine_is_limited_by_cpus() {
        let capacity = Capacity::derive(&machine(64 << 10, 2), wanted()).unwrap();
        assert_eq!(
            capacity,
            Capacity {
                runs_max: 64,
                runs_ready: 8,
                kept_bytes_max: 256 * MIB
            }
        );
    }

    #[test]
    fn small_machine_is_limited_by_memory() {
        // 2048 − 272 − 256 = 1520, and 1520 / 256 = 5.9.
        let capacity = Capacity::derive(&machine(2048, 4), wanted()).unwrap();
        assert_eq!(
            capacity,
            Capacity {
                runs_max: 5,
                runs_ready: 5,
                kept_bytes_max: 256 * MIB
            }
        );
        // A node always has one slot.
        let capacity = Capacity::derive(&machine(512, 4), wanted()).unwrap();
        assert_eq!(
            capacity,
            Capacity {
                runs_max: 1,
                runs_ready: 1,
                kept_bytes_max: 64 * MIB
            }
        );
    }

    #[test]
    fn uses_explicit_values_that_fit() {
        let wanted = CapacityInputs {
            runs_max: Some(3),
            runs_ready: Some(2),
            kept_bytes_max: Some(100 * MIB),
            ..wanted()
        };
        let capacity = Capacity::derive(&machine(1024, 1), wanted).unwrap();
        assert_eq!(
            capacity,
            Capacity {
                runs_max: 3,
                runs_ready: 2,
                kept_bytes_max: 100 * MIB
            }
        );
    }

    #[test]
    fn memory_error_shows_calculation() {
        let machine = Machine {
            memory_from: MemorySource::Cgroup(PathBuf::from("/sys/fs/cgroup/memory.max")),
            ..machine(24_576, 2)
        };
        let wanted = CapacityInputs {
            runs_max: Some(128),
            ..wanted()
        };
        let error = Capacity::derive(&machine, wanted).unwrap_err();
        assert_eq!(
            error.to_string(),
            "128 runs × 256 MiB + 128 MiB reserve for the node + 256 MiB of retained results = 33152 MiB, \
             more than the 24576 MiB of the memory limit in /sys/fs/cgroup/memory.max: \
             lower --runs-max (at most 94) or --memory-mb"
        );
    }

    #[test]
    fn rejects_machine_too_small_for_one_run() {
        let error = Capacity::derive(&machine(300, 2), wanted()).unwrap_err();
        assert_eq!((error.runs, error.fits, error.sum_mb), (1, 0, 432));
        assert!(error.to_string().contains("lower --memory-mb"), "{error}");
    }

    #[test]
    fn absurd_numbers_do_not_overflow() {
        let wanted = CapacityInputs {
            runs_max: Some(usize::MAX),
            memory_mb: u64::MAX,
            ..wanted()
        };
        let error = Capacity::derive(&machine(1024, 1), wanted).unwrap_err();
        assert_eq!(error.sum_mb, u64::MAX);
    }
}
