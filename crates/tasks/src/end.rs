//! Converts the outcome of an attempt into the `FinishTask` command that completes or retries the task.

use std::time::Duration;

use cluster::proto::{FinishTask, TaskFailure, TaskRecord};
use common::error_code::{CallerError as _, ErrorCode};
use common::util::backoff::Backoff;
use common::util::clock::now_ms;
use runs::run::program::ProgramStart;
use runs::run::{
    Execution, ExecutionError, NOT_REPEATED, Status, StoredReply, is_permanent_error, task_failure,
};

use super::Error;

/// The delay before retrying a lost attempt doubles between these bounds. Jitter never takes it below the minimum,
/// which gives the leader time to learn that a node accepts no more tasks.
const LOST_DELAY_MIN: Duration = Duration::from_secs(1);
const LOST_DELAY_MAX: Duration = Duration::from_secs(60);
/// Delay before retrying a durable program that could not be resumed, in milliseconds.
const BLOCKED_RETRY_MS: u64 = 5000;
/// Minimum delay before retrying a task that a quota refused, in milliseconds.
const QUOTA_RETRY_MS_MIN: u64 = 1000;
/// Maximum delay before retrying a task whose owner is over a quota, in milliseconds. The quota may be raised meanwhile.
const QUOTA_RETRY_MS_MAX: u64 = 60_000;

const CLOSED_NAME_REMEDY: &str = "create the session with the allowlists that it should have";
const LOST_SESSION_REMEDY: &str = "the task is bound to the session in which it was created, so create the task or schedule again \
                                   in an existing session";

/// Builds the command that reports a finished execution to its task.
pub(super) fn finish_command(
    task: &TaskRecord,
    execution: &Execution,
    program: Option<&ProgramStart>,
    is_bound_by_own_quota: bool,
) -> FinishTask {
    let reply = &execution.reply;
    if let Some(error) = &reply.error
        && task.program.is_some()
        && error.code == ErrorCode::EngineUnavailable
    {
        return blocked_attempt(task, error.task_failure());
    }
    // No caller is there to retry a delayed or scheduled task.
    if let Some(error) = &reply.error
        && error.code == ErrorCode::SessionWaiting
        && (task.run_at_ms > task.created_ms || !task.parent.is_empty())
    {
        return blocked_attempt(task, error.task_failure());
    }
    // The code did not run or its outcome is unknown, so this does not count as a failure of the code.
    if let Some(error) = &reply.error
        && !error.is_thrown_cancellation()
        && !(is_bound_by_own_quota && has_exceeded_storage(task, execution, error.code))
        && (is_transient(error.code)
            || is_node_failure(error.code)
            || program.is_some_and(|it| program_survives(it, error.code)))
    {
        let failure = TaskFailure {
            unbegun: execution.started_at_ms.is_none() && is_transient(error.code),
            ..task_failure(error.code, &error.message)
        };
        return lost_attempt(task, failure, reply.called_out);
    }
    FinishTask {
        id: task.id.clone(),
        fence: task.fence,
        report: reply.encode(),
        ..reply.to_finish_task()
    }
}

/// Whether the code ran and the storage quota refused its commit, so that another attempt would repeat the code. A durable
/// program resumes from its last step instead. A run that the CPU quota stops has the status `Cancelled`.
fn has_exceeded_storage(task: &TaskRecord, execution: &Execution, code: ErrorCode) -> bool {
    code == ErrorCode::QuotaExceeded
        && execution.started_at_ms.is_some()
        && execution.reply.status != Status::Cancelled
        && super::steps::last_step(task).is_none()
}

/// Whether a durable program is retried after this error. It survives the loss of its process. If its heap is not
/// retained, it also survives an oversized step, and then waits for timers in its process instead.
fn program_survives(program: &ProgramStart, code: ErrorCode) -> bool {
    matches!(code, ErrorCode::WorkerCrashed | ErrorCode::CaptureFailed)
        || (is_too_large(code) && !program.is_end_kept && !program.stays)
}

