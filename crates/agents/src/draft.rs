//! Prepares a new agent's workspace and first event.

use common::caller::Caller;
use common::error_code::{CallerError as _, ErrorCode};
use common::util::clock::now_ms;
use common::util::hex;
use futures::TryStreamExt as _;
use models::Model;
use runs::run::{ExecutionRequest, Language};
use runs::workspace::{EntryKind, FilePath};
use sessions::allowlists::Allowlists;
use sessions::{DEFAULT_TEMPLATE, HeapId, Point, SessionOptions, Target};

use super::events::{LogEntry, StoredEvent};
use super::record::AgentSettings;
use super::reservation::workspace_name;
use super::{AgentWarning, Agents, Budget, Error, NewAgent, prompt, tools};

/// How much of the workspace's instructions goes into the system prompt.
const INSTRUCTIONS_BYTES_MAX: u64 = 64 << 10;

/// An agent whose workspace exists and whose record does not.
pub(super) struct Draft {
    pub session_id: Vec<u8>,
    pub settings: AgentSettings,
    pub base_heap: Vec<u8>,
    pub history: Vec<LogEntry>,
    pub message: Option<String>,
    /// The images of `message`.
    pub images: Vec<models::Image>,
}

impl Agents {
    /// Creates and fills a workspace.
    pub(super) async fn draft(
        &self,
        caller: &Caller,
        id: &str,
        new: NewAgent,
        settings: AgentSettings,
        allowlists: Allowlists,
        model: &Model,
    ) -> Result<Draft, Error> {
        self.reserve_workspace(caller, id).await?;
        let sessions = self.0.parts.executions.sessions()?;
        let name = workspace_name(id);
        let options = SessionOptions {
            allowlists,
            persist_tmp: Some(true),
            ..SessionOptions::default()
        };
        match new.session.as_deref() {
            Some(source) => {
                Box::pin(sessions.create(caller, name, Some((source, Point::Head)), Some(options)))
                    .await?
            }
            None => {
                Box::pin(sessions.create_from_template(
                    caller,
                    name,
                    new.template.as_deref(),
                    Some(options),
                ))
                .await?
            }
        };
        let session_id = self.workspace_id(caller, id).await?;
        let draft = Box::pin(self.fill(caller, id, &session_id, new, settings, model)).await;
        self.require_workspace(&session_id).await?;
        draft
    }

    /// Returns notes for the model.
    async fn copy_project(
        &self,
        caller: &Caller,
        project: &str,
        session: &str,
        settings: &mut AgentSettings,
    ) -> Result<Vec<String>, Error> {
        self.settle_project(project).await?;
        if settings.template_heap.is_some() && self.may_run_commands(caller) {
            Box::pin(self.require_engine_with_commands(caller, session)).await?;
        }
        let mut copy = Box::pin(self.0.projects.copy_into(caller, project, session)).await?;
        settings.excluded = copy.excluded.clone();
        for message in std::mem::take(&mut copy.warnings) {
            settings.warn(AgentWarning::new("copy_incomplete", message));
        }
        if self.may_run_commands(caller) {
            let note = self
                .create_repository(caller, project, session, &copy, settings)
                .await?;
            copy.notes.push(note);
        }
        Ok(copy.notes)
    }

    /// Fails if a template's engine is too old for commands. Only running one reveals that.
    async fn require_engine_with_commands(
        &self,
        caller: &Caller,
        session: &str,
    ) -> Result<(), Error> {
        let parts = &self.0.parts;
        let info = parts.executions.sessions()?.info(caller, session).await?;
        if info.engine != hex::encode(&parts.workers.engine().id().0) {
            let request = ExecutionRequest {
                code: "true".to_owned(),
                language: Language::Bash,
                target: Some(Target::Session(caller.name(session))),
                role: Some(super::tool_role(caller)),
                ..ExecutionRequest::new(caller)
            };
            Box::pin(parts.executions.run(request, None)).await?;
        }
        Ok(())
    }

