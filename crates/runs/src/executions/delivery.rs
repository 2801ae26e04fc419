//! Takes a run to the node that owns its session, and follows the session if it moves.

use std::time::{Duration, Instant};

use cluster::node::DiskLevel;
use common::error_code::{CallerError as _, ErrorCode};
use sessions::{SessionOwner, Target};

use super::Executions;
use super::routing::{Origin, RETRY_DELAY};
use crate::run::{Error, Execution, ExecutionRequest, RoutingState};

/// Time limit for finding a session's node. If the session keeps moving for this long, the request fails unexecuted.
const ROUTING_MAX: Duration = Duration::from_secs(15);

/// The attempts to hand one run to its session's owner.
struct Delivery<'a> {
    executions: &'a Executions,
    request: &'a ExecutionRequest,
    target: &'a Target,
    wait: Option<Duration>,
    origin: Origin,
    deadline: Instant,
    /// A stopping node waits for the runs that it has forwarded, so it must not forward new ones.
    may_forward: bool,
    /// How the next attempt finds the owner.
    lookup: OwnerLookup,
    /// Whether the session was already claimed from a node with a full disk, which is tried only once.
    has_left_full_disk: bool,
    /// The number of retries, without the one that first followed the session.
    retries: u32,
}

/// How an attempt finds the node that runs the session.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum OwnerLookup {
    /// Use the recorded owner, and claim the session only if it has none.
    #[default]
    Recorded,
    /// Claim the session even though its owner counts as alive.
    TakeOver,
    /// Claim the session once the draining `node` has finished its accepted runs.
    AfterDrain { node: u64 },
}

/// What follows a failed attempt.
enum Remedy {
    /// Return the error.
    Fail,
    /// Make another attempt.
    Retry,
    /// Catch up with the cluster, because the session has a new owner, and make another attempt.
    FollowSession,
    /// Leave the routing to `peer`, because this node is isolated.
    Delegate { peer: u64 },
}

impl Executions {
    /// Runs a request in its session or heap. If the connection to the owner breaks, recovers the result by the
    /// request's idempotency key.
    pub(super) async fn route(
        &self,
        mut request: ExecutionRequest,
        mut routing: RoutingState,
        target: Target,
        wait: Option<Duration>,
        origin: Origin,
    ) -> Result<Execution, Error> {
        let sessions = self.sessions()?;
        // Validate first, so that an invalid request does not create a session.
        self.runs.check(&request)?;
        if let Target::Heap(heap) = &target {
            sessions.require_heap_access(&request.owner, *heap).await?;
        }

        // A refused run should not create its session, which takes a commit.
        if routing.is_awaited
            && let Target::Session(name) = &target
            && self.runs.is_overloaded(&request.owner)
            && Box::pin(self.cluster.state().session_by_name(name))
                .await
                .is_ok_and(|session| session.is_none())
        {
            self.runs.check_overload(&request.owner)?;
        }

        routing.requires_marker |= request.idempotency_key.is_some() && !request.is_agent_call;
        let deadline = Instant::now() + ROUTING_MAX;
        let delivery = Delivery::new(self, &request, &target, wait, origin, deadline);
        let broke_off = match Box::pin(delivery.run(&mut routing)).await {
            Err(error @ Error::BrokeOff { .. }) if request.idempotency_key.is_some() => error,
            answer => return answer,
        };

        // The key finds a committed run. An uncommitted run that may have made external calls must not run again.
        // Its marker shows whether it did, but a new run could not reach the client's tools.
        let may_run = routing.requires_marker && request.client_tools.is_none();
        routing.is_lookup_only |= !may_run && self.may_call_out(&request);
        request.allows_repeat = false;
        // A refusal would leave the outcome unknown.
        routing.is_awaited = false;
        let deadline = Instant::now() + ROUTING_MAX;
        // The retries wait for the end of the run: an execution that was only queued could still report that nothing ran.
        let retries = async {
            loop {
                tokio::time::sleep(RETRY_DELAY).await;
                let delivery = Delivery::new(self, &request, &target, None, origin, deadline);
                match delivery.run(&mut routing).await {
                    Err(Error::BrokeOff { .. }) if Instant::now() < deadline => {}
                    answer => return answer,
                }
            }
        };
        let timeout = wait.map_or(Duration::MAX, |wait| wait + ROUTING_MAX);
        match tokio::time::timeout(timeout, Box::pin(retries)).await {
            Ok(Ok(execution)) => Ok(execution),
            Ok(Err(error)) if error.code() == ErrorCode::OutcomeUnknown => Err(error),
            // Any other error says that the retry did nothing, but the first attempt may be committed.
            Ok(Err(_)) | Err(_) => Err(broke_off),
        }
    }
}

