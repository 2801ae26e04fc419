//! Forms over `/mcp` before protocol version 2026-07-28, where the SDK would need a session on one node.
//!
//! The form is a request on the call's event stream. Its id names this node, because the client posts the answer
//! separately, and a load balancer may send that anywhere.

use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use rmcp::model::{ElicitationCapability, ErrorData, InputRequest, RequestId};
use runs::client_calls::{CallOwner, ClientCalls, Locator};
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::envelope::error_reply;

/// Ends the `Mcp-Session-Id` of a client that can show forms. Whether it may decide is checked separately.
pub(super) const CLIENT_ID_SUFFIX: &str = "-forms";
const REQUEST_ID_PREFIX: &str = "form-";

/// Whether a client can show forms. One that names no mode can.
pub(in crate::mcp) fn supports_forms(capability: &ElicitationCapability) -> bool {
    capability.form.is_some() || capability.url.is_none()
}

/// Whether an `initialize` request declares forms.
pub(super) fn are_declared(body: &[u8]) -> bool {
    let request: Value = serde_json::from_slice(body).unwrap_or_default();
    let capability =
        ElicitationCapability::deserialize(&request["params"]["capabilities"]["elicitation"]);
    capability.is_ok_and(|capability| supports_forms(&capability))
}

/// Lets the handler of one call show forms. The transport attaches it to the HTTP request.
#[derive(Clone)]
pub(in crate::mcp) struct FormChannel {
    pub(super) calls: ClientCalls,
    pub(super) owner: CallOwner,
    /// Adds a message to the call's stream.
    pub(super) messages: mpsc::Sender<String>,
}

impl FormChannel {
    /// Shows a form, and returns the `result` of the client's response.
    pub async fn ask(&self, form: &InputRequest) -> Option<Value> {
        let open = self.calls.open_form(self.owner.clone());
        let mut request = json!(form);
        request["jsonrpc"] = "2.0".into();
        request["id"] = format!("{REQUEST_ID_PREFIX}{}", open.locator()).into();
        self.messages.send(request.to_string()).await.ok()?;
        let mut response: Value = serde_json::from_slice(&open.answer().await?).ok()?;
        response.get_mut("result").map(Value::take)
    }
}

/// The form that a JSON-RPC response with this id answers, if any.
pub(super) fn locator(id: &RequestId) -> Option<Locator> {
    match id {
        RequestId::String(id) => Locator::parse(id.strip_prefix(REQUEST_ID_PREFIX)?),
        RequestId::Number(_) => None,
    }
}

/// Handles a client's response to a form.
pub(super) async fn deliver(
    calls: &ClientCalls,
    owner: CallOwner,
    locator: Locator,
    body: Bytes,
) -> Response {
    if calls.answer_form(owner, locator, body.into()).await {
        return StatusCode::ACCEPTED.into_response();
    }
    let message = "the node that showed this form cannot be reached; `mcp-v8 approvals` shows whether the approval is still open";
    error_reply(
        StatusCode::SERVICE_UNAVAILABLE,
        None,
        ErrorData::internal_error(message, None),
    )
}
