use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, pidfd_open, pidfd_send_signal, waitid,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::priority;

/// How long the kernel needs to take an ordinary worker apart, and more.
const SOON: Duration = Duration::from_millis(2);

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// By itself, with this code.
    Code(i32),
    /// By this signal.
    Signal(i32),
    /// Nobody knows: it was reaped elsewhere.
    Unknown,
}

/// A child of this node: a zygote, or what one forked.
///
/// It is held by a pidfd, so a signal can never hit another process that got the same number.
#[derive(Debug)]
pub struct Process {
    pid: Pid,
    pidfd: OwnedFd,
    held: Held,
    /// The processor time of its runs before the present one.
    cpu_before: Duration,
}

/// The processor time of one run.
#[derive(Clone, Copy, Debug)]
pub struct CpuClock {
    pid: Pid,
    before: Duration,
}

impl CpuClock {
    /// What it has used, as long as its process is not reaped.
    pub fn used(self) -> Duration {
        cpu_time(self.pid).saturating_sub(self.before)
    }
}

/// The numbers of all processes that somebody holds, until they are reaped.
static HELD: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

/// One of them.
#[derive(Debug)]
struct Held(i32);

impl Held {
    fn new(pid: Pid) -> Self {
        let pid = pid.as_raw_nonzero().get();
        held().insert(pid);
        Self(pid)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        held().remove(&self.0);
    }
}

fn held() -> MutexGuard<'static, BTreeSet<i32>> {
    HELD.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Leaves those of these processes that nobody holds, dead or alive.
pub fn retain_unheld(pids: &mut Vec<Pid>) {
    let held = held();
    pids.retain(|pid| !held.contains(&pid.as_raw_nonzero().get()));
}

impl Process {
    /// Takes hold of a child that was not reaped yet.
    pub fn open(pid: Pid) -> io::Result<Self> {
        let pidfd = pidfd_open(pid, PidfdFlags::NONBLOCK)?;
        let held = Held::new(pid);
        Ok(Self {
            pid,
            pidfd,
            held,
            cpu_before: Duration::ZERO,
        })
    }

    /// Its number.
    pub fn pid(&self) -> Pid {
        self.pid
    }

    /// Gives way to all others from here on: it has done its work, and to take its memory apart is a good part of what
    /// a small run costs. One that is ended because it took too much does not step back: its memory is wanted.
    pub fn step_back(&self) {
        priority::come_last(self.pid);
    }

    /// The processor time that it has used since it was forked, or has [begun anew](Self::begin_anew).
    pub fn cpu_time(&self) -> Duration {
        // Its number is its own until it is reaped here.
        self.cpu_clock().used()
    }

    /// The same for who asks later.
    pub fn cpu_clock(&self) -> CpuClock {
        CpuClock {
            pid: self.pid,
            before: self.cpu_before,
        }
    }

    /// What it has used so far is no part of its next run.
    pub fn begin_anew(&mut self) {
        self.cpu_before = cpu_time(self.pid);
    }

    /// Kills it; one that is dead already is left alone.
    pub fn kill(&self) {
        // The only failure is that it is gone.
        let _ = pidfd_send_signal(&self.pidfd, Signal::KILL);
    }

    /// Waits for its end and reaps it.
    pub async fn ended(self) -> Exit {
        let _held = self.held;
        // A process that was killed or is done ends within this time, and costs no place in the
        // reactor then.
        tokio::time::sleep(SOON).await;
        if let Some(exit) = reap(&self.pidfd) {
            return exit;
        }
        // SAFETY: the descriptor is owned here and stays open until it is dropped.
        let registered = unsafe { AsyncFd::register_with_interest(self.pidfd, Interest::READABLE) };
        let Ok(pidfd) = registered else {
            return Exit::Unknown;
        };
        loop {
            if let Some(exit) = reap(pidfd.get_ref()) {
                return exit;
            }
            match pidfd.readable().await {
                Ok(mut guard) => guard.clear_ready(),
                Err(_) => return Exit::Unknown,
            }
        }
    }
}

/// The processor time of a process that lives, or is not reaped yet. One that runs at this moment may have used some
/// milliseconds more.
fn cpu_time(pid: Pid) -> Duration {
    let mut clock = 0;
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: both calls write one value of the type that they are given.
    let failed = unsafe {
        libc::clock_getcpuclockid(pid.as_raw_nonzero().get(), &raw mut clock) != 0
            || libc::clock_gettime(clock, &raw mut time) != 0
    };
    match failed {
        true => Duration::ZERO,
        false => Duration::new(time.tv_sec as u64, time.tv_nsec as u32),
    }
}

/// How a process has ended; nothing while it lives.
fn reap(pidfd: &OwnedFd) -> Option<Exit> {
    loop {
        match waitid(
            WaitId::PidFd(pidfd.as_fd()),
            WaitIdOptions::EXITED | WaitIdOptions::NOHANG,
        ) {
            Ok(None) => return None,
            Ok(Some(status)) => {
                return Some(match (status.exit_status(), status.terminating_signal()) {
                    (Some(code), _) => Exit::Code(code),
                    (_, Some(signal)) => Exit::Signal(signal),
                    _ => Exit::Unknown,
                });
            }
            Err(rustix::io::Errno::INTR) => {}
            Err(_) => return Some(Exit::Unknown),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// So that a run that was killed counts too.
    #[tokio::test]
    async fn the_processor_time_of_the_dead_is_known_until_they_are_reaped() {
        const USED: Duration = Duration::from_millis(20);
        let mut child = Command::new("sh")
            .args(["-c", "while :; do :; done"])
            .spawn()
            .expect("a process");
        let process = Process::open(Pid::from_child(&child)).expect("it lives");
        while process.cpu_time() < USED {
            tokio::task::yield_now().await;
        }
        process.kill();
        let status = format!("/proc/{}/status", child.id());
        while !std::fs::read_to_string(&status)
            .expect("it is not reaped")
            .contains("State:\tZ")
        {
            tokio::task::yield_now().await;
        }
        assert!(process.cpu_time() >= USED);
        child.wait().expect("it can be reaped");
        assert_eq!(process.cpu_time(), Duration::ZERO);
    }

    #[tokio::test]
    async fn who_steps_back_takes_a_processor_from_nobody() {
        let mut child = Command::new("sleep").arg("60").spawn().expect("a process");
        let process = Process::open(Pid::from_child(&child)).expect("it lives");
        process.step_back();
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id())).expect("it lives");
        // Nice value and policy: the 19th and the 41st field, counted from the name, which is the second.
        let fields: Vec<&str> = stat
            .rsplit_once(')')
            .expect("a name")
            .1
            .split(' ')
            .collect();
        assert_eq!((fields[17], fields[39]), ("19", "3"));
        process.kill();
        child.wait().expect("it can be reaped");
    }
}
