//! Exchanges input and events with a running command, and reads its changes back.

use std::sync::Arc;
use std::time::Duration;

use commands::checkout::Changes;
use egress::CallContext;
use supervisor::BlockingResult as Reply;

use super::{LiveCommands, Running};
use crate::run::commands::packs::with_packs;
use crate::run::commands::process::Process;
use crate::run::commands::protocol::{CommandEnd, CommandFailure, Interest};
use crate::run::commands::warnings::{omitted_files, server_advice, temporary_files};
use crate::workspace::Workspace;

impl LiveCommands {
    pub(super) fn signal(&self, id: u64, signal: i32) -> Result<(), CommandFailure> {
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

    pub(super) fn send(
        &self,
        id: u64,
        action: impl FnOnce(&Process),
    ) -> Result<(), CommandFailure> {
        let mut state = self.state();
        let running = state
            .running
            .get_mut(&id)
            .ok_or_else(CommandFailure::lost)?;
        running.position.inputs += 1;
        action(&running.process);
        Ok(())
    }

    pub(super) async fn poll(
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

    pub(in crate::run::commands) fn warn_of_files(&self, changes: &Changes, discarded: &[String]) {
        self.warnings.extend(omitted_files(changes));
        if self.state().persist_tmp {
            self.warnings.extend(temporary_files(discarded));
        }
    }

    pub(super) fn abandon(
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
    pub(super) fn remove(&self, id: u64) -> Option<Running> {
        let mut state = self.state();
        let running = state.running.remove(&id)?;
        state.cpu_time += running.process.cpu_time();
        self.access()
            .record_network(running.process.network_failures());
        running.log_entry.ended();
        Some(running)
    }

    pub(super) fn process(&self, id: u64) -> Result<Arc<Process>, CommandFailure> {
        let process = self
            .state()
            .running
            .get(&id)
            .map(|command| Arc::clone(&command.process));
        process.ok_or_else(CommandFailure::lost)
    }
}
