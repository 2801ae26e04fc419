//! Enforces the history limit on the leader. See `history_packs/DESIGN.md`.

mod ancestors;
mod detach;
mod plan;
mod survey;
mod template_guard;

use std::collections::HashSet;
use std::sync::Weak;
use std::time::{Duration, Instant};

use base::erased::boxed;
use base::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::{KeyedResponse, SessionRecord, TrimHistory};
use cluster::state::{Feature, PACKS_MAX};
use common::config::HistoryConfig;
use common::util::clock::now_ms;
use storage::BlobId;
use stored_data::proposal::Proposal;
use supervisor::RunLimits;

pub use self::ancestors::Ancestors;
use self::plan::TrimPlan;
use self::survey::Survey;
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
    loop {
        tokio::time::sleep(interval).await;
        let Some(inner) = sessions.upgrade() else {
            return;
        };
        if inner.cluster.leads()
            && inner
                .cluster
                .state()
                .all_members_support(Feature::HistoryPacks)
            && let Err(error) = (Sessions { inner })
                .trim_all(config, backdated_ms, limits)
                .await
        {
            tracing::warn!(%error, "cannot enforce the history limit; will retry");
        }
    }
}

impl Sessions {
    #[boxed]
    async fn trim_all(
        &self,
        config: HistoryConfig,
        backdated_ms: u64,
        limits: RunLimits,
    ) -> Result<(), Error> {
        let cluster = &self.inner.cluster;
        let state = cluster.linearizable(Instant::now() + CLAIM_TIMEOUT).await?;
        let mut templates = TemplateGuard::new(state);
        let survey = Box::pin(Survey::take(state, config, cluster.expiry_time_ms())).await?;
        let mut plans = Vec::new();
        for candidate in &survey.candidates {
            match TrimPlan::of(&survey, candidate).await {
                Ok(plan) => plans.extend(plan),
                Err(error) => log_failure(&candidate.session, &error),
            }
        }
        let keyed_heaps: HashSet<_> = plans
            .iter()
            .flat_map(|plan| &plan.keyed_heaps)
            .cloned()
            .collect();
        let keys = if keyed_heaps.is_empty() {
            Vec::new()
        } else {
            state.keys_of_heaps(keyed_heaps).await?
        };
        for plan in plans {
            let session = plan.session;
            let first = plan.first;
            let command = match self.prepare_trim(plan, &keys, backdated_ms, limits).await {
                Ok(command) => command,
                Err(error) => {
                    log_failure(session, &error);
                    continue;
                }
            };
            if !cluster.leads() {
                break;
            }
            if templates.needs(first).await? {
                continue;
            }
            let session = Name::from_stored(&session.name).display_with_owner();
            let proposal = Proposal::internal(
                cluster,
                Kind::TrimHistory(command),
                Instant::now() + CLAIM_TIMEOUT,
            );
            match proposal.applied_locally().send().await?.result {
                Ok(_) => tracing::debug!(session, "trimmed a session's history"),
                Err(refused) => {
                    tracing::debug!(session, ?refused, "a session changed before its trim")
                }
            }
        }
        Ok(())
    }

    /// Makes the plan's first commit, and all keys and tasks, independent of the runs that it removes.
    #[boxed]
    async fn prepare_trim(
        &self,
        mut plan: TrimPlan<'_>,
        keys: &[KeyedResponse],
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
        self.inner.detach_runs(&plan, keys, released_ms()).await?;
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
