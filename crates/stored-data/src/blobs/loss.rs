//! Decides which blobs are lost: those that every member has answered that it lacks, and those that no responding
//! member has and an operator has declared lost.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::membership::BlobCensus;
use cluster::proto::command::Kind;
use cluster::proto::{BlobRecord, EngineState, Refused, SetSetting};
use storage::BlobId;
use tokio::sync::watch;

use super::inventory::{Condition, Finding, PendingBlob};
use super::{AffectedSessions, Blobs, Error, Voters};
use crate::proposal::Proposal;

/// A declaration is a cluster setting whose name is this prefix and the blob's id.
const DECLARATION_PREFIX: &str = "blob.lost.";
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(5);
/// Each pending blob delays all retries by this much, which bounds the rate of retries.
const RETRY_DELAY_PER_BLOB: Duration = Duration::from_millis(2);

impl Blobs {
    /// Whether this node has found a blob to be lost.
    pub fn is_lost(&self, hash: &[u8]) -> bool {
        self.has_condition(hash, Condition::Lost)
    }

    /// Whether this node has found that a blob is lost, or only in a storage class that does not allow reads.
    pub(crate) fn needs_replacement(&self, hash: &[u8]) -> bool {
        self.is_lost(hash) || self.has_condition(hash, Condition::Cold)
    }

    fn has_condition(&self, hash: &[u8], condition: Condition) -> bool {
        let state = self.0.inventory.lock();
        let blob = BlobId::try_from(hash)
            .ok()
            .and_then(|id| state.pending.get(&id));
        blob.is_some_and(|blob| blob.condition() == condition)
    }

    /// Subscribes to the blobs that this node has found to be lost. A blob that is found to be cold notifies too.
    pub(crate) fn watch_lost(&self) -> watch::Receiver<BTreeSet<BlobId>> {
        self.0.lost.subscribe()
    }

    /// Whether anything usable refers to a blob. A retired engine keeps its references, but never runs again.
    pub(crate) async fn is_needed(&self, record: &BlobRecord) -> Result<bool, Error> {
        let engines = self.0.cluster.state().engines().await?.rows;
        let retired = engines.iter().filter(|engine| {
            engine.state() == EngineState::Retired
                && (engine.worker_blob == record.hash || engine.base_image_blob == record.hash)
        });
        Ok(record.references > retired.count() as u64)
    }

    /// Whether the members that do not answer are known or declared to lack a blob.
    pub(super) async fn is_presumed_lost(&self, id: BlobId) -> Result<bool, Error> {
        let name = format!("{DECLARATION_PREFIX}{id}");
        Ok(self.is_lost(&id.0) || self.0.cluster.state().setting(&name).await?.is_some())
    }

    /// Records that the members which do not answer lack these blobs too. A declaration ends when a copy turns up.
    ///
    /// # Errors
    /// Fails if a blob is unknown or a copy of it is available, or if the cluster cannot be written.
    #[boxed]
    pub async fn declare_lost(&self, ids: Vec<BlobId>) -> Result<(), Error> {
        let state = self
            .0
            .cluster
            .linearizable(Instant::now() + CLUSTER_TIMEOUT)
            .await?;
        let censuses = self.census(&ids).await;
        for (&id, census) in ids.iter().zip(censuses) {
            let record = state.blob(&id.0).await?.ok_or(Error::Unrecorded { id })?;
            let may_exist = record.in_bucket || !census.holders.is_empty();
            if may_exist && self.get(id).await.is_ok() {
                return Err(Error::Available { id });
            }
        }
        for id in ids {
            self.write_declaration(id, "declared").await?;
            tracing::warn!(blob = %id, "an operator declared a blob lost");
            self.0.inventory.suspect(id);
        }
        Ok(())
    }

    /// Deletes the declarations of blobs that have turned up on this node or were collected. A page of settings may be
    /// full of blobs that are still lost, so those of the last repair pass are looked up too.
    pub(super) async fn withdraw_declarations(&self, repaired: &[BlobId]) -> Result<(), Error> {
        let state = self.0.cluster.state();
        let page = state.settings().await?;
        let names = page.rows.iter().map(|setting| &setting.name);
        let mut declared: BTreeSet<BlobId> = names
            .filter_map(|name| name.strip_prefix(DECLARATION_PREFIX)?.parse().ok())
            .collect();
        if page.more {
            for id in repaired {
                let name = format!("{DECLARATION_PREFIX}{id}");
                declared.extend(state.setting(&name).await?.map(|_| *id));
            }
        }
        for id in declared {
            if state.blob(&id.0).await?.is_none() || matches!(self.get_here(id).await, Ok(Some(_)))
            {
                self.write_declaration(id, "").await?;
            }
        }
        Ok(())
    }

    async fn write_declaration(&self, id: BlobId, value: &str) -> Result<(), Error> {
        let setting = SetSetting {
            name: format!("{DECLARATION_PREFIX}{id}"),
            value: value.to_owned(),
        };
        Proposal::internal(
            &self.0.cluster,
            Kind::SetSetting(setting),
            Instant::now() + CLUSTER_TIMEOUT,
        )
        .applied_locally()
        .commit(|refused: &Refused| Error::Refused {
            reason: refused.reason,
        })
        .await?;
        Ok(())
    }

