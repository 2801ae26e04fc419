//! Runs an agent's tool calls in its workspace, so that each takes effect at most once.
//!
//! | tool | runs as | after a crash |
//! |---|---|---|
//! | file tools | a function in the node (`file_calls`) | the key finds the result, or the call is repeated |
//! | `bash` | a run with an idempotency key | the key finds the result, or the model learns that the command was interrupted |
//! | `run_js`, `run_python` | a task | the task continues by itself |

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::names::Name;
use cluster::proto::{TaskRecord, TaskState};
use common::error_code::{CallerError as _, ErrorCode};
use runs::run::{self, ExecutionRequest, RoutingState, Status, StoredReply};
use sessions::Target;
use stored_data::internal_error::{BrokenInvariant, RecordKey};
use tasks::{NewTask, TaskId};

use super::host::{Checkpoint, LoopHost};
use super::record::{AgentSettings, decode, excerpt};
use super::tools::{self, ToolAction, ToolOutput};
use super::{AgentWait, Error, WaitReason};
use crate::code_tool::strip_escapes;

const INTERRUPTED: &str = "interrupted, outcome unknown, workspace unchanged";
const STOPPED_COMMAND: &str =
    "Interrupted by the user. The command's changes to the workspace were discarded.";
const STOPPED_CODE: &str =
    "Interrupted by the user. Check the workspace before you repeat this call.";
/// How much the model gets of the output of a call that has no reply.
const ABANDONED_OUTPUT_BYTES: u64 = 28_000;
/// A command that takes longer is worth the checkpoint that makes its output visible.
const LIVE_OUTPUT_DELAY: Duration = Duration::from_millis(300);
/// Timeout of one long poll for the end of a run.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a run is retried on this node before the agent's task is given back.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Whether a run may have started, and was then lost with its node.
fn is_lost(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::OutcomeUnknown
            | ErrorCode::ExecutionLost
            | ErrorCode::ExecutionNotFound
            | ErrorCode::NodeUnreachable
            | ErrorCode::NodeStopped
    )
}

/// Whether the model can work around a refusal, by correcting its call or by using another tool.
fn is_tool_error(tool: &str, code: ErrorCode) -> bool {
    match code {
        // The other tools work in an engine or on a node without commands or Python.
        ErrorCode::EngineUnavailable => matches!(tool, "bash" | "run_python"),
        ErrorCode::CommandsOff => tool == "bash",
        ErrorCode::PythonOff | ErrorCode::PythonUnavailable => tool == "run_python",
        _ => matches!(code.http_status(), 400 | 403 | 413),
    }
}

impl LoopHost {
    /// Runs the pending call. Returns its output, or what a person must do before it can finish.
    pub async fn run_tool(&mut self) -> Result<Result<ToolOutput, AgentWait>, Error> {
        let transcript = &self.transcript;
        let call = transcript
            .pending
            .front()
            .ok_or(BrokenInvariant("the agent has no pending tool call"))?
            .clone();
        let (turn, index) = (transcript.turn, transcript.resolved + 1);
        if transcript.tools.iter().all(|it| it.name != call.name) {
            return Ok(Ok(ToolOutput::failed(format!(
                "There is no tool {:?}.",
                call.name
            ))));
        }
        let key = format!("{}:{turn}:{index}", self.record.id);
        // Whether another attempt would get the same output. A command without an exit code may not be committed.
        let mut is_replayable = call.name != "bash";
        let output = match tools::action(&self.caller, &call.name, &call.input) {
            Err(text) => Ok(ToolOutput::failed(text)),
            Ok(ToolAction::File(call)) => Box::pin(self.run_file_tool(call, &key)).await,
            Ok(ToolAction::Run(request)) => {
                let mut request = self.in_workspace(*request);
                if let Some(script) = &mut request.script {
                    Arc::make_mut(script).agent_id = Some(self.record.id.clone());
                }
                decode::<AgentSettings>(&self.record.id, "settings", &self.record.settings)?
                    .apply_run_options(&mut request);
                let reply = match &call.name[..] {
                    "run_js" | "run_python" => {
                        match Box::pin(self.run_as_task(&call.name, request)).await {
                            Ok(Err(wait)) => return Ok(Err(wait)),
                            Ok(Ok(reply)) => Ok(Some(reply)),
                            Err(error) => Err(error),
                        }
                    }
                    _ => self.run(request, &key, false).await,
                };
                is_replayable |= matches!(&reply, Ok(Some(reply)) if reply.exit_code.is_some());
                match reply {
                    Ok(reply) => Ok(self.render_reply(&call.name, reply).await),
                    Err(error) => Err(error),
                }
            }
        };
        let mut output = match output {
            Ok(output) => output,
            Err(error) if is_tool_error(&call.name, error.code()) => {
                ToolOutput::failed(error.to_string())
            }
            Err(error) => return Err(error),
        };
        let path = format!("/tmp/output/turn-{turn}-call-{index}.txt");
        if let Some((text, save)) = tools::cut(&output, &path) {
            let problem = match Box::pin(self.run_file_tool(save, &format!("{key}:output"))).await {
                Ok(saved) => saved.is_error.then_some(saved.text),
                // The next node saves the output.
                Err(error) if is_replayable && error.code() == ErrorCode::Draining => {
                    return Err(error);
                }
                Err(error) => Some(error.to_string()),
            };
            output.text = text;
            if let Some(problem) = problem {
                output.text += &format!("\n[{path} could not be written: {problem}]");
            }
        }
        Ok(Ok(output))
    }

