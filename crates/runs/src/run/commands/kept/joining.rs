//! A `bash` run that starts its session's kept sandbox, or joins it.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use base::erased;
use bytes::Bytes;
use commands::checkout::{Changes, Checkout, CheckoutError, CheckoutKey, LiveCheckout, Tree};
use commands::{BeforeConnect, CommandSpec, Pause, RunningCommand, SpawnError};
use egress::{CallContext, CallLogEntry, Failure, FailureCode};
use futures::FutureExt as _;
use sessions::SessionId;
use stored_data::quotas::MeteredRun;
use tokio::sync::OwnedMutexGuard;

use super::lifetime::EndCause;
use super::remains::{Ending, Fate};
use super::{Kept, KeptProcess, SandboxAccess, locked};
use crate::run::commands::live::LiveCommands;
use crate::run::commands::packs::with_packs;
use crate::run::commands::protocol::{CommandEnd, CommandFailure, CommandLine};
use crate::run::commands::warnings::{ended_processes, omitted_files};
use crate::run::reply::StoredReply;
use crate::workspace::Workspace;

/// A run's exclusive use of a kept sandbox. Dropping it ends a sandbox whose state no commit describes.
pub(in crate::run::commands) struct Hold {
    pub(super) kept: Arc<Kept>,
    pub(super) files: OwnedMutexGuard<Option<LiveCheckout>>,
    /// From the end of a command or run until its commit.
    pub(super) pause: Option<Pause>,
    has_uncommitted_command: bool,
}

impl Drop for Hold {
    fn drop(&mut self) {
        if self.has_uncommitted_command || self.files.is_none() {
            self.kept.end(EndCause::Uncommitted);
        }
        locked(&self.kept.before_connect).take();
        self.kept.touch();
    }
}

impl Hold {
    /// Waits for the sandbox, whose previous command may still be committing. Returns the token of the state to
    /// continue from, or ends the sandbox if the worker knows none. One that has ended is held for its remains.
    pub(super) async fn acquire(
        kept: Arc<Kept>,
        tokens: &[String],
    ) -> Result<(Self, String), Ending> {
        let mut files = Arc::clone(&kept.files).lock_owned().await;
        let token = files.as_mut().and_then(|files| files.select(tokens));
        match (token, kept.sandbox.is_ending()) {
            (Some(token), false) => Ok((Self::new(kept, files), token)),
            (Some(token), true) => Ok((Self::new(kept, files).with_remains().await?, token)),
            (None, is_ending) => {
                if !is_ending {
                    kept.end(EndCause::Unknown);
                }
                Err(kept.ending().await)
            }
        }
    }

    /// Ends the sandbox with a command that has not exited. Its files stay, for the session or for a fork.
    pub(in crate::run::commands) fn interrupt(mut self) -> Self {
        self.has_uncommitted_command = false;
        self.kept.end(EndCause::Interrupted);
        self
    }

    pub(super) fn new(kept: Arc<Kept>, files: OwnedMutexGuard<Option<LiveCheckout>>) -> Self {
        Self {
            kept,
            files,
            pause: None,
            has_uncommitted_command: false,
        }
    }

    /// Ends the sandbox because its files cannot be kept in step.
    pub(super) fn fail(&self, error: CheckoutError) -> CommandFailure {
        self.kept.end(EndCause::Files(error.to_string()));
        error.into()
    }

    pub(super) async fn pause(&self) -> Result<Pause, CommandFailure> {
        let paused = self.kept.sandbox.pause().await;
        paused.map_err(|error| self.fail(error.into()))
    }

    /// Like [`Self::pause`], for processes that may have been killed.
    pub(super) async fn quiesce(&self) -> Result<Option<Pause>, CommandFailure> {
        if self.kept.sandbox.is_ending() {
            self.kept.sandbox.wait().await;
            return Ok(None);
        }
        self.pause().await.map(Some)
    }

    pub(super) fn take_files(&mut self) -> Result<LiveCheckout, CommandFailure> {
        self.files.take().ok_or_else(CommandFailure::lost)
    }

    /// Writes committed changes. The caller has paused the processes.
    pub(super) async fn update(
        &mut self,
        (tree, body): (Tree, Bytes),
        token: Option<String>,
        workspace: &Arc<Workspace>,
    ) -> Result<(), CommandFailure> {
        if tree.entries.is_empty() && token.is_none() {
            return Ok(());
        }
        let files = self.take_files()?;
        let updated = with_packs(workspace, false, move |packs, cancelled| {
            files.update((&tree, &body), token, packs, cancelled)
        });
        *self.files = Some(updated.await.map_err(|error| self.fail(error))?);
        Ok(())
    }

