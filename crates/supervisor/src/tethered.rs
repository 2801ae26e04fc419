//! Runs another program in a process group that cannot outlive the node.
//!
//! The parent-death signal reaches only the direct child, and launchers such as `npx` start the real program as a
//! grandchild. Instead, the node holds both ends of an unused pipe, and each end is set to send `SIGKILL` to the group
//! when an I/O event occurs. Closing either end is such an event for the other. The kernel closes them even if the node
//! is killed, and it refers to the group itself, so a reused process id is never signalled.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::process::ExitStatus;
use std::time::Duration;

use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use tokio::process::{Child, Command};

/// Linux's `F_SETSIG`, which the `libc` crate does not define.
const F_SETSIG: libc::c_int = 10;
/// How often, and at what interval, killed members of the group are checked until they can be reaped.
const REAP_ATTEMPTS_MAX: usize = 100;
const REAP_INTERVAL: Duration = Duration::from_millis(10);

/// A child in its own process group. The whole group is killed when this value is dropped or the node dies.
#[derive(Debug)]
pub struct TetheredProcess {
    /// The group's leader.
    pub child: Child,
    group: Option<Pid>,
    tether: [OwnedFd; 2],
}

impl TetheredProcess {
    /// Starts the command.
    ///
    /// # Errors
    /// The program cannot be executed, or the node has run out of descriptors or processes.
    pub fn spawn(mut command: Command) -> io::Result<Self> {
        let tether: [OwnedFd; 2] = pipe_with(PipeFlags::CLOEXEC)?.into();
        let ends = tether.each_ref().map(AsRawFd::as_raw_fd);
        command.process_group(0);
        // SAFETY: only async-signal-safe calls between fork and exec, on descriptors that are open until after `spawn`.
        unsafe { command.pre_exec(move || ends.into_iter().try_for_each(kill_group_on_event)) };
        let child = command.spawn()?;
        Ok(Self {
            group: child.id().and_then(|id| Pid::from_raw(id.cast_signed())),
            child,
            tether,
        })
    }

    /// Sends `SIGTERM` to the group, unless its leader has been reaped.
    pub fn terminate(&self) {
        if let (Some(group), Some(_)) = (self.group, self.child.id()) {
            // This fails only if the group is already empty.
            let _ = kill_process_group(group, Signal::TERM);
        }
    }

    /// Kills the group and returns the leader's exit status.
    ///
    /// # Errors
    /// The leader cannot be waited for.
    pub async fn kill(mut self) -> io::Result<ExitStatus> {
        drop(self.tether);
        // The leader may have moved to another group. This fails only if it has already exited.
        let _ = self.child.start_kill();
        let status = self.child.wait().await;
        // As process 1 of a container, the node inherits the other members. Otherwise the first call fails.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG;
        for _ in 0..REAP_ATTEMPTS_MAX {
            let reaped = self.group.map(|it| waitid(WaitId::Pgid(Some(it)), options));
            match reaped {
                Some(Ok(Some(_))) => {}
                Some(Ok(None)) => tokio::time::sleep(REAP_INTERVAL).await,
                Some(Err(_)) | None => break,
            }
        }
        status
    }
}

/// Runs in the child, which shares the pipe's open file descriptions with the node until it executes the program.
fn kill_group_on_event(end: RawFd) -> io::Result<()> {
    // SAFETY: `getpid` has no preconditions.
    let group = unsafe { libc::getpid() };
    let settings = [
        (libc::F_SETOWN, -group),
        (F_SETSIG, libc::SIGKILL),
        (libc::F_SETFL, libc::O_ASYNC),
    ];
    for (command, argument) in settings {
        // SAFETY: each of these commands takes an integer.
        if unsafe { libc::fcntl(end, command, argument) } == -1 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}
