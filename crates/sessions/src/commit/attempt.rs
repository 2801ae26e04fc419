//! A finished run on its way to being committed or discarded.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Instant;

use common::fair_semaphore::FairPermit;
use futures::future::join;
use process_image::StateId;
use storage::BlobId;
use supervisor::FinishedRun;
use supervisor::session::DetachedAttempt;
use tracing::Instrument as _;

use super::{HeapCommitOutcome, PendingCommit};
use crate::ownership::head_check::ConfirmedHead;
use crate::warm::{Chain, SlotState, WarmProcess};
use crate::{EarlierRun, Error, HeapId, Position, Reply, SessionLock, StatefulRun};

/// A run that has ended but is neither committed nor discarded yet. Dropping the attempt discards the run.
pub struct Attempt {
    pub(crate) lock: SessionLock,
    /// The state that the run started from.
    pub(crate) state: SlotState,
    /// The process that holds the starting state.
    pub(crate) process: WarmProcess,
    pub(crate) run: StatefulRun,
    /// The process that ran the code, and its delta.
    pub(crate) fork: DetachedAttempt,
    /// Set if the session's head was verified during the run.
    pub(crate) confirmed_head: Option<ConfirmedHead>,
    pub(crate) _permit: FairPermit,
}

/// The outcome of committing a run.
pub enum AttemptOutcome {
    /// The run was committed, and this is the new position in the history.
    Committed(Position),
    /// An identical request was committed in the meantime, so this run was discarded.
    Replayed(EarlierRun),
}

impl Attempt {
    /// Returns how the run ended.
    pub fn ended(&self) -> &FinishedRun {
        self.fork.ended()
    }

    /// Discards the run. The process that it started from serves the next run.
    pub fn discard(mut self) {
        self.fork.attach(&mut self.process.session).abort();
        self.state.process = Some(self.process);
        self.lock.leave(self.state);
    }

    /// Commits the run together with the reply for its caller. If the outcome stays unknown for a long time, this
    /// calls `on_unknown` and keeps retrying until the outcome is known.
    ///
    /// # Errors
    /// Fails if the session was moved, reset or deleted, the task was fenced, or the write could not be made durable.
    /// Nothing is committed in these cases. An unknown outcome means that a committed result could not be read back.
    pub async fn commit(
        self,
        reply: Reply,
        on_unknown: &mut (dyn FnMut() + Send),
    ) -> Result<AttemptOutcome, Error> {
        let (outcome, lock, state) = self.commit_run(reply, false, on_unknown).await?;
        lock.leave(state);
        Ok(outcome)
    }

    /// Commits a paused durable program as the step in `reply`, and returns the lock for its next slice. On return,
    /// this node has applied the step. With `is_cut`, the step stores the full state and needs no earlier steps.
    ///
    /// # Errors
    /// Fails if the engine cannot be stored, the commit fails, or this node does not apply the commit in time.
    pub async fn step(self, reply: Reply, is_cut: bool) -> Result<SessionLock, Error> {
        let inner = Arc::clone(&self.lock.sessions.inner);
        // Store the engine first, so that another node can resume the program if this one fails.
        let engine = self.process.session.engine().id();
        inner
            .engines
            .require_stored(engine)
            .await
            .map_err(|error| Error::engine(engine, error))?;
        let parent = self.state.heap;
        let (_, lock, state) = self.commit_run(reply, is_cut, &mut || {}).await?;
        // The session's next run must find this program among the waiting tasks.
        let applied = inner.applied(inner.committed.load(Ordering::Relaxed)).await;
        let lock = lock.branch_off(state, parent);
        applied?;
        Ok(lock)
    }

