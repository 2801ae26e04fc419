//! How far the leader has archived the log. Code that deletes from the bucket waits for it, because a restore needs
//! every object that the archived state refers to.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use cluster::node::Cluster;
use storage::BucketFailure;
use tokio::sync::{Notify, watch};

/// Interval at which a wait checks that this node still leads.
const LEADER_CHECK_PERIOD: Duration = Duration::from_secs(1);

/// Connects the archiver with the code that waits for it. Cheap to clone.
#[derive(Clone, Default)]
pub struct ArchiveProgress {
    index: watch::Sender<u64>,
    demand: Arc<Notify>,
    conflict: watch::Sender<Option<BucketFailure>>,
}

impl ArchiveProgress {
    /// The index of the last entry that this node has archived.
    pub fn index(&self) -> u64 {
        *self.index.borrow()
    }

    /// Watches [`Self::index`].
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.index.subscribe()
    }

    /// Records that the log is archived up to `index`.
    pub(crate) fn advance(&self, index: u64) {
        self.index.send_if_modified(|known| {
            let is_later = *known < index;
            *known = index.max(*known);
            is_later
        });
    }

    /// Why this leader does not archive: the bucket holds a history that the cluster lacks.
    pub(crate) fn conflict(&self) -> Option<BucketFailure> {
        self.conflict.borrow().clone()
    }

    /// Sets or clears [`Self::conflict`].
    pub(crate) fn set_conflict(&self, description: Option<String>) {
        self.conflict.send_modify(|conflict| {
            let since = conflict
                .take()
                .map_or_else(SystemTime::now, |old| old.since);
            *conflict = description.map(|why| BucketFailure { since, why });
        });
    }

    /// Resolves when a waiter asks for a round before it is due.
    pub(crate) async fn demanded(&self) {
        self.demand.notified().await;
    }

    /// Has the leader archive all applied entries now.
    ///
    /// # Errors
    /// Returns the last applied index if this node stops leading, or the deadline passes.
    pub(crate) async fn flush(&self, cluster: &Cluster, deadline: Instant) -> Result<(), u64> {
        let applied = cluster.state().applied().map_or(0, |entry| entry.index);
        let mut archived = self.subscribe();
        while *archived.borrow_and_update() < applied {
            if !cluster.leads() || Instant::now() >= deadline {
                return Err(applied);
            }
            self.demand.notify_one();
            let _ = tokio::time::timeout(LEADER_CHECK_PERIOD, archived.changed()).await;
        }
        Ok(())
    }
}
