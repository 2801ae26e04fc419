//! The reflog: the heads that sessions had before they were moved or deleted, so that those changes can be undone.

use base::names::Name;
use cluster::proto::LeftBy;
use common::caller::Caller;
use stored_data::internal_error::RecordKey;

use crate::{Error, HeapId, Sessions};

/// A reflog entry: a heap that was a session's head until the session was moved or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionReflogEntry {
    /// The former head.
    pub heap: HeapId,
    /// Number of commits leading to the heap.
    pub commits: u64,
    /// The operation that moved the session away from the heap.
    pub by: LeftBy,
    /// Time of the operation, in milliseconds since the Unix epoch.
    pub left_ms: u64,
}

impl Sessions {
    /// Returns a page of a session name's reflog, newest first, and the cursor of the next page. No session
    /// needs to have that name any more.
    ///
    /// # Errors
    /// Fails if `limit` is out of range or the cluster state cannot be read.
    pub async fn reflog(
        &self,
        caller: &Caller,
        name: &str,
        cursor: Option<u64>,
        limit: usize,
    ) -> Result<(Vec<SessionReflogEntry>, Option<u64>), Error> {
        super::check_limit(limit)?;
        self.refuse_chat_name(&caller.name(name))?;
        let state = self.inner.cluster.linearizable(caller.deadline()).await?;
        let mut left = Vec::new();
        let page = state
            .left_heaps_before(&caller.name(name), cursor, limit)
            .await?;
        let next = page
            .rows
            .last()
            .filter(|_| page.more)
            .map(|(index, _)| *index);
        for (index, record) in page.rows {
            // Skip heaps that were garbage collected, because they cannot be restored.
            if let Some(commit) = state.commit(&record.heap_id).await? {
                left.push(SessionReflogEntry {
                    heap: HeapId(RecordKey::Reflog(index).id("heap_id", &record.heap_id)?),
                    commits: commit.number,
                    by: record.left_by(),
                    left_ms: record.left_ms,
                });
            }
        }
        Ok((left, next))
    }

    /// Returns the heap that the session moved away from in the log entry at `index`.
    pub(crate) async fn previous_head(
        &self,
        name: &Name,
        index: u64,
    ) -> Result<Option<HeapId>, Error> {
        match self.inner.cluster.state().left_heap(name, index).await? {
            Some(record) => {
                HeapId::from_record(RecordKey::Reflog(index), "heap_id", &record.heap_id)
            }
            None => Ok(None),
        }
    }
}
