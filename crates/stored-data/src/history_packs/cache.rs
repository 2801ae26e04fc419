//! Reads packed commits. Neighbouring commits share a pack, so the latest packs are cached.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

use cluster::proto::{CommitRecord, HistoryPack, PackedCommit};
use lru::LruCache;
use prost::Message as _;
use tokio::sync::OnceCell;

use super::{Error, format};
use crate::blobs::Blobs;

/// Maximum number of cached packs.
const PACKS_MAX: NonZeroUsize = NonZeroUsize::new(16).expect("not zero");
/// Maximum decompressed size of the cached packs. One has about 3 MiB by default.
const BYTES_MAX: usize = 32 << 20;

/// Concurrent readers of a pack wait for one download.
type Entry = Arc<OnceCell<HistoryPack>>;

/// The history packs that were read last.
pub struct PackCache {
    blobs: Blobs,
    packs: Mutex<LruCache<Vec<u8>, Entry>>,
}

impl PackCache {
    /// An empty cache.
    pub fn new(blobs: Blobs) -> Self {
        Self {
            blobs,
            packs: Mutex::new(LruCache::new(PACKS_MAX)),
        }
    }

    /// Returns the payload of a packed commit.
    pub async fn payload(&self, commit: &CommitRecord) -> Result<PackedCommit, Error> {
        let entry = self.entry(&commit.history_pack);
        let read = || async {
            let pack = format::read(&self.blobs, &commit.history_pack).await?;
            self.make_room(pack.encoded_len());
            Ok::<_, Error>(pack)
        };
        let pack = entry.get_or_try_init(read).await?;
        let found = pack
            .commits
            .iter()
            .find(|packed| packed.heap_id == commit.heap_id);
        found.cloned().ok_or(Error::Malformed)
    }

    /// Drops all cached packs.
    pub fn clear(&self) {
        let mut packs = self.packs.lock().unwrap_or_else(PoisonError::into_inner);
        packs.clear();
    }

    fn make_room(&self, added_bytes: usize) {
        let size = |entry: &Entry| entry.get().map_or(0, HistoryPack::encoded_len);
        let mut packs = self.packs.lock().unwrap_or_else(PoisonError::into_inner);
        let cached_bytes: usize = packs.iter().map(|(_, entry)| size(entry)).sum();
        let mut bytes = cached_bytes + added_bytes;
        while bytes > BYTES_MAX
            && let Some((_, evicted)) = packs.pop_lru()
        {
            bytes = bytes.saturating_sub(size(&evicted));
        }
    }

    fn entry(&self, hash: &[u8]) -> Entry {
        let mut packs = self.packs.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(packs.get_or_insert(hash.to_vec(), Entry::default))
    }
}
