//! `bash` runs: their limits and their replies.

use common::config::CommandsConfig;
use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use common::old_engine::{EngineCapability, NOTHING_RAN};
use common::util::shorten;
use serde::Deserialize;
use sessions::Target;
use worker_protocol::{Done, Language};

use super::protocol::CommandFailure;
use crate::run::error::Error;
use crate::run::limits::Limits;
use crate::run::reply::StoredReply;
use crate::run::reply::execution_error::ExecutionError;
use crate::run::runs::Inner;
use crate::run::types::{ExecutionRequest, LimitOverrides, Status};

/// The node does not trust the worker to limit its messages.
const MESSAGE_BYTES_MAX: usize = 4096;

/// A shell reports the signal that killed a program as this number plus the signal's.
const SIGNAL_EXIT_CODE_BASE: i32 = 128;
const NOTES_MAX: usize = 4;

/// Why a run cannot use commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandsError {
    /// The operator has not enabled commands.
    #[error("commands are disabled on this node; start it with --allow-commands")]
    Off,
    /// The caller's role is not listed in the configuration.
    #[error("your role may not run commands; an operator can add it to `roles` of [commands]")]
    Forbidden,
    /// The engine lacks commands, or a feature of them.
    #[error("{}", .0.missing())]
    OldEngine(EngineCapability),
    /// The operator has turned kept processes off.
    #[error(
        "this node keeps no processes, because `background-sessions` of [commands] is 0; omit `keep_processes`"
    )]
    KeepingOff,
    /// Processes can be kept only in a session.
    #[error("`keep_processes` requires `session`, whose later commands share the processes")]
    KeepingNeedsSession,
}

impl CallerError for CommandsError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Off | Self::KeepingOff => ErrorCode::CommandsOff,
            Self::KeepingNeedsSession => ErrorCode::InvalidRequest,
            Self::Forbidden => ErrorCode::Forbidden,
            Self::OldEngine(_) => ErrorCode::EngineUnavailable,
        }
    }

    fn field(&self) -> Option<&'static str> {
        matches!(self, Self::KeepingOff | Self::KeepingNeedsSession).then_some("keep_processes")
    }

    fn hint(&self) -> Option<Hint> {
        matches!(self, Self::OldEngine(_)).then(|| NOTHING_RAN.into())
    }
}

/// What `runScript` of `worker/src/node/internal/commands/shell.js` returns.
#[derive(Deserialize)]
pub(in crate::run) struct ScriptOutcome {
    code: Option<i32>,
    signal: Option<i32>,
    error: Option<CommandFailure>,
    /// Why the shell's state was not saved.
    warning: Option<String>,
    /// Further warnings, such as the one about background processes.
    #[serde(default)]
    notes: Vec<String>,
}

impl ExecutionRequest {
    fn keeps_processes(&self) -> bool {
        self.script
            .as_ref()
            .is_some_and(|script| script.keep_processes)
    }
}

impl Inner {
    /// Checks that this node may run a script for the request's caller, and resolves its limits. The timeout has the
    /// bounds of `[commands]`.
    pub(in crate::run) fn script_limits(
        &self,
        request: &ExecutionRequest,
    ) -> Result<Limits, Error> {
        // A replay starts no process.
        if request.replay_journal.is_none() {
            let commands = self.commands.as_ref().ok_or(CommandsError::Off)?;
            commands.require_role(request)?;
            if request.keeps_processes() && commands.config().background_sessions == 0 {
                return Err(CommandsError::KeepingOff.into());
            }
        }
        self.script_limits_anywhere(request)
    }

    /// Like [`Self::script_limits`], for a script that another node may run.
    pub(in crate::run) fn script_limits_anywhere(
        &self,
        request: &ExecutionRequest,
    ) -> Result<Limits, Error> {
        // A replay has no session, and takes the processes from its journal.
        if request.keeps_processes()
            && request.replay_journal.is_none()
            && !matches!(request.target, Some(Target::Session(_)))
        {
            return Err(CommandsError::KeepingNeedsSession.into());
        }
        let bounds = |config: &CommandsConfig| {
            [config.timeout, config.timeout_max].map(|timeout| timeout.as_millis() as u64)
        };
        let [default_ms, max_ms] = match self.commands.as_ref() {
            Some(commands) => bounds(commands.sandbox.config()),
            None => bounds(&CommandsConfig::default()),
        };
        let mut config = self.config.clone();
        config.limits.timeout_ms.max = max_ms;
        let overrides = LimitOverrides {
            timeout_ms: request.options.limits.timeout_ms.or(Some(default_ms)),
            ..request.options.limits
        };
        Ok(Limits {
            script_timeout_ms_max: Some(max_ms),
            language: Language::Bash,
            ..Limits::resolve(&config, &overrides)?
        })
    }
}

impl ScriptOutcome {
    /// Reads the outcome that a worker has sent.
    pub fn of(done: &Done) -> Result<Self, CommandsError> {
        let json = done
            .handed
            .as_ref()
            .and_then(|report| report.script_outcome.as_deref());
        serde_json::from_str(json.unwrap_or_default())
            .map_err(|_| CommandsError::OldEngine(EngineCapability::Commands))
    }

    /// `run_warnings` are those that the worker has raised beside the script's, such as the loss of kept processes.
    pub fn into_reply(self, run_warnings: &[String]) -> StoredReply {
        let exit_code = self.code.or(self
            .signal
            .map(|signal| signal.saturating_add(SIGNAL_EXIT_CODE_BASE)));
        let error = match (self.error, exit_code) {
            (None, Some(0)) => None,
            (Some(failure), _) => {
                let (code, name) = match ErrorCode::from_text(&failure.code) {
                    Some(ErrorCode::CommandLimit) => (ErrorCode::CommandLimit, "CommandLimit"),
                    _ => (ErrorCode::CommandFailed, "CommandFailed"),
                };
                let message = shorten::first_bytes(&failure.message, MESSAGE_BYTES_MAX);
                Some(ExecutionError::new(
                    code,
                    name,
                    format!("{message}; the command changed no files"),
                ))
            }
            (None, _) => {
                let message = match self.signal {
                    Some(signal) => {
                        format!("the command was killed by signal {signal} and changed no files")
                    }
                    None => format!(
                        "the command ended with exit code {}",
                        exit_code.unwrap_or(-1)
                    ),
                };
                Some(ExecutionError::new(
                    ErrorCode::CommandFailed,
                    "CommandFailed",
                    message,
                ))
            }
        };
        let status = match error {
            None => Status::Completed,
            Some(_) => Status::Failed,
        };
        StoredReply {
            exit_code,
            error,
            warnings: run_warnings
                .iter()
                .take(NOTES_MAX)
                .chain(&self.warning)
                .chain(self.notes.iter().take(NOTES_MAX))
                .map(|warning| shorten::first_bytes(warning, MESSAGE_BYTES_MAX).to_owned())
                .collect(),
            ..StoredReply::new(status)
        }
    }
}

/// The reply for a script that reached its deadline.
pub(in crate::run) fn timed_out(limits: &Limits, timeout_ms_max: u64) -> StoredReply {
    let message = format!(
        "the command timed out after {} ms and was killed",
        limits.run.timeout.as_millis()
    );
    let hint = Hint::raise("timeout_ms").then(format!(
        ", up to {timeout_ms_max} on this server (`timeout-secs-max` of [commands])"
    ));
    StoredReply {
        error: Some(ExecutionError {
            hint: Some(hint),
            ..ExecutionError::new(ErrorCode::Timeout, "TimeoutError", message)
        }),
        ..StoredReply::new(Status::TimedOut)
    }
}
