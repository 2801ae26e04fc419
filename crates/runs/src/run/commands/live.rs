//! The commands of one execution: reserves their run slots and checkouts, starts them, and reads their changes back.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use commands::checkout::{ChangedNames, Changes, Checkout, CheckoutKey, Tree};
use commands::{BeforeConnect, CommandSpec, RunningCommand, SpawnError};
use common::caller::{Identity, Owner};
use common::old_engine::EngineCapability;
use common::warnings::Warnings;
use egress::{CallContext, CallLogEntry};
use futures::FutureExt as _;
use serde_json::json;
use sessions::SessionId;

use super::access_monitor::AccessMonitor;
use super::journal::JournalPosition;
use super::kept::{Ending, Hold, Kept, KeptProcess, Publication};
use super::node::Commands;
use super::options::{ScriptOptions, ScriptRun};
use super::packs::with_packs;
use super::process::Process;
use super::protocol::{
    CommandEnd, CommandFailure, CommandLine, Events, Interest, Opened, Purpose, Request,
};
use super::replies::{empty_reply, options_reply, reply_with};
use super::script::CommandsError;
use super::warnings::{omitted_files, server_advice, temporary_files};
use crate::run::admission::{Admission, Admitted, RunSlot};
use crate::run::reply::StoredReply;
use crate::workspace::Workspace;
use supervisor::BlockingResult as Reply;

