//! Decides whether a session is due to leave its engine, and delivers the notice that a move leaves for the next run.

use std::time::Instant;

use base::erased::boxed;
use cluster::proto::command::Kind as Command;
use cluster::proto::{ClearMoveNotice, DeferralKind, MovePolicy, SessionRecord};
use common::util::clock::now_ms;
use stored_data::proposal::Proposal;

use super::{Kind, SessionLock};
use crate::{CLAIM_TIMEOUT, Error, SessionId, Sessions};

/// What causes a session's move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveTrigger {
    /// A run, which waits for the move.
    Use,
    /// The background sweep.
    Sweep,
}

/// The warning that a move has left for a session's next run.
pub struct MoveNotice {
    /// The warning.
    pub text: String,
    sessions: Sessions,
    delivery: ClearMoveNotice,
}

impl MoveNotice {
    /// Records that a reply has the warning. After a failure, the next reply has it too.
    #[boxed]
    pub async fn confirm(self) {
        let cluster = &self.sessions.inner.cluster;
        let command = Command::ClearMoveNotice(self.delivery);
        let proposal = Proposal::internal(cluster, command, Instant::now() + CLAIM_TIMEOUT);
        if let Err(error) = proposal.applied_locally().send().await {
            tracing::debug!(%error, "the notice of a move will be repeated");
        }
    }
}

impl Sessions {
    /// The policy of a session's engine, if this node's engine is a destination for its sessions.
    fn move_policy(&self, session: &SessionRecord) -> Option<(MovePolicy, bool)> {
        let engines = self.inner.cluster.state().known_engines();
        let engine = engines.get(&session.engine_id)?;
        let policy = engine.active_move_policy()?;
        let own = engines.get(&self.inner.engines.own().id().0);
        own.is_none_or(|own| own.move_policy.is_none())
            .then_some((policy, engine.suspended))
    }

    /// Returns the policy under which this node should try to move a session now.
    pub fn due_move(&self, session: &SessionRecord, trigger: MoveTrigger) -> Option<MovePolicy> {
        let (policy, is_suspended) = self.move_policy(session)?;
        let is_deferred = match session.deferral_under(&policy) {
            None => false,
            Some(DeferralKind::Undone) => true,
            Some(DeferralKind::Slow) => trigger == MoveTrigger::Use,
            Some(DeferralKind::Suspended) => is_suspended,
            Some(DeferralKind::Failed | DeferralKind::Unspecified) => session
                .move_deferral
                .is_some_and(|deferral| now_ms() < deferral.retry_ms),
        };
        let is_free = session.agent.is_empty() && session.waiting_tasks.is_empty();
        (is_free && !is_deferred).then_some(policy)
    }

    /// Reads the notice that no reply has delivered yet.
    pub async fn move_notice(&self, id: SessionId) -> Result<Option<MoveNotice>, Error> {
        let session = self.inner.cluster.state().session(&id.0).await?;
        let session = session.filter(|session| !session.move_notice.is_empty());
        Ok(session.map(|session| MoveNotice {
            text: session.move_notice,
            sessions: self.clone(),
            delivery: ClearMoveNotice {
                session_id: session.id,
                if_reset_ms: session.reset_ms,
            },
        }))
    }

    /// Ignores deferrals and tasks, which may end while the run waits.
    pub(super) fn concerns_move(&self, session: &SessionRecord) -> bool {
        !session.move_notice.is_empty() || self.move_policy(session).is_some()
    }
}

impl SessionLock {
    /// Returns the run's session, if that may have to move first or may have a notice.
    pub fn moving_session(&self) -> Option<SessionId> {
        match self.kind {
            Kind::Session {
                id, concerns_move, ..
            } => concerns_move.then_some(id),
            Kind::Heap(_) | Kind::Private(_) => None,
        }
    }
}