    /// Fills a new workspace and writes the first event.
    async fn fill(
        &self,
        caller: &Caller,
        id: &str,
        session_id: &[u8],
        new: NewAgent,
        mut settings: AgentSettings,
        model: &Model,
    ) -> Result<Draft, Error> {
        let (parts, config, session) = (&self.0.parts, &self.0.config.agents, workspace_name(id));
        // What the model must know about this workspace.
        let mut notes: Vec<String> = Vec::new();
        if let Some(project) = &new.project {
            let sessions = parts.executions.sessions()?;
            settings.template_heap = sessions.info(caller, &session).await?.heap;
            match self
                .copy_project(caller, project, &session, &mut settings)
                .await
            {
                // The original error advises migrating a session that is about to be deleted.
                Err(error)
                    if error.code() == ErrorCode::EngineUnavailable
                        && settings.template_heap.is_some() =>
                {
                    let name = new.template.unwrap_or_else(|| DEFAULT_TEMPLATE.to_owned());
                    return Err(Error::OldTemplate { name });
                }
                copied => notes.extend(copied?),
            }
        }
        // The diff starts before the setup command, at the files that the project really has.
        let sessions = parts.executions.sessions()?;
        let base_heap = sessions.info(caller, &session).await?.heap;
        let mut heap = base_heap;
        if let Some(note) = Box::pin(self.run_setup(caller, &session, &mut settings)).await? {
            notes.push(note);
            heap = sessions.info(caller, &session).await?.heap;
        }
        let mut instructions = None;
        for name in tools::INSTRUCTION_FILES {
            if heap.is_some() && instructions.is_none() {
                let text = Box::pin(self.instructions(caller, &session, name)).await?;
                instructions = text.map(|text| (name, text));
            }
        }
        let commands = self
            .0
            .config
            .commands
            .as_ref()
            .filter(|_| self.may_run_commands(caller));
        let workspace = sessions.info(caller, &session).await?;
        notes.extend(
            self.surroundings(caller, commands, &workspace, &settings.run_options)
                .await,
        );
        let budget = new.budget.unwrap_or_default().or(Budget {
            turns: Some(config.budget_turns),
            tokens: Some(config.budget_tokens),
            usd: config.budget_usd.filter(|_| model.has_prices()),
        });
        let event = StoredEvent::Start {
            system: prompt::system(new.project.as_deref(), instructions, &notes),
            tools: tools::specs(&self.0.config.run, commands),
            budget: self.capped(budget),
        };
        let time_ms = now_ms();
        Ok(Draft {
            session_id: session_id.to_vec(),
            settings,
            base_heap: HeapId::to_record(base_heap),
            history: vec![LogEntry {
                time_ms,
                heap,
                event,
            }],
            message: Some(new.prompt),
            images: Vec::new(),
        })
    }

    /// Reads a file of instructions in the workspace's root, if it exists.
    async fn instructions(
        &self,
        caller: &Caller,
        session: &str,
        name: &str,
    ) -> Result<Option<String>, Error> {
        let files = &self.0.parts.files;
        let path = FilePath::workspace().join(name);
        let path = path.expect("the name is a valid path");
        let file = match files.find(caller, session, &path, false).await {
            Ok(found) if found.itself.kind == EntryKind::File => found.itself,
            Err(error) if error.code() != ErrorCode::FileNotFound => return Err(error.into()),
            _ => return Ok(None),
        };
        let bytes = file.bytes;
        let chunks = files
            .read(file, 0..bytes.min(INSTRUCTIONS_BYTES_MAX))
            .await?;
        let chunks: Vec<_> = chunks.try_collect().await?;
        let mut text = String::from_utf8_lossy(&chunks.concat()).into_owned();
        if bytes > INSTRUCTIONS_BYTES_MAX {
            text.push_str("\n[The file continues. Read it for the rest.]");
        }
        Ok(Some(text))
    }
}
