//! Heaps with data whose processes had to make room, on this node's disk as they were in memory: to go on, such a session is
//! checked and mapped, and nothing is unpacked.
//!
//! The files have no names, so nothing else writes to them and none outlives the node. The blobs say the same.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use cluster::node::{Cluster, DiskLevel};
use lru::LruCache;
use process_image::layout::PAGE;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::HeapId;
use super::figures::Figures;
use super::mapped::InFile;
use super::warm::Chain;
use crate::error_chain::error_chain;
use crate::workers::session::{Session, SessionError};

/// A heap with less beside the base image comes from its blobs in some milliseconds.
const BYTES_MIN: u64 = 1 << 20;
/// Each takes a descriptor.
const FILES_MAX: usize = 1024;
/// On average no more is written: the log needs the same disk. Heaps that come sooner are not kept.
const BYTES_PER_SECOND: u64 = 64 << 20;
/// A file leaves so many times its size free.
const FREE_TIMES: u64 = 4;
/// How often it is looked whether the disk is low.
const LOOK_PERIOD: Duration = Duration::from_secs(1);

pub struct HeapCache {
    directory: PathBuf,
    bytes_max: u64,
    state: Mutex<State>,
    stop: CancellationToken,
}

struct State {
    files: LruCache<HeapId, Arc<Kept>>,
    /// When the next may be written; never while one is.
    next: Option<Instant>,
}

struct Kept {
    heap: InFile,
    checksums: Vec<u32>,
}

impl HeapCache {
    /// One in a directory, emptied whenever the node's disk is low. There is none on a file system that is memory.
    pub fn start(
        directory: PathBuf,
        bytes_max: u64,
        cluster: Cluster,
        figures: Figures,
    ) -> Arc<Self> {
        let kind = rustix::fs::statfs(&directory);
        let is_disk = kind.is_ok_and(|it| it.f_type != libc::TMPFS_MAGIC);
        let cache = Arc::new(Self {
            directory,
            bytes_max: if is_disk { bytes_max } else { 0 },
            state: Mutex::new(State {
                files: LruCache::unbounded(),
                next: Some(Instant::now()),
            }),
            stop: CancellationToken::new(),
        });
        let looks = look_loop(Arc::downgrade(&cache), cluster, figures);
        tokio::spawn(cache.stop.clone().run_until_cancelled_owned(looks));
        cache
    }

    /// Nothing is written from here on.
    pub fn close(&self) {
        self.stop.cancel();
    }

    /// A heap, and whether its file is as it was written: nothing may run in it before that is known.
    pub fn get(&self, heap: HeapId) -> Option<(InFile, impl Future<Output = bool>)> {
        let kept = Arc::clone(self.state().files.get(&heap)?);
        let found = kept.heap.copy();
        let checked = spawn_blocking(move || {
            let checksums = kept.heap.file.checksums();
            checksums.is_ok_and(|it| it == kept.checksums)
        });
        let is_whole = async move {
            let is_whole = checked.await.unwrap_or(false);
            if !is_whole {
                tracing::error!(%heap, "a heap in the cache is damaged: check this node's disk");
                self.state().files.pop(&heap);
            }
            is_whole
        };
        Some((found, is_whole))
    }

    /// Keeps the state of a process that is about to end, if that is worth it and the disk has the time.
    pub async fn put(&self, session: &Session, chain: Chain) {
        let (heap, engine) = (HeapId(session.state().0), session.engine());
        let bytes = session.changed_pages() * PAGE as u64;
        let all_bytes = session.pages() * PAGE as u64;
        let grown_bytes = all_bytes.saturating_sub(engine.base().file_bytes());
        let is_worth = grown_bytes >= BYTES_MIN && bytes <= self.bytes_max && engine.maps_files();
        if !is_worth || !self.begin(heap) {
            return;
        }
        let begun = Instant::now();
        let written = self.write(session, chain, bytes).await;
        let mut state = self.state();
        state.next = Some(begun + Duration::from_millis(bytes * 1000 / BYTES_PER_SECOND));
        match written {
            Ok(None) => {}
            Ok(Some(kept)) => {
                tracing::debug!(%heap, bytes, "a heap is in the cache");
                state.files.put(heap, Arc::new(kept));
                while state.bytes() > self.bytes_max || state.files.len() > FILES_MAX {
                    state.files.pop_lru();
                }
            }
            Err(_) if self.stop.is_cancelled() => {}
            Err(error) => tracing::warn!(error = error_chain(&error), "a heap is not cached"),
        }
    }

    fn begin(&self, heap: HeapId) -> bool {
        let mut state = self.state();
        state.files.get(&heap).is_none() && state.next.take_if(|it| *it <= Instant::now()).is_some()
    }

    async fn write(
        &self,
        session: &Session,
        chain: Chain,
        bytes: u64,
    ) -> Result<Option<Kept>, SessionError> {
        let directory = self.directory.clone();
        let file = blocking(move || {
            let disk = rustix::fs::statvfs(&directory)?;
            let has_room = disk.f_bavail * disk.f_frsize > FREE_TIMES * bytes;
            has_room
                .then(|| tempfile::tempfile_in(directory))
                .transpose()
        });
        let Some(file) = file.await? else {
            return Ok(None);
        };
        let stop = self.stop.clone();
        let file = session.copy_to(file, move || !stop.is_cancelled()).await?;
        let engine = session.engine().id();
        blocking(move || {
            Ok(Some(Kept {
                checksums: file.checksums()?,
                heap: InFile {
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
        self.files.iter().map(|(_, it)| it.heap.file.bytes()).sum()
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, SessionError> {
    let worked = spawn_blocking(work).await.map_err(std::io::Error::from);
    worked.flatten().map_err(SessionError::Entry)
}

async fn look_loop(cache: Weak<HeapCache>, cluster: Cluster, figures: Figures) {
    loop {
        tokio::time::sleep(LOOK_PERIOD).await;
        let Some(cache) = cache.upgrade() else {
            return;
        };
        if cluster.disk_level() != DiskLevel::Roomy {
            cache.state().files.clear();
        }
        figures.cached(cache.state().bytes());
    }
}
