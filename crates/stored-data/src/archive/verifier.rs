//! Verifies that the archive could restore the cluster. A new snapshot repairs any fault, because it supersedes
//! everything that was archived before it.

use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::archive::LogChunk;
use cluster::node::Cluster;
use futures::future::try_join_all;
use sha2::{Digest as _, Sha256};
use storage::{Bucket, BucketError, Claim};
use tokio::sync::watch;

use super::keys::{self, ArchiveListing};
use super::ownership::Ownership;
use super::state_writer::StateWriter;
use super::{ArchiveMetrics, Error};

/// The objects are listed once in this many claim periods: every minute by default.
const CLAIM_PERIODS_PER_LISTING: u32 = 12;
const DOWNLOADS_AT_ONCE: usize = 8;

/// How much of the archive a verification reads.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Depth {
    Listing,
    Contents,
}

/// Why a restore from the archive would fail or lose writes.
#[derive(Clone, Debug, thiserror::Error)]
enum Damage {
    #[error("the state snapshot is missing")]
    NoSnapshot,
    #[error("the log entries after {last} are missing")]
    Gap { last: u64 },
    #[error("{key} is damaged")]
    Corrupt { key: String },
    #[error("{key} is in a cold storage class")]
    Cold { key: String },
}

/// Verifies and repairs the archive while this node is the leader. Cheap to clone.
#[derive(Clone)]
pub struct ArchiveVerifier {
    pub(super) bucket: Arc<Bucket>,
    pub(super) claim: Arc<Claim>,
    pub(super) ownership: Ownership,
    pub(super) cluster: Cluster,
    pub(super) writer: StateWriter,
    pub(super) metrics: ArchiveMetrics,
    /// The index of the last entry that this node has archived.
    pub(super) end: watch::Receiver<u64>,
    /// Describes damage that is not repaired yet.
    pub(super) damage: watch::Sender<Option<String>>,
}

impl ArchiveVerifier {
    /// Describes the damage that this leader has found and not repaired yet.
    pub fn damage(&self) -> Option<String> {
        self.damage
            .borrow()
            .clone()
            .filter(|_| self.cluster.leads())
    }

    /// Reads the whole archive now, if this node is the leader. Returns whether it needed a repair.
    ///
    /// # Errors
    /// The bucket fails or belongs to another cluster.
    pub async fn check(&self) -> Result<bool, Error> {
        self.verify(Depth::Contents).await
    }

    /// Repairs the archive now if it lacks an object, and this node is the leader.
    pub(super) async fn check_listing(&self) -> Result<(), Error> {
        self.verify(Depth::Listing).await.map(drop)
    }

    /// Lists the archive often, and reads it once per `contents_period`.
    pub(super) async fn run(&self, contents_period: Duration) -> Infallible {
        let mut read_at = Instant::now();
        loop {
            tokio::time::sleep(
                contents_period.min(self.claim.period() * CLAIM_PERIODS_PER_LISTING),
            )
            .await;
            let is_due = read_at.elapsed() >= contents_period || self.damage().is_some();
            match self
                .verify(if is_due {
                    Depth::Contents
                } else {
                    Depth::Listing
                })
                .await
            {
                Ok(_) if is_due => read_at = Instant::now(),
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "cannot verify the archive; will retry"),
            }
        }
    }

    #[boxed]
    async fn verify(&self, depth: Depth) -> Result<bool, Error> {
        let has_archived = self.cluster.leads() && *self.end.borrow() > 0;
        let Some(cluster_id) = self.cluster.cluster_id().filter(|_| has_archived) else {
            return Ok(false);
        };
        let cluster_id = cluster_id.to_string();
        self.ownership.renew(&cluster_id, false).await?;
        // A concurrent snapshot deletes objects, so only a repeated finding counts.
        let damage = match self.find_damage(&cluster_id, depth).await? {
            Some(_) => self.find_damage(&cluster_id, depth).await?,
            None => None,
        };
        if let Some(damage) = &damage {
            tracing::warn!(%damage, "the archive in the bucket is damaged; uploading a new snapshot");
            self.damage.send_replace(Some(damage.to_string()));
            self.writer.upload(&cluster_id).await?;
            self.metrics.repairs.inc();
        }
        self.damage.send_replace(None);
        // An idle cluster may not upload a snapshot for months.
        if depth == Depth::Contents
            && let Err(error) = self.writer.remove_obsolete(&cluster_id).await
        {
            tracing::warn!(%error, "cannot delete obsolete objects of the archive");
        }
        Ok(damage.is_some())
    }

    async fn find_damage(&self, cluster_id: &str, depth: Depth) -> Result<Option<Damage>, Error> {
        match self.inspect(cluster_id, depth).await {
            Err(Error::Bucket(BucketError::ColdStorage { key, .. })) => {
                Ok(Some(Damage::Cold { key }))
            }
            inspected => inspected,
        }
    }

    #[boxed]
    async fn inspect(&self, cluster_id: &str, depth: Depth) -> Result<Option<Damage>, Error> {
        let expected_end = *self.end.borrow();
        let objects = self.bucket.list(&keys::folder(cluster_id)).await?;
        let cold: HashSet<_> = objects
            .iter()
            .filter(|object| object.is_cold)
            .map(|object| object.key.clone())
            .collect();
        let listing = ArchiveListing::of(objects);
        let (Some((index, snapshot_key)), Some(last)) = (&listing.state, listing.end()) else {
            return Ok(Some(Damage::NoSnapshot));
        };
        if last < expected_end {
            return Ok(Some(Damage::Gap { last }));
        }
        let log_keys = listing.pieces.iter().map(|(.., key)| key);
        let cold_key = log_keys
            .chain([snapshot_key])
            .find(|key| cold.contains(*key));
        if let Some(key) = cold_key {
            return Ok(Some(Damage::Cold { key: key.clone() }));
        }
        if depth == Depth::Listing {
            return Ok(None);
        }
        for batch in listing.pieces.chunks(DOWNLOADS_AT_ONCE) {
            let mut checks = Vec::new();
            for (first, last, key) in batch {
                checks.push(self.check_log_object(key, *first, *last));
            }
            if let Some(damage) = try_join_all(checks).await?.into_iter().flatten().next() {
                return Ok(Some(damage));
            }
        }
        let Some(digest) = self.writer.digest_of(*index) else {
            // Only the process that wrote a snapshot knows its digest, and replacing it costs no more than reading it.
            self.writer.upload(cluster_id).await?;
            return Ok(None);
        };
        let mut hash = Sha256::new();
        if let Some(mut reader) = self.bucket.reader(snapshot_key).await? {
            while let Some(chunk) = reader.next().await? {
                hash.update(&chunk);
            }
        }
        Ok((hash.finalize()[..] != digest).then(|| Damage::Corrupt {
            key: snapshot_key.clone(),
        }))
    }

    async fn check_log_object(
        &self,
        key: &str,
        first: u64,
        last: u64,
    ) -> Result<Option<Damage>, Error> {
        let bytes = self.bucket.get(key).await?.unwrap_or_default();
        let is_intact = LogChunk::entries(&bytes).is_ok_and(|entries| {
            entries
                .iter()
                .map(|entry| entry.log_id.index)
                .eq(first..=last)
        });
        Ok((!is_intact).then(|| Damage::Corrupt {
            key: key.to_owned(),
        }))
    }
}
