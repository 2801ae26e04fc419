//! The first process of a kept sandbox. It starts the commands, so that they inherit the whole confinement, and reaps
//! what they leave behind. It is the node's own executable, started with [`ARGUMENT`].
//!
//! The kernel drops all signals from inside the sandbox for which PID 1 has no handler, so it survives `kill -9 -1`.

use std::fs::File;
use std::io::{self, BufReader};
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{DupFlags, Errno, dup2, dup3, fcntl_dupfd_cloexec};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use rustix::process::{
    DumpableBehavior, Pid, PidfdFlags, WaitOptions, pidfd_open, set_dumpable_behavior, wait,
};

use super::protocol::{self, Program, Reply};

/// The only argument of this process.
pub(super) const ARGUMENT: &str = "--sandbox-init";
/// The descriptor of a command's third output stream.
const REPORT_FD: i32 = 3;
/// How often orphans are reaped. The exit of a command is noticed at once.
const REAP_PERIOD: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 50_000_000,
};
const SIGNAL_EXIT_CODE_BASE: i32 = 128;

/// Serves a kept sandbox if this process was started for that. Call it first in `main`, before any thread starts.
pub fn serve_if_sandbox_init() -> Option<ExitCode> {
    if std::process::id() != 1 || std::env::args_os().nth(1)? != ARGUMENT {
        return None;
    }
    let Err(error) = Init::new().and_then(Init::serve);
    eprintln!("the sandbox's first process failed: {error}");
    Some(ExitCode::FAILURE)
}

struct Init {
    null: File,
    /// Reserves [`REPORT_FD`]. It is inherited only while a command with that stream starts.
    report: OwnedFd,
    command: Option<StartedCommand>,
}

struct StartedCommand {
    pid: Pid,
    pidfd: OwnedFd,
    replies: OwnedFd,
}

impl Init {
    fn new() -> io::Result<Self> {
        // Otherwise commands could open this process's descriptors and executable in `/proc`.
        set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
        rustix::thread::set_name(c"init")?;
        let report = fcntl_dupfd_cloexec(io::stdin(), REPORT_FD)?;
        if report.as_raw_fd() != REPORT_FD {
            return Err(io::Error::other("it has inherited an unknown descriptor"));
        }
        Ok(Self {
            null: File::open("/dev/null")?,
            report,
            command: None,
        })
    }

    fn serve(mut self) -> io::Result<std::convert::Infallible> {
        let requests = io::stdin();
        loop {
            let mut watched = vec![PollFd::new(&requests, PollFlags::IN)];
            let exit = self.command.as_ref().map(|command| &command.pidfd);
            watched.extend(exit.map(|pidfd| PollFd::new(pidfd, PollFlags::IN)));
            match poll(&mut watched, Some(&REAP_PERIOD)) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(errno) => return Err(errno.into()),
            }
            self.reap();
            match protocol::receive(&requests) {
                Ok((kind, descriptors)) if !kind.is_empty() => self.answer(kind[0], descriptors),
                Ok(_) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
    }

    fn reap(&mut self) {
        let mut ended = None;
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            if let Some(command) = self.command.take_if(|command| command.pid == pid) {
                let signal = status.terminating_signal().unwrap_or_default();
                let code = status
                    .exit_status()
                    .unwrap_or(SIGNAL_EXIT_CODE_BASE + signal);
                ended = Some((command.replies, code));
            }
        }
        if let Some((replies, code)) = ended {
            reply(&replies, Reply::Exited { code }, &[]);
        }
    }

    fn answer(&mut self, kind: u8, descriptors: Vec<OwnedFd>) {
        let mut descriptors = descriptors.into_iter();
        let Some(replies) = descriptors.next() else {
            return;
        };
        let error = match kind {
            protocol::RUN => match self.start(descriptors) {
                Ok((pid, pidfd)) => {
                    reply(&replies, Reply::Done, &[]);
                    self.command = Some(StartedCommand {
                        pid,
                        pidfd,
                        replies,
                    });
                    return;
                }
                Err(error) => error,
            },
            _ => match tcp_socket(kind) {
                Ok(socket) => return reply(&replies, Reply::Done, &[socket.as_fd()]),
                Err(error) => error,
            },
        };
        let errno = error.raw_os_error().unwrap_or(libc::EINVAL);
        reply(&replies, Reply::Failed { errno }, &[]);
    }

    fn start(
        &mut self,
        mut descriptors: impl Iterator<Item = OwnedFd>,
    ) -> io::Result<(Pid, OwnedFd)> {
        let mut next = || descriptors.next().ok_or(io::Error::from(Errno::MFILE));
        let program: Program = serde_json::from_reader(BufReader::new(File::from(next()?)))?;
        let mut command = Command::new(program.path);
        command.args(program.args).env_clear().envs(program.env);
        command.stdin(next()?).stdout(next()?).stderr(next()?);
        // `kill 0` in a script then spares what earlier commands have started.
        command.current_dir(program.cwd).process_group(0);
        if let Ok(report) = next() {
            dup2(report, &mut self.report)?;
        }
        let child = command.spawn();
        dup3(&self.null, &mut self.report, DupFlags::CLOEXEC)?;
        let pid = Pid::from_child(&child?);
        Ok((pid, pidfd_open(pid, PidfdFlags::empty())?))
    }
}

fn tcp_socket(kind: u8) -> io::Result<OwnedFd> {
    let family = if kind == protocol::SOCKET_V6 {
        AddressFamily::INET6
    } else {
        AddressFamily::INET
    };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    Ok(socket_with(family, SocketType::STREAM, flags, None)?)
}

fn reply(socket: &OwnedFd, reply: Reply, descriptors: &[BorrowedFd<'_>]) {
    let bytes = serde_json::to_vec(&reply).expect("plain data serializes to JSON");
    // This fails only if the node has stopped waiting.
    drop(protocol::send(socket, &bytes, descriptors));
}
