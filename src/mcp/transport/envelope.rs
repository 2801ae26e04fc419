//! Reads the method and id of a JSON-RPC message, and builds error replies for invalid bodies.

use std::borrow::Cow;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::{StatusCode, header};
use axum::response::Response;
use common::hint::{HintName, Reader};
use common::util::{json_text, reserved_key, shorten, text};
use rmcp::model::{ErrorData, JsonRpcError, RequestId};
use serde::Deserialize;
use serde_json::error::Category;
use wire::{JsonKind, check_names};

/// The deepest nesting that `serde_json` parses.
const DEPTH_MAX: usize = 127;

/// The two fields of a JSON-RPC message that a transport needs.
///
/// The SDK answers an unreadable body with 415 and plain text, which a client cannot match to its request. Parsing the
/// envelope first lets the transport return a JSON-RPC error instead.
#[derive(Debug, Deserialize)]
pub(in crate::mcp) struct Envelope<'a> {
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
            return Err(ErrorData::invalid_request(
                "batches are not supported; send each message in a separate request",
                None,
            ));
        }
        serde_json::from_slice(body).map_err(|error| match error.classify() {
            Category::Data => {
                let message = format!("not a JSON-RPC message: {error}");
                ErrorData::invalid_request(shorten::error_message(message), None)
            }
            Category::Syntax | Category::Eof | Category::Io => {
                ErrorData::parse_error(format!("the body is not valid JSON: {error}"), None)
            }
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

/// Reads the whole body and converts it to UTF-8 that the SDK parses without loss.
///
/// On failure, returns the error reply to send.
pub(super) async fn read_utf8_body(body: Body, bytes_max: usize) -> Result<Bytes, Box<Response>> {
    let body = to_bytes(body, bytes_max).await.map_err(|_| {
        let message = format!(
            "the body is incomplete or exceeds this server's limit of {bytes_max} bytes: {}",
            Reader::Model.hint(&HintName::SendLess.into())
        );
        let error = ErrorData::invalid_request(message, None);
        Box::new(error_reply(StatusCode::PAYLOAD_TOO_LARGE, None, error))
    })?;
    let decoded = text::decode(&body);
    if let Ok(text) = &decoded
        && let Err((id, error)) = require_valid_names(text)
    {
        return Err(Box::new(error_reply(StatusCode::BAD_REQUEST, id, error)));
    }
    match decoded {
        Ok(Cow::Borrowed(text)) => Ok(match json_text::for_serde(text) {
            Cow::Borrowed(text) => body.slice_ref(text.as_bytes()),
            Cow::Owned(text) => text.into(),
        }),
        Ok(Cow::Owned(text)) => Ok(json_text::for_serde(&text).into_owned().into()),
        Err(error) => {
            let error = ErrorData::parse_error(format!("cannot decode the body: {error}"), None);
            Err(Box::new(error_reply(StatusCode::BAD_REQUEST, None, error)))
        }
    }
}

/// Refuses a message that is too deep for the SDK, has the reserved key, or whose names would lose a lone surrogate.
/// The error carries the request id, if known.
pub(super) fn require_valid_names(text: &str) -> Result<(), (Option<RequestId>, ErrorData)> {
    let refusal = |message: String| {
        let text = json_text::for_serde(text);
        let id = Envelope::parse(text.as_bytes())
            .ok()
            .and_then(|envelope| envelope.id);
        (
            id,
            ErrorData::invalid_params(shorten::error_message(message), None),
        )
    };
    if is_too_deep(text.as_bytes()) {
        return Err(refusal(format!(
            "the message is nested more than {DEPTH_MAX} levels deep; pass such a value as a string of JSON, and \
             parse it in the code"
        )));
    }
    reserved_key::check(text).map_err(|error| refusal(error.to_string()))?;
    check_names(text, JsonKind::McpMessage).map_err(|error| refusal(error.to_string()))
}

fn is_too_deep(json: &[u8]) -> bool {
    let (mut position, mut depth) = (0, 0_usize);
    while let Some(byte) = json.get(position).filter(|_| depth <= DEPTH_MAX) {
        position += 1;
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            b'"' => position = json_text::string_end(json, position).unwrap_or(json.len()),
            _ => {}
        }
    }
    depth > DEPTH_MAX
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
