//! Builds the caller's view of a task from its record.

use base::names::Name;
use cluster::proto::{NodeRecord, TaskRecord, TaskState};
use common::caller::Owner;
use common::util::code_summary::summary;
use runs::run::{ExecutionId, Language};
use sessions::{Fence, HeapId, TaskFence};
use stored_data::internal_error::RecordKey;

use super::{name, options, stored_summary};
use crate::{Error, FailedAttempt, Progress, Task, TaskId, TaskStatus};

/// Maps a record's state to the public status.
pub(crate) fn status(record: &TaskRecord) -> Result<TaskStatus, Error> {
    Ok(match record.state() {
        TaskState::Unspecified => {
            let cause = format!("unknown state {}", record.state);
            return Err(RecordKey::Task(&record.id).invalid("state", cause).into());
        }
        TaskState::Scheduled => TaskStatus::Scheduled,
        TaskState::Queued => TaskStatus::Queued,
        // Clients' polling loops would take a new status for a final one, so `Waiting` is reported as `Running`.
        TaskState::Running | TaskState::Waiting => TaskStatus::Running,
        TaskState::Succeeded => TaskStatus::Succeeded,
        TaskState::Failed => TaskStatus::Failed,
        TaskState::Cancelled => TaskStatus::Cancelled,
        TaskState::Dead => TaskStatus::Dead,
    })
}

/// The language of a task's code. Invalid options are reported when the task runs, and must not fail a list.
fn language(record: &TaskRecord) -> Language {
    let options = options(record).unwrap_or_default();
    Language::try_from(options.language).unwrap_or(Language::Auto)
}

/// Builds the caller's view of a task, without its report.
pub(crate) fn task(mut record: TaskRecord, nodes: &[NodeRecord]) -> Result<Task, Error> {
    let task_name = name(&record);
    let language = language(&record);
    let is_paused = record.is_paused();
    // A paused schedule has no next time, even after it is cancelled.
    if !record.cron.is_empty() && record.run_at_ms == u64::MAX {
        record.run_at_ms = record.changed_ms;
    }
    let status = status(&record)?;
    if status == TaskStatus::Cancelled {
        discount_cancelled_attempt(&mut record);
    }
    let progress = Progress::of(&record, status.is_final());
    let given = |text: String| (!text.is_empty()).then_some(text);
    let fence = TaskFence {
        id: record.id.clone(),
        fence: Fence(record.fence),
    };
    let name = |id| {
        let node = nodes.iter().find(|node| node.id == id);
        node.map(|node| node.name.clone())
    };
    let summary = match record.code.is_empty() {
        true => stored_summary(&record),
        false => summary(&record.code),
    };
    let failed_attempts = record.failed_attempts.into_iter().map(|it| FailedAttempt {
        number: it.number,
        node: name(it.node),
        started_ms: it.started_ms,
        ended_ms: it.ended_ms,
        code: it.code,
        message: it.message,
    });
    Ok(Task {
        name: task_name,
        language,
        is_paused,
        skipped: record.skipped.clone(),
        called_out: record.called_out,
        summary,
        failed_attempts: failed_attempts.collect(),
        runs: Vec::new(),
        is_kept: true,
        progress,
        status,
        session: given(Name::from_stored(&record.session).plain().to_owned()),
        belongs_to: Owner::of_record(&record.owner),
        code: given(record.code),
        // For a durable program, `run_at_ms` is its wake-up time, which may be never, so report its start instead.
        run_at_ms: record
            .program
            .map_or(record.run_at_ms, |_| record.started_ms),
        time_zone: given(record.time_zone).filter(|_| !record.cron.is_empty()),
        cron: given(record.cron),
        parent: given(record.parent).map(|parent| TaskId::of_record(&parent)),
        labels: record.labels,
        attempts: record.attempts,
        failures: record.failures,
        retries: record.failures_max.saturating_sub(1),
        node: name(record.owner_node),
        created_ms: record.created_ms,
        changed_ms: record.changed_ms,
        execution: (record.attempts > 0)
            .then(|| ExecutionId::of_task(record.owner_node, record.owner_incarnation, &fence)),
        started_ms: (record.started_ms > 0).then_some(record.started_ms),
        finished_ms: status.is_final().then_some(record.changed_ms),
        heap: HeapId::from_bytes(
            record
                .trimmed
                .as_ref()
                .map_or(&record.heap_id, |run| &run.heap_id),
        )
        .map(|heap| heap.to_string()),
        report: None,
        id: TaskId::of_record(&record.id),
    })
}

/// A cancellation ends a program by throwing, so the record has its last attempt among those that failed.
fn discount_cancelled_attempt(record: &mut TaskRecord) {
    let has_cleaned_up = record.program.as_ref().is_some_and(|it| it.cancelling);
    let ended_ms = record.changed_ms;
    let last = record
        .failed_attempts
        .pop_if(|attempt| has_cleaned_up && attempt.ended_ms == ended_ms);
    record.failures = record.failures.saturating_sub(u32::from(last.is_some()));
}
