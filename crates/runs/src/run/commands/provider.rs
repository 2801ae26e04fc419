//! Decides which commands each run gets: real ones, those of a journal, or none.

use std::sync::Arc;

use common::caller::Identity;
use sessions::{Scope, SessionId, SessionLock};
use worker_protocol::Language;

use super::access_monitor::AccessMonitor;
use super::journal::ReplayedCommands;
use super::live::{LiveCommands, LiveState};
use super::node::Commands;
use super::options::{ScriptOptions, ScriptRun};
use super::part::{Mode, RunCommands};
use super::script::CommandsError;
use crate::run::error::Error;
use crate::run::feature::part::RunPart;
use crate::run::feature::{FeatureProvider, RunFeatures, RunScope};
use crate::run::python::data_link;

/// Provides commands to runs. A node without commands has one too, for replays and to tell code why it has none.
pub(in crate::run) struct CommandProvider {
    commands: Option<Arc<Commands>>,
    /// The part that all runs without commands share.
    off: Arc<dyn RunPart>,
}

impl CommandProvider {
    pub fn new(commands: Option<Arc<Commands>>) -> Self {
        let off = Arc::new(RunCommands(Mode::Refused(CommandsError::Off)));
        Self { commands, off }
    }
}

impl FeatureProvider for CommandProvider {
    fn provide(
        &self,
        run: &RunScope<'_>,
        features: &mut RunFeatures,
    ) -> Result<Option<Arc<dyn RunPart>>, Error> {
        if let Some(commands) = &self.commands {
            features.announce("commands", true.into());
            if commands.config().background_sessions > 0 {
                features.announce("keeps_processes", true.into());
            }
        }
        let is_bash = run.request.language == Language::Bash;
        let script = run.request.script.clone().filter(|_| is_bash);
        let is_granted = run
            .grant
            .is_none_or(|grant| grant.config.commands.is_some());
        let mode = match (&run.journal, self.commands.as_ref().filter(|_| is_granted)) {
            (Some(journal), _) => Mode::Replayed(Arc::new(ReplayedCommands::new(journal, script))),
            (None, None) => return Ok(Some(Arc::clone(&self.off))),
            (None, Some(commands)) => match commands.require_role(run.request) {
                Err(error) => Mode::Refused(error),
                Ok(()) => Mode::Live(Arc::new(live_commands(commands, run, script))),
            },
        };
        Ok(Some(Arc::new(RunCommands(mode))))
    }

    fn may_call_out(&self) -> bool {
        let config = self.commands.as_ref().map(|commands| commands.config());
        config.is_some_and(|config| config.has_writable_mount() || !config.allow_net.is_empty())
    }

    fn capabilities(&self) -> Vec<String> {
        Vec::from_iter(self.commands.as_ref().map(|_| "commands".to_owned()))
    }

    fn pins(&self, session: &SessionId) -> bool {
        let commands = self.commands.as_ref();
        commands.is_some_and(|commands| commands.kept.get(session).is_some())
    }
}

fn live_commands(
    commands: &Arc<Commands>,
    run: &RunScope<'_>,
    script: Option<Arc<ScriptOptions>>,
) -> LiveCommands {
    let (node, request) = (run.node, run.request);
    let config = run.grant.map_or(&node.config, |grant| &grant.config.run);
    let script = script.map(|options| ScriptRun::new(options, run.limits.output_bytes_max));
    LiveCommands {
        poll_interrupt: tokio::sync::Notify::new(),
        node: Arc::clone(commands),
        admission: Arc::clone(&node.admission),
        memory: node.memory.clone(),
        owner: request.owner.clone(),
        identity: Identity {
            principal: request.principal.clone(),
            owner: request.owner.clone(),
            role: request.role(),
        },
        session: match run.lock.map(SessionLock::scope) {
            Some(Scope::Session(id)) => Some(id),
            Some(Scope::Heap(_)) | None => None,
        },
        host_lists: run.host_lists().map(<[String]>::to_vec).collect(),
        program_session: request
            .program
            .as_ref()
            .and_then(|program| program.session_id),
        has_data_link: node.config.python.is_some() && data_link::is_free(&config.workspace.mounts),
        warnings: run.warnings.clone(),
        access: AccessMonitor::new(run, &node.config.workspace.mounts, commands.config()).into(),
        state: LiveState::new(script, run.routing.commits_files_of).into(),
    }
}
