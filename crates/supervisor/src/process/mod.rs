//! A pidfd handle to a child process: killing, reaping and CPU accounting.

pub(super) mod child;
pub(super) mod group_probe;
pub(super) mod guard;
pub(super) mod memory;
mod orphans;
pub(super) mod parked;
pub(super) mod priority;
pub(super) mod proc_file;
pub(super) mod spawner;
pub(super) mod tracked;

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, pidfd_open, pidfd_send_signal, setpgid, waitid,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use self::tracked::TrackedPid;

/// Comfortably longer than the kernel needs to tear down a typical worker.
const TEARDOWN_WAIT: Duration = Duration::from_millis(2);

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// It exited with this exit code.
    Code(i32),
    /// It was killed by this signal.
    Signal(i32),
    /// The status is unknown because it was reaped elsewhere.
    Unknown,
}

/// A child process of this node: a zygote or one of its forks.
///
/// The handle is a pidfd, so a signal can never reach another process that reuses the process id.
#[derive(Debug)]
pub struct Process {
    pid: Pid,
    pidfd: OwnedFd,
    held: TrackedPid,
    /// CPU time used before the current run.
    cpu_before: Duration,
}

/// Measures the CPU time of one run.
#[derive(Clone, Copy, Debug)]
pub struct CpuClock {
    pid: Pid,
    before: Duration,
}

impl CpuClock {
    /// CPU time used by the run. Valid until the process is reaped.
    pub fn used(self) -> Duration {
        cpu_time(self.pid).saturating_sub(self.before)
    }
}

impl Process {
    /// Opens a handle to a child that has not been reaped yet.
    pub fn open(pid: Pid) -> io::Result<Self> {
        let pidfd = pidfd_open(pid, PidfdFlags::NONBLOCK)?;
        let held = TrackedPid::new(pid);
        Ok(Self {
            pid,
            pidfd,
            held,
            cpu_before: Duration::ZERO,
        })
    }

    /// The process id.
    pub fn pid(&self) -> Pid {
        self.pid
    }

    /// Gives a finished process the lowest priority, because tearing down its memory is a large part of a small run's
    /// cost. Not used for a process that exceeded a limit, whose memory should be freed quickly.
    pub fn deprioritize(&self) {
        priority::set_lowest_priority(self.pid);
    }

    /// CPU time used since the fork, or since the last call to [`Self::reset_cpu_clock`].
    pub fn cpu_time(&self) -> Duration {
        // The process id cannot be reused until this handle reaps the process.
        self.cpu_clock().used()
    }

    /// Returns a clock that reads the same CPU time later, without borrowing the process.
    pub fn cpu_clock(&self) -> CpuClock {
        CpuClock {
            pid: self.pid,
            before: self.cpu_before,
        }
    }

    /// Excludes the CPU time used so far from the next run.
    pub fn reset_cpu_clock(&mut self) {
        self.cpu_before = cpu_time(self.pid);
    }

    /// Kills the process. Does nothing if it is already dead.
    pub fn kill(&self) {
        // This fails only if the process is gone.
        if pidfd_send_signal(&self.pidfd, Signal::KILL).is_ok() {
            // It can no longer fork, and as a zombie in its group it would make `group_probe` inconclusive.
            let _ = setpgid(Some(self.pid), Some(self.pid));
        }
    }

    /// Waits for the process to exit and reaps it.
    pub async fn wait_for_exit(self) -> Exit {
        let _held = self.held;
        // A killed or finished process usually exits within this time, which saves registering it with the reactor.
        tokio::time::sleep(TEARDOWN_WAIT).await;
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

/// The kernel's id of a process's scheduler clock. `clock_getcpuclockid` would add a system call to validate it.
pub(crate) fn cpu_clock_id(pid: Pid) -> libc::clockid_t {
    const SCHEDULER_CLOCK: libc::clockid_t = 2;
    (!pid.as_raw_pid() << 3) | SCHEDULER_CLOCK
}

/// CPU time of a process that has not been reaped. For a process that is currently running, the value may lag by a few
/// milliseconds.
pub(crate) fn cpu_time(pid: Pid) -> Duration {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the call writes one `timespec` through a valid pointer.
    if unsafe { libc::clock_gettime(cpu_clock_id(pid), &raw mut time) } != 0 {
        return Duration::ZERO;
    }
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Reaps the process and returns its exit status, or `None` if it is still alive.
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

    /// The CPU time of a killed run must be accounted for too.
    #[tokio::test]
    async fn cpu_time_is_available_until_reaped() {
        const USED: Duration = Duration::from_millis(20);
        let mut child = Command::new("sh")
            .args(["-c", "while :; do :; done"])
            .spawn()
            .expect("spawn `sh`");
        let process = Process::open(Pid::from_child(&child)).expect("open the process");
        while process.cpu_time() < USED {
            tokio::task::yield_now().await;
        }
        process.kill();
        let status = format!("/proc/{}/status", child.id());
        while !std::fs::read_to_string(&status)
            .expect("the process should not be reaped yet")
            .contains("State:\tZ")
        {
            tokio::task::yield_now().await;
        }
        assert!(process.cpu_time() >= USED);
        child.wait().expect("reap the child");
        assert_eq!(process.cpu_time(), Duration::ZERO);
    }

    #[tokio::test]
    async fn finished_process_gets_lowest_priority() {
        let mut child = Command::new("sleep")
            .arg("60")
            .spawn()
            .expect("spawn `sleep`");
        let process = Process::open(Pid::from_child(&child)).expect("open the process");
        process.deprioritize();
        let stat =
            std::fs::read_to_string(format!("/proc/{}/stat", child.id())).expect("read stat");
        // The nice value and the policy are fields 19 and 41. The command name is field 2.
        let fields: Vec<&str> = stat
            .rsplit_once(')')
            .expect("stat contains a command name")
            .1
            .split(' ')
            .collect();
        assert_eq!((fields[17], fields[39]), ("19", "3"));
        process.kill();
        child.wait().expect("reap the child");
    }
}
