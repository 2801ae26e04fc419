//! Transfers a session from its owner to another node, between two runs.

use std::sync::Arc;
use std::time::Instant;

use base::erased::TrackerExt as _;
use base::names::Writer;
use cluster::proto::reply::Outcome;
use cluster::proto::{ClaimSession, command};
use common::caller::Owner;
use stored_data::proposal::Proposal;
use supervisor::EngineId;

use super::{Kind, SessionLock};
use crate::warm::QueueClosure;
use crate::{CLAIM_TIMEOUT, Error, Sessions};

impl SessionLock {
    /// Whether an earlier run of the session has the lock.
    pub fn is_waiting(&self) -> bool {
        matches!(&self.kind, Kind::Session { slot, .. } if slot.held().is_none())
    }

    /// The number of the session's runs that preceded this one when it was queued.
    pub fn runs_ahead(&self) -> usize {
        match &self.kind {
            Kind::Session { slot, .. } => slot.runs_ahead,
            Kind::Heap(_) | Kind::Private(_) => 0,
        }
    }

    /// Whether the lock is held and its session has a warm process.
    pub fn is_warm(&self) -> bool {
        matches!(&self.kind, Kind::Session { slot, .. } if slot.held().is_some_and(|state| state.process.is_some()))
    }

    /// Makes later runs fail with [`Error::Moved`] until the guard is dropped, so that they are routed again. Returns
    /// `None` if another run is already in the session's queue.
    pub fn close_queue(&self) -> Option<QueueClosure> {
        match &self.kind {
            Kind::Session { slot, .. } => self.sessions.inner.warm.close_queue(slot),
            Kind::Heap(_) | Kind::Private(_) => None,
        }
    }

    /// Claims the session for an incarnation of another node. Returns whether that node is known to own it now.
    pub async fn transfer(
        self,
        closure: QueueClosure,
        owner: Owner,
        node: u64,
        incarnation: u64,
    ) -> bool {
        let inner = Arc::clone(&self.sessions.inner);
        // The queue must stay closed even if the caller disconnects, or the next run could start and lose its fence.
        let transfer = inner.tasks.spawn_boxed(async move {
            let claimed = self.claim_for(&owner, node, incarnation).await;
            drop(closure);
            claimed.unwrap_or_else(|error| {
                tracing::debug!(node, %error, "cannot transfer a session");
                false
            })
        });
        transfer.await.unwrap_or(false)
    }

    async fn claim_for(
        mut self,
        owner: &Owner,
        node: u64,
        incarnation: u64,
    ) -> Result<bool, Error> {
        let Kind::Session { id, slot, .. } = &mut self.kind else {
            return Ok(false);
        };
        let inner = &self.sessions.inner;
        let record = inner.cluster.state().session(&id.0).await?;
        let Some(record) = record.filter(|record| inner.is_own(record)) else {
            return Ok(false);
        };
        let claim = command::Kind::ClaimSession(ClaimSession {
            name: record.name,
            node,
            incarnation,
            engine_id: record.engine_id,
            // Without an id, the claim cannot create a session that has just been deleted.
            session_id: Vec::new(),
            // This node waives the protection of its own claim.
            lapsed_fence: record.fence,
        });
        let writer = Writer {
            principal: &record.principal,
            owner: owner.record(),
        };
        let proposal = Proposal::new(
            &inner.cluster,
            claim,
            writer,
            Instant::now() + CLAIM_TIMEOUT,
        );
        let committed = proposal.unless_isolated().send().await?;
        inner.applied(committed.index).await?;
        let is_claimed = matches!(committed.result, Ok(Outcome::SessionClaimed(_)));
        if is_claimed && let Some(process) = slot.state().await.process.take() {
            inner.tasks.spawn_boxed(process.into_session().close());
        }
        Ok(is_claimed)
    }
}

impl Sessions {
    /// Whether this node can run sessions of an engine. It fetches and starts the engine if necessary.
    pub async fn can_run_engine(&self, engine: &[u8]) -> bool {
        match engine.try_into() {
            Ok(id) => self.inner.engines.workers(EngineId(id)).await.is_ok(),
            Err(_) => false,
        }
    }
}
