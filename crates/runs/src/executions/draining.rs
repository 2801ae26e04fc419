//! Lets a node that drains or stops finish the runs that it has accepted. See `DESIGN.md`.

use std::time::{Duration, Instant};

use base::clock::OFFSET_MS_MAX;
use base::erased::boxed;
use base::names::Name;
use common::caller::Caller;
use sessions::{SessionOwner, Target};
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::Executions;
use super::remote::Remote;
use crate::run::{Error, Execution, ExecutionId, ExecutionRequest, ListPage, Status};

/// Time limit for a draining node's accepted runs, as for a forwarded run that waits for the session lock.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3600);
/// Duration of one long poll for an accepted run.
const POLL_WAIT: Duration = Duration::from_secs(1);
/// Time limit for the draining node's answer, after which it is pinged.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay after a failed query or a refused claim.
const PAUSE: Duration = Duration::from_millis(100);
/// Number of executions that one query lists.
const PAGE_EXECUTIONS: usize = 1000;

impl Executions {
    /// Returns a guard that delays this node's shutdown, for a caller that follows a run on any node.
    pub fn relay_guard(&self) -> TaskTrackerToken {
        self.relays.token()
    }

    /// Waits up to `timeout` for this node's executions, and for the runs that it has forwarded. Then commits the files
    /// of background processes. Returns how many local executions had to be cancelled.
    #[boxed]
    pub async fn drained(&self, timeout: Duration) -> usize {
        self.relays.close();
        let relayed = tokio::time::timeout(timeout, self.relays.wait());
        let (cancelled, _) = tokio::join!(self.runs.drained(timeout), relayed);
        self.runs.await_background_files().await;
        cancelled
    }

    /// Claims a session even from a live node. A drained node first finishes its accepted runs.
    pub async fn take_over(
        &self,
        request: &ExecutionRequest,
        target: &Target,
        may_create: bool,
    ) -> Result<SessionOwner, sessions::Error> {
        let sessions = self.sessions()?;
        match sessions
            .owner(target, &request.principal, false, may_create)
            .await?
        {
            SessionOwner::There(node) if self.is_drained(node) => {
                self.claim_when_released(node, request, target, may_create)
                    .await
            }
            SessionOwner::There(_) => {
                sessions
                    .owner(target, &request.principal, true, may_create)
                    .await
            }
            owner => Ok(owner),
        }
    }

    /// Claims a session from `node`, which accepts no new runs, once that has no unfinished run in it. Returns the
    /// owner, which is still `node` if the drain was undone.
    pub(super) async fn claim_when_released(
        &self,
        node: u64,
        request: &ExecutionRequest,
        target: &Target,
        may_create: bool,
    ) -> Result<SessionOwner, sessions::Error> {
        let sessions = self.sessions()?;
        let owner = |take_over| sessions.owner(target, &request.principal, take_over, may_create);
        let deadline = Instant::now() + RELEASE_TIMEOUT;
        let mut was_drained = false;
        while Instant::now() < deadline {
            was_drained |= self.is_drained(node);
            let is_released = match self.await_accepted_run(node, request).await {
                Ok(was_busy) => !was_busy,
                Err(_) => {
                    tokio::time::sleep(PAUSE).await;
                    !self.answers_ping(node).await
                }
            };
            // Another waiting run may have claimed the session, which must not be taken from that node.
            if is_released {
                sessions.refresh().await?;
            }
            let current = owner(false).await?;
            if current != SessionOwner::There(node) || (was_drained && !self.is_drained(node)) {
                return Ok(current);
            }
            if is_released {
                let claimed = owner(true).await?;
                if claimed != current {
                    return Ok(claimed);
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
        let name = self.cluster.peers().name_of(node);
        let reason =
            format!("{name} is draining, and has not finished the session's earlier runs").into();
        Err(sessions::Error::Unavailable { reason })
    }

    fn is_drained(&self, node: u64) -> bool {
        self.cluster
            .state()
            .known_node(node)
            .is_some_and(|record| record.draining)
    }

    /// Waits briefly for an unfinished run of the request's session on `node`. Returns whether there was one.
    async fn await_accepted_run(
        &self,
        node: u64,
        request: &ExecutionRequest,
    ) -> Result<bool, Error> {
        let caller = Caller::anonymous_admin().with_timeout(ANSWER_TIMEOUT);
        // In this order, a run that starts between the two queries is still found.
        for status in [Status::Queued, Status::Running] {
            if let Some(id) = self.newest_run(node, &caller, request, status).await? {
                Remote::to(&self.cluster, node)?
                    .get(&caller, &id, POLL_WAIT)
                    .await?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn newest_run(
        &self,
        node: u64,
        caller: &Caller,
        request: &ExecutionRequest,
        status: Status,
    ) -> Result<Option<ExecutionId>, Error> {
        let mut after = None;
        loop {
            let page = ListPage {
                after,
                limit: PAGE_EXECUTIONS,
                status: Some(status),
                owner: None,
            };
            let list = Remote::to(&self.cluster, node)?.list(caller, page).await?;
            for execution in &list.executions {
                if self.may_share_session(node, execution, request).await? {
                    return Ok(Some(execution.id));
                }
            }
            if list.next.is_none() {
                return Ok(None);
            }
            after = list.next;
        }
    }

    /// An execution knows its session only by name. If `node` has no session of that name any more, it may have been
    /// renamed or transferred to the one that the request names.
    async fn may_share_session(
        &self,
        node: u64,
        execution: &Execution,
        request: &ExecutionRequest,
    ) -> Result<bool, sessions::Error> {
        let owner = &execution.request.owner;
        let Some(name) = execution.request.session.as_deref() else {
            return Ok(false);
        };
        if *owner == request.owner
            && request.target.as_ref().and_then(Target::session) == Some(name)
        {
            return Ok(true);
        }
        let name = Name::new(owner.record(), name);
        let current = self.cluster.state().session_by_name(&name).await?;
        Ok(current.is_none_or(|session| {
            session.owner_node != node
                || session.created_ms > execution.created_at_ms + OFFSET_MS_MAX
        }))
    }
}
