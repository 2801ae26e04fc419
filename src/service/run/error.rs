use super::{ExecutionId, NOT_REPEATED};
use crate::error_code::{CallerError, ErrorCode};
use crate::outside::Unreadable;
use crate::outside::policy::PolicyError;
use crate::service::quotas::QuotaError;
use crate::service::sessions::{self, HeapId};
use crate::service::workspace::Refusal;

/// Why the service did not do what was asked. In none of these cases did any code run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No such execution.
    #[error("there is no execution {id}, or it is no longer kept")]
    NotFound {
        /// The id that was asked for.
        id: ExecutionId,
    },
    /// The node that ran it is gone, or was started again since.
    #[error("execution {id} is lost: the node that ran it has ended")]
    Lost {
        /// The id that was asked for.
        id: ExecutionId,
    },
    /// The node that has it does not answer.
    #[error("{node}, which has the execution, does not answer")]
    Unreachable {
        /// The node's name.
        node: String,
    },
    /// No node is called so.
    #[error("no node of the cluster is called {name:?}")]
    NodeNotFound {
        /// The name that was given.
        name: String,
    },
    /// The node belongs to no cluster yet.
    #[error("this node is starting: it has no part in its cluster yet")]
    NotMember,
    /// All places are taken and the queue is full.
    #[error("all workers are busy and {queue_max} executions are waiting already")]
    QueueFull {
        /// The queue's bound.
        queue_max: usize,
        /// When a place is likely to be free.
        retry_after_ms: u64,
    },
    /// What runs and waits has too many bytes.
    #[error("the executions that run and wait have {mb_max} MiB of code and input already")]
    QueueLarge {
        /// The bound, in MiB.
        mb_max: u64,
        /// When there is likely to be room.
        retry_after_ms: u64,
    },
    /// The key was used before with another request.
    #[error("the idempotency key was used before with another request ({id})")]
    IdempotencyConflict {
        /// The execution that the key belongs to.
        id: ExecutionId,
    },
    /// The key is empty or too long, or has control characters.
    #[error(
        "an idempotency key has 1 to {bytes_max} bytes without control characters; this one has {bytes}"
    )]
    IdempotencyKeyLength {
        /// Its length.
        bytes: usize,
        /// The most that is accepted.
        bytes_max: usize,
    },
    /// The source text is over the limit.
    #[error("the code has {bytes} bytes; the limit is {bytes_max}")]
    CodeTooLarge {
        /// Its length.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// A limit is over its maximum.
    #[error("{limit} is {given}, over the maximum of {max} that this server allows")]
    LimitTooLarge {
        /// The request's field.
        limit: &'static str,
        /// What was asked for.
        given: u64,
        /// The operator's maximum.
        max: u64,
    },
    /// A limit is zero, or below what a run needs at all.
    #[error("{limit} is {given}, below the minimum of {min}")]
    LimitTooSmall {
        /// The request's field.
        limit: &'static str,
        /// What was asked for.
        given: u64,
        /// The least that is accepted.
        min: u64,
    },
    /// The owner has used up a quota.
    #[error(transparent)]
    OverQuota(#[from] QuotaError),
    /// The node is stopping.
    #[error("this node takes no new executions: it is stopping, or an operator drains it")]
    Draining,
    /// No process could be had.
    #[error("no worker process could be had, the code did not run: {reason}")]
    Unavailable {
        /// Why, for a person.
        reason: std::sync::Arc<str>,
    },
    /// `allow_net` is no list of hosts.
    #[error("`allow_net`: {0}")]
    AllowNet(#[from] PolicyError),
    /// What a run was told from outside is not kept, or it has asked nothing.
    #[error("the run that made heap {heap} has no replies from outside that are kept")]
    RepliesNotKept {
        /// What it made.
        heap: HeapId,
    },
    /// What was kept of them is damaged.
    #[error(transparent)]
    Told(#[from] Unreadable),
    /// The files of the request were not taken.
    #[error(transparent)]
    Files(#[from] Refusal),
    /// What concerns the session or heap.
    #[error(transparent)]
    Session(#[from] sessions::Error),
    /// What another node said, which runs the session.
    #[error("{detail}")]
    Remote {
        /// Its code.
        code: ErrorCode,
        /// Its words.
        detail: std::sync::Arc<str>,
    },
    /// The run is lost, and not repeated.
    #[error("{lost}; {NOT_REPEATED}")]
    CalledOut {
        /// Why it is lost.
        lost: sessions::Error,
    },
    /// The node that runs the session broke off: the run may be kept or not.
    #[error("{node}, which runs the session, broke off: the run may be kept or not")]
    BrokeOff {
        /// The node's name.
        node: String,
    },
}

impl Error {
    /// Why nothing is kept of a run in a session. What is told of one that has called outside lets nobody repeat it.
    pub(super) fn lost(error: sessions::Error, called_out: bool) -> Self {
        match called_out {
            true => Self::CalledOut { lost: error },
            false => Self::Session(error),
        }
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
            Self::QueueFull { .. } | Self::QueueLarge { .. } => ErrorCode::QueueFull,
            Self::IdempotencyConflict { .. } => ErrorCode::IdempotencyConflict,
            Self::IdempotencyKeyLength { .. }
            | Self::LimitTooSmall { .. }
            | Self::AllowNet(_)
            | Self::RepliesNotKept { .. } => ErrorCode::InvalidRequest,
            Self::CodeTooLarge { .. } => ErrorCode::CodeTooLarge,
            Self::LimitTooLarge { .. } => ErrorCode::LimitTooLarge,
            Self::Draining => ErrorCode::Draining,
            Self::Unavailable { .. } => ErrorCode::Unavailable,
            Self::OverQuota(error) => error.code(),
            Self::Session(error) => error.code(),
            Self::Files(error) => error.code(),
            Self::Told(_) => ErrorCode::Internal,
            Self::Remote { code, .. } => *code,
            Self::CalledOut { .. } | Self::BrokeOff { .. } => ErrorCode::OutcomeUnknown,
        }
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::QueueFull { retry_after_ms, .. } | Self::QueueLarge { retry_after_ms, .. } => {
                Some(*retry_after_ms)
            }
            Self::OverQuota(error) => error.retry_after_ms(),
            Self::Session(error) => error.retry_after_ms(),
            // The other node knew when, and its words tell it; a second would be too early.
            Self::Remote { code, .. } if *code == ErrorCode::QuotaExceeded => None,
            _ => self.code().retryable().then_some(1000),
        }
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::LimitTooLarge { limit, .. } | Self::LimitTooSmall { limit, .. } => Some(limit),
            Self::IdempotencyKeyLength { .. } | Self::IdempotencyConflict { .. } => {
                Some("idempotency_key")
            }
            Self::CodeTooLarge { .. } => Some("code"),
            Self::AllowNet(_) => Some("allow_net"),
            Self::RepliesNotKept { .. } => Some("replies_of"),
            Self::Session(error) => error.field(),
            _ => None,
        }
    }

    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::NotFound { .. } => {
                "executions are kept for a limited time and number (--execution-ttl-secs, \
                 --executions-max) and only by the node that ran them"
            }
            Self::Lost { .. } => {
                "run the code again: executions are kept in memory by the node that ran them"
            }
            Self::Unreachable { .. } => {
                "repeat the request in a moment: the node comes back, or the execution is lost with it"
            }
            Self::NodeNotFound { .. } => "`mcp-v8 admin members` lists the nodes",
            Self::NotMember => "nothing ran: repeat the request in a moment; /readyz tells more",
            Self::QueueFull { .. } | Self::QueueLarge { .. } => {
                "nothing ran: repeat the request after the time in Retry-After; an operator can \
                 raise --runs-max and --queue-max"
            }
            Self::IdempotencyConflict { .. } => {
                "use a new key for a new request, or repeat the first request unchanged"
            }
            Self::IdempotencyKeyLength { .. } => "use a UUID, for instance",
            Self::CodeTooLarge { .. } => {
                "pass data as `input` rather than in the code; an operator can raise \
                 --code-bytes-max"
            }
            Self::LimitTooLarge { .. } => {
                "ask for less, or leave the field out to get the default; an operator can raise \
                 the maximum"
            }
            Self::LimitTooSmall { .. } => "ask for more, or leave the field out to get the default",
            Self::AllowNet(_) => {
                "give hosts as `--allow-net` takes them, such as [\"api.example.com\"], or [] for none"
            }
            Self::RepliesNotKept { .. } => {
                "replies are kept with a run in a session, when they are not over --replies-kept-mb"
            }
            Self::Told(_) => "nothing ran: the run can only be made anew, with real calls",
            Self::Draining => "nothing ran: repeat the request on another node, or in a moment",
            Self::Unavailable { .. } => "nothing ran: repeat the request in a moment",
            Self::OverQuota(_) => sessions::QUOTA_HINT,
            Self::Files(error) => return error.hint(),
            Self::Session(error) => return error.hint(),
            Self::Remote { code, .. } => return sessions::hint(*code),
            Self::CalledOut { .. } => {
                "look at what it has done there, and at the session, before you run it again"
            }
            Self::BrokeOff { .. } => return sessions::hint(ErrorCode::OutcomeUnknown),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_has_called_outside_is_not_one_to_repeat() {
        let moved = || sessions::Error::Moved;
        assert_eq!(Error::lost(moved(), false).code(), ErrorCode::SessionMoved);
        let error = Error::lost(moved(), true);
        assert_eq!(error.code(), ErrorCode::OutcomeUnknown);
        assert!(!error.code().retryable() && error.retry_after_ms().is_none());
        assert!(error.to_string().ends_with(NOT_REPEATED), "{error}");
    }
}