fn is_too_large(code: ErrorCode) -> bool {
    use ErrorCode::{AddressLimit, DeltaLimit, MappingsLimit, PageTablesLimit, PagesLimit};
    matches!(
        code,
        AddressLimit | DeltaLimit | MappingsLimit | PageTablesLimit | PagesLimit
    )
}

/// Whether an earlier attempt failed because a step was too large.
pub(super) fn had_oversized_step(task: &TaskRecord) -> bool {
    let attempts = task.failed_attempts.iter();
    attempts
        .filter_map(|it| ErrorCode::from_text(&it.code))
        .any(is_too_large)
}

/// Whether the error is transient, such as overload, node shutdown or a full disk, so that the task may start later or
/// on another node.
fn is_transient(code: ErrorCode) -> bool {
    code.retryable() || code == ErrorCode::DiskFull
}

fn is_node_failure(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::Cancelled
            | ErrorCode::NodeStopped
            | ErrorCode::OutcomeUnknown
            | ErrorCode::ExecutionLost
            | ErrorCode::Internal
            | ErrorCode::SystemMemory
            | ErrorCode::HeapTooLarge
    )
}

fn base_command(task: &TaskRecord) -> FinishTask {
    FinishTask {
        id: task.id.clone(),
        fence: task.fence,
        ..FinishTask::default()
    }
}

/// Reports a lost attempt, which is retried with exponential backoff. If the attempt made an external call, the task
/// fails instead.
pub(super) fn lost_attempt(
    task: &TaskRecord,
    failure: TaskFailure,
    called_out: bool,
) -> FinishTask {
    if called_out {
        let mut message = failure.message.clone();
        if !message.ends_with(NOT_REPEATED) {
            message = format!("{message}; {NOT_REPEATED}");
        }
        return FinishTask {
            last: true,
            report: StoredReply::not_run(ErrorCode::OutcomeUnknown, message).encode(),
            failure: Some(failure),
            ..base_command(task)
        };
    }
    let before = task
        .program
        .as_ref()
        .map_or(task.failures + 1, |it| it.attempts);
    let losses = task.attempts.saturating_sub(before);
    let mut backoff = Backoff::new(LOST_DELAY_MIN, LOST_DELAY_MAX).after(losses);
    let pause_ms = backoff.next_delay().max(LOST_DELAY_MIN).as_millis() as u64;
    FinishTask {
        lost: true,
        retry_at_ms: now_ms() + pause_ms,
        failure: Some(failure),
        ..base_command(task)
    }
}

/// Reports that a durable program cannot be resumed right now. It is retried later and keeps its progress.
pub(super) fn blocked_attempt(task: &TaskRecord, failure: TaskFailure) -> FinishTask {
    let end = lost_attempt(
        task,
        TaskFailure {
            unbegun: true,
            ..failure
        },
        false,
    );
    FinishTask {
        retry_at_ms: now_ms() + BLOCKED_RETRY_MS,
        ..end
    }
}

/// Reports that this node lacks a capability that the task requires. The task waits for a node that has it.
pub(super) fn lacks_capability(task: &TaskRecord, capability: &str) -> FinishTask {
    let message = format!("no available node has `{capability}`, which the task requires");
    blocked_attempt(task, task_failure(ErrorCode::Unavailable, &message))
}

/// The failure of an attempt that was stopped because this node is shutting down or no longer owns the task.
pub(super) fn stopped_failure(has_started: bool) -> TaskFailure {
    TaskFailure {
        unbegun: !has_started,
        ..task_failure(
            ErrorCode::Cancelled,
            "the node stopped or lost contact with the cluster",
        )
    }
}

pub(super) fn never_started(end: &FinishTask) -> bool {
    end.failure.as_ref().is_some_and(|failure| failure.unbegun)
}

