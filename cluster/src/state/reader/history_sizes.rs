//! Queries that read many commits. Each runs in one blocking call, because switching threads costs more
//! than reading a row.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;

use super::history::decode_commit;
use super::{StateReader, decode};
use crate::proto::{BlobRecord, CommitRecord, ImageRecord};
use crate::state::machine::blocking;
use crate::state::store::{Store, StoreError};
use crate::state::table;

/// Maximum number of cached history sizes.
const SIZES_MAX: usize = 10_000;
/// How long the sizes are cached. Only trimming changes the size of a heap's history.
const SIZES_LIFETIME: Duration = Duration::from_secs(300);

/// The sizes of recently measured histories, by heap. Measuring a session again reads only its new runs.
#[derive(Default)]
pub(in crate::state) struct HistorySizes {
    bytes: HashMap<Vec<u8>, u64>,
    cleared: Option<Instant>,
}

impl HistorySizes {
    pub(super) fn measure(&mut self, store: &Store, head: Vec<u8>) -> Result<u64, StoreError> {
        let has_expired = self
            .cleared
            .is_none_or(|time| time.elapsed() > SIZES_LIFETIME);
        if has_expired || self.bytes.len() >= SIZES_MAX {
            self.bytes.clear();
            self.cleared = Some(Instant::now());
        }
        let mut total = 0;
        let mut heap = head.clone();
        while !self.bytes.contains_key(&heap)
            && let Some(commit) = read_commit(store, &heap)?
        {
            total += added_bytes(store, &commit)?;
            heap = commit.parent;
        }
        total += self.bytes.get(&heap).copied().unwrap_or(0);
        self.bytes.insert(head, total);
        Ok(total)
    }
}

fn read_commit(store: &Store, heap: &[u8]) -> Result<Option<CommitRecord>, StoreError> {
    let key = table::commit(heap);
    let row = store.get(&key)?;
    row.map(|row| decode_commit(&key, row)).transpose()
}

/// The stored size of a commit's changes to memory and files.
fn added_bytes(store: &Store, commit: &CommitRecord) -> Result<u64, StoreError> {
    let mut bytes = commit.delta.len() as u64 + commit.packed_delta_bytes;
    let blobs = commit.packs.iter().chain([&commit.delta_blob]);
    for hash in blobs.filter(|hash| !hash.is_empty()) {
        let key = table::blob(hash);
        if let Some(row) = store.get(&key)? {
            bytes += decode::<BlobRecord>(&key, row)?.size;
        }
    }
    if commit.requires_image() {
        let key = table::image(&commit.heap_id);
        if let Some(row) = store.get(&key)? {
            bytes += decode::<ImageRecord>(&key, row)?.size;
        }
    }
    Ok(bytes)
}

impl StateReader {
    /// Returns the stored size of the deltas and file contents in a heap's history.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn history_bytes(&self, heap: Vec<u8>) -> Result<u64, StoreError> {
        let store = Arc::clone(&self.0.store);
        let mut sizes = Arc::clone(&self.0.history_sizes).lock_owned().await;
        blocking(move || sizes.measure(&store, heap)).await
    }

    /// Walks back from `commit` to the commit with this number. Stops early where the history is trimmed or missing.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn ancestor(
        &self,
        commit: CommitRecord,
        number: u64,
    ) -> Result<CommitRecord, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let mut current = commit;
            while current.number > number
                && !current.is_trimmed()
                && let Some(parent) = read_commit(&store, &current.parent)?
            {
                current = parent;
            }
            Ok(current)
        })
        .await
    }
}
