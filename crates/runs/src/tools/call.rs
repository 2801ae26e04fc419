//! The host call through which one run calls and searches tools.

use std::collections::HashSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use common::config::ToolsConfig;
use common::offload;
use common::util::reserved_key;
use egress::policy::Policy;
use egress::{ApprovalSubject, CallLogEntry, Effect, Failure, FailureCode, HostCall, StartedCall};
use futures::future::BoxFuture;
use mcp_client::Arguments;
use mcp_client::index::{Checks, IndexedTool};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::access::{ToolAccess, ToolName};
use super::{SEARCH_LIMIT_DEFAULT, outcome};
use crate::client_tools::{CallTarget, ClientCallValidator, ClientChannel, is_error};

const NAME_BYTES_MAX: usize = 2048;
/// A longer signature is left out of the message about invalid arguments.
const SIGNATURE_BYTES_MAX: usize = 2000;

/// The tool calls of one run.
pub(super) struct ToolCalls {
    access: ToolAccess,
    sent: AtomicUsize,
    /// The tools that a durable program was allowed to call without a checkpoint, although their catalog may yet
    /// contradict that.
    assumed_safe: Mutex<HashSet<String>>,
}

/// What the worker sends. Every method of the host call parses it in the same way, so what is classified and approved
/// is what is sent.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request<'a> {
    #[serde(default)]
    action: Action,
    /// `server.tool`, or the name of a tool of the client.
    #[serde(default)]
    name: String,
    #[serde(default, borrow)]
    arguments: Option<&'a RawValue>,
    #[serde(default)]
    query: String,
    limit: Option<usize>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    #[default]
    Call,
    /// Validates a call without sending it.
    Check,
    Search,
}

/// The blocking call that lists the tools of one server, or of all.
#[derive(Default, Deserialize)]
struct ListRequest {
    server: Option<String>,
}

fn invalid(reason: impl std::fmt::Display) -> Failure {
    Failure::new(
        FailureCode::InvalidRequest,
        format!("invalid tool request: {reason}"),
    )
}

impl<'a> Request<'a> {
    fn parse(json: &'a str) -> Result<Self, Failure> {
        reserved_key::check(json).map_err(invalid)?;
        let request: Self = serde_json::from_str(json).map_err(invalid)?;
        match request.name.len() <= NAME_BYTES_MAX {
            true => Ok(request),
            false => Err(invalid("the name is too long")),
        }
    }

    fn arguments_json(&self) -> &'a str {
        self.arguments.map_or("{}", RawValue::get)
    }

    fn record_target(&self, entry: &CallLogEntry) {
        let method = match self.action {
            Action::Call => "tools/call",
            Action::Check | Action::Search => "tools/list",
        };
        entry.set_target(method, &self.name);
    }
}

impl ToolCalls {
    pub fn new(access: ToolAccess) -> Self {
        Self {
            access,
            sent: AtomicUsize::new(0),
            assumed_safe: Mutex::default(),
        }
    }

