use std::collections::BTreeSet;
use std::time::Duration;

use cluster::proto::TaskRecord;
use tokio::sync::watch;

use super::{Error, Progress, QuestionId, Task, TaskId, TaskStatus, Tasks, record};
use crate::caller::{Caller, Owner};

/// The pause between two looks, however fast the other tasks of the cluster come and go.
const PAUSE: Duration = Duration::from_millis(100);

/// Where a task stands, and what it asks.
type Standing = (TaskStatus, Vec<QuestionId>);

fn standing(status: TaskStatus, progress: &Progress) -> Standing {
    (status, progress.questions().map(|(id, _)| id).collect())
}

/// Some tasks, and how each of them was told last.
///
/// It reads what this node has applied, so it may be behind other nodes, and never goes back.
pub struct Follow {
    tasks: Tasks,
    changed: watch::Receiver<u64>,
    /// Those that have not ended, as far as is told.
    open: Vec<(TaskId, Option<Standing>)>,
    /// The next of them to look at.
    next: usize,
}

impl Follow {
    /// The tasks that have not ended, or whose end was not told yet.
    pub fn open(&self) -> impl Iterator<Item = &TaskId> {
        self.open.iter().map(|(id, _)| id)
    }

    /// Where one of them stands, as soon as that was not told yet; none when all have ended or are gone.
    ///
    /// # Errors
    /// The disk's, and those of a blob that can't be had.
    pub async fn next(&mut self) -> Result<Option<Task>, Error> {
        loop {
            while let Some((id, told)) = self.open.get(self.next) {
                let Some(status) = self.tasks.standing(id).await? else {
                    self.open.swap_remove(self.next);
                    continue;
                };
                if *told == Some(status) {
                    self.next += 1;
                    continue;
                }
                let task = match self.tasks.known(id).await {
                    Err(Error::NotFound { .. }) => continue,
                    task => task?,
                };
                // Only now: a caller that gives this future up has been told nothing.
                if task.status.is_final() {
                    self.open.swap_remove(self.next);
                } else {
                    self.open[self.next].1 = Some(standing(task.status, &task.progress));
                    self.next += 1;
                }
                return Ok(Some(task));
            }
            if self.open.is_empty() {
                return Ok(None);
            }
            tokio::time::sleep(PAUSE).await;
            if self.changed.changed().await.is_err() {
                return Ok(None);
            }
            self.next = 0;
        }
    }
}

impl Tasks {
    /// Tells of these tasks whenever they change, beginning with how they are now; of those that there are.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn follow(&self, caller: &Caller, ids: BTreeSet<TaskId>) -> Result<Follow, Error> {
        self.inner.cluster.linearizable(caller.deadline()).await?;
        let changed = self.inner.cluster.state().watch_tasks();
        let mut open = Vec::with_capacity(ids.len());
        for id in ids {
            if self.seen(caller, &id).await?.is_some() {
                open.push((id, None));
            }
        }
        Ok(Follow {
            tasks: self.clone(),
            changed,
            open,
            next: 0,
        })
    }

    /// A task's record, if there is one for a caller.
    pub(super) async fn seen(
        &self,
        caller: &Caller,
        id: &TaskId,
    ) -> Result<Option<TaskRecord>, Error> {
        let record = self.inner.cluster.state().task(id.as_str()).await?;
        Ok(record.filter(|record| caller.sees(&Owner::of_record(&record.owner))))
    }

    /// Where a task stands, if there is one.
    pub(super) async fn standing(&self, id: &TaskId) -> Result<Option<Standing>, Error> {
        let Some(record) = self.inner.cluster.state().task(id.as_str()).await? else {
            return Ok(None);
        };
        let status = record::status(&record)?;
        Ok(Some(standing(
            status,
            &Progress::of(&record, status.is_final()),
        )))
    }
}
