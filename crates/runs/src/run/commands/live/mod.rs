//! The commands of one execution. A command passes through these modules in order:
//!
//! * `opening`: reserves its run slot and its checkout.
//! * `launch`: starts it.
//! * `running`: exchanges its input and events, and reads its changes back.

mod launch;
mod opening;
mod running;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use commands::checkout::{ChangedNames, Checkout, CheckoutKey};
use common::caller::{Identity, Owner};
use common::old_engine::EngineCapability;
use common::warnings::Warnings;
use egress::{CallContext, CallLogEntry};
use serde_json::json;
use sessions::SessionId;
use supervisor::BlockingResult as Reply;

use super::access_monitor::AccessMonitor;
use super::journal::JournalPosition;
use super::kept::{Ending, Hold, Kept, KeptProcess, Publication};
use super::node::Commands;
use super::options::{ScriptOptions, ScriptRun};
use super::process::Process;
use super::protocol::{CommandFailure, CommandLine, Interest, Opened, Purpose, Request};
use super::replies::{empty_reply, options_reply, reply_with};
use super::script::CommandsError;
use crate::run::admission::{Admission, RunSlot};
use crate::run::reply::StoredReply;
use crate::workspace::Workspace;

pub(super) struct LiveCommands {
    pub node: Arc<Commands>,
    pub admission: Arc<Admission>,
    pub memory: supervisor::memory_budget::MemoryBudget,
    pub owner: Owner,
    pub identity: Identity,
    /// The session that the run belongs to, if any.
    pub session: Option<SessionId>,
    /// The session that a durable program started in, whose options still apply after a step.
    pub program_session: Option<SessionId>,
    /// The `allow_net` lists of the session and the request.
    pub host_lists: Vec<Vec<String>>,
    /// Whether Python has `/mnt/data` as a link. Commands of all languages then get it, because they share kept sandboxes.
    pub has_data_link: bool,
    pub warnings: Warnings,
    /// Locked after `state`, if both are held.
    pub access: Mutex<AccessMonitor>,
    pub state: Mutex<LiveState>,
    /// Ends the current or next `Poll` early.
    pub poll_interrupt: tokio::sync::Notify,
}

#[derive(Default)]
pub(super) struct LiveState {
    key: Option<CheckoutKey>,
    /// The command between its `Open` and its `Start`, which the worker sends without a pause.
    reserved: Option<Reserved>,
    running: HashMap<u64, Running>,
    /// The CPU time of the commands that have ended.
    cpu_time: Duration,
    /// Determined together with `key`, because a checkout's top-level directories must not change.
    persist_tmp: bool,
    script: Option<ScriptRun>,
    /// Whether the run is a `bash` run whose engine can keep processes.
    has_opened_script: bool,
    /// The session's kept sandbox, while this run has it.
    pub hold: Option<Hold>,
    pub publication: Option<Publication>,
    /// The paths that the run and the kept processes have both changed.
    pub conflicts: Vec<String>,
    /// Set if the node has started the run to commit the files of that session's dead processes.
    pub commits_files_of: Option<SessionId>,
    /// The sandbox whose last files the run has read.
    pub collected: Option<Arc<Kept>>,
    /// The kept processes at the end of the script.
    pub processes: Vec<KeptProcess>,
}

impl LiveState {
    pub fn new(script: Option<ScriptRun>, commits_files_of: Option<SessionId>) -> Self {
        Self {
            script,
            commits_files_of,
            ..Self::default()
        }
    }

    /// Whether the session's kept sandbox has work to do after the run's commit.
    pub fn awaits_commit(&self) -> bool {
        self.hold.is_some() || self.publication.is_some() || self.collected.is_some()
    }

    /// The options of a script that has asked for `keep_processes`.
    pub fn keeping_options(&self) -> Option<&ScriptOptions> {
        let options = &*self.script.as_ref()?.options;
        options.keep_processes.then_some(options)
    }
}

struct Reserved {
    id: u64,
    command: CommandLine,
    is_sync: bool,
    purpose: Purpose,
    key: CheckoutKey,
    /// `None` for the files of the kept sandbox.
    checkout: Option<Checkout>,
    slot: Option<RunSlot>,
}

struct Running {
    process: Arc<Process>,
    is_sync: bool,
    /// The files of the run, or of the slice of a durable program, that started the command.
    started_in: Weak<Workspace>,
    key: CheckoutKey,
    /// `None` for a script in the kept sandbox.
    checkout: Option<Checkout>,
    /// `None` if the command uses the run's own slot.
    slot: Option<RunSlot>,
    log_entry: Arc<CallLogEntry>,
    position: JournalPosition,
    /// The changes of the commands that have ended since this one started.
    overlapping: ChangedNames,
}

