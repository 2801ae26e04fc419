//! What the end of an execution is for its task.

use cluster::proto::{FinishTask, TaskFailure, TaskRecord};

use super::Error;
use crate::clock::now_ms;
use crate::error_code::{CallerError as _, ErrorCode};
use crate::service::run::program::Begins;
use crate::service::run::{
    Execution, ExecutionError, NOT_REPEATED, Status, StoredReply, in_short, is_hopeless,
};

/// The pause before the next attempt, in milliseconds: doubled with each that was lost, so often at most. The leader
/// hears meanwhile that a node takes no more.
const LOST_PAUSE_MS: u64 = 1000;
const LOST_DOUBLINGS_MAX: u32 = 6;
/// A program that can't be woken is tried again after so long, in milliseconds.
const HINDERED_PAUSE_MS: u64 = 5000;

/// What an execution's end is for its task.
pub(super) fn end_of(
    task: &TaskRecord,
    execution: &Execution,
    program: Option<&Begins>,
) -> FinishTask {
    let reply = &execution.reply;
    if let Some(error) = &reply.error
        && task.program.is_some()
        && error.code == ErrorCode::EngineUnavailable
    {
        return hindered(task, error.in_short());
    }
    // Nothing ran, or nobody knows: that is no fault of the code.
    if let Some(error) = &reply.error
        && (passes(error.code)
            || is_of_the_node(error.code)
            || program.is_some_and(|it| goes_on_after(it, error.code)))
    {
        let failure = TaskFailure {
            unbegun: execution.started_at_ms.is_none() && passes(error.code),
            ..in_short(error.code, &error.message)
        };
        return lost(task, failure, reply.called_out);
    }
    FinishTask {
        id: task.id.clone(),
        fence: task.fence,
        report: reply.encode(),
        ..reply.end_of_task()
    }
}

/// A program outlives its process. And one whose heap nobody wants does not fail of a step that a timer has brought about.
fn goes_on_after(program: &Begins, code: ErrorCode) -> bool {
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

/// Whether a task has tried a step that was too large.
pub(super) fn stays(task: &TaskRecord) -> bool {
    let attempts = task.failed_attempts.iter();
    attempts
        .filter_map(|it| ErrorCode::from_text(&it.code))
        .any(is_too_large)
}

/// A crowd, a node that ends, a full disk: what was refused for it may begin later, or elsewhere.
fn passes(code: ErrorCode) -> bool {
    code.retryable() || code == ErrorCode::DiskFull
}

fn is_of_the_node(code: ErrorCode) -> bool {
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

fn given(task: &TaskRecord) -> FinishTask {
    FinishTask {
        id: task.id.clone(),
        fence: task.fence,
        ..FinishTask::default()
    }
}

/// Another attempt may follow: the sooner, the fewer were lost. None follows one that has called outside.
pub(super) fn lost(task: &TaskRecord, failure: TaskFailure, called_out: bool) -> FinishTask {
    if called_out {
        let mut message = failure.message.clone();
        if !message.ends_with(NOT_REPEATED) {
            message = format!("{message}; {NOT_REPEATED}");
        }
        return FinishTask {
            last: true,
            report: StoredReply::not_run(ErrorCode::OutcomeUnknown, message).encode(),
            failure: Some(failure),
            ..given(task)
        };
    }
    let before = task
        .program
        .as_ref()
        .map_or(task.failures + 1, |it| it.attempts);
    let losses = task.attempts.saturating_sub(before);
    let pause_ms = LOST_PAUSE_MS << losses.min(LOST_DOUBLINGS_MAX);
    FinishTask {
        lost: true,
        retry_at_ms: now_ms() + pause_ms,
        failure: Some(failure),
        ..given(task)
    }
}

/// A program can't go on here and now. That is no reason to give up what it has done.
fn hindered(task: &TaskRecord, failure: TaskFailure) -> FinishTask {
    let end = lost(
        task,
        TaskFailure {
            unbegun: true,
            ..failure
        },
        false,
    );
    FinishTask {
        retry_at_ms: now_ms() + HINDERED_PAUSE_MS,
        ..end
    }
}

/// This node ends, or may not go on with it.
pub(super) fn stopped(begun: bool) -> TaskFailure {
    TaskFailure {
        unbegun: !begun,
        ..in_short(ErrorCode::Cancelled, "its node stopped, or was cut off")
    }
}

pub(super) fn is_unbegun(end: &FinishTask) -> bool {
    end.failure.as_ref().is_some_and(|failure| failure.unbegun)
}

/// Nothing of it ran.
pub(super) fn not_run(task: &TaskRecord, error: &Error) -> FinishTask {
    let code = error.code();
    let failure = in_short(code, &error.to_string());
    if task.program.is_some() && !passes(code) {
        return hindered(task, failure);
    }
    if !is_hopeless(code) {
        let unbegun = passes(code);
        return lost(task, TaskFailure { unbegun, ..failure }, false);
    }
    FinishTask {
        last: true,
        report: StoredReply::not_run(code, error.to_string()).encode(),
        failure: Some(failure),
        ..given(task)
    }
}

/// Its deadline has passed, or the time that it had to clean up.
pub(super) fn overdue(task: &TaskRecord) -> FinishTask {
    let message = match task.program.as_ref().is_some_and(|it| it.cancelling) {
        true => "the task was cancelled, and has not cleaned up within --task-cancel-secs",
        false => "the task has not ended by its deadline",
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
        ..given(task)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::run::{Asked, ExecutionId};

    #[test]
    fn a_lost_attempt_is_repeated_unless_it_has_called_outside() {
        let task = TaskRecord {
            attempts: 1,
            ..TaskRecord::default()
        };
        let stopped = ExecutionError::new(ErrorCode::NodeStopped, "NodeStopped", "gone".into());
        let mut execution = Execution {
            id: ExecutionId::new(1, 1),
            asked: Asked::default(),
            created_at_ms: 1,
            started_at_ms: Some(2),
            finished_at_ms: Some(3),
            duration_ms: None,
            position: None,
            is_replayed: false,
            reply: StoredReply {
                error: Some(stopped),
                ..StoredReply::new(Status::Cancelled)
            },
        };
        let end = end_of(&task, &execution, None);
        assert!(end.lost && !end.last && end.retry_at_ms > 0);
        execution.reply.called_out = true;
        let end = end_of(&task, &execution, None);
        assert!(end.last && !end.lost);
        let report = StoredReply::decode(&end.report).expect("it was just written");
        let error = report.error.expect("it failed");
        assert_eq!(error.code, ErrorCode::OutcomeUnknown);
        assert_eq!(error.message, format!("gone; {NOT_REPEATED}"));
    }
}
