//! Routes a run to the node that runs its session, or executes it locally.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::architecture::Architecture;
use cluster::node::{DiskLevel, ProposeError};
use cluster::state::{APPROVALS, RUN_MARKERS};
use common::erased::boxed;
use common::error_code::{CallerError as _, ErrorCode};
use egress::StoredJournal;

use super::Executions;
use super::remote::Remote;
use crate::client_tools::ClientTools;
use crate::run::{Error, Execution, ExecutionRequest, RunInputs, StoredReply};
use crate::sessions;
use crate::sessions::{HeapId, SessionLock, SessionOwner, Sessions, Target};

/// Time limit for finding a session's node. If the session keeps moving for this long, the request fails unexecuted.
const ROUTING_MAX: Duration = Duration::from_secs(15);
/// Maximum number of times that a superseded run starts again.
const RESTARTS_MAX: u32 = 3;
/// Delay between routing attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// Where a request for a session came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Client,
    /// A node that is isolated, or has the wrong architecture, delegated the request.
    Peer,
}

impl Executions {
    /// Runs a request on the appropriate node. Returns the execution when it ends or when `wait` elapses, whichever
    /// comes first.
    ///
    /// With `wait`, the run continues even if the caller goes away. Without it, dropping the future stops the run,
    /// unless the request has an idempotency key or runs on another node.
    ///
    /// # Errors
    /// Fails if the request is invalid or not admitted, or if its session or that session's node is unavailable.
    #[boxed]
    pub async fn run(
        &self,
        mut request: ExecutionRequest,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let replayed = request.replies_of.take();
        if let Some(heap) = replayed {
            Box::pin(self.prepare_replay(&mut request, heap)).await?;
        }
        let _relay = self.relay_guard();
        let replayed = replayed.filter(|_| request.target.is_some());
        let principal = request.principal.clone();
        let execution = self.dispatch(request, wait, Origin::Client).await?;
        if let Some(original) = replayed {
            Box::pin(self.copy_template_mark(original, &execution)).await;
            Box::pin(self.copy_contributors(&principal, original, &execution)).await?;
        }
        Ok(execution)
    }

    /// Runs a request. If a concurrent run takes its key, the next attempt finds that run's marker and result.
    async fn dispatch(
        &self,
        mut request: ExecutionRequest,
        wait: Option<Duration>,
        origin: Origin,
    ) -> Result<Execution, Error> {
        let may_be_superseded = request.idempotency_key.is_some()
            && !matches!(request.target, Some(Target::Session(_)))
            && self.may_call_out(&request);
        let mut restarts = 0;
        loop {
            let spare =
                (may_be_superseded && restarts < RESTARTS_MAX).then(|| Box::new(request.clone()));
            let answer = match request.target.clone() {
                None => self.run_without_target(request, wait).await,
                Some(target) => Box::pin(self.route(request, target, wait, origin)).await,
            };
            match (answer, spare) {
                (Err(Error::Superseded { .. }), Some(spare)) => request = *spare,
                (answer, _) => return answer,
            }
            restarts += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Runs a request that names no session or heap. It runs here unless its template needs another architecture.
    async fn run_without_target(
        &self,
        request: ExecutionRequest,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let step = request.program.as_ref().and_then(|it| it.step);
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
            return Box::pin(self.run_on(architecture, &request, wait)).await;
        }
        if request.program.is_none() {
            return self.run_or_forward(template, request, None, wait).await;
        }
        let heap = step.or(template.map(|it| it.template.heap));
        let lock = self.sessions()?.program_lock(heap).await?;
        Box::pin(self.runs.run(request, Some(lock), wait)).await
    }

    /// Runs a request in a session on this node. Other nodes also call this for sessions that they believe are here.
    ///
    /// # Errors
    /// Fails if the request is not admitted, or if the session is unavailable or has moved to another node.
    #[boxed]
    pub async fn run_here(
        &self,
        mut request: ExecutionRequest,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let sessions = self.sessions.as_ref().ok_or(sessions::Error::Off)?;
        let target = request.target.as_ref().ok_or(sessions::Error::Record)?;
        if let Some(key) = &mut request.idempotency_key
            && !request.is_agent_call
            && crate::run::is_idempotency_key(key)
        {
            sessions.escape_reserved_key(target, key).await?;
        }
        let lock = enter(sessions, &request).await?;
        if !lock.is_of_session() {
            return Box::pin(self.run_or_forward(None, request, Some(lock), wait)).await;
        }
        let scope = Some(lock.scope());
        if let Some(execution) = self.answer_retry(&mut request, scope, wait).await? {
            return Ok(execution);
        }
        if wait.is_some() || !lock.is_waiting() || self.placement_for(&request).is_none() {
            return self.run_or_move(request, lock, wait).await;
        }
        // The session cannot move before its earlier runs have ended. Only then does this run ask for a slot.
        match self.runs.run(request.clone(), Some(lock), None).await {
            Err(Error::QueueFull { .. }) => {}
            answer => return answer,
        }
        let lock = enter(sessions, &request).await?;
        self.run_or_move(request, lock, None).await
    }

    /// Routes a run on behalf of a node that is isolated or has the wrong architecture.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub async fn run_for_peer(
        &self,
        request: ExecutionRequest,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        // Nodes with different views of a migration would pass the run back and forth.
        if let Some(sessions) = &self.sessions
            && self.cluster.state().has_mixed_architectures()
        {
            sessions.refresh().await?;
        }
        let _relay = self.relay_guard();
        Box::pin(self.dispatch(request, wait, Origin::Peer)).await
    }

