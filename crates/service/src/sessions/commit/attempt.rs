//! A finished run on its way to being committed or discarded.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use futures::future::join;
use process_image::StateId;
use storage::BlobId;
use supervisor::FinishedRun;
use supervisor::session::DetachedAttempt;
use tokio::sync::OwnedSemaphorePermit;
use tracing::Instrument as _;

use super::{HeapCommitOutcome, PendingCommit};
use crate::sessions::ownership::head_check::ConfirmedHead;
use crate::sessions::warm::{Chain, SlotState, WarmProcess};
use crate::sessions::{EarlierRun, Error, HeapId, Position, Reply, SessionLock, StatefulRun};

/// A run that has ended but is neither committed nor discarded yet. Dropping the attempt discards the run.
pub struct Attempt {
    pub(in crate::sessions) lock: SessionLock,
    /// The state that the run started from.
    pub(in crate::sessions) state: SlotState,
    /// The process that holds the starting state.
    pub(in crate::sessions) live: WarmProcess,
    pub(in crate::sessions) run: StatefulRun,
    pub(in crate::sessions) ran: DetachedAttempt,
    pub(in crate::sessions) stood: Option<ConfirmedHead>,
    pub(in crate::sessions) _under_way: OwnedSemaphorePermit,
}

/// The outcome of committing a run.
pub enum AttemptOutcome {
    /// The run was committed, and this is the new position in the history.
    Now(Position),
    /// An identical request was committed in the meantime, so this run was discarded.
    Before(EarlierRun),
}

impl Attempt {
    /// Returns how the run ended.
    pub fn ended(&self) -> &FinishedRun {
        self.ran.ended()
    }

    /// Discards the run. The process that it started from serves the next run.
    pub fn discard(mut self) {
        self.ran.attach(&mut self.live.session).abort();
        self.state.live = Some(self.live);
        self.lock.leave(self.state);
    }

    /// Commits the run together with the reply for its caller. If the outcome stays unknown for a long time, this
    /// calls `unknown` and keeps retrying until the outcome is known.
    ///
    /// # Errors
    /// Fails if the session was moved, reset or deleted, the task was fenced, or the write could not be made durable.
    /// Nothing is committed in these cases. An unknown outcome means that a committed result could not be read back.
    pub async fn commit(
        self,
        reply: Reply,
        unknown: &mut (dyn FnMut() + Send),
    ) -> Result<AttemptOutcome, Error> {
        let (kept, lock, state) = self.commit_run(reply, false, unknown).await?;
        lock.leave(state);
        Ok(kept)
    }

    /// Commits a paused durable program as the step in `reply`, and returns the lock for its next slice. On return,
    /// this node has applied the step. With `is_cut`, the step stores the full state and needs no earlier steps.
    ///
    /// # Errors
    /// Fails if the engine cannot be stored, the commit fails, or this node does not apply the commit in time.
    pub async fn step(self, reply: Reply, is_cut: bool) -> Result<SessionLock, Error> {
        let inner = Arc::clone(&self.lock.sessions.inner);
        // Store the engine first, so that another node can resume the program if this one fails.
        let engine = self.live.session.engine().id();
        let kept = inner.engines.require_stored(engine).await;
        kept.map_err(|error| Error::engine(engine, error))?;
        let parent = self.state.heap;
        let (_, lock, state) = self.commit_run(reply, is_cut, &mut || {}).await?;
        let lock = lock.branch_off(state, parent);
        inner
            .applied(inner.committed.load(Ordering::Relaxed))
            .await?;
        Ok(lock)
    }

