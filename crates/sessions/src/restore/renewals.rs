//! Remaps heaps that have grown inside their processes, either with the commit of a run that added much memory, or later
//! between runs, one heap at a time. The same loop collects the garbage of idle sessions.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use base::erased::TrackerExt as _;
use common::util::error_chain::error_chain;
use process_image::layout::PAGE;
use process_image::{Extents, StateId};
use supervisor::session::{HeapFile, RemapUrgency, StateSource};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::warm::{Slot, WarmProcess};
use crate::{HeapId, Inner};

/// A session with no run for this long counts as idle. Also the maximum wait for a busy session's lock.
const PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of queued requests. A session that is dropped or skipped asks again after its next run.
const REQUESTS_MAX: usize = 256;

/// The queue of sessions to remap, and the background task that processes it.
#[derive(Default)]
pub struct Renewals {
    requests: Mutex<Vec<RenewalRequest>>,
    wakeup: Arc<Notify>,
    stop: CancellationToken,
}

struct RenewalRequest {
    slot: Weak<Slot>,
    used: u64,
    due: RemapUrgency,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Renewals {
    /// Starts the background task, which stops with the session service.
    pub(crate) fn start(inner: &Arc<Inner>) {
        let wakeup = Arc::clone(&inner.warm.renewals.wakeup);
        let renewals = renew_loop(Arc::downgrade(inner), wakeup);
        inner.jobs.spawn("heap renewal", renewals);
    }

    /// Queues a session whose run has just ended.
    pub fn request(&self, slot: &Arc<Slot>, due: RemapUrgency) {
        let (used, slot) = (slot.used.load(Ordering::Relaxed), Arc::downgrade(slot));
        let mut requests = lock(&self.requests);
        requests.retain(|request| !request.slot.ptr_eq(&slot));
        if requests.len() < REQUESTS_MAX {
            requests.push(RenewalRequest { slot, used, due });
            self.wakeup.notify_one();
        }
    }

    /// Abandons a remap in progress, whose thread would outlive the background task.
    pub fn close(&self) {
        self.stop.cancel();
    }
}

impl Drop for Renewals {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

async fn renew_loop(sessions: Weak<Inner>, wakeup: Arc<Notify>) {
    loop {
        wakeup.notified().await;
        let Some(inner) = sessions.upgrade() else {
            return;
        };
        let request = std::mem::take(&mut *lock(&inner.warm.renewals.requests));
        tokio::time::sleep(PAUSE).await;
        for request in request {
            Box::pin(inner.renew(request)).await;
        }
    }
}

impl Inner {
    /// Copies the state of a run that is being committed as `heap`. After a failure, the session is remapped later.
    pub(crate) async fn copy_grown_state(
        &self,
        state: StateSource,
        heap: HeapId,
    ) -> Option<Arc<HeapFile>> {
        let _budget = self.restore_budget.try_take(state.pages() * PAGE as u64)?;
        let file = state.into_file(StateId(heap.0)).await;
        file.inspect_err(|error| {
            tracing::warn!(error = error_chain(error), "failed to copy a heap")
        })
        .ok()
    }

    /// Replaces a session's process with one that maps `file`. After a failure, the session keeps its process.
    pub(crate) async fn move_to_file(&self, process: &mut WarmProcess, file: Arc<HeapFile>) {
        match process.session.move_to(file).await {
            Ok(previous) => {
                self.warm.opened(process);
                self.tasks.spawn_boxed(previous.close());
            }
            Err(error) => tracing::warn!(error = error_chain(&error), "failed to remap a heap"),
        }
    }

    /// Collects or remaps a session's heap if that is still due and memory is available. Returns `None` otherwise.
    async fn renew(&self, request: RenewalRequest) -> Option<()> {
        let slot = request.slot.upgrade()?;
        let acquire = Arc::clone(&slot.state).lock_owned();
        let stop = self.warm.renewals.stop.clone();
        let is_wanted = move |due| {
            let is_idle = slot.is_idle() && slot.used.load(Ordering::Relaxed) == request.used;
            !stop.is_cancelled() && (due == RemapUrgency::Now || is_idle)
        };
        if !is_wanted(request.due) {
            return None;
        }
        let mut state = tokio::time::timeout(PAUSE, acquire).await.ok()?;
        let process = state.process.as_mut()?;
        // A collection rewrites much of the heap, so remapping waits until the next run has committed it.
        if process.session.is_collection_due()
            && is_wanted(RemapUrgency::WhenIdle)
            && self.memory.has_room(process.exclusive_bytes())
            && process.session.collect_garbage().await
        {
            tracing::debug!("collected an idle session's garbage");
            process.update_memory_usage();
            drop(state);
            self.evict_excess(0);
            return Some(());
        }
        let due = process.session.remap_due().filter(|due| is_wanted(*due))?;
        let is_wanted = move || is_wanted(due);
        let pages = process.session.pages();
        let _budget = self.restore_budget.try_take(pages * PAGE as u64)?;
        let renewed = process
            .session
            .remap(Extents::LARGE, is_wanted.clone())
            .await;
        match &renewed {
            Ok(_) => {
                tracing::debug!(pages, "remapped a heap");
                self.warm.opened(process);
            }
            Err(error) if is_wanted() => {
                tracing::warn!(error = error_chain(error), "failed to remap a heap");
                process.session.postpone_remap();
            }
            Err(_) => {}
        }
        drop(state);
        self.evict_excess(0);
        renewed.ok()?.close().await;
        Some(())
    }
}
