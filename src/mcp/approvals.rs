//! Approvals in MCP: run_js as a task that can wait, and the forms of `approve-in-client`.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::request::Parts;
use common::audit::{AuditUnavailable, Outcome, Protocol};
use common::caller::Caller;
use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use rmcp::RoleServer;
use rmcp::model::{
    CallToolResponse, InputRequest, InputRequiredResult, InputResponses, ServerRequest,
};
use rmcp::service::RequestContext;
use serde_json::{Value, json};
use service::Services;
use tasks::approvals::{Approval, ApprovalKind, Decision, DecisionChannel};
use tasks::{Error, NewTask, Task, TaskId};

use super::console::CallNotifier;
use super::error::ToolError;
use super::handler::is_modern;
use super::revocation::unless_revoked;
use super::tools::task_reply;
use super::transport::{FormChannel, supports_forms};

/// How often a call looks for its task's execution, in order to forward the console output.
const EXECUTION_POLL_PERIOD: Duration = Duration::from_millis(20);
/// Maximum time for forwarding the last console lines of a task that has ended.
const LAST_LINES_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a call waits for the user to fill in a form. The approval stays open afterwards.
const FORM_TIMEOUT: Duration = Duration::from_secs(600);

/// The forms for the approvals that the caller may decide in its client, by approval id. An approval whose arguments
/// are too long to show gets no form.
pub(super) fn forms(
    services: &Services,
    caller: &Caller,
    task: &Task,
) -> BTreeMap<String, InputRequest> {
    let may_decide = |it: &&Approval| {
        let allowed = services
            .approvals
            .authorize(caller, &it.author, DecisionChannel::McpClient);
        allowed.is_ok()
    };
    let approvals = task.progress.approvals.iter().filter(may_decide);
    approvals
        .filter_map(|it| Some((it.id.to_string(), form(it)?)))
        .collect()
}

fn form(approval: &Approval) -> Option<InputRequest> {
    let (tool, arguments) = (&approval.tool, approval.arguments.as_ref()?);
    let mut message = match approval.kind {
        ApprovalKind::Call => format!("Allow this call of {tool}?\n\n{arguments}"),
        ApprovalKind::Outcome => format!(
            "This call of {tool} was sent and its response was lost. Send it again?\n\n{arguments}"
        ),
    };
    if let Some(warning) = approval.warning {
        message = format!("Warning: {warning}.\n\n{message}");
    }
    let properties = json!({
        "approve": {"type": "boolean", "title": "Approve"},
        "reason": {"type": "string", "title": "Reason"},
    });
    let schema = json!({"type": "object", "properties": properties, "required": ["approve"]});
    let params = json!({"mode": "form", "message": message, "requestedSchema": schema});
    serde_json::from_value(json!({"method": "elicitation/create", "params": params})).ok()
}

/// Reads a form response. A dismissed or incomplete form leaves the approval open.
fn decision(response: &Value) -> Option<Decision> {
    let content = &response["content"];
    let approve = match response["action"].as_str()? {
        "accept" => content["approve"].as_bool()?,
        "decline" => false,
        _ => return None,
    };
    Some(Decision {
        approve,
        reason: content["reason"].as_str().unwrap_or_default().to_owned(),
        outcome: None,
    })
}

/// Why a form's decision was not committed.
#[derive(Debug, thiserror::Error)]
pub(super) enum DecisionError {
    #[error(transparent)]
    Task(Box<Error>),
    #[error(transparent)]
    Audit(#[from] AuditUnavailable),
}

impl DecisionError {
    fn inner(&self) -> &dyn CallerError {
        match self {
            Self::Task(error) => &**error,
            Self::Audit(error) => error,
        }
    }
}

impl CallerError for DecisionError {
    fn code(&self) -> ErrorCode {
        self.inner().code()
    }

    fn hint(&self) -> Option<Hint> {
        self.inner().hint()
    }

