//! A disk cache for the large heaps of evicted processes, stored in their in-memory layout. Resuming such a session
//! only takes verifying and mapping the file, with no decompression.
//!
//! The files are unnamed, so nothing else can write to them and none outlives the node. Blobs hold the same data.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use base::jobs::Jobs;
use cluster::node::{Cluster, DiskLevel};
use common::caller::Owner;
use common::util::error_chain::error_chain;
use lru::LruCache;
use process_image::layout::PAGE;
use supervisor::session::{Session, SessionError};
use tokio_util::sync::CancellationToken;

use super::mapped::LocalHeap;
use crate::HeapId;
use crate::eviction::{Candidate, Shortage};
use crate::metrics::SessionMetrics;
use crate::warm::Chain;

/// Minimum size beyond the base image for a heap to be cached. Smaller heaps restore from blobs in milliseconds.
const BYTES_MIN: u64 = 1 << 20;
/// Maximum average write rate, because the Raft log shares the disk. Heaps that would exceed it are not cached.
const BYTES_PER_SECOND: u64 = 64 << 20;
/// A file is written only if the free disk space exceeds this multiple of its size.
const FREE_SPACE_FACTOR: u64 = 4;
/// Interval between checks for low disk space.
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub struct HeapCache {
    directory: PathBuf,
    bytes_max: u64,
    files_max: usize,
    state: Mutex<State>,
    stop: CancellationToken,
}

struct State {
    files: LruCache<HeapId, Arc<CachedHeap>>,
    /// The earliest time for the next write, or `None` while a write is in progress.
    next: Option<Instant>,
    /// The heap that is being written.
    writing: Option<HeapId>,
}

struct CachedHeap {
    heap: LocalHeap,
    owner: Owner,
    checksums: Vec<u32>,
}

impl HeapCache {
    /// Starts a cache in `directory` that is cleared whenever disk space is low. The cache is disabled on tmpfs.
    pub fn start(
        jobs: &Jobs,
        directory: PathBuf,
        bytes_max: u64,
        files_max: usize,
        cluster: Cluster,
        metrics: SessionMetrics,
    ) -> Arc<Self> {
        let kind = rustix::fs::statfs(&directory);
        let is_disk = kind.is_ok_and(|stats| stats.f_type != libc::TMPFS_MAGIC);
        let cache = Arc::new(Self {
            directory,
            bytes_max: if is_disk { bytes_max } else { 0 },
            files_max,
            state: Mutex::new(State {
                files: LruCache::unbounded(),
                next: Some(Instant::now()),
                writing: None,
            }),
            stop: CancellationToken::new(),
        });
        let disk_checks = disk_check_loop(Arc::downgrade(&cache), cluster, metrics);
        jobs.spawn("heap cache", disk_checks);
        cache
    }

    /// Stops all writes to the cache.
    pub fn close(&self) {
        self.stop.cancel();
    }

    /// Returns a cached heap and a future that verifies its checksums. No code may run in the heap until that passes.
    pub fn get(&self, heap: HeapId) -> Option<(LocalHeap, impl Future<Output = bool>)> {
        let cached = Arc::clone(self.state().files.get(&heap)?);
        let found = cached.heap.copy();
        let checked = spawn_blocking(move || {
            let checksums = cached.heap.file.checksums();
            checksums.is_ok_and(|checksums| checksums == cached.checksums)
        });
        let is_whole = async move {
            let is_whole = checked.await.unwrap_or(false);
            if !is_whole {
                tracing::error!(%heap, "a cached heap is damaged; check this node's disk");
                self.state().files.pop(&heap);
            }
            is_whole
        };
        Some((found, is_whole))
    }

