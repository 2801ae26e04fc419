//! Reading tasks.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::watch;

use super::{Page, StateReader, rows};
use crate::proto::{TaskCounts, TaskRecord, TaskState};
use crate::state::machine::blocking;
use crate::state::store::StoreError;
use crate::state::table::{self, Table};
use crate::state::waiting::{Life, NextTasks};

/// A task that has not ended, as it stands among the others of its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveTask {
    /// When it is to run, in milliseconds since 1970.
    pub run_at_ms: u64,
    /// Its id.
    pub id: String,
}

impl StateReader {
    /// A task.
    ///
    /// # Errors
    /// The disk's.
    pub async fn task(&self, id: &str) -> Result<Option<TaskRecord>, StoreError> {
        self.record(table::task(id)).await
    }

    /// Tasks after one of them, in the order of their ids.
    ///
    /// # Errors
    /// The disk's.
    pub async fn tasks(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        self.page(Table::Tasks.key(&[]), after.map(table::task), limit)
            .await
    }

    /// Tasks, the newest first, after the one of a time and an id.
    ///
    /// # Errors
    /// The disk's.
    pub async fn newest_tasks(
        &self,
        after: Option<(u64, &str)>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        let after = after.map(|(created_ms, id)| table::newest_task(created_ms, id));
        self.page_by(Table::NewestTasks.key(&[]), after, limit, named)
            .await
    }

    /// The same of one owner, which is not `admin`.
    ///
    /// # Errors
    /// The disk's.
    pub async fn newest_tasks_of(
        &self,
        owner: &str,
        after: Option<(u64, &str)>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        let prefix = table::owner_tasks(owner);
        let after = after.map(|(created_ms, id)| table::owner_task(owner, created_ms, id));
        // Behind the owner and the time.
        let id_at = prefix.len() + 8;
        let task = move |row: &Bytes, _: &Bytes| {
            let id = row.get(id_at..).and_then(|id| std::str::from_utf8(id).ok());
            id.map(table::task)
        };
        self.page_by(prefix, after, limit, task).await
    }

    /// Tasks of a state that has not ended, by the time when they are to run.
    ///
    /// # Errors
    /// The disk's.
    pub async fn live_tasks(
        &self,
        state: TaskState,
        limit: usize,
    ) -> Result<Vec<LiveTask>, StoreError> {
        let store = Arc::clone(&self.0.store);
        let prefix = Table::LiveTasks.key(&[&[state as u8]]);
        blocking(move || {
            let page = rows(&store, prefix, None, limit)?;
            let live = |(key, _): &(Bytes, Bytes)| {
                // Behind the table and the state.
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

    /// So many programs whose time has come, the oldest first, and the next one whose time has not.
    pub(crate) async fn programs_to_wake(
        &self,
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<LiveTask>, StoreError> {
        // Mostly few are due.
        const FEW: usize = 4;
        if self.task_counts().await?.waiting == 0 {
            return Ok(Vec::new());
        }
        let few = self.live_tasks(TaskState::Waiting, FEW).await?;
        match few.get(FEW - 1) {
            Some(last) if last.run_at_ms <= now_ms && limit > FEW => {
                self.live_tasks(TaskState::Waiting, limit).await
            }
            _ => Ok(few),
        }
    }

    /// Takes note of the tasks whose time has come.
    pub(crate) fn advance_tasks(&self, now_ms: u64) {
        self.0.waiting.advance(now_ms);
    }

    /// Tasks whose turn it is, from memory: so many at most of those in sessions, and of the others.
    pub(crate) fn next_tasks(&self, now_ms: u64, limit: usize) -> NextTasks {
        self.0.waiting.next(now_ms, limit)
    }

    /// How many tasks each life of a node has, from memory.
    pub(crate) fn running_tasks(&self) -> Vec<(Life, usize)> {
        self.0.waiting.running()
    }

    /// The ids of the tasks that a life of a node has, with the fences that it was given them with, from memory.
    pub fn given_tasks(&self, node: u64, incarnation: u64) -> Vec<(Arc<str>, u64)> {
        self.0.waiting.given((node, incarnation))
    }

    /// How many tasks there are.
    ///
    /// # Errors
    /// The disk's.
    pub async fn task_counts(&self) -> Result<TaskCounts, StoreError> {
        Ok(self.record(table::task_counts()).await?.unwrap_or_default())
    }

    /// Tells when any task is another one than before.
    pub fn watch_tasks(&self) -> watch::Receiver<u64> {
        self.0.tasks.subscribe()
    }
}

/// The task that a row of the newest names.
fn named(row: &Bytes, _: &Bytes) -> Option<Bytes> {
    let id = row.get(9..).and_then(|id| std::str::from_utf8(id).ok());
    id.map(table::task)
}
