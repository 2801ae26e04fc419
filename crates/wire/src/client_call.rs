//! JSON types for the calls of code to its client's tools.

use std::sync::Arc;

use common::util::raw_json;
use runs::client_tools::{CallResult, ClientCall};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tasks::ClaimedCalls;
use utoipa::ToSchema;

use super::ValidationError;

/// The first event of a streamed run.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(example = json!({"execution_id": "e1-19a2b3c4d5e-00112233445566778899"}))]
pub struct StartBody {
    /// The id of the execution that the following events belong to.
    pub execution_id: String,
}

/// A call to one of the client's tools.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({"call_id": "1", "tool": "orders", "arguments": {"customer": "c1"}, "attempt": 1}))]
pub struct ClientCallBody {
    /// Unique within the execution or task, and the same for every attempt.
    pub call_id: String,
    /// The tool's declared name.
    pub tool: String,
    /// The arguments.
    #[schema(value_type = Object)]
    pub arguments: Box<RawValue>,
    /// The number of this attempt, from 1.
    pub attempt: u32,
}

impl From<ClientCall> for ClientCallBody {
    fn from(call: ClientCall) -> Self {
        Self {
            call_id: call.id,
            tool: call.tool,
            arguments: call.arguments,
            attempt: call.attempt,
        }
    }
}

/// The outcome of a client's function. Without `result` and `error`, the code receives `undefined`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"result": [{"id": 7, "total": 42}]}))]
pub struct CallResultBody {
    /// The token with which the call was claimed. Required for a task, and ignored for an execution.
    pub claim: Option<String>,
    /// The function's return value.
    #[serde(default, with = "raw_json")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub result: Option<Arc<RawValue>>,
    /// Why the function failed. The code gets a `ToolError` with this message.
    pub error: Option<String>,
    /// Whether the client rejected the arguments, for the reason in `error`, and did not run the function. The code's
    /// error then has the code `invalid_arguments`.
    #[serde(default)]
    pub invalid_arguments: bool,
}

impl CallResultBody {
    /// Converts the outcome into the form that the code receives.
    ///
    /// # Errors
    /// The body has both a result and an error.
    pub fn to_result(&self) -> Result<CallResult, ValidationError> {
        match (self.result.as_deref(), &self.error) {
            (Some(result), Some(_)) if result.get() != "null" => Err(ValidationError::Both {
                field: "result",
                other: "error",
            }),
            (Some(result), None) if self.invalid_arguments && result.get() != "null" => {
                Err(ValidationError::Both {
                    field: "result",
                    other: "invalid_arguments",
                })
            }
            (_, reason) if self.invalid_arguments => Ok(CallResult::of_rejection(
                reason.as_deref().unwrap_or("the client gave no reason"),
            )),
            (_, Some(message)) => Ok(CallResult::of_error(message)),
            (result, None) => Ok(CallResult::of_value(result)),
        }
    }
}

/// What became of a result.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({"accepted": true}))]
pub struct CallReceiptBody {
    /// False if no such call is open: it already has a result, the code has stopped waiting, or the claim does not
    /// hold it.
    pub accepted: bool,
}

/// A request for calls of a task.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"claim": "0b9f6c1e-5d0a-4c57-9a43-7e1f2d8c6b35", "limit": 8, "wait_ms": 30000}))]
pub struct ClaimRequestBody {
    /// A random token. Use a new one for each request, and the same one for its retries.
    #[schema(min_length = 1, max_length = 256)]
    pub claim: String,
    /// Maximum number of calls. Claim only as many as you start at once. Default: 1.
    #[schema(minimum = 1, maximum = 100)]
    pub limit: Option<u32>,
    /// How long to wait for a call, in milliseconds. Default: 0. The server waits at most 50 seconds.
    pub wait_ms: Option<u64>,
    /// How long the claim lasts unless it is renewed, in milliseconds. Default: 30000.
    #[schema(minimum = 1000, maximum = 3600000)]
    pub lease_ms: Option<u64>,
    /// Claim only calls to the tools with these names. Default: all.
    pub tools: Option<Vec<String>>,
}

/// The calls that a claim holds.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "calls": [{"call_id": "c57-1", "tool": "orders", "arguments": {"customer": "c1"}, "attempt": 1}],
    "finished": false,
    "needs_input": false
}))]
pub struct ClaimedCallsBody {
    /// The calls, in the order in which the code made them.
    pub calls: Vec<ClientCallBody>,
    /// Whether the task has finished.
    pub finished: bool,
    /// Whether the task has an open question or approval.
    pub needs_input: bool,
}

impl From<ClaimedCalls> for ClaimedCallsBody {
    fn from(claimed: ClaimedCalls) -> Self {
        Self {
            calls: claimed.calls.into_iter().map(Into::into).collect(),
            finished: claimed.is_finished,
            needs_input: claimed.needs_input,
        }
    }
}

/// A request to extend a claim.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"claim": "0b9f6c1e-5d0a-4c57-9a43-7e1f2d8c6b35"}))]
pub struct RenewRequestBody {
    /// The claim's token.
    #[schema(min_length = 1, max_length = 256)]
    pub claim: String,
    /// How long the claim lasts from now, in milliseconds. Default: 30000.
    #[schema(minimum = 1000, maximum = 3600000)]
    pub lease_ms: Option<u64>,
}

/// The calls of an extended claim.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({"call_ids": ["c57-1"]}))]
pub struct RenewedCallsBody {
    /// The calls that the claim still holds. The task no longer needs the results of any others.
    pub call_ids: Vec<String>,
}
