//! Parks the tasks of a suspended engine: each is returned unstarted, which keeps its attempts, inbox and timers.
//! Also recognizes the tasks that the leader holds back after a restore.

use base::names::Name;
use cluster::proto::{FinishTask, TaskFailure, TaskRecord};
use common::caller::Caller;
use common::error_code::ErrorCode;
use common::util::clock::now_ms;
use common::util::hex;
use runs::run::Execution;

use super::end::{blocked_attempt, lost_attempt};
use super::{Error, Inner};

/// Each retry costs two log entries, so the delay grows to this fraction of the suspension's age, within these bounds.
const RETRY_AGE_DIVISOR: u64 = 20;
const RETRY_MS_MIN: u64 = 2000;
const RETRY_MS_MAX: u64 = 60_000;

/// Why a restored task does not continue.
pub(super) const HELD_REASON: &str = "the cluster was restored, and this task may already have sent its next calls; it continues \
                                      after an operator runs `mcp-v8 admin tasks resume`";

impl Inner {
    /// Whether the task was unfinished in a restored state, and waits for an operator.
    pub(super) async fn is_held(&self, task: &TaskRecord) -> Result<bool, Error> {
        let hold = self.cluster.state().restore_hold().await?;
        Ok(hold.is_some_and(|hold| hold.covers(task)))
    }

    /// Explains why a task cannot run, if the engine of its step, heap, session or workspace is suspended.
    pub(super) async fn suspension_of(&self, task: &TaskRecord) -> Option<String> {
        let state = self.cluster.state();
        let engines = state.known_engines();
        engines.suspended_since_ms()?;
        // The run checks its engine too, so a failed read lets no code through.
        let id = if task.is_agent_loop() {
            let workspace = Name::from_stored(&state.agent(&task.agent).await.ok()??.session);
            state.session_by_name(&workspace).await.ok()??.engine_id
        } else {
            state.task_engine(task).await.ok()??
        };
        engines.get(&id)?.is_suspended().then(|| {
            format!("an operator has suspended engine {:.16}; the task continues after `mcp-v8 admin engines resume`", hex::encode(&id))
        })
    }

    /// Builds the command that parks a task until its next retry or its deadline.
    pub(super) fn park(&self, task: &TaskRecord, failure: TaskFailure) -> FinishTask {
        let now_ms = now_ms();
        let since_ms = self.cluster.state().known_engines().suspended_since_ms();
        let age_ms = now_ms.saturating_sub(since_ms.unwrap_or(now_ms));
        let mut retry_at_ms =
            now_ms + (age_ms / RETRY_AGE_DIVISOR).clamp(RETRY_MS_MIN, RETRY_MS_MAX);
        if task.ends_ms > 0 {
            retry_at_ms = retry_at_ms.min(task.ends_ms);
        }
        FinishTask {
            retry_at_ms,
            ..blocked_attempt(task, failure)
        }
    }

    /// Returns the command to report if a suspension has refused or stopped the task's execution.
    pub(super) async fn park_if_stopped(
        &self,
        task: &TaskRecord,
        execution: &Execution,
    ) -> Option<FinishTask> {
        let error = execution.reply.error.as_ref();
        let failure = error
            .filter(|error| error.code == ErrorCode::EngineSuspended)?
            .task_failure();
        // A side effect that no step covers, such as a write to a mount, uses up the task's attempts.
        let deadline = Caller::anonymous_admin().deadline();
        let latest = match self.cluster.linearizable(deadline).await {
            Ok(state) => state.task(&task.id).await.ok().flatten(),
            Err(_) => None,
        };
        Some(match latest {
            Some(latest) if latest.called_out && latest.attempts >= latest.attempts_max => {
                lost_attempt(task, failure, true)
            }
            Some(_) => self.park(task, failure),
            // The state machine then decides whether the task may run again.
            None => lost_attempt(task, failure, false),
        })
    }
}
