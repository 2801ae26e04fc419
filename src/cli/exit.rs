//! The process's exit codes.

use std::error::Error;
use std::io;
use std::process::ExitCode;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The outcome of a command, which determines the exit code. Keep `exec --help` in sync with this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded. For `exec`, the execution completed.
    Completed,
    /// The script failed.
    Failed,
    /// The command line or the configuration is invalid.
    Usage,
    /// The command could not be carried out.
    CouldNotRun,
    /// The execution was killed at its deadline.
    TimedOut,
    /// The execution was cancelled.
    Cancelled,
    /// The execution was killed for exceeding a memory limit.
    OutOfMemory,
    /// The execution's worker crashed.
    Crashed,
    /// The reader of standard output, such as `head`, closed the pipe.
    Unread,
    /// A bash script exited with this code.
    Script(u8),
}

impl Exit {
    /// Maps the name of an execution status to the outcome of `exec`. Returns `None` if the status is not final.
    pub fn from_status(status: &str) -> Option<Self> {
        Some(match status {
            "completed" => Self::Completed,
            "failed" => Self::Failed,
            "timed_out" => Self::TimedOut,
            "cancelled" => Self::Cancelled,
            "out_of_memory" => Self::OutOfMemory,
            "crashed" => Self::Crashed,
            _ => return None,
        })
    }

    /// The exit code. The last five follow the conventions for `timeout`, SIGINT, SIGKILL, SIGSEGV and SIGPIPE.
    pub fn code(self) -> u8 {
        match self {
            Self::Completed => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::CouldNotRun => 3,
            Self::TimedOut => 124,
            Self::Cancelled => 130,
            Self::OutOfMemory => 137,
            Self::Crashed => 139,
            Self::Unread => 141,
            Self::Script(code) => code,
        }
    }
}

/// Whether `error` was caused by the reader closing standard output, which is not worth reporting.
pub fn is_stdout_closed(error: &(dyn Error + 'static)) -> bool {
    let (mut cause, mut broken) = (Some(error), false);
    while let Some(error) = cause {
        let io = error.downcast_ref::<io::Error>();
        broken |= io.is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe);
        cause = error.source();
    }
    // A network connection can also fail with `BrokenPipe`, so check standard output itself.
    let stdout = io::stdout();
    let mut descriptors = [PollFd::new(&stdout, PollFlags::empty())];
    let gone = poll(&mut descriptors, Some(&Timespec::default())).is_ok()
        && descriptors[0].revents().contains(PollFlags::ERR);
    broken && gone
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}