    /// Reads the files as of the moment of `pause`.
    pub(super) async fn scan(
        &mut self,
        pause: Pause,
        may_be_discarded: bool,
        workspace: &Arc<Workspace>,
    ) -> Result<(Pause, Changes), CommandFailure> {
        let files = self.take_files()?;
        let kept = Arc::clone(&self.kept);
        let scanned = with_packs(workspace, true, move |packs, cancelled| {
            let open = kept.sandbox.open_files();
            let (files, changes) = files.scan(open, may_be_discarded, packs, cancelled)?;
            // The death of a process would also hide its mappings.
            if !pause.is_intact() || kept.sandbox.is_ending() {
                let cause = "a background process did not stay paused while the files were read";
                return Err(std::io::Error::other(cause).into());
            }
            Ok((files, pause, changes))
        });
        let (files, pause, changes) = scanned.await.map_err(|error| self.fail(error))?;
        *self.files = Some(files);
        Ok((pause, changes))
    }

    /// Whether the files include `/tmp` and the home directory.
    pub(in crate::run::commands) fn persists_tmp(&self) -> bool {
        self.kept.access.persistent_root.is_some()
    }

    /// The ports on which processes listened before this run.
    pub(in crate::run::commands) fn known_ports(&self) -> Vec<u16> {
        let processes = locked(&self.kept.processes);
        processes
            .iter()
            .flat_map(|process| process.ports.clone())
            .collect()
    }

    pub(super) fn token(&self) -> Option<String> {
        self.files.as_ref()?.checkout().token().map(str::to_owned)
    }
}

impl LiveCommands {
    /// Takes the session's sandbox for a script, and returns the token of its files. If the script cannot join it, it
    /// has ended when this returns, and the script gets only its files.
    pub(in crate::run::commands) async fn join(
        &self,
        command: &CommandLine,
        tokens: &[String],
        workspace: &Arc<Workspace>,
    ) -> Result<String, Ending> {
        let (mut hold, token) = self.hold(tokens).await?;
        if !hold.kept.sandbox.is_ending() {
            let files = hold.files.as_ref().ok_or(EndCause::Unknown)?;
            let spec = self
                .spec(command.clone(), files.checkout(), workspace)
                .await;
            if !spec.is_ok_and(|spec| SandboxAccess::of(&self.owner, &spec) == hold.kept.access) {
                hold.kept.pause_and_end(EndCause::OtherAccess).await;
                hold = hold.with_remains().await?;
            }
        }
        self.state().hold = Some(hold);
        Ok(token)
    }

    pub(super) async fn hold(&self, tokens: &[String]) -> Result<(Hold, String), Ending> {
        let session = self.session.or(self.state().commits_files_of);
        let session = session.ok_or(EndCause::Unknown)?;
        let is_for_fork = self.session.is_none();
        if let Some(kept) = self.node.kept.forking(&session).filter(|_| is_for_fork) {
            return Hold::acquire(kept, tokens).await;
        }
        let Some(kept) = self.node.checked_kept(&session).await else {
            return Err(self.node.kept.ending(&session));
        };
        let (hold, token) = Hold::acquire(kept, tokens).await?;
        match is_for_fork {
            true => Ok((hold, token)),
            false => Ok((hold.unless_mixed().await?, token)),
        }
    }