    /// Whether the request's code can have external effects, so that a lost run must not be repeated.
    pub(super) fn may_call_out(&self, request: &ExecutionRequest) -> bool {
        self.runs.may_call_out() || request.client_tools.is_some()
    }

    /// Whether this node's network rules may require approval for a call of the request.
    pub(crate) fn may_need_approval(&self, request: &ExecutionRequest) -> bool {
        self.runs.has_approval_rules()
            && !request
                .options
                .allow_net
                .as_ref()
                .is_some_and(Vec::is_empty)
    }

    /// Forwards a run to another node. Returns `None`, without sending the run, if that node does not answer a ping.
    pub(super) async fn run_there(
        &self,
        node: u64,
        request: &ExecutionRequest,
        wait: Option<Duration>,
        route: bool,
    ) -> Option<Result<Execution, Error>> {
        if self.may_need_approval(request)
            && self
                .cluster
                .state()
                .known_node(node)
                .is_some_and(|record| record.level < APPROVALS)
        {
            let error = sessions::Error::from(ProposeError::OlderMember { node });
            return Some(Err(error.into()));
        }
        let remote = Remote::to(&self.cluster, node).ok()?;
        if !self.answers.is_answering(node, Instant::now()) && !self.answers_ping(node).await {
            return None;
        }
        let awaited = self.answers.await_one(node);
        let answer = remote.run(request, wait, route).await;
        if answer.is_ok() {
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
        remote.ping(has_replied_since).await.is_some()
    }

    /// Delegates a run to the first node of an architecture that answers a ping.
    async fn run_on(
        &self,
        architecture: Architecture,
        request: &ExecutionRequest,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let sessions = self.sessions.as_ref().ok_or(sessions::Error::Off)?;
        for node in sessions.nodes_of(architecture) {
            if let Some(answer) = self.run_there(node, request, wait, true).await {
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
        let sessions = self.sessions.as_ref().ok_or(sessions::Error::Off)?;
        sessions.require_heap_access(&request.owner, heap).await?;
        // The `session migrate` of an earlier release would take a trimmed history for a whole one.
        sessions::retained_parent(&sessions.commit_at(heap).await?)?;
        let reply = sessions.reply_of(heap).await?;
        let reply = StoredReply::decode(&reply).map_err(|_| sessions::Error::Record)?;
        let made_calls = reply.called_out || !reply.calls.is_empty();
        let RunInputs {
            journal,
            brought,
            script,
            client_tools,
            ..
        } = reply.given;
        request.script = script;
        request.client_tools = client_tools.and_then(ClientTools::for_replay);
        // A run that made no call replays with an empty journal, which fails every call.
        if made_calls && journal.is_none() && brought.is_none() {
            return Err(Error::RepliesNotKept { heap });
        }
        request.replay_journal = Some(
            journal
                .unwrap_or_else(|| StoredJournal::default().encode())
                .into(),
        );
        if let Some(brought) = brought {
            Arc::make_mut(request.files.get_or_insert_default()).brought =
                Arc::unwrap_or_clone(brought);
        }
        Ok(())
    }

    async fn route(
        &self,
        mut request: ExecutionRequest,
        target: Target,
        wait: Option<Duration>,
        origin: Origin,
    ) -> Result<Execution, Error> {
        let sessions = self.sessions.as_ref().ok_or(sessions::Error::Off)?;
        // Validate first, so that an invalid request does not create a session.
        self.runs.check(&request)?;
        if request.files.is_some() {
            self.runs.workspaces().require_packs()?;
        }
        if let Target::Heap(heap) = &target {
            sessions.require_heap_access(&request.owner, *heap).await?;
        }
        request.requires_marker |= request.idempotency_key.is_some()
            && !request.is_agent_call
            && self.cluster.state().all_members_support(RUN_MARKERS);
        let give_up = Instant::now() + ROUTING_MAX;
        let first = Box::pin(self.deliver(&mut request, &target, wait, origin, give_up)).await;
        let broke_off = match first {
            Err(error @ Error::BrokeOff { .. }) if request.idempotency_key.is_some() => error,
            answer => return answer,
        };
        // The key finds a committed run. An uncommitted run that may have made external calls must not run again.
        // Its marker shows whether it did, but a new run could not reach the client's tools.
        let may_run = request.requires_marker && request.client_tools.is_none();
        request.only_found |= !may_run && self.may_call_out(&request);
        request.allows_repeat = false;
        let give_up = Instant::now() + ROUTING_MAX;
        // The retries wait for the end of the run: an execution that was only queued could still report that nothing ran.
        let retries = async {
            loop {
                tokio::time::sleep(PAUSE).await;
                match self
                    .deliver(&mut request, &target, None, origin, give_up)
                    .await
                {
                    Err(Error::BrokeOff { .. }) if Instant::now() < give_up => {}
                    answer => return answer,
                }
            }
        };
        let patience = wait.map_or(Duration::MAX, |wait| wait + ROUTING_MAX);
        match tokio::time::timeout(patience, Box::pin(retries)).await {
            Ok(Ok(execution)) => Ok(execution),
            Ok(Err(error)) if error.code() == ErrorCode::OutcomeUnknown => Err(error),
            // Any other error says that the retry did nothing, but the first attempt may be committed.
            Ok(Err(_)) | Err(_) => Err(broke_off),
        }
    }

    /// Hands a run to the session's owner. Retries only after errors which prove that nothing was committed.
    async fn deliver(
        &self,
        request: &mut ExecutionRequest,
        target: &Target,
        wait: Option<Duration>,
        origin: Origin,
        mut give_up: Instant,
    ) -> Result<Execution, Error> {
        let sessions = self.sessions.as_ref().ok_or(sessions::Error::Off)?;
        let cluster = &self.cluster;
        // A task's runner has to follow the execution, which an isolated node may be unable to do.
        let may_delegate = origin == Origin::Client && request.task.is_none();
        // A stopping node waits for the runs that it has forwarded, so it must not forward new ones.
        let may_forward = !self.runs.is_stopping();
        let started = Instant::now();
        let earlier_routing = request.routing_time;
        let mut draining_owner = None;
        let mut take_over = false;
        let mut relieved = false;
        let mut is_first = true;
        loop {
            // An isolated node delegates the request, and the peer checks the id.
            if let (Target::Session(name), Some(id)) = (target, &request.session_id)
                && !sessions.is_isolated()
            {
                sessions.require_id(name, id).await?;
            }
            let may_create = !request.is_agent_call && request.session_id.is_none();
            if may_create {
                sessions
                    .create_if_from_template(request.template_request())
                    .await?;
            }
            let owner = if let Some(node) = draining_owner.take() {
                let waiting_since = Instant::now();
                let owner =
                    Box::pin(self.claim_when_released(node, request, target, may_create)).await;
                give_up += waiting_since.elapsed();
                owner
            } else {
                sessions
                    .owner(target, &request.principal, take_over, may_create)
                    .await
            };
            take_over = false;
            request.routing_time = earlier_routing + started.elapsed();
            let recipient = owner.as_ref().ok().copied();
            let answer = match owner {
                Ok(SessionOwner::Here) => self.run_here(request.clone(), wait).await,
                Ok(_) if !may_forward => Err(Error::Draining),
                Ok(SessionOwner::There(node)) => {
                    let answer = self.run_there(node, request, wait, false).await;
                    answer.unwrap_or_else(|| {
                        take_over = true;
                        let node = cluster.peers().name_of(node);
                        Err(Error::Unreachable { node })
                    })
                }
                Ok(SessionOwner::AnyOf(architecture)) => {
                    Box::pin(self.run_on(architecture, request, wait)).await
                }
                Err(error) => Err(error.into()),
            };
            let error = match answer {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            match &error {
                _ if Instant::now() >= give_up => return Err(error),
                Error::Unreachable { .. } => {}
                Error::Session(sessions::Error::Isolated) => {
                    let Some(peer) = cluster.connected_peer().filter(|_| may_delegate) else {
                        return Err(error);
                    };
                    let answer = self.run_there(peer, request, wait, true).await;
                    return answer.unwrap_or(Err(error));
                }
                // The node registers again with its next report to the leader.
                Error::Session(sessions::Error::LeaseExpired) => {}
                // The owner is isolated. It fails the next ping, and the session is claimed.
                Error::Remote {
                    code: ErrorCode::NoLeader,
                    ..
                } if cluster.is_connected() => {}
                error if error.code() == ErrorCode::SessionMoved => {
                    sessions.refresh().await?;
                    // A run follows its session at once, and does not make it move a second time.
                    if !std::mem::replace(&mut request.is_handed_over, true) {
                        continue;
                    }
                }
                // The owner's disk is full, so take the session over. If no node has space, the claim is refused.
                Error::Remote {
                    code: ErrorCode::DiskFull,
                    ..
                } if !relieved && cluster.disk_level() == DiskLevel::Roomy => {
                    relieved = true;
                    take_over = true;
                }
                // Take the session over after the owner's accepted runs, unless this node could not run it either.
                Error::Remote {
                    code: ErrorCode::Draining,
                    ..
                } if !self.runs.stats().draining => {
                    if let Some(SessionOwner::There(node)) = recipient {
                        draining_owner = Some(node);
                    }
                }
                _ => return Err(error),
            }
            tracing::debug!(%error, "retrying the routing of a session run");
            // The first takeover needs no delay.
            if !(std::mem::take(&mut is_first) && (take_over || draining_owner.is_some())) {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Joins the queue of the request's session or heap.
async fn enter(
    sessions: &Sessions,
    request: &ExecutionRequest,
) -> Result<SessionLock, sessions::Error> {
    let target = request.target.as_ref().ok_or(sessions::Error::Record)?;
    let key = request.idempotency_key.as_deref().unwrap_or_default();
    let task = request.task.as_ref().map(|task| &task.id[..]);
    sessions
        .enter(target, request.session_id.as_deref(), key, task)
        .await
}
