//! Lists unfinished tasks without reading the finished ones, of which there can be a million.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use cluster::proto::{TaskRecord, TaskState};
use cluster::state::PAGE_ROWS_MAX;
use common::caller::Caller;

use super::{Error, TaskCursor, TaskFilter, TaskPage, Tasks};

const STATES: [TaskState; 4] = [
    TaskState::Scheduled,
    TaskState::Waiting,
    TaskState::Queued,
    TaskState::Running,
];

fn list_order(task: &TaskRecord) -> (Reverse<u64>, &str) {
    (Reverse(task.created_ms), &task.id)
}

impl Tasks {
    /// Returns a page of the unfinished tasks that match, or `None` if there are too many to read them all.
    pub(super) async fn list_unfinished(
        &self,
        caller: &Caller,
        filter: &TaskFilter,
        after: Option<&TaskCursor>,
        limit: usize,
    ) -> Result<Option<TaskPage>, Error> {
        let state = self.inner.cluster.state();
        let mut ids = BTreeSet::new();
        // The reads are not atomic. The second pass finds a task that changed its state during the first.
        for task_state in STATES.repeat(2) {
            for task in state.live_tasks(task_state, PAGE_ROWS_MAX).await? {
                ids.insert(task.id);
            }
            if ids.len() >= PAGE_ROWS_MAX {
                return Ok(None);
            }
        }
        let after = after.map(|it| (Reverse(it.created_ms), it.id.as_str()));
        let mut records = Vec::new();
        for id in ids {
            if let Some(record) = state.task(&id).await?
                && Some(list_order(&record)) > after
                && caller.lists(&record.owner)
                && filter.matches(&record)?
            {
                records.push(record);
            }
        }
        records.sort_by(|a, b| list_order(a).cmp(&list_order(b)));
        let has_more = records.len() > limit;
        records.truncate(limit);
        let next = records.last().filter(|_| has_more).map(|last| TaskCursor {
            created_ms: last.created_ms,
            id: last.id.clone(),
        });
        let mut tasks = Vec::new();
        for record in records {
            tasks.push(self.list_row(record, filter).await?);
        }
        Ok(Some(TaskPage { tasks, next }))
    }
}
