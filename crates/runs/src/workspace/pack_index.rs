//! Finds the packs that a heap's history refers to. A worker is not trusted, so its heap may read only these.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::Cluster;
use lru::LruCache;
use sessions::{Ancestors, Error, HeapId};
use storage::BlobId;
use stored_data::internal_error::RecordKey;

const CACHED_HEAPS_MAX: usize = 4096;
/// Maximum total size of the cached sets.
const CACHED_IDS_MAX: usize = 1 << 19;
/// This many sets stay cached whatever their size, so that a huge history is not walked for every read.
const CACHED_HEAPS_MIN: usize = 4;
/// Time limit for catching up with the leader.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

type PackSet = Arc<HashSet<BlobId>>;

/// Caches the packs of recently read heaps, so that a walk usually ends at the session's previous run.
#[derive(Default)]
pub(super) struct PackIndex(Mutex<PackSetCache>);

struct PackSetCache {
    heaps: LruCache<HeapId, CachedHeap>,
    id_count: usize,
}

struct CachedHeap {
    packs: PackSet,
    /// The cached ancestor at which this heap's walk ended.
    ancestor: Option<HeapId>,
}

impl PackIndex {
    /// Returns the packs that the commits of `heap` and its ancestors list.
    #[boxed]
    pub async fn packs_of(&self, cluster: &Cluster, heap: HeapId) -> Result<PackSet, Error> {
        if let Some(packs) = self.cached(heap) {
            return Ok(packs);
        }
        match self.walk(cluster, heap).await {
            // This node has not applied the last commit yet, or the history was trimmed during the walk.
            Err(Error::HeapNotFound { .. }) => {
                cluster
                    .linearizable(Instant::now() + CATCH_UP_TIMEOUT)
                    .await?;
                self.walk(cluster, heap).await
            }
            walked => walked,
        }
    }

    pub fn clear(&self) {
        *self.cache() = PackSetCache::default();
    }

    async fn walk(&self, cluster: &Cluster, heap: HeapId) -> Result<PackSet, Error> {
        let mut added = HashSet::new();
        let mut packs = PackSet::default();
        let mut ancestor = None;
        let mut commits = Ancestors::of(cluster.state(), &heap.0);
        while let Some(commit) = commits.next().await? {
            for pack in &commit.packs {
                added.insert(BlobId(
                    RecordKey::Commit(&commit.heap_id).id("packs", pack)?,
                ));
            }
            ancestor = HeapId::parent_of(&commit)?;
            if let Some(inherited) = ancestor.and_then(|parent| self.cached(parent)) {
                packs = inherited;
                break;
            }
        }
        if !added.is_empty() {
            Arc::make_mut(&mut packs).extend(added);
        }
        let entry = CachedHeap {
            packs: Arc::clone(&packs),
            ancestor,
        };
        self.cache().insert(heap, entry);
        Ok(packs)
    }

    fn cached(&self, heap: HeapId) -> Option<PackSet> {
        self.cache()
            .heaps
            .get(&heap)
            .map(|entry| Arc::clone(&entry.packs))
    }

    fn cache(&self) -> MutexGuard<'_, PackSetCache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for PackSetCache {
    fn default() -> Self {
        Self {
            heaps: LruCache::unbounded(),
            id_count: 0,
        }
    }
}

impl PackSetCache {
    fn insert(&mut self, heap: HeapId, entry: CachedHeap) {
        // A busy session evicts its own older heaps first. It keeps the previous one, which a diff still reads.
        let superseded = entry
            .ancestor
            .and_then(|ancestor| self.heaps.peek(&ancestor)?.ancestor);
        if let Some(superseded) = superseded {
            self.heaps.demote(&superseded);
        }
        self.id_count += entry.packs.len();
        if let Some(replaced) = self.heaps.put(heap, entry) {
            self.id_count -= replaced.packs.len();
        }
        while self.heaps.len() > CACHED_HEAPS_MIN
            && (self.heaps.len() > CACHED_HEAPS_MAX || self.id_count > CACHED_IDS_MAX)
            && let Some((_, evicted)) = self.heaps.pop_lru()
        {
            self.id_count -= evicted.packs.len();
        }
    }
}
