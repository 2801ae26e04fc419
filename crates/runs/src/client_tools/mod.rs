//! Tools that a request declares and that its client runs. `DESIGN.md` follows a call in a run and in a task.

mod channel;
mod declaration;

use std::sync::Arc;

use egress::{Failure, FailureCode};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

pub(crate) use self::channel::Receipt;
pub(crate) use self::channel::{CallListener, ClientChannel};
pub use self::declaration::{ClientTool, ClientTools, DeclarationError};
use crate::run::{RunPart, StoredReply};

/// Starts a result that reports invalid arguments.
const REJECTION_PREFIX: &str = r#"{"invalidArguments":true,"isError":true,"content":"#;
const REJECTION_BYTES_MAX: usize = 4096;

/// A call, as a client receives it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClientCall {
    /// Unique within its execution or task, and the same for every attempt.
    pub id: String,
    /// The declared name of the tool.
    pub tool: String,
    /// The validated arguments.
    pub arguments: Box<RawValue>,
    /// The number of this attempt, from 1.
    pub attempt: u32,
}

/// The outcome of a client's function, as the JSON of an MCP `CallToolResult`, which every engine with tools can read.
#[derive(Clone, Debug)]
pub struct CallResult(pub Vec<u8>);

impl CallResult {
    /// The function returned a value, or `undefined`.
    pub fn of_value(value: Option<&RawValue>) -> Self {
        Self(match value.map(RawValue::get) {
            None => b"{}".to_vec(),
            // The worker takes a structured `null` for a missing one.
            Some("null") => br#"{"content":[{"type":"text","text":"null"}]}"#.to_vec(),
            Some(json) => format!(r#"{{"structuredContent":{json}}}"#).into_bytes(),
        })
    }

    /// The function failed.
    pub fn of_error(message: &str) -> Self {
        let result = json!({"isError": true, "content": [{"type": "text", "text": message}]});
        Self(result.to_string().into_bytes())
    }

    /// The client's validator rejected the arguments, so the function did not run.
    pub fn of_rejection(reason: &str) -> Self {
        let reason = &reason[..reason.floor_char_boundary(REJECTION_BYTES_MAX)];
        let content = json!([{"type": "text", "text": reason}]);
        Self(format!("{REJECTION_PREFIX}{content}}}").into_bytes())
    }

    /// The failure that the code gets if this result came from [`Self::of_rejection`].
    pub(crate) fn rejection(&self, tool: &str) -> Option<Failure> {
        if !self.0.starts_with(REJECTION_PREFIX.as_bytes()) {
            return None;
        }
        let result: Value = serde_json::from_slice(&self.0).ok()?;
        let reason = result["content"][0]["text"].as_str()?;
        let message = format!("{tool}: invalid arguments: {reason}");
        Some(Failure::new(FailureCode::InvalidArguments, message))
    }
}

/// Whether a `CallToolResult` reports an error.
pub(crate) fn is_error(result: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Flag {
        #[serde(rename = "isError")]
        is_error: Option<bool>,
    }
    serde_json::from_slice(result).is_ok_and(|flag: Flag| flag.is_error == Some(true))
}

/// The declared tool that a call addresses. Steps store this type.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CallTarget {
    pub tool: String,
    /// Whether the call may be repeated without a decision.
    pub is_safe: bool,
}

/// Recognizes and validates client calls for a durable program, which stores them instead of sending them. `request`
/// is the worker's JSON request.
pub(crate) trait ClientCallValidator: Send + Sync {
    /// Returns `None` unless the request calls a declared tool.
    fn client_target(&self, request: &str) -> Option<CallTarget>;

    /// Validates and counts a call. Returns the arguments for the client if they differ from those in the request.
    fn admit<'a>(&'a self, request: &'a str) -> BoxFuture<'a, Result<Option<String>, Failure>>;
}

/// The client tools of one execution.
pub(crate) struct RunClient {
    pub channel: Arc<ClientChannel>,
    pub validator: Arc<dyn ClientCallValidator>,
}

impl RunPart for RunClient {
    fn end(&self, _: &mut StoredReply) {
        self.channel.release_tools();
    }
}
