//! Queries for what refers to a heap, with which the history limit avoids reading unrelated rows.

use base::erased::boxed;
use bytes::Bytes;

use super::indexes::{KeyRange, suffixes};
use super::{PAGE_ROWS_MAX, Page, StateReader, read_record};
use crate::proto::{CommitRecord, IdempotencyRecord, KeyedResponse, TaskRecord};
use crate::state::index::keys::{self, Index, Referrer};
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

/// What holds a heap, apart from its children and templates.
#[derive(Clone, Debug, Default)]
pub struct HeapHolders {
    /// The session that committed the heap, whether or not it is still there. Empty if there is none.
    pub author: Vec<u8>,
    /// Another session is at the heap.
    pub has_session: bool,
    /// An agent's workspace is at the heap, or an agent has inherited turns from its history.
    pub has_agent: bool,
    /// A tag points at the heap.
    pub has_tag: bool,
    /// A task names the heap.
    pub has_task: bool,
}

fn has_prefix(store: &Store, prefix: &Bytes) -> Result<bool, StoreError> {
    Ok(KeyRange::with_prefix(prefix).keys(store, 0)?.more)
}

impl StateReader {
    async fn referrers(
        &self,
        heap: &[u8],
        kind: Referrer,
        after: Option<Vec<u8>>,
    ) -> Result<Page<Bytes>, StoreError> {
        let prefix = keys::heap_referrers(heap, kind);
        self.read_index(Table::Commits, move |store| {
            suffixes(store, &prefix, after.as_deref(), PAGE_ROWS_MAX)
        })
        .await
    }

    /// Finds what holds a heap.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn heap_holders(&self, heap: Vec<u8>) -> Result<HeapHolders, StoreError> {
        self.read_index(Table::Commits, move |store| {
            let has = |kind| has_prefix(store, &keys::heap_referrers(&heap, kind));
            let commit: Option<CommitRecord> = read_record(store, &table::commit(&heap))?;
            Ok(HeapHolders {
                author: commit.map(|commit| commit.session_id).unwrap_or_default(),
                has_session: has(Referrer::Session)?,
                has_agent: has(Referrer::Workspace)? || has(Referrer::Agent)?,
                has_tag: has_prefix(store, &table::heap_tags(&heap))?,
                has_task: has(Referrer::Task)?,
            })
        })
        .await
    }

    /// Lists the heaps whose parent is `heap`, in order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn heap_children(
        &self,
        heap: &[u8],
        after: Option<Vec<u8>>,
    ) -> Result<Page<Vec<u8>>, StoreError> {
        Ok(self
            .referrers(heap, Referrer::Child, after)
            .await?
            .map(Vec::from))
    }

    /// Lists the ids of the sessions that are at a heap without having committed it, except for agents' workspaces.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn heap_sessions(
        &self,
        heap: &[u8],
        after: Option<Vec<u8>>,
    ) -> Result<Page<Vec<u8>>, StoreError> {
        Ok(self
            .referrers(heap, Referrer::Session, after)
            .await?
            .map(Vec::from))
    }

    /// Passes each task that names a heap in any field to `visit`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn visit_heap_tasks(
        &self,
        heap: &[u8],
        visit: &mut (dyn FnMut(TaskRecord) + Send),
    ) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            let page = self.referrers(heap, Referrer::Task, after.take()).await?;
            for id in page.rows {
                if let Some(task) = self.record(Table::Tasks.key(&[&id])).await? {
                    visit(task);
                }
                after = Some(id.into());
            }
            if !page.more {
                return Ok(());
            }
        }
    }

    /// Finds the idempotency keys that depend on a heap. The replies of the result are empty.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn heap_keys(&self, heap: &[u8]) -> Result<Vec<KeyedResponse>, StoreError> {
        let mut found = Vec::new();
        let mut after = None;
        loop {
            let page = self.referrers(heap, Referrer::Key, after.take()).await?;
            for key in page.rows {
                let record: Option<IdempotencyRecord> =
                    self.record(Table::IdempotencyKeys.key(&[&key])).await?;
                if record.is_some_and(|record| record.made == heap && record.response.is_none()) {
                    found.push(KeyedResponse {
                        key: key.to_vec(),
                        heap_id: heap.to_vec(),
                        reply: Vec::new(),
                    });
                }
                after = Some(key.into());
            }
            if !page.more {
                return Ok(found);
            }
        }
    }

    /// Lists the times and heaps of the commits in a period of Unix milliseconds, oldest first, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn commits_between(
        &self,
        period_ms: std::ops::Range<u64>,
        after: Option<(u64, Vec<u8>)>,
    ) -> Result<Page<(u64, Vec<u8>)>, StoreError> {
        let key =
            |time_ms: u64, heap: &[u8]| Index::CommitTimes.key(&[&time_ms.to_be_bytes(), heap]);
        let range = KeyRange {
            from: key(period_ms.start, &[]),
            to: key(period_ms.end, &[]),
        };
        let range = range.after(after.map(|(time_ms, heap)| key(time_ms, &heap)));
        let page = self.read_index(Table::Commits, move |store| {
            range.keys(store, PAGE_ROWS_MAX)
        });
        Ok(page.await?.map(|key| {
            let (time_ms, heap) = table::time_of(&key[1..]).unwrap_or_default();
            (time_ms, heap.to_vec())
        }))
    }
}
