//! Renders errors as problem documents (RFC 9457), or as JSON-RPC errors for MCP clients.

use std::borrow::Cow;

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use common::error_code::{CallerError, ErrorCode};
use common::hint::{Hint, HintName, Reader};
use common::util::shorten;
use serde::Serialize;
use serde_json::json;
use utoipa::ToSchema;

/// An error response in the format of RFC 9457.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "type": "urn:mcp-v8:problem:limit_too_large",
    "title": "A requested limit exceeds its maximum",
    "status": 400,
    "detail": "heap_mb is 4096, over the maximum of 512 that this server allows",
    "code": "limit_too_large",
    "hint": "ask for less, or leave the field out to get the default",
    "field": "heap_mb"
}))]
pub struct Problem {
    /// The problem type: `urn:mcp-v8:problem:` followed by the error code.
    #[serde(rename = "type")]
    kind: String,
    /// A short summary, which is the same for every error with this code.
    title: &'static str,
    /// The HTTP status.
    status: u16,
    /// What is wrong with this request.
    detail: String,
    /// A stable, machine-readable error code.
    code: ErrorCode,
    /// How to fix the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    hint: Option<Cow<'static, str>>,
    /// The name by which the command line finds its own wording of the hint. Names may change between releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    hint_name: Option<HintName>,
    /// The invalid field, parameter or header.
    #[serde(skip_serializing_if = "Option::is_none")]
    field: Option<String>,
    /// The POSIX name of a file error, such as `ENOENT`, `EISDIR` or `ENOTDIR`.
    #[serde(skip_serializing_if = "Option::is_none")]
    errno: Option<&'static str>,
    /// The line of the error in the JSON body, counting from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    /// The column of the error in the JSON body, counting from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    column: Option<usize>,
    /// How long to wait before retrying, in milliseconds. `Retry-After` has this value rounded up to seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_after_ms: Option<u64>,
}

/// The content type of a [`Problem`].
pub const CONTENT_TYPE: &str = "application/problem+json";

impl Problem {
    /// Creates a problem with the status and title of `code`.
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self {
            kind: format!("urn:mcp-v8:problem:{code}"),
            title: code.title(),
            status: code.http_status(),
            detail: shorten::error_message(detail.into()),
            code,
            hint: None,
            hint_name: None,
            field: None,
            errno: None,
            line: None,
            column: None,
            retry_after_ms: None,
        }
    }

    /// Creates an `invalid_request` problem for a field, parameter or header with an invalid value.
    pub fn invalid(field: &str, detail: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidRequest, detail).with_field(Some(field.to_owned()))
    }

    /// Adds a hint on how the caller can fix the problem.
    pub fn hint(mut self, hint: impl Into<Hint>) -> Self {
        let hint = hint.into();
        self.hint_name = hint.name();
        self.hint = Some(hint.into_text());
        self
    }

    /// Adds the position of the error in the JSON body. Positions count from 1, and line 0 means unknown.
    pub fn at(mut self, line: usize, column: usize) -> Self {
        self.line = (line > 0).then_some(line);
        self.column = (line > 0).then_some(column);
        self
    }

    /// The error code.
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// Words the hint for a reader who cannot use the HTTP API.
    pub(super) fn for_reader(mut self, reader: Reader) -> Self {
        let name = self.hint_name.take();
        self.hint = self
            .hint
            .map(|text| reader.hint(&Hint::new(text, name)).into());
        self
    }

    /// The detail followed by the hint, for a client that shows only one message.
    pub fn message(&self) -> String {
        match &self.hint {
            Some(hint) => format!("{}: {hint}", self.detail),
            None => self.detail.clone(),
        }
    }

    /// Renders the problem as a JSON-RPC error.
    pub fn into_json_rpc_response(self) -> Response {
        let message = self.message();
        let body = json!({
            "jsonrpc": "2.0",
            "id": null,
            "error": {
                "code": self.code.json_rpc_code(),
                "message": message,
                "data": { "code": self.code, "hint": self.hint },
            },
        });
        let (mut head, _) = self.into_response().into_parts();
        head.headers.remove(header::CONTENT_LENGTH);
        let json = HeaderValue::from_static("application/json");
        head.headers.insert(header::CONTENT_TYPE, json);
        Response::from_parts(head, body.to_string().into())
    }

    /// Sets the field that the problem refers to, if any.
    pub fn with_field(mut self, field: Option<String>) -> Self {
        self.field = field.map(shorten::error_message);
        self
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let retry_after = self.retry_after_ms.map(|ms| ms.div_ceil(1000).max(1));
        let code = self.code;
        let mut response = (status, Json(self)).into_response();
        // The audit middleware reads the code to record why a request was denied.
        response.extensions_mut().insert(code);
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
        if let Some(seconds) = retry_after {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        response
    }
}

impl<E: CallerError> From<E> for Problem {
    fn from(error: E) -> Self {
        let code = error.code();
        if code == ErrorCode::Internal {
            tracing::error!(%error, "request failed with an internal error");
        }
        let hint = error.hint();
        Self {
            hint_name: hint.as_ref().and_then(Hint::name),
            hint: hint.map(Hint::into_text),
            field: error.field().map(str::to_owned).map(shorten::error_message),
            errno: error.errno(),
            retry_after_ms: error.retry_after_ms(),
            ..Self::new(code, error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use runs::run;

    use super::*;

    async fn rendered(problem: Problem) -> (Response, serde_json::Value) {
        let (parts, body) = problem.into_response().into_parts();
        let bytes = body.collect().await.expect("a body in memory").to_bytes();
        let json = serde_json::from_slice(&bytes).expect("JSON");
        (Response::from_parts(parts, axum::body::Body::empty()), json)
    }

    #[tokio::test]
    async fn full_queue_sets_retry_after() {
        let error = run::Error::QueueFull {
            queue_max: 7,
            retry_after_ms: 1200,
        };
        let (response, json) = rendered(error.into()).await;
        assert_eq!(response.status(), 429);
        assert_eq!(response.headers()["retry-after"], "2");
        assert_eq!(response.headers()["content-type"], CONTENT_TYPE);
        assert_eq!(json["code"], "queue_full");
        assert_eq!(json["type"], "urn:mcp-v8:problem:queue_full");
        assert_eq!(json["status"], 429);
        assert_eq!(json["retry_after_ms"], 1200);
        assert!(json.get("field").is_none());
    }

    #[tokio::test]
    async fn a_limit_names_field_and_maximum() {
        let error = run::Error::LimitTooLarge {
            limit: "heap_mb",
            given: 4096,
            max: 512,
        };
        let (response, json) = rendered(error.into()).await;
        assert_eq!(response.status(), 400);
        assert_eq!(json["field"], "heap_mb");
        assert!(
            json["detail"]
                .as_str()
                .is_some_and(|detail| detail.contains("512"))
        );
    }
}
