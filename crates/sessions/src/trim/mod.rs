//! Enforces the history limit on the leader. See `history_packs/DESIGN.md`.

mod ancestors;
mod descendants;
mod detach;
mod plan;
mod selection;
mod survey;
mod template_guard;

use std::sync::Weak;
use std::time::{Duration, Instant};

use base::erased::boxed;
use base::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::{SessionRecord, TrimHistory};
use cluster::state::PACKS_MAX;
use common::config::HistoryConfig;
use common::util::clock::now_ms;
use storage::BlobId;
use stored_data::proposal::Proposal;
use supervisor::RunLimits;

pub use self::ancestors::Ancestors;
use self::plan::TrimPlan;
use self::selection::{Checkpoint, Selection};
use self::survey::{Candidate, Survey};
use self::template_guard::TemplateGuard;
use super::{CLAIM_TIMEOUT, Error, Inner, Sessions};

/// Trims the histories periodically, if they have a limit.
pub(super) async fn run(
    sessions: Weak<Inner>,
    config: HistoryConfig,
    heap_ttl: Duration,
    limits: RunLimits,
) {
    let Some(interval) = config.trim_interval() else {
        return;
    };
    // Trimmed runs remain for half an interval, for readers that are in progress. With the whole retention period of
    // unreferenced heaps, a session would accumulate an image for every trim.
    let backdated_ms = heap_ttl.saturating_sub(interval / 2).as_millis() as u64;
    let mut checkpoint = None;
    loop {
        tokio::time::sleep(interval).await;
        let Some(inner) = sessions.upgrade() else {
            return;
        };
        if !inner.cluster.leads() {
            checkpoint = None;
            continue;
        }
        let sessions = Sessions { inner };
        match sessions
            .trim_all(config, checkpoint.clone(), backdated_ms, limits)
            .await
        {
            Ok(next) => checkpoint = next,
            Err(error) => tracing::warn!(%error, "cannot enforce the history limit; will retry"),
        }
    }
}

impl Sessions {
    /// Trims the histories that can have outgrown the limit since `previous`. Returns `None` if the leadership ends.
    #[boxed]
    async fn trim_all(
        &self,
        config: HistoryConfig,
        previous: Option<Checkpoint>,
        backdated_ms: u64,
        limits: RunLimits,
    ) -> Result<Option<Checkpoint>, Error> {
        let cluster = &self.inner.cluster;
        let now_ms = cluster.expiry_time_ms();
        let state = cluster.linearizable(Instant::now() + CLAIM_TIMEOUT).await?;
        let mut templates = TemplateGuard::new(state);
        let mut survey = Survey::new(state, config, now_ms);
        let interval = config.trim_interval().unwrap_or_default();
        let mut selection = Selection::new(state, previous, now_ms, survey.since_ms(), interval);
        let mut surveyed = 0_u64;
        while let Some(session) = Box::pin(selection.next()).await? {
            if !cluster.leads() {
                return Ok(None);
            }
            surveyed += 1;
            let Some(mut candidate) = survey.candidate(session).await? else {
                continue;
            };
            let trim = self.trim(
                &mut survey,
                &mut candidate,
                &mut templates,
                backdated_ms,
                limits,
            );
            let is_settled = Box::pin(trim).await.unwrap_or_else(|error| {
                log_failure(&candidate.session, &error);
                false
            });
            if !is_settled || candidate.is_held_back {
                selection.retry(candidate.session.id);
            }
        }
        tracing::debug!(sessions = surveyed, "surveyed the histories");
        Ok(Some(selection.finish()))
    }

    /// Returns false if a concurrent change has prevented the trim.
    async fn trim(
        &self,
        survey: &mut Survey<'_>,
        candidate: &mut Candidate,
        templates: &mut TemplateGuard<'_>,
        backdated_ms: u64,
        limits: RunLimits,
    ) -> Result<bool, Error> {
        let cluster = &self.inner.cluster;
        let Some(plan) = Box::pin(TrimPlan::of(survey, candidate)).await? else {
            return Ok(true);
        };
        let session = Name::from_stored(&plan.session.name).display_with_owner();
        let first = plan.first;
        let command = self.prepare_trim(plan, backdated_ms, limits).await?;
        if !cluster.leads() || templates.needs(first).await? {
            return Ok(false);
        }
        let deadline = Instant::now() + CLAIM_TIMEOUT;
        let proposal = Proposal::internal(cluster, Kind::TrimHistory(command), deadline);
        let result = proposal.applied_locally().send().await?.result;
        match &result {
            Ok(_) => tracing::debug!(session, "trimmed a session's history"),
            Err(refused) => tracing::debug!(session, ?refused, "a session changed before its trim"),
        }
        Ok(result.is_ok())
    }

    /// Makes the plan's first commit, and all keys and tasks, independent of the runs that it removes.
    #[boxed]
    async fn prepare_trim(
        &self,
        mut plan: TrimPlan<'_>,
        backdated_ms: u64,
        limits: RunLimits,
    ) -> Result<TrimHistory, Error> {
        if !plan.packs.is_empty() {
            match self.used_packs(plan.first, limits).await {
                Ok(Some(used)) => plan.packs.retain(|pack| {
                    BlobId::try_from(&pack[..]).is_ok_and(|pack| used.contains(&pack))
                }),
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(heap = %plan.first, %error, "cannot find a heap's unused files; the next trim will retry")
                }
            }
        }
        if plan.packs.len() > PACKS_MAX {
            let reason = format!("the session uses more than {PACKS_MAX} file blobs").into();
            return Err(Error::Unavailable { reason });
        }
        Box::pin(self.inner.ensure_image(plan.first)).await?;
        let released_ms = || now_ms().saturating_sub(backdated_ms);
        self.inner.detach_runs(&plan, released_ms()).await?;
        Ok(TrimHistory {
            session_id: plan.session.id.clone(),
            fence: self.fence_for_trim(plan.session).await?,
            heap_id: plan.first.0.to_vec(),
            packs: plan.packs.into_iter().collect(),
            contributors: (!plan.contributors.is_empty()).then_some(plan.contributors),
            released_ms: released_ms(),
        })
    }

    /// The end of each durable program changes its session's fence. Only a reset should cancel a trim, or a busy session
    /// would never be trimmed.
    async fn fence_for_trim(&self, surveyed: &SessionRecord) -> Result<u64, Error> {
        let current = self.inner.cluster.state().session(&surveyed.id).await?;
        Ok(current
            .filter(|current| current.reset_ms == surveyed.reset_ms)
            .map_or(surveyed.fence, |current| current.fence))
    }
}

fn log_failure(session: &SessionRecord, error: &Error) {
    let session = Name::from_stored(&session.name).display_with_owner();
    tracing::warn!(session, %error, "cannot trim a session's history");
}
