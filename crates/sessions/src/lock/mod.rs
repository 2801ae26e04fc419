//! One stateful run, in two phases. First the run waits for the session lock and starts from the current state. Then
//! its changes are either committed to the history or discarded.

mod acquire;
mod departure;
mod engine_move;
mod waiting_tasks;

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use base::erased::TrackerExt as _;
use cluster::node::{DiskLevel, ProposeError};
use common::caller::{Owner, Principal};
use stored_data::internal_error::RecordKey;
use supervisor::memory_budget::{Repeat, RestoreTurn};
use supervisor::session::{CommitRefusal, SessionError};
use supervisor::{EngineId, FinishedRun, Outcome, RunHost, RunRequest};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

pub use self::engine_move::{MoveNotice, MoveTrigger};
use super::ownership::head_check::Start;
use super::warm::{SlotLock, SlotState, WarmProcess};
use super::{
    Attempt, Error, Fence, HeapId, Inner, Position, SessionClaim, SessionId, Sessions, TaskFence,
};
use crate::allowlists::Allowlists;
use crate::history::create::allowlists_of;
use crate::phases::{Phase, PhaseTimer};

/// A request to run code in a session or heap.
#[derive(Clone)]
pub struct StatefulRun {
    /// The code and its limits.
    pub request: RunRequest,
    /// The principal that sent the request.
    pub principal: Principal,
    /// The owner of whatever the run creates.
    pub owner: Owner,
    /// The idempotency key and the request digest, which make a retry safe.
    pub key: Option<(String, [u8; 32])>,
    /// The task that the run belongs to. The run is committed only while the task's fence is current.
    pub task: Option<TaskFence>,
    /// Only look up the idempotency key and do not run, because an earlier attempt may have made external calls.
    pub is_lookup_only: bool,
    /// Whether the run replays an earlier one.
    pub is_replay: bool,
    /// The session whose migration the run is part of.
    pub migrated_session: Option<SessionId>,
    /// The timer of the run's execution.
    pub phases: Arc<PhaseTimer>,
}

/// A run's exclusive access to its state. In a session it starts as a position in the queue, and is held once
/// [`Self::wait`] returns. A run in a heap never has to wait.
pub struct SessionLock {
    pub(super) sessions: Sessions,
    kind: Kind,
    /// The lists of the session, or of the heap that the run starts from. The run's commit stores them.
    allowlists: Allowlists,
}

enum Kind {
    Session {
        id: SessionId,
        name: String,
        slot: SlotLock,
        /// Whether the session was due to leave its engine, or had a notice of that, when the run was queued.
        concerns_move: bool,
    },
    Heap(HeapId),
    /// State that is private to one durable program, or to the setup of a template.
    Private(Box<SlotState>),
}

/// The scope of an idempotency key. Sessions are identified by id, because a name can be reused later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scope {
    /// A session, by its id.
    Session(SessionId),
    /// A heap.
    Heap(HeapId),
}

impl Scope {
    /// The form that the replicated state uses.
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Session(id) => &id.0,
            Self::Heap(heap) => &heap.0,
        }
    }
}

/// The outcome of [`SessionLock::run`].
pub enum RunOutcome {
    /// The code ran, and its changes are not committed yet.
    Ended(Box<Attempt>),
    /// The code ran, but its changes cannot be committed.
    Refused {
        /// How the run ended, and why it cannot be committed.
        end: Box<(FinishedRun, CommitRefusal)>,
        /// The current position, which the run did not change.
        position: Position,
    },
    /// An identical request was committed earlier.
    Replayed(EarlierRun),
}

/// The stored result of an earlier run of the same request.
pub struct EarlierRun {
    /// The heap that the earlier run produced.
    pub heap: HeapId,
    /// The position that the earlier run produced.
    pub position: Position,
    /// The earlier run's reply.
    pub reply: Vec<u8>,
}

impl SessionLock {
    /// Returns the scope of this run's idempotency key.
    pub fn scope(&self) -> Scope {
        match &self.kind {
            Kind::Session { id, .. } => Scope::Session(*id),
            Kind::Heap(heap) => Scope::Heap(*heap),
            Kind::Private(state) => Scope::Heap(HeapId(HeapId::state(state.heap).0)),
        }
    }

    /// Returns the host allowlists of the session or heap. Its code may only reach hosts that every list allows.
    pub fn allow_net(&self) -> &[Vec<String>] {
        &self.allowlists.net
    }

    /// Returns the restrictions of hosts and tools of the session or heap.
    pub fn allowlists(&self) -> Allowlists {
        self.allowlists.clone()
    }