impl<'a> Delivery<'a> {
    fn new(
        executions: &'a Executions,
        request: &'a ExecutionRequest,
        target: &'a Target,
        wait: Option<Duration>,
        origin: Origin,
        deadline: Instant,
    ) -> Self {
        Self {
            executions,
            request,
            target,
            wait,
            origin,
            deadline,
            may_forward: !executions.runs.is_stopping(),
            lookup: OwnerLookup::Recorded,
            has_left_full_disk: false,
            retries: 0,
        }
    }

    /// Hands the run to the session's owner. Retries only after errors which prove that nothing was committed.
    async fn run(mut self, routing: &mut RoutingState) -> Result<Execution, Error> {
        let executions = self.executions;
        let started = Instant::now();
        let elapsed_before = routing.elapsed;
        loop {
            self.prepare_session().await?;
            let owner = self.find_owner().await;
            routing.elapsed = elapsed_before + started.elapsed();
            let (recipient, error) = match owner {
                Ok(owner) => match self.send(owner, *routing).await {
                    Ok(execution) => return Ok(execution),
                    Err(error) => (Some(owner), error),
                },
                Err(error) => (None, error.into()),
            };
            match self.choose_remedy(&error, recipient) {
                Remedy::Fail
                    if error.code() == ErrorCode::DiskFull
                        && recipient != Some(SessionOwner::Here) =>
                {
                    return Box::pin(self.stored_result(*routing)).await?.ok_or(error);
                }
                Remedy::Fail => return Err(error),
                Remedy::Retry => self.back_off(&error).await,
                Remedy::FollowSession => {
                    executions.sessions()?.refresh().await?;
                    // A run follows its session at once, and does not make it move a second time.
                    if routing.is_handed_over {
                        self.back_off(&error).await;
                    }
                    routing.is_handed_over = true;
                }
                Remedy::Delegate { peer } => {
                    let answer =
                        executions.run_there(peer, self.request, *routing, self.wait, true);
                    return answer.await.unwrap_or(Err(error));
                }
            }
        }
    }

    /// Answers the retry of a committed run on this node, because a low disk refuses the claim of its session.
    async fn stored_result(&self, mut routing: RoutingState) -> Result<Option<Execution>, Error> {
        let Executions { cluster, runs, .. } = self.executions;
        let sessions = self.executions.sessions()?;
        let mut request = self.request.clone();
        let (Target::Session(name), Some(key)) = (self.target, &mut request.idempotency_key) else {
            return Ok(None);
        };
        // A node with a full disk cannot catch up.
        if cluster.disk_level() != DiskLevel::Full {
            sessions.refresh().await?;
        }
        if !request.is_agent_call {
            sessions.escape_reserved_key(self.target, key).await?;
        }
        let Some(lock) = sessions.lookup_lock(name, &request.principal, key).await? else {
            return Ok(None);
        };
        routing.is_lookup_only = true;
        let lookup = runs.run_from(None, request, routing, Some(lock), None, self.wait);
        Box::pin(lookup).await.map(Some)
    }

    fn may_create_session(&self) -> bool {
        !self.request.is_agent_call && self.request.session_id.is_none()
    }

    /// A task's runner has to follow the execution, which an isolated node may be unable to do.
    fn may_delegate(&self) -> bool {
        self.origin == Origin::Client && self.request.task.is_none()
    }

    /// Checks the session's id if the request has one, and creates a missing session that starts from a template.
    async fn prepare_session(&self) -> Result<(), sessions::Error> {
        let sessions = self.executions.sessions()?;
        // An isolated node delegates the request, and the peer checks the id.
        if let (Target::Session(name), Some(id)) = (self.target, &self.request.session_id)
            && !sessions.is_isolated()
        {
            sessions.require_id(name, id).await?;
        }
        if self.may_create_session() {
            sessions
                .create_if_from_template(self.request.template_request())
                .await?;
        }
        Ok(())
    }

