//! Reports new commits and deleted sessions to the services that clean up after them.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::{broadcast, mpsc};

use crate::proto::{CommitRecord, SessionRecord};

/// Maximum number of unread commits. A subscriber that falls further behind is disconnected.
const COMMITS_MAX: usize = 65_536;
/// Maximum number of unread deletions.
const DELETIONS_MAX: usize = 256;

/// A new commit, which is not packed yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InlineCommit {
    /// The commit's heap.
    pub heap: Vec<u8>,
    /// The parent's heap.
    pub parent: Vec<u8>,
    /// The session that made the commit; empty if there is none.
    pub session_id: Vec<u8>,
    /// The heap's owner.
    pub owner: String,
    /// The size of the payload in its row.
    pub bytes: usize,
    /// The blob that holds the delta; empty if that is inline.
    pub delta_blob: Vec<u8>,
}

pub(super) struct HistoryEvents {
    commits: Mutex<Option<mpsc::Sender<InlineCommit>>>,
    deletions: broadcast::Sender<Vec<u8>>,
}

impl HistoryEvents {
    pub fn new() -> Self {
        Self {
            commits: Mutex::default(),
            deletions: broadcast::Sender::new(DELETIONS_MAX),
        }
    }

    pub fn subscribe_commits(&self) -> mpsc::Receiver<InlineCommit> {
        let (sender, receiver) = mpsc::channel(COMMITS_MAX);
        *self.commits() = Some(sender);
        receiver
    }

    pub fn subscribe_deletions(&self) -> broadcast::Receiver<Vec<u8>> {
        self.deletions.subscribe()
    }

    /// Publishes the rows that a batch of entries has added and deleted. The changes must already be readable.
    pub fn publish(&self, new_commits: &[Bytes], deleted_sessions: &[Bytes]) {
        for row in deleted_sessions {
            let session = SessionRecord::decode(&row[..]).unwrap_or_default();
            let _ = self.deletions.send(session.heap_id);
        }
        let mut subscriber = self.commits();
        for row in new_commits {
            let Some(sender) = &*subscriber else { return };
            let record = CommitRecord::decode(&row[..]).unwrap_or_default();
            let commit = InlineCommit {
                bytes: record.inline_bytes(),
                heap: record.heap_id,
                parent: record.parent,
                session_id: record.session_id,
                owner: record.owner,
                delta_blob: record.delta_blob,
            };
            if sender.try_send(commit).is_err() {
                *subscriber = None;
            }
        }
    }

    /// Tells the subscribers that they have missed events, after the whole state has been replaced.
    pub fn reset(&self) {
        *self.commits() = None;
        let _ = self.deletions.send(Vec::new());
    }

    fn commits(&self) -> MutexGuard<'_, Option<mpsc::Sender<InlineCommit>>> {
        self.commits.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