    /// Caches the heap of a process that is about to exit, if the size limits and the write rate limit allow it. The
    /// write is abandoned once `is_wanted` returns false.
    pub async fn put(
        &self,
        session: &Session,
        chain: Chain,
        owner: Owner,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) {
        let (heap, engine) = (HeapId(session.state().0), session.engine());
        let bytes = session.changed_pages() * PAGE as u64;
        let all_bytes = session.pages() * PAGE as u64;
        let grown_bytes = all_bytes.saturating_sub(engine.base().file_bytes());
        let is_worth = grown_bytes >= BYTES_MIN && bytes <= self.bytes_max && engine.maps_files();
        if !is_worth || !self.begin(heap) {
            return;
        }
        let started = Instant::now();
        // The reason to abandon the write may have passed by the time that the write reports it.
        let abandoned = self.stop.child_token();
        let continues = {
            let abandoned = abandoned.clone();
            move || {
                if !is_wanted() {
                    abandoned.cancel();
                }
                !abandoned.is_cancelled()
            }
        };
        let written = self.write(session, chain, owner, bytes, continues).await;
        let mut state = self.state();
        state.writing = None;
        state.next = Some(started + Duration::from_millis(bytes * 1000 / BYTES_PER_SECOND));
        match written {
            Ok(None) => {}
            Ok(Some(cached)) => {
                tracing::debug!(%heap, bytes, "cached a heap");
                state.files.put(heap, Arc::new(cached));
                while let Some(victim) = self.victim(&state) {
                    state.files.pop(&victim);
                }
            }
            Err(_) if abandoned.is_cancelled() => {}
            Err(error) => tracing::warn!(error = error_chain(&error), "failed to cache a heap"),
        }
    }

    /// The heaps that are cached or being written.
    pub fn heaps(&self) -> Vec<HeapId> {
        let state = self.state();
        let cached = state.files.iter().map(|(heap, _)| *heap);
        cached.chain(state.writing).collect()
    }

    /// Removes a heap. Returns false if it is still being written.
    pub fn remove(&self, heap: HeapId) -> bool {
        let mut state = self.state();
        state.files.pop(&heap);
        state.writing != Some(heap)
    }

    /// The next heap to evict, if the cache exceeds a limit.
    fn victim(&self, state: &State) -> Option<HeapId> {
        let shortage = Shortage::of(
            state.files.len() > self.files_max,
            state.bytes() > self.bytes_max,
        )?;
        let oldest_first = (0..).zip(state.files.iter().rev());
        shortage.victim(oldest_first.map(|(used, (heap, cached))| Candidate {
            key: *heap,
            owner: cached.owner.clone(),
            bytes: cached.heap.file.bytes(),
            used,
        }))
    }

    fn begin(&self, heap: HeapId) -> bool {
        let mut state = self.state();
        let may_write = state.files.get(&heap).is_none()
            && state.next.take_if(|due| *due <= Instant::now()).is_some();
        if may_write {
            state.writing = Some(heap);
        }
        may_write
    }

    async fn write(
        &self,
        session: &Session,
        chain: Chain,
        owner: Owner,
        bytes: u64,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<Option<CachedHeap>, SessionError> {
        let directory = self.directory.clone();
        let file = blocking(move || {
            let disk = rustix::fs::statvfs(&directory)?;
            let has_free_space = disk.f_bavail * disk.f_frsize > FREE_SPACE_FACTOR * bytes;
            has_free_space
                .then(|| tempfile::tempfile_in(directory))
                .transpose()
        });
        let Some(file) = file.await? else {
            return Ok(None);
        };
        let file = session.copy_to(file, is_wanted).await?;
        let engine = session.engine().id();
        blocking(move || {
            Ok(Some(CachedHeap {
                owner,
                checksums: file.checksums()?,
                heap: LocalHeap {
                    file,
                    engine,
                    chain,
                },
            }))
        })
        .await
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn bytes(&self) -> u64 {
        self.files
            .iter()
            .map(|(_, cached)| cached.heap.file.bytes())
            .sum()
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, SessionError> {
    let worked = spawn_blocking(work).await.map_err(std::io::Error::from);
    worked.flatten().map_err(SessionError::Entry)
}

async fn disk_check_loop(cache: Weak<HeapCache>, cluster: Cluster, metrics: SessionMetrics) {
    loop {
        tokio::time::sleep(DISK_CHECK_INTERVAL).await;
        let Some(cache) = cache.upgrade() else {
            return;
        };
        if cluster.disk_level() != DiskLevel::Roomy {
            cache.state().files.clear();
        }
        metrics.cached(cache.state().bytes());
    }
}
