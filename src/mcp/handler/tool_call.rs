//! One tool call: its audit entry, the caller's role, its progress, and the form of its result.

use std::sync::PoisonError;

use common::caller::{Caller, Role};
use rmcp::model::{CallToolRequestParams, CallToolResponse, CallToolResult};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer};

use super::McpHandler;
use crate::mcp::audit::RequestAudit;
use crate::mcp::console::CallNotifier;
use crate::mcp::error::{ToolError, error_data};
use crate::mcp::revocation::unless_revoked;
use crate::mcp::run_js::RunJsCall;
use crate::mcp::{file_links, new_session, replies, tools, versions};

/// Header that sets a default session, for clients that cannot pass one in their tool calls.
const SESSION_HEADER: &str = "x-mcp-session-id";

/// Returns the default JavaScript session from the request's `x-mcp-session-id` header.
fn session_of(context: &RequestContext<RoleServer>) -> Result<Option<String>, ErrorData> {
    let parts = context.extensions.get::<axum::http::request::Parts>();
    let Some(name) = parts.and_then(|parts| parts.headers.get(SESSION_HEADER)) else {
        return Ok(None);
    };
    match str::from_utf8(name.as_bytes()) {
        Ok(name) => Ok(Some(name.to_owned())),
        Err(_) => {
            let message = format!("the {SESSION_HEADER} header is not valid UTF-8");
            Err(ErrorData::invalid_request(message, None))
        }
    }
}

impl McpHandler {
    /// Calls a tool and records the call in the audit log.
    pub(super) async fn call(
        &self,
        caller: Caller,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let credential = self.credential(&context);
        let Some(audit) = self.shared.services.audit.clone() else {
            return credential
                .scope(Box::pin(self.call_until_revoked(caller, request, context)))
                .await;
        };
        let session = session_of(&context).ok().flatten();
        let entry = RequestAudit::of_tool_call(&audit, &caller, &context, &request, session);
        let entry = Box::pin(entry).await;
        let call = Box::pin(self.call_until_revoked(caller, request, context));
        entry.record(credential.scope(call)).await
    }

    /// Adapts a tool's result to the client's transport, form of replies and protocol version.
    fn adapt(
        &self,
        mut result: CallToolResult,
        context: &RequestContext<RoleServer>,
    ) -> CallToolResult {
        file_links::add_download_urls(&mut result, || {
            let parts = context.extensions.get::<axum::http::request::Parts>()?;
            // The port of the legacy SSE transport may not serve the HTTP API.
            let parts = Some(parts).filter(|it| it.uri.path() != "/message")?;
            crate::api::base_url(&self.shared.services.access, &parts.headers)
        });
        replies::add_link_note(&mut result);
        let result = replies::in_form(result, self.shared.reply_form(context));
        versions::adapt_result(result, context.protocol_version().as_ref())
    }

    /// Calls a tool. A read-only tool may be a long poll, so it ends when the caller's key is revoked.
    async fn call_until_revoked(
        &self,
        caller: Caller,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let is_read_only = tools::is_read_only(&request.name);
        let call = Box::pin(self.dispatch_tool_call(caller, request, context));
        if is_read_only {
            unless_revoked(call)
                .await
                .map_err(|denied| error_data(&denied))?
        } else {
            call.await
        }
    }

    async fn dispatch_tool_call(
        &self,
        caller: Caller,
        mut request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let is_read_only = tools::is_read_only(&request.name);
        if !is_read_only && let Err(forbidden) = caller.require(Role::User) {
            return Ok(CallToolResult::from(ToolError::from(forbidden)).into());
        }
        if let Some(arguments) = &mut request.arguments
            && let Err(error) = self
                .shared
                .tools
                .expand_heap_ids(&caller, &request.name, arguments)
                .await
        {
            return Ok(CallToolResult::from(error).into());
        }
        let mut room = self.room(&caller, &context);
        if let Err(over) = room.reserve(tools::reserved_bytes(&request.name)).await {
            return Ok(CallToolResult::from(ToolError::from(over)).into());
        }
        let level = *self.level.lock().unwrap_or_else(PoisonError::into_inner);
        let listener = CallNotifier::from_request(&context, level);
        let services = &self.shared.services;
        let python = (request.name == "run_python").then(|| {
            let progress = services.executions.runs().python_progress();
            (progress.clone(), caller.owner.clone())
        });
        let heartbeats = listener.heartbeats(python);
        let session = session_of(&context)?;
        let note = new_session::note(services, &caller, &request).await;
        let tools = &self.shared.tools;
        let call = async {
            let session = session.as_deref();
            if tools.runs_code(&request.name) {
                let call = RunJsCall {
                    services,
                    caller: &caller,
                    context: &context,
                };
                let response = call.run(request, session, listener).await;
                return Ok(response.unwrap_or_else(|error| CallToolResult::from(error).into()));
            }
            let result = tools
                .call(&caller, &request.name, request.arguments, session, listener)
                .await;
            result.map(CallToolResponse::from)
        };
        tokio::select! {
            response = call => Ok(match response? {
                CallToolResponse::Complete(result) => {
                    let mut result = self.adapt(new_session::with_note(result, note), &context);
                    if let Err(over) = room.send_result(&mut result, is_read_only) {
                        result = ToolError::from(over).into();
                    }
                    result.into()
                }
                response => response,
            }),
            never = heartbeats => match never {},
            // The client disconnected or cancelled the request. Dropping the call stops its run.
            () = context.ct.cancelled() => {
                Err(ErrorData::internal_error("the client cancelled the call", None))
            }
        }
    }
}
