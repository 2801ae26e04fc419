//! The output of a `bash` or `run_js` call that has no result yet, and the interruption of such a call.
//!
//! The agent's summary names the call's execution or task, so any node can read the output.

use std::time::Duration;

use cluster::proto::AgentRecord;
use common::caller::Caller;
use common::error_code::{CallerError as _, ErrorCode};
use runs::run::{ExecutionId, OutputPage, OutputQuery};
use serde::{Deserialize, Serialize};
use stored_data::internal_error::RecordKey;
use tasks::TaskId;

use super::events::StoredEvent;
use super::record::{Summary, decode};
use super::{AgentOutput, Agents, Error};

/// Live output is optional, so a reader does not wait long for a node that may be lost.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// A call that has started and has no result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RunningCall {
    pub turn: u64,
    pub call_id: String,
    pub source: OutputSource,
}

/// What runs a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum OutputSource {
    Execution(ExecutionId),
    Task(String),
}

impl RunningCall {
    /// The call of an agent that has not stopped.
    pub fn of(record: &AgentRecord) -> Option<Self> {
        let call = decode::<Summary>(&record.id, "summary", &record.summary)
            .ok()?
            .running_call;
        call.filter(|_| !record.task.is_empty())
    }
}

impl Agents {
    /// Reads the latest `limit` bytes of a call's output, but none before `offset`. Returns `None` if there are none,
    /// or if they are unavailable.
    pub(super) async fn latest_output(
        &self,
        caller: &Caller,
        call: &RunningCall,
        offset: u64,
        limit: u64,
    ) -> Option<AgentOutput> {
        let read = Box::pin(async {
            let page = self.output_page(caller, call, offset, limit).await?;
            let latest = page.total_bytes.saturating_sub(limit);
            if latest <= offset {
                return Some(page);
            }
            self.output_page(caller, call, latest, limit).await
        });
        let page = tokio::time::timeout(READ_TIMEOUT, read).await.ok()??;
        if page.data.is_empty() {
            return None;
        }
        Some(AgentOutput {
            turn: call.turn,
            call_id: call.call_id.clone(),
            offset: page.start_byte,
            text: page.data,
        })
    }

    async fn output_page(
        &self,
        caller: &Caller,
        call: &RunningCall,
        offset: u64,
        limit: u64,
    ) -> Option<OutputPage> {
        let parts = &self.0.parts;
        let query = OutputQuery::Bytes { offset, limit };
        Some(match &call.source {
            OutputSource::Execution(id) => parts.executions.output(caller, id, query).await.ok()?.0,
            OutputSource::Task(id) => {
                let id: TaskId = id.parse().ok()?;
                parts.tasks.log(caller, &id, query).await.ok()??.page
            }
        })
    }

    /// Cancels the agent's `run_js` task if an interrupt has arrived during it. The loop cannot always do this itself,
    /// because it is suspended while that task waits for a person.
    pub(super) async fn deliver_interrupt(&self, caller: &Caller, id: &str) -> Result<(), Error> {
        let record = self.local_record(id).await?;
        if record.tool_task.is_empty() {
            return Ok(());
        }
        // The events decide, so that a repeated request cannot stop a later call.
        for after in (0..record.events).rev() {
            let entry = self.entries(&record, after, 1).await?.pop();
            match entry.map(|entry| entry.event) {
                Some(StoredEvent::Message {
                    interrupts: true, ..
                }) => {
                    return self.cancel_tool_task(caller, &record.tool_task).await;
                }
                Some(StoredEvent::Message { .. }) => {}
                _ => break,
            }
        }
        Ok(())
    }

    /// Cancels a task unless it has ended.
    pub(super) async fn cancel_tool_task(&self, caller: &Caller, id: &str) -> Result<(), Error> {
        let id: TaskId = id
            .parse()
            .map_err(|cause| RecordKey::Task(id).invalid("id", cause))?;
        match Box::pin(self.0.parts.tasks.cancel(caller, &id, true)).await {
            Err(error)
                if !matches!(error.code(), ErrorCode::TaskState | ErrorCode::TaskNotFound) =>
            {
                Err(error.into())
            }
            _ => Ok(()),
        }
    }
}