impl LiveCommands {
    pub async fn answer(
        &self,
        request: Request,
        body: Bytes,
        workspace: &Arc<Workspace>,
        calls: &CallContext,
    ) -> Result<Reply, CommandFailure> {
        match request {
            Request::ScriptOptions {} => {
                let options = self.state().script.as_mut().map(ScriptRun::acknowledge);
                return Ok(options_reply(options.as_ref()));
            }
            Request::Open {
                id,
                command,
                is_sync,
                checkouts,
                purpose,
                kept,
            } => {
                let lost = match self
                    .open_kept(id, &command, purpose, &kept, workspace)
                    .await
                {
                    Ok(opened) => return Ok(reply_with(&opened, Bytes::new())),
                    Err(lost) => lost,
                };
                let opened = match purpose {
                    Purpose::Refresh => Opened::default(),
                    _ => self.open(id, command, is_sync, purpose, &checkouts).await?,
                };
                let opened = Opened {
                    lost_names: (lost.as_ref().map(|it| it.cause.take_names())).unwrap_or_default(),
                    notice: lost.as_ref().and_then(Ending::notice),
                    // An engine of 0.7.0 reads only this.
                    lost: lost.map(|it| it.notice().unwrap_or_else(|| it.cause.to_string())),
                    ..opened
                };
                return Ok(reply_with(&opened, Bytes::new()));
            }
            Request::Publish { base, tree } => {
                let checkout = Box::pin(self.publish(base, (tree, body), workspace)).await;
                return Ok(reply_with(&json!({ "checkout": checkout }), Bytes::new()));
            }
            Request::RejectKeptFiles { cause } => self.reject_kept_files(&cause),
            Request::Start { id, tree } => {
                return self.start(id, tree, body, workspace, calls).await;
            }
            Request::Poll {
                id,
                interest,
                wait_ms,
            } => return self.poll(id, interest, wait_ms, workspace, calls).await,
            Request::Write { id } => self.send(id, |process| process.write(body))?,
            Request::EndInput { id } => self.send(id, Process::end_input)?,
            Request::Kill { id, signal } => self.signal(id, signal)?,
            Request::Close { id } => self
                .remove(id)
                .into_iter()
                .for_each(|command| self.abandon(command)),
        }
        Ok(empty_reply())
    }

    /// Waits until a command has an event of interest. An unknown command is ready, so that a poll reports the error.
    pub async fn ready(&self, id: u64, interest: Interest) {
        if let Ok(process) = self.process(id) {
            process.ready(interest).await;
        }
    }

    pub fn is_running(&self) -> bool {
        !self.state().running.is_empty()
    }

    pub fn listening_port(&self) -> Option<u16> {
        let state = self.state();
        let known = state
            .hold
            .as_ref()
            .map(Hold::known_ports)
            .unwrap_or_default();
        let mut commands = state.running.values();
        commands.find_map(|command| command.process.listening_port(&known))
    }

    /// Whether the run is a script that could ask for `keep_processes`.
    pub fn may_keep(&self) -> bool {
        self.state().has_opened_script
            && self.session.is_some()
            && self.node.config().background_sessions > 0
    }

    pub fn cpu_time(&self) -> Duration {
        let state = self.state();
        state.cpu_time
            + state
                .running
                .values()
                .map(|command| command.process.cpu_time())
                .sum::<Duration>()
    }

    /// Warns of the mounts and hosts that commands have lacked since the last call.
    pub fn warn_of_missing_access(&self) {
        self.access().warn(&self.warnings);
    }

    /// Adds to the reply of a run that timed out what its commands could not reach.
    pub fn explain_missing_access(&self, reply: &mut StoredReply) {
        let state = self.state();
        let unfinished = state.running.values().map(|command| &*command.process);
        self.access().explain_timeout(unfinished, reply);
    }

    pub fn take_script(&self) -> Option<ScriptRun> {
        self.state().script.take()
    }

    /// Fails if the worker has ignored the options of a `bash` run.
    pub fn require_options_support(&self) -> Result<(), CommandsError> {
        let state = self.state();
        match &state.script {
            Some(script) if !script.is_acknowledged => {
                Err(CommandsError::OldEngine(EngineCapability::ScriptOptions))
            }
            Some(script) if script.options.keep_processes && !state.has_opened_script => {
                Err(CommandsError::OldEngine(EngineCapability::KeptProcesses))
            }
            _ => Ok(()),
        }
    }

    /// Kills the commands that are still running, and deletes the checkouts of a run without a session.
    pub fn end(&self) {
        let ids: Vec<_> = self.state().running.keys().copied().collect();
        ids.into_iter()
            .filter_map(|id| self.remove(id))
            .for_each(|command| self.abandon(command));
        let mut state = self.state();
        state.reserved = None;
        state.hold = None;
        state.publication = None;
        state.collected = None;
        if let Some(key @ CheckoutKey::Run(_)) = state.key.take() {
            self.node.checkouts.retire(key);
        }
    }

    fn access(&self) -> MutexGuard<'_, AccessMonitor> {
        self.access.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, LiveState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
