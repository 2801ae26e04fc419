//! Tasks: code that the cluster runs even if nodes fail.
//!
//! | command | state | effect |
//! |---|---|---|
//! | CreateTask | the idempotency key already created a task | returns that task, or KEY_REUSED |
//! | | the same task / a different task has this id | replayed / EXISTS |
//! | | the command's limit on active or on waiting tasks is reached (see `task_capacity`) | FULL |
//! | | the heap to run in has no commit | NOT_FOUND |
//! | | otherwise | queued, or scheduled if it has a cron expression |
//! | AssignTask | queued, or running on an ended incarnation; attempts remain | running; the log index is the fence |
//! | | waiting | the same, but does not count as an attempt |
//! | | no attempts remain, or any other state | WRONG_STATE |
//! | | the target incarnation has ended | STALE_INCARNATION |
//! | FinishTask | running with this fence | succeeded, or handled as described below |
//! | | the same, but the attempt never started | requeued as if it had never been assigned |
//! | | already finished with this fence | no change if the outcome is the same, otherwise WRONG_STATE |
//! | | different fence | FENCED, `actual` = the current fence |
//! | TaskCallsOut | running with this fence | makes the current attempt the last |
//! | | different fence / other state | FENCED / WRONG_STATE |
//! | CancelTask | unfinished | cancelled; the log index is the fence |
//! | | a durable program, with a grace period | notifies it; any result that it reports counts as cancelled |
//! | | cancelled / otherwise finished | no change / WRONG_STATE |
//! | DeleteTask | finished / unfinished | deletes the task / WRONG_STATE |
//!
//! After an unsuccessful attempt, the task is failed if `last` is set or it has reached its failure limit, dead if no
//! attempts remain, and requeued otherwise. An attempt that was lost with its node does not count as a failure.
//!
//! The heap that a task runs in is retained until the task finishes. The heap that it creates is retained until the
//! task is deleted or retried.
//!
//! A failed node may have any number of tasks, so NodeDown does not touch them. The leader reassigns them one at a
//! time, and uses their fences to finish those that have no attempts left.

use super::task_capacity::require_capacity;
use super::task_rows::{insert, is_live, remove, update};
use super::{
    Abort, Context, Outcome, Transaction, View, attempts, blobs, done, garbage, idempotency, inbox,
    limits, nodes, programs, refuse, refuse_as, require,
};
use crate::proto::{self, LetterKind, Reason, TaskRecord, TaskState};
use crate::state::table;

/// The scope of task idempotency keys.
const SCOPE: &[u8] = b"task";
/// The public error code of an attempt that was lost with its node.
const LOST: &str = "execution_lost";
/// Maximum number of times that the retry backoff is doubled.
const DOUBLINGS_MAX: u32 = 32;

pub(super) fn require_task<V: View>(
    rows: &mut Transaction<V>,
    id: &str,
) -> Result<TaskRecord, Abort> {
    require(limits::text_id(id), Reason::Invalid)?;
    match rows.record(&table::task(id))? {
        Some(record) => Ok(record),
        None => refuse(Reason::NotFound),
    }
}

/// Returns when to retry a failed task, using capped exponential backoff.
fn retry_at_ms(task: &TaskRecord, failures: u32, now_ms: u64) -> u64 {
    let doublings = failures.saturating_sub(1).min(DOUBLINGS_MAX);
    let pause = task.backoff_ms.saturating_mul(1 << doublings);
    now_ms.saturating_add(pause.min(task.backoff_ms_max.max(task.backoff_ms)))
}

