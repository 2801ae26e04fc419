//! Creates and forks agents, and sends them messages.

use base::erased::{self, boxed};
use cluster::node::ProposeError;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{CreateAgent, CreateTask, MessageAgent};
use common::caller::{Caller, Owner};
use runs::run::ExecutionRequest;
use sessions::Point;
use stored_data::internal_error::BrokenInvariant;
use stored_data::proposal::confirm_durable;
use tasks::{NewTask, TaskId};

use super::draft::Draft;
use super::events::{StoredEvent, senders};
use super::git::earlier_bases;
use super::record::{AgentSettings, Summary, decode, encode, session_name};
use super::reservation::workspace_name;
use super::validation::{RequestKey, check_budget, check_text, title};
use super::{
    Agent, AgentFork, AgentMessage, Agents, CreatedAgent, Error, ForkOrigin, LoopInput, NewAgent,
    audit, transcript,
};
use crate::projects::ExcludedPaths;

impl Agents {
    /// Creates an agent and starts it. On success, it is committed on a majority of the nodes.
    ///
    /// # Errors
    /// Fails if the caller may not run agents, the request is invalid, the model has no key, the workspace cannot be
    /// created, or the cluster cannot commit.
    #[boxed]
    pub async fn create(&self, caller: &Caller, new: NewAgent) -> Result<CreatedAgent, Error> {
        audit::note_new_agent(&new);
        self.require_may_start(caller)?;
        self.require_readable(caller, new.project.as_deref())?;
        check_text("prompt", &new.prompt)?;
        if new.project.is_some() && new.session.is_some() {
            let reason = "give either `project` or `session`, not both";
            return Err(Error::invalid("session", reason));
        }
        if new.template.is_some() && new.session.is_some() {
            let reason = "give either `template` or `session`, not both";
            return Err(Error::invalid("template", reason));
        }
        let caller = &match (&new.session, &new.session_id) {
            (_, None) => caller.clone(),
            (None, Some(_)) => {
                return Err(Error::invalid(
                    "session_id",
                    "`session_id` requires `session`",
                ));
            }
            (Some(name), Some(id)) => {
                sessions::check_id("session_id", id)?;
                caller.clone().expecting_session(name.clone(), id.clone())
            }
        };
        let model = self.0.models.resolve(new.model.as_deref())?;
        check_budget(new.budget, &model)?;
        self.check_caps(new.budget, &model)?;
        let images = self.message_images(&new.images, &model)?;
        let (allowlists, run_options) = self.split_run_options(caller, &new)?;
        let mut settings = AgentSettings {
            title: title(&new)?,
            model: model.name().to_owned(),
            project: new.project.clone(),
            forked_from: None,
            template_heap: None,
            excluded: ExcludedPaths::default(),
            streams_tool_input: true,
            records_applies: true,
            run_options,
            warnings: Vec::new(),
        };
        let key = RequestKey::new(new.idempotency_key.as_ref(), &new)?;
        if let Some(created) = self.created_before(caller, &key).await? {
            audit::note_id(&created.agent.agent_id);
            return Ok(created);
        }
        if let Some(project) = &new.project {
            self.0.projects.require(project).await?;
        }
        for warning in self
            .check_environment(caller, new.project.clone(), &model)
            .await
        {
            settings.warn(warning);
        }
        let (agents, caller) = (self.clone(), caller.clone());
        let id = TaskId::random().to_string();
        audit::note_id(&id);
        detached(async move {
            let draft =
                Box::pin(agents.draft(&caller, &id, new, settings, allowlists, &model)).await;
            let draft = draft.map(|draft| Draft { images, ..draft });
            Box::pin(agents.register(&caller, &id, draft, key)).await
        })
        .await
    }

