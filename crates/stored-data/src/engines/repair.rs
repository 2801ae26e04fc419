//! Stores an engine's blobs again after the cluster has lost them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::proto::EngineRecord;
use storage::BlobId;

use super::parts::{Parts, STORE_TIMEOUT};
use super::{Engines, Error};

const RETRY_DELAY: Duration = Duration::from_secs(10);

impl Engines {
    /// Replaces the lost blobs of this node's engine whenever a loss is found.
    pub(super) async fn repair_loop(&self) {
        let mut lost = self.0.blobs.watch_lost();
        loop {
            if let Err(error) = Box::pin(self.repair_own()).await {
                tracing::warn!(%error, "failed to store the engine again; will retry");
                tokio::time::sleep(RETRY_DELAY).await;
            } else if lost.changed().await.is_err() {
                return;
            }
        }
    }

    async fn repair_own(&self) -> Result<(), Error> {
        for workers in self.0.adopted.get().into_iter().chain([&self.0.own]) {
            let engine = workers.engine();
            let record = self.0.cluster.state().engine(&engine.id().0).await?;
            let blobs = &self.0.blobs;
            let record = record.filter(|record| {
                blobs.needs_replacement(&record.worker_blob)
                    || blobs.needs_replacement(&record.base_image_blob)
            });
            if let Some(record) = record {
                self.replace_lost_blobs(&record, Parts::of(Arc::clone(engine)).await?)
                    .await?;
            }
        }
        Ok(())
    }

    /// Stores a lost blob again if it belongs to this node's engine, and returns its content.
    pub(crate) async fn restore_own_blob(&self, id: BlobId) -> Result<Option<Bytes>, Error> {
        for workers in self.0.adopted.get().into_iter().chain([&self.0.own]) {
            let engine = workers.engine();
            let record = self.0.cluster.state().engine(&engine.id().0).await?;
            let Some(record) = record.filter(|record| {
                record.worker_blob[..] == id.0 || record.base_image_blob[..] == id.0
            }) else {
                continue;
            };
            let parts = Parts::of(Arc::clone(engine)).await?;
            let part = if record.worker_blob[..] == id.0 {
                parts.program
            } else {
                parts.base_image
            };
            if self.store_if_matching(&id.0, part.clone()).await? {
                return Ok(Some(part));
            }
        }
        Ok(None)
    }

    pub(super) fn has_lost_blob(&self, record: &EngineRecord) -> bool {
        self.0.blobs.is_lost(&record.worker_blob) || self.0.blobs.is_lost(&record.base_image_blob)
    }

    /// Stores those of `parts` that match a lost blob. The hash is the only check that untrusted parts need.
    pub(super) async fn replace_lost_blobs(
        &self,
        record: &EngineRecord,
        parts: Parts,
    ) -> Result<(), Error> {
        for (hash, bytes) in [
            (&record.worker_blob, parts.program),
            (&record.base_image_blob, parts.base_image),
        ] {
            if self.0.blobs.needs_replacement(hash) {
                self.store_if_matching(hash, bytes).await?;
            }
        }
        Ok(())
    }

    /// Returns whether `bytes` have this hash, and were therefore stored.
    async fn store_if_matching(&self, hash: &[u8], bytes: Bytes) -> Result<bool, Error> {
        let (id, bytes) = BlobId::of_large(bytes).await;
        if id.0[..] != *hash {
            tracing::warn!(
                "cannot replace a lost blob of an engine, which was compressed differently"
            );
            return Ok(false);
        }
        let deadline = Instant::now() + STORE_TIMEOUT;
        self.0.blobs.put_as(id, bytes, deadline).await?;
        tracing::info!(blob = %id, "stored a lost blob of an engine again");
        Ok(true)
    }
}
