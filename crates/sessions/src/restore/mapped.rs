//! Tracks the heap files that this node's processes map. A process that opens the same heap maps the same file, so
//! sessions forked from one heap share its memory and start immediately.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use process_image::layout::PAGE;
use supervisor::EngineId;
use supervisor::session::{HeapFile, Session};
use tokio::sync::OwnedMutexGuard;

use crate::HeapId;
use crate::usage::{Total, UsageGuard};
use crate::warm::Chain;

/// A heap in a local file, which can be opened without reading blobs.
pub struct LocalHeap {
    pub file: Arc<HeapFile>,
    pub engine: EngineId,
    /// The deltas that a restore from blobs would have to read.
    pub chain: Chain,
}

impl LocalHeap {
    pub fn copy(&self) -> Self {
        Self {
            file: Arc::clone(&self.file),
            engine: self.engine,
            chain: self.chain.branch(),
        }
    }
}

/// A mapped file whose memory is counted once, however many processes share it.
pub struct SharedHeapFile {
    heap: LocalHeap,
    pub bytes: UsageGuard,
}

#[derive(Default)]
pub struct MappedHeaps {
    files: Mutex<HashMap<HeapId, Weak<SharedHeapFile>>>,
    making: HeapLocks,
}

/// One lock for each heap.
#[derive(Default)]
pub struct HeapLocks(Mutex<HashMap<HeapId, Weak<tokio::sync::Mutex<()>>>>);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MappedHeaps {
    pub fn get(&self, heap: HeapId) -> Option<LocalHeap> {
        let shared = lock(&self.files).get(&heap)?.upgrade()?;
        Some(shared.heap.copy())
    }

    /// Registers the file that a newly opened process maps, if there is one.
    pub fn share(
        &self,
        session: &Session,
        chain: &Chain,
        bytes: &Total,
    ) -> Option<Arc<SharedHeapFile>> {
        let file = session.file()?;
        let heap = HeapId(file.state().0);
        let mut files = lock(&self.files);
        let known = files.get(&heap).and_then(Weak::upgrade);
        if let Some(known) = known.filter(|known| Arc::ptr_eq(&known.heap.file, file)) {
            return Some(known);
        }
        let shared = Arc::new(SharedHeapFile {
            bytes: bytes.count(file.pages() * PAGE as u64),
            heap: LocalHeap {
                file: Arc::clone(file),
                engine: session.engine().id(),
                // The file beneath an overlay is a template's, whose deltas are never counted.
                chain: if file.state() == session.state() {
                    chain.branch()
                } else {
                    Chain::default()
                },
            },
        });
        files.retain(|_, shared| shared.strong_count() > 0);
        files.insert(heap, Arc::downgrade(&shared));
        Some(shared)
    }

    /// Stops offering the file that `session` maps to other processes.
    pub fn forget(&self, session: &Session) {
        let is_same_file = |shared: Arc<SharedHeapFile>| {
            session
                .file()
                .is_some_and(|file| Arc::ptr_eq(file, &shared.heap.file))
        };
        lock(&self.files).retain(|_, shared| !shared.upgrade().is_some_and(is_same_file));
    }

    /// Waits for other restores of the same heap to finish, because they leave a file that can be reused.
    pub async fn lock_restore(&self, heap: HeapId) -> OwnedMutexGuard<()> {
        self.making.lock(heap).await
    }
}

impl HeapLocks {
    pub async fn lock(&self, heap: HeapId) -> OwnedMutexGuard<()> {
        let restore_lock = {
            let mut making = lock(&self.0);
            making.retain(|_, lock| lock.strong_count() > 0);
            let restore_lock = making.get(&heap).and_then(Weak::upgrade);
            let restore_lock = restore_lock.unwrap_or_default();
            making.insert(heap, Arc::downgrade(&restore_lock));
            restore_lock
        };
        restore_lock.lock_owned().await
    }
}