    /// Stores a finding for each of these blobs that is still pending.
    pub(super) async fn classify(&self, ids: &[BlobId]) -> Result<(), Error> {
        let inventory = &self.0.inventory;
        let mut ids = ids.to_vec();
        ids.retain(|id| inventory.lock().pending.contains_key(id));
        if ids.is_empty() {
            return Ok(());
        }
        let censuses = self.census(&ids).await;
        // A node that lags would take a collected blob for a lost one.
        let is_current = self.catch_up(CLUSTER_TIMEOUT).await;
        for (id, mut census) in ids.into_iter().zip(censuses) {
            let condition = self.condition(id, &census, is_current).await?;
            if matches!(condition, Condition::Lost | Condition::Unneeded) {
                census = BlobCensus::default();
            }
            let mut state = inventory.lock();
            let delay =
                RETRY_DELAY_PER_BLOB * u32::try_from(state.pending.len()).unwrap_or(u32::MAX);
            let Some(blob) = state.pending.get_mut(&id) else {
                continue;
            };
            if condition == Condition::Lost && blob.condition() != condition {
                tracing::error!(blob = %id, "a blob is lost; `admin blobs` lists the affected sessions");
            }
            if condition == Condition::Cold && blob.condition() != condition {
                tracing::error!(blob = %id, "a blob is in a cold storage class; restore its object");
                // Subscribers cannot see the finding before the lock is released.
                self.0.lost.send_modify(|_| {});
            }
            let retry_at = Instant::now() + delay + blob.transfer_time();
            blob.finding = Some(Finding {
                condition,
                census,
                retry_at,
            });
            if condition == Condition::Durable && std::mem::take(&mut blob.is_suspect) {
                state.stale.insert(id);
            }
        }
        Ok(())
    }

    async fn condition(
        &self,
        id: BlobId,
        census: &BlobCensus,
        is_current: bool,
    ) -> Result<Condition, Error> {
        let Some(record) = self.0.cluster.state().blob(&id.0).await? else {
            return Ok(Condition::Unneeded);
        };
        let is_presumed_lost = self.is_presumed_lost(id).await?;
        let is_unreadable = self.0.inventory.lock().unreadable.contains(&id);
        let is_loss = if record.in_bucket
            || !census.holders.is_empty() && (is_presumed_lost || is_unreadable)
        {
            // The census covers neither the bucket nor whether a file is readable.
            match Box::pin(self.get(id)).await {
                Err(error) if error.is_loss() => true,
                Err(error) if error.is_cold() => {
                    let is_needed = self.is_needed(&record).await?;
                    return Ok(if is_needed {
                        Condition::Cold
                    } else {
                        Condition::Unneeded
                    });
                }
                // A failing bucket is reported separately.
                Ok(_) | Err(Error::Store(_)) if record.in_bucket => return Ok(Condition::Durable),
                Ok(_) => return Ok(self.durability(&record, census)),
                Err(_) => false,
            }
        } else if census.holders.is_empty() {
            census.silent.is_empty()
        } else {
            return Ok(self.durability(&record, census));
        };
        Ok(if !self.is_needed(&record).await? {
            Condition::Unneeded
        } else if is_presumed_lost || is_loss && is_current {
            Condition::Lost
        } else {
            Condition::Unreachable
        })
    }

    /// Classifies a blob that exists. A recorded holder that is down is assumed to have kept its copy.
    fn durability(&self, record: &BlobRecord, census: &BlobCensus) -> Condition {
        let mut holders = census.holders.clone();
        holders.extend(
            record
                .holders
                .iter()
                .filter(|node| census.silent.contains(node)),
        );
        if Voters::of(&self.0.cluster).is_majority(&holders) {
            Condition::Durable
        } else {
            Condition::Scarce
        }
    }

    /// Passes the findings on to membership changes and to the subscribers.
    pub(super) async fn publish_findings(&self) {
        let census_if_at_risk = |blob: &PendingBlob| {
            let finding = blob.finding.as_ref()?;
            (!matches!(finding.condition, Condition::Durable | Condition::Cold))
                .then(|| (blob.record.hash.clone(), finding.census.clone()))
        };
        let at_risk = self
            .0
            .inventory
            .lock()
            .pending
            .values()
            .filter_map(census_if_at_risk)
            .collect();
        self.0.cluster.members().set_blobs_at_risk(at_risk);
        let lost = self.0.inventory.with_condition(Condition::Lost);
        if *self.0.lost.borrow() != lost {
            self.0.lost.send_replace(lost);
            self.0.inventory.lock().restorable_heaps.clear();
            self.update_affected_sessions().await;
        }
    }

    pub(super) async fn update_affected_sessions(&self) {
        let lost = self.0.lost.borrow().clone();
        match AffectedSessions::find(self.0.cluster.state(), &lost).await {
            Ok(sessions) => self.0.inventory.lock().affected_sessions = sessions.into_names(),
            Err(error) => tracing::warn!(%error, "cannot list the sessions that need lost blobs"),
        }
    }
}