pub(super) fn create<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::CreateTask,
) -> Result<Outcome, Abort> {
    let labels = command.labels.iter();
    let bytes = command.code.len()
        + command.input.len()
        + command.options.len()
        + labels
            .map(|(name, value)| name.len() + value.len())
            .sum::<usize>();
    let fits = limits::text_id(&command.id)
        && command.code.is_empty() != command.request_blob.is_empty()
        && command.code.len() <= limits::CODE_BYTES_MAX
        && bytes <= limits::TASK_REQUEST_BYTES_MAX
        && command.options.len() <= limits::TASK_OPTIONS_BYTES_MAX
        && limits::labels(&command.labels)
        && limits::capabilities(&command.requires)
        && limits::capabilities(&command.prefers)
        && limits::optional_blob_hash(&command.request_blob)
        && limits::text(&command.cron)
        && limits::text(&command.time_zone)
        && (command.session.is_empty() || limits::session(context, &command.session))
        && command.parent_heap.len() <= limits::ID_BYTES_MAX
        && command.input.len() <= limits::TASK_INPUT_BYTES_MAX
        && limits::attempts(command.attempts_max)
        && limits::text(&command.idempotency_key)
        && limits::digest(&command.request_digest);
    require(fits, Reason::Invalid)?;
    let created = |id, replayed| Outcome::TaskCreated(proto::TaskCreated { id, replayed });
    let request = idempotency::Request {
        scope: SCOPE,
        key: &command.idempotency_key,
        digest: &command.request_digest,
    };
    if let Some(made) = idempotency::previous_result(rows, context, &request)? {
        return Ok(created(String::from_utf8_lossy(&made).into_owned(), true));
    }
    if let Some(known) = rows.record::<TaskRecord>(&table::task(&command.id))? {
        let same = known.code == command.code
            && known.session == command.session
            && known.parent_heap == command.parent_heap
            && known.input == command.input
            && known.request_blob == command.request_blob
            && known.options == command.options
            && known.cron == command.cron
            && known.attempts_max == command.attempts_max;
        require(same, Reason::Exists)?;
        return Ok(created(command.id, true));
    }
    require_capacity(
        rows,
        context,
        context.owner,
        command.live_max,
        command.waiting_max,
    )?;
    idempotency::remember(rows, context, &request, command.id.as_bytes())?;
    blobs::add_reference(rows, &command.request_blob)?;
    let state = match command.cron.is_empty() {
        true => TaskState::Queued,
        false => TaskState::Scheduled,
    };
    let record = TaskRecord {
        id: command.id,
        code: command.code,
        session: command.session,
        input: command.input,
        run_at_ms: command.run_at_ms,
        attempts_max: command.attempts_max,
        state: state.into(),
        created_ms: context.time_ms,
        changed_ms: context.time_ms,
        principal: context.principal.to_owned(),
        options: command.options,
        labels: command.labels,
        failures_max: command.failures_max,
        backoff_ms: command.backoff_ms,
        backoff_ms_max: command.backoff_ms_max,
        request_blob: command.request_blob,
        cron: command.cron,
        time_zone: command.time_zone,
        late_ms_max: command.late_ms_max,
        parent_heap: command.parent_heap,
        deadline_ms: command.deadline_ms,
        skips_overlap: command.skips_overlap,
        requires: command.requires,
        prefers: command.prefers,
        contributors: command.contributors,
        owner: context.owner.to_owned(),
        ..TaskRecord::default()
    };
    let id = record.id.clone();
    insert(rows, context, record)?;
    Ok(created(id, false))
}