    /// Finds or becomes the session's owner. The wait for a draining node extends the deadline.
    async fn find_owner(&mut self) -> Result<SessionOwner, sessions::Error> {
        let Self {
            executions,
            request,
            target,
            ..
        } = *self;
        let may_create = self.may_create_session();
        match std::mem::take(&mut self.lookup) {
            OwnerLookup::AfterDrain { node } => {
                let waiting_since = Instant::now();
                let claim = executions.claim_when_released(node, request, target, may_create);
                let owner = Box::pin(claim).await;
                self.deadline += waiting_since.elapsed();
                owner
            }
            lookup => {
                let take_over = lookup == OwnerLookup::TakeOver;
                executions
                    .sessions()?
                    .owner(target, &request.principal, take_over, may_create)
                    .await
            }
        }
    }

    /// Runs the request on `owner`. If that node fails a ping, the next attempt takes the session over.
    async fn send(
        &mut self,
        owner: SessionOwner,
        routing: RoutingState,
    ) -> Result<Execution, Error> {
        let Self {
            executions,
            request,
            wait,
            ..
        } = *self;
        match owner {
            SessionOwner::Here => executions.run_here(request.clone(), routing, wait).await,
            _ if !self.may_forward => Err(Error::Draining),
            SessionOwner::There(node) => {
                let answer = executions
                    .run_there(node, request, routing, wait, false)
                    .await;
                answer.unwrap_or_else(|| {
                    self.lookup = OwnerLookup::TakeOver;
                    let node = executions.cluster.peers().name_of(node);
                    Err(Error::Unreachable { node })
                })
            }
            SessionOwner::AnyOf(architecture) => {
                Box::pin(executions.run_on(architecture, request, routing, wait)).await
            }
        }
    }

    /// Decides what follows an error, and how the next attempt finds the owner.
    fn choose_remedy(&mut self, error: &Error, recipient: Option<SessionOwner>) -> Remedy {
        let Executions { cluster, runs, .. } = self.executions;
        match error {
            _ if Instant::now() >= self.deadline => Remedy::Fail,
            Error::Unreachable { .. } => Remedy::Retry,
            Error::Session(sessions::Error::Isolated) => match cluster.connected_peer() {
                Some(peer) if self.may_delegate() => Remedy::Delegate { peer },
                _ => Remedy::Fail,
            },
            // The node registers again with its next report to the leader.
            Error::Session(sessions::Error::LeaseExpired) => Remedy::Retry,
            // The owner is isolated. It fails the next ping, and the session is claimed.
            Error::Remote {
                code: ErrorCode::NoLeader,
                ..
            } if cluster.is_connected() => Remedy::Retry,
            _ if error.code() == ErrorCode::SessionMoved => Remedy::FollowSession,
            // The owner's disk is full, so take the session over. If no node has space, the claim is refused.
            Error::Remote {
                code: ErrorCode::DiskFull,
                ..
            } if !self.has_left_full_disk && cluster.disk_level() == DiskLevel::Roomy => {
                self.has_left_full_disk = true;
                self.lookup = OwnerLookup::TakeOver;
                Remedy::Retry
            }
            Error::Remote {
                code: ErrorCode::PythonOff,
                ..
            } if !matches!(recipient, Some(SessionOwner::There(_))) => Remedy::Fail,
            // Take the session over after the owner's accepted runs, unless this node could not run it either.
            Error::Remote {
                code: ErrorCode::Draining | ErrorCode::PythonOff,
                ..
            } if !runs.stats().draining => {
                if let Some(SessionOwner::There(node)) = recipient {
                    self.lookup = OwnerLookup::AfterDrain { node };
                }
                Remedy::Retry
            }
            _ => Remedy::Fail,
        }
    }

    /// Delays the next attempt, unless it is the first retry and takes the session over.
    async fn back_off(&mut self, error: &Error) {
        tracing::debug!(%error, "retrying the routing of a session run");
        self.retries += 1;
        if self.retries > 1 || self.lookup == OwnerLookup::Recorded {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
