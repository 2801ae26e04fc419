//! Builds the audit log entry for a tool call.

use std::net::SocketAddr;
use std::time::Instant;

use axum::extract::ConnectInfo;
use axum::http::request::Parts;
use common::audit::{Audit, Entry, Outcome, Protocol, Target, audit_identity, forwarded_for};
use common::caller::{Caller, Role};
use common::error_code::ErrorCode;
use rmcp::model::{CallToolRequestParams, JsonObject};

use super::tools;

/// The audit entry of a tool call that is in progress.
pub(super) struct ToolCallAudit {
    begun: Instant,
    entry: Entry,
}

impl ToolCallAudit {
    /// Starts the entry and the call's timer.
    pub fn begin(
        audit: &Audit,
        caller: &Caller,
        request: &CallToolRequestParams,
        parts: Option<&Parts>,
    ) -> Self {
        let arguments = request.arguments.as_ref();
        let code = arguments.and_then(|it| it.get("code")?.as_str());
        let peer = parts.and_then(|parts| parts.extensions.get::<ConnectInfo<SocketAddr>>());
        let is_denied = caller.role < Role::User && !tools::is_read_only(&request.name);
        let entry = Entry {
            request_id: caller.id.clone(),
            who: Some(audit_identity(caller)),
            peer: peer.map(|peer| peer.0),
            forwarded_for: parts.and_then(|parts| forwarded_for(&parts.headers)),
            protocol: Protocol::Mcp,
            action: request.name.to_string(),
            target: arguments.map_or_else(Target::default, |it| target(&request.name, it)),
            outcome: match is_denied {
                true => Outcome::Denied {
                    code: ErrorCode::Forbidden,
                },
                // A tool error is still a successful MCP response.
                false => Outcome::Allowed { status: 200 },
            },
            duration: std::time::Duration::ZERO,
            code: code.and_then(|code| audit.code(code)),
        };
        Self {
            begun: Instant::now(),
            entry,
        }
    }

    /// Completes the entry with the call's duration.
    pub fn end(self) -> Entry {
        Entry {
            duration: self.begun.elapsed(),
            ..self.entry
        }
    }
}

/// Extracts the objects that a tool call refers to from its arguments.
fn target(tool: &str, arguments: &JsonObject) -> Target {
    let text = |name| Some(arguments.get(name)?.as_str()?.to_owned());
    Target {
        session: text("session"),
        tag: text("name").filter(|_| tool.starts_with("tag_")),
        task: text("task_id"),
        execution: text("execution_id"),
        heap: text("heap"),
        ..Target::default()
    }
}