    fn assumed_safe(&self) -> MutexGuard<'_, HashSet<String>> {
        self.assumed_safe
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// The tool of a request, unless this node is certain to refuse it.
    fn target<'a>(&'a self, request: &'a Request<'_>) -> Option<ToolName<'a>> {
        let name = self.access.resolve(&request.name).ok();
        name.filter(|_| request.name.contains('.'))
    }

    async fn perform(&self, call: &StartedCall<'_>) -> Result<Bytes, Failure> {
        let request = Request::parse(call.request)?;
        request.record_target(call.entry);
        if request.action == Action::Search {
            let limit = request.limit.unwrap_or(SEARCH_LIMIT_DEFAULT);
            let matches = self.access.search(&request.query, limit).await;
            return Ok(json!(matches).to_string().into());
        }
        let tool = self.access.find(&request.name).await?;
        let declared = self.access.declared(&request.name);
        let rule = match declared {
            Some(_) => ToolsConfig::CLIENT.to_owned(),
            None => format!("mcp:{}", tool.server()),
        };
        call.entry.set_rule(&rule.into());
        let arguments = self.validate(&tool, request.arguments_json()).await?;
        if request.action == Action::Check {
            return Ok(Bytes::from_static(b"{}"));
        }
        self.count_call()?;
        call.exchange
            .from_code
            .count(request.arguments_json().len())?;
        let result = match (declared, &self.access.client) {
            (Some(declared), Some(channel)) => {
                self.call_client(call, channel, &tool, &declared.target, arguments.json())
                    .await?
            }
            _ => self.call_server(call, &tool, arguments).await?,
        };
        let body = result.clone();
        if offload::run(&self.access.caller.owner, body.len(), move || {
            is_error(&body)
        })
        .await
        {
            call.entry.failed(FailureCode::ToolError);
        }
        Ok(result)
    }

    async fn call_client(
        &self,
        call: &StartedCall<'_>,
        channel: &ClientChannel,
        tool: &Arc<IndexedTool>,
        target: &CallTarget,
        arguments: &str,
    ) -> Result<Bytes, Failure> {
        let arguments = RawValue::from_string(arguments.to_owned()).map_err(invalid)?;
        if !target.is_safe {
            call.context.before_side_effect(call.entry).await?;
        }
        let timeout = self.access.config().limits.call_timeout;
        let Ok(result) = tokio::time::timeout(timeout, channel.call(&target.tool, arguments)).await
        else {
            let message = format!(
                "{}: the client returned no result within {} s (`timeout-secs` in [tools]); a task can wait longer",
                target.tool,
                timeout.as_secs()
            );
            return Err(Failure::new(FailureCode::CallTimeout, message));
        };
        let result = result?;
        match result.rejection(&target.tool) {
            Some(failure) => {
                let explain = move |tool: &IndexedTool| invalid_arguments(tool, failure.message);
                Err(self.with_schema(tool, 0, explain).await)
            }
            None => Ok(Bytes::from(result.0)),
        }
    }

    async fn call_server(
        &self,
        call: &StartedCall<'_>,
        tool: &IndexedTool,
        arguments: Arguments,
    ) -> Result<Bytes, Failure> {
        let (server, name) = (tool.server(), tool.name());
        if !self.access.is_safe(tool) {
            if self.assumed_safe().contains(&tool.full_name()) {
                let message = format!(
                    "{server}.{name} stopped being read-only while this task was running, or `safe` in [tools] names a \
                     tool with a similar name, so nothing was sent"
                );
                return Err(Failure::new(FailureCode::ToolServerFailed, message));
            }
            call.context.before_side_effect(call.entry).await?;
        }
        let servers = self.access.servers();
        let result = Box::pin(servers.call(
            &self.access.caller,
            server,
            name,
            arguments,
            &call.context.lease,
        ))
        .await;
        result.map_err(outcome::failure)
    }

    fn count_call(&self) -> Result<(), Failure> {
        let calls_max = self.access.config().limits.run_calls_max;
        if self.sent.fetch_add(1, Ordering::Relaxed) < calls_max {
            return Ok(());
        }
        let message =
            format!("a run may make {calls_max} tool calls; raise `run-calls-max` in [tools]");
        Err(Failure::new(FailureCode::CallsLimit, message))
    }

    async fn validate(&self, tool: &Arc<IndexedTool>, json: &str) -> Result<Arguments, Failure> {
        let bytes_max = self.access.config().limits.arguments_bytes_max;
        if json.len() > bytes_max {
            let message = format!(
                "{}: the arguments exceed {bytes_max} bytes (`arguments-mb` in [tools]), so nothing was sent",
                tool.full_name()
            );
            return Err(Failure::new(FailureCode::BytesSentLimit, message));
        }
        let declared = self.access.declared(&tool.full_name());
        let checks = declared.map_or(Checks::Schema, |declared| declared.checks);
        if let Some(arguments) = tool.quick_arguments(json, checks) {
            return Ok(arguments);
        }
        let abandoned = CancellationToken::new();
        let _abandon = abandoned.clone().drop_guard();
        let (bytes, json) = (json.len(), json.to_owned());
        let parse = move |tool: &IndexedTool| parse_arguments(tool, &json, checks, &abandoned);
        self.with_schema(tool, bytes, parse).await
    }

    /// Runs work on a tool's schema and on `bytes` of arguments. Even a short schema can be too much for the runtime's
    /// threads.
    async fn with_schema<T: Send + 'static>(
        &self,
        tool: &Arc<IndexedTool>,
        bytes: usize,
        work: impl FnOnce(&IndexedTool) -> T + Send + 'static,
    ) -> T {
        let (tool, bytes) = (Arc::clone(tool), bytes.max(offload::INLINE_BYTES_MAX + 1));
        offload::run(&self.access.caller.owner, bytes, move || work(&tool)).await
    }
}

fn parse_arguments(
    tool: &IndexedTool,
    json: &str,
    checks: Checks,
    abandoned: &CancellationToken,
) -> Result<Arguments, Failure> {
    tool.arguments(json, checks, abandoned).map_err(|reason| {
        let message = format!(
            "{}: invalid arguments, so nothing was sent: {reason}",
            tool.full_name()
        );
        invalid_arguments(tool, message)
    })
}

