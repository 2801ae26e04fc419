//! Runs code under a lock: finds the current state and a process that holds it, and repeats the run if it must.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use base::erased::TrackerExt as _;
use cluster::node::{DiskLevel, ProposeError};
use supervisor::memory_budget::{Repeat, RestoreTurn};
use supervisor::session::SessionError;
use supervisor::{EngineId, Outcome, RunHost};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use super::{Kind, RunOutcome, SessionLock, StatefulRun};
use crate::allowlists::Allowlists;
use crate::history::create::allowlists_of;
use crate::ownership::head_check::Start;
use crate::phases::Phase;
use crate::warm::{SlotState, WarmProcess};
use crate::{Attempt, Error, Fence, HeapId, Inner, SessionId};

impl SessionLock {
    /// Runs the code without committing its changes. Sets `start_heap` first, unless the state is empty.
    ///
    /// # Errors
    /// Fails if the disk is full, the session was moved or deleted, the idempotency key conflicts, or the heap cannot
    /// be restored. Nothing is committed in these cases.
    pub async fn run(
        mut self,
        mut run: StatefulRun,
        host: &dyn RunHost,
        start_heap: &OnceLock<HeapId>,
        cancel: CancellationToken,
    ) -> Result<RunOutcome, Error> {
        let inner = Arc::clone(&self.sessions.inner);
        // Refuse a run that could not be committed, before it has side effects. A task commits before each of them.
        let is_disk_full = inner.cluster.disk_level() == DiskLevel::Full
            || (run.task.is_none() && inner.cluster.is_leader_disk_low());
        if run.task.is_none() && inner.cluster.is_archive_stalled() {
            return Err(Error::ArchiveStalled);
        }
        // A stored result needs neither disk space nor the session's claim.
        if (is_disk_full || run.is_lookup_only)
            && let Some(heap) = inner.find_by_idempotency_key(&self.scope(), &run).await?
        {
            return Ok(RunOutcome::Replayed(self.earlier_run(heap, &run).await?));
        }
        // On a full disk the run could not be committed, and even starting its process may need a file.
        if is_disk_full {
            return Err(ProposeError::DiskFull.into());
        }
        let acquire = inner.run_permits.acquire(&run.owner);
        let permit = inner.unless_stalled(acquire).await?;

        // Each slice of a durable program is a new claim.
        host.memory().inspect(|claim| claim.release());
        run.phases.enter(Phase::Restore);
        let mut state = self.take_state().await?;
        if let Some(heap) = inner.find_by_idempotency_key(&self.scope(), &run).await? {
            let earlier = self.earlier_run(heap, &run).await?;
            self.leave(state);
            return Ok(RunOutcome::Replayed(earlier));
        }
        if run.is_lookup_only {
            self.leave(state);
            return Err(Error::MayHaveCalled);
        }

        let turn = RestoreTurn {
            host,
            cancel: &cancel,
        };
        let mut process = self.obtain_process(&mut state, turn).await?;
        if let Some(heap) = state.heap
            && inner.blobs.has_losses()
            && let Err(error) = Box::pin(inner.require_restorable(heap)).await
        {
            state.process = Some(process);
            self.leave(state);
            return Err(error);
        }
        inner.sync_with_template(&mut process).await?;
        run.request.limits = inner.limits_in(&process, &run.request);
        let engine = process.session.engine().id();
        let cancel = cancel.child_token();
        if let Some(heap) = state.heap {
            start_heap.get_or_init(|| heap);
        }

        let start = self.claim(&state).map(|claim| Start {
            claim,
            heap: state.heap,
        });
        // A durable program continues from its own steps.
        let is_pinned = run.request.program.is_none()
            && self
                .heap()
                .is_some_and(|heap| inner.warm.reuse.record_start(heap));
        let mut is_reopened = false;
        let (detached, confirmed_head) = loop {
            run.phases.enter(Phase::Run);
            process.owner.clone_from(&run.owner);
            process.session.set_pinned(is_pinned);
            if state.is_template_setup {
                process
                    .session
                    .allow_setup(self.sessions.template_bytes_max());
            }
            if let Some(claim) = host.memory() {
                claim.report_session(process.exclusive_bytes());
            }
            let (result, confirmed_head) = {
                let running = process
                    .session
                    .run(run.request.clone(), host, cancel.clone())
                    .instrument(tracing::debug_span!("run"));
                let running = pin!(inner.run_with_head_check(start, running));
                inner
                    .gate(engine)
                    .supervise(&cancel, running)
                    .await
                    .map_err(|error| Error::engine(engine, error))?
            };
            match result {
                Ok(attempt) => {
                    let mut detached = attempt.detach();
                    if let Err(end) = &mut detached
                        && let Some(repeat) = Repeat::after(&end.0.outcome, host)
                    {
                        run.phases.enter(Phase::Queue);
                        let kept = Box::pin(inner.keep_if_small(process)).await;
                        if !Box::pin(repeat.wait(&cancel)).await {
                            end.0.outcome = Outcome::Cancelled;
                            let end = detached.err().expect("the run was refused");
                            let position = self.position(state.heap, None);
                            state.process = kept;
                            self.leave(state);
                            return Ok(RunOutcome::Refused { end, position });
                        }
                        run.phases.enter(Phase::Restore);
                        process = match kept {
                            Some(kept) => kept,
                            None => Box::pin(inner.reopen(engine, state.heap)).await?,
                        };
                        is_reopened = false;
                        continue;
                    }
                    break (detached, confirmed_head);
                }
                // A warm process may have died while idle. Retry once with a new process.
                Err(SessionError::Gone) if !is_reopened => {
                    run.phases.enter(Phase::Restore);
                    process = Box::pin(inner.reopen(engine, state.heap)).await?;
                    is_reopened = true;
                }
                Err(error) => {
                    let reason = error.to_string().into();
                    return Err(Error::Unavailable { reason });
                }
            }
        };

        let fork = match detached {
            Ok(fork) => fork,
            Err(end) => {
                inner.metrics.discarded();
                let position = self.position(state.heap, None);
                // SIGBUS means that a page of the mapped file could not be read. Make the next run verify the file.
                match end.0.outcome {
                    Outcome::Crashed {
                        signal: Some(libc::SIGBUS),
                        ..
                    } => {
                        inner.warm.mapped.forget(&process.session);
                        inner.tasks.spawn_boxed(process.into_session().close());
                    }
                    _ => state.process = Some(process),
                }
                self.leave(state);
                return Ok(RunOutcome::Refused { end, position });
            }
        };
        Ok(RunOutcome::Ended(Box::new(Attempt {
            lock: self,
            state,
            process,
            run,
            fork,
            confirmed_head,
            _permit: permit,
        })))
    }

