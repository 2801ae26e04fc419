//! Runs an execution in a session or heap: takes the session lock, then a run slot, and commits the result.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cluster::node::ProposeError;

use super::drive::FinishGuard;
use super::limits::Limits;
use super::program::{self, ProgramStart};
use super::record::ExecutionEnd;
use super::{Error, ExpectedRun, RunInputs, StoredReply, outcome};
use crate::phases::Phase;
use crate::sessions;
use crate::sessions::{AttemptOutcome, EarlierRun, Reply, RunOutcome, SessionLock, StatefulRun};
use supervisor::{RunHost as _, SchedulingClass};

/// A commit that takes longer than this is waiting for a disk or for other nodes, and no longer uses the CPU.
const COMMIT_SLOT_HOLD_MAX: Duration = Duration::from_millis(5);

/// Waits for the session lock and a run slot, then drives the execution until it finishes.
pub(super) async fn run_stateful(
    guard: FinishGuard,
    mut lock: SessionLock,
    expected: Option<ExpectedRun>,
    run: StatefulRun,
    given: RunInputs,
    limits: Limits,
    program: Option<Box<ProgramStart>>,
) {
    let FinishGuard { inner, record, .. } = &guard;
    let in_line = run
        .task
        .as_ref()
        .map(|_| inner.admission.count_session_wait());
    tokio::select! {
        biased;
        () = record.cancel.cancelled() => return inner.finish(record, outcome::cancelled()),
        waited = lock.wait() => if let Err(error) = waited {
            return inner.finish(record, Error::from(error));
        },
    }
    drop(in_line);
    record.context.phases.enter(Phase::Queue);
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
        None => Box::pin(run_and_commit(&guard, lock, run, given, &limits)).await,
        Some(begins) => program::drive(&guard, lock, run, given, limits, *begins).await,
    };
    inner.finish(
        record,
        end.unwrap_or_else(|error| {
            tracing::debug!(execution_id = %record.id, %error, "execution was not committed");
            Error::not_committed(error, record.called_out()).into()
        }),
    );
}

/// Runs the code, builds the reply, and commits the new state together with the reply.
async fn run_and_commit(
    guard: &FinishGuard,
    lock: SessionLock,
    mut run: StatefulRun,
    given: RunInputs,
    limits: &Limits,
) -> Result<ExecutionEnd, sessions::Error> {
    let (record, workspace) = (&guard.record, &guard.workspace);
    run.request.files = Some(workspace.terms(true).await);
    let ran = lock.run(run, &**record, record.cancel.clone()).await;
    // The code has run, so free the run slot: the commit may block on the cluster indefinitely. However, a commit
    // costs more CPU than a small run, so an owner that must yield CPU to others holds the slot for up to
    // `COMMIT_SLOT_HOLD_MAX`.
    let leaves = async {
        if record.slot_holder.share() == SchedulingClass::Rest {
            tokio::time::sleep(COMMIT_SLOT_HOLD_MAX).await;
        }
        record.slot_holder.leave();
        std::future::pending().await
    };
    tokio::select! {
        biased;
        never = leaves => never,
        end = commit_run(guard, ran?, given, limits) => end,
    }
}

async fn commit_run(
    guard: &FinishGuard,
    ran: RunOutcome,
    given: RunInputs,
    limits: &Limits,
) -> Result<ExecutionEnd, sessions::Error> {
    let FinishGuard {
        inner,
        record,
        workspace,
        ..
    } = guard;
    record.slot_holder.yield_if_deprioritized().await;
    let attempt = match ran {
        RunOutcome::Ended(attempt) => attempt,
        RunOutcome::Refused { end, position } => {
            let (ended, refused) = *end;
            record.record_cpu(ended.cpu);
            let reply = match refused.code() {
                Some(_) => outcome::not_committed(&refused, record.called_out()),
                None => outcome::reply(ended.outcome, limits, &inner.config),
            };
            return Ok(ExecutionEnd {
                duration: Some(ended.duration),
                position: Some(position),
                ..outcome::with_commit_hint(reply, false).into()
            });
        }
        RunOutcome::Before(before) => {
            record.is_committed.store(true, Ordering::Relaxed);
            return replayed_end(before);
        }
    };
    let cpu = attempt.ended().cpu;
    record.record_cpu(cpu);
    let (ended, duration) = (attempt.ended().outcome.clone(), attempt.ended().duration);
    let reply = guard.reply(ended, cpu, limits).await;
    let reply = match record.marker_error().map_or(reply, Err) {
        Ok(reply) => reply,
        Err(error) => {
            attempt.discard();
            return Ok(error.into());
        }
    };
    record.context.phases.enter(Phase::Commit);
    let (packs, _references) = workspace.store_packs().await?;
    let printed = record.view().reply;
    let kept = StoredReply {
        output: printed.output,
        output_bytes: printed.output_bytes,
        output_truncated: printed.output_truncated,
        called_out: printed.called_out,
        calls: printed.calls,
        given: RunInputs {
            journal: record.encoded_journal(),
            brought: workspace.file_inputs(),
            ..given
        },
        ..reply.clone()
    };
    let kept = Reply {
        bytes: kept.encode(),
        end_of_task: kept.to_finish_task(),
        packs,
        step: None,
    };
    let mut unknown = || {
        let error = sessions::Error::Propose(ProposeError::Unknown);
        inner.finish(record, Error::not_committed(error, record.called_out()));
    };
    let kept = Box::pin(attempt.commit(kept, &mut unknown)).await?;
    record.is_committed.store(true, Ordering::Relaxed);
    record.slot_holder.yield_if_deprioritized().await;
    match kept {
        AttemptOutcome::Now(position) => Ok(ExecutionEnd {
            duration: Some(duration),
            position: Some(position),
            ..outcome::with_commit_hint(reply, true).into()
        }),
        AttemptOutcome::Before(before) => replayed_end(before),
    }
}

/// Builds the result from the stored reply of an earlier, identical request.
fn replayed_end(before: EarlierRun) -> Result<ExecutionEnd, sessions::Error> {
    let mut reply = StoredReply::decode(&before.reply).map_err(|error| {
        tracing::error!(%error, "cannot decode a reply stored in the session history");
        sessions::Error::Record
    })?;
    // The run's inputs are never read from an execution, and they may be large.
    reply.given = RunInputs::default();
    Ok(ExecutionEnd {
        position: Some(before.position),
        is_replayed: true,
        ..outcome::with_commit_hint(reply, true).into()
    })
}
