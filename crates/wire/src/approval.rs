//! JSON types for approvals and decisions.

use cluster::proto::ApprovalDecision;
use cluster::state::APPROVAL_OUTCOME_BYTES_MAX;
use common::util::bounded::{self, Extent, TREE_DEPTH_MAX};
use common::util::json_text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use tasks::TaskId;
use tasks::approvals::{Approval, ApprovalId, ApprovalKind, Decision};
use utoipa::ToSchema;

use super::rfc3339;

/// A call that waits for an approver.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "approval_id": "a57-3",
    "task_id": "00112233445566778899aabbccddeeff",
    "kind": "call",
    "tool": "github.delete_branch",
    "arguments": {"branch": "old"},
    "requested_at": "2026-01-02T03:04:05.678Z",
    "requested_by": "release-bot",
    "can_decide": true
}))]
pub struct ApprovalBody {
    /// Approval id.
    pub approval_id: String,
    /// The task that makes the call.
    pub task_id: String,
    /// The name that the task's creator gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task_name: Option<String>,
    /// What is to be decided.
    pub kind: ApprovalKind,
    /// `SERVER.TOOL`, `fetch` or `WebSocket`.
    pub tool: String,
    /// What will be sent. In a task, omitted if long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Value>")]
    #[schema(value_type = Option<Value>)]
    pub arguments: Option<Box<RawValue>>,
    /// When it was requested (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub requested_at: String,
    /// Who started the task; omitted without authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_by: Option<String>,
    /// The task's owner; omitted for `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub belongs_to: Option<String>,
    /// The task's session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// Set if the session has changed since the task started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// Whether the caller may decide; only in `GET /api/approvals`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub can_decide: Option<bool>,
}

impl From<&Approval> for ApprovalBody {
    fn from(approval: &Approval) -> Self {
        Self {
            approval_id: approval.id.to_string(),
            task_id: approval.task.to_string(),
            task_name: approval.task_name.clone(),
            kind: approval.kind,
            tool: approval.tool.clone(),
            arguments: approval.arguments.as_deref().map(shown_arguments),
            requested_at: rfc3339(approval.requested_ms),
            requested_by: (!approval.author.is_empty()).then(|| approval.author.to_string()),
            belongs_to: approval.owner.non_admin_name(),
            session: approval.session.clone(),
            warning: approval.warning.map(str::to_owned),
            can_decide: None,
        }
    }
}

/// Arguments that are nested too deeply for common parsers are shown as their JSON text.
fn shown_arguments(json: &str) -> Box<RawValue> {
    let is_shallow = Extent::of(json.as_bytes()).depth <= TREE_DEPTH_MAX;
    let raw = is_shallow.then(|| RawValue::from_string(json_text::for_serde(json).into_owned()));
    raw.and_then(Result::ok)
        .unwrap_or_else(|| to_raw_value(json).expect("a string serializes to JSON"))
}

impl ApprovalBody {
    /// Describes the wait. The text continues the word "waits".
    pub(super) fn line(&self) -> String {
        let (id, tool) = (&self.approval_id, self.tool.escape_debug());
        let subject = match self.kind {
            ApprovalKind::Call => format!("to call {tool}"),
            ApprovalKind::Outcome => format!("about a call of {tool} whose response was lost"),
        };
        format!(
            "for approval {id} {subject}; an approver decides with `mcp-v8 approvals` or in the console"
        )
    }
}

/// A page of open approvals, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ApprovalListBody {
    /// The approvals.
    pub approvals: Vec<ApprovalBody>,
    /// Pass as `cursor` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// An approver's decision.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"approve": false, "reason": "the branch is still in use"}))]
pub struct DecisionBody {
    /// `true` sends the call once; `false` makes it fail.
    pub approve: bool,
    /// Why, in at most 1024 bytes. The code sees the reason for a denial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// With `approve: false`, for the kind `outcome`: the response that the code receives instead of an error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "parse_outcome")]
    pub outcome: Option<Value>,
}

/// Parses an outcome without rounding its integers.
fn parse_outcome<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Value>, D::Error> {
    let raw = Box::<RawValue>::deserialize(deserializer)?;
    bounded::check_before_parsing(raw.get(), APPROVAL_OUTCOME_BYTES_MAX)
        .map_err(serde::de::Error::custom)?;
    json_text::parse(raw.get()).map_err(serde::de::Error::custom)
}

impl From<DecisionBody> for Decision {
    fn from(body: DecisionBody) -> Self {
        Self {
            approve: body.approve,
            reason: body.reason.unwrap_or_default(),
            outcome: body.outcome,
        }
    }
}

/// A committed decision.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DecidedBody {
    /// Approval id.
    pub approval_id: String,
    /// The task that makes the call.
    pub task_id: String,
    /// Whether the call was approved.
    pub approved: bool,
    /// Who decided; omitted without authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decided_by: Option<String>,
    /// When (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub decided_at: String,
}

impl DecidedBody {
    /// Describes the decision about an approval of a task.
    pub fn new(task: &TaskId, id: ApprovalId, decision: ApprovalDecision) -> Self {
        Self {
            approval_id: id.to_string(),
            task_id: task.to_string(),
            approved: decision.approved,
            decided_at: rfc3339(decision.time_ms),
            decided_by: Some(decision.principal).filter(|it| !it.is_empty()),
        }
    }
}
