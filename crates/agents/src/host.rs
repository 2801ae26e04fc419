//! Performs the actions of an agent's loop and commits each result as a checkpoint.

use std::time::Duration;

use base::erased;
use cluster::proto::command::Kind;
use cluster::proto::{AdvanceAgent, AgentRecord, AgentState, CreateTask, TaskRecord};
use common::caller::{Caller, Identity, Owner, Principal};
use common::error_code::{CallerError as _, ErrorCode};
use common::util::clock::{now_ms, rfc3339};
use models::{ToolResult, Usage};
use runs::run::ExecutionId;
use runs::run::program::LOSSES_MAX;
use stored_data::cluster_error::ClusterError;
use stored_data::internal_error::{BrokenInvariant, RecordKey};

use super::decision::{Action, LoopState, PendingCall};
use super::events::StoredEvent;
use super::model_calls::Failure;
use super::record::{AgentSettings, Stop, Summary, decode, encode, excerpt};
use super::running_call::{OutputSource, RunningCall};
use super::tools::ToolOutput;
use super::transcript::{Spending, Transcript};
use super::{AgentWait, Agents, Error, LoopInput, WaitReason};

/// Delay before another attempt to commit a checkpoint.
const RETRY_DELAY: Duration = Duration::from_millis(200);
const CALL_ID_BYTES_MAX: usize = 256;

/// What a checkpoint changes.
pub(super) enum Checkpoint {
    Event(Box<StoredEvent>),
    ToolTask(Box<CreateTask>),
    /// Records the execution of the pending command, so that any node can read its output.
    Execution(ExecutionId),
    /// Records that the pending command has not started, before the agent leaves this node.
    HandOver,
    /// Changes only the summary.
    Summary,
    /// Suspends the task until a time in Unix milliseconds, or until its tool task changes.
    Suspend(AgentWait, u64),
    /// Ends the task.
    Stop(Stop),
}

/// The node's side of one attempt of an agent's task.
pub(super) struct LoopHost {
    pub agents: Agents,
    /// The sender of the message that started the task. Tools run with this identity.
    pub caller: Caller,
    pub record: AgentRecord,
    pub settings: AgentSettings,
    pub transcript: Transcript,
    /// Whether an earlier attempt may have started the pending call.
    pub is_resumed: bool,
    /// The totals that the next checkpoint stores.
    pub summary: Summary,
    task_id: String,
    fence: u64,
    /// Whether the agent has stopped or is suspended.
    pub is_over: bool,
}

impl LoopHost {
    pub async fn open(agents: &Agents, task: &TaskRecord) -> Result<Self, Error> {
        let record = agents.local_record(&task.agent).await?;
        let input: LoopInput = RecordKey::Task(&task.id).json("input", &task.input)?;
        let identity = Identity {
            principal: Principal::of_record(&task.principal),
            owner: Owner::of_record(&task.owner),
            role: input.role,
        };
        let caller = Caller::on_behalf_of(
            identity.principal.clone(),
            identity.owner.clone(),
            &record.id,
        );
        Ok(Self {
            agents: agents.clone(),
            caller: caller.with_identity(identity).with_access(input.access),
            settings: decode(&record.id, "settings", &record.settings)?,
            summary: decode(&record.id, "summary", &record.summary)?,
            record,
            transcript: Transcript::default(),
            is_resumed: true,
            task_id: task.id.clone(),
            fence: task.fence,
            is_over: false,
        })
    }

    pub fn task_id(&self) -> &str {
        &self.task_id
    }

    /// Loads the conversation, and takes over from the previous attempt.
    pub async fn resume(&mut self) -> Result<(), Error> {
        self.catch_up().await?;
        if self.summary.discarded_at_message == self.transcript.messages_total() {
            self.transcript.spent.merge(self.summary.discarded);
        }
        // The mark must be gone before the command starts, or a crash would repeat the command.
        if self.summary.is_command_unstarted {
            self.commit(Checkpoint::Summary).await?;
        }
        Ok(())
    }

    /// Lets the next node run a pending command, which it would otherwise have to report as interrupted.
    pub async fn hand_over(&mut self) -> Result<(), Error> {
        let call = self.transcript.pending.front();
        if !self.is_resumed && call.is_some_and(|call| call.name == "bash") {
            self.commit(Checkpoint::HandOver).await?;
        }
        Ok(())
    }

    /// Charges the budget for a reply that does not become an event.
    pub fn count_discarded(&mut self, usage: Usage, cost_usd: Option<f64>) {
        let messages = self.transcript.messages_total();
        if self.summary.discarded_at_message != messages {
            self.summary.discarded_at_message = messages;
            self.summary.discarded = Spending::default();
        }
        let spending = Spending::of_call(usage, cost_usd);
        self.summary.discarded.merge(spending);
        self.transcript.spent.merge(spending);
    }