    /// Starts a sandbox on an updated checkout, and the script in it.
    pub(in crate::run::commands) async fn start_kept(
        &self,
        (session, key): (SessionId, CheckoutKey),
        checkout: Checkout,
        mut spec: CommandSpec,
        workspace: &Workspace,
    ) -> Result<RunningCommand, SpawnError> {
        let tenure = self.node.tenure(session).await.ok_or(SpawnError::Invalid {
            reason: "only a session can keep processes",
        })?;
        let mut files = LiveCheckout::new(checkout);
        files.begin_command();
        let meter = Arc::new(self.node.quotas.meter(&self.owner));
        let before_connect = Arc::new(Mutex::new(spec.before_connect.take()));
        let sandbox_spec = CommandSpec {
            before_connect: Some(connect_check(
                Arc::clone(&before_connect),
                Arc::clone(&meter),
            )),
            ..spec.clone()
        };
        let kept = Arc::new(Kept {
            session,
            key,
            tenure,
            heap: Mutex::default(),
            starter: self.identity.clone(),
            access: SandboxAccess::of(&self.owner, &spec),
            projects: workspace.projects.clone(),
            sandbox: self
                .node
                .sandbox
                .keep(sandbox_spec, files.private_directory())
                .await?,
            files: Arc::new(Some(files).into()),
            meter,
            before_connect,
            last_used: Mutex::new(Instant::now()),
            agent_id: Mutex::default(),
            processes: Mutex::default(),
            eviction: OnceLock::new(),
            end_cause: Arc::default(),
            is_mixed: AtomicBool::new(false),
            fate: OnceLock::new(),
        });
        let files = Arc::clone(&kept.files).lock_owned().await;
        let mut hold = Hold::new(Arc::clone(&kept), files);
        hold.has_uncommitted_command = true;
        self.node.kept.insert(&kept);
        erased::spawn(Arc::clone(&kept).watch(Arc::downgrade(&self.node)));
        let command = kept.sandbox.spawn(spec).await?;
        self.state().hold = Some(hold);
        Ok(command)
    }

    /// Starts the script in the sandbox that [`Self::join`] has taken.
    pub(in crate::run::commands) async fn start_joined(
        &self,
        command: CommandLine,
        changes: (Tree, Bytes),
        workspace: &Arc<Workspace>,
        calls: &CallContext,
        log_entry: &Arc<CallLogEntry>,
    ) -> Result<RunningCommand, CommandFailure> {
        let mut hold = self.state().hold.take().ok_or_else(CommandFailure::lost)?;
        hold.has_uncommitted_command = true;
        hold.files.iter_mut().for_each(LiveCheckout::begin_command);
        let hold = self.catch_up(hold, changes, workspace).await?;
        let files = hold.files.as_ref().ok_or_else(CommandFailure::lost)?;
        let spec = self.spec(command, files.checkout(), workspace).await?;
        let mut spec = self.with_run(spec, calls, log_entry);
        let kept = &hold.kept;
        // The hook comes first, so that every connection either calls it or is counted below.
        *locked(&kept.before_connect) = spec.before_connect.take();
        if kept.sandbox.has_open_tunnel() || self.node.config().has_writable_mount() {
            let recorded = calls.before_side_effect(log_entry).await;
            recorded
                .map_err(|failure| CommandFailure::new(failure.code.as_str(), &failure.message))?;
        }
        let spawned = kept.sandbox.spawn(spec).await;
        let command = spawned
            .map_err(|error| CommandFailure::new(error.errno_name().unwrap_or("EIO"), &error))?;
        self.state().hold = Some(hold);
        Ok(command)
    }

    /// Reads back the files after a script has ended. The remaining processes stay paused until the commit.
    pub(in crate::run::commands) async fn finish_kept(
        &self,
        end: CommandEnd,
        workspace: &Arc<Workspace>,
    ) -> Result<CommandEnd, CommandFailure> {
        let mut hold = self.state().hold.take().ok_or_else(CommandFailure::lost)?;
        if end.code.is_none() {
            return Box::pin(self.salvage(hold, end, workspace)).await;
        }
        let kept = Arc::clone(&hold.kept);
        match self.read_back(&mut hold, workspace).await {
            Ok(files) => {
                self.state().hold = files.processes.is_some().then_some(hold);
                Ok(CommandEnd {
                    code: end.code,
                    ..files
                })
            }
            Err(failure) => {
                drop(hold);
                let lost = Some(kept.ended().await.to_string());
                Ok(CommandEnd {
                    lost,
                    ..failure.into()
                })
            }
        }
    }

    async fn read_back(
        &self,
        hold: &mut Hold,
        workspace: &Arc<Workspace>,
    ) -> Result<CommandEnd, CommandFailure> {
        let kept = Arc::clone(&hold.kept);
        kept.sandbox.clear_denials();
        let known = locked(&kept.processes)
            .iter()
            .map(|process| process.pid)
            .collect();
        kept.sandbox.settle(known).await;
        let pause = hold.pause().await?;
        let processes = kept.list().await;
        if processes.is_empty() {
            return self.dissolve(hold, workspace).await;
        }
        let (pause, changes) = hold.scan(pause, false, workspace).await?;
        hold.pause = Some(pause);
        self.warnings.extend(omitted_files(&changes));
        let mut state = self.state();
        state.processes.clone_from(&processes);
        if let Some(options) = state.keeping_options() {
            locked(&kept.agent_id).clone_from(&options.agent_id);
        }
        Ok(CommandEnd::with_files(
            changes.tree,
            hold.token(),
            Some(processes),
        ))
    }