    /// Creates an agent with another's conversation, files and variables as of one turn. The original is unchanged.
    ///
    /// # Errors
    /// Fails if the agent or turn does not exist, and otherwise like [`Self::create`].
    #[boxed]
    pub async fn fork(
        &self,
        caller: &Caller,
        id: &str,
        fork: AgentFork,
    ) -> Result<CreatedAgent, Error> {
        let record = self.visible_record(caller, id).await?;
        self.require_may_start(caller)?;
        let mut settings: AgentSettings = decode(&record.id, "settings", &record.settings)?;
        self.require_readable(caller, settings.project.as_deref())?;
        let (turn, turns) = (
            fork.turn,
            decode::<Summary>(&record.id, "summary", &record.summary)?.turns,
        );
        if turn > turns {
            let reason = format!("there is no turn {turn}: the agent has taken {turns}");
            return Err(Error::invalid("turn", reason));
        }
        if let Some(text) = &fork.text {
            check_text("text", text)?;
            self.0.models.resolve(Some(&settings.model))?;
        }
        let caller = caller.clone().for_owner(Owner::of_record(&record.owner));
        let key = RequestKey::new(fork.idempotency_key.as_ref(), &(id, &fork))?;
        if let Some(created) = self.created_before(&caller, &key).await? {
            return Ok(created);
        }
        let entries = self.entries(&record, 0, usize::MAX).await?;
        let bases = earlier_bases(&entries);
        let history = transcript::truncate(entries, turn);
        let base_heap = bases
            .get(earlier_bases(&history).len())
            .unwrap_or(&record.base_heap)
            .clone();
        let heap = history
            .last()
            .ok_or(BrokenInvariant("the conversation to fork is empty"))?
            .heap;
        settings.forked_from = Some(ForkOrigin {
            agent_id: record.id.clone(),
            turn,
        });
        let agents = self.clone();
        detached(async move {
            let (id, original) = (TaskId::random().to_string(), session_name(&record));
            let from = (&original[..], heap.map_or(Point::Empty, Point::Heap));
            let workspace = async {
                agents.reserve_workspace(&caller, &id).await?;
                let sessions = agents.0.parts.executions.sessions()?;
                Box::pin(sessions.create(&caller, workspace_name(&id), Some(from), None)).await?;
                agents.workspace_id(&caller, &id).await
            };
            let draft = workspace.await.map(|session_id| Draft {
                session_id,
                settings,
                base_heap,
                history,
                message: fork.text,
                images: Vec::new(),
            });
            Box::pin(agents.register(&caller, &id, draft, key)).await
        })
        .await
    }

    /// Finds the agent that an earlier request with this key created, which saves copying a project again.
    async fn created_before(
        &self,
        caller: &Caller,
        key: &RequestKey,
    ) -> Result<Option<CreatedAgent>, Error> {
        if key.key.is_empty() {
            return Ok(None);
        }
        let state = self.0.parts.cluster.linearizable(caller.deadline()).await?;
        let known = state.idempotency(&caller.principal, caller.owner.record(), b"agent", &key.key);
        match known.await? {
            None => Ok(None),
            Some(known) if known.request_digest != key.digest => Err(Error::KeyReused),
            Some(known) => {
                confirm_durable(&self.0.parts.cluster, caller.deadline()).await?;
                Ok(Some(CreatedAgent {
                    agent: self.local(&String::from_utf8_lossy(&known.made)).await?,
                    replayed: true,
                }))
            }
        }
    }

    /// Commits a new agent. If that does not happen, deletes its workspace.
    async fn register(
        &self,
        caller: &Caller,
        id: &str,
        draft: Result<Draft, Error>,
        key: RequestKey,
    ) -> Result<CreatedAgent, Error> {
        let made = async { self.propose_draft(caller, id, draft?, key).await };
        let made = made.await;
        if !made.as_ref().is_ok_and(|made| made == id) {
            Box::pin(self.discard_workspace(caller, id)).await;
        }
        let made = made?;
        Ok(CreatedAgent {
            agent: self.local(&made).await.map_err(Error::after_commit)?,
            replayed: made != id,
        })
    }

