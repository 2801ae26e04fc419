//! Takes one fork through a run: sends it the frame, and then captures its changes or discards it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::Pid;
use tokio_util::sync::CancellationToken;
use worker_protocol::{ErrorKind, ToWorker};

use super::attempt::Successor;
use super::prefork::ReadyProcess;
use super::probe::ProcessProbe;
use super::process_group::{self, GroupGuard};
use super::{CommitRefusal, Session, SessionError, StateLimits, capture};
use crate::memory_budget::MemoryClaim;
use crate::process::priority::SchedulingClass;
use crate::run::{self, ChannelOutcome, Collection};
use crate::run_monitor::RunMonitor;
use crate::{FinishedRun, OomCause, Outcome, RunHost, RunLimits};

/// Maximum time to wait for unauthorized processes to exit after they are killed.
const END_TIMEOUT: Duration = Duration::from_secs(2);

impl Session {
    /// Takes a fork, runs the frame in it, captures its changes, and prepares the process for the next run.
    pub(super) async fn run_once(
        &mut self,
        frame: &ToWorker,
        limits: &RunLimits,
        collection: &mut Collection,
        host: &dyn RunHost,
        cancel: &CancellationToken,
        may_commit: bool,
    ) -> Result<(FinishedRun, Result<Successor, CommitRefusal>), SessionError> {
        // Wait for the fork of an aborted run. Until it is ready it is untracked, and would look unauthorized.
        if let Some(undecided) = self.undecided.take() {
            drop(undecided.await);
        }
        self.due_collection = None;
        // The pages that a collection has copied are not the run's doing.
        let collected_bytes = std::mem::take(&mut self.collected_bytes);
        let limits = &RunLimits {
            memory_bytes_max: limits.memory_bytes_max.saturating_add(collected_bytes),
            ..*limits
        };
        let (mut ready, group) = self.take_isolated().await?;
        let pid = ready.child.process().pid();
        let (mut ended, share) = self
            .execute(&mut ready, frame, limits, collection, host, cancel)
            .await;
        let mut successor = match &ended.outcome {
            Outcome::Done(done) if may_commit && run::should_commit(frame, done) => {
                host.memory().inspect(|claim| claim.begin_capture());
                self.capture(
                    ready,
                    self.limits.for_run(frame),
                    limits.memory_bytes_max,
                    share,
                )
                .await
            }
            _ => {
                drop(ready);
                Err(CommitRefusal::NotDone)
            }
        };
        let is_stopped = host.memory().is_some_and(MemoryClaim::detach);
        if let Err(refusal) = &mut successor
            && (is_stopped || (refusal.suggests_death() && self.workers.take_oom_kill()))
        {
            ended.outcome = Outcome::OutOfMemory(OomCause::System);
            *refusal = CommitRefusal::NotDone;
        }
        // A worker exits after its parser has overflowed the stack. No code has run, so its error is the whole result.
        if let (Err(refusal), Outcome::Done(done)) = (&mut successor, &ended.outcome)
            && refusal.suggests_death()
            && done
                .error
                .as_ref()
                .is_some_and(|error| error.kind() == ErrorKind::Syntax)
        {
            *refusal = CommitRefusal::NotDone;
        }
        match (&mut successor, group) {
            (Ok(successor), group) => {
                // The process is parked now, so its CPU time is final.
                ended.cpu = successor.parked.line.process().cpu_time();
                successor.group = group;
                self.plan_next_run(successor, &ended.outcome);
            }
            (Err(refusal), Some(group)) => self.discard_group(group, pid, refusal, &ended.outcome),
            (Err(_), None) => self.replace_fork(frame, &ended.outcome).await,
        }
        Ok((ended, successor))
    }

