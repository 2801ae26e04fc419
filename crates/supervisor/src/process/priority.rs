//! CPU scheduling of worker processes and node threads.

use rustix::process::{Pid, getpriority_process};

/// The highest nice value. Even many runs at this priority leave most of the CPU to the node.
const LOWEST_PRIORITY: i32 = 19;

/// The shortest time slice that the kernel accepts, in nanoseconds.
const SHORT_SLICE_NS: u64 = 100_000;
/// The longest time slice that the kernel accepts, in nanoseconds.
const LONG_SLICE_NS: u64 = 100_000_000;
/// Selects the kernel's default time slice.
const DEFAULT_SLICE_NS: u64 = 0;

/// The scheduling class of a run, relative to other owners' runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SchedulingClass {
    /// Normal scheduling.
    #[default]
    Even,
    /// The same CPU share as other runs, but scheduled immediately on wake-up.
    Soon,
    /// Scheduled after other runs.
    Rest,
}

/// Controls the scheduling class of a run's process.
#[derive(Debug)]
pub struct Priority {
    pid: Pid,
    lives_on: bool,
    share: SchedulingClass,
}

impl Priority {
    /// `lives_on` is whether the process may outlive its run, as a session's process does.
    pub fn new(pid: Pid, lives_on: bool) -> Self {
        Self {
            pid,
            lives_on,
            share: SchedulingClass::Even,
        }
    }

    /// Controls the calling thread, which works for many runs in sequence.
    pub fn of_this_thread() -> Self {
        Self::new(rustix::thread::gettid(), true)
    }

    /// Sets the scheduling class. An unprivileged process cannot undo a higher nice value, so a process that outlives
    /// its run gets longer time slices instead, which lets others be scheduled before it.
    pub fn set(&mut self, share: SchedulingClass) {
        if self.share == share || (self.share == SchedulingClass::Rest && !self.lives_on) {
            return;
        }
        self.share = share;
        let nice = getpriority_process(Some(self.pid)).unwrap_or(0);
        let (policy, nice, turn_ns) = match share {
            SchedulingClass::Even => (Policy::Usual, nice, DEFAULT_SLICE_NS),
            SchedulingClass::Soon => (Policy::Usual, nice, SHORT_SLICE_NS),
            SchedulingClass::Rest if self.lives_on => (Policy::Batch, nice, LONG_SLICE_NS),
            SchedulingClass::Rest => (Policy::Batch, LOWEST_PRIORITY, DEFAULT_SLICE_NS),
        };
        set_scheduling(self.pid.as_raw_nonzero().get(), policy, nice, turn_ns);
    }
}

/// Requests short time slices and low wake-up latency for the calling thread, which does brief work that others wait
/// for. Otherwise a thread that wakes it and keeps running holds on to the CPU, even when another CPU is idle.
///
/// Has no effect before Linux 6.12, or if the node uses a real-time policy.
pub fn request_low_latency() {
    // Keep the current nice value. The kernel would refuse a higher priority.
    let nice = getpriority_process(None).unwrap_or(0);
    set_scheduling(0, Policy::AsBefore, nice, SHORT_SLICE_NS);
}

/// Runs blocking work that nobody waits for, and lets other threads be scheduled first meanwhile.
pub fn run_in_background<T>(work: impl FnOnce() -> T) -> T {
    let mut priority = Priority::of_this_thread();
    priority.set(SchedulingClass::Rest);
    let result = work();
    priority.set(SchedulingClass::Even);
    result
}

/// Permanently gives the process the lowest priority.
pub fn set_lowest_priority(pid: Pid) {
    let pid = pid.as_raw_nonzero().get();
    // A signal wakes the process, and the nice value alone would not stop it from preempting the sender.
    set_scheduling(pid, Policy::Batch, LOWEST_PRIORITY, DEFAULT_SLICE_NS);
}

enum Policy {
    AsBefore,
    Usual,
    Batch,
}

/// Calls `sched_setattr`. Failures are ignored because they only affect latency.
fn set_scheduling(thread: i32, policy: Policy, nice: i32, turn_ns: u64) {
    let (policy, flags) = match policy {
        Policy::AsBefore => (0, libc::SCHED_FLAG_KEEP_POLICY),
        Policy::Usual => (libc::SCHED_OTHER, 0),
        Policy::Batch => (libc::SCHED_BATCH, 0),
    };
    let attributes = libc::sched_attr {
        size: size_of::<libc::sched_attr>() as u32,
        sched_policy: policy as u32,
        sched_flags: flags as u64,
        sched_nice: nice,
        sched_priority: 0,
        sched_runtime: turn_ns,
        sched_deadline: 0,
        sched_period: 0,
    };
    // SAFETY: the kernel reads one `sched_attr`, and its `size` field is correct.
    unsafe { libc::syscall(libc::SYS_sched_setattr, thread, &raw const attributes, 0) };
}

#[cfg(test)]
mod tests {
    use std::process::{Child, Command};

    use super::*;

    /// Returns the nice value and the policy: fields 19 and 41 of `stat`. The command name is field 2.
    fn nice_and_policy(child: &Child) -> (String, String) {
        let stat =
            std::fs::read_to_string(format!("/proc/{}/stat", child.id())).expect("read stat");
        let (_, fields) = stat.rsplit_once(')').expect("stat contains a command name");
        let fields: Vec<&str> = fields.split(' ').collect();
        (fields[17].to_owned(), fields[39].to_owned())
    }

    /// Later runs are forked from this process and inherit its priority, possibly when there is no contention.
    #[test]
    fn long_lived_process_regains_its_priority() {
        let mut child = Command::new("sleep")
            .arg("60")
            .spawn()
            .expect("spawn `sleep`");
        let before = nice_and_policy(&child);
        let mut priority = Priority::new(Pid::from_child(&child), true);
        priority.set(SchedulingClass::Rest);
        assert_eq!(nice_and_policy(&child), (before.0.clone(), "3".to_owned()));
        priority.set(SchedulingClass::Even);
        assert_eq!(nice_and_policy(&child), before);
        let mut priority = Priority::new(Pid::from_child(&child), false);
        priority.set(SchedulingClass::Rest);
        priority.set(SchedulingClass::Even);
        assert_eq!(nice_and_policy(&child), ("19".to_owned(), "3".to_owned()));
        child.kill().expect("kill the child");
        child.wait().expect("reap the child");
    }
}