    /// Takes the cached state for the duration of the run. If the run is interrupted, the next one reloads the state.
    async fn take_state(&mut self) -> Result<SlotState, Error> {
        match &mut self.kind {
            Kind::Session { id, slot, .. } => {
                let state = slot.take_state().await;
                let inner = &self.sessions.inner;
                inner.sync_with_claim(id, state, &self.allowlists).await
            }
            Kind::Private(state) => Ok(std::mem::take(&mut **state)),
            Kind::Heap(heap) => Ok(SlotState {
                heap: Some(*heap),
                ..SlotState::default()
            }),
        }
    }

    /// Returns a process that holds `state`, reusing a warm one if possible.
    async fn obtain_process(
        &mut self,
        state: &mut SlotState,
        turn: RestoreTurn<'_>,
    ) -> Result<WarmProcess, Error> {
        let inner = &self.sessions.inner;
        let process = match &self.kind {
            Kind::Session { .. } | Kind::Private(_) => state.process.take(),
            // The processes of a reused heap may outlive its garbage collection.
            Kind::Heap(heap) => {
                let is_missing = inner.warm.reuse.is_reused(*heap)
                    && inner.cluster.state().commit(&heap.0).await?.is_none();
                inner.warm.take_branch(heap).filter(|_| !is_missing)
            }
        };
        // A heap determines its engine. The empty state has the same id in every engine, so compare engines too.
        let engine = Some(&state.engine[..]).filter(|engine| !engine.is_empty());
        if let Some(process) = process
            && process.session.state() == HeapId::state(state.heap)
            && engine.is_none_or(|engine| process.session.engine().id().0[..] == *engine)
        {
            return Ok(process);
        }
        if matches!(self.kind, Kind::Private(_)) && state.heap.is_none() && !state.is_template_setup
        {
            return inner.open_for_program(&state.engine).await;
        }
        match inner.open_in_turn(engine, state.heap, Some(turn)).await {
            // Another node may have just committed the heap.
            Err(Error::HeapNotFound { .. }) => {
                self.sessions.refresh().await?;
                inner.open(engine, state.heap).await
            }
            opened => opened,
        }
    }
}

impl Inner {
    /// Replaces the process that a run has lost.
    async fn reopen(&self, engine: EngineId, heap: Option<HeapId>) -> Result<WarmProcess, Error> {
        let mut process = self.open(Some(&engine.0), heap).await?;
        self.sync_with_template(&mut process).await?;
        Ok(process)
    }

    /// Updates a session's cached state to match its current claim.
    async fn sync_with_claim(
        &self,
        id: &SessionId,
        mut state: SlotState,
        allowlists: &Allowlists,
    ) -> Result<SlotState, Error> {
        // The cached state may have just been evicted with its process, so wait until the last commit is applied.
        if state.fence == Fence::NONE {
            self.applied(self.committed.load(Ordering::Relaxed)).await?;
        }
        // Look up by id: a missing record means deletion, and a new session with the same name is unrelated.
        let record = self.cluster.state().session(&id.0).await?;
        let record = record.ok_or(Error::Deleted)?;
        // A reset may have narrowed the lists since the run was queued. It must then be admitted again.
        if !self.is_own(&record) || allowlists_of(&record) != *allowlists {
            return Err(Error::Moved);
        }
        // If the fence is unchanged, only this node has moved the head, so the cached state is the more recent one.
        if state.fence != Fence(record.fence) {
            if self
                .foreign_architecture(&record.engine_id)
                .await?
                .is_some()
            {
                return Err(Error::Moved);
            }
            state.fence = Fence(record.fence);
            state.heap = HeapId::head_of(&record)?;
            state.engine = record.engine_id;
        }
        Ok(state)
    }
}
