//! The blocking calls with which a worker controls its commands (`worker/src/node/internal/commands/remote.js`). Call
//! journals store the replies, so serialized names must not change.

use bytes::Bytes;
use commands::checkout::{CheckoutError, Replaced, Tree};
use common::error_code::{CallerError, ErrorCode};
use common::util::bounded;
use serde::{Deserialize, Serialize};

use super::kept::KeptProcess;

/// Maximum number of a program's arguments, and of its variables. No more fit in the kernel's usual 2 MiB.
const WORDS_MAX: usize = 1 << 18;

/// A request about the command `id`, a number that the worker chooses.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Returns the options of a `bash` run, or `null`, as `options`.
    ScriptOptions {},
    /// Reserves a checkout. `checkouts` are the tokens of the states from which the worker can describe its changes.
    Open {
        id: u64,
        command: CommandLine,
        is_sync: bool,
        checkouts: Vec<String>,
        #[serde(default)]
        purpose: Purpose,
        /// The tokens of the states of the session's kept sandbox that the worker knows.
        #[serde(default)]
        kept: Vec<String>,
    },
    /// Offers the run's changes since the state `base` to the kept sandbox. Returns the new state's token as `checkout`.
    Publish {
        base: String,
        tree: Tree,
    },
    /// Ends the kept sandbox, because its changes do not fit into the workspace.
    RejectKeptFiles {
        cause: String,
    },
    /// Updates the checkout and starts the program.
    Start {
        id: u64,
        tree: Tree,
    },
    /// Sends the call's body to standard input.
    Write {
        id: u64,
    },
    EndInput {
        id: u64,
    },
    Kill {
        id: u64,
        signal: i32,
    },
    /// Waits for an event, without a limit if `wait_ms` is `None`, and returns all events so far.
    Poll {
        id: u64,
        interest: Interest,
        wait_ms: Option<u64>,
    },
    /// Kills the command and discards its changes.
    Close {
        id: u64,
    },
}

/// What a worker opens a checkout for.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Purpose {
    /// A program with a sandbox of its own. Engines before 0.7.0 know nothing else.
    #[default]
    Program,
    /// The script of a `bash` run, which joins the session's kept sandbox if there is one.
    Script,
    /// No program: the reply to [`Request::Start`] has the changes that kept processes have made.
    Refresh,
}

#[derive(Clone, Deserialize)]
pub(super) struct CommandLine {
    pub program: String,
    #[serde(deserialize_with = "bounded::list::<_, _, WORDS_MAX>")]
    pub args: Vec<String>,
    pub cwd: String,
    #[serde(deserialize_with = "bounded::list::<_, _, WORDS_MAX>")]
    pub env: Vec<(String, String)>,
    /// The path of the project that the workspace is a copy of. Code can change it, so only its last name is used.
    pub project: Option<String>,
}

/// The events that the worker waits for, besides the end of the command.
#[derive(Clone, Copy, Deserialize)]
pub(super) struct Interest {
    pub output: bool,
    /// The command has consumed the last write.
    pub drain: bool,
}

/// The reply to [`Request::Open`].
#[derive(Default, Serialize)]
pub(super) struct Opened {
    /// The token of the checkout's state. Without one, the worker describes all its files.
    pub checkout: Option<String>,
    /// Nothing was reserved, because the run's other commands use all available run slots.
    pub is_busy: bool,
    /// The result comes from a journal, so no files are needed.
    pub is_replay: bool,
    /// The worker should also describe `/tmp` and the home directory.
    pub persist_tmp: bool,
    /// `checkout` names a state of the session's kept sandbox.
    pub is_kept: bool,
    /// Why the sandbox that the worker knows has ended.
    pub lost: Option<String>,
    /// Replaces `lost` if its files are not lost, and also says where they are.
    pub notice: Option<String>,
    /// Its processes, if a reset may have made the worker forget them.
    pub lost_names: Vec<String>,
}

/// The reply to [`Request::Start`] and [`Request::Poll`].
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Events {
    /// The file descriptor and length of each chunk in `bytes`.
    pub output: Vec<(u8, usize)>,
    #[serde(skip)]
    pub bytes: Bytes,
    pub is_drained: bool,
    pub end: Option<CommandEnd>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct CommandEnd {
    pub code: Option<i32>,
    pub signal: Option<i32>,
    pub failure: Option<CommandFailure>,
    /// What the worker must apply to its files.
    pub changes: Option<Tree>,
    /// The token of the checkout's state after those changes.
    pub checkout: Option<String>,
    /// Set if the checkout is that of a kept sandbox, which continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processes: Option<Vec<KeptProcess>>,
    /// Why the kept sandbox has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<String>,
    /// As in [`Opened`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<String>,
    /// Nobody sees this run's warnings, so the next run must report the end of the sandbox.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unreported: bool,
    /// Set if the code has continued during the command, so that the worker must look for conflicts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<Vec<Replaced>>,
}

impl CommandEnd {
    /// An end that brings changes, and as yet no exit code.
    pub fn with_files(
        changes: Tree,
        checkout: Option<String>,
        processes: Option<Vec<KeptProcess>>,
    ) -> Self {
        Self {
            changes: Some(changes).filter(|tree| !tree.entries.is_empty()),
            checkout,
            processes,
            ..Self::default()
        }
    }
}

/// Why a command could not start or finish. `code` is an [`ErrorCode`] or the name of an errno value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct CommandFailure {
    pub code: String,
    pub message: String,
}

impl CommandFailure {
    pub fn new(code: &str, message: impl ToString) -> Self {
        Self {
            code: code.to_owned(),
            message: message.to_string(),
        }
    }

    pub fn limit(message: impl ToString) -> Self {
        Self::new(ErrorCode::CommandLimit.as_str(), message)
    }

    pub fn of(error: &impl CallerError) -> Self {
        Self::new(error.code().as_str(), error)
    }

    /// `conflicts.js` in the worker writes a similar message.
    pub fn conflict(paths: &[String]) -> Self {
        let message = format!(
            "another command changed {} while this one ran, so this one changed no files; let one writer finish before \
             the next starts",
            super::warnings::path_list(paths)
        );
        Self::new(ErrorCode::FileConflict.as_str(), message)
    }

    /// The failure for an unknown id. A durable program has one after it has moved to another node.
    pub fn lost() -> Self {
        let message = "the command was interrupted because its task moved to another node; it changed no files";
        Self::new("command_interrupted", message)
    }
}

impl From<CheckoutError> for CommandFailure {
    fn from(error: CheckoutError) -> Self {
        match error {
            CheckoutError::TooManyFiles
            | CheckoutError::TooDeep
            | CheckoutError::LongName { .. }
            | CheckoutError::TooLarge { .. } => Self::limit(error),
            CheckoutError::NotUtf8 { .. } => Self::new("EILSEQ", error),
            CheckoutError::Malformed(_) | CheckoutError::Cancelled | CheckoutError::Io(_) => {
                Self::new("EIO", error)
            }
        }
    }
}

impl From<CommandFailure> for CommandEnd {
    fn from(failure: CommandFailure) -> Self {
        Self {
            failure: Some(failure),
            ..Self::default()
        }
    }
}