    /// Performs an action and commits its result. Returns the failure of a model call, for which nothing is committed.
    pub async fn perform(&mut self, action: Action) -> Result<Option<Failure>, Error> {
        let wait = |reason, text: &str| AgentWait {
            reason,
            message: excerpt(text),
            task_id: None,
            until: None,
        };
        let checkpoint = match action {
            Action::Turn | Action::Compact => {
                let called = match action {
                    Action::Turn => Box::pin(self.take_turn()).await,
                    _ => Box::pin(self.compact()).await,
                };
                match called {
                    Ok(event) => Checkpoint::Event(Box::new(event)),
                    Err(failure) => return Ok(Some(failure)),
                }
            }
            Action::Tool { remark } => match Box::pin(self.run_audited_tool()).await? {
                Ok(mut output) => {
                    output
                        .text
                        .extend(remark.map(|remark| format!("\n\n{remark}")));
                    self.tool_result(output, None, false)?
                }
                Err(wait) => Checkpoint::Suspend(wait, u64::MAX),
            },
            Action::Answer => {
                let texts: Vec<_> = self
                    .transcript
                    .unread
                    .iter()
                    .map(|message| message.text.as_str())
                    .collect();
                let output = ToolOutput::succeeded(texts.join("\n\n"));
                self.tool_result(output, Some(self.transcript.messages_total()), false)?
            }
            Action::Reject(text) => {
                let output = ToolOutput::failed(self.abandoned_output().await + text);
                let is_skipped = !self.is_resumed;
                self.tool_result(output, None, is_skipped)?
            }
            Action::Note(text) => Checkpoint::Event(Box::new(StoredEvent::Note { text })),
            Action::Finish => Checkpoint::Stop(Stop::Answer(excerpt(&self.transcript.last_text))),
            Action::Wait { reason, text } => Checkpoint::Stop(Stop::Wait(wait(reason, &text))),
            Action::Sleep { ms, text } => {
                let wake_ms = now_ms().saturating_add(ms);
                self.summary.overloads = self.summary.overloads.saturating_add(1);
                let wait = AgentWait {
                    until: Some(rfc3339(wake_ms)),
                    ..wait(WaitReason::Overload, &text)
                };
                Checkpoint::Suspend(wait, wake_ms)
            }
            Action::Fail(text) => {
                // The next message gets all retries again.
                self.summary.overloads = 0;
                self.summary.suspect_failures = 0;
                Checkpoint::Stop(Stop::Error(excerpt(&text)))
            }
        };
        match self.commit(checkpoint).await {
            // A message has arrived or the tool task has moved on, so the loop must decide again.
            Err(Error::Changed) => self.catch_up().await?,
            committed => committed?,
        }
        Ok(None)
    }

    /// Stops the agent because of an error that another attempt would not fix.
    pub async fn fail(&mut self, error: &Error) -> Result<(), Error> {
        let stop = Stop::Error(excerpt(&error.to_string()));
        self.commit(Checkpoint::Stop(stop)).await
    }

    fn tool_result(
        &self,
        mut output: ToolOutput,
        messages_read: Option<u64>,
        is_skipped: bool,
    ) -> Result<Checkpoint, Error> {
        let call = self
            .transcript
            .pending
            .front()
            .ok_or(BrokenInvariant("the agent has no pending tool call"))?;
        let mut images = Vec::new();
        if let Some(bytes) = &output.image {
            output.text += &match self.result_image(bytes, &self.model()?) {
                Ok((image, description)) => {
                    images.push(image);
                    format!("\n[The image is attached: {description}.]")
                }
                Err(error) => format!("\n[You cannot see the image: {error}.]"),
            };
        }
        let mut instructed = Vec::new();
        for instructions in output.instructions {
            output.text.extend(["\n\n", instructions.text.as_str()]);
            instructed.push(instructions.directory);
        }
        Ok(Checkpoint::Event(Box::new(StoredEvent::ToolResult {
            turn: self.transcript.turn,
            name: call.name.clone(),
            result: ToolResult {
                call_id: call.id.clone(),
                text: output.text,
                is_error: output.is_error,
            },
            messages_read,
            is_skipped,
            images,
            instructed,
        })))
    }

    fn running_call(&self, source: OutputSource) -> Option<RunningCall> {
        let id = &self.transcript.pending.front()?.id;
        // The provider chooses the id, and the summary must fit its record.
        let call_id = id[..id.floor_char_boundary(CALL_ID_BYTES_MAX)].to_owned();
        Some(RunningCall {
            turn: self.transcript.turn,
            call_id,
            source,
        })
    }

