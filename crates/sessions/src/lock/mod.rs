//! One stateful run, in two phases. First the run waits for the session lock and starts from the current state. Then
//! its changes are either committed to the history or discarded.

mod acquire;
mod departure;
mod engine_move;
mod run;
mod waiting_tasks;

use std::sync::Arc;

use base::erased::TrackerExt as _;
use cluster::node::ProposeError;
use common::caller::{Owner, Principal};
use stored_data::internal_error::RecordKey;
use supervisor::session::CommitRefusal;
use supervisor::{FinishedRun, RunRequest};

pub use self::engine_move::{MoveNotice, MoveTrigger};
use super::warm::{SlotLock, SlotState};
use super::{
    Attempt, Error, HeapId, Inner, Position, SessionClaim, SessionId, Sessions, TaskFence,
};
use crate::allowlists::Allowlists;
use crate::phases::PhaseTimer;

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
}
