//! JSON bodies for listing and cancelling executions.

use runs::executions::ExecutionPage;
use runs::run::{Execution, ExecutionId, Status};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::execution::round_to_microseconds;
use super::{ErrorBody, rfc3339};

with_shared_fields! {
    /// An execution without its code, result and output.
    #[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
    pub struct ExecutionSummary {
        {
            /// The execution id.
            pub execution_id: String,
            /// The status.
            pub status: Status,
            /// The first meaningful line of the code, up to 80 characters.
            #[serde(default)]
            pub summary: String,
            /// The owner. Absent for `admin`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub belongs_to: Option<String>,
            /// The session it runs in.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub session: Option<String>,
            /// The task it is a part of.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub task_id: Option<String>,
            /// The total size of the console output, in bytes.
            pub output_bytes: u64,
            /// Whether the result or output is truncated.
            pub truncated: bool,
            /// Why the execution failed.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub error: Option<ErrorBody>,
        }
        ..times
    }
}

/// A page of executions, newest first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ExecutionListBody {
    /// The executions.
    pub executions: Vec<ExecutionSummary>,
    /// Pass as `cursor` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
    /// Nodes that did not answer, and whose executions are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<String>,
}

/// The response to a cancel request.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "ok": true,
    "execution_id": "e1-19a2b3c4d5e-00112233445566778899",
    "status": "cancelled"
}))]
pub struct CancelBody {
    /// Always true, even if the execution was already cancelled or finished.
    pub ok: bool,
    /// The execution id.
    pub execution_id: String,
    /// `cancelled`, or the final status if it had already finished.
    pub status: Status,
}

impl CancelBody {
    /// Builds the response for an execution with the given status.
    pub fn new(id: &ExecutionId, status: Status) -> Self {
        Self {
            ok: true,
            execution_id: id.to_string(),
            status,
        }
    }
}

impl From<Execution> for ExecutionSummary {
    fn from(execution: Execution) -> Self {
        Self {
            execution_id: execution.id.to_string(),
            status: execution.reply.status,
            summary: execution.request.summary,
            belongs_to: execution.request.owner.non_admin_name(),
            session: execution.request.session,
            task_id: execution.request.task_id,
            output_bytes: execution.reply.output_bytes,
            truncated: execution.reply.is_truncated(),
            error: execution.reply.error.map(ErrorBody::from),
            created_at: rfc3339(execution.created_at_ms),
            started_at: execution.started_at_ms.map(rfc3339),
            finished_at: execution.finished_at_ms.map(rfc3339),
            duration_ms: execution.duration_ms.map(round_to_microseconds),
        }
    }
}

impl From<ExecutionPage> for ExecutionListBody {
    fn from(list: ExecutionPage) -> Self {
        Self {
            executions: list
                .executions
                .into_iter()
                .map(ExecutionSummary::from)
                .collect(),
            next_cursor: list.next.map(|cursor| cursor.to_string()),
            missing_nodes: list.missing_nodes,
        }
    }
}