    pub fn state(&self, failure: Option<Failure>) -> LoopState {
        let transcript = &self.transcript;
        let call = transcript.pending.front().map(|call| PendingCall {
            name: call.name.clone(),
            question: call.input["question"].as_str().map(excerpt),
            repeats: transcript.repeats(),
            is_stale: transcript.turn_task != self.task_id,
            is_skippable: (transcript.resolved > 0 || transcript.is_interrupted())
                && !self.is_resumed
                && self.record.tool_task.is_empty(),
        });
        let window = self.model().map_or(u64::MAX, |it| it.context_tokens());
        LoopState {
            call,
            has_unread: !transcript.unread.is_empty(),
            stop: transcript.stop,
            stall: transcript.stall.clone(),
            window_tokens: window,
            context_used: if transcript.has_too_many_images() {
                1.0
            } else {
                transcript.context_tokens as f64 / window.max(1) as f64
            },
            is_compactable: transcript.is_compactable,
            overloads: self.summary.overloads,
            suspect_failures: self.summary.suspect_failures,
            failure,
        }
    }

    /// Applies the events that this node has and the transcript lacks.
    pub async fn catch_up(&mut self) -> Result<(), Error> {
        self.record = self.agents.local_record(&self.record.id).await?;
        if self.record.task != self.task_id {
            return Err(Error::TaskOver);
        }
        let after = self.transcript.events;
        for entry in self.agents.entries(&self.record, after, usize::MAX).await? {
            self.transcript.apply(entry.event);
        }
        Ok(())
    }

    /// Commits a checkpoint. Unless that ends the attempt, the transcript includes it afterwards.
    pub async fn commit(&mut self, checkpoint: Checkpoint) -> Result<(), Error> {
        let references = self.agents.0.parts.blobs.reference_guard();
        let mut summary = Summary {
            budget: self.transcript.budget,
            stop: None,
            is_command_unstarted: false,
            ..self.summary.clone()
        };
        let mut command = AdvanceAgent {
            id: self.record.id.clone(),
            fence: self.fence,
            checkpoint: self.record.checkpoints + 1,
            state: AgentState::Running.into(),
            events_read: self.transcript.events,
            losses_max: LOSSES_MAX,
            ..AdvanceAgent::default()
        };
        match checkpoint {
            Checkpoint::Event(event) => {
                summary.advance(&event);
                command.event = Some(self.agents.store_event(&self.caller, &event).await?);
            }
            Checkpoint::ToolTask(task) => {
                summary.running_call = self.running_call(OutputSource::Task(task.id.clone()));
                command.tool_task = Some(*task);
                command.shares_task_quota = true;
            }
            Checkpoint::Execution(id) => {
                summary.running_call = self.running_call(OutputSource::Execution(id))
            }
            Checkpoint::HandOver => summary.is_command_unstarted = true,
            Checkpoint::Summary => {}
            Checkpoint::Suspend(wait, wake_ms) => {
                command.set_state(AgentState::Suspended);
                (command.wake_ms, summary.stop) = (wake_ms, Some(Stop::Wait(wait)));
            }
            Checkpoint::Stop(stop) => {
                command.set_state(match stop {
                    Stop::Error(_) => AgentState::Failed,
                    _ => AgentState::Idle,
                });
                summary.stop = Some(stop);
            }
        }
        command.summary = encode(&summary);
        command.notifies = self.agents.queues_notification(&summary);
        let (agents, caller) = (self.agents.clone(), self.caller.clone());
        if command.state() != AgentState::Running {
            // This checkpoint makes the runner drop the attempt, which must not interrupt the proposal.
            let committed =
                erased::spawn(async move { agents.propose_checkpoint(&caller, &command).await });
            committed.await.map_err(|_| Error::TaskOver)??;
            self.is_over = true;
            return Ok(());
        }
        agents.propose_checkpoint(&caller, &command).await?;
        drop(references);
        (self.summary, self.is_resumed) = (summary, false);
        self.catch_up().await
    }
}

impl Agents {
    /// Proposes a checkpoint for as long as this node holds its lease, because giving up would waste a model call.
    async fn propose_checkpoint(
        &self,
        caller: &Caller,
        command: &AdvanceAgent,
    ) -> Result<(), Error> {
        loop {
            let kind = Kind::AdvanceAgent(command.clone());
            let error = match self.propose(caller, &command.id, kind).await {
                Ok(_) => return Ok(()),
                Err(error) => error,
            };
            let is_transient = matches!(error, Error::Cluster(ClusterError::Propose(_)))
                && (error.code().retryable() || error.code() == ErrorCode::OutcomeUnknown);
            if !is_transient || !self.0.parts.cluster.holds_lease() {
                return Err(error);
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
