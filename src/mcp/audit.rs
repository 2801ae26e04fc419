//! Builds the audit log entries of MCP requests.

use std::net::SocketAddr;

use axum::extract::ConnectInfo;
use axum::http::request::Parts;
use common::audit::{Audit, NameList, Outcome, PendingEntry, Protocol, Target, forwarded_for};
use common::caller::Caller;
use common::offload;
use percent_encoding::percent_decode_str;
use rmcp::model::{CallToolRequestParams, ErrorCode as RpcCode};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer};
use tokio_util::sync::CancellationToken;

use super::error::error_data;
use super::{raw_json, tools};

/// The audit entry of a request in progress. It does nothing if auditing is off.
pub(super) struct RequestAudit(Option<(PendingEntry, CancellationToken)>);

impl RequestAudit {
    /// Starts the entry of a request.
    pub fn begin(
        audit: Option<&Audit>,
        caller: &Caller,
        context: &RequestContext<RoleServer>,
        action: &str,
        target: Target,
    ) -> Self {
        let Some(audit) = audit else {
            return Self(None);
        };
        let parts = context.extensions.get::<Parts>();
        let peer = parts.and_then(|parts| parts.extensions.get::<ConnectInfo<SocketAddr>>());
        let pending = audit.begin(caller.id.clone(), Protocol::Mcp, action);
        pending.note().update(|entry| {
            entry.peer = peer.map(|peer| peer.0);
            entry.forwarded_for = parts.and_then(|parts| forwarded_for(&parts.headers));
            entry.target = target;
        });
        pending.note().record_caller(caller);
        Self(Some((pending, context.ct.clone())))
    }

    /// Starts the entry of a tool call. `default_session` comes from the request's header.
    pub async fn of_tool_call(
        audit: &Audit,
        caller: &Caller,
        context: &RequestContext<RoleServer>,
        request: &CallToolRequestParams,
        default_session: Option<String>,
    ) -> Self {
        let tool: &str = &request.name;
        let argument = |name: &str| request.arguments.as_ref()?.get(name);
        // A value that is too large for its argument is left out. The tool refuses it.
        let text = |name: &str| tools::parse_argument::<String>(argument(name)?);
        let list =
            |name: &str| tools::parse_argument::<Vec<String>>(argument(name)?).map(NameList::new);
        let code_name = if tool == "bash" { "command" } else { "code" };
        let code = match argument(code_name)
            .and_then(raw_json::text)
            .map(str::to_owned)
        {
            Some(json) => {
                let bytes = json.len();
                offload::run(&caller.owner, bytes, move || {
                    serde_json::from_str(&json).ok()
                })
                .await
            }
            None => text(code_name),
        };
        let uses_default = (code.is_some() && text("heap").is_none())
            || tool == "template_create"
            || (tool.starts_with("session_") && tool != "session_list");
        let target = Target {
            session: text("session").or(default_session.filter(|_| uses_default)),
            tag: text("name").filter(|_| tool.starts_with("tag_")),
            template: text(if tool == "template_create" {
                "name"
            } else {
                "template"
            }),
            task: text("task_id"),
            execution: text("execution_id"),
            heap: text("heap"),
            agent: text("agent_id"),
            project: text("project"),
            allow_net: list("allow_net"),
            allow_tools: list("allow_tools"),
            ..Target::default()
        };
        let begun = Self::begin(Some(audit), caller, context, tool, target);
        if let (Some((pending, _)), Some(code)) = (&begun.0, code) {
            pending
                .note()
                .update(|entry| entry.code = audit.code(&code));
        }
        begun
    }

    /// Serves the request and writes its entry. An error with a code records itself when it is rendered.
    pub async fn record<T>(
        self,
        work: impl Future<Output = Result<T, ErrorData>>,
    ) -> Result<T, ErrorData> {
        let Some((pending, cancellation)) = self.0 else {
            return work.await;
        };
        let admitted = async {
            pending
                .note()
                .admit()
                .await
                .map_err(|error| error_data(&error))?;
            work.await
        };
        let result = pending.scope(admitted).await;
        let status = match &result {
            Ok(_) => 200,
            Err(_) if cancellation.is_cancelled() => return result,
            Err(error) if error.code == RpcCode::INTERNAL_ERROR => 500,
            Err(_) => 400,
        };
        pending.finish(Outcome::Allowed { status });
        result
    }
}

/// The target of a request about a task.
pub(super) fn task_target(id: &str) -> Target {
    Target {
        task: Some(id.to_owned()),
        ..Target::default()
    }
}

/// The agent, session or execution to which a resource belongs.
pub(super) fn resource_target(uri: &str) -> Target {
    let name_after = |scheme: &str| {
        let name = uri.strip_prefix(scheme)?.split(['/', '?']).next()?;
        Some(percent_decode_str(name).decode_utf8_lossy().into_owned())
    };
    Target {
        agent: name_after(super::agent_resources::SCHEME),
        session: name_after(super::workspace::SCHEME)
            .or_else(|| name_after(super::run_files::SCHEME)),
        execution: name_after("exec://"),
        ..Target::default()
    }
}