/// Adds the tool's signature to a message, so that a model can correct its call.
fn invalid_arguments(tool: &IndexedTool, mut message: String) -> Failure {
    let signature = tool.signature();
    if signature.len() <= SIGNATURE_BYTES_MAX {
        message.push('\n');
        message.push_str(&signature);
    }
    Failure::new(FailureCode::InvalidArguments, message)
}

impl ClientCallValidator for ToolCalls {
    fn client_target(&self, request: &str) -> Option<CallTarget> {
        let request = Request::parse(request).ok()?;
        let declared = self.access.declared(&request.name)?;
        (request.action == Action::Call).then_some(declared.target)
    }

    fn admit<'a>(&'a self, request: &'a str) -> BoxFuture<'a, Result<Option<String>, Failure>> {
        Box::pin(async move {
            let request = Request::parse(request)?;
            let tool = self.access.find(&request.name).await?;
            let arguments = self.validate(&tool, request.arguments_json()).await?;
            self.count_call()?;
            Ok((arguments.json() != request.arguments_json()).then(|| arguments.json().to_owned()))
        })
    }
}

impl HostCall for ToolCalls {
    fn effect(&self, _: &Policy, request: &str) -> Option<Effect> {
        // This node refuses such a call, but the node that had it before may have sent it.
        let refused = |what: &str| Effect {
            is_allowed: false,
            ..Effect::unrepeatable(what)
        };
        let Ok(request) = Request::parse(request) else {
            return Some(refused("an unrecognized tool call"));
        };
        if request.action != Action::Call {
            return None;
        }
        let name = &request.name;
        let what = format!("tool {}", &name[..name.floor_char_boundary(200)]);
        if let Some(declared) = self.access.declared(name) {
            return (!declared.target.is_safe).then(|| Effect::unrepeatable(&what));
        }
        let Some(name) = self.target(&request) else {
            return Some(refused(&what));
        };
        let config = self.access.config();
        match self.access.known_tool(name) {
            Some(tool) if self.access.is_safe(&tool) => {
                self.assumed_safe().insert(tool.full_name());
                None
            }
            None if config.is_safe(name.server, name.tool, false) => {
                if !config.safe_list_lacks_spelling(name.server, name.tool) {
                    return None;
                }
                // The catalog may turn out to have another tool that the list means. This node then refuses the call,
                // but a node that knew the catalog may have sent it.
                self.assumed_safe()
                    .insert(format!("{}.{}", name.server, name.tool));
                Some(refused(&what))
            }
            _ => Some(Effect::unrepeatable(&what)),
        }
    }

    fn approval(&self, _: &Policy, request: &str, _: &[u8]) -> Option<ApprovalSubject> {
        let config = self.access.config();
        if config.approve.is_empty() && self.access.client.is_none() {
            return None;
        }
        let request = Request::parse(request)
            .ok()
            .filter(|it| it.action == Action::Call)?;
        if let Some(declared) = self.access.declared(&request.name) {
            return declared.needs_approval.then(|| ApprovalSubject {
                tool: format!("{}.{}", ToolsConfig::CLIENT, declared.target.tool),
                arguments: request.arguments_json().to_owned(),
            });
        }
        let ToolName { server, tool } = self.target(&request)?;
        config
            .needs_approval(server, tool)
            .then(|| ApprovalSubject {
                tool: format!("{server}.{tool}"),
                arguments: request.arguments_json().to_owned(),
            })
    }

    fn record_target(&self, request: &str, entry: &CallLogEntry) {
        if let Ok(request) = Request::parse(request) {
            request.record_target(entry);
        }
    }

    fn start<'a>(&'a self, call: StartedCall<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match self.perform(&call).await {
                Ok(body) => {
                    call.entry.answered(200);
                    call.exchange.to_run.answer_whole(&body);
                }
                Err(failure) => call.exchange.to_run.fail(failure),
            }
        })
    }

    fn describe<'a>(&'a self, request: &'a str) -> BoxFuture<'a, Value> {
        Box::pin(async move {
            let request: ListRequest = serde_json::from_str(request).unwrap_or_default();
            let listing = self.access.list(request.server.as_deref()).await;
            let names: Vec<_> = listing.tools.iter().map(|it| it.full_name()).collect();
            json!({"names": names, "warnings": listing.warnings})
        })
    }

    fn supplied_reply(&self, outcome: &Value) -> Option<(Value, Vec<u8>)> {
        Some((
            json!({"has_body": true}),
            outcome::supplied_result(outcome)?,
        ))
    }
}