pub(super) fn assign<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::AssignTask,
) -> Result<Outcome, Abort> {
    let before = require_task(rows, &command.id)?;
    nodes::require_alive(rows, command.node, command.incarnation)?;
    if before.state() == TaskState::Waiting {
        let record = TaskRecord {
            state: TaskState::Running.into(),
            owner_node: command.node,
            owner_incarnation: command.incarnation,
            fence: context.index,
            changed_ms: context.time_ms,
            ..before.clone()
        };
        update(rows, context, &before, &record)?;
        return Ok(Outcome::TaskAssigned(proto::TaskAssigned {
            fence: record.fence,
        }));
    }
    let free = match before.state() {
        TaskState::Queued => true,
        TaskState::Running => !nodes::is_alive(rows, before.owner_node, before.owner_incarnation)?,
        _ => false,
    };
    require(
        free && before.attempts < before.attempts_max,
        Reason::WrongState,
    )?;
    let heap_id = match command.forgets_heap {
        true => {
            garbage::release(rows, &before.heap_id, context.time_ms)?;
            Vec::new()
        }
        false => before.heap_id.clone(),
    };
    let is_lost = command.tells_loss && before.state() == TaskState::Running;
    let lost = is_lost.then(|| proto::TaskFailure {
        code: LOST.to_owned(),
        message: "its node was lost".to_owned(),
        unbegun: false,
    });
    let failed_attempts =
        attempts::updated_history(&before, lost, context.time_ms, before.report.len());
    let record = TaskRecord {
        state: TaskState::Running.into(),
        failed_attempts,
        heap_id,
        attempts: before.attempts.saturating_add(1),
        owner_node: command.node,
        owner_incarnation: command.incarnation,
        fence: context.index,
        changed_ms: context.time_ms,
        started_ms: context.time_ms,
        ..before.clone()
    };
    update(rows, context, &before, &record)?;
    Ok(Outcome::TaskAssigned(proto::TaskAssigned {
        fence: record.fence,
    }))
}

pub(super) fn finish<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::FinishTask,
    heap_id: &[u8],
) -> Result<Outcome, Abort> {
    let fits = command.report.len() <= limits::REPORT_BYTES_MAX
        && limits::optional_blob_hash(&command.report_blob)
        && command.failure.as_ref().is_none_or(attempts::fits);
    require(fits, Reason::Invalid)?;
    let before = require_task(rows, &command.id)?;
    if command.fence == 0 || command.fence != before.fence {
        return refuse_as(Reason::Fenced, before.fence);
    }
    if before.state() != TaskState::Running {
        let end = state_after_attempt(&before, &command, before.failures);
        let again = before.state() == end && before.report == command.report;
        require(again, Reason::WrongState)?;
        return Ok(done());
    }
    if command.lost && command.failure.as_ref().is_some_and(|it| it.unbegun) {
        return requeue_unstarted(rows, context, &command, &before);
    }
    let failed = !command.succeeded && !command.lost;
    let failures = before.failures.saturating_add(u32::from(failed));
    let state = state_after_attempt(&before, &command, failures);
    let run_at_ms = match state {
        TaskState::Queued if command.lost && command.failure.is_some() => command.retry_at_ms,
        TaskState::Queued if before.backoff_ms > 0 => {
            retry_at_ms(&before, failures, context.time_ms)
        }
        TaskState::Queued => command.retry_at_ms,
        _ => before.run_at_ms,
    };
    // This report replaces that of the previous attempt.
    blobs::add_reference(rows, &command.report_blob)?;
    blobs::remove_reference(rows, context, &before.report_blob)?;
    garbage::hold(rows, heap_id)?;
    let report_bytes = command.report.len();
    let failed_attempts =
        attempts::updated_history(&before, command.failure, context.time_ms, report_bytes);
    let mut record = TaskRecord {
        state: state.into(),
        failed_attempts,
        report: command.report,
        report_blob: command.report_blob,
        heap_id: heap_id.to_vec(),
        failures,
        run_at_ms,
        changed_ms: context.time_ms,
        ..before.clone()
    };
    if !heap_id.is_empty() && state != TaskState::Cancelled {
        programs::advance_session(rows, context, &mut record)?;
    }
    if failed && state == TaskState::Queued {
        programs::release_references(rows, context, record.program.take().as_deref())?;
    }
    update(rows, context, &before, &record)?;
    Ok(done())
}

