//! Errors of the agent service, with their codes and hints.

use cluster::node::ProposeError;
use cluster::proto::{Reason, Refused};
use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use common::old_engine::missing_projects;
use models::ModelError;
use runs::{files, run};
use stored_data::blobs;
use stored_data::cluster_error::ClusterError;
use stored_data::quotas::OverQuota;

use crate::projects;

/// Why an operation on an agent failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The agent does not exist.
    #[error("there is no agent {id:?}")]
    NotFound {
        /// The requested id.
        id: String,
    },
    /// A field of the request is invalid.
    #[error("{reason}")]
    Field {
        /// The field's name.
        field: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// The caller may not start agents.
    #[error("only admins and the owners in `[agents] owners` may run agents")]
    MayNotStart,
    /// Anyone on the network could spend the model's key and change the projects.
    #[error(
        "agents are disabled because this server listens on a public address without authentication: turn \
         authentication on (--auth keys, or JWT_SECRET), or accept the risk with --allow-anonymous"
    )]
    OpenToAll,
    /// The caller may not change the project.
    #[error(
        "only admins and the owners listed for {project:?} in `[agents.projects]` may apply changes to it"
    )]
    MayNotApply {
        /// The project.
        project: String,
    },
    /// The project is restricted to other owners.
    #[error(
        "you may not read the project {project:?}: the operator must list your owner in [agents.readers]"
    )]
    MayNotRead {
        /// The project's name.
        project: String,
    },
    /// The agent has no project to apply its changes to.
    #[error("the agent has no project: download its diff or its files instead")]
    NoProject,
    /// The agent is still changing its files.
    #[error("the agent is still working: wait for it or cancel it")]
    Running,
    /// The contents of the workspace do not allow an operation.
    #[error("cannot {action}: {reason}")]
    Workspace {
        /// The operation.
        action: &'static str,
        /// The cause, which may be git's output.
        reason: String,
    },
    /// Too many tasks are unfinished.
    #[error("too many unfinished tasks: each running agent has one")]
    TooManyTasks,
    /// The idempotency key belongs to another request.
    #[error("the idempotency key was already used for a different request")]
    KeyReused,
    /// The agent's task was cancelled or assigned to another node.
    #[error("the agent was cancelled or has moved to another node")]
    TaskOver,
    /// The agent has changed since the loop last read it.
    #[error("the agent has changed in the meantime")]
    Changed,
    /// The node is draining, and this attempt has no command in progress.
    #[error("the node is draining, so the agent continues on another node")]
    Draining,
    /// The workspace's engine is suspended, and this attempt has no command in progress.
    #[error(
        "the workspace's engine is suspended; the agent continues after `mcp-v8 admin engines resume`"
    )]
    EngineSuspended,
    /// The new workspace was deleted, for example because this node was considered dead.
    #[error(
        "the agent was not created, because its workspace was deleted while it was being filled"
    )]
    WorkspaceLost,
    /// The template's engine cannot hold or commit a project.
    #[error("{}", missing_projects(.name))]
    OldTemplate {
        /// The template's name.
        name: String,
    },
    /// The model cannot be used.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// An error of another service, which has its own code and hint.
    #[error("{0}")]
    Service(Box<dyn CallerError + Send + Sync>),
    /// Part of the conversation could not be stored or read.
    #[error("cannot store or read the conversation: {0}")]
    Blobs(#[from] blobs::Error),
    /// The replicated state could not be written or read.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

stored_data::from_cluster_errors!(Error);

macro_rules! from_services {
    ($($error:ty),*) => {$(
        impl From<$error> for Error {
            fn from(error: $error) -> Self {
                Self::Service(Box::new(error))
            }
        }
    )*};
}
from_services!(
    OverQuota,
    files::Error,
    projects::Error,
    run::Error,
    sessions::Error,
    tasks::Error
);

impl Error {
    pub(super) fn invalid(field: &'static str, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self::Field { field, reason }
    }

    pub(super) fn refused(refused: &Refused, id: &str) -> Self {
        match refused.reason() {
            Reason::NotFound => Self::NotFound { id: id.to_owned() },
            Reason::Full => Self::TooManyTasks,
            Reason::KeyReused => Self::KeyReused,
            Reason::Quota => OverQuota::of(refused).into(),
            Reason::TaskFenced => Self::TaskOver,
            Reason::TaskWaiting => sessions::Error::TaskBeganWaiting.into(),
            Reason::Conflict => Self::Changed,
            Reason::StaleIncarnation => ProposeError::NotMember.into(),
            Reason::Erasing => ProposeError::Erasing.into(),
            _ => ClusterError::Refused {
                reason: refused.reason,
            }
            .into(),
        }
    }

    /// Converts an error that occurred after a write was committed. The original would say that nothing was done.
    pub(super) fn after_commit(self) -> Self {
        tracing::warn!(error = %self, "cannot read the result of a committed write");
        ProposeError::Unknown.into()
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotFound { .. } => ErrorCode::AgentNotFound,
            Self::Field { .. } | Self::Model(ModelError::UnknownModel { .. }) => {
                ErrorCode::InvalidRequest
            }
            Self::MayNotStart
            | Self::OpenToAll
            | Self::MayNotApply { .. }
            | Self::MayNotRead { .. } => ErrorCode::Forbidden,
            Self::NoProject
            | Self::Workspace { .. }
            | Self::Running
            | Self::TaskOver
            | Self::Changed => ErrorCode::AgentState,
            Self::Draining => ErrorCode::Draining,
            Self::EngineSuspended => ErrorCode::EngineSuspended,
            Self::WorkspaceLost => ErrorCode::Unavailable,
            Self::OldTemplate { .. } => ErrorCode::EngineUnavailable,
            Self::TooManyTasks => ErrorCode::TooManyTasks,
            Self::KeyReused => ErrorCode::IdempotencyConflict,
            Self::Model(_) => ErrorCode::ModelUnavailable,
            Self::Service(error) => error.code(),
            Self::Blobs(blobs::Error::OverQuota(error)) => error.code(),
            Self::Blobs(_) => ErrorCode::NotDurable,
            Self::Cluster(error) => error.code(ErrorCode::BodyTooLarge),
        }
    }

    fn hint(&self) -> Option<Hint> {
        if let Self::Service(error) = self {
            return error.hint();
        }
        let text = match self.code() {
            ErrorCode::AgentNotFound => "list the agents to find the id",
            ErrorCode::Forbidden => "ask the server's operator for access",
            ErrorCode::TooManyTasks => "retry later; an operator can raise --tasks-live-max",
            ErrorCode::IdempotencyConflict => {
                "use a new key for a new request, or repeat the first request unchanged"
            }
            ErrorCode::OutcomeUnknown => {
                "check whether the request took effect; with an idempotency_key it can be retried safely"
            }
            code @ (ErrorCode::DiskFull | ErrorCode::OlderMember | ErrorCode::Internal) => {
                return sessions::hint(code);
            }
            code if code.retryable() => "nothing was done: retry in a moment",
            _ => return None,
        };
        Some(text.into())
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::Field { field, .. } => Some(field),
            Self::Model(_) => Some("model"),
            Self::Service(error) => error.field(),
            _ => None,
        }
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::Service(error) => error.retry_after_ms(),
            _ => self.code().retryable().then_some(1000),
        }
    }
}
