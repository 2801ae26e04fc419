//! Runs an execution in a session or heap: takes the session lock, then a run slot, and commits the result.

use std::sync::atomic::Ordering;
use std::time::Duration;

use base::overload::Stage;
use sessions::phases::Phase;
use sessions::{AttemptOutcome, EarlierRun, RunOutcome, SessionLock, StatefulRun};
use supervisor::{RunHost as _, SchedulingClass};

use super::admission::ExpectedRun;
use super::commit::Commit;
use super::drive::FinishGuard;
use super::error::Error;
use super::limits::Limits;
use super::program::ProgramStart;
use super::record::ExecutionEnd;
use super::reply::{RunInputs, StoredReply, outcome};
use super::types::Status;
use super::{engine_move, program};

/// A commit that takes longer than this is waiting for a disk or for other nodes, and no longer uses the CPU.
const COMMIT_SLOT_HOLD_MAX: Duration = Duration::from_millis(5);

/// Waits for the session lock and a run slot, then drives the execution until it finishes.
pub(super) async fn run_stateful(
    guard: FinishGuard,
    mut lock: SessionLock,
    expected: Option<ExpectedRun>,
    run: StatefulRun,
    inputs: RunInputs,
    limits: Limits,
    program: Option<Box<ProgramStart>>,
) {
    let FinishGuard { inner, record, .. } = &guard;
    let session_wait = run
        .task
        .as_ref()
        .map(|_| inner.admission.count_session_wait());
    let overtaking_warning = tokio::select! {
        biased;
        () = record.cancel.cancelled() => return inner.finish(record, outcome::cancelled()),
        waited = lock.wait_for_turn(&run) => match waited {
            Ok(overtaken) => overtaken.warning(),
            Err(error) => return inner.finish(record, Error::from(error)),
        },
    };
    let mut move_notice = None;
    if let Some(session) = lock.moving_session()
        && !record.context.is_housekeeping
    {
        record.slot_holder.enter(Stage::Away);
        let prepare = engine_move::prepare(&guard, lock.sessions(), session);
        match record.cancel.run_until_cancelled(prepare).await {
            Some(Ok(notice)) => move_notice = notice,
            Some(Err(error)) => return inner.finish(record, Error::from(error)),
            None => return inner.finish(record, outcome::cancelled()),
        }
    }
    drop(session_wait);
    record.context.phases.enter(Phase::Queue);
    record.slot_holder.enter(Stage::Queued);
    let admitted = match inner.admission.admit(&record.owner, run.task.is_some()) {
        Ok(admitted) => admitted,
        Err(error) => return inner.finish(record, error),
    };
    drop(expected);
    let Some(run_slot) = guard.acquire_slot(admitted).await else {
        return;
    };
    if !record.begin() {
        return;
    }
    record.slot_holder.take(run_slot);
    record.slot_holder.yield_if_deprioritized().await;
    let end = match program {
        None => {
            Box::pin(run_and_commit(
                &guard,
                lock,
                run,
                inputs,
                &limits,
                overtaking_warning,
            ))
            .await
        }
        Some(start) => program::drive(&guard, lock, run, inputs, limits, *start).await,
    };
    if let Some(notice) = move_notice
        && end.as_ref().is_ok_and(|end| {
            !end.is_replayed && end.position.is_some() && end.reply.status != Status::Cancelled
        })
    {
        notice.confirm().await;
    }
    inner.finish(
        record,
        end.unwrap_or_else(|error| {
            tracing::debug!(execution_id = %record.id, %error, "execution was not committed");
            Error::not_committed(record.id, error, record.called_out()).into()
        }),
    );
}