    fn retry_after_ms(&self) -> Option<u64> {
        self.inner().retry_after_ms()
    }
}

/// Commits the decisions among a client's form responses, and returns their number. Responses to approvals that are
/// not open are ignored.
pub(super) async fn decide(
    services: &Services,
    caller: &Caller,
    task: &Task,
    responses: &InputResponses,
) -> Result<usize, DecisionError> {
    let mut count = 0;
    for approval in &task.progress.approvals {
        let Some(decision) = responses.get(&approval.id.to_string()).and_then(decision) else {
            continue;
        };
        if let Err(error) = decide_audited(services, caller, approval, decision).await
            && error.code() != ErrorCode::TaskState
        {
            return Err(error);
        }
        count += 1;
    }
    Ok(count)
}

/// A decision has its own audit entry, because one request can make several.
async fn decide_audited(
    services: &Services,
    caller: &Caller,
    approval: &Approval,
    decision: Decision,
) -> Result<(), DecisionError> {
    let approves = decision.approve;
    let commit = Box::pin(async {
        let id = (&approval.task, approval.id);
        let decided = services
            .approvals
            .decide(caller, id, decision, DecisionChannel::McpClient)
            .await;
        decided
            .map(drop)
            .map_err(|error| DecisionError::Task(Box::new(error)))
    });
    let Some(audit) = &services.audit else {
        return commit.await;
    };
    let pending = audit.begin(caller.id.clone(), Protocol::Mcp, "decideApproval");
    let note = pending.note();
    note.record_caller(caller);
    note.record_decision(&approval.id.to_string(), approves);
    note.update(|entry| entry.target.task = Some(approval.task.to_string()));
    let decided = match note.admit().await {
        Ok(()) => pending.scope(commit).await,
        Err(error) => Err(error.into()),
    };
    pending.finish(match &decided {
        Ok(()) => Outcome::Allowed { status: 200 },
        Err(error) => Outcome::of_error(error.code()),
    });
    decided
}

/// A run_js call that runs as a task, from a client without the tasks extension.
pub(super) struct WaitingRun<'a> {
    pub services: &'a Services,
    pub caller: &'a Caller,
    pub context: &'a RequestContext<RoleServer>,
    /// The call's `wait_ms`.
    pub wait: Option<Duration>,
}

