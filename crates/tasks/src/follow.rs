//! Watches a set of tasks and reports each change of their status, open questions or approvals.

use std::collections::BTreeSet;
use std::time::Duration;

use base::erased::boxed;
use cluster::proto::TaskRecord;
use common::caller::{Caller, Owner};
use futures::future::select_all;
use tokio::sync::watch;

use super::approvals::ApprovalId;
use super::{Error, Progress, QuestionId, Task, TaskId, TaskStatus, Tasks, record};

/// Minimum time between two checks, however often the tasks change.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A task's status and the ids of its open questions and approvals.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct WatchedState {
    pub status: TaskStatus,
    pub questions: Vec<QuestionId>,
    pub approvals: Vec<ApprovalId>,
}

fn watched_state(status: TaskStatus, progress: &Progress) -> WatchedState {
    WatchedState {
        status,
        questions: progress.questions().map(|(id, _)| id).collect(),
        approvals: progress.approvals.iter().map(|it| it.id).collect(),
    }
}

/// Watches a set of tasks and remembers the state last reported for each.
///
/// It reads this node's applied state, so it may lag behind other nodes but never goes backwards.
pub struct TaskWatcher {
    tasks: Tasks,
    /// One subscription for each task.
    changes: Vec<watch::Receiver<()>>,
    /// The tasks whose end has not been reported yet, each with its last reported state.
    open: Vec<(TaskId, Option<WatchedState>)>,
    /// The index in `open` of the next task to check.
    next: usize,
}

impl TaskWatcher {
    /// The tasks that are unfinished or whose end has not been reported yet.
    pub fn open(&self) -> impl Iterator<Item = &TaskId> {
        self.open.iter().map(|(id, _)| id)
    }

    /// Waits for a task whose state differs from the last report. Returns `None` once all tasks have finished or been
    /// deleted.
    ///
    /// # Errors
    /// Fails if the replicated state or one of the task's blobs cannot be read.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Task>, Error> {
        loop {
            while let Some((id, reported)) = self.open.get(self.next) {
                let Some(status) = self.tasks.watched_state(id).await? else {
                    self.open.swap_remove(self.next);
                    continue;
                };
                if *reported == Some(status) {
                    self.next += 1;
                    continue;
                }
                let task = match self.tasks.load_local(id).await {
                    Err(Error::NotFound { .. }) => continue,
                    task => task?,
                };
                // Update the state only after the last await, so that dropping this future loses no report.
                if task.status.is_final() {
                    self.open.swap_remove(self.next);
                } else {
                    self.open[self.next].1 = Some(watched_state(task.status, &task.progress));
                    self.next += 1;
                }
                return Ok(Some(task));
            }
            if self.open.is_empty() {
                return Ok(None);
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
            let changes = self.changes.iter_mut().map(|it| Box::pin(it.changed()));
            if select_all(changes).await.0.is_err() {
                return Ok(None);
            }
            self.changes
                .iter_mut()
                .for_each(watch::Receiver::mark_unchanged);
            self.next = 0;
        }
    }
}

impl Tasks {
    /// Starts watching tasks, beginning with their current state. Ids that the caller cannot see are ignored.
    ///
    /// # Errors
    /// Fails if the cluster cannot confirm a linearizable read or the state cannot be read.
    pub async fn follow(
        &self,
        caller: &Caller,
        ids: BTreeSet<TaskId>,
    ) -> Result<TaskWatcher, Error> {
        self.inner.cluster.linearizable(caller.deadline()).await?;
        let mut changes = Vec::with_capacity(ids.len());
        let mut open = Vec::with_capacity(ids.len());
        for id in ids {
            if self.visible_record(caller, &id).await?.is_some() {
                changes.push(self.inner.cluster.state().watch_task(id.as_str()));
                open.push((id, None));
            }
        }
        Ok(TaskWatcher {
            tasks: self.clone(),
            changes,
            open,
            next: 0,
        })
    }

    /// Returns a task's record if it exists and the caller may see it.
    pub(super) async fn visible_record(
        &self,
        caller: &Caller,
        id: &TaskId,
    ) -> Result<Option<TaskRecord>, Error> {
        let record = self.inner.cluster.state().task(id.as_str()).await?;
        Ok(record.filter(|record| caller.can_see(&Owner::of_record(&record.owner))))
    }

    /// Returns a task's status and open questions, or `None` if it does not exist.
    pub(super) async fn watched_state(&self, id: &TaskId) -> Result<Option<WatchedState>, Error> {
        let Some(record) = self.inner.cluster.state().task(id.as_str()).await? else {
            return Ok(None);
        };
        let status = record::status(&record)?;
        Ok(Some(watched_state(
            status,
            &Progress::of(&record, status.is_final()),
        )))
    }
}
