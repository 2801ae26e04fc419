//! Packages that the cluster keeps as blobs: what one node has fetched and checked, all others have, also after a restart.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use cluster::node::{Cluster, Writer};
use cluster::proto::PutPackage;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::state::PACKS;
use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc;

use super::graph::PACKAGES_MAX;
use super::unpack::Unpacked;
use crate::clock::now_ms;
use crate::error_chain::error_chain;
use crate::service::blobs::{self, Blobs};
use crate::service::workspace::Pack;
use crate::storage::BlobId;

/// For one package to become durable.
const KEEP_TIMEOUT: Duration = Duration::from_secs(120);
/// One that is used is put again after so long, so that others go before it.
const PUT_AGAIN_MS: u64 = 3_600_000;

/// What a package is known by: its name and version, and the hash that its archive was checked against.
#[derive(Clone, Copy)]
pub struct SharedId([u8; 32]);

impl SharedId {
    pub fn of(key: &str) -> Self {
        Self(Sha256::digest(key).into())
    }
}

/// The way to them. What is offered is kept by a loop that ends with this.
pub struct Shared {
    store: Store,
    offers: mpsc::Sender<(SharedId, Weak<Unpacked>)>,
}

#[derive(Clone)]
struct Store {
    cluster: Cluster,
    blobs: Blobs,
    all_bytes_max: u64,
}

impl Shared {
    /// Must be called inside a tokio runtime.
    pub fn start(cluster: Cluster, blobs: Blobs, all_bytes_max: u64) -> Self {
        let store = Store {
            cluster,
            blobs,
            all_bytes_max,
        };
        let (offers, offered) = mpsc::channel(PACKAGES_MAX);
        tokio::spawn(store.clone().keep_loop(offered));
        Self { store, offers }
    }

    /// The files of a package; nothing where they can't be had from here, since the registry has them too.
    pub async fn get(&self, id: SharedId) -> Option<Unpacked> {
        let Store { cluster, blobs, .. } = &self.store;
        let record = cluster.state().package(&id.0).await.ok()??;
        let mut packs = Vec::new();
        for pack in &record.packs {
            let id = BlobId::try_from(&pack[..]).ok()?;
            let blob = blobs.get(id).await.inspect_err(|error| {
                tracing::warn!(error = error_chain(error), "a package is fetched anew");
            });
            packs.push(Pack::of_blob(id, blob.ok()?)?);
        }
        let (index_end, code_end) = (record.index_end as usize, record.code_end as usize);
        Some(Unpacked::new(packs, index_end, code_end))
    }

    /// Has a package kept a moment later, if it is still in memory then: no import waits for that.
    pub fn offer(&self, id: SharedId, files: &Arc<Unpacked>) {
        // It is offered again by its next import.
        drop(self.offers.try_send((id, Arc::downgrade(files))));
    }
}

impl Store {
    async fn keep_loop(self, mut offered: mpsc::Receiver<(SharedId, Weak<Unpacked>)>) {
        while let Some((id, files)) = offered.recv().await {
            if offered.is_closed() {
                return;
            }
            let Some(files) = files.upgrade() else {
                continue;
            };
            if let Err(error) = Box::pin(self.keep(id, &files)).await {
                tracing::warn!(error = error_chain(&error), "a package is not kept");
            }
        }
    }

    async fn keep(&self, id: SharedId, files: &Unpacked) -> Result<(), blobs::Error> {
        let state = self.cluster.state();
        if files.bytes > self.all_bytes_max || !state.all_know(PACKS) {
            return Ok(());
        }
        let known = state.package(&id.0).await?;
        if known
            .as_ref()
            .is_some_and(|it| it.put_ms + PUT_AGAIN_MS > now_ms())
        {
            return Ok(());
        }
        let deadline = Instant::now() + KEEP_TIMEOUT;
        let _naming = self.blobs.naming();
        for pack in files.packs.iter().filter(|_| known.is_none()) {
            self.blobs.put(pack.blob().clone(), deadline).await?;
        }
        let put = Kind::PutPackage(PutPackage {
            id: id.0.to_vec(),
            packs: files.packs.iter().map(|it| it.id().0.to_vec()).collect(),
            index_end: files.index_end as u64,
            code_end: files.code_end as u64,
            all_bytes_max: self.all_bytes_max,
        });
        let put = self.cluster.propose(put, Writer::default(), deadline);
        // Where it is refused, the next node fetches the package itself.
        if let Some(Outcome::Done(_)) = put.await?.reply.outcome {
            tracing::info!(bytes = files.bytes, "a package is kept for all nodes");
        }
        Ok(())
    }
}
