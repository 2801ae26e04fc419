//! Reads the method and id of a JSON-RPC message, and builds error replies for invalid bodies.

use std::borrow::Cow;

use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use common::byte_budget::OverBudget;
use common::util::shorten;
use rmcp::model::{ErrorData, JsonRpcError, RequestId};
use serde::Deserialize;
use serde_json::error::Category;

use crate::mcp::error::error_data;

/// The two fields of a JSON-RPC message that a transport needs.
///
/// The SDK answers an unreadable body with 415 and plain text, which a client cannot match to its request. Parsing the
/// envelope first lets the transport return a JSON-RPC error instead.
#[derive(Debug, Deserialize)]
pub(super) struct Envelope<'a> {
    /// The method; absent in replies.
    #[serde(borrow, default)]
    pub method: Option<Cow<'a, str>>,
    /// The id; absent in notifications.
    #[serde(default)]
    pub id: Option<RequestId>,
}

impl<'a> Envelope<'a> {
    /// Parses the envelope. Fails on a batch, invalid JSON or JSON of the wrong shape.
    pub fn parse(body: &'a [u8]) -> Result<Self, ErrorData> {
        if is_batch(body) {
            return Err(no_batches());
        }
        serde_json::from_slice(body).map_err(|error| match error.classify() {
            Category::Data => {
                let message = format!("not a JSON-RPC message: {error}");
                ErrorData::invalid_request(shorten::error_message(message), None)
            }
            Category::Syntax | Category::Eof | Category::Io => parse_error(&error),
        })
    }
}

/// Whether a body is a JSON-RPC batch.
pub(super) fn is_batch(body: &[u8]) -> bool {
    body.trim_ascii_start().first() == Some(&b'[')
}

/// Returns the id of the request that a `notifications/cancelled` message cancels.
pub(in crate::mcp) fn cancelled_id(body: &[u8]) -> Option<RequestId> {
    #[derive(Deserialize)]
    struct Cancelled {
        params: Params,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Params {
        request_id: RequestId,
    }
    let cancelled: Cancelled = serde_json::from_slice(body).ok()?;
    Some(cancelled.params.request_id)
}

/// Returns the error for a body that is not JSON.
pub(super) fn parse_error(error: &serde_json::Error) -> ErrorData {
    ErrorData::parse_error(format!("the body is not valid JSON: {error}"), None)
}

/// Returns the error for a batch where the protocol has none.
pub(super) fn no_batches() -> ErrorData {
    ErrorData::invalid_request(
        "batches are not supported; send each message in a separate request",
        None,
    )
}

/// Returns the error for a body that is valid JSON but not a JSON-RPC message.
pub(super) fn not_a_message() -> ErrorData {
    ErrorData::invalid_request(
        "not a JSON-RPC 2.0 message: it needs \"jsonrpc\": \"2.0\" and a method, a result or an error",
        None,
    )
}

/// Builds an HTTP response that carries one JSON-RPC error.
pub(in crate::mcp) fn error_reply(
    status: StatusCode,
    id: Option<RequestId>,
    error: ErrorData,
) -> Response {
    let body = serde_json::to_vec(&JsonRpcError::new(id, error))
        .expect("a JSON-RPC error is serializable");
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, "application/json")
        .body(Body::from(body))
        .expect("status and header are valid")
}

/// Builds the HTTP response for a request that found no room in the budget.
pub(super) fn overloaded_reply(id: Option<RequestId>, over: &OverBudget) -> Response {
    let mut reply = error_reply(StatusCode::TOO_MANY_REQUESTS, id, error_data(over));
    let retry_after = HeaderValue::from(over.retry_after_ms.div_ceil(1000));
    reply.headers_mut().insert(header::RETRY_AFTER, retry_after);
    reply
}

#[cfg(test)]
mod tests {
    use rmcp::model::ErrorCode;

    use super::*;

    #[test]
    fn reads_method_and_id() {
        let envelope = Envelope::parse(
            br#"{"jsonrpc":"2.0","id":"a","method":"tools/call","params":{"x":[1]}}"#,
        )
        .unwrap();
        assert_eq!(envelope.method.as_deref(), Some("tools/call"));
        assert_eq!(envelope.id, Some(RequestId::String("a".into())));
    }

    #[test]
    fn distinguishes_parse_errors_from_invalid_requests() {
        for (body, code) in [
            (&b"{"[..], ErrorCode::PARSE_ERROR),
            (b"", ErrorCode::PARSE_ERROR),
            (b"{\"id\":1,}", ErrorCode::PARSE_ERROR),
            (b"7", ErrorCode::INVALID_REQUEST),
            (b"{\"id\":{}}", ErrorCode::INVALID_REQUEST),
            (b" [ {\"id\":1} ]", ErrorCode::INVALID_REQUEST),
        ] {
            let error = Envelope::parse(body).unwrap_err();
            assert_eq!(error.code, code, "{}", String::from_utf8_lossy(body));
        }
    }
}
