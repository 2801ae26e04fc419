//! Dispatches a run_js call: as a plain run, as a task of the tasks extension, or as a task that can wait for approval.

use std::time::Duration;

use ::tasks::{EarlierAttempt, NewTask};
use common::caller::Caller;
use rmcp::RoleServer;
use rmcp::model::{CallToolRequestParams, CallToolResponse};
use rmcp::service::RequestContext;
use service::Services;

use super::approvals::WaitingRun;
use super::console::CallNotifier;
use super::error::ToolError;
use super::handler::client_supports_tasks;
use super::{tasks, tools};

/// One call of run_js or run_python.
pub(super) struct RunJsCall<'a> {
    pub services: &'a Services,
    pub caller: &'a Caller,
    pub context: &'a RequestContext<RoleServer>,
}

impl RunJsCall<'_> {
    /// Runs the code. `session` is the client's default session. Dropping the future cancels a run without a key.
    pub async fn run(
        &self,
        mut call: CallToolRequestParams,
        session: Option<&str>,
        listener: CallNotifier,
    ) -> Result<CallToolResponse, ToolError> {
        let (request, wait_ms) =
            tools::run_request(&call.name, self.caller, call.arguments.take(), session).await?;
        listener.end_parsing_turn();
        let task = NewTask {
            holds_session: true,
            ..NewTask::once(request)
        };
        if self.needs_task(&task).await? {
            let wait = wait_ms.map(Duration::from_millis);
            // Boxed: this future is large and would inflate the future of every call.
            return Box::pin(self.run_as_task(task, wait, call, listener)).await;
        }
        let timeout_ms_max = self.services.config.run.limits.timeout_ms.max;
        let timeout_ms_max =
            timeout_ms_max.max(task.request.options.limits.timeout_ms.unwrap_or_default());
        let executions = &self.services.executions;
        let result = tools::run_and_follow(
            executions,
            self.caller,
            task.request,
            (wait_ms, timeout_ms_max),
            listener,
        )
        .await?;
        Ok(result.into())
    }

    /// A retry follows its first attempt, even if the approval rules or the client's capabilities have changed since.
    async fn needs_task(&self, task: &NewTask) -> Result<bool, ToolError> {
        if task.request.idempotency_key.is_some()
            && let Some(attempt) = self
                .services
                .tasks
                .earlier_attempt(self.caller, task)
                .await?
        {
            return Ok(attempt == EarlierAttempt::Task);
        }
        // A task replicates its files, so a call with files becomes one only where it may need approval.
        Ok(self.services.approvals.are_in_use()
            || (client_supports_tasks(self.context) && task.request.files.is_none()))
    }

    async fn run_as_task(
        &self,
        task: NewTask,
        wait: Option<Duration>,
        call: CallToolRequestParams,
        listener: CallNotifier,
    ) -> Result<CallToolResponse, ToolError> {
        let Self {
            services,
            caller,
            context,
        } = *self;
        if client_supports_tasks(context) {
            let wait = wait.unwrap_or(tasks::INLINE_RESULT_WAIT);
            return tasks::begin(services, caller, task, wait).await;
        }
        let run = WaitingRun {
            services,
            caller,
            context,
            wait,
        };
        match &call.request_state {
            None => run.start(task, listener).await,
            Some(state) => {
                run.resume(state, &call.input_responses.unwrap_or_default(), listener)
                    .await
            }
        }
    }
}
