//! Starts a run on this node, or hands it over to a less loaded one before any of its code has run.

use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use cluster::proto::RunOffer;
use common::config::Config;
use common::error_code::ErrorCode;
use sessions::{Scope, SessionLock};

use super::Executions;
use super::placement::{Placement, Reason};
use crate::metrics;
use crate::readiness::Readiness;
use crate::run::{
    Destination, Error, Execution, ExecutionRequest, ExpectedRun, Key, RoutingState, TemplateStart,
};

impl Executions {
    /// Lets this node exchange runs with its peers, unless `[placement]` disables that.
    #[must_use]
    pub fn with_placement(mut self, config: &Arc<Config>, ready: &Readiness) -> Self {
        if config.placement.is_enabled() && self.cluster.local_address().is_some() {
            self.placement = Some(Placement::start(
                Arc::clone(config),
                self.cluster.clone(),
                self.runs.clone(),
                ready.clone(),
            ));
        }
        self
    }

    /// Returns whether this node takes a run that a peer offers.
    #[boxed]
    pub async fn accept_offer(&self, offer: RunOffer) -> bool {
        if let Some(sessions) = &self.sessions
            && !offer.engine_id.is_empty()
            && !sessions.can_run_engine(&offer.engine_id).await
        {
            return false;
        }
        self.placement
            .as_ref()
            .is_some_and(|placement| placement.accept(&offer))
    }

    /// Returns `None` for a request that must not be handed over. The leader places tasks.
    pub(super) fn placement_for(
        &self,
        request: &ExecutionRequest,
        routing: RoutingState,
    ) -> Option<&Placement> {
        let may_leave =
            routing.allows_handover() && request.task.is_none() && request.replay_journal.is_none();
        self.placement
            .as_deref()
            .filter(|placement| may_leave && placement.has_peers())
    }

    /// Counts a run that stays on this node as load until its admission.
    fn expect_here(
        &self,
        request: &ExecutionRequest,
        routing: RoutingState,
    ) -> Option<ExpectedRun> {
        let placement = self.placement.as_ref()?;
        if routing.is_handed_over {
            placement.take_reservation()
        } else {
            placement
                .has_peers()
                .then(|| self.runs.expect_run(&request.owner))
        }
    }

    /// Runs a request in a session of this node. If the session moves instead, the run fails with `session_moved`, and
    /// the node that received the request routes it again.
    pub(super) async fn run_or_move(
        &self,
        request: ExecutionRequest,
        routing: RoutingState,
        mut lock: SessionLock,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let mut expected = self
            .expect_here(&request, routing)
            .filter(|_| !lock.is_waiting());
        while let Some(placement) = self.placement_for(&request, routing)
            && let Some(reason) = expected
                .as_ref()
                .and_then(|run| placement.reason_to_move(run, lock.is_warm()))
            && let Some(run) = expected.take()
        {
            lock = Box::pin(self.move_session(placement, reason, run, &request, lock)).await?;
            expected = self.expect_here(&request, routing);
            // Other runs may have filled the queue during the search. Peers that declined may now accept.
            if reason.is_queue_full() || !expected.as_ref().is_some_and(|run| run.is_queue_full) {
                break;
            }
        }
        self.runs
            .run_from(None, request, routing, Some(lock), expected, wait)
            .await
    }

    /// Returns the lock if the session stays, and `Moved` if the run must be routed again.
    async fn move_session(
        &self,
        placement: &Placement,
        reason: Reason,
        run: ExpectedRun,
        request: &ExecutionRequest,
        lock: SessionLock,
    ) -> Result<SessionLock, sessions::Error> {
        let Scope::Session(id) = lock.scope() else {
            return Ok(lock);
        };
        let is_retry =
            Key::of(request, Some(lock.scope())).is_some_and(|key| self.runs.has_key(&key));
        if is_retry || self.runs.is_pinned(&id) {
            return Ok(lock);
        }
        let Some(closure) = lock.close_queue() else {
            return Ok(lock);
        };
        let Some(record) = self.cluster.state().session(&id.0).await? else {
            return Ok(lock);
        };
        let destination = placement
            .find_destination(reason, run, &request.owner, record.engine_id)
            .await;
        // A durable program may have started a server in the meantime.
        let Some(Destination {
            node, incarnation, ..
        }) = destination.filter(|_| !self.runs.is_pinned(&id))
        else {
            return Ok(lock);
        };
        if lock
            .transfer(closure, request.owner.clone(), node, incarnation)
            .await
        {
            metrics::run_handed_over(reason.as_str());
        }
        Err(sessions::Error::Moved)
    }

