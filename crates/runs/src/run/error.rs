//! Errors of the execution service, with their codes and hints.

use common::error_code::{CallerError, ErrorCode};
use common::hint::{Hint, HintName};
use egress::CorruptJournal;
use egress::policy::PolicyError;
use sessions::HeapId;
use stored_data::quotas::QuotaError;

use super::commands::CommandsError;
use super::id::ExecutionId;
use super::reply::execution_error::NOT_REPEATED;
use crate::client_tools::DeclarationError;
use crate::workspace::Refusal;

/// Why a request to the execution service failed. An error in the script itself is part of the reply instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No such execution.
    #[error("execution {id} does not exist or is no longer kept")]
    NotFound {
        /// The requested id.
        id: ExecutionId,
    },
    /// The node that ran the execution has stopped or restarted.
    #[error("execution {id} is lost: the node that ran it has stopped or restarted")]
    Lost {
        /// The requested id.
        id: ExecutionId,
    },
    /// The node that holds the execution is not responding.
    #[error("{node}, which holds the execution, is not responding")]
    Unreachable {
        /// The node's name.
        node: String,
    },
    /// No node has this name.
    #[error("the cluster has no node named {name:?}")]
    NodeNotFound {
        /// The requested name.
        name: String,
    },
    /// The node has not joined a cluster yet.
    #[error("this node is starting and has not joined its cluster yet")]
    NotMember,
    /// All run slots are taken and the queue is full.
    #[error("all workers are busy and the queue is full ({queue_max} executions are waiting)")]
    QueueFull {
        /// The capacity of the queue.
        queue_max: usize,
        /// Estimated time until a run slot is free.
        retry_after_ms: u64,
    },
    /// The run would wait too long.
    #[error("this node is overloaded: runs wait for about {} s", .0.wait_ms.div_ceil(1000))]
    Overloaded(base::overload::Refusal),
    /// The requests of unfinished executions use too much memory.
    #[error(
        "this node is overloaded: your unfinished executions and requests have used up their share of its {mb_max} MiB"
    )]
    QueueLarge {
        /// The limit, in MiB.
        mb_max: u64,
        /// Estimated time until there is capacity.
        retry_after_ms: u64,
    },
    /// The idempotency key was already used for a different request.
    #[error("the idempotency key was already used for a different request ({id})")]
    IdempotencyConflict {
        /// The execution that the key belongs to.
        id: ExecutionId,
    },
    /// The idempotency key is empty, is too long or contains control characters.
    #[error(
        "an idempotency key must be 1 to {bytes_max} bytes without control characters; this one is {bytes} bytes"
    )]
    IdempotencyKeyLength {
        /// The length of the key.
        bytes: usize,
        /// The maximum length.
        bytes_max: usize,
    },
    /// The source text exceeds the size limit.
    #[error("the code is {bytes} bytes; the limit is {bytes_max}")]
    CodeTooLarge {
        /// The size of the code.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// A path of the request is in `/mnt/data`, which does not lead to the workspace in this run.
    #[error(
        "`{field}` has a path in /mnt/data, which leads to the workspace only in Python, and only if it is not a mount"
    )]
    DataDirectory {
        /// The request's field.
        field: &'static str,
    },
    /// A requested limit exceeds the server's maximum.
    #[error("{limit} is {given}, over the maximum of {max} that this server allows")]
    LimitTooLarge {
        /// The request's field.
        limit: &'static str,
        /// The requested value.
        given: u64,
        /// The configured maximum.
        max: u64,
    },
    /// A requested limit is zero, or too small for any run.
    #[error("{limit} is {given}, below the minimum of {min}")]
    LimitTooSmall {
        /// The request's field.
        limit: &'static str,
        /// The requested value.
        given: u64,
        /// The minimum value.
        min: u64,
    },
    /// The owner has used up a quota.
    #[error(transparent)]
    OverQuota(#[from] QuotaError),
    /// The node is shutting down or being drained.
    #[error("this node is not accepting new executions: it is shutting down or being drained")]
    Draining,
    /// No worker process was available.
    #[error("the code did not run because no worker process was available: {reason}")]
    Unavailable {
        /// A human-readable cause.
        reason: std::sync::Arc<str>,
    },
    /// `allow_net` is not a valid list of hosts.
    #[error("`allow_net`: {0}")]
    AllowNet(#[from] PolicyError),
    /// The run named by `replies_of` made no calls, or its call journal was not stored.
    #[error("no call responses are stored for the run that produced heap {heap}")]
    JournalNotStored {
        /// The heap that the run produced.
        heap: HeapId,
    },
    /// The stored call journal is corrupt.
    #[error(transparent)]
    Journal(#[from] CorruptJournal),
    /// The declared tools are invalid on this node.
    #[error("`tools`: {0}")]
    ClientTools(#[from] DeclarationError),
    /// The caller can see a run or task, but is not its client.
    #[error(
        "only the caller that started a run, or the owner of a task, can claim and answer its calls"
    )]
    NotClient,
    /// A `bash` run is not possible.
    #[error(transparent)]
    Commands(#[from] CommandsError),
    /// The run and the session's kept processes have changed the same files.
    #[error(
        "the run changed {paths}, which a background process has locked or has changed during the run. Nothing of the \
         run was committed"
    )]
    FileConflict {
        /// The first few paths, as a quoted list.
        paths: std::sync::Arc<str>,
    },
    /// The access of the request's stdio client cannot be applied.
    #[error(transparent)]
    Grant(#[from] crate::client_grants::GrantError),
    /// The request's files were rejected.
    #[error(transparent)]
    Files(#[from] Refusal),
    /// An error from the session or heap.
    #[error(transparent)]
    Session(#[from] sessions::Error),
    /// An error returned by the remote node that owns the session.
    #[error("{detail}")]
    Remote {
        /// The remote error's code.
        code: ErrorCode,
        /// The remote error's message.
        detail: std::sync::Arc<str>,
        /// The name of the `errno` value, if a file operation failed.
        errno: Option<&'static str>,
    },
    /// The run was not committed, and is not retried because it made an external call.
    #[error("{lost}; execution {id} lists the calls; {NOT_REPEATED}")]
    CalledOut {
        /// The execution, which has the call log.
        id: ExecutionId,
        /// Why the run was not committed.
        lost: sessions::Error,
    },
    /// A retry found the marker of an earlier run, but no result.
    #[error(
        "an earlier run with this idempotency key ({id}) was interrupted, or its result is no longer retained. Its \
         call `{call}` and any later ones may have taken effect, so the code was not run again"
    )]
    Interrupted {
        /// The earlier execution.
        id: ExecutionId,
        /// Its first call with side effects.
        call: std::sync::Arc<str>,
    },
    /// A retry reached a new session, because the session of the earlier run was deleted or renamed.
    #[error(
        "a run with this idempotency key ({id}) was made in an earlier session of this name. Its call `{call}` and any \
         later ones may have taken effect, so the code was not run again"
    )]
    RanInEarlierSession {
        /// The earlier execution.
        id: ExecutionId,
        /// Its first call with side effects.
        call: std::sync::Arc<str>,
    },
    /// The run was stopped before its first side effect, because its marker could not be committed.
    #[error(
        "the call `{call}` was not sent and the run was discarded, because the cluster could not record its \
         idempotency key: {cause}"
    )]
    MarkerNotCommitted {
        /// The call that needed the marker.
        call: std::sync::Arc<str>,
        /// A human-readable cause.
        cause: std::sync::Arc<str>,
    },
    /// The run was stopped before its first side effect, because a concurrent run committed the key's marker.
    #[error(
        "the run was stopped before its first side effect, because execution {by} has the same idempotency key"
    )]
    Superseded {
        /// The execution that has the marker.
        by: ExecutionId,
    },
    /// The connection to the node that owns the session failed, so the run may or may not be committed.
    #[error(
        "lost contact with {node}, which runs the session: the run may or may not have been committed"
    )]
    BrokeOff {
        /// The node's name.
        node: String,
    },
}