    async fn commit_run(
        self,
        mut reply: Reply,
        is_cut: bool,
        unknown: &mut (dyn FnMut() + Send),
    ) -> Result<(AttemptOutcome, SessionLock, SlotState), Error> {
        let Self {
            mut lock,
            mut state,
            mut live,
            run,
            ran,
            stood,
            _under_way,
        } = self;
        let inner = Arc::clone(&lock.sessions.inner);
        let engine = live.session.engine().id();
        let pinned_heap = lock.heap().filter(|_| live.session.is_pinned());
        let attempt = ran.attach(&mut live.session);
        let (bytes, sha256) = attempt.encoded().expect("the run is committable");
        let (mut delta, mut parent) = ((BlobId(sha256), bytes.clone()), state.heap);
        let whole = match parent.filter(|_| is_cut) {
            Some(parent) => Box::pin(inner.full_state(parent, bytes.clone(), &reply.packs)).await,
            None => None,
        };
        if let Some((whole, step)) = whole.as_ref().zip(reply.step.as_mut()) {
            step.follows = HeapId::to_record(parent.take());
            delta.clone_from(&whole.delta);
            reply.packs.clone_from(&whole.packs);
        }
        let bytes = delta.1.len() as u64;
        let (mut session, mut task) = (lock.session(&state), run.task.as_ref());
        if let Some(step) = &mut reply.step {
            // A step neither moves the session's head nor finishes the task.
            step.session_id = session.take().map_or_else(Vec::new, |(id, _)| id.to_vec());
            task = None;
        }
        let is_step = reply.step.is_some();
        let wanted = PendingCommit {
            engine,
            session,
            parent,
            delta,
            reply,
            code: &run.request.code,
            language: run.request.language,
            principal: &run.principal,
            contributors: None,
            trimmed_runs: 0,
            owner: &run.owner,
            key: run.key.as_ref(),
            task,
        };
        let started = Instant::now();
        let span = tracing::debug_span!("commit", delta_bytes = bytes);
        let (committed, heap_file) = match attempt.grown_state().filter(|_| session.is_some()) {
            None => (inner.commit(wanted, unknown).instrument(span).await, None),
            Some(grown) => {
                let copy = inner.copy_grown_state(grown, wanted.heap().await);
                Box::pin(join(inner.commit(wanted, unknown).instrument(span), copy)).await
            }
        };
        if let (Some(parent), Ok(HeapCommitOutcome::Mine(heap))) = (lock.heap(), &committed) {
            inner.warm.reuse.record_result(parent, *heap);
        }
        let kept = match committed {
            Ok(HeapCommitOutcome::Mine(heap)) if let Some(parent) = pinned_heap => {
                attempt.branch();
                inner.metrics.committed(bytes, started.elapsed());
                // One image of the parent shortens the restores of all its branches.
                lock.sessions.fold_if_due(parent, &live.chain);
                AttemptOutcome::Now(lock.position(Some(heap), Some(parent)))
            }
            Ok(HeapCommitOutcome::Mine(heap)) => {
                let switched = match is_step {
                    true => attempt.commit_step(StateId(heap.0)),
                    false => attempt.commit(StateId(heap.0)),
                };
                switched.expect("the run is committable");
                inner.metrics.committed(bytes, started.elapsed());
                if whole.is_some() {
                    live.chain = Chain::default();
                }
                live.chain.deltas += 1;
                live.chain.bytes += bytes;
                live.update_memory_usage();
                if let Some(file) = heap_file {
                    Box::pin(inner.move_to_file(&mut live, file)).await;
                }
                lock.sessions.fold_if_due(heap, &live.chain);
                let parent = state.heap.replace(heap);
                AttemptOutcome::Now(lock.position(Some(heap), parent))
            }
            Ok(HeapCommitOutcome::Before(heap)) => {
                attempt.abort();
                AttemptOutcome::Before(lock.earlier_run(heap).await?)
            }
            Err(error) => {
                attempt.abort();
                return Err(match (error, stood) {
                    (Error::Moved, Some(stood)) => Box::pin(inner.rejection_cause(stood)).await,
                    (error, _) => error,
                });
            }
        };
        state.live = Some(live);
        Ok((kept, lock, state))
    }
}
