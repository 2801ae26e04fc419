//! Routes a run to the node that runs its session, or executes it locally.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::architecture::Architecture;
use common::caller::Caller;
use common::error_code::{CallerError as _, ErrorCode};
use egress::StoredJournal;
use futures::future::BoxFuture;
use sessions::{HeapId, SessionLock, Sessions, Target};
use stored_data::internal_error::BrokenInvariant;

use super::Executions;
use super::remote::Remote;
use crate::client_tools::ClientTools;
use crate::run::{Error, Execution, ExecutionRequest, RoutingState, RunInputs, StoredReply};

/// Maximum number of times that a superseded run starts again.
const RESTARTS_MAX: u32 = 3;
/// Delay between routing attempts.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(50);

const NO_TARGET: sessions::Error = sessions::Error::Invariant(BrokenInvariant(
    "a stateful run names neither a session nor a heap",
));

/// Where a request for a session came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Client,
    /// A node that is isolated, or has the wrong architecture, delegated the request.
    Peer,
}

impl Executions {
    /// Runs a request on the appropriate node. Returns the execution when it ends or when `wait` elapses, whichever
    /// comes first.
    ///
    /// With `wait`, the run continues even if the caller goes away. Without it, dropping the future stops the run,
    /// unless the request has an idempotency key.
    ///
    /// # Errors
    /// Fails if the request is invalid or not admitted, or if its session or that session's node is unavailable.
    pub fn run(
        &self,
        request: ExecutionRequest,
        wait: Option<Duration>,
    ) -> BoxFuture<'_, Result<Execution, Error>> {
        self.run_with_routing(request, RoutingState::default(), wait)
    }

    /// Like [`Self::run`] without `wait`, for a client that waits for the reply. Runs that are a step of other work must
    /// not use this, because an overloaded node refuses it.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub fn run_awaited(
        &self,
        request: ExecutionRequest,
    ) -> BoxFuture<'_, Result<Execution, Error>> {
        self.run_with_routing(request, RoutingState::awaited(), None)
    }

    /// Like [`Self::run_with_routing`], but a drained node passes the run to a peer. MCP reports a refusal with
    /// status 200, which no load balancer retries.
    ///
    /// # Errors
    /// As for [`Self::run`].
    #[boxed]
    pub async fn run_on_any_node(
        &self,
        request: ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let retry = self.substitute().is_some().then(|| request.clone());
        let answer = self.run_with_routing(request, routing, wait).await;
        if answer
            .as_ref()
            .is_err_and(|error| error.code() == ErrorCode::Draining)
            && let Some((request, peer)) = retry.zip(self.substitute())
        {
            let _relay = self.relay_guard();
            return self
                .run_there(peer, &request, routing, wait, true)
                .await
                .unwrap_or(answer);
        }
        answer
    }

    /// Whether this node is shutting down, and another one would accept its clients' runs.
    pub fn is_leaving_to_peers(&self) -> bool {
        self.runs.is_stopping() && self.substitute().is_some()
    }

    fn substitute(&self) -> Option<u64> {
        let peer = self.cluster.connected_peer()?;
        self.cluster
            .state()
            .known_node(peer)
            .is_some_and(|node| !node.draining)
            .then_some(peer)
    }

    /// Like [`Self::run`], for a caller that knows of an earlier attempt.
    #[boxed]
    pub async fn run_with_routing(
        &self,
        mut request: ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let replayed = request.replies_of.take();
        if let Some(heap) = replayed {
            Box::pin(self.prepare_replay(&mut request, heap)).await?;
        }
        let _relay = self.relay_guard();
        let replayed = replayed.filter(|_| request.target.is_some());
        let principal = request.principal.clone();
        let replayed = replayed.map(|heap| (heap, request.owner.clone()));
        let execution = self
            .dispatch(request, routing, wait, Origin::Client)
            .await?;
        if let Some((original, owner)) = replayed {
            Box::pin(self.copy_template_mark(original, &execution)).await;
            Box::pin(self.copy_contributors(&principal, original, &execution)).await?;
            let caller = Caller::on_behalf_of(principal, owner, "");
            self.copy_allowlists(&caller, original, &execution).await?;
        }
        Ok(execution)
    }

    /// Runs a request. If a concurrent run takes its key, the next attempt finds that run's marker and result.
    async fn dispatch(
        &self,
        mut request: ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
        origin: Origin,
    ) -> Result<Execution, Error> {
        if self.uses_python(&request)
            && let Some(execution) = self.prepare_python(&request, routing, wait, origin).await?
        {
            return Ok(execution);
        }
        let may_be_superseded = request.idempotency_key.is_some()
            && !matches!(request.target, Some(Target::Session(_)))
            && self.may_call_out(&request);
        let mut restarts = 0;
        loop {
            let retry =
                (may_be_superseded && restarts < RESTARTS_MAX).then(|| Box::new(request.clone()));
            let answer = match request.target.clone() {
                None => self.run_without_target(request, routing, wait).await,
                Some(target) => Box::pin(self.route(request, routing, target, wait, origin)).await,
            };
            match (answer, retry) {
                (Err(Error::Superseded { .. }), Some(retry)) => request = *retry,
                (answer, _) => return answer,
            }
            restarts += 1;
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Runs a request that names no session or heap. It runs here unless its template needs another architecture.
    async fn run_without_target(
        &self,
        request: ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let step = request.program.as_ref().and_then(|program| program.step);
        let template = match step {
            None => self.template_of(&request).await?,
            Some(_) => None,
        };
        if let Some(start) = &template
            && let Some(architecture) = start
                .sessions
                .foreign_architecture(&start.template.engine.0)
                .await?
        {
            return Box::pin(self.run_on(architecture, &request, routing, wait)).await;
        }
        if request.program.is_none() {
            return self
                .run_or_forward(template, request, routing, None, wait)
                .await;
        }
        let heap = step.or(template.map(|start| start.template.heap));
        let session = request.program.as_ref().and_then(|start| start.session_id);
        let lock = self.sessions()?.program_lock(heap, session).await?;
        Box::pin(
            self.runs
                .run_from(None, request, routing, Some(lock), None, wait),
        )
        .await
    }

    /// Runs a request in a session on this node. Other nodes also call this for sessions that they believe are here.
    ///
    /// # Errors
    /// Fails if the request is not admitted, or if the session is unavailable or has moved to another node.
    #[boxed]
    pub async fn run_here(
        &self,
        mut request: ExecutionRequest,
        mut routing: RoutingState,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let sessions = self.sessions()?;
        let target = request.target.as_ref().ok_or(NO_TARGET)?;
        if let Some(key) = &mut request.idempotency_key
            && !request.is_agent_call
            && crate::run::is_idempotency_key(key)
        {
            sessions.escape_reserved_key(target, key).await?;
        }
        let lock = enter(sessions, &request).await?;
        if !lock.is_of_session() {
            return Box::pin(self.run_or_forward(None, request, routing, Some(lock), wait)).await;
        }
        let scope = Some(lock.scope());
        if let Some(execution) = self
            .answer_retry(&request, &mut routing, scope, wait)
            .await?
        {
            return Ok(execution);
        }
        if wait.is_some() || !lock.is_waiting() || self.placement_for(&request, routing).is_none() {
            return self.run_or_move(request, routing, lock, wait).await;
        }
        // The session cannot move before its earlier runs have ended. Only then does this run ask for a slot.
        let queued = self
            .runs
            .run_from(None, request.clone(), routing, Some(lock), None, None);
        match Box::pin(queued).await {
            Err(Error::QueueFull { .. }) => {}
            answer => return answer,
        }
        let lock = enter(sessions, &request).await?;
        self.run_or_move(request, routing, lock, None).await
    }

    /// Routes a run on behalf of a node that is isolated or has the wrong architecture.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub async fn run_for_peer(
        &self,
        request: ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        // Nodes with different views of a migration would pass the run back and forth.
        if let Some(sessions) = &self.sessions
            && self.cluster.state().has_mixed_architectures()
        {
            sessions.refresh().await?;
        }
        let _relay = self.relay_guard();
        Box::pin(self.dispatch(request, routing, wait, Origin::Peer)).await
    }

    /// Whether the request's code can have external effects, so that a lost run must not be repeated.
    pub(super) fn may_call_out(&self, request: &ExecutionRequest) -> bool {
        self.runs.may_call_out(request.access.as_deref()) || request.client_tools.is_some()
    }

    /// Forwards a run to another node. Returns `None`, without sending the run, if that node does not answer a ping.
    pub(super) async fn run_there(
        &self,
        node: u64,
        request: &ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
        route: bool,
    ) -> Option<Result<Execution, Error>> {
        let remote = Remote::to(&self.cluster, node).ok()?;
        if !self.peer_activity.is_answering(node, Instant::now()) && !self.answers_ping(node).await
        {
            return None;
        }
        let awaited = self.peer_activity.await_one(node);
        let answer = remote.run(request, routing, wait, route).await;
        // A refusal shows that the node is up, and spares the next run its ping.
        if answer
            .as_ref()
            .err()
            .is_none_or(|error| error.code() == ErrorCode::QueueFull)
        {
            awaited.record_answer(Instant::now());
        }
        Some(answer)
    }

    pub(super) async fn answers_ping(&self, node: u64) -> bool {
        let Ok(mut remote) = Remote::to(&self.cluster, node) else {
            return false;
        };
        self.cluster.watch_peer(node);
        let has_replied_since = |time| self.cluster.has_replied_since(node, time);
        remote
            .ping(self.cluster.election_timeout(), has_replied_since)
            .await
            .is_some()
    }

    /// Delegates a run to the first node of an architecture that answers a ping.
    pub(super) async fn run_on(
        &self,
        architecture: Architecture,
        request: &ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let sessions = self.sessions()?;
        for node in sessions.nodes_of(architecture) {
            if let Some(answer) = self.run_there(node, request, routing, wait, true).await {
                return answer;
            }
        }
        Err(sessions.no_node_of(architecture).into())
    }

    /// Prepares a request to replay the run that produced `heap`, using that run's call journal and uploaded files.
    pub(super) async fn prepare_replay(
        &self,
        request: &mut ExecutionRequest,
        heap: HeapId,
    ) -> Result<(), Error> {
        let sessions = self.sessions()?;
        sessions.require_heap_access(&request.owner, heap).await?;
        // The `session migrate` of an earlier release would take a trimmed history for a whole one.
        sessions::retained_parent(&sessions.commit_at(heap).await?)?;
        let reply = sessions.reply_of(heap).await?;
        let reply = StoredReply::of_commit(heap, &reply)?;
        self.runs.require_replay_packs(heap, &reply.inputs).await?;
        let made_calls = reply.called_out || !reply.calls.is_empty();
        let RunInputs {
            journal,
            files,
            script,
            client_tools,
            ..
        } = reply.inputs;
        request.script = script;
        request.client_tools = client_tools.and_then(ClientTools::for_replay);
        // A run that made no call replays with an empty journal, which fails every call.
        if made_calls && journal.is_none() && files.is_none() {
            return Err(Error::JournalNotStored { heap });
        }
        request.replay_journal = Some(
            journal
                .unwrap_or_else(|| StoredJournal::default().encode())
                .into(),
        );
        if let Some(files) = files {
            Arc::make_mut(request.files.get_or_insert_default()).uploaded =
                Arc::unwrap_or_clone(files);
        }
        Ok(())
    }
}

/// Joins the queue of the request's session or heap.
async fn enter(
    sessions: &Sessions,
    request: &ExecutionRequest,
) -> Result<SessionLock, sessions::Error> {
    let target = request.target.as_ref().ok_or(NO_TARGET)?;
    let key = request.idempotency_key.as_deref().unwrap_or_default();
    let task = request.task.as_ref().map(|task| &task.id[..]);
    sessions
        .enter(target, request.session_id.as_deref(), key, task)
        .await
}
