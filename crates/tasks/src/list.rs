//! Lists tasks by scanning the index that suits the filter.

use base::erased::boxed;
use base::names::Name;
use cluster::state::PAGE_ROWS_MAX;
use common::caller::{Caller, Scope};

use super::{Error, SCANNED_MAX, TaskCursor, TaskFilter, TaskPage, Tasks};

impl Tasks {
    /// Lists tasks, newest first, starting after the cursor.
    ///
    /// # Errors
    /// Fails if `limit` is out of range or the state cannot be read.
    #[boxed]
    pub async fn list(
        &self,
        caller: &Caller,
        filter: &TaskFilter,
        after: Option<TaskCursor>,
        limit: usize,
    ) -> Result<TaskPage, Error> {
        if !(1..=PAGE_ROWS_MAX).contains(&limit) {
            let max = PAGE_ROWS_MAX;
            return Err(Error::Limit { given: limit, max });
        }
        self.inner.cluster.linearizable(caller.deadline()).await?;
        if filter.excludes_finished() {
            let page = self.list_unfinished(caller, filter, after.as_ref(), limit);
            if let Some(page) = Box::pin(page).await? {
                return Ok(page);
            }
        }
        let state = self.inner.cluster.state();
        let mut tasks = Vec::new();
        let (mut cursor, mut looked_at) = (after, 0);
        let scope = match caller.scope() {
            Scope::One(owner) => Some(owner.record()),
            Scope::All => None,
        };
        let session = scope
            .zip(filter.session.as_ref())
            .map(|(owner, name)| Name::new(owner, name));
        let terms = filter.terms(scope, session.as_ref());
        loop {
            let from = cursor.as_ref().map(|at| (at.created_ms, &at.id[..]));
            let owner = match caller.scope() {
                Scope::One(owner) if !owner.is_admin() => Some(owner.record()),
                _ => None,
            };
            let batch = limit.max(100);
            let page = match owner {
                _ if !terms.is_empty() => state.tasks_with(&terms, from, batch).await?,
                _ if filter.groups_schedules => {
                    state.newest_top_level_tasks(owner, from, batch).await?
                }
                Some(owner) => state.newest_tasks_of(owner, from, batch).await?,
                None => state.newest_tasks(from, batch).await?,
            };
            for record in page.rows {
                if tasks.len() == limit || looked_at == SCANNED_MAX {
                    return Ok(TaskPage {
                        tasks,
                        next: cursor,
                    });
                }
                looked_at += 1;
                cursor = Some(TaskCursor {
                    created_ms: record.created_ms,
                    id: record.id.clone(),
                });
                if caller.lists(&record.owner) && filter.matches(&record)? {
                    tasks.push(self.list_row(record, filter).await?);
                }
            }
            if !page.more {
                return Ok(TaskPage { tasks, next: None });
            }
        }
    }
}