    /// Ends a sandbox without processes. Its checkout becomes an ordinary one again.
    async fn dissolve(
        &self,
        hold: &mut Hold,
        workspace: &Arc<Workspace>,
    ) -> Result<CommandEnd, CommandFailure> {
        let kept = Arc::clone(&hold.kept);
        // The listing is also empty if something else has killed the processes, at an unknown point of their work.
        let was_killed = kept.sandbox.is_ending();
        kept.end(EndCause::Unknown);
        let finished = kept.sandbox.wait().await;
        if let commands::Exit::Limit(limit) = finished.exit {
            return Err(CommandFailure::limit(limit));
        }
        if was_killed {
            return Err(CommandFailure::new(
                "EIO",
                "the sandbox was ended while the command finished",
            ));
        }
        let files = hold.take_files()?;
        let scanned = with_packs(workspace, true, move |packs, cancelled| {
            files.finish(packs, cancelled)
        });
        let (checkout, changes) = scanned.await?;
        self.warn_of_files(&changes, &finished.discarded_paths);
        let token = checkout.token().map(str::to_owned);
        self.node.checkouts.release(kept.key, checkout);
        Ok(CommandEnd::with_files(changes.tree, token, None))
    }

    /// Ends the sandbox, because the worker could not apply its files.
    pub(in crate::run::commands) fn reject_kept_files(&self, cause: &str) {
        if let Some(kept) = self
            .session
            .and_then(|session| self.node.kept.get(&session))
        {
            kept.end(EndCause::Files(format!("{cause:.200}")));
        }
        let mut state = self.state();
        state.processes.clear();
        state.hold = None;
        state.collected = None;
    }

    /// Lets the processes continue, now that the run is committed.
    pub(in crate::run::commands) async fn commit_kept(&self) {
        let hold = self.state().hold.take();
        if let Some(mut hold) = hold.filter(|hold| hold.pause.is_some()) {
            hold.has_uncommitted_command = false;
            let kept = Arc::clone(&hold.kept);
            drop(hold);
            self.node.evict_kept(&kept);
        }
        // A run on a heap commits them for a fork, which is yet to be created.
        let collected = self.state().collected.take();
        if let Some(kept) = collected.filter(|_| self.session.is_some()) {
            kept.settle(Fate::Committed);
        }
        self.apply_publication().await;
    }

    /// The processes that the run leaves behind.
    pub(in crate::run::commands) fn take_processes(&self) -> Vec<KeptProcess> {
        std::mem::take(&mut self.state().processes)
    }

    /// Warns if the run ends without the commit that its sandbox needs. Its worker cannot, because it was killed.
    pub(in crate::run::commands) fn warn_of_uncommitted(&self, reply: &mut StoredReply) {
        let is_running = self.is_running();
        let state = self.state();
        let Some(hold) = state
            .hold
            .as_ref()
            .filter(|hold| hold.has_uncommitted_command)
        else {
            return;
        };
        let processes = locked(&hold.kept.processes);
        if !processes.is_empty() {
            let cause = hold.kept.end_cause.get().unwrap_or(&EndCause::Uncommitted);
            let files = match is_running {
                false => "What they wrote since the last run is lost",
                true => {
                    "Their files are committed: in this session if none has changed during this command, and \
                     otherwise in a new one, which the next run names"
                }
            };
            let notice = format!("{cause}. {files}");
            reply.warnings.push(ended_processes(&processes, &notice));
        }
    }
}

/// During a command, a connection is a side effect of its run. Between commands, it only counts towards the quota.
fn connect_check(
    of_command: Arc<Mutex<Option<BeforeConnect>>>,
    meter: Arc<MeteredRun>,
) -> BeforeConnect {
    Arc::new(move || {
        let of_command = locked(&of_command).clone();
        of_command.map_or_else(
            || {
                let counted = meter.count_call();
                let counted = counted
                    .map_err(|error| Failure::new(FailureCode::CallsLimit, error.to_string()));
                std::future::ready(counted).boxed()
            },
            |check| check(),
        )
    })
}
