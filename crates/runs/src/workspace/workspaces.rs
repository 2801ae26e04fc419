//! File state shared by all runs of a node: mounts, packages, pack storage and the pack cache.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use bytes::Bytes;
use cluster::node::{Cluster, DiskLevel};
use common::caller::Owner;
use common::config::WorkspaceConfig;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use lru::LruCache;
use sessions::HeapId;
use storage::BlobId;
use stored_data::blobs::{Blobs, Pack, PackContents, PackEncoding, ReferenceGuard};
use stored_data::quotas::StorageBudget;

use super::mounts::Mounts;
use super::pack_index::PackIndex;
use super::{Entry, Failure, PackSpool, PackageSource, PythonSource};

/// Size of the cache of recently used packs. A read of one part of a pack is usually followed by a read of the next.
const RECENT_BYTES_MAX: usize = 64 << 20;
const RECENT_MAX: usize = 4096;
/// Timeout for storing one pack durably.
const STORE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of packs of one run or upload that are stored concurrently.
const CONCURRENT_STORES_MAX: usize = 3;

type PackStream<'a> = BoxStream<'a, Result<Pack, sessions::Error>>;

/// File state shared by all runs of a node. Cheap to clone.
#[derive(Clone)]
pub struct Workspaces(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub workspace_mb: u32,
    pub mounts: Mounts,
    pub packages: Box<dyn PackageSource>,
    /// Set if the node runs Python.
    pub python: Arc<OnceLock<Box<dyn PythonSource>>>,
    /// The directory for the temporary files that hold staged packs.
    pub scratch: PathBuf,
    pub spool: PackSpool,
    /// `None` when running standalone, without a node.
    node: Option<(Cluster, Blobs)>,
    /// The pack cache and its total size in bytes.
    recent: Arc<Mutex<(LruCache<BlobId, PackContents>, usize)>>,
    pack_index: Arc<PackIndex>,
}

impl Workspaces {
    /// Creates the shared state. `node` is `None` when running standalone. `scratch` is a directory on disk.
    pub fn new(
        config: &WorkspaceConfig,
        packages: impl PackageSource + 'static,
        node: Option<(Cluster, Blobs)>,
        scratch: PathBuf,
    ) -> Self {
        let name = node.as_ref().map(|(cluster, _)| cluster.name().to_string());
        let cluster = node.as_ref().map(|(cluster, _)| cluster.clone());
        Self(Arc::new(Inner {
            spool: PackSpool::new(packages.memory_bytes_max(), scratch.clone(), cluster),
            workspace_mb: config.workspace_mb,
            mounts: Mounts::new(config.mounts.clone(), name),
            packages: Box::new(packages),
            python: Arc::default(),
            scratch,
            node,
            recent: Arc::new(Mutex::new((LruCache::unbounded(), 0))),
            pack_index: Arc::default(),
        }))
    }

    /// The same state with a stdio client's mounts and packages.
    pub(crate) fn for_client(
        &self,
        config: &WorkspaceConfig,
        packages: impl PackageSource + 'static,
    ) -> Self {
        let shared = &self.0;
        let name = shared
            .node
            .as_ref()
            .map(|(cluster, _)| cluster.name().to_string());
        Self(Arc::new(Inner {
            workspace_mb: shared.workspace_mb,
            mounts: Mounts::new(config.mounts.clone(), name),
            packages: Box::new(packages),
            python: Arc::clone(&shared.python),
            scratch: shared.scratch.clone(),
            spool: shared.spool.clone(),
            node: shared.node.clone(),
            recent: Arc::clone(&shared.recent),
            pack_index: Arc::clone(&shared.pack_index),
        }))
    }

    /// Lets runs load the Python interpreter from `source`.
    pub fn enable_python(&self, source: impl PythonSource + 'static) {
        self.0.python.get_or_init(|| Box::new(source));
    }

    /// The temporary storage of this node's packs.
    pub fn spool(&self) -> &PackSpool {
        &self.0.spool
    }

    /// The encoding in which new packs are written.
    pub fn pack_encoding(&self) -> PackEncoding {
        self.0.spool.encoding()
    }

    /// Maximum total size of the files in one workspace.
    pub fn bytes_max(&self) -> u64 {
        u64::from(self.0.workspace_mb) << 20
    }

    /// Whether code can modify files on the host.
    pub fn has_writable_mount(&self) -> bool {
        self.0.mounts.has_writable()
    }

