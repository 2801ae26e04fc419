//! Records who has contributed code or messages, so that they cannot approve the resulting calls.
//!
//! | record | contributors |
//! |---|---|
//! | agent | its creator, and the senders of its messages |
//! | task | its principal, the senders of its signals, and those of its agent when it was created |
//! | commit | its principal, and those of its parent, its task and the agent that has locked its session |
//!
//! Only commands of level 10 record contributors, so that older commands keep their effect.

use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, done, limits, refuse, require,
};
use crate::proto::{
    self, AgentRecord, CommitRecord, Contributors, Reason, SessionRecord, TaskRecord,
};
use crate::state::level::LEVEL_10;
use crate::state::table;

/// Maximum number of commits that one command reads. Only a history from before level 10 needs more than one.
const ANCESTORS_MAX: usize = 16;

/// Adds the command's principal to a record's contributors.
pub(super) fn add_sender(contributors: &mut Option<Contributors>, context: &Context<'_>) {
    if context.level >= LEVEL_10 && !context.principal.is_empty() {
        contributors.get_or_insert_default().add(context.principal);
    }
}

/// Adds the contributors of `earlier_heap` and its nearest ancestors.
pub(super) fn with_history<V: View>(
    rows: &mut Transaction<V>,
    mut contributors: Contributors,
) -> Result<Contributors, StoreError> {
    for _ in 0..ANCESTORS_MAX {
        if contributors.earlier_heap.is_empty() {
            break;
        }
        let commit = rows.record(&table::commit(&contributors.earlier_heap))?;
        contributors.include_earlier(commit);
    }
    Ok(contributors)
}

/// The contributors to record with a new commit.
pub(super) fn of_commit<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::CommitHeap,
) -> Result<Option<Contributors>, StoreError> {
    if context.level < LEVEL_10 {
        return Ok(None);
    }
    let mut contributors = Contributors::of(context.principal);
    contributors.include(command.contributors.as_ref());
    let step = command.step.as_deref();
    let finish = command.finish_task.as_ref();
    if let Some(id) = step
        .map(|step| &step.id)
        .or(finish.map(|finish| &finish.id))
        && let Some(task) = rows.record::<TaskRecord>(&table::task(id))?
    {
        contributors.include(task.contributors.as_ref());
    }
    if !command.session_id.is_empty()
        && let Some(session) = rows.record::<SessionRecord>(&table::session(&command.session_id))?
        && session.locked
        && let Some(agent) = rows.record::<AgentRecord>(&table::agent(&session.agent))?
    {
        contributors.include(agent.contributors.as_ref());
    }
    contributors.earlier_heap = match step {
        // A cut has no parent, but continues the previous step.
        Some(step) if !step.follows.is_empty() => step.follows.clone(),
        _ => command.parent.clone(),
    };
    let contributors = with_history(rows, contributors)?;
    Ok((!contributors.is_empty()).then_some(contributors))
}

pub(super) fn add<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::AddContributors,
) -> Result<Outcome, Abort> {
    require(limits::id(&command.heap_id), Reason::Invalid)?;
    let key = table::commit(&command.heap_id);
    let Some(mut commit) = rows.record::<CommitRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    // Otherwise any user could exclude approvers from a shared template.
    require(commit.principal == context.principal, Reason::Conflict)?;
    let contributors = commit.contributors.get_or_insert_with(|| Contributors {
        earlier_heap: commit.parent.clone(),
        ..Contributors::default()
    });
    contributors.include(command.contributors.as_ref());
    rows.put(key, &commit)?;
    Ok(done())
}
