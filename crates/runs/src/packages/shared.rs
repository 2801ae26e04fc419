//! Stores packages as cluster blobs, so that a package that one node has fetched and verified is available to all
//! nodes, even after a restart.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use cluster::node::Cluster;
use cluster::proto::PutPackage;
use cluster::proto::command::Kind;
use common::util::clock::now_ms;
use common::util::error_chain::error_chain;
use sha2::{Digest as _, Sha256};
use storage::BlobId;
use stored_data::blobs;
use stored_data::blobs::Blobs;
use stored_data::proposal::Proposal;
use tokio::sync::mpsc;

use super::files::PackageFiles;
use super::graph::PACKAGES_MAX;
use crate::workspace::PackSpool;

/// Time limit for making one package durable.
const STORE_TIMEOUT: Duration = Duration::from_secs(120);
/// A package in use has its record refreshed after this long, so that unused packages are evicted first.
const REFRESH_AFTER_MS: u64 = 3_600_000;

/// A stored package's key: a hash of its name, its version and the hashes that its archive was verified against.
#[derive(Clone, Copy)]
pub struct SharedId([u8; 32]);

impl SharedId {
    /// Hashes the text that identifies a package.
    pub fn of(key: &str) -> Self {
        Self(Sha256::digest(key).into())
    }
}

/// The cluster's package store. A background task stores offered packages, and stops when this is dropped.
pub struct SharedPackages {
    store: Store,
    offers: mpsc::Sender<(SharedId, Weak<PackageFiles>)>,
}

#[derive(Clone)]
struct Store {
    cluster: Cluster,
    blobs: Blobs,
    all_bytes_max: u64,
}

impl SharedPackages {
    /// Must be called inside a tokio runtime.
    pub fn start(cluster: Cluster, blobs: Blobs, all_bytes_max: u64) -> Self {
        let store = Store {
            cluster,
            blobs,
            all_bytes_max,
        };
        let (offers, offered) = mpsc::channel(PACKAGES_MAX);
        let stores = store.clone().store_loop(offered);
        store.cluster.jobs().spawn("shared packages", stores);
        Self { store, offers }
    }

    /// Reads a package's files from the cluster. Returns `None` on any failure, because the registry is the fallback.
    pub async fn get(&self, id: SharedId, spool: &PackSpool) -> Option<PackageFiles> {
        let Store { cluster, blobs, .. } = &self.store;
        let record = cluster.state().package(&id.0).await.ok()??;
        let ids: Option<_> = record
            .packs
            .iter()
            .map(|pack| BlobId::try_from(&pack[..]).ok())
            .collect();
        PackageFiles::load(
            blobs,
            spool,
            ids?,
            record.index_end as usize,
            record.code_end as usize,
        )
        .await
    }

    /// Queues a package for storage without blocking the import. It is skipped if it has left memory by then.
    pub fn offer(&self, id: SharedId, files: &Arc<PackageFiles>) {
        // If the queue is full, the package's next import offers it again.
        drop(self.offers.try_send((id, Arc::downgrade(files))));
    }
}

impl Store {
    async fn store_loop(self, mut offered: mpsc::Receiver<(SharedId, Weak<PackageFiles>)>) {
        while let Some((id, files)) = offered.recv().await {
            if offered.is_closed() {
                return;
            }
            let Some(files) = files.upgrade() else {
                continue;
            };
            if let Err(error) = Box::pin(self.store(id, &files)).await {
                tracing::warn!(
                    error = error_chain(&error),
                    "failed to store a package in the cluster"
                );
            }
        }
    }

    async fn store(&self, id: SharedId, files: &PackageFiles) -> Result<(), blobs::Error> {
        let state = self.cluster.state();
        if files.blob_bytes() > self.all_bytes_max {
            return Ok(());
        }
        let known = state.package(&id.0).await?;
        if known
            .as_ref()
            .is_some_and(|it| it.put_ms + REFRESH_AFTER_MS > now_ms())
        {
            return Ok(());
        }
        let deadline = Instant::now() + STORE_TIMEOUT;
        let _references = self.blobs.reference_guard();
        for pack in files.packs.iter().filter(|_| known.is_none()) {
            // The runs that read this pack report the error.
            let Ok(pack) = pack.clone().load().await else {
                return Ok(());
            };
            self.blobs
                .put_as(pack.id(), pack.blob().clone(), deadline)
                .await?;
        }
        let put = Kind::PutPackage(PutPackage {
            id: id.0.to_vec(),
            // Another node may have stored the same files in another encoding.
            packs: match known {
                Some(known) => known.packs,
                None => files.packs.iter().map(|pack| pack.id.0.to_vec()).collect(),
            },
            index_end: files.index_end as u64,
            code_end: files.code_end as u64,
            all_bytes_max: self.all_bytes_max,
        });
        let put = Proposal::internal(&self.cluster, put, deadline);
        // If the write is refused, other nodes simply fetch the package from the registry.
        if put.send().await?.result.is_ok() {
            tracing::info!(bytes = files.bytes, "stored a package in the cluster");
        }
        Ok(())
    }
}