    async fn propose_draft(
        &self,
        caller: &Caller,
        id: &str,
        draft: Draft,
        key: RequestKey,
    ) -> Result<String, Error> {
        let _references = self.0.parts.blobs.reference_guard();
        let mut summary = Summary::default();
        (draft.history.iter()).for_each(|entry| summary.count(&entry.event));
        let message = match draft.message {
            None => None,
            Some(text) => {
                let event = StoredEvent::message(caller, text, draft.images, None, false);
                Some(self.message(caller, id, &draft.settings, &event).await?)
            }
        };
        let command = CreateAgent {
            id: id.to_owned(),
            session_id: draft.session_id,
            base_heap: draft.base_heap,
            settings: encode(&draft.settings),
            summary: encode(&summary),
            history_blob: self.put_blob(caller, encode(&draft.history)).await?,
            contributors: senders(&draft.history),
            history_events: draft.history.len() as u64,
            message,
            idempotency_key: key.key,
            request_digest: key.digest,
        };
        match self.propose(caller, id, Kind::CreateAgent(command)).await {
            Ok(Outcome::TaskCreated(made)) => Ok(made.id),
            Ok(_) => Err(BrokenInvariant("CreateAgent had an unexpected outcome").into()),
            Err(Error::NotFound { .. }) => Err(Error::WorkspaceLost),
            Err(error) => Err(error),
        }
    }

    /// Sends a message. A running agent reads it between two tool calls, or stops its call for an interrupt. Any other
    /// agent starts.
    ///
    /// # Errors
    /// Fails if the agent does not exist for this caller, and otherwise like [`Self::create`].
    #[boxed]
    pub async fn send(
        &self,
        caller: &Caller,
        id: &str,
        message: AgentMessage,
    ) -> Result<Agent, Error> {
        let record = self.visible_record(caller, id).await?;
        self.require_may_start(caller)?;
        check_text("text", &message.text)?;
        let settings: AgentSettings = decode(&record.id, "settings", &record.settings)?;
        let model = self.0.models.resolve(Some(&settings.model))?;
        check_budget(message.budget, &model)?;
        self.check_caps(message.budget, &model)?;
        let images = self.message_images(&message.images, &model)?;
        let key = RequestKey::new(message.idempotency_key.as_ref(), &message)?;
        let caller = caller.clone().for_owner(Owner::of_record(&record.owner));
        let _references = self.0.parts.blobs.reference_guard();
        let event = StoredEvent::message(
            &caller,
            message.text,
            images,
            message.budget,
            message.interrupt,
        );
        let command = MessageAgent {
            idempotency_key: key.key,
            request_digest: key.digest,
            ..self.message(&caller, id, &settings, &event).await?
        };
        (self.propose(&caller, id, Kind::MessageAgent(command))).await?;
        if message.interrupt {
            Box::pin(self.deliver_interrupt(&caller, id))
                .await
                .map_err(Error::after_commit)?;
        }
        self.local(id).await.map_err(Error::after_commit)
    }

    /// Builds the command for a message, with the task that it may have to start.
    async fn message(
        &self,
        caller: &Caller,
        id: &str,
        settings: &AgentSettings,
        event: &StoredEvent,
    ) -> Result<MessageAgent, Error> {
        // The task's code only describes it in lists: each node runs its own version of the loop.
        let mut task = NewTask::once(ExecutionRequest {
            code: format!("\"agent {id}\""),
            // The loop reads its role and access from the input below.
            role: None,
            access: None,
            ..ExecutionRequest::new(caller)
        });
        task.labels = super::task_labels(id);
        task.requires = vec![super::model_capability(&settings.model)];
        let task_id = TaskId::random();
        let task = self.0.parts.tasks.command(caller, task_id.as_str(), task);
        let task = CreateTask {
            input: encode(&LoopInput {
                role: super::tool_role(caller),
                access: caller.access.clone(),
            }),
            // The loop calls no MCP server.
            prefers: Vec::new(),
            ..task.await?
        };
        Ok(MessageAgent {
            id: id.to_owned(),
            event: Some(self.store_event(caller, event).await?),
            task: Some(task),
            ..MessageAgent::default()
        })
    }

    pub(super) fn require_may_start(&self, caller: &Caller) -> Result<(), Error> {
        self.require_protected()?;
        if !self.0.config.agents.may_start(caller) {
            return Err(Error::MayNotStart);
        }
        self.0.parts.executions.sessions()?;
        Ok(())
    }
}

/// Finishes `work` even if the caller disconnects, which would otherwise leave it half done.
pub(super) async fn detached<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let finished = erased::spawn(tracing::Instrument::in_current_span(work)).await;
    finished.map_err(|_| ProposeError::Unknown)?
}
