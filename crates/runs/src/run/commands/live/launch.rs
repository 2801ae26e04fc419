//! Starts a reserved command, in its own sandbox or in the session's kept one.

use std::sync::Arc;

use bytes::Bytes;
use commands::checkout::{ChangedNames, Checkout, Tree};
use commands::{BeforeConnect, CommandSpec, RunningCommand, SpawnError};
use egress::{CallContext, CallLogEntry};
use futures::FutureExt as _;
use supervisor::BlockingResult as Reply;

use super::{LiveCommands, Reserved, Running};
use crate::run::commands::journal::JournalPosition;
use crate::run::commands::options::ScriptRun;
use crate::run::commands::packs::with_packs;
use crate::run::commands::process::Process;
use crate::run::commands::protocol::{CommandEnd, CommandFailure, CommandLine, Events, Purpose};
use crate::workspace::Workspace;

/// Maximum length of a program's name in the call log.
const LOGGED_NAME_BYTES_MAX: usize = 100;

impl LiveCommands {
    pub(super) async fn start(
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
    pub(in crate::run::commands) async fn spec(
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
        let spec = crate::run::commands::project_mounts::arrange(
            spec,
            config,
            workspace.projects.clone(),
            project,
        )
        .await;
        let mut spec = spec.map_err(|error| CommandFailure::new("EIO", &error))?;
        if self.has_data_link {
            crate::run::python::data_link::add_to_command(&mut spec, config);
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
    pub(in crate::run::commands) fn with_run(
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
