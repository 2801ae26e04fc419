//! Approvals, their ids, decisions and errors.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use base::names::Name;
use cluster::proto::{TaskApproval, TaskRecord};
use common::caller::{Owner, Principal};
use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use common::util::clock::rfc3339;
use runs::run::program::Step;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::TaskId;

/// The id of an approval, which is unique in the cluster. Ids sort by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ApprovalId {
    pub(super) index: u64,
    pub(super) call: u32,
}

/// The text is not a valid approval id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid approval id: pass the id exactly as it is listed, such as a57-3")]
pub struct MalformedApprovalId;

impl ApprovalId {
    pub(super) fn of(approval: &TaskApproval) -> Self {
        Self {
            index: approval.index,
            call: approval.call,
        }
    }
}

impl fmt::Display for ApprovalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a{}-{}", self.index, self.call)
    }
}

impl FromStr for ApprovalId {
    type Err = MalformedApprovalId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = || {
            let (index, call) = text.strip_prefix('a')?.split_once('-')?;
            Some(Self {
                index: index.parse().ok()?,
                call: call.parse().ok()?,
            })
        };
        parsed().ok_or(MalformedApprovalId)
    }
}

/// What is to be decided: `call` is a call that has not been sent, and `outcome` is an approved call whose response
/// was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ApprovalKind {
    /// The call has not been sent.
    Call,
    /// The call was sent and its response was lost.
    Outcome,
}

/// A call that waits for a decision.
#[derive(Clone, Debug)]
pub struct Approval {
    /// The approval's id.
    pub id: ApprovalId,
    /// The task that makes the call.
    pub task: TaskId,
    /// What is to be decided.
    pub kind: ApprovalKind,
    /// What is called: `SERVER.TOOL`, `fetch` or `WebSocket`.
    pub tool: String,
    /// The call's arguments as JSON, or `None` if they are long and were not loaded.
    pub arguments: Option<Arc<str>>,
    /// When the approval was requested, in milliseconds since the Unix epoch.
    pub requested_ms: u64,
    /// The principal that started the task.
    pub author: Principal,
    /// The task's name.
    pub task_name: Option<String>,
    /// The task's owner.
    pub owner: Owner,
    /// The session that the task started in.
    pub session: Option<String>,
    /// Why the task's changes may not enter that session.
    pub warning: Option<&'static str>,
}

impl Approval {
    /// The approvals that a task is waiting for.
    pub(crate) fn open_in(task: &TaskRecord) -> impl Iterator<Item = Self> {
        cluster::state::open_approvals(task).map(|approval| Self {
            id: ApprovalId::of(approval),
            task: TaskId::of_record(&task.id),
            kind: match approval.in_doubt {
                true => ApprovalKind::Outcome,
                false => ApprovalKind::Call,
            },
            tool: approval.tool.clone(),
            arguments: (!approval.arguments.is_empty()).then(|| approval.arguments[..].into()),
            requested_ms: approval.requested_ms,
            author: Principal::of_record(&task.principal),
            task_name: crate::record::name(task),
            owner: Owner::of_record(&task.owner),
            warning: None,
            session: (!task.session.is_empty())
                .then(|| Name::from_stored(&task.session).plain().to_owned()),
        })
    }

    /// Takes arguments that are too long for the task's record from its latest step, up to `bytes_max`.
    pub(crate) fn load_arguments(&mut self, step: &Step, bytes_max: usize) {
        if self.arguments.is_none() {
            let arguments = step.approval_arguments(self.id.call);
            self.arguments = arguments.filter(|it| it.len() <= bytes_max);
        }
    }
}

/// An approver's decision.
#[derive(Clone, Debug, Default)]
pub struct Decision {
    /// Whether the call may be sent once.
    pub approve: bool,
    /// Why. The code sees the reason for a denial.
    pub reason: String,
    /// For a call whose response was lost and that is not sent again: the response that the code receives.
    pub outcome: Option<Value>,
}

/// Why a decision was rejected.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ApprovalError {
    /// The caller is not listed in `approvers`.
    #[error("you may not decide approvals: `approvers` in [tools] does not list you")]
    NotApprover,
    /// The caller started the task.
    #[error("you started this task, so another approver must decide its approvals")]
    Author,
    /// The caller has influenced the task without starting it.
    #[error(
        "you contributed code, a file or a message to this task, or to its session, template or agent, so another \
         approver must decide its approvals"
    )]
    Contributor,
    /// The decision came from an MCP client, and the operator has not allowed that.
    #[error("an MCP client cannot decide approvals unless [tools] has `approve-in-client = true`")]
    InClient,
    /// The approval already has another decision.
    #[error(
        "approval {id} was already {} at {}",
        if *approved { "approved" } else { "denied" },
        rfc3339(*time_ms)
    )]
    Decided {
        /// The approval's id.
        id: ApprovalId,
        /// The earlier decision.
        approved: bool,
        /// When it was made, in milliseconds since the Unix epoch.
        time_ms: u64,
    },
    /// The task is not waiting for this approval.
    #[error(
        "the task is not waiting for approval {id}: the task has ended, or its code has abandoned the call"
    )]
    NotOpen {
        /// The requested id.
        id: ApprovalId,
    },
}

impl CallerError for ApprovalError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotApprover | Self::Author | Self::Contributor | Self::InClient => {
                ErrorCode::Forbidden
            }
            Self::Decided { .. } | Self::NotOpen { .. } => ErrorCode::TaskState,
        }
    }

    fn hint(&self) -> Option<Hint> {
        let text = match self.code() {
            ErrorCode::Forbidden => "ask an approver to run `mcp-v8 approvals`",
            _ => "`mcp-v8 approvals` lists the open approvals",
        };
        Some(text.into())
    }
}
