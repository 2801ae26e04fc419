//! Divides the blobs by the first byte of their ids, so that no listing holds all of a large store in memory.

use cluster::proto::BlobRecord;
use cluster::state::{PAGE_ROWS_MAX, Page, StateReader, StoreError, Table};
use storage::{BlobError, BlobStore, StoredBlob};

use super::Blobs;

/// Up to this many blobs are listed at once, because each shard of a bucket costs a request.
const UNDIVIDED_BLOBS_MAX: u64 = 16_384;

/// The blobs whose id starts with one byte, or all blobs.
#[derive(Clone, Copy)]
pub(super) struct Shard(Option<u8>);

impl Shard {
    pub async fn list(self, store: &impl BlobStore) -> Result<Vec<StoredBlob>, BlobError> {
        match self.0 {
            Some(byte) => store.list_shard(byte).await,
            None => store.list().await,
        }
    }

    /// Lists the shard's records in hash order, starting after `after`.
    pub async fn records(
        self,
        state: &StateReader,
        after: Option<Vec<u8>>,
    ) -> Result<Page<BlobRecord>, StoreError> {
        // A single byte sorts before all hashes that start with it.
        let after = after.or(self.0.map(|byte| vec![byte]));
        let mut page = state.blobs(after.as_deref(), PAGE_ROWS_MAX).await?;
        let is_own =
            |record: &BlobRecord| self.0.is_none_or(|byte| record.hash.first() == Some(&byte));
        page.more &= page.rows.iter().all(is_own);
        page.rows.retain(is_own);
        Ok(page)
    }
}

impl Blobs {
    /// Whether the cluster has too many blobs to list or scan them at once.
    pub(super) fn has_many(&self) -> bool {
        let counts = self.0.cluster.state().counts();
        counts
            .get(&Table::Blobs.number())
            .is_some_and(|count| *count > UNDIVIDED_BLOBS_MAX)
    }

    /// Returns shards that together hold every blob once.
    pub(super) fn shards(&self) -> Vec<Shard> {
        if self.has_many() {
            (0..=u8::MAX).map(|byte| Shard(Some(byte))).collect()
        } else {
            vec![Shard(None)]
        }
    }
}