/// Records that the task is about to cause an irreversible side effect. It is never retried after that, whether it
/// fails or its node is lost.
pub(super) fn mark_called_out<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::TaskCallsOut,
) -> Result<Outcome, Abort> {
    if !command.connection.is_empty() {
        return programs::mark_connection_written(rows, context, command);
    }
    let before = require_task(rows, &command.id)?;
    if command.fence == 0 || command.fence != before.fence {
        return refuse_as(Reason::Fenced, before.fence);
    }
    require(before.state() == TaskState::Running, Reason::WrongState)?;
    let record = TaskRecord {
        called_out: true,
        attempts_max: before.attempts,
        ..before.clone()
    };
    update(rows, context, &before, &record)?;
    Ok(done())
}

/// Requeues a task that its node could not start, for example for lack of capacity. The task keeps its position.
fn requeue_unstarted<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::FinishTask,
    before: &TaskRecord,
) -> Result<Outcome, Abort> {
    if before.program.is_some() {
        let mut record = before.clone();
        record.set_state(TaskState::Waiting);
        record.run_at_ms = command.retry_at_ms;
        if let Some((program, failure)) = record.program.as_mut().zip(command.failure.as_ref()) {
            program.hindrance.clone_from(&failure.message);
        }
        return programs::write(rows, context, before, record);
    }
    let attempts = before.attempts.saturating_sub(1);
    let record = TaskRecord {
        state: TaskState::Queued.into(),
        attempts,
        started_ms: if attempts == 0 { 0 } else { before.started_ms },
        run_at_ms: command.retry_at_ms,
        changed_ms: context.time_ms,
        ..before.clone()
    };
    update(rows, context, before, &record)?;
    Ok(done())
}

/// Returns the task's state after an attempt.
fn state_after_attempt(task: &TaskRecord, command: &proto::FinishTask, failures: u32) -> TaskState {
    if !command.lost && task.program.as_ref().is_some_and(|it| it.cancelling) {
        TaskState::Cancelled
    } else if command.succeeded {
        TaskState::Succeeded
    } else if command.last
        || (task.failures_max > 0 && failures >= task.failures_max)
        || (task.called_out && !command.lost)
    {
        TaskState::Failed
    } else if task.attempts >= task.attempts_max {
        TaskState::Dead
    } else {
        TaskState::Queued
    }
}

pub(super) fn cancel<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::CancelTask,
) -> Result<Outcome, Abort> {
    let before = require_task(rows, &command.id)?;
    if before.state() == TaskState::Cancelled {
        return Ok(done());
    }
    require(is_live(before.state()), Reason::WrongState)?;
    require(
        command.report.len() <= limits::REPORT_BYTES_MAX,
        Reason::Invalid,
    )?;
    let mut record = TaskRecord {
        changed_ms: context.time_ms,
        ..before.clone()
    };
    match record.program.as_mut().filter(|_| command.grace_ms > 0) {
        Some(program) if program.cancelling => return Ok(done()),
        Some(program) => {
            program.cancelling = true;
            for call in &mut program.client_calls {
                call.cancelled = true;
            }
            inbox::close(program, LetterKind::Unspecified, |_| true);
            record.ends_ms = context.time_ms.saturating_add(command.grace_ms);
            programs::wake(&mut record, context.time_ms);
        }
        None if command.report.is_empty() => {
            record.set_state(TaskState::Cancelled);
            record.fence = context.index;
        }
        None => {
            record.set_state(TaskState::Failed);
            record.fence = context.index;
            record.report.clone_from(&command.report);
        }
    }
    update(rows, context, &before, &record)?;
    Ok(done())
}

pub(super) fn delete<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::DeleteTask,
) -> Result<Outcome, Abort> {
    let before = require_task(rows, &command.id)?;
    require(!is_live(before.state()), Reason::WrongState)?;
    let is_unchanged = command
        .if_changed_ms
        .is_none_or(|time_ms| time_ms == before.changed_ms);
    require(is_unchanged, Reason::Conflict)?;
    remove(rows, context, &before)?;
    Ok(done())
}