    /// Waits until no other run of the session is in progress.
    ///
    /// # Errors
    /// Fails if the disk fills up, there is no leader for a whole lease, or this node becomes isolated.
    pub async fn wait(&mut self) -> Result<(), Error> {
        let Kind::Session { slot, .. } = &mut self.kind else {
            return Ok(());
        };
        let acquired = async {
            slot.state().await;
        };
        let inner = &self.sessions.inner;
        tokio::select! {
            biased;
            waited = inner.unless_stalled(acquired) => waited,
            () = inner.cluster.isolated() => Err(Error::Isolated),
            () = inner.cluster.archive_stalled() => Err(Error::ArchiveStalled),
        }
    }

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

    /// Returns the session's claim, or `None` if the run is not in a session.
    pub(super) fn claim(&self, state: &SlotState) -> Option<SessionClaim> {
        match &self.kind {
            Kind::Session { id, .. } => Some(SessionClaim {
                id: *id,
                fence: state.fence,
            }),
            Kind::Heap(_) | Kind::Private(_) => None,
        }
    }

    /// Returns the heap that the request named instead of a session.
    pub(super) fn heap(&self) -> Option<HeapId> {
        match self.kind {
            Kind::Heap(heap) => Some(heap),
            Kind::Session { .. } | Kind::Private(_) => None,
        }
    }

    pub(super) fn position(&self, heap: Option<HeapId>, parent: Option<HeapId>) -> Position {
        let session = match &self.kind {
            Kind::Session { name, .. } => Some(name.clone()),
            Kind::Heap(_) | Kind::Private(_) => None,
        };
        Position {
            session,
            heap,
            parent,
        }
    }

    /// Loads the result of the earlier run of the same request, which produced `heap`.
    pub(super) async fn earlier_run(
        &mut self,
        heap: HeapId,
        run: &StatefulRun,
    ) -> Result<EarlierRun, Error> {
        let inner = &self.sessions.inner;
        let commit = match inner.cluster.state().commit(&heap.0).await? {
            None => inner.retained_response(&self.scope(), run).await?,
            commit => commit,
        };
        let commit = commit.ok_or(Error::ResultCollected { heap })?;
        let (_, reply) = match inner.record_of(heap, &commit).await {
            Err(error @ Error::Unavailable { .. }) => return Err(error.after_commit()),
            read => read?,
        };
        let parent =
            HeapId::from_record(RecordKey::Commit(&heap.0), "parent", commit.run_parent())?;
        inner.metrics.replayed();
        Ok(EarlierRun {
            heap,
            position: self.position(Some(heap), parent),
            reply,
        })
    }

    /// Returns whether this is a session's lock, which blocks the session's other runs.
    pub fn is_of_session(&self) -> bool {
        matches!(self.kind, Kind::Session { .. })
    }

    /// Returns the session service that issued this lock.
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Stops the process of an idle durable program.
    pub fn close(mut self) {
        if let Kind::Private(state) = &mut self.kind {
            let state = std::mem::take(&mut **state);
            self.leave(state);
        }
    }

    /// Hands the process that reached a step over to the durable program. The session, if any, stays at `parent`.
    pub(super) fn branch_off(self, mut state: SlotState, parent: Option<HeapId>) -> Self {
        let heap = std::mem::replace(&mut state.heap, parent);
        let process = state.process.take();
        let (sessions, allowlists) = (self.sessions.clone(), self.allowlists());
        self.leave(state);
        Self {
            sessions,
            allowlists,
            kind: Kind::Private(Box::new(SlotState {
                heap,
                process,
                ..SlotState::default()
            })),
        }
    }

    /// Releases the lock, leaving the state and its process for the next run.
    pub(super) fn leave(self, state: SlotState) {
        let inner = &self.sessions.inner;
        match (self.kind, state) {
            (Kind::Session { slot, .. }, state) => slot.leave(state, &inner.warm),
            (
                Kind::Heap(_),
                SlotState {
                    heap: Some(heap),
                    process: Some(process),
                    ..
                },
            ) => inner.warm.put_branch(heap, process),
            (
                _,
                SlotState {
                    process: Some(process),
                    ..
                },
            ) => drop(inner.tasks.spawn_boxed(process.into_session().close())),
            _ => {}
        }
        inner.evict_excess(0);
    }
}

impl Inner {
    /// Replaces the process that a run has lost.
    async fn reopen(&self, engine: EngineId, heap: Option<HeapId>) -> Result<WarmProcess, Error> {
        let mut process = self.open(Some(&engine.0), heap).await?;
        self.sync_with_template(&mut process).await?;
        Ok(process)
    }

    /// Waits for a resource that earlier runs hold.
    ///
    /// # Errors
    /// Fails if the disk fills up or there is no leader for a whole lease, because the earlier runs might then wait
    /// forever for the outcome of their commits.
    async fn unless_stalled<T>(&self, wait: impl Future<Output = T>) -> Result<T, Error> {
        tokio::select! {
            biased;
            acquired = wait => Ok(acquired),
            () = self.cluster.disk_filled() => Err(ProposeError::DiskFull.into()),
            () = self.cluster.lease_lost() => Err(ProposeError::NoLeader.into()),
        }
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
