//! The background thread that writes in-memory changes to disk.
//!
//! Replies to unsettled proposals are very short-lived rows. With many concurrent writers, they are as numerous as all
//! other changes, and each would be inserted into the database only to be deleted again. They therefore stay in memory,
//! and each batch stores the current ones in its header.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::control::{Control, MergeAction};
use super::{Store, StoreError, read, write};

/// The merge thread's state. Its reference to the store is weak, so that the thread does not keep the store open.
pub(super) struct MergeThread {
    pub store: Weak<Store>,
    pub control: Arc<Control>,
    /// Maximum time to wait for more changes before writing a batch.
    pub delay: Duration,
}

impl MergeThread {
    /// Runs until the store is closed or fails.
    pub fn run(self) {
        loop {
            let next = self.control.next(self.delay);
            let done = match (next, self.store.upgrade()) {
                (MergeAction::Stop, _) | (_, None) => return,
                // A failed write would stop the node, and the log already has these changes.
                (MergeAction::Write, Some(store))
                    if is_disk_full(&store) && self.control.try_postpone() =>
                {
                    Ok(())
                }
                (MergeAction::Write, Some(store)) => merge(&store).map(|()| self.control.written()),
                (MergeAction::LookAgain, Some(store)) => load_filter_keys(&store),
            };
            match done {
                Ok(()) => {}
                Err(error) => {
                    tracing::error!(%error, "cannot write the state; this node must stop");
                    return self.control.fail(error);
                }
            }
        }
    }
}

fn is_disk_full(store: &Store) -> bool {
    matches!(
        store.snapshots.require_free_space(0),
        Err(StoreError::NoRoom { .. })
    )
}

fn load_filter_keys(store: &Store) -> Result<(), StoreError> {
    let (base, rows) = {
        let layers = read(&store.layers);
        (Arc::clone(&layers.base), layers.synced.rows())
    };
    base.load_filter_keys(rows)
}

/// Writes all buffered changes as one batch and syncs it.
fn merge(store: &Store) -> Result<(), StoreError> {
    let (frozen, base) = {
        let mut layers = write(&store.layers);
        if layers.header.last_applied == layers.synced.last_applied
            && layers.header.index == layers.synced.index
        {
            return Ok(());
        }
        (layers.freeze(), Arc::clone(&layers.base))
    };
    base.write(frozen.overlay.iter(), &frozen.header)?;
    store
        .writes
        .record(frozen.overlay.iter().map(|(key, _)| key));
    base.sync()?;
    base.require_no_blobs()?;
    store.disk_bytes.store(base.bytes()?, Ordering::Relaxed);
    let mut layers = write(&store.layers);
    layers.frozen = None;
    layers.synced = frozen.header.clone();
    Ok(())
}
