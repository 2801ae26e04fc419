//! The cluster's blob storage. A blob is stored in the bucket, or else on a majority of the voters, before any command
//! references it. Reads fetch it from wherever a copy exists.

mod affected;
mod cache;
mod census;
mod compressed;
mod discard;
mod erasure;
mod error;
mod fence;
mod fetch;
mod health;
mod in_bucket;
mod inventory;
mod loss;
mod maintenance;
mod options;
mod owned;
mod pack;
mod pin;
mod reclaim;
mod reference_guard;
mod remote;
mod repair;
mod scrub;
mod shards;
mod skipped;
mod status;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use base::erased::{self, spawn_blocking};
use base::names::Writer;
use bytes::Bytes;
use cluster::majority::is_majority;
use cluster::node::{Cluster, DiskLevel, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::{PutBlob, Reason, Refused};
use cluster::state::LowDisk;
use common::fair_semaphore::FairSemaphore;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use storage::{BlobError, BlobId, BlobStore as _, LocalBlobs};
use tokio::sync::{Semaphore, watch};

pub(crate) use self::affected::AffectedSessions;
use self::cache::Cache;
pub use self::census::CENSUS_BLOBS_MAX;
pub use self::compressed::CompressedFormat;
pub use self::erasure::BlobErasureError;
pub use self::error::Error;
use self::fetch::{Relay, fetch};
use self::health::BlobMetrics;
pub use self::in_bucket::BucketStorage;
use self::inventory::Inventory;
pub use self::maintenance::GRACE;
pub(crate) use self::maintenance::MaintenanceStats;
pub use self::options::BlobOptions;
pub use self::pack::{PACK_BYTES_MAX, Pack, PackContents, PackEncoding};
pub use self::pin::CollectionPin;
pub use self::pin::PinError;
pub use self::reclaim::ReclaimResult;
pub(crate) use self::reclaim::release_reserves;
use self::reference_guard::PendingReferences;
pub use self::reference_guard::ReferenceGuard;
pub use self::remote::chunks;
pub use self::status::{BlobsStatus, MaintenanceRound};
use crate::proposal::Proposal;

/// Maximum size of a blob in bytes. A blob is held in memory while it is stored or read.
pub const BLOB_BYTES_MAX: usize = 1 << 30;

/// The blob service: stores and reads the cluster's blobs. Cheap to clone.
#[derive(Clone)]
pub struct Blobs(Arc<Inner>);

struct Inner {
    local: Arc<LocalBlobs>,
    bucket: Option<BucketStorage>,
    cache: Arc<Cache>,
    cluster: Cluster,
    last_round: watch::Sender<Option<MaintenanceRound>>,
    namings: PendingReferences,
    options: BlobOptions,
    inventory: Inventory,
    /// Has one permit, which serializes repair passes.
    repairing: Semaphore,
    /// Admits one discard of garbage per owner.
    discarding: FairSemaphore,
    lost: watch::Sender<BTreeSet<BlobId>>,
    metrics: BlobMetrics,
}

impl Blobs {
    /// Creates a service that stores blobs on the nodes' disks. Maintenance and repairs run until the last
    /// handle is dropped. Must be called inside a tokio runtime.
    pub fn on_nodes(local: LocalBlobs, cluster: Cluster, options: BlobOptions) -> Self {
        Self::new(local, None, cluster, options)
    }

    /// Like [`Blobs::on_nodes`], but stores blobs in a bucket and uses the local directory as a cache.
    pub fn in_bucket(
        bucket: BucketStorage,
        local: LocalBlobs,
        cluster: Cluster,
        options: BlobOptions,
    ) -> Self {
        Self::new(local, Some(bucket), cluster, options)
    }

    fn new(
        local: LocalBlobs,
        bucket: Option<BucketStorage>,
        cluster: Cluster,
        options: BlobOptions,
    ) -> Self {
        let limit = bucket.as_ref().map(|bucket| bucket.cache_bytes_max);
        let blobs = Self(Arc::new(Inner {
            local: Arc::new(local),
            bucket,
            cache: Arc::new(Cache::new(limit.unwrap_or(u64::MAX))),
            cluster,
            last_round: watch::Sender::new(None),
            namings: PendingReferences::default(),
            options,
            inventory: Inventory::new(),
            repairing: Semaphore::new(1),
            discarding: FairSemaphore::new(1),
            lost: watch::Sender::default(),
            metrics: BlobMetrics::new(),
        }));
        let (jobs, inner) = (blobs.0.cluster.jobs(), || Arc::downgrade(&blobs.0));
        let maintenance = maintenance::maintenance_loop(inner(), options.check_period);
        jobs.spawn("blob maintenance", maintenance);
        jobs.spawn("blob repair", repair::repair_loop(inner()));
        jobs.spawn("blob scrub", scrub::scrub_loop(inner(), options));
        if limit.is_some() {
            let cache = Arc::clone(&blobs.0.cache);
            jobs.spawn("blob cache", cache::cache_loop(cache, inner()));
        }
        blobs
    }

    /// Stores a blob durably and records it in the cluster state, after which commands may reference it. Hold a
    /// [`ReferenceGuard`] from before this call until that command is written, or the blob may be garbage collected.
    ///
    /// # Errors
    /// Fails if the blob is too large, or if neither the bucket nor a majority of the voters stores it in time.
    pub async fn put(&self, bytes: impl Into<Bytes>, deadline: Instant) -> Result<BlobId, Error> {
        let (id, bytes) = BlobId::of_large(bytes.into()).await;
        self.put_as(id, bytes, deadline).await
    }

    /// Like [`Self::put`], for a caller that has already computed the hash.
    ///
    /// # Errors
    /// Fails if the blob is too large, or if neither the bucket nor a majority of the voters stores it in time.
    pub async fn put_as(
        &self,
        id: BlobId,
        bytes: Bytes,
        deadline: Instant,
    ) -> Result<BlobId, Error> {
        let _references = self.reference_guard();
        let put = self.store(id, bytes, LowDisk::Refuse, deadline).await?;
        self.record(id, put, "", deadline).await?;
        Ok(id)
    }

    /// Like [`Self::put`], for the image of a heap, which a low disk must accept if a trim needs it.
    pub async fn put_image(
        &self,
        bytes: Bytes,
        low_disk: LowDisk,
        deadline: Instant,
    ) -> Result<BlobId, Error> {
        let (id, bytes) = BlobId::of_large(bytes).await;
        let put = self.store(id, bytes, low_disk, deadline).await?;
        self.record(id, put, "", deadline).await?;
        Ok(id)
    }

    /// Stores a blob durably, and returns the command that records it. The caller must not propose that command after
    /// `deadline`, because maintenance removes files without a record.
    pub async fn store(
        &self,
        id: BlobId,
        bytes: Bytes,
        low_disk: LowDisk,
        deadline: Instant,
    ) -> Result<PutBlob, Error> {
        if bytes.len() > BLOB_BYTES_MAX {
            let bytes = bytes.len();
            return Err(Error::TooLarge { bytes });
        }
        self.0.namings.note_store(id);
        let mut put = PutBlob {
            hash: id.0.to_vec(),
            size: bytes.len() as u64,
            fence_index: self.wait_for_holds(id, deadline).await?,
            for_trim: low_disk == LowDisk::Allow,
            is_compressed_pack: Pack::is_compressed(&bytes)
                || CompressedFormat::HISTORY.matches(&bytes)
                || CompressedFormat::RECORD.matches(&bytes),
            ..PutBlob::default()
        };
        if let Some(bucket) = &self.0.bucket {
            self.put_in_bucket(bucket, id, bytes, deadline).await?;
            put.in_bucket = true;
        } else {
            put.holders = self.put_on_majority(id, bytes, low_disk, deadline).await?;
        }
        Ok(put)
    }

    async fn record(
        &self,
        id: BlobId,
        put: PutBlob,
        owner: &str,
        deadline: Instant,
    ) -> Result<(), Error> {
        let kind = Kind::PutBlob(put);
        let to_error = |refused: &Refused| match refused.reason() {
            // The membership changed in the meantime.
            Reason::NotDurable => Error::NotDurable { id },
            // The cluster has not registered this incarnation of the node yet.
            Reason::StaleIncarnation => ProposeError::NotMember.into(),
            reason => Error::Refused {
                reason: reason.into(),
            },
        };
        let writer = Writer {
            owner,
            ..Writer::default()
        };
        let mut proposal = Proposal::new(&self.0.cluster, kind, writer, deadline).unless_isolated();
        if !owner.is_empty() {
            // The owner's next blob is checked against this node's count of its garbage.
            proposal = proposal.applied_locally();
        }
        proposal.commit(to_error).await?;
        Ok(())
    }

    async fn put_in_bucket(
        &self,
        bucket: &BucketStorage,
        id: BlobId,
        bytes: Bytes,
        deadline: Instant,
    ) -> Result<(), Error> {
        if bucket.claim.is_lost() {
            return Err(Error::ForeignBucket);
        }
        // Write a local copy concurrently, so that the next restore on this node does not need the bucket.
        let copied = async {
            if let Err(error) = self.put_here(id, bytes.clone(), LowDisk::Refuse).await {
                tracing::warn!(%error, blob = %id, "failed to store a local copy of a blob");
            }
        };
        let put = tokio::time::timeout_at(deadline.into(), bucket.blobs.put(id, bytes.clone()));
        let (put, ()) = tokio::join!(put, copied);
        Ok(put.map_err(|_| Error::NotDurable { id })??)
    }

    async fn put_on_majority(
        &self,
        id: BlobId,
        bytes: Bytes,
        low_disk: LowDisk,
        deadline: Instant,
    ) -> Result<Vec<u64>, Error> {
        let here = self.0.cluster.node().ok_or(ProposeError::NotMember)?;
        let mut holders = BTreeSet::new();
        // If this disk is full, the other voters may still form a majority.
        let has_room = match self.put_here(id, bytes.clone(), low_disk).await {
            Ok(()) => holders.insert(here),
            Err(BlobError::NoRoom) => false,
            Err(error) => return Err(error.into()),
        };
        let mut voters = Voters::of(&self.0.cluster);
        if voters.0.is_empty() {
            // This node has only just joined and has not applied the first log entry, which lists the voters.
            // Boxed so that this rare path does not enlarge the future of every `put`.
            Box::pin(self.0.cluster.linearizable(deadline)).await?;
            voters = Voters::of(&self.0.cluster);
        }
        let mut sending: FuturesUnordered<_> = voters
            .others(here)
            .map(|node| {
                let (cluster, bytes) = (self.0.cluster.clone(), bytes.clone());
                // Spawned, so that a transfer that is no longer awaited still completes and adds a copy.
                erased::spawn(async move {
                    (node, remote::put(&cluster, node, id, bytes, low_disk).await)
                })
            })
            .collect();
        while !voters.is_majority(&holders) {
            let next = tokio::time::timeout_at(deadline.into(), sending.next());
            let next = tokio::select! {
                biased;
                next = next => next.unwrap_or(None),
                () = self.0.cluster.isolated() => return Err(Error::NotDurable { id }),
            };
            match next {
                Some(Ok((node, Ok(())))) => {
                    holders.insert(node);
                }
                Some(Ok((node, Err(error)))) => {
                    tracing::debug!(node, %error, blob = %id, "failed to send a blob to a node");
                }
                Some(Err(_)) => {}
                None if has_room => return Err(Error::NotDurable { id }),
                None => return Err(ProposeError::DiskFull.into()),
            }
        }
        Ok(holders.into_iter().collect())
    }

    /// Reads a blob from the local disk, the bucket or another node. A blob from elsewhere is also stored locally.
    ///
    /// # Errors
    /// No intact copy could be read; [`Error::is_loss`] tells whether that is final.
    pub async fn get(&self, id: BlobId) -> Result<Bytes, Error> {
        match self.read(id, Relay::Allowed).await {
            Ok(bytes) => Ok(bytes),
            Err(error) => Err(Box::pin(self.note_failed_read(id, error)).await),
        }
    }

    /// Schedules a repair, and makes the error final if the blob is known or declared to be lost.
    async fn note_failed_read(&self, id: BlobId, error: Error) -> Error {
        let holders = match &error {
            Error::Store(BlobError::Bucket(_)) if !error.is_cold() => return error,
            Error::Unreachable { holders, .. } => holders.clone(),
            _ => vec![self.0.cluster.name().to_string()],
        };
        self.0.inventory.suspect(id);
        if !error.is_loss() && self.is_presumed_lost(id).await.unwrap_or(false) {
            return Error::Missing { id, holders };
        }
        error
    }

    /// Like [`Self::get`], on behalf of a node that cannot reach the holders itself.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub async fn get_for_peer(&self, id: BlobId) -> Result<Bytes, Error> {
        self.read(id, Relay::Forbidden).await
    }

    async fn read(&self, id: BlobId, relay: Relay) -> Result<Bytes, Error> {
        let mut failed = None;
        match self.get_here(id).await {
            Ok(Some(bytes)) => return Ok(bytes),
            Ok(None) => {}
            Err(error) => {
                tracing::error!(%error, blob = %id, "the local copy of a blob is damaged or unreadable");
                // A copy that could not be read may still be intact.
                failed = matches!(error, BlobError::Io { .. }).then_some(error);
            }
        }
        if let Some(bucket) = &self.0.bucket {
            match bucket.blobs.get(id).await {
                Ok(Some(bytes)) => {
                    self.copy_here(id, &bytes).await;
                    return Ok(bytes);
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(%error, blob = %id, "failed to read a blob from the bucket");
                    failed = Some(error);
                }
            }
        }
        // Boxed: the future is large, and most reads do not need it.
        match (Box::pin(fetch(&self.0.cluster, id, relay)).await, failed) {
            (Ok(bytes), _) => {
                self.copy_here(id, &bytes).await;
                Ok(bytes)
            }
            (Err(Error::Missing { .. }), Some(failed))
            | (Err(_), Some(failed @ BlobError::Bucket(_))) => Err(failed.into()),
            (Err(error), _) => Err(error),
        }
    }

    /// Stores a local copy if possible. A failure is only logged, because the caller already has the data.
    async fn copy_here(&self, id: BlobId, bytes: &Bytes) {
        if let Err(error) = self.put_here(id, bytes.clone(), LowDisk::Refuse).await {
            tracing::warn!(%error, blob = %id, "failed to store a local copy of a blob");
        }
    }

    /// Stores a blob on this node only, for example at another node's request.
    ///
    /// # Errors
    /// Fails if disk space is low or the write fails.
    pub async fn put_here(
        &self,
        id: BlobId,
        bytes: Bytes,
        low_disk: LowDisk,
    ) -> Result<(), BlobError> {
        let length = bytes.len() as u64;
        let cluster = &self.0.cluster;
        if cluster.disk_level() != DiskLevel::Roomy
            && (low_disk == LowDisk::Refuse || cluster.would_fill_disk(length))
        {
            return Err(BlobError::NoRoom);
        }
        self.0.local.put(id, bytes).await?;
        self.0.inventory.found(id);
        self.0.cache.added(length);
        Ok(())
    }

    /// Reads this node's copy of a blob, if it has one.
    ///
    /// # Errors
    /// Fails on a disk error, or if the copy is damaged, in which case it is quarantined.
    pub async fn get_here(&self, id: BlobId) -> Result<Option<Bytes>, BlobError> {
        let found = self.read_local(id).await?;
        if found.is_some() && self.0.bucket.is_some() {
            let local = Arc::clone(&self.0.local);
            spawn_blocking(move || local.touch(&id));
        }
        Ok(found)
    }

    /// Reads the local copy, and tells the inventory the result.
    async fn read_local(&self, id: BlobId) -> Result<Option<Bytes>, BlobError> {
        let inventory = &self.0.inventory;
        let read = self.0.local.get(id).await;
        match &read {
            Ok(Some(_)) => inventory.found(id),
            Ok(None) => {}
            Err(error) => {
                if matches!(error, BlobError::Io { .. }) {
                    inventory.lock().unreadable.insert(id);
                }
                inventory.suspect(id);
            }
        }
        read
    }
}

