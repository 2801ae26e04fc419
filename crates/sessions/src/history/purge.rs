//! Purges an owner's deleted data: gives up its undo, and frees its quota and its disk space at once.

use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::proto::PurgeHeaps;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::state::{PURGED_MAX, PurgeScope};
use common::caller::Caller;
use stored_data::proposal::{Proposal, prepare_deletion};

use crate::ownership::check_name;
use crate::{Error, Sessions};

/// Time limit for each step of a purge.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);

/// The result of a purge.
#[derive(Clone, Copy, Debug, Default)]
pub struct PurgeReport {
    /// The number of sessions whose reflog entries were deleted.
    pub sessions: u64,
    /// The number of deleted heaps.
    pub heaps: u64,
    /// The bytes that no longer count towards the owner's quota.
    pub freed_bytes: u64,
    /// The number of those sessions' former heads that something else still needs.
    pub retained_heaps: u64,
}

impl Sessions {
    /// Purges the deleted sessions that had the name `session`, or else everything that the caller's owner has deleted.
    /// See [`PurgeScope`] for `includes_unreferenced`.
    ///
    /// # Errors
    /// Fails if the session is not deleted, a member is too old, or a write fails. A retry continues the purge.
    #[boxed]
    pub async fn purge(
        &self,
        caller: &Caller,
        session: Option<&str>,
        includes_unreferenced: bool,
    ) -> Result<PurgeReport, Error> {
        prepare_deletion(&self.inner.cluster).await;
        if let Some(name) = session {
            check_name(name)?;
        }
        let session = session.map(|name| caller.name(name));
        let permit = self
            .inner
            .purges
            .acquire_within(&caller.owner, STEP_TIMEOUT)
            .await;
        let _permit = permit.ok_or_else(|| Error::Unavailable {
            reason: "another purge is in progress".into(),
        })?;
        let state = self.inner.cluster.linearizable(caller.deadline()).await?;
        let scope = PurgeScope {
            owner: caller.owner.record().to_owned(),
            session: session.clone(),
            includes_unreferenced,
        };
        let plan = state.plan_purge(scope).await?;
        if let Some(name) = &session
            && plan.sessions.is_empty()
            && !includes_unreferenced
            && state.session_by_name(name).await?.is_some()
        {
            return Err(Error::NotDeleted);
        }
        let mut report = PurgeReport {
            sessions: plan.sessions.len() as u64,
            ..PurgeReport::default()
        };
        for heaps in plan.heaps.chunks(PURGED_MAX) {
            let command = PurgeHeaps {
                heaps: heaps.to_vec(),
                reflog: Vec::new(),
            };
            self.purge_batch(caller, command, &mut report).await?;
        }
        // The reflog is deleted last, because a retry finds the sessions through it.
        for entries in plan.reflog.chunks(PURGED_MAX) {
            let command = PurgeHeaps {
                heaps: Vec::new(),
                reflog: entries.to_vec(),
            };
            self.purge_batch(caller, command, &mut report).await?;
        }
        for head in &plan.heads {
            report.retained_heaps += u64::from(state.commit(head).await?.is_some());
        }
        self.inner
            .blobs
            .discard_garbage(&caller.owner, 0, Instant::now() + STEP_TIMEOUT)
            .await;
        Ok(report)
    }

    async fn purge_batch(
        &self,
        caller: &Caller,
        command: PurgeHeaps,
        report: &mut PurgeReport,
    ) -> Result<(), Error> {
        let command = Kind::PurgeHeaps(command);
        let deadline = Instant::now() + STEP_TIMEOUT;
        let outcome = Proposal::new(&self.inner.cluster, command, caller.writer(), deadline)
            .applied_locally()
            .commit(|refused| Error::refused(refused, ""))
            .await?;
        if let Outcome::HeapsPurged(purged) = outcome {
            report.heaps += purged.heaps;
            report.freed_bytes += purged.freed_bytes;
        }
        Ok(())
    }
}