impl Error {
    /// Wraps the reason why a session run was not committed. If the run made an external call, the resulting error is
    /// not retryable.
    pub(super) fn not_committed(id: ExecutionId, error: sessions::Error, called_out: bool) -> Self {
        match called_out {
            true => Self::CalledOut { id, lost: error },
            false => Self::Session(error),
        }
    }
}

impl From<supervisor::Error> for Error {
    fn from(error: supervisor::Error) -> Self {
        let reason = error.to_string().into();
        Self::Unavailable { reason }
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotFound { .. } => ErrorCode::ExecutionNotFound,
            Self::Lost { .. } => ErrorCode::ExecutionLost,
            Self::Unreachable { .. } => ErrorCode::NodeUnreachable,
            Self::NodeNotFound { .. } => ErrorCode::NodeNotFound,
            Self::NotMember => ErrorCode::NotMember,
            Self::QueueFull { .. } | Self::QueueLarge { .. } | Self::Overloaded(_) => {
                ErrorCode::QueueFull
            }
            Self::IdempotencyConflict { .. } => ErrorCode::IdempotencyConflict,
            Self::IdempotencyKeyLength { .. }
            | Self::LimitTooSmall { .. }
            | Self::AllowNet(_)
            | Self::ClientTools(_)
            | Self::DataDirectory { .. }
            | Self::JournalNotStored { .. } => ErrorCode::InvalidRequest,
            Self::CodeTooLarge { .. } => ErrorCode::CodeTooLarge,
            Self::LimitTooLarge { .. } => ErrorCode::LimitTooLarge,
            Self::NotClient => ErrorCode::Forbidden,
            Self::FileConflict { .. } => ErrorCode::FileConflict,
            Self::Draining => ErrorCode::Draining,
            Self::Unavailable { .. }
            | Self::MarkerNotCommitted { .. }
            | Self::Superseded { .. } => ErrorCode::Unavailable,
            Self::Interrupted { .. } | Self::RanInEarlierSession { .. } => {
                ErrorCode::RunInterrupted
            }
            Self::OverQuota(error) => error.code(),
            Self::Session(error) => error.code(),
            Self::Commands(error) => error.code(),
            Self::Grant(error) => error.code(),
            Self::Files(error) => error.code(),
            Self::Journal(_) => ErrorCode::Internal,
            Self::Remote { code, .. } => *code,
            // The retry that `outcome_unknown` invites would create a new session, and could not learn the outcome.
            Self::CalledOut {
                lost: sessions::Error::Deleted,
                ..
            } => ErrorCode::SessionNotFound,
            Self::CalledOut { .. } | Self::BrokeOff { .. } => ErrorCode::OutcomeUnknown,
        }
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::QueueFull { retry_after_ms, .. } | Self::QueueLarge { retry_after_ms, .. } => {
                Some(*retry_after_ms)
            }
            Self::Overloaded(refusal) => Some(refusal.retry_after_ms()),
            Self::OverQuota(error) => error.retry_after_ms(),
            Self::Session(error) => error.retry_after_ms(),
            // The remote message states when to retry. The default of one second would be too early.
            Self::Remote { code, .. } if *code == ErrorCode::QuotaExceeded => None,
            _ => self.code().retryable().then_some(1000),
        }
    }

    fn errno(&self) -> Option<&'static str> {
        match self {
            Self::Files(refusal) => refusal.errno(),
            Self::Remote { errno, .. } => *errno,
            _ => None,
        }
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::LimitTooLarge { limit, .. } | Self::LimitTooSmall { limit, .. } => Some(limit),
            Self::IdempotencyKeyLength { .. } | Self::IdempotencyConflict { .. } => {
                Some("idempotency_key")
            }
            Self::CodeTooLarge { .. } => Some("code"),
            Self::DataDirectory { field } => Some(field),
            Self::ClientTools(_) => Some("tools"),
            Self::AllowNet(_) => Some("allow_net"),
            Self::JournalNotStored { .. } => Some("replies_of"),
            Self::Session(error) => error.field(),
            Self::Commands(error) => error.field(),
            _ => None,
        }
    }

    fn hint(&self) -> Option<Hint> {
        let text = match self {
            Self::NotFound { .. } => {
                "only the node that ran an execution keeps it, and only up to a limited age and count \
                 (--execution-ttl-secs, --executions-max)"
            }
            Self::Lost { .. } => {
                "check the effects of any external calls before you repeat the code: the execution was lost with its node"
            }
            Self::Unreachable { .. } => {
                "retry in a moment; if the node does not recover, the execution is lost"
            }
            Self::NodeNotFound { .. } => "`mcp-v8 admin members` lists the nodes",
            Self::NotMember => return Some(HintName::NotReady.into()),
            Self::QueueFull { .. } | Self::QueueLarge { .. } => {
                return Some(HintName::QueueFull.into());
            }
            Self::Overloaded(_) => "nothing ran: retry a little later, with fewer runs at once",
            Self::IdempotencyConflict { .. } => {
                "use a new key for a new request, or repeat the first request unchanged"
            }
            Self::IdempotencyKeyLength { .. } => "use a UUID, for example",
            Self::CodeTooLarge { .. } => {
                "pass data as `input` rather than in the code; an operator can raise \
                 --code-bytes-max"
            }
            Self::LimitTooLarge { .. } => {
                "request a lower value, or omit the field to use the default; an operator can raise \
                 the maximum"
            }
            Self::LimitTooSmall { .. } => {
                "request a higher value, or omit the field to use the default"
            }
            Self::DataDirectory { .. } => "use a path in /workspace",
            Self::FileConflict { .. } => return Some(HintName::StopProcess.into()),
            Self::AllowNet(_) => {
                "list hosts in the format of `--allow-net`, such as [\"api.example.com\"], or pass [] to allow none"
            }
            Self::JournalNotStored { .. } => {
                "call responses are stored only for runs in a session, and only if they fit within --replies-kept-mb"
            }
            Self::Journal(_) => {
                "nothing ran: the calls cannot be replayed, so run the code again with real calls; if they were recorded with a larger --replies-kept-mb, raise it on this node"
            }
            Self::ClientTools(_) => return None,
            Self::NotClient => {
                "use the credentials and the `owner` parameter of the request that declared the tools"
            }
            Self::Draining => "nothing ran: retry on another node, or in a moment",
            Self::Unavailable { .. } => "nothing ran: retry in a moment",
            Self::OverQuota(_) => return Some(HintName::ShowQuotas.into()),
            Self::Commands(error) => return error.hint(),
            Self::Grant(error) => return error.hint(),
            Self::Files(error) => return error.hint(),
            Self::Session(error) => return error.hint(),
            Self::Remote { code, .. } => return sessions::hint(*code),
            Self::CalledOut { .. } => {
                "check the effects of its external calls and the state of the session before running it again"
            }
            Self::Interrupted { .. } | Self::RanInEarlierSession { .. } => {
                return sessions::hint(ErrorCode::RunInterrupted);
            }
            Self::MarkerNotCommitted { .. } | Self::Superseded { .. } => {
                "nothing was sent: retry with the same key"
            }
            Self::BrokeOff { .. } => return sessions::hint(ErrorCode::OutcomeUnknown),
        };
        Some(text.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_with_external_call_is_not_retryable() {
        let id = ExecutionId::new(1, 1);
        let moved = || sessions::Error::Moved;
        assert_eq!(
            Error::not_committed(id, moved(), false).code(),
            ErrorCode::SessionMoved
        );
        let error = Error::not_committed(id, moved(), true);
        assert_eq!(error.code(), ErrorCode::OutcomeUnknown);
        assert!(!error.code().retryable() && error.retry_after_ms().is_none());
        assert!(error.to_string().ends_with(NOT_REPEATED), "{error}");
    }
}
