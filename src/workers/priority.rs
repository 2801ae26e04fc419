//! When the kernel gives a processor to whom.

use rustix::process::{Pid, getpriority_process};

/// What `nice` calls the least share of a processor. Many such runs together still leave the node most of it.
const LOWEST_PRIORITY: i32 = 19;

/// The least that the kernel takes for one turn, in nanoseconds,
const SHORT_TURN_NS: u64 = 100_000;
/// the most,
const LONG_TURN_NS: u64 = 100_000_000;
/// and its own choice.
const USUAL_TURN_NS: u64 = 0;

/// When a run gets a processor beside those of others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Share {
    /// Like all.
    #[default]
    Even,
    /// As much as they, and at once when it is woken.
    Soon,
    /// After them.
    Rest,
}

/// When the process of a run gets a processor.
#[derive(Debug)]
pub struct Priority {
    pid: Pid,
    lives_on: bool,
    share: Share,
}

impl Priority {
    /// For a process that may live on after its run, or not.
    pub fn new(pid: Pid, lives_on: bool) -> Self {
        Self {
            pid,
            lives_on,
            share: Share::Even,
        }
    }

    /// For the thread that asks, which works for one run after the other.
    pub fn of_this_thread() -> Self {
        Self::new(rustix::thread::gettid(), true)
    }

    /// Gives it such a share. Without rights a low priority is for good, so who lives on only has longer turns, and others
    /// go before it.
    pub fn set(&mut self, share: Share) {
        if self.share == share || (self.share == Share::Rest && !self.lives_on) {
            return;
        }
        self.share = share;
        let nice = getpriority_process(Some(self.pid)).unwrap_or(0);
        let (policy, nice, turn_ns) = match share {
            Share::Even => (Policy::Usual, nice, USUAL_TURN_NS),
            Share::Soon => (Policy::Usual, nice, SHORT_TURN_NS),
            Share::Rest if self.lives_on => (Policy::Batch, nice, LONG_TURN_NS),
            Share::Rest => (Policy::Batch, LOWEST_PRIORITY, USUAL_TURN_NS),
        };
        ask(self.pid.as_raw_nonzero().get(), policy, nice, turn_ns);
    }
}

/// This thread does little at a time, and others wait for it: it gets short turns, and soon. Otherwise one that wakes it
/// and goes on keeps the processor meanwhile, even beside an idle one.
///
/// From Linux 6.12 on; before it nothing changes. Nor does it where the node runs in real time.
pub fn come_soon() {
    // What it has already: to ask for more is refused.
    let nice = getpriority_process(None).unwrap_or(0);
    ask(0, Policy::AsBefore, nice, SHORT_TURN_NS);
}

/// This process comes after all others from here on.
pub fn come_last(pid: Pid) {
    let pid = pid.as_raw_nonzero().get();
    // A signal wakes it, and the least share alone would not keep it from taking the sender's processor.
    ask(pid, Policy::Batch, LOWEST_PRIORITY, USUAL_TURN_NS);
}

enum Policy {
    AsBefore,
    Usual,
    Batch,
}

/// Where the kernel refuses, it only takes longer for some.
fn ask(thread: i32, policy: Policy, nice: i32, turn_ns: u64) {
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
    // SAFETY: the kernel reads one `sched_attr` of the size that it names.
    unsafe { libc::syscall(libc::SYS_sched_setattr, thread, &raw const attributes, 0) };
}

#[cfg(test)]
mod tests {
    use std::process::{Child, Command};

    use super::*;

    /// Nice value and policy: the 19th and the 41st field, counted from the name, which is the second.
    fn shown(child: &Child) -> (String, String) {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id())).expect("it lives");
        let (_, fields) = stat.rsplit_once(')').expect("a name");
        let fields: Vec<&str> = fields.split(' ').collect();
        (fields[17].to_owned(), fields[39].to_owned())
    }

    /// Its forks are the runs that come, maybe when nobody else is there.
    #[test]
    fn a_process_that_lives_on_has_its_share_again() {
        let mut child = Command::new("sleep").arg("60").spawn().expect("a process");
        let before = shown(&child);
        let mut priority = Priority::new(Pid::from_child(&child), true);
        priority.set(Share::Rest);
        assert_eq!(shown(&child), (before.0.clone(), "3".to_owned()));
        priority.set(Share::Even);
        assert_eq!(shown(&child), before);
        let mut priority = Priority::new(Pid::from_child(&child), false);
        priority.set(Share::Rest);
        priority.set(Share::Even);
        assert_eq!(shown(&child), ("19".to_owned(), "3".to_owned()));
        child.kill().expect("it can be killed");
        child.wait().expect("it can be reaped");
    }
}