    /// Sends the frame to a fork and waits for its outcome. Also returns the scheduling class that the run started in.
    pub(super) async fn execute(
        &mut self,
        ready: &mut ReadyProcess,
        frame: &ToWorker,
        limits: &RunLimits,
        collection: &mut Collection,
        host: &dyn RunHost,
        cancel: &CancellationToken,
    ) -> (FinishedRun, SchedulingClass) {
        let started = Instant::now();
        let mut monitor = RunMonitor::in_session(ready.child.process());
        let share = host.report_cpu_time(Duration::ZERO);
        monitor.priority.set(share);
        let teardown = self.teardown.take();
        let channel_outcome = tokio::select! {
            biased;
            channel_outcome = run::drive(
                &mut ready.child.get_mut().child,
                frame,
                limits,
                &mut monitor,
                collection,
                host,
                cancel,
            ) => channel_outcome,
            // Polled after the frame has been sent, so the previous process is torn down while the code runs.
            never = async {
                drop(teardown);
                std::future::pending::<ChannelOutcome>().await
            } => never,
        };
        // This process may become the session, and its forks would inherit its scheduling class.
        monitor.priority.set(SchedulingClass::Even);
        // CPU time of this run only. For a dead process it is available until the process is reaped.
        let cpu = ready.child.get().child.process().cpu_time();
        let outcome = match channel_outcome {
            ChannelOutcome::Outcome(outcome) => outcome,
            // Even if the frame was never read and the run did not start, report that the fork died.
            ChannelOutcome::Gone { .. } => {
                let exit = ready.child.end().await;
                self.workers.cause_of_death(exit)
            }
        };
        let ended = FinishedRun {
            outcome,
            duration: started.elapsed(),
            cpu,
        };
        (ended, share)
    }

    /// Kills the process group of a discarded run that was forked from a shared process.
    fn discard_group(
        &self,
        group: GroupGuard,
        leader: Pid,
        refusal: &CommitRefusal,
        outcome: &Outcome,
    ) {
        drop(group);
        // Only a run that failed can have left many dead processes. The orphan reaper finds single ones.
        let is_clean = matches!(
            (refusal, outcome),
            (CommitRefusal::NotDone, Outcome::Done(_))
        );
        if !is_clean {
            self.workers.supply().watch_retired_group(leader);
        }
    }

    /// Kills any processes that the fork of a discarded run has created, and orders the next fork.
    pub(super) async fn replace_fork(&mut self, frame: &ToWorker, outcome: &Outcome) {
        let pid = self.parked.line.process().pid();
        let killed = process_group::kill_untracked_and_wait(pid);
        drop(tokio::time::timeout(END_TIMEOUT, killed).await);
        // No run follows a durable program whose final state is discarded.
        let is_last = matches!(outcome, Outcome::Done(done) if !run::should_commit(frame, done));
        if !is_last {
            self.prepare();
        }
    }

    /// Waits until the fork is parked, and reads its changes on the capture thread.
    async fn capture(
        &self,
        ready: ReadyProcess,
        limits: StateLimits,
        memory_bytes_max: u64,
        share: SchedulingClass,
    ) -> Result<Successor, CommitRefusal> {
        let parent = self.parked.clone();
        let engine = Arc::clone(self.engine());
        let state = self.state;
        let shadow = self.shadow.clone();
        let captured = move || {
            let deadline = Instant::now() + limits.capture_timeout;
            let probe = ProcessProbe::open(ready.child.process().pid())
                .map_err(|error| CommitRefusal::Scan(error.into()));
            let successor = probe.and_then(|probe| {
                probe.wait_until_parked(memory_bytes_max, deadline)?;
                capture::successor(
                    &engine,
                    state,
                    &parent,
                    ready,
                    &probe,
                    &limits,
                    shadow.as_deref(),
                )
            });
            let parked = successor
                .as_ref()
                .ok()
                .map(|successor| successor.parked.clone());
            let rest = move || {
                if let Some(parked) = parked {
                    parked.page_table_bytes();
                }
            };
            (successor, rest)
        };
        self.workers.captures().run(share, captured).await
    }
}
