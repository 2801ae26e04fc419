//! Tracks pending commands that will reference blobs. Until they are written, those blobs are unreferenced but must
//! not be garbage collected.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use storage::BlobId;
use tokio::sync::Notify;

/// This node's pending commands that will reference blobs. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct PendingReferences(Arc<Inner>);

#[derive(Default)]
struct Inner {
    open: Mutex<ActiveGuards>,
    ended: Notify,
}

#[derive(Default)]
struct ActiveGuards {
    next: u64,
    numbers: BTreeSet<u64>,
    /// The blobs of the guards that list theirs, by guard number.
    listed: HashMap<u64, HashSet<BlobId>>,
    /// The blobs that any other guard may cover, each with the value of `next` when it was stored.
    unlisted: VecDeque<(u64, BlobId)>,
}

impl ActiveGuards {
    /// The number of the oldest guard that does not list its blobs, or `u64::MAX`.
    fn oldest_unlisted(&self) -> u64 {
        let oldest = self
            .numbers
            .iter()
            .find(|number| !self.listed.contains_key(*number));
        oldest.copied().unwrap_or(u64::MAX)
    }

    /// Forgets the unlisted blobs that were stored before all the guards that could cover them.
    fn prune(&mut self) {
        let oldest = self.oldest_unlisted();
        let expired = self.unlisted.partition_point(|(next, _)| *next <= oldest);
        self.unlisted.drain(..expired);
    }
}

/// A guard that is held from before a blob is stored until the command that references it is written.
pub struct ReferenceGuard {
    of: PendingReferences,
    number: u64,
}

impl PendingReferences {
    pub fn begin(&self) -> ReferenceGuard {
        let mut open = self.open();
        let number = open.next;
        open.next += 1;
        open.numbers.insert(number);
        ReferenceGuard {
            of: self.clone(),
            number,
        }
    }

    /// Notes that a blob is about to be stored under one of the current guards.
    pub fn note_store(&self, id: BlobId) {
        let mut open = self.open();
        let next = open.next;
        open.unlisted.push_back((next, id));
        open.prune();
    }

    /// Returns the blobs that the current guards may cover.
    pub fn blobs(&self) -> HashSet<BlobId> {
        let open = self.open();
        let unlisted = open.unlisted.iter().map(|(_, id)| id);
        open.listed
            .values()
            .flatten()
            .chain(unlisted)
            .copied()
            .collect()
    }

    /// Waits until all guards that were created before this call have been dropped.
    pub async fn settled(&self) {
        let next = self.open().next;
        loop {
            let ended = self.0.ended.notified();
            if self.open().numbers.first().is_none_or(|it| *it >= next) {
                return;
            }
            ended.await;
        }
    }

    /// Like [`Self::settled`], but ignores the long-lived guards that list their blobs.
    pub async fn unlisted_settled(&self) {
        let next = self.open().next;
        loop {
            let ended = self.0.ended.notified();
            if self.open().oldest_unlisted() >= next {
                return;
            }
            ended.await;
        }
    }

    fn open(&self) -> MutexGuard<'_, ActiveGuards> {
        self.0.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReferenceGuard {
    /// Restricts the guard to the blobs that are passed to [`Self::add`]. Use this for a long-lived guard, which would
    /// otherwise keep every owner's new garbage from being discarded.
    pub fn listing(self) -> Self {
        self.of.open().listed.insert(self.number, HashSet::new());
        self
    }

    /// Adds a blob to a listing guard, before the blob is stored.
    pub fn add(&self, id: BlobId) {
        if let Some(blobs) = self.of.open().listed.get_mut(&self.number) {
            blobs.insert(id);
        }
    }
}

impl Drop for ReferenceGuard {
    fn drop(&mut self) {
        let mut open = self.of.open();
        open.numbers.remove(&self.number);
        open.listed.remove(&self.number);
        open.prune();
        drop(open);
        self.of.0.ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_blob_is_pending_while_a_guard_may_cover_it() {
        let references = PendingReferences::default();
        let [listed, unlisted] = [b"a", b"b"].map(|bytes| BlobId::of(bytes));
        let upload = references.begin().listing();
        upload.add(listed);
        let commit = references.begin();
        references.note_store(unlisted);
        let _later = references.begin();
        assert_eq!(references.blobs(), HashSet::from([listed, unlisted]));
        drop(commit);
        assert_eq!(references.blobs(), HashSet::from([listed]));
        drop(upload);
        assert!(references.blobs().is_empty());
    }

    #[tokio::test]
    async fn waits_only_for_earlier_guards() {
        let namings = PendingReferences::default();
        namings.settled().await;
        let first = namings.begin();
        let mut settled = Box::pin(namings.settled());
        assert_eq!((&mut settled).now_or_never(), None);
        let _second = namings.begin();
        drop(first);
        settled.await;
    }
}