/// Runs the code, builds the reply, and commits the new state together with the reply.
async fn run_and_commit(
    guard: &FinishGuard,
    lock: SessionLock,
    mut run: StatefulRun,
    inputs: RunInputs,
    limits: &Limits,
    overtaking_warning: Option<String>,
) -> Result<ExecutionEnd, sessions::Error> {
    let FinishGuard {
        record, workspace, ..
    } = guard;
    run.request.files = Some(workspace.file_settings(true).await);
    let run_outcome = lock
        .run(run, &**record, &workspace.start_heap, record.cancel.clone())
        .await;
    // The code has run, so free the run slot: the commit may block on the cluster indefinitely. However, a commit
    // costs more CPU than a small run, so an owner that must yield CPU to others holds the slot for up to
    // `COMMIT_SLOT_HOLD_MAX`.
    let release_slot = async {
        if record.slot_holder.share() == SchedulingClass::Rest {
            tokio::time::sleep(COMMIT_SLOT_HOLD_MAX).await;
        }
        record.slot_holder.leave();
        std::future::pending().await
    };
    tokio::select! {
        biased;
        never = release_slot => never,
        end = commit_run(guard, run_outcome?, inputs, limits, overtaking_warning) => end,
    }
}

/// Commits a run that can be committed, and returns the end of its execution.
async fn commit_run(
    guard: &FinishGuard,
    run_outcome: RunOutcome,
    inputs: RunInputs,
    limits: &Limits,
    overtaking_warning: Option<String>,
) -> Result<ExecutionEnd, sessions::Error> {
    let FinishGuard {
        inner,
        record,
        workspace,
        ..
    } = guard;
    record.slot_holder.yield_if_deprioritized().await;
    let attempt = match run_outcome {
        RunOutcome::Ended(attempt) => attempt,
        RunOutcome::Refused { end, position } => {
            let (ended, refused) = *end;
            record.record_cpu(ended.cpu);
            let mut reply = match refused.code() {
                Some(_) => outcome::not_committed(&refused, record.called_out()),
                None => outcome::reply(ended.outcome, limits, &inner.config),
            };
            if record.context.could_use_python_template && workspace.has_opened_python() {
                reply.warnings.push(super::python::slow_start_warning());
            }
            return Ok(ExecutionEnd {
                duration: Some(ended.duration),
                position: Some(position),
                ..outcome::with_commit_hint(reply, false).into()
            });
        }
        RunOutcome::Replayed(earlier) => {
            record.is_committed.store(true, Ordering::Relaxed);
            return replayed_end(earlier);
        }
    };

    let cpu = attempt.ended().cpu;
    record.record_cpu(cpu);
    let duration = attempt.ended().duration;
    let reply = guard
        .reply(attempt.ended().outcome.clone(), cpu, limits)
        .await;
    let mut reply = match record.marker_error().map_or(reply, Err) {
        Ok(reply) => reply,
        Err(error) => {
            attempt.discard();
            return Ok(error.into());
        }
    };
    reply.warnings.extend(overtaking_warning);
    record.attach_console_streams(&mut reply);
    if !record.context.parts.iter().all(|part| part.needs_commit()) {
        attempt.discard();
        return Ok(reply.into());
    }

    record.context.phases.enter(Phase::Commit);
    let commit = Commit::begin(guard, workspace).await?;
    let progress = record.view().reply;
    let stored = StoredReply {
        output: progress.output,
        output_bytes: progress.output_bytes,
        output_truncated: progress.output_truncated,
        called_out: progress.called_out,
        calls: progress.calls,
        inputs: RunInputs {
            journal: record.encoded_journal(),
            files: workspace.file_inputs(),
            ..inputs
        },
        ..reply.clone()
    };
    let committed = commit.end(attempt, &stored, None).await?;
    record.slot_holder.yield_if_deprioritized().await;
    match committed {
        AttemptOutcome::Committed(position) => Ok(ExecutionEnd {
            duration: Some(duration),
            position: Some(position),
            ..outcome::with_commit_hint(reply, true).into()
        }),
        AttemptOutcome::Replayed(earlier) => replayed_end(earlier),
    }
}

/// Builds the result from the stored reply of an earlier, identical request.
fn replayed_end(earlier: EarlierRun) -> Result<ExecutionEnd, sessions::Error> {
    let mut reply = StoredReply::of_commit(earlier.heap, &earlier.reply).inspect_err(|error| {
        tracing::error!(%error, "cannot decode a reply stored in the session history");
    })?;
    // The run's inputs are never read from an execution, and they may be large.
    reply.inputs = RunInputs::default();
    Ok(ExecutionEnd {
        position: Some(earlier.position),
        is_replayed: true,
        ..outcome::with_commit_hint(reply, true).into()
    })
}
