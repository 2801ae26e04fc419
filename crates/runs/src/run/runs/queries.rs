//! Reads and cancels this node's executions.

use std::time::Duration;

use common::caller::{Caller, Role};
use futures::Stream;
use tokio::time::Instant;

use super::Runs;
use crate::run::error::Error;
use crate::run::events;
use crate::run::execution::Execution;
use crate::run::id::ExecutionId;
use crate::run::transcript::output::{Cursor, OutputPage, OutputQuery};
use crate::run::types::{Event, ExecutionList, ListCursor, ListPage, RunStats, Status};

impl Runs {
    /// Checks that the caller may see an execution.
    ///
    /// # Errors
    /// Returns [`Error::NotFound`] both for an unknown execution and for another owner's, so that callers cannot tell
    /// the two apart.
    pub fn require_visible(&self, caller: &Caller, id: &ExecutionId) -> Result<(), Error> {
        let record = self.inner.registry.get(id)?;
        if caller.can_see(&record.owner)
            && (caller.role == Role::Admin || !self.is_of_moved_chat(&record))
        {
            Ok(())
        } else {
            Err(Error::NotFound { id: *id })
        }
    }

    /// Whether a chat of Open WebUI ran under the owner of the key, as it does during an upgrade, and is now a person's.
    fn is_of_moved_chat(&self, record: &crate::run::record::ExecutionRecord) -> bool {
        record.is_finished_in_chat()
            && !record.owner.is_person()
            && self.inner.cluster.as_ref().is_some_and(|cluster| {
                let state = cluster.state();
                state.all_members_support(cluster::state::Feature::ChatOwners)
            })
    }

    /// Waits up to `at_most` for the execution to finish, then returns its current state.
    pub async fn wait(&self, id: &ExecutionId, at_most: Duration) -> Result<Execution, Error> {
        let record = self.inner.registry.get(id)?;
        record.wait_finished(Some(Instant::now() + at_most)).await;
        Ok(record.view())
    }

    /// Returns the execution's current state.
    pub fn get(&self, id: &ExecutionId) -> Result<Execution, Error> {
        Ok(self.inner.registry.get(id)?.view())
    }

    /// Lists executions, newest first, without their results and output.
    pub fn list(&self, page: ListPage) -> ExecutionList {
        let (mut records, next) = self.inner.registry.list(&page);
        records.retain(|record| page.owner.is_none() || !self.is_of_moved_chat(record));
        ExecutionList {
            executions: records.iter().map(|record| record.summary()).collect(),
            cursors: Vec::from_iter(records.iter().map(|record| ListCursor(record.order + 1))),
            next,
        }
    }

    /// Returns a page of the execution's console output, and its status.
    pub fn output(
        &self,
        id: &ExecutionId,
        query: OutputQuery,
    ) -> Result<(OutputPage, Status), Error> {
        Ok(self.inner.registry.get(id)?.page(query))
    }

    /// Streams the execution's past and future console output, followed by an end event.
    pub fn events(
        &self,
        id: &ExecutionId,
    ) -> Result<impl Stream<Item = Event> + Send + Unpin + 'static + use<>, Error> {
        self.events_after(id, 0)
    }

    /// Like [`Self::events`], but resumes after the event numbered `seq`.
    pub fn events_after(
        &self,
        id: &ExecutionId,
        seq: u64,
    ) -> Result<impl Stream<Item = Event> + Send + Unpin + 'static + use<>, Error> {
        let record = self.inner.registry.get(id)?;
        let cursor = match seq {
            0 => Cursor::default(),
            seq => record.cursor_after(seq),
        };
        Ok(events::follow(record, cursor))
    }

    /// Cancels the execution and returns its current status. A queued execution finishes immediately, a running one
    /// shortly afterwards, and a finished one is unaffected.
    pub fn cancel(&self, id: &ExecutionId) -> Result<Status, Error> {
        let record = self.inner.registry.get(id)?;
        self.inner.cancel(&record);
        Ok(record.status())
    }

    /// Cancels the execution, waits up to `at_most` for it to finish, and returns its status.
    pub async fn cancel_and_wait(
        &self,
        id: &ExecutionId,
        at_most: Duration,
    ) -> Result<Status, Error> {
        let record = self.inner.registry.get(id)?;
        self.inner.cancel(&record);
        record.wait_finished(Some(Instant::now() + at_most)).await;
        Ok(record.status())
    }

    /// Returns the current statistics.
    pub fn stats(&self) -> RunStats {
        let (retained, retained_bytes) = self.inner.registry.size();
        RunStats {
            queued: self.inner.admission.queued(),
            running: self.inner.admission.running(),
            unfinished: self.inner.registry.unfinished_count(),
            runs_max: self.inner.config.runs_max,
            queue_max: self.inner.config.queue_max,
            tasks_waiting_for_session: self.inner.admission.tasks_waiting_for_session(),
            retained,
            retained_bytes,
            draining: self.inner.draining(),
        }
    }
}
