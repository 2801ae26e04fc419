//! Checks a run's memory and process group, and reports its CPU time.
//!
//! A process that uses no CPU time can neither allocate nor fork. While a run waits, the monitor therefore watches only
//! CPU clocks. It does not rely on the worker's frames, because a compromised worker can resume without sending one.

use std::sync::LazyLock;
use std::time::Duration;

use rustix::process::Pid;
use tokio::time::Instant;

use crate::cpu_alarm::CpuAlarm;
use crate::memory_budget::MemoryUsage;
use crate::process::memory::{MemoryEstimator, MemoryMonitor};
use crate::process::priority::Priority;
use crate::process::{CpuClock, Process, cpu_time, proc_file, tracked};
use crate::session::{CommitRefusal, process_group};
use crate::{OomCause, Outcome, RestartCause, RunHost, ticker};

/// How often a run's memory is checked. Most runs finish before the first check.
pub const MEMORY_PERIOD: Duration = Duration::from_millis(10);
/// How often the clocks of a waiting run's group are read, to notice CPU time that its [`CpuAlarm`] has missed.
const BACKSTOP_PERIOD: Duration = Duration::from_millis(200);
/// The shortest pause after a check, which lets the run's frames be handled even if checks are slow.
const PAUSE_MIN: Duration = Duration::from_millis(1);
/// How often a run's CPU time is reported.
const REPORT_PERIOD: Duration = Duration::from_millis(100);
/// How often an [idle](RunHost::is_idle) run's CPU time is reported.
const IDLE_PERIOD: Duration = Duration::from_secs(1);

/// On a CPU without scheduler ticks, the clock of a running process can lag by a second.
static HAS_TICKLESS_CPUS: LazyLock<bool> = LazyLock::new(|| {
    proc_file::read("/sys/devices/system/cpu/nohz_full")
        .is_ok_and(|cpus| cpus.contains(char::is_numeric))
});

/// Monitors the process of one run.
pub struct RunMonitor {
    pub priority: Priority,
    pid: Pid,
    cpu: CpuClock,
    checks_group: bool,
}

impl RunMonitor {
    /// Monitors a process that ends with its run.
    pub fn stateless(process: &Process) -> Self {
        Self::new(process, false)
    }

    /// Monitors a session's process. No fork that the node ordered in its group may be in progress.
    pub fn in_session(process: &Process) -> Self {
        Self::new(process, true)
    }

    fn new(process: &Process, is_in_session: bool) -> Self {
        Self {
            priority: Priority::new(process.pid(), is_in_session),
            pid: process.pid(),
            cpu: process.cpu_clock(),
            checks_group: is_in_session,
        }
    }

    /// Returns the estimator for the memory that the run holds while it waits.
    pub fn memory_estimator(&self) -> MemoryEstimator {
        if self.checks_group {
            MemoryEstimator::without_huge_pages()
        } else {
            MemoryEstimator::default()
        }
    }

    /// The other tracked processes of the run's session, which could fork too.
    fn relatives(&self) -> Vec<Pid> {
        let group = tracked::group_of(self.pid).filter(|_| self.checks_group);
        group
            .into_iter()
            .flat_map(tracked::members)
            .filter_map(Pid::from_raw)
            .filter(|member| *member != self.pid)
            .collect()
    }

    /// Resolves with the run's outcome when it exceeds its memory limit or has an unauthorized process in its group.
    pub async fn violation(&mut self, memory_bytes_max: u64, host: &dyn RunHost) -> Outcome {
        let mut report_due = Instant::now() + REPORT_PERIOD;
        let mut check_due = Instant::now() + MEMORY_PERIOD;
        tokio::time::sleep_until(check_due).await;
        let cpu = self.cpu;
        let mut memory = MemoryMonitor::new(self.pid);
        let mut checked_cpu = None;
        loop {
            // Read the clocks first, so that anything that happens during the checks causes another round.
            let used = cpu.used();
            let relatives = self.relatives();
            let relatives_used = total_cpu_time(&relatives);
            let has_run =
                checked_cpu.replace(used) != Some(used) || used.is_zero() || *HAS_TICKLESS_CPUS;
            if has_run && memory.is_over(memory_bytes_max) {
                return Outcome::OutOfMemory(OomCause::Memory);
            }
            if has_run && let Some(claim) = host.memory() {
                let bytes = if self.checks_group {
                    memory.faulted_bytes()
                } else {
                    memory.anonymous_bytes()
                };
                let usage = MemoryUsage {
                    bytes,
                    bytes_max: memory_bytes_max,
                    may_repeat: host.may_repeat(RestartCause::Memory),
                };
                claim.report_worker(usage, self.pid);
            }
            if self.checks_group && process_group::has_untracked(self.pid).unwrap_or(false) {
                return Outcome::Crashed {
                    signal: None,
                    message: Some(CommitRefusal::Family.to_string()),
                };
            }
            let now = Instant::now();
            let is_report_due = now >= report_due;
            if is_report_due {
                self.priority.set(host.report_cpu_time(used));
                report_due = now + REPORT_PERIOD;
            }
            if has_run {
                check_due = (check_due + MEMORY_PERIOD).max(now + PAUSE_MIN);
                tokio::time::sleep_until(check_due).await;
            } else {
                let deadline = if is_report_due && host.is_idle() {
                    now + IDLE_PERIOD
                } else {
                    report_due
                };
                let alarm = CpuAlarm::set(relatives.iter().copied().chain([self.pid]));
                let is_check_due = move || {
                    cpu.used() != used
                        || total_cpu_time(&relatives) != relatives_used
                        || Instant::now() >= deadline
                };
                match alarm {
                    // The alarm does not cover the time before it was set.
                    Some(_) if is_check_due() => tokio::time::sleep(MEMORY_PERIOD).await,
                    Some(alarm) => tokio::select! {
                        () = alarm.expired() => {}
                        () = ticker::until(BACKSTOP_PERIOD, is_check_due) => {}
                    },
                    None => ticker::until(MEMORY_PERIOD, is_check_due).await,
                }
                check_due = Instant::now();
            }
        }
    }
}

fn total_cpu_time(processes: &[Pid]) -> Duration {
    processes.iter().copied().map(cpu_time).sum()
}
