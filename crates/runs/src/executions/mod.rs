//! Cluster-wide access to executions: any node can answer for the executions of any other.
//!
//! Local executions are in [`Runs`]. Remote calls are rare and their futures are large, so they are boxed.
//!
//! * `routing`: the entry point of every run; `delivery`: takes a run to the node that owns its session.
//! * `retries`: answers a request whose idempotency key has a marker.
//! * `handover`: passes a run to a less loaded node; `placement`: chooses that node.
//! * `python`: waits for the Python template, or finds a node that has Python.
//! * `draining`: lets a node finish the runs that it has accepted.
//! * `location`: locates an execution from its id; `remote`: queries the node that has it.
//! * `listing`: merges the nodes' lists of executions.
//! * `stream`: runs a request and streams its events.

mod contributors;
mod delivery;
mod draining;
mod handover;
mod listing;
mod location;
mod peer_activity;
mod placement;
mod python;
mod remote;
mod retries;
mod routing;
mod stream;
mod templates;

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::Cluster;
use common::caller::Caller;
pub use common::forwarding::{CODE, ERRNO, MESSAGE_BYTES_MAX};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use sessions::{HeapId, SessionId, Sessions};
use tokio_util::task::TaskTracker;

pub use self::listing::{ExecutionCursor, ExecutionPage, ExecutionQuery, MalformedCursor};
use self::location::ExecutionLocation;
use self::peer_activity::PeerActivity;
use self::placement::Placement;
use self::remote::Remote;
pub use self::stream::RunEvents;
use super::client_calls::ClientCalls;
use super::run::{Error, Event, Execution, ExecutionId, OutputPage, OutputQuery, Runs, Status};

/// The execution service, which covers local and remote executions. Cheap to clone.
#[derive(Clone)]
pub struct Executions {
    runs: Runs,
    cluster: Cluster,
    sessions: Option<Sessions>,
    client_calls: ClientCalls,
    peer_activity: PeerActivity,
    /// The requests whose responses this node still has to pass on.
    relays: TaskTracker,
    /// `None` if this node exchanges no runs with its peers.
    placement: Option<Arc<Placement>>,
}

impl Executions {
    /// Creates the service. `sessions` is `None` on a stateless node.
    pub fn new(runs: Runs, cluster: Cluster, sessions: Option<Sessions>) -> Self {
        Self {
            runs,
            client_calls: ClientCalls::new(Some(cluster.clone())),
            cluster,
            sessions,
            peer_activity: PeerActivity::default(),
            relays: TaskTracker::new(),
            placement: None,
        }
    }

    /// Returns the executions that run on this node.
    pub fn runs(&self) -> &Runs {
        &self.runs
    }

    /// Returns the calls that clients can still cancel.
    pub fn client_calls(&self) -> &ClientCalls {
        &self.client_calls
    }

    /// Returns the session service.
    ///
    /// # Errors
    /// Fails if this node runs without sessions.
    pub fn sessions(&self) -> Result<&Sessions, sessions::Error> {
        self.sessions.as_ref().ok_or(sessions::Error::Off)
    }

    /// Returns whether this node supports sessions.
    pub fn has_sessions(&self) -> bool {
        self.sessions.is_some()
    }

    /// Checks that the caller may access `heap`.
    ///
    /// # Errors
    /// Fails if the heap does not exist for this caller, or if this node runs without sessions.
    pub async fn require_heap_access(
        &self,
        caller: &Caller,
        heap: HeapId,
    ) -> Result<(), sessions::Error> {
        let sessions = self.sessions.as_ref().ok_or(sessions::Error::Off)?;
        sessions.require_heap_access(&caller.owner, heap).await
    }

    /// Returns whether the session has a warm process on this node.
    pub fn is_warm(&self, session: &SessionId) -> bool {
        let sessions = self.sessions.as_ref();
        sessions.is_some_and(|sessions| sessions.is_warm(session))
    }

    /// Returns a client for the node that has the execution, or `None` if it is local. Access to a local execution is
    /// checked here; a remote node does its own check.
    async fn remote_for(&self, caller: &Caller, id: &ExecutionId) -> Result<Option<Remote>, Error> {
        match location::of(&self.cluster, id).await? {
            ExecutionLocation::Here => self.runs.require_visible(caller, id).map(|()| None),
            ExecutionLocation::There => Remote::to(&self.cluster, id.node).map(Some),
        }
    }

