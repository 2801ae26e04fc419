//! Queries for tasks.

use std::collections::HashMap;
use std::sync::Arc;

use base::erased::boxed;
use bytes::Bytes;
use tokio::sync::watch;

use super::indexes::suffixes;
use super::{Page, StateReader, read_record, rows};
use crate::proto::{TaskCounts, TaskRecord, TaskState};
use crate::state::index::keys::{self, TaskTerm};
use crate::state::machine::blocking;
use crate::state::store::StoreError;
use crate::state::table::{self, Table};
use crate::state::task_queue::{NextTask, NextTasks, NodeIncarnation, QueuePosition, SlotsByOwner};

/// An entry in the index of unfinished tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveTask {
    /// When the task is due, in Unix milliseconds.
    pub run_at_ms: u64,
    /// The task id.
    pub id: String,
}

/// An entry in the index of open approvals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenApproval {
    /// The log index at which the approval was requested.
    pub index: u64,
    /// The number of the call in its program.
    pub call: u32,
    /// The task id.
    pub task: String,
}

impl StateReader {
    /// Looks up a task by id.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn task(&self, id: &str) -> Result<Option<TaskRecord>, StoreError> {
        self.record(table::task(id)).await
    }

    /// Lists tasks in id order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn tasks(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        self.page(Table::Tasks.key(&[]), after.map(table::task), limit)
            .await
    }

    /// Lists tasks newest first, starting after the given creation time and id.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn newest_tasks(
        &self,
        after: Option<(u64, &str)>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        let after = after.map(|(created_ms, id)| table::newest_task(created_ms, id));
        self.page_by(
            Table::NewestTasks.key(&[]),
            after,
            limit,
            newest_row_task_key,
        )
        .await
    }

    /// Lists one owner's tasks newest first. The tasks of `admin` are not in this index.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn newest_tasks_of(
        &self,
        owner: &str,
        after: Option<(u64, &str)>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        let prefix = table::owner_tasks(owner);
        let after = after.map(|(created_ms, id)| table::owner_task(owner, created_ms, id));
        // The id follows the owner prefix and the 8-byte time.
        let id_at = prefix.len() + 8;
        let task = move |row: &Bytes, _: &Bytes| {
            let id = row.get(id_at..).and_then(|id| std::str::from_utf8(id).ok());
            id.map(table::task)
        };
        self.page_by(prefix, after, limit, task).await
    }

    /// Lists the tasks that no schedule created, newest first, for one owner other than `admin` or for all. It skips
    /// the others by their ids without reading their records, so only the retention limits bound that scan.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn newest_top_level_tasks(
        &self,
        owner: Option<&str>,
        after: Option<(u64, &str)>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        let store = Arc::clone(&self.0.store);
        let prefix = owner.map_or_else(|| Table::NewestTasks.key(&[]), table::owner_tasks);
        let from = match (after, owner) {
            (None, _) => prefix.clone(),
            (Some((created_ms, id)), None) => table::newest_task(created_ms, id),
            (Some((created_ms, id)), Some(owner)) => table::owner_task(owner, created_ms, id),
        };
        blocking(move || {
            let mut keys = Vec::new();
            store.scan(&from, &table::end_of_prefix(&prefix), |row, _| {
                // The id follows the prefix and the 8-byte time.
                let id = row.get(prefix.len() + 8..).unwrap_or_default();
                if row != from && !id.contains(&b'.') {
                    keys.push(table::task(&String::from_utf8_lossy(id)));
                }
                keys.len() <= limit
            })?;
            let mut records: Vec<TaskRecord> = Vec::new();
            for key in keys.iter().take(limit) {
                if let Some(value) = store.get(key)? {
                    records.push(super::decode(key, value)?);
                }
            }
            Ok(Page {
                rows: records,
                more: keys.len() > limit,
            })
        })
        .await
    }

    /// Lists candidates for the tasks that have all of `terms`, newest first, starting after the given creation time and
    /// id. A page has every such task up to its last one, and may have others. `terms` must not be empty.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn tasks_with(
        &self,
        terms: &[TaskTerm<'_>],
        after: Option<(u64, &str)>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        let prefixes: Vec<Bytes> = terms.iter().copied().map(keys::task_term).collect();
        let after = after
            .map(|(created_ms, id)| keys::join(&keys::latest_first(created_ms), id.as_bytes()));
        self.read_index(Table::Tasks, move |store| {
            let mut pages = Vec::new();
            for prefix in &prefixes {
                pages.push(suffixes(store, prefix, after.as_deref(), limit)?);
            }
            // The rarest term's page reaches furthest.
            let page = pages.into_iter().max_by_key(|page| {
                let last = page.rows.last().filter(|_| page.more).cloned();
                (!page.more, last, std::cmp::Reverse(page.rows.len()))
            });
            let page = page.expect("there is a term");
            let mut records = Vec::new();
            for position in &page.rows {
                // The id follows the time.
                records.extend(read_record(store, &Table::Tasks.key(&[&position[8..]]))?);
            }
            Ok(Page {
                rows: records,
                more: page.more,
            })
        })
        .await
    }

    /// Lists the unfinished tasks in `state`, ordered by due time.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn live_tasks(
        &self,
        state: TaskState,
        limit: usize,
    ) -> Result<Vec<LiveTask>, StoreError> {
        self.live_tasks_after(state, None, limit).await
    }

    /// Continues [`Self::live_tasks`] after an entry.
    pub(crate) async fn live_tasks_after(
        &self,
        state: TaskState,
        after: Option<LiveTask>,
        limit: usize,
    ) -> Result<Vec<LiveTask>, StoreError> {
        let store = Arc::clone(&self.0.store);
        let prefix = Table::LiveTasks.key(&[&[state as u8]]);
        let after = after.map(|task| table::live_task(state as u8, task.run_at_ms, &task.id));
        blocking(move || {
            let page = rows(&store, prefix, after, limit)?;
            let live = |(key, _): &(Bytes, Bytes)| {
                // The time follows the table number and the state.
                let time = key.get(2..10)?;
                Some(LiveTask {
                    run_at_ms: u64::from_be_bytes(time.try_into().ok()?),
                    id: table::live_task_id(key)?.to_owned(),
                })
            };
            Ok(page.rows.iter().filter_map(live).collect())
        })
        .await
    }

    /// Lists the open approvals of all tasks, oldest first, starting after the given log index and call number.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    #[boxed]
    pub async fn open_approvals(
        &self,
        after: Option<(u64, u32)>,
        limit: usize,
    ) -> Result<Page<OpenApproval>, StoreError> {
        let store = Arc::clone(&self.0.store);
        let after = after.map(|(index, call)| table::open_approval(index, call));
        blocking(move || {
            let page = rows(&store, Table::OpenApprovals.key(&[]), after, limit)?;
            let entry = |(key, task): &(Bytes, Bytes)| {
                let (index, call) = table::time_of(key)?;
                Some(OpenApproval {
                    index,
                    call: u32::from_be_bytes(call.try_into().ok()?),
                    task: std::str::from_utf8(task).ok()?.to_owned(),
                })
            };
            Ok(Page {
                rows: page.rows.iter().filter_map(entry).collect(),
                more: page.more,
            })
        })
        .await
    }

    /// Enqueues the tasks that have become due.
    pub(crate) fn advance_tasks(&self, now_ms: u64) {
        self.0.waiting.advance(now_ms);
    }

    /// Returns the tasks ready to be assigned, from memory. The owners share `limit`.
    pub(crate) fn next_tasks(&self, now_ms: u64, limit: usize) -> NextTasks {
        self.0.waiting.next(now_ms, limit)
    }

    /// Returns up to `limit` of an owner's ready tasks whose positions follow `after`, from memory.
    pub(crate) fn next_tasks_after(
        &self,
        owner: &str,
        after: Option<QueuePosition>,
        now_ms: u64,
        limit: usize,
    ) -> Vec<NextTask> {
        self.0.waiting.next_after(owner, after, now_ms, limit)
    }

    /// Returns the occupied task slots of each node incarnation, from memory.
    pub(crate) fn running_tasks(&self) -> HashMap<NodeIncarnation, SlotsByOwner> {
        self.0.waiting.running()
    }

    /// Returns the ids and fences of the tasks assigned to a node incarnation, from memory.
    pub fn assigned_tasks(&self, node: u64, incarnation: u64) -> Vec<(Arc<str>, u64)> {
        self.0.waiting.assigned_to((node, incarnation))
    }

    /// Returns a task's fence, if the task is running. Does not read the disk.
    pub fn running_fence(&self, id: &str) -> Option<u64> {
        self.0.waiting.fence(id)
    }

    /// Returns the number of tasks in each state.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn task_counts(&self) -> Result<TaskCounts, StoreError> {
        Ok(self.record(table::task_counts()).await?.unwrap_or_default())
    }

    /// Subscribes to the changes of one task, including its deletion. Notifications may be spurious.
    pub fn watch_task(&self, id: &str) -> watch::Receiver<()> {
        self.0.watchers.subscribe(&table::task(id))
    }

    /// Subscribes to the changes of all tasks, except for the progress of a running task that keeps its assignment.
    pub fn watch_scheduling(&self) -> watch::Receiver<()> {
        self.0.scheduling.subscribe()
    }
}

/// Maps a `NewestTasks` index row to the key of its task.
fn newest_row_task_key(row: &Bytes, _: &Bytes) -> Option<Bytes> {
    let id = row.get(9..).and_then(|id| std::str::from_utf8(id).ok());
    id.map(table::task)
}