/// Reports an attempt whose code did not run.
pub(super) fn not_run(task: &TaskRecord, error: &Error) -> FinishTask {
    let code = error.code();
    let failure = task_failure(code, &error.to_string());
    if code == ErrorCode::QuotaExceeded {
        let delay_ms = error.retry_after_ms().unwrap_or(BLOCKED_RETRY_MS);
        let retry_at_ms = now_ms() + delay_ms.clamp(QUOTA_RETRY_MS_MIN, QUOTA_RETRY_MS_MAX);
        let deadline_ms = if task.ends_ms == 0 {
            u64::MAX
        } else {
            task.ends_ms
        };
        return FinishTask {
            retry_at_ms: retry_at_ms.min(deadline_ms),
            ..blocked_attempt(task, failure)
        };
    }
    if code == ErrorCode::PythonUnavailable || (task.program.is_some() && !is_transient(code)) {
        return blocked_attempt(task, failure);
    }
    // A retry would create a missing session, unless the task requires the id of the deleted one, or that was restricted.
    let is_name_closed = matches!(
        error,
        Error::Session(sessions::Error::NameClosed { .. })
            | Error::Run(runs::run::Error::Session(
                sessions::Error::NameClosed { .. }
            ))
    );
    let has_lost_session = is_name_closed
        || (code == ErrorCode::SessionNotFound && super::record::session_id(task).is_some());
    if !is_permanent_error(code) && !has_lost_session {
        let unbegun = is_transient(code);
        return lost_attempt(task, TaskFailure { unbegun, ..failure }, false);
    }
    let message = match (has_lost_session, is_name_closed) {
        (false, _) => error.to_string(),
        (true, true) => format!("{error}; {CLOSED_NAME_REMEDY}"),
        (true, false) => format!("{error}; {LOST_SESSION_REMEDY}"),
    };
    FinishTask {
        last: true,
        failure: Some(task_failure(code, &message)),
        report: StoredReply::not_run(code, message).encode(),
        ..base_command(task)
    }
}

/// Reports a task that missed its deadline or exceeded the cleanup period after cancellation.
pub(super) fn overdue(task: &TaskRecord) -> FinishTask {
    let message = match task.program.as_ref().is_some_and(|it| it.cancelling) {
        true => "the task was cancelled and did not finish cleaning up within --task-cancel-secs",
        false => "the task did not finish by its deadline",
    };
    let error = Some(ExecutionError::new(
        ErrorCode::Timeout,
        "TimeoutError",
        message.to_owned(),
    ));
    let report = StoredReply {
        error,
        ..StoredReply::new(Status::TimedOut)
    }
    .encode();
    FinishTask {
        last: true,
        report,
        ..base_command(task)
    }
}

#[cfg(test)]
mod tests {
    use runs::run::{ExecutionId, RequestSummary};

    use super::*;

    #[test]
    fn lost_attempt_is_retried_unless_it_made_external_calls() {
        let task = TaskRecord {
            attempts: 1,
            ..TaskRecord::default()
        };
        let stopped = ExecutionError::new(ErrorCode::NodeStopped, "NodeStopped", "gone".into());
        let mut execution = Execution {
            id: ExecutionId::new(1, 1),
            request: RequestSummary::default(),
            created_at_ms: 1,
            started_at_ms: Some(2),
            finished_at_ms: Some(3),
            duration_ms: None,
            phases: None,
            superseded_by: None,
            position: None,
            is_replayed: false,
            reply: StoredReply {
                error: Some(stopped),
                ..StoredReply::new(Status::Cancelled)
            },
        };
        let end = finish_command(&task, &execution, None, false);
        assert!(end.lost && !end.last && end.retry_at_ms > 0);
        execution.reply.called_out = true;
        let end = finish_command(&task, &execution, None, false);
        assert!(end.last && !end.lost);
        let report = StoredReply::decode(&end.report).expect("the report decodes");
        let error = report.error.expect("the report has an error");
        assert_eq!(error.code, ErrorCode::OutcomeUnknown);
        assert_eq!(error.message, format!("gone; {NOT_REPEATED}"));
    }
}