    /// Builds the commit, proposes it, and switches to the new process or discards it according to the outcome.
    async fn commit_run(
        self,
        mut reply: Reply,
        is_cut: bool,
        on_unknown: &mut (dyn FnMut() + Send),
    ) -> Result<(AttemptOutcome, SessionLock, SlotState), Error> {
        let Self {
            mut lock,
            mut state,
            mut process,
            run,
            fork,
            confirmed_head,
            _permit,
        } = self;
        let inner = Arc::clone(&lock.sessions.inner);
        let mut allowlists = lock.allowlists();
        if let Some(session) = run.migrated_session {
            allowlists = allowlists.and(Box::pin(inner.allowlists_of_session(session)).await?);
        }
        if let Some(step) = &mut reply.step
            && let Some(hold) = &mut step.session_hold
            && let Some(task) = &run.task
            && let Some(claim) = lock.claim(&state)
        {
            hold.session_fence = lock.sessions.first_step_fence(claim, &task.id).await?;
        }
        let engine = process.session.engine().id();
        let pinned_heap = lock.heap().filter(|_| process.session.is_pinned());
        let attempt = fork.attach(&mut process.session);

        let (encoded, sha256) = attempt.encoded().expect("the run is committable");
        let mut delta = (BlobId(sha256), encoded.clone());
        let mut parent = state.heap;
        let full_state = match parent.filter(|_| is_cut) {
            Some(parent) => Box::pin(inner.full_state(parent, encoded.clone(), &reply.packs)).await,
            None => None,
        };
        if let Some((full_state, step)) = full_state.as_ref().zip(reply.step.as_mut()) {
            step.follows = HeapId::to_record(parent.take());
            delta.clone_from(&full_state.delta);
            reply.packs.clone_from(&full_state.packs);
        }
        let bytes = delta.1.len() as u64;
        let mut claim = lock.claim(&state);
        let mut task = run.task.as_ref();
        if let Some(step) = &mut reply.step {
            // A step neither moves the session's head nor finishes the task.
            step.session_id = claim
                .take()
                .map_or_else(Vec::new, |claim| claim.id.0.to_vec());
            task = None;
        }
        let is_step = reply.step.is_some();
        let pending = PendingCommit {
            engine,
            claim,
            parent,
            delta,
            reply,
            code: &run.request.code,
            language: run.request.language,
            principal: &run.principal,
            contributors: None,
            allowlists,
            trimmed_runs: 0,
            is_copy: run.is_replay,
            migrated_session: run.migrated_session,
            owner: &run.owner,
            key: run.key.as_ref(),
            task,
        };

        let started = Instant::now();
        let span = tracing::debug_span!("commit", delta_bytes = bytes);
        let (committed, heap_file) = match attempt.grown_state().filter(|_| claim.is_some()) {
            None => (
                inner.commit(pending, on_unknown).instrument(span).await,
                None,
            ),
            Some(grown) => {
                let copy = inner.copy_grown_state(grown, pending.heap().await);
                Box::pin(join(
                    inner.commit(pending, on_unknown).instrument(span),
                    copy,
                ))
                .await
            }
        };
        if let (Some(parent), Ok(HeapCommitOutcome::Committed(heap))) = (lock.heap(), &committed) {
            inner.warm.reuse.record_result(parent, *heap);
        }

        let outcome = match committed {
            Ok(HeapCommitOutcome::Committed(heap)) if let Some(parent) = pinned_heap => {
                attempt.branch();
                inner.metrics.committed(bytes, started.elapsed());
                // One image of the parent shortens the restores of all its branches.
                lock.sessions.fold_if_due(parent, &process.chain);
                AttemptOutcome::Committed(lock.position(Some(heap), Some(parent)))
            }
            Ok(HeapCommitOutcome::Committed(heap)) => {
                let switched = if is_step {
                    attempt.commit_step(StateId(heap.0))
                } else {
                    attempt.commit(StateId(heap.0))
                };
                switched.expect("the run is committable");
                inner.metrics.committed(bytes, started.elapsed());
                if full_state.is_some() {
                    process.chain = Chain::default();
                }
                process.chain.deltas += 1;
                process.chain.bytes += bytes;
                process.update_memory_usage();
                if let Some(file) = heap_file {
                    Box::pin(inner.move_to_file(&mut process, file)).await;
                }
                lock.sessions.fold_if_due(heap, &process.chain);
                let parent = state.heap.replace(heap);
                AttemptOutcome::Committed(lock.position(Some(heap), parent))
            }
            Ok(HeapCommitOutcome::Replayed(heap)) => {
                attempt.abort();
                AttemptOutcome::Replayed(lock.earlier_run(heap, &run).await?)
            }
            Err(error) => {
                attempt.abort();
                return Err(match (error, confirmed_head) {
                    (Error::Moved, Some(confirmed_head)) => {
                        Box::pin(inner.rejection_cause(confirmed_head)).await
                    }
                    (error, _) => error,
                });
            }
        };
        // The heap of a replay may be marked as a template's afterwards, while the templates stay the same.
        if run.is_replay {
            process.synced_templates = Weak::new();
        }
        state.process = Some(process);
        Ok((outcome, lock, state))
    }
}