/// Maximum number of background commands that one run has at once. Each needs a checkout of its own.
const BACKGROUND_MAX: usize = 4;
/// Maximum length of a program's name in the call log.
const LOGGED_NAME_BYTES_MAX: usize = 100;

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

    /// Reserves the files of the session's kept sandbox. Otherwise fails with why the processes that the worker knows
    /// have ended, if it knows any.
    async fn open_kept(
        &self,
        id: u64,
        command: &CommandLine,
        purpose: Purpose,
        tokens: &[String],
        workspace: &Arc<Workspace>,
    ) -> Result<Opened, Option<Ending>> {
        {
            let mut state = self.state();
            // An honest worker asks once, before anything else runs. A second request would wait for the first.
            if purpose == Purpose::Program
                || state.has_opened_script
                || state.hold.is_some()
                || state.publication.is_some()
            {
                return Err(None);
            }
            state.has_opened_script = purpose == Purpose::Script;
        }
        let token = match purpose {
            Purpose::Refresh => self.prepare_refresh(tokens).await,
            _ => self.join(command, tokens, workspace).await,
        };
        let token = token.map_err(Some)?;
        let key = self.node.checkout_key(self.session).await;
        let mut state = self.state();
        let persist_tmp = state.hold.as_ref().is_some_and(Hold::persists_tmp);
        state.persist_tmp |= persist_tmp;
        state.reserved = Some(Reserved {
            id,
            command: command.clone(),
            is_sync: true,
            purpose,
            key,
            checkout: None,
            slot: None,
        });
        Ok(Opened {
            checkout: Some(token),
            is_kept: true,
            persist_tmp,
            ..Opened::default()
        })
    }

    async fn open(
        &self,
        id: u64,
        command: CommandLine,
        is_sync: bool,
        purpose: Purpose,
        tokens: &[String],
    ) -> Result<Opened, CommandFailure> {
        self.require_options_support()
            .map_err(|error| CommandFailure::of(&error))?;
        let (count, is_own_slot_free, key) = {
            let state = self.state();
            if state.running.contains_key(&id) {
                return Err(CommandFailure::new(
                    "EINVAL",
                    "the command's id is already in use",
                ));
            }
            let is_own_slot_free = state.running.values().all(|command| command.slot.is_some());
            (state.running.len(), is_own_slot_free, state.key)
        };
        let has_capacity = count < BACKGROUND_MAX + usize::from(is_sync);
        let slot = match has_capacity && !is_own_slot_free {
            true => self.free_slot(),
            false => None,
        };
        // A synchronous command takes the place of the code, which stops until it ends. It must not wait for the other
        // commands, because they may be waiting for the code.
        if !(has_capacity && (is_own_slot_free || slot.is_some() || is_sync)) {
            let is_busy = true;
            return Ok(Opened {
                is_busy,
                ..Opened::default()
            });
        }
        let key = match key {
            Some(key) => key,
            None => {
                let option = self.persist_tmp().await?;
                self.state().persist_tmp = option != Some(false);
                self.node.checkout_key(self.session).await
            }
        };
        self.state().key = Some(key);
        let checkout = self.node.checkouts.acquire(key, tokens).await;
        let opened = Opened {
            persist_tmp: self.state().persist_tmp,
            checkout: checkout.token().map(str::to_owned),
            ..Opened::default()
        };
        self.state().reserved = Some(Reserved {
            id,
            command,
            is_sync,
            purpose,
            key,
            checkout: Some(checkout),
            slot,
        });
        Ok(opened)
    }

    async fn persist_tmp(&self) -> Result<Option<bool>, CommandFailure> {
        let session = self.session.or(self.program_session);
        self.node.persist_tmp(session).await
    }

    fn free_slot(&self) -> Option<RunSlot> {
        match self.admission.admit(&self.owner, true) {
            Ok(Admitted::Now(mut slot)) => {
                slot.mark_long();
                Some(slot)
            }
            Ok(Admitted::Queued(_)) | Err(_) => None,
        }
    }

    async fn start(
        &self,
        id: u64,
        tree: Tree,
        body: Bytes,
        workspace: &Arc<Workspace>,
        calls: &CallContext,
    ) -> Result<Reply, CommandFailure> {
        let reserved = self
            .state()
            .reserved
            .take()
            .filter(|reserved| reserved.id == id);
        let reserved = reserved.ok_or_else(CommandFailure::lost)?;
        let position = JournalPosition::new(id, &reserved.command);
        if reserved.purpose == Purpose::Refresh {
            let events = Events {
                end: Some(self.refresh((tree, body), workspace).await),
                ..Events::default()
            };
            return Ok(position.record(calls.journal.as_deref(), &events));
        }
        let log_entry = calls.call_log.begin();
        let program = &reserved.command.program;
        log_entry.set_target(
            "COMMAND",
            &program[..program.floor_char_boundary(LOGGED_NAME_BYTES_MAX)],
        );
        let launched = self
            .launch(reserved, (tree, body), workspace, calls, &log_entry)
            .await;
        let end = launched.unwrap_or_else(|failure| Some(failure.into()));
        if end.is_some() {
            log_entry.ended();
        }
        Ok(position.record(
            calls.journal.as_deref(),
            &Events {
                end,
                ..Events::default()
            },
        ))
    }

    /// Returns an end if the program could not be started.
    async fn launch(
        &self,
        reserved: Reserved,
        (tree, body): (Tree, Bytes),
        workspace: &Arc<Workspace>,
        calls: &CallContext,
        log_entry: &Arc<CallLogEntry>,
    ) -> Result<Option<CommandEnd>, CommandFailure> {
        let Reserved {
            id, command, key, ..
        } = reserved;
        let position = JournalPosition::new(id, &command);
        let register = |command: RunningCommand, checkout: Option<Checkout>| {
            let mut state = self.state();
            let stdin = state
                .script
                .as_ref()
                .map(ScriptRun::stdin)
                .unwrap_or_default();
            let running = Running {
                process: Process::start(command, self.node.config().limits.output_bytes, stdin),
                is_sync: reserved.is_sync,
                started_in: Arc::downgrade(workspace),
                key,
                checkout,
                slot: reserved.slot,
                log_entry: Arc::clone(log_entry),
                position,
                overlapping: ChangedNames::default(),
            };
            state.running.insert(id, running);
            Ok(None)
        };
        if !self.node.workspaces.has_disk_space() {
            return Err(CommandFailure::new(
                "ENOSPC",
                "the node's disk is nearly full, so it starts no commands",
            ));
        }
        let checkout = match reserved.checkout {
            Some(checkout) => {
                with_packs(workspace, false, move |packs, cancelled| {
                    checkout.update(&tree, &body, packs, cancelled)
                })
                .await?
            }
            None => match Box::pin(self.reopen_remains((tree, body), workspace)).await? {
                Ok(checkout) => checkout,
                Err(changes) => {
                    let joined = self.start_joined(command, changes, workspace, calls, log_entry);
                    return register(Box::pin(joined).await?, None);
                }
            },
        };
        if self.node.config().has_writable_mount() {
            let recorded = calls.before_side_effect(log_entry).await;
            recorded
                .map_err(|failure| CommandFailure::new(failure.code.as_str(), &failure.message))?;
        }
        let spec = self.spec(command, &checkout, workspace).await?;
        let spec = self.with_run(spec, calls, log_entry);
        let failure =
            |error: SpawnError| CommandFailure::new(error.errno_name().unwrap_or("EIO"), &error);
        let keeps = self.state().keeping_options().is_some();
        if let Some(session) = self
            .session
            .filter(|_| keeps && reserved.purpose == Purpose::Script)
        {
            let started = self
                .start_kept((session, key), checkout, spec, workspace)
                .await;
            return register(started.map_err(failure)?, None);
        }
        match self.node.sandbox.spawn(spec).await {
            Ok(command) => register(command, Some(checkout)),
            Err(error) => {
                let end = CommandEnd {
                    checkout: checkout.token().map(str::to_owned),
                    ..failure(error).into()
                };
                self.node.checkouts.release(key, checkout);
                Ok(Some(end))
            }
        }
    }

    /// The program, and all that its sandbox may reach.
    pub(super) async fn spec(
        &self,
        command: CommandLine,
        checkout: &Checkout,
        workspace: &Workspace,
    ) -> Result<CommandSpec, CommandFailure> {
        let persistent_root = checkout.persistent_root();
        let spec = CommandSpec {
            has_caches_in_home: persistent_root.is_some()
                && self.persist_tmp().await? == Some(true),
            persistent_root,
            downloads: Some(checkout.downloads()),
            has_pnpm_store_in_home: checkout.has_pnpm_store_in_home(),
            env: command.env.into_iter().collect(),
            cwd: command.cwd,
            extra_mounts: self.node.dependency_mounts(checkout).await,
            host_lists: self.host_lists.clone(),
            ..CommandSpec::new(command.program, command.args, checkout.workspace())
        };
        let project = command
            .project
            .and_then(|path| self.node.project_directory(&path, &workspace.projects));
        let config = self.node.config();
        let spec =
            super::project_mounts::arrange(spec, config, workspace.projects.clone(), project).await;
        let mut spec = spec.map_err(|error| CommandFailure::new("EIO", &error))?;
        if self.has_data_link {
            crate::run::data_link::add_to_command(&mut spec, config);
        }
        self.access().record_start(&spec, &workspace.projects);
        let node_project = self.access().protected_files.take_node_project();
        if let Some(project) = node_project
            && let Ok(Some(secret)) =
                base::erased::spawn_blocking(move || project.unread_secret()).await
        {
            self.access().protected_files.record_secret(secret);
        }
        Ok(spec)
    }

    /// Connects a command to this run's streams, lease and record of side effects.
    pub(super) fn with_run(
        &self,
        spec: CommandSpec,
        calls: &CallContext,
        log_entry: &Arc<CallLogEntry>,
    ) -> CommandSpec {
        let state = self.state();
        CommandSpec {
            has_report_pipe: state
                .script
                .as_ref()
                .is_some_and(|script| script.options.separate_output),
            lease: calls.lease.clone(),
            memory: Some((self.memory.clone(), self.owner.clone())),
            before_connect: Some(record_side_effect(calls, log_entry)),
            ..spec
        }
    }

    fn signal(&self, id: u64, signal: i32) -> Result<(), CommandFailure> {
        // Code cannot act while a synchronous command runs, so the signal comes from the command's own limits.
        let is_sync = self
            .state()
            .running
            .get(&id)
            .is_some_and(|command| command.is_sync);
        if is_sync && let Some(port) = self.process(id)?.listening_port(&[]) {
            self.warnings.add(server_advice(port, false).to_string());
        }
        self.send(id, |process| process.signal(signal))
    }

    fn send(&self, id: u64, action: impl FnOnce(&Process)) -> Result<(), CommandFailure> {
        let mut state = self.state();
        let running = state
            .running
            .get_mut(&id)
            .ok_or_else(CommandFailure::lost)?;
        running.position.inputs += 1;
        action(&running.process);
        Ok(())
    }

    async fn poll(
        &self,
        id: u64,
        interest: Interest,
        wait_ms: Option<u64>,
        workspace: &Arc<Workspace>,
        calls: &CallContext,
    ) -> Result<Reply, CommandFailure> {
        let process = self.process(id)?;
        let wait = wait_ms.map_or(Duration::MAX, Duration::from_millis);
        tokio::select! {
            _ = tokio::time::timeout(wait, process.ready(interest)) => {}
            () = self.poll_interrupt.notified() => {}
        }
        let position = self
            .state()
            .running
            .get(&id)
            .map(|command| command.position.clone());
        let position = position.ok_or_else(CommandFailure::lost)?;
        let mut events = process.take_events(interest);
        if let Some(script) = &mut self.state().script {
            script.capture(&events);
        }
        self.access().record_output(&events.bytes);
        if let Some(end) = events.end.take() {
            if end.code != Some(0) {
                self.access().record_failure();
            }
            let running = self.remove(id).ok_or_else(CommandFailure::lost)?;
            let end = self.finish(running, end, workspace).await;
            events.end = Some(end.unwrap_or_else(CommandEnd::from));
        }
        let has_events = events.end.is_some() || !events.output.is_empty();
        Ok(position.record(calls.journal.as_deref().filter(|_| has_events), &events))
    }

    /// Reads back the changes of a command that has exited by itself. Any other command changes nothing.
    async fn finish(
        &self,
        running: Running,
        end: CommandEnd,
        workspace: &Arc<Workspace>,
    ) -> Result<CommandEnd, CommandFailure> {
        if running.checkout.is_some() && end.code.is_none() {
            self.abandon(running);
            return Ok(end);
        }
        let Some(checkout) = running.checkout else {
            return self.finish_kept(end, workspace).await;
        };
        let discarded = running.process.discarded_paths().await;
        // After a step, the files that the command started with may be deleted, and a trim may free their packs.
        let may_retain = running.started_in.ptr_eq(&Arc::downgrade(workspace));
        let (checkout, mut changes) = with_packs(workspace, may_retain, move |packs, cancelled| {
            checkout.scan(packs, cancelled)
        })
        .await?;
        let entry_count = changes.tree.entries.len();
        if !running.overlapping.is_empty() {
            let conflicts = changes.reconcile(&running.overlapping);
            if !conflicts.is_empty() {
                return Err(CommandFailure::conflict(&conflicts));
            }
        }
        for other in self.state().running.values_mut() {
            other.overlapping.add(&changes.tree);
        }
        self.warn_of_files(&changes, &discarded);
        let mut token = None;
        // A checkout with a dropped change matches no state of the worker.
        if changes.tree.entries.len() == entry_count {
            token = checkout.token().map(str::to_owned);
            self.node.checkouts.release(running.key, checkout);
        }
        Ok(CommandEnd {
            replaced: (!running.is_sync && entry_count > 0).then_some(changes.replaced),
            changes: Some(changes.tree).filter(|tree| !tree.entries.is_empty()),
            checkout: token,
            ..end
        })
    }

    pub(super) fn warn_of_files(&self, changes: &Changes, discarded: &[String]) {
        self.warnings.extend(omitted_files(changes));
        if self.state().persist_tmp {
            self.warnings.extend(temporary_files(discarded));
        }
    }

    fn abandon(
        &self,
        Running {
            process,
            key,
            checkout,
            slot,
            ..
        }: Running,
    ) {
        if let Some(hold) = self.state().hold.take_if(|_| checkout.is_none()) {
            // It records the cause before it kills the processes.
            drop(hold.interrupt());
        }
        process.kill();
        let Some(checkout) = checkout else {
            return;
        };
        self.node
            .checkouts
            .release_dirty(key, checkout, async move {
                process.dead().await;
                drop(slot);
            });
    }

    /// Stops tracking a command, and accounts for its time.
    fn remove(&self, id: u64) -> Option<Running> {
        let mut state = self.state();
        let running = state.running.remove(&id)?;
        state.cpu_time += running.process.cpu_time();
        self.access()
            .record_network(running.process.network_failures());
        running.log_entry.ended();
        Some(running)
    }

    fn process(&self, id: u64) -> Result<Arc<Process>, CommandFailure> {
        let process = self
            .state()
            .running
            .get(&id)
            .map(|command| Arc::clone(&command.process));
        process.ok_or_else(CommandFailure::lost)
    }

    fn access(&self) -> MutexGuard<'_, AccessMonitor> {
        self.access.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, LiveState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The proxy cannot see what a connection does, so each one counts as a call with side effects.
fn record_side_effect(calls: &CallContext, log_entry: &Arc<CallLogEntry>) -> BeforeConnect {
    let (calls, log_entry) = (calls.clone(), Arc::clone(log_entry));
    Arc::new(move || {
        let (calls, log_entry) = (calls.clone(), Arc::clone(&log_entry));
        async move {
            calls
                .may_call
                .as_ref()
                .map_or(Ok(()), |may_call| may_call())?;
            calls.before_side_effect(&log_entry).await
        }
        .boxed()
    })
}