    /// Runs a request that has no session. It goes to a peer if the queue is full, or if its idempotency key did.
    pub(super) async fn run_or_forward(
        &self,
        template: Option<TemplateStart>,
        request: ExecutionRequest,
        mut routing: RoutingState,
        lock: Option<SessionLock>,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let scope = lock.as_ref().map(SessionLock::scope);
        if let Some(execution) = self
            .answer_retry(&request, &mut routing, scope, wait)
            .await?
        {
            return Ok(execution);
        }
        let key = Key::of(&request, scope).filter(|_| !routing.is_handed_over);
        let key = key.as_ref();
        let mut expected = self.expect_here(&request, routing);
        let mut destination = key.and_then(|key| self.runs.follow_redirect(key));
        if destination.is_none()
            && let Some(placement) = self.placement_for(&request, routing)
            && let Some(run) = expected.take_if(|run| run.is_queue_full)
            && !key.is_some_and(|key| self.runs.has_key(key))
        {
            self.runs.check(&request)?;
            let reason = Reason::QueueFull { is_warm: false };
            let found =
                Box::pin(placement.find_destination(reason, run, &request.owner, Vec::new())).await;
            destination = match (key, found) {
                (Some(key), Some(found)) => self.runs.redirect(key, found),
                (Some(key), None) => self.runs.follow_redirect(key),
                (None, found) => found,
            };
            if found.is_some() && destination == found {
                metrics::run_handed_over(reason.as_str());
            }
        }
        if let Some(destination) = destination {
            drop(expected.take());
            if let Some(answer) =
                Box::pin(self.forward(destination, key, &request, &mut routing, wait)).await
            {
                return answer;
            }
        }
        self.runs
            .run_from(template, request, routing, lock, expected, wait)
            .await
    }

    /// Sends a run without a session to its destination. Returns `None` if it may run on this node instead.
    async fn forward(
        &self,
        destination: Destination,
        key: Option<&Key>,
        request: &ExecutionRequest,
        routing: &mut RoutingState,
        wait: Option<Duration>,
    ) -> Option<Result<Execution, Error>> {
        let node = self.cluster.peers().name_of(destination.node);
        let record = self.cluster.state().known_node(destination.node);
        if !record
            .is_some_and(|record| record.alive && record.incarnation == destination.incarnation)
        {
            // If the lost run had external effects, its marker says so.
            self.runs.remove_redirect(key?);
            return None;
        }
        routing.requires_marker = true;
        let handed_over = RoutingState {
            is_handed_over: true,
            ..*routing
        };
        let answer = self
            .run_there(destination.node, request, handed_over, wait, true)
            .await;
        let answer = answer.unwrap_or(Err(Error::Unreachable { node }));
        let is_refused = matches!(
            answer,
            Err(Error::Unreachable { .. }
                | Error::Remote {
                    code: ErrorCode::QueueFull | ErrorCode::Draining,
                    ..
                })
        );
        if is_refused && key.is_none_or(|key| self.runs.withdraw_redirect(key)) {
            return None;
        }
        // Callers read the new heap from this node's state.
        if answer.is_ok()
            && request.target.is_some()
            && let Some(sessions) = &self.sessions
            && let Err(error) = sessions.refresh().await
        {
            tracing::debug!(%error, "cannot catch up with the commit of a forwarded run");
        }
        Some(answer)
    }
}