impl WaitingRun<'_> {
    /// Creates the task, and replies when it has ended or waits for a person.
    pub async fn start(
        &self,
        new: NewTask,
        listener: CallNotifier,
    ) -> Result<CallToolResponse, ToolError> {
        // A caller with an idempotency key may retry to get the result, so its task survives a dropped call.
        let may_come_back = new.request.idempotency_key.is_some();
        let task = self.services.tasks.create(self.caller, new).await?.task;
        let id = task.id.clone();
        let mut guard = CancelOnDrop(
            (!may_come_back).then(|| (self.services.clone(), self.caller.clone(), id.clone())),
        );
        let reply = unless_revoked(Box::pin(self.reply(&id, listener))).await;
        guard.0 = None;
        reply.unwrap_or_else(|_| Ok(task_reply::of_task(task).into()))
    }

    /// Continues a call that was answered with forms. `state` is the id of its task.
    pub async fn resume(
        &self,
        state: &str,
        responses: &InputResponses,
        listener: CallNotifier,
    ) -> Result<CallToolResponse, ToolError> {
        let id: TaskId = state.parse().map_err(|error| Error::Field {
            field: "requestState",
            reason: format!("invalid requestState: {error}"),
        })?;
        let task = self
            .services
            .tasks
            .get(self.caller, &id, Duration::ZERO)
            .await?;
        let decided = decide(self.services, self.caller, &task, responses).await?;
        // Do not ask again if the user has dismissed the forms.
        if decided == 0 && !task.progress.approvals.is_empty() {
            return Ok(task_reply::of_task(task).into());
        }
        let reply = unless_revoked(Box::pin(self.reply(&id, listener))).await;
        reply.unwrap_or_else(|_| Ok(task_reply::of_task(task).into()))
    }

    async fn reply(
        &self,
        id: &TaskId,
        mut listener: CallNotifier,
    ) -> Result<CallToolResponse, ToolError> {
        let capabilities = self.context.client_capabilities();
        let elicitation = capabilities.and_then(|capabilities| capabilities.elicitation);
        let has_forms =
            self.form_channel().is_some() || elicitation.as_ref().is_some_and(supports_forms);
        let mut task = self.wait_with_console(id, &mut listener).await?;
        while !task.status.is_final() {
            let forms = forms(self.services, self.caller, &task);
            if forms.is_empty() || !has_forms {
                return Ok(task_reply::of_task(task).into());
            }
            if is_modern(self.context) {
                let result = InputRequiredResult::new(Some(forms), Some(id.to_string()));
                return Ok(CallToolResponse::InputRequired(result));
            }
            let (approval, form) = forms.into_iter().next().expect("there is a form");
            tokio::select! {
                response = tokio::time::timeout(FORM_TIMEOUT, self.show_form(form)) => {
                    let response = response.ok().flatten().unwrap_or_default();
                    let responses = [(approval, response)].into();
                    if decide(self.services, self.caller, &task, &responses).await? == 0 {
                        return Ok(task_reply::of_task(task).into());
                    }
                }
                Ok(()) = self.approval_closed(id, approval.clone()) => {}
            }
            task = self.wait(id).await?;
        }
        Ok(task_reply::of_run(&task).into())
    }

    /// Shows a form with a request to the client, as protocol versions before 2026-07-28 do.
    async fn show_form(&self, form: InputRequest) -> Option<Value> {
        if let Some(channel) = self.form_channel() {
            return channel.ask(&form).await;
        }
        let request: ServerRequest = serde_json::from_value(json!(form)).ok()?;
        Some(json!(self.context.peer.send_request(request).await.ok()?))
    }

    fn form_channel(&self) -> Option<&FormChannel> {
        self.context.extensions.get::<Parts>()?.extensions.get()
    }

    /// Waits until someone else has decided an approval, or its task has ended.
    async fn approval_closed(&self, id: &TaskId, approval: String) -> Result<(), Error> {
        let mut changes = self
            .services
            .tasks
            .follow(self.caller, [id.clone()].into())
            .await?;
        while let Some(task) = changes.next().await?
            && task
                .progress
                .approvals
                .iter()
                .any(|open| open.id.to_string() == approval)
        {}
        Ok(())
    }

    async fn wait(&self, id: &TaskId) -> Result<Task, Error> {
        // The task has its own timeout. This limit also bounds the time that it is queued or sleeps.
        let longest_ms = self
            .services
            .config
            .run
            .limits
            .timeout_ms
            .max
            .saturating_mul(2);
        let wait = self.wait.unwrap_or(Duration::from_millis(longest_ms));
        Box::pin(self.services.tasks.get_or_input(self.caller, id, wait)).await
    }

    async fn wait_with_console(
        &self,
        id: &TaskId,
        listener: &mut CallNotifier,
    ) -> Result<Task, Error> {
        if !listener.wants_lines() {
            return self.wait(id).await;
        }
        let mut waiting = Box::pin(self.wait(id));
        let mut forwarding = Box::pin(self.forward_console(id, listener));
        tokio::select! {
            task = &mut waiting => {
                let _ = tokio::time::timeout(LAST_LINES_TIMEOUT, forwarding).await;
                return task;
            }
            _ = &mut forwarding => drop(forwarding),
        }
        waiting.await
    }

    /// Forwards the console output of the task's current execution until that ends. The reply has the whole output.
    async fn forward_console(&self, id: &TaskId, listener: &mut CallNotifier) -> Option<()> {
        let Services {
            tasks, executions, ..
        } = self.services;
        let events = loop {
            if let Some(execution) = tasks.execution(self.caller, id).await.ok()?
                && let Ok(events) = executions.events_after(self.caller, &execution, 0).await
            {
                break events;
            }
            tokio::time::sleep(EXECUTION_POLL_PERIOD).await;
        };
        listener.forward(events).await.map(drop)
    }
}

/// Cancels a task whose id its caller has not received.
struct CancelOnDrop(Option<(Services, Caller, TaskId)>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        if let Some((services, caller, id)) = self.0.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(async move { services.tasks.cancel(&caller, &id, false).await.is_ok() });
        }
    }
}