    async fn render_reply(&self, tool: &str, reply: Option<StoredReply>) -> ToolOutput {
        let Some(reply) = reply else {
            return ToolOutput::failed(INTERRUPTED);
        };
        let is_cancelled = reply.status == Status::Cancelled
            || reply
                .error
                .as_ref()
                .is_some_and(|error| error.code == ErrorCode::Cancelled);
        if !is_cancelled || !self.transcript.is_interrupted() {
            return tools::result(&reply);
        }
        if tool != "bash" {
            return ToolOutput::failed(self.abandoned_output().await + STOPPED_CODE);
        }
        ToolOutput {
            is_truncated: reply.is_output_truncated(),
            ..ToolOutput::failed(format!("{}{STOPPED_COMMAND}", strip_escapes(&reply.output)))
        }
    }

    /// The last lines that the pending call printed before it was stopped, if its node still has them.
    pub(super) async fn abandoned_output(&self) -> String {
        let Some(call) = &self.summary.running_call else {
            return String::new();
        };
        match self
            .agents
            .latest_output(&self.caller, call, 0, ABANDONED_OUTPUT_BYTES)
            .await
        {
            Some(output) if output.offset > 0 => {
                format!(
                    "[{} bytes are omitted]\n{}",
                    output.offset,
                    strip_escapes(&output.text)
                )
            }
            Some(output) => strip_escapes(&output.text).into_owned(),
            None => String::new(),
        }
    }

    pub(super) fn in_workspace(&self, request: ExecutionRequest) -> ExecutionRequest {
        ExecutionRequest {
            target: Some(Target::Session(Name::from_stored(&self.record.session))),
            ..request
        }
    }

