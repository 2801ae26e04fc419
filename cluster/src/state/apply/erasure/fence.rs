//! Keeps requests in flight from writing an erasure's target back.
//!
//! | write to the target | effect |
//! |---|---|
//! | before CLEANING | ERASING |
//! | later, from a node that has not yet stopped the target's runs | ERASING, and the erasure returns to COLLECTING |
//! | otherwise | applied, as new data |

use base::names::Name;

use super::{load, node_ids, update};
use crate::proto::command::Kind;
use crate::proto::{ErasurePhase, ErasureRecord, ErasureTarget, Reason, SessionRecord, TaskRecord};
use crate::state::apply::{Abort, Context, StoreError, Transaction, View, limits, refuse_as};
use crate::state::{CommandPolicy, LowDisk, table};

/// Whether the command can carry a caller's data, or create something for an owner.
pub(in crate::state::apply) fn applies_to(kind: &Kind) -> bool {
    match kind {
        Kind::MarkRun(_) | Kind::FinishTask(_) | Kind::PutKey(_) => true,
        // A blob's record only helps to find its files. The leader's commands end with the rows that cause them.
        Kind::PutBlob(_) | Kind::PutPackage(_) | Kind::AssignTask(_) | Kind::FireTask(_) => false,
        _ => CommandPolicy::of(kind).low_disk == LowDisk::Refuse,
    }
}

/// Whether the proposing node has yet to stop the target's runs.
fn is_proposer_late(record: &ErasureRecord, context: &Context<'_>) -> bool {
    context
        .origin
        .is_some_and(|origin| record.awaits_caches(origin.node))
}

/// Refuses a command that writes to the target of an erasure.
pub(in crate::state::apply) fn check<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    kind: &Kind,
) -> Result<(), Abort> {
    for record in load(rows)?.erasures {
        let is_active =
            record.phase() < ErasurePhase::Cleaning || is_proposer_late(&record, context);
        // A transfer could move an object into or out of the plan that the leader is carrying out.
        let is_transfer =
            record.phase() == ErasurePhase::Deleting && matches!(kind, Kind::HandOver(_));
        let target = record.target.unwrap_or_default();
        if is_transfer || (is_active && writes_to(rows, context, &target, kind)?) {
            return refuse_as(Reason::Erasing, record.id);
        }
    }
    Ok(())
}

fn writes_to<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    target: &ErasureTarget,
    kind: &Kind,
) -> Result<bool, StoreError> {
    if target.covers_owner(context.owner) {
        return Ok(true);
    }
    let covers_name = |name: &str| target.covers_session(&Name::from_stored(name));
    Ok(match kind {
        Kind::PutKey(key) => target.covers_owner(&key.owner),
        Kind::HandOver(transfer) => target.covers_owner(&transfer.owner),
        Kind::ClaimSession(claim) => covers_name(&claim.name),
        Kind::CreateSession(create) => covers_name(&create.name),
        Kind::RenameSession(rename) => {
            covers_name(&rename.name) || covers_session(rows, target, &rename.session_id)?
        }
        Kind::MoveSession(reset) => covers_session(rows, target, &reset.session_id)?,
        Kind::MarkRun(mark) => covers_session(rows, target, &mark.scope)?,
        Kind::CreateAgent(create) => covers_session(rows, target, &create.session_id)?,
        Kind::CreateTask(create) => covers_name(&create.session) || target.covers_task(&create.id),
        Kind::TellTask(tell) => covers_task(rows, target, &tell.id, &[])?,
        Kind::TriggerSchedule(trigger) => covers_task(rows, target, &trigger.id, &[])?,
        Kind::CommitHeap(commit) => {
            let is_of_task = match (&commit.step, &commit.finish_task) {
                (Some(step), _) => covers_task(rows, target, &step.id, &step.session_id)?,
                (None, Some(end)) => covers_task(rows, target, &end.id, &commit.session_id)?,
                (None, None) => false,
            };
            is_of_task
                || covers_session(rows, target, &commit.session_id)?
                || covers_session(rows, target, &commit.migrated_session_id)?
        }
        _ => false,
    })
}

/// Also checks the current name, because a session may have taken it just before the erasure began.
fn covers_session<V: View>(
    rows: &mut Transaction<V>,
    target: &ErasureTarget,
    id: &[u8],
) -> Result<bool, StoreError> {
    if !limits::random_id(id) {
        return Ok(false);
    }
    let session = rows.record::<SessionRecord>(&table::session(id))?;
    Ok(target.covers_session_id(id)
        || session.is_some_and(|session| target.covers_session(&Name::from_stored(&session.name))))
}

/// `run_session` is the id of the session that the command says the task runs in; empty = unknown.
fn covers_task<V: View>(
    rows: &mut Transaction<V>,
    target: &ErasureTarget,
    id: &str,
    run_session: &[u8],
) -> Result<bool, StoreError> {
    if target.covers_task(id) {
        return Ok(true);
    }
    let task = rows.record::<TaskRecord>(&table::task(id))?;
    let Some(task) = task.filter(|task| task.owner == target.owner) else {
        return Ok(false);
    };
    if target.covers_owner(&task.owner) {
        return Ok(true);
    }
    // The task keeps the name that its session had before a rename or a transfer.
    let session_id = match &task.program {
        Some(program) => program.session_id.as_slice(),
        None => task
            .trimmed
            .as_ref()
            .map_or(run_session, |trimmed| &trimmed.session_id),
    };
    if session_id.is_empty() {
        return Ok(
            task.heap_id.is_empty() && target.covers_session(&Name::from_stored(&task.session))
        );
    }
    covers_session(rows, target, session_id)
}

/// Repeats the cleaning after a refused write from a node that may still be running the target's code. The entry is in
/// every log, and the rows that would tell whose data it has are gone.
pub(in crate::state::apply) fn record_refusal<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
) -> Result<(), StoreError> {
    if !rows.contains(&table::pending_erasures())? {
        return Ok(());
    }
    let nodes = node_ids(rows)?;
    update(rows, context, |record| {
        if record.phase() == ErasurePhase::Cleaning && is_proposer_late(record, context) {
            record.set_phase(ErasurePhase::Collecting);
            record.pending_disks.clone_from(&nodes);
            record.pending_bucket = true;
        }
    })
}