/// Returns the ids of all members, including learners and compute nodes.
fn members(cluster: &Cluster) -> BTreeSet<u64> {
    let stored = cluster.state().membership();
    stored.nodes().map(|(node, _)| *node).collect()
}

/// Returns whether a node is alive according to the cluster state.
fn is_alive(cluster: &Cluster, node: u64) -> bool {
    let record = cluster.state().known_node(node);
    record.is_some_and(|record| record.alive)
}

/// The voting members: one set, or two during a membership change.
#[derive(Clone, PartialEq, Eq)]
struct Voters(Vec<BTreeSet<u64>>);

impl Voters {
    fn of(cluster: &Cluster) -> Self {
        let stored = cluster.state().membership();
        let sets = stored.membership().get_joint_config();
        Self(
            sets.iter()
                .map(|set| set.iter().copied().collect())
                .collect(),
        )
    }

    fn others(&self, here: u64) -> impl Iterator<Item = u64> {
        let all: BTreeSet<u64> = self.0.iter().flatten().copied().collect();
        all.into_iter().filter(move |node| *node != here)
    }

    fn contains(&self, node: u64) -> bool {
        self.0.iter().any(|set| set.contains(&node))
    }

    fn add_to(&self, nodes: &mut BTreeSet<u64>) {
        nodes.extend(self.0.iter().flatten());
    }

    fn is_majority(&self, holders: &BTreeSet<u64>) -> bool {
        is_majority(&self.0, |voter| holders.contains(&voter))
    }
}