    /// Returns an execution when it ends or when `wait` elapses, whichever comes first. A superseded execution stands
    /// for the one that has its idempotency key.
    ///
    /// # Errors
    /// Fails if the execution is no longer retained, was lost with its node, or its node does not answer.
    #[boxed]
    pub async fn get(
        &self,
        caller: &Caller,
        id: &ExecutionId,
        wait: Duration,
    ) -> Result<Execution, Error> {
        let started = Instant::now();
        let execution = self.get_exact(caller, id, wait).await?;
        match execution.superseded_by {
            Some(winner) => {
                self.get_exact(caller, &winner, wait.saturating_sub(started.elapsed()))
                    .await
            }
            None => Ok(execution),
        }
    }

    async fn get_exact(
        &self,
        caller: &Caller,
        id: &ExecutionId,
        wait: Duration,
    ) -> Result<Execution, Error> {
        match self.remote_for(caller, id).await? {
            Some(remote) => Box::pin(remote.get(caller, id, wait)).await,
            None if wait.is_zero() => self.runs.get(id),
            None => self.runs.wait(id, wait).await,
        }
    }

    /// Returns a page of an execution's console output, and its status.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::get`].
    #[boxed]
    pub async fn output(
        &self,
        caller: &Caller,
        id: &ExecutionId,
        query: OutputQuery,
    ) -> Result<(OutputPage, Status), Error> {
        match self.remote_for(caller, id).await? {
            Some(remote) => Box::pin(remote.output(caller, id, query)).await,
            None => self.runs.output(id, query),
        }
    }

    /// Cancels an execution, waits up to `at_most` for it to end, and returns its status. As in [`Self::get`], a
    /// superseded execution stands for the one that has its idempotency key.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::get`].
    #[boxed]
    pub async fn cancel(
        &self,
        caller: &Caller,
        id: &ExecutionId,
        at_most: Duration,
    ) -> Result<Status, Error> {
        let status = self.cancel_exact(caller, id, at_most).await?;
        // A superseded execution has this status, like every run that was discarded.
        if status == Status::Crashed
            && let Some(winner) = self
                .get_exact(caller, id, Duration::ZERO)
                .await?
                .superseded_by
        {
            return self.cancel_exact(caller, &winner, at_most).await;
        }
        Ok(status)
    }

    async fn cancel_exact(
        &self,
        caller: &Caller,
        id: &ExecutionId,
        at_most: Duration,
    ) -> Result<Status, Error> {
        match self.remote_for(caller, id).await? {
            Some(remote) => Box::pin(remote.cancel(caller, id, at_most)).await,
            None => self.runs.cancel_and_wait(id, at_most).await,
        }
    }

    /// Returns a guard that cancels the execution on drop, for a caller that may disconnect while following it.
    pub fn cancel_on_drop(&self, caller: &Caller, id: ExecutionId) -> StopOnDrop {
        StopOnDrop(Some((self.clone(), caller.clone(), id)))
    }

    /// Streams an execution's console events after `seq`, followed by its final event. If the execution's node dies,
    /// the stream ends without a final event.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::get`].
    #[boxed]
    pub async fn events_after(
        &self,
        caller: &Caller,
        id: &ExecutionId,
        seq: u64,
    ) -> Result<BoxStream<'static, Event>, Error> {
        match self.remote_for(caller, id).await? {
            Some(remote) => Box::pin(remote.follow(caller, id, seq)).await,
            None => Ok(boxed(self.runs.events_after(id, seq)?)),
        }
    }
}

/// Stops an execution on any node when dropped, unless [`Self::disarm`] was called.
#[must_use = "dropping the guard stops the execution"]
pub struct StopOnDrop(Option<(Executions, Caller, ExecutionId)>);

impl StopOnDrop {
    /// Lets the execution continue.
    pub fn disarm(mut self) {
        self.0 = None;
    }
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        let Some((executions, caller, id)) = self.0.take() else {
            return;
        };
        // An execution that is not found here is either on another node or already finished and evicted.
        if executions.runs.cancel(&id).is_err()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(async move { executions.cancel(&caller, &id, Duration::ZERO).await });
        }
    }
}

fn boxed(events: impl Stream<Item = Event> + Send + 'static) -> BoxStream<'static, Event> {
    events.boxed()
}
