//! Describes a network request to an approver, and refuses a call that lacks its approval.

use axum::http::Method;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::ApprovalSubject;
use crate::net::{OutgoingRequest, WEB_SOCKET, counted_headers, counted_protocols};
use crate::policy::Policy;
use crate::{Failure, FailureCode};

/// The name under which approvals list an HTTP request.
pub const FETCH_TOOL: &str = "fetch";

/// The fields that `fetch` and WebSocket requests share.
#[derive(Deserialize)]
struct ScriptRequest {
    url: String,
    #[serde(default, deserialize_with = "counted_headers")]
    headers: Vec<(String, String)>,
    #[serde(default, deserialize_with = "counted_protocols")]
    protocols: Vec<String>,
}

impl ApprovalSubject {
    /// The error for a run that cannot wait for the approval.
    pub(crate) fn required(&self) -> Failure {
        let message = format!(
            "nothing was sent: this {} call needs a person's approval, and only a task can wait for one; run the \
             code as a task, on a node with sessions",
            self.tool
        );
        Failure::new(FailureCode::ApprovalRequired, message)
    }
}

pub(super) fn of_fetch(policy: &Policy, request: &str, body: &[u8]) -> Option<ApprovalSubject> {
    if !policy.has_approval_rules() {
        return None;
    }
    let outgoing = OutgoingRequest::read(request).ok()?;
    let method = outgoing.method.as_str();
    let mut arguments = describe(policy, &outgoing, method, request)?;
    match str::from_utf8(body) {
        Ok("") => {}
        Ok(text) => arguments["body"] = text.into(),
        Err(_) => arguments["body_base64"] = STANDARD.encode(body).into(),
    }
    let tool = FETCH_TOOL.to_owned();
    Some(ApprovalSubject {
        tool,
        arguments: arguments.to_string(),
    })
}

pub(super) fn of_web_socket(policy: &Policy, request: &str) -> Option<ApprovalSubject> {
    if !policy.has_approval_rules() {
        return None;
    }
    let script: ScriptRequest = serde_json::from_str(request).ok()?;
    let headers = script.headers.iter();
    let headers = headers.map(|(name, value)| (name.into(), value.into()));
    let outgoing = OutgoingRequest::to(Method::GET, &script.url, headers.collect()).ok()?;
    Some(ApprovalSubject {
        tool: "WebSocket".to_owned(),
        arguments: describe(policy, &outgoing, WEB_SOCKET, request)?.to_string(),
    })
}

/// Returns the request's method, URL and headers if it needs approval. A request that the rules deny needs none.
fn describe(
    policy: &Policy,
    outgoing: &OutgoingRequest,
    method: &str,
    request: &str,
) -> Option<Value> {
    let (to, path) = (&outgoing.to, outgoing.url.path());
    if !policy.needs_approval(to, method, path, &outgoing.headers) {
        return None;
    }
    policy.permit(to, method, path).ok()?;
    // Show the headers that the script chose, without the node's defaults.
    let script = serde_json::from_str::<ScriptRequest>(request).ok();
    let is_chosen = |name: &str| {
        let script = script.as_ref();
        script.is_none_or(|it| {
            it.headers
                .iter()
                .any(|pair| pair.0.eq_ignore_ascii_case(name))
        })
    };
    let mut headers = Map::new();
    for name in outgoing.headers.keys().filter(|it| is_chosen(it.as_str())) {
        let values = outgoing.headers.get_all(name).into_iter();
        let values: Vec<_> = values
            .map(|it| String::from_utf8_lossy(it.as_bytes()))
            .collect();
        headers.insert(name.to_string(), values.join(", ").into());
    }
    let mut arguments = json!({"method": method, "url": outgoing.url.as_str(), "headers": headers});
    if let Some(script) = script.filter(|it| !it.protocols.is_empty()) {
        arguments["protocols"] = script.protocols.into();
    }
    Some(arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_names_no_tool_route_or_command_that_a_caller_may_lack() {
        let subject = ApprovalSubject {
            tool: "bank.pay".to_owned(),
            arguments: String::new(),
        };
        let message = subject.required().message;
        assert!(message.contains("as a task"), "{message}");
        assert!(!message.contains(['_', '/', '`']), "{message}");
    }
}