    /// Makes a stream of packs fail before the first pack that exceeds the storage quota of `owner`.
    fn within_quota<'a>(&self, owner: &Owner, packs: PackStream<'a>) -> PackStream<'a> {
        let Some((cluster, _)) = &self.0.node else {
            return packs;
        };
        let budget = StorageBudget::new(cluster, owner);
        let admitted = stream::try_unfold((packs, budget), |(mut packs, mut budget)| async move {
            let Some(pack) = packs.next().await.transpose()? else {
                return Ok::<_, sessions::Error>(None);
            };
            budget.admit(pack.id(), pack.blob().len()).await?;
            Ok(Some((pack, (packs, budget))))
        });
        admitted.boxed()
    }

    /// Stores packs durably. They are protected from garbage collection while the returned [`ReferenceGuard`] is held.
    ///
    /// # Errors
    /// Fails if the stream fails, if a pack exceeds the quota or is not durable, or when running standalone.
    pub async fn store_packs(
        &self,
        owner: &Owner,
        packs: PackStream<'_>,
    ) -> Result<ReferenceGuard, sessions::Error> {
        let (_, blobs) = self.0.node.as_ref().ok_or(sessions::Error::Off)?;
        let references = blobs.reference_guard().listing();
        let packs = self
            .within_quota(owner, packs)
            .inspect_ok(|pack| references.add(pack.id()));
        let kept = packs.try_for_each_concurrent(CONCURRENT_STORES_MAX, |pack| async move {
            let put = blobs.put_hashed_for(
                owner,
                pack.id(),
                pack.blob().clone(),
                Instant::now() + STORE_TIMEOUT,
            );
            put.await.map_err(sessions::Error::not_durable)?;
            if !Pack::is_compressed(pack.blob())
                && let Some(contents) = pack.decode()
            {
                self.cache_pack(pack.id(), contents);
            }
            Ok(())
        });
        kept.await?;
        Ok(references)
    }

    /// Streams a range of a committed file.
    pub fn read(
        &self,
        file: Entry,
        range: Range<u64>,
    ) -> impl Stream<Item = Result<Bytes, Failure>> + Send + use<> {
        let all = self.clone();
        let heap = file.heap;
        file.read(range, move |id| {
            let all = all.clone();
            async move { all.pack_of_heap(heap, id).await }
        })
    }

    /// Whether a commit in the history of `heap` lists a pack. `None` is the engine's base image.
    pub(crate) async fn is_pack_in_history(
        &self,
        heap: Option<HeapId>,
        id: BlobId,
    ) -> Result<bool, sessions::Error> {
        // A standalone process has no histories and only one owner.
        let Some((cluster, _)) = &self.0.node else {
            return Ok(true);
        };
        let Some(heap) = heap else {
            return Ok(false);
        };
        let packs = self.0.pack_index.packs_of(cluster, heap).await?;
        Ok(packs.contains(&id))
    }

    /// Loads a pack that a worker in `heap` has named. A refusal does not reveal whether the pack exists.
    pub(super) async fn pack_of_heap(
        &self,
        heap: Option<HeapId>,
        id: BlobId,
    ) -> Result<PackContents, Failure> {
        let is_listed = self
            .is_pack_in_history(heap, id)
            .await
            .map_err(|error| Failure {
                is_transient: true,
                ..Failure::io(error)
            })?;
        if !is_listed {
            return Err(Failure::io(format!(
                "pack {id} is not in this heap's history; write the file again"
            )));
        }
        self.pack(id).await
    }

    /// Loads a stored pack, from the cache if possible. The caller must have checked access to it.
    pub(super) async fn pack(&self, id: BlobId) -> Result<PackContents, Failure> {
        if let Some(pack) = self.cached_pack(&id) {
            return Ok(pack);
        }
        let none = || Failure::io(format!("there is no pack {id}"));
        let (_, blobs) = self.0.node.as_ref().ok_or_else(none)?;
        let blob = Box::pin(blobs.get(id)).await.map_err(|error| Failure {
            is_transient: !error.is_loss(),
            ..Failure::io(error)
        })?;
        self.decode(Pack::of_blob(id, blob).ok_or_else(none)?).await
    }

    /// Decodes a pack and caches its contents.
    pub(super) async fn decode(&self, pack: Pack) -> Result<PackContents, Failure> {
        let id = pack.id();
        let contents = if Pack::is_compressed(pack.blob()) {
            spawn_blocking(move || pack.decode())
                .await
                .map_err(Failure::io)?
        } else {
            pack.decode()
        };
        let contents = contents
            .ok_or_else(|| Failure::io(format!("pack {id} is damaged; write the file again")))?;
        self.cache_pack(id, contents.clone());
        Ok(contents)
    }

    pub(crate) fn has_disk_space(&self) -> bool {
        let node = self.0.node.as_ref();
        node.is_none_or(|(cluster, _)| cluster.disk_level() == DiskLevel::Roomy)
    }

    pub(super) fn cached_pack(&self, id: &BlobId) -> Option<PackContents> {
        self.recent().0.get(id).cloned()
    }

    fn cache_pack(&self, id: BlobId, contents: PackContents) {
        let (packs, bytes) = &mut *self.recent();
        if packs.put(id, contents.clone()).is_none() {
            *bytes += contents.0.len();
        }
        while (*bytes > RECENT_BYTES_MAX || packs.len() > RECENT_MAX)
            && let Some((_, oldest)) = packs.pop_lru()
        {
            *bytes -= oldest.0.len();
        }
    }

    /// Frees the memory of cached packs and packages. Reading them again costs only time.
    pub fn release_caches(&self) {
        *self.recent() = (LruCache::unbounded(), 0);
        self.0.packages.release_caches();
    }

    /// Empties the whole cache, because a pack does not identify its owners.
    pub fn clear_pack_cache(&self) {
        *self.recent() = (LruCache::unbounded(), 0);
        self.0.pack_index.clear();
    }

    fn recent(&self) -> MutexGuard<'_, (LruCache<BlobId, PackContents>, usize)> {
        self.0.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