    /// Runs a request with an idempotency key. Returns `None` if it was lost and must not be repeated.
    pub(super) async fn run(
        &mut self,
        mut request: ExecutionRequest,
        key: &str,
        is_repeatable: bool,
    ) -> Result<Option<StoredReply>, Error> {
        request.idempotency_key = Some(key.to_owned());
        request.is_agent_call = true;
        let mut routing = RoutingState {
            is_lookup_only: self.is_resumed && !is_repeatable,
            ..RoutingState::default()
        };
        let mut first_failure = None;
        loop {
            let attempt = Box::pin(self.run_once(request.clone(), routing, !is_repeatable));
            let error = match attempt.await? {
                Ok(reply) => match &reply.error {
                    Some(error) if reply.is_not_run() || is_lost(error.code) => {
                        run::Error::Remote {
                            code: error.code,
                            detail: error.message.as_str().into(),
                            errno: None,
                        }
                    }
                    // The attempt that started the command cancelled it when it lost the agent's task.
                    _ if routing.is_lookup_only
                        && reply.status == Status::Cancelled
                        && !self.transcript.is_interrupted() =>
                    {
                        return Ok(None);
                    }
                    _ => return Ok(Some(reply)),
                },
                Err(error) => error,
            };
            let code = error.code();
            if routing.is_lookup_only && code == ErrorCode::OutcomeUnknown {
                return Ok(None);
            }
            if code == ErrorCode::Draining && !is_repeatable && !routing.is_lookup_only {
                return Err(Error::Draining);
            }
            // A session that moved may have done so in the middle of the run.
            routing.is_lookup_only |=
                !is_repeatable && (is_lost(code) || code == ErrorCode::SessionMoved);
            let is_transient = is_lost(code) || code.retryable();
            let is_late = first_failure.get_or_insert_with(Instant::now).elapsed() > RETRY_TIMEOUT;
            if !is_transient || is_late || code == ErrorCode::Draining {
                return Err(error.into());
            }
            tracing::debug!(agent_id = self.record.id, %error, "retrying an agent's tool call");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Waits for one execution. Dropping the future stops it. The outer error is one of the loop itself.
    async fn run_once(
        &mut self,
        request: ExecutionRequest,
        routing: RoutingState,
        is_command: bool,
    ) -> Result<Result<StoredReply, run::Error>, Error> {
        let executions = self.agents.0.parts.executions.clone();
        let mut changed = self.agents.state().watch_agent(&self.record.id);
        let mut polled = executions
            .run_with_routing(request, routing, Some(Duration::ZERO))
            .await;
        let id = match polled {
            Ok(ref execution) if !execution.reply.status.is_final() => execution.id,
            ended => return Ok(ended.map(|execution| execution.reply)),
        };
        let guard = executions.cancel_on_drop(&self.caller, id);
        let is_running = |execution: &run::Execution| !execution.reply.status.is_final();
        polled = executions.get(&self.caller, &id, LIVE_OUTPUT_DELAY).await;
        if is_command && polled.as_ref().is_ok_and(is_running) {
            // Unlike other checkpoints, this one does not settle whether an earlier attempt started the command.
            let is_resumed = self.is_resumed;
            Box::pin(self.commit(Checkpoint::Execution(id))).await?;
            self.is_resumed = is_resumed;
        }
        while polled.as_ref().is_ok_and(is_running) {
            if is_command
                && self.transcript.is_interrupted()
                && let Err(error) = executions.cancel(&self.caller, &id, Duration::ZERO).await
            {
                polled = Err(error);
                break;
            }
            let next = tokio::select! {
                next = executions.get(&self.caller, &id, LONG_POLL_TIMEOUT) => Some(next),
                Ok(()) = changed.changed(), if is_command => None,
            };
            match next {
                Some(next) => polled = next,
                None => self.catch_up().await?,
            }
        }
        guard.disarm();
        Ok(polled.map(|execution| execution.reply))
    }

    /// Runs a request as the agent's tool task, unless an earlier attempt has created that task.
    async fn run_as_task(
        &mut self,
        tool: &str,
        request: ExecutionRequest,
    ) -> Result<Result<StoredReply, AgentWait>, Error> {
        let agents = self.agents.clone();
        let parts = &agents.0.parts;
        if self.record.tool_task.is_empty() {
            let id = format!("{}.{}", self.record.id, self.record.checkpoints + 1);
            let mut task = NewTask::once(request);
            task.labels = super::task_labels(&self.record.id);
            let _references = parts.blobs.reference_guard();
            let command = parts.tasks.command(&self.caller, &id, task).await?;
            self.commit(Checkpoint::ToolTask(Box::new(command))).await?;
        }
        let id: TaskId = self
            .record
            .tool_task
            .parse()
            .map_err(|cause| RecordKey::Agent(&self.record.id).invalid("tool_task", cause))?;
        let mut changed = agents.state().watch_task(id.as_str());
        while let Some(task) = agents.state().task(id.as_str()).await? {
            self.catch_up().await?;
            match (task.state(), wait_for_person(tool, &task)) {
                (TaskState::Queued | TaskState::Running | TaskState::Waiting, _)
                    if self.transcript.is_interrupted() =>
                {
                    agents.cancel_tool_task(&self.caller, id.as_str()).await?;
                }
                (TaskState::Waiting, Some(wait)) => return Ok(Err(wait)),
                (TaskState::Queued | TaskState::Running | TaskState::Waiting, _) => {}
                _ => break,
            }
            tokio::select! {
                changed = changed.changed() => changed.map_err(|_| Error::TaskOver)?,
                () = agents.drain_started() => return Err(Error::Draining),
            }
        }
        let report = match parts.tasks.get(&self.caller, &id, Duration::ZERO).await {
            Err(error) if error.code() == ErrorCode::TaskNotFound => None,
            task => task?.report,
        };
        let cancelled = || StoredReply::not_run(ErrorCode::Cancelled, INTERRUPTED.to_owned());
        Ok(Ok(report.unwrap_or_else(cancelled)))
    }
}

/// What a tool task needs from a person, if anything.
fn wait_for_person(tool: &str, task: &TaskRecord) -> Option<AgentWait> {
    let (reason, message) = match cluster::state::open_approvals(task).next() {
        Some(_) => (
            WaitReason::Approval,
            format!("a call in {tool} needs an approval"),
        ),
        None => {
            let ask = task.program.as_ref()?.asks.first()?;
            let text = format!(
                "{tool} waits for the signal {:?}. {}",
                ask.name, ask.question
            );
            (WaitReason::Question, excerpt(text.trim_end()))
        }
    };
    Some(AgentWait {
        reason,
        message,
        task_id: Some(task.id.clone()),
        until: None,
    })
}
