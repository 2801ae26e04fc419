//! Finds each owner's due schedules or suspended programs.
//!
//! The index on disk is ordered by time alone, and these tasks use no memory until they are due. Each pass reads the
//! front of the index. If all of that is due, an occasional scan finds the owners who are further back.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::ASSIGN_BATCH_MAX;
use super::sweep::Sweep;
use crate::proto::TaskState;
use crate::state::{LiveTask, PAGE_ROWS_MAX, StateReader, StoreError, Table, batch_share};

/// Usually only a few tasks are due, so the first read is this short.
const FIRST_READ_ROWS: usize = 4;
/// Minimum pause between two scans.
const SCAN_PAUSE_MIN: Duration = Duration::from_millis(250);
/// The pause after a scan is at least this multiple of its duration.
const SCAN_PAUSE_FACTOR: u32 = 4;
/// Maximum number of records that one scan reads. The next scan gets further.
const SCAN_READS_MAX: usize = 4096;

/// A task whose time has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DueTask {
    pub run_at_ms: u64,
    pub id: Arc<str>,
    pub owner: Arc<str>,
    pub is_agent_loop: bool,
}

/// The leader's view of the due tasks in one state.
#[derive(Default)]
pub(super) struct Timers {
    /// The due tasks whose records have been read, by id.
    known: HashMap<Arc<str>, DueTask>,
    /// Each owner's first tasks in the last scan. They may have changed since.
    scanned: BTreeSet<DueTask>,
    next_scan: Option<Instant>,
    /// When the next task becomes due, in Unix milliseconds.
    pub next_ms: Option<u64>,
    pub sweep: Sweep<LiveTask>,
}

impl Timers {
    /// Returns the first `limit` due tasks, the first ones of each owner, and the next batch of an active sweep.
    pub async fn due(
        &mut self,
        state: &StateReader,
        kind: TaskState,
        now_ms: u64,
        limit: usize,
    ) -> Result<BTreeSet<DueTask>, StoreError> {
        let is_due = |entry: &LiveTask| entry.run_at_ms <= now_ms;
        let mut front = state.live_tasks(kind, FIRST_READ_ROWS).await?;
        if limit > FIRST_READ_ROWS && front.get(FIRST_READ_ROWS - 1).is_some_and(is_due) {
            front = state.live_tasks(kind, limit).await?;
        }
        self.next_ms = front
            .iter()
            .find(|entry| !is_due(entry))
            .map(|entry| entry.run_at_ms);
        front.retain(is_due);
        let has_owners = !front.is_empty()
            && state
                .counts()
                .get(&Table::Owners.number())
                .is_some_and(|rows| *rows > 0);
        if !has_owners || front.len() < limit.max(FIRST_READ_ROWS) {
            self.known = HashMap::new();
            self.scanned.clear();
        } else if self.next_scan.is_none_or(|time| time <= Instant::now()) {
            self.scan(state, kind, now_ms).await?;
        }
        if limit > 0 && self.sweep.is_active() {
            let after = self.sweep.after();
            let mut batch = state
                .live_tasks_after(kind, after, ASSIGN_BATCH_MAX)
                .await?;
            batch.retain(is_due);
            self.sweep
                .record_batch(batch.last().cloned(), batch.len(), ASSIGN_BATCH_MAX);
            front.extend(batch);
        }
        let mut due = self.scanned.clone();
        for entry in &front {
            if has_owners {
                due.extend(self.describe(state, entry).await?);
            } else {
                due.insert(DueTask {
                    run_at_ms: entry.run_at_ms,
                    id: entry.id.as_str().into(),
                    ..DueTask::default()
                });
            }
        }
        Ok(due)
    }

    /// Checks that a task from [`Self::due`] is still due, and forgets it otherwise.
    pub async fn confirm(
        &mut self,
        state: &StateReader,
        kind: TaskState,
        task: &DueTask,
    ) -> Result<bool, StoreError> {
        if !self.scanned.contains(task) {
            return Ok(true);
        }
        let record = state.task(&task.id).await?;
        let is_due = record
            .is_some_and(|record| record.state() == kind && record.run_at_ms == task.run_at_ms);
        if !is_due {
            self.scanned.remove(task);
        }
        Ok(is_due)
    }

    async fn describe(
        &self,
        state: &StateReader,
        entry: &LiveTask,
    ) -> Result<Option<DueTask>, StoreError> {
        let run_at_ms = entry.run_at_ms;
        if let Some(known) = self.known.get(entry.id.as_str()) {
            return Ok(Some(DueTask {
                run_at_ms,
                ..known.clone()
            }));
        }
        let record = state.task(&entry.id).await?;
        Ok(record.map(|record| DueTask {
            run_at_ms,
            is_agent_loop: record.is_agent_loop(),
            id: record.id.into(),
            owner: record.owner.into(),
        }))
    }

    async fn scan(
        &mut self,
        state: &StateReader,
        kind: TaskState,
        now_ms: u64,
    ) -> Result<(), StoreError> {
        let started = Instant::now();
        let mut known = HashMap::new();
        // Agents' loops are listed apart, because a quota may block the owner's other tasks.
        let mut lists: HashMap<(Arc<str>, bool), Vec<DueTask>> = HashMap::new();
        let mut reads = 0;
        let mut after = None;
        while reads < SCAN_READS_MAX {
            let mut page = state.live_tasks_after(kind, after, PAGE_ROWS_MAX).await?;
            page.retain(|entry| entry.run_at_ms <= now_ms);
            for entry in &page {
                reads += usize::from(!self.known.contains_key(entry.id.as_str()));
                let Some(task) = self.describe(state, entry).await? else {
                    continue;
                };
                let list = lists
                    .entry((Arc::clone(&task.owner), task.is_agent_loop))
                    .or_default();
                if list.len() < ASSIGN_BATCH_MAX {
                    list.push(task.clone());
                }
                known.insert(Arc::clone(&task.id), task);
            }
            if page.len() < PAGE_ROWS_MAX {
                break;
            }
            after = page.pop();
        }
        // The front of the index already represents a single list.
        let share = if lists.len() > 1 {
            batch_share(ASSIGN_BATCH_MAX, lists.len())
        } else {
            0
        };
        self.scanned = lists
            .into_values()
            .flat_map(|list| list.into_iter().take(share))
            .collect();
        self.known = known;
        self.next_scan =
            Some(Instant::now() + SCAN_PAUSE_MIN.max(started.elapsed() * SCAN_PAUSE_FACTOR));
        Ok(())
    }
}
