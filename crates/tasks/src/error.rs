//! Errors of the task service, with their codes and hints.

use std::sync::Arc;

use cluster::node::ProposeError;
use cluster::schedule::MalformedSchedule;
use cluster::state::LABELS_MAX;
use common::error_code::{CallerError, ErrorCode};
use common::hint::{Hint, HintName};
use runs::run;
use stored_data::blobs;
use stored_data::cluster_error::ClusterError;
use stored_data::quotas::OverQuota;

use super::TaskId;
use super::approvals::ApprovalError;

/// Why an operation on a task failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The task does not exist.
    #[error("task {id} does not exist or is no longer kept")]
    NotFound {
        /// The requested id.
        id: TaskId,
    },
    /// The task's state does not allow the operation.
    #[error(transparent)]
    WrongState(StateConflict),
    /// The answer arrived after the question was closed.
    #[error("the question {name:?} is not open: {how}")]
    QuestionOver {
        /// The signal's name.
        name: String,
        /// Why the question is closed.
        how: &'static str,
    },
    /// A decision about an approval was rejected.
    #[error(transparent)]
    Approval(#[from] ApprovalError),
    /// The task's signal buffer is full.
    #[error("the task has reached the limit of 100 signals that it has not waited for yet")]
    SignalsFull,
    /// The session has no suspended program to resume.
    #[error(
        "session {session:?} has no suspended program: create a session from a task's step with `mcp-v8 task fork`"
    )]
    NoProgram {
        /// The session's name.
        session: String,
    },
    /// Too many tasks are unfinished.
    #[error(
        "too many unfinished tasks ({live}): the limit is {live_max}, plus {waiting_max} suspended tasks"
    )]
    Full {
        /// The number of unfinished tasks.
        live: u64,
        /// The limit on unfinished tasks.
        live_max: u64,
        /// The additional limit on suspended tasks.
        waiting_max: u64,
    },
    /// Tasks are being created too quickly.
    #[error("rate limit exceeded: this node accepts {per_second} tasks per second")]
    TooFast {
        /// The rate limit.
        per_second: u64,
    },
    /// A field of the request is invalid.
    #[error("{reason}")]
    Field {
        /// The field's name.
        field: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// The cron expression or time zone is invalid.
    #[error(transparent)]
    Schedule(#[from] MalformedSchedule),
    /// The labels are invalid.
    #[error(
        "a task can have at most {LABELS_MAX} labels, with names of 1 to 64 bytes, values of up to 64 bytes and no \
         control characters"
    )]
    Labels,
    /// The page size is out of range.
    #[error("limit is {given}, but must be 1 to {max}")]
    Limit {
        /// The requested page size.
        given: usize,
        /// The maximum page size.
        max: usize,
    },
    /// The idempotency key belongs to another request.
    #[error("the idempotency key was already used for a different request")]
    KeyReused,
    /// An error from the execution service, such as an invalid request.
    #[error(transparent)]
    Run(#[from] run::Error),
    /// An error from the session or heap.
    #[error(transparent)]
    Session(#[from] sessions::Error),
    /// The blob with the task's code, input or report could not be stored or read.
    #[error("cannot store or read the task's data: {0}")]
    Blobs(Arc<blobs::Error>),
    /// The caller's role is insufficient.
    #[error(transparent)]
    Forbidden(#[from] common::caller::Forbidden),
    /// The owner has reached a quota.
    #[error(transparent)]
    OverQuota(#[from] OverQuota),
    /// The replicated state could not be written or read.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

stored_data::from_cluster_errors!(Error);

impl From<blobs::Error> for Error {
    fn from(error: blobs::Error) -> Self {
        match error {
            blobs::Error::OverQuota(error) => error.into(),
            error => Self::Blobs(Arc::new(error)),
        }
    }
}

impl Error {
    /// Converts an error that occurred after a write was committed, such as a failure to read its result. The original
    /// error would tell the caller that nothing was done.
    pub(super) fn after_commit(self) -> Self {
        // The task has been deleted, which no retry changes.
        if matches!(self, Self::NotFound { .. }) {
            return self;
        }
        tracing::warn!(error = %self, "cannot read the result of a committed write");
        ProposeError::Unknown.into()
    }
}

/// Why a task's state does not allow an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateConflict {
    /// A finished task was cancelled.
    #[error("the task has finished, so it cannot be cancelled")]
    CancelFinished,
    /// A finished task was sent a signal.
    #[error("the task has finished, so it cannot receive signals")]
    SignalFinished,
    /// A schedule was sent a signal.
    #[error(
        "the task is a schedule and runs no code itself: send signals to the tasks that it creates"
    )]
    SignalSchedule,
    /// An unfinished task was deleted.
    #[error("the task has not finished: cancel it or wait for it, then delete it")]
    DeleteUnfinished,
    /// A running task was given another owner.
    #[error(
        "the task is running: its owner can be changed only before it starts or after it finishes"
    )]
    ChownRunning,
    /// The task belongs to an agent.
    #[error("the task belongs to an agent: send the agent a message, or fork the agent")]
    OfAgent,
    /// A task other than an active schedule was paused, resumed or triggered.
    #[error("only a schedule that has not been cancelled can be paused, resumed or triggered")]
    NotSchedule,
    /// A schedule that skips overlaps was triggered during its previous task.
    #[error(
        "the schedule skips overlapping runs, and its previous task is unfinished: wait for that task or cancel it"
    )]
    TriggerOverlap,
    /// A schedule was run again.
    #[error("the task is a schedule: trigger it, or run one of its tasks again")]
    RerunSchedule,
    /// An unfinished task was run again.
    #[error("the task has not finished: cancel it or wait for it, then run it again")]
    RerunUnfinished,
    /// A task without code of its own was run again.
    #[error("the task continued another task's step: resume from that step again")]
    RerunContinuation,
    /// A task with side effects was run again without confirmation.
    #[error(
        "the task may have had side effects, which a new run would repeat: check its timeline, then confirm with \
         `force=true` or `--force`"
    )]
    RerunSideEffects,
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotFound { .. } => ErrorCode::TaskNotFound,
            Self::WrongState(_) | Self::QuestionOver { .. } | Self::NoProgram { .. } => {
                ErrorCode::TaskState
            }
            Self::Approval(error) => error.code(),
            Self::Forbidden(error) => error.code(),
            Self::SignalsFull => ErrorCode::QueueFull,
            Self::Full { .. } | Self::TooFast { .. } => ErrorCode::TooManyTasks,
            Self::Field { .. } | Self::Schedule(_) | Self::Labels | Self::Limit { .. } => {
                ErrorCode::InvalidRequest
            }
            Self::KeyReused => ErrorCode::IdempotencyConflict,
            Self::Run(error) => error.code(),
            Self::Session(error) => error.code(),
            Self::Blobs(_) => ErrorCode::NotDurable,
            Self::OverQuota(error) => error.code(),
            Self::Cluster(error) => error.code(ErrorCode::CodeTooLarge),
        }
    }

    fn hint(&self) -> Option<Hint> {
        match self {
            Self::Approval(error) => return error.hint(),
            Self::Forbidden(error) => return error.hint(),
            Self::Run(error) => return error.hint(),
            Self::Session(error) => return error.hint(),
            Self::Schedule(MalformedSchedule::Zone { .. }) => {
                return Some("use an IANA name such as Europe/Berlin; the default is UTC".into());
            }
            Self::Schedule(_) => {
                return Some(
                    "give minute, hour, day of the month, month and day of the week, as in \
                     `30 9 * * MON-FRI`; an optional leading sixth field gives seconds"
                        .into(),
                );
            }
            Self::Field { field: "code", .. } => {
                return Some("fix the code and create the task again".into());
            }
            _ => {}
        }
        let text = match self.code() {
            ErrorCode::TaskNotFound => return Some(HintName::ListTasks.into()),
            ErrorCode::TaskState => return Some(HintName::ShowTask.into()),
            ErrorCode::TooManyTasks => {
                "no task was created: retry later; an operator can raise \
                 --tasks-live-max, --tasks-waiting-max and --tasks-per-sec-max"
            }
            ErrorCode::IdempotencyConflict => {
                "use a new key for a new task, or repeat the first request unchanged"
            }
            ErrorCode::OutcomeUnknown => {
                "check whether the request took effect; with an idempotency_key it can be retried without \
                 creating a duplicate"
            }
            ErrorCode::DiskFull => sessions::DISK_FULL_HINT,
            ErrorCode::QuotaExceeded => return Some(HintName::ShowQuotas.into()),
            ErrorCode::Internal => "see the node's log for details",
            code if code.retryable() => "nothing was done: retry in a moment",
            _ => return None,
        };
        Some(text.into())
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::OverQuota(error) => error.retry_after_ms(),
            Self::Run(error) => error.retry_after_ms(),
            _ => self.code().retryable().then_some(1000),
        }
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::Field { field, .. } => Some(field),
            Self::Schedule(MalformedSchedule::Zone { .. }) => Some("time_zone"),
            Self::Schedule(_) => Some("cron"),
            Self::Labels => Some("labels"),
            Self::Limit { .. } => Some("limit"),
            Self::Run(error) => error.field(),
            Self::Session(error) => error.field(),
            _ => None,
        }
    }
}
