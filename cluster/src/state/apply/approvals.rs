//! Approvals: calls of a durable program that wait for a person's decision.
//!
//! | command | state | effect |
//! |---|---|---|
//! | a step that lists an approval | the record has one with the same call, digest and kind | keeps it and its decision |
//! | | otherwise | adds it, undecided; the log index and the call identify it |
//! | a step that omits an approval | | removes it, which is how an approval is used up |
//! | DecideApproval | the task has finished | WRONG_STATE |
//! | | with `excludes_contributors`, the principal is one | CONTRIBUTOR |
//! | | the approval is open | records the decision and wakes the program |
//! | | it is decided or does not exist | CONFLICT |

use bytes::Bytes;

use super::task_rows::is_live;
use super::tasks::require_task;
use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, contributors, programs, refuse, require,
};
use crate::proto::{
    self, ApprovalDecision, Contributors, Reason, TaskApproval, TaskProgram, TaskRecord,
};
use crate::state::table;

/// Maximum length of the reason for a decision, in bytes.
pub const APPROVAL_REASON_BYTES_MAX: usize = 1024;
/// Maximum size of a call's outcome that an approver supplies, in bytes.
pub const APPROVAL_OUTCOME_BYTES_MAX: usize = 16 << 10;
/// Maximum number of used decisions that a record retains, to explain the rejection of a late one.
const USED_MAX: usize = 16;

/// The approvals that a task is waiting for.
pub fn open_approvals(task: &TaskRecord) -> impl Iterator<Item = &TaskApproval> {
    let program = task.program.iter().filter(|_| is_live(task.state()));
    let approvals = program.flat_map(|it| &it.approvals);
    approvals.filter(|it| it.decision.is_none())
}

/// Replaces a program's approvals with those that its step lists. A step cannot introduce a decision.
pub(super) fn replace(program: &mut TaskProgram, listed: Vec<TaskApproval>, context: &Context<'_>) {
    let mut known = std::mem::take(&mut program.approvals);
    for approval in listed {
        let same = known.iter().position(|it| {
            (it.call, &it.digest, it.in_doubt)
                == (approval.call, &approval.digest, approval.in_doubt)
        });
        program.approvals.push(match same {
            Some(position) => known.remove(position),
            None => TaskApproval {
                index: context.index,
                requested_ms: context.time_ms,
                decision: None,
                ..approval
            },
        });
    }
    for mut used in known {
        if let Some(decision) = &mut used.decision {
            decision.outcome.clear();
            used.arguments.clear();
            program.used_approvals.push(used);
        }
    }
    let surplus = program.used_approvals.len().saturating_sub(USED_MAX);
    program.used_approvals.drain(..surplus);
}

pub(super) fn decide<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::DecideApproval,
) -> Result<Outcome, Abort> {
    let fits = command.reason.len() <= APPROVAL_REASON_BYTES_MAX
        && command.outcome.len() <= APPROVAL_OUTCOME_BYTES_MAX;
    require(fits, Reason::Invalid)?;
    let before = require_task(rows, &command.id)?;
    require(is_live(before.state()), Reason::WrongState)?;
    if command.excludes_contributors {
        let excluded = contributors::with_history(rows, Contributors::of_task(&before))?;
        require(!excluded.contains(context.principal), Reason::Contributor)?;
    }
    let mut task = before.clone();
    let mut approvals = task.program.iter_mut().flat_map(|it| &mut it.approvals);
    let Some(approval) = approvals
        .find(|it| (it.index, it.call) == (command.index, command.call) && it.decision.is_none())
    else {
        return refuse(Reason::Conflict);
    };
    approval.decision = Some(ApprovalDecision {
        approved: command.approve,
        principal: context.principal.to_owned(),
        time_ms: context.time_ms,
        reason: command.reason,
        outcome: command.outcome,
    });
    programs::wake(&mut task, context.time_ms);
    programs::write(rows, context, &before, task)
}

/// Updates the index of open approvals for a change of a task's record.
pub(super) fn update_index<V: View>(
    rows: &mut Transaction<V>,
    before: &TaskRecord,
    after: &TaskRecord,
) -> Result<(), StoreError> {
    let keys = |task| -> Vec<Bytes> {
        open_approvals(task)
            .map(|it| table::open_approval(it.index, it.call))
            .collect()
    };
    let (old, new) = (keys(before), keys(after));
    for key in old.iter().filter(|key| !new.contains(key)) {
        rows.delete(key)?;
    }
    for key in new.into_iter().filter(|key| !old.contains(key)) {
        rows.put_bytes(key, after.id.clone().into())?;
    }
    Ok(())
}
