//! Records what an agent has applied to its project, and what it has received from there.
//!
//! | command | state | effect |
//! |---|---|---|
//! | RecordApply | the number follows the agent's | replaces the agent's apply history |
//! | | otherwise | no change, because a node that recovers an apply may repeat the command |
//! | RefreshAgent | the agent has a task, or its workspace or apply history has changed | CONFLICT |
//! | | a task waits in the workspace | TASK_WAITING |
//! | | otherwise | moves the workspace and the base, replaces the apply history, and appends the event |

use super::agent_rows::{self, require_agent};
use super::owners::{self, Charge};
use super::{
    Abort, Context, Outcome, Transaction, View, blobs, done, garbage, limits, require, sessions,
    waiting_tasks,
};
use crate::proto::{self, Reason};
use crate::state::table;

pub(super) fn record_apply<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::RecordApply,
) -> Result<Outcome, Abort> {
    require(limits::optional_blob_hash(&command.blob), Reason::Invalid)?;
    let mut agent = require_agent(rows, &command.id)?;
    if command.number != agent.applies.saturating_add(1) {
        return Ok(done());
    }
    let old_bytes = owners::blob_bytes(rows, &agent.apply_history_blob)?;
    let new_bytes = owners::blob_bytes(rows, &command.blob)?;
    blobs::add_reference(rows, &command.blob)?;
    blobs::remove_reference(rows, context, &agent.apply_history_blob)?;
    owners::refund(rows, &agent.owner, Charge::bytes(old_bytes))?;
    agent.stored_bytes = agent.stored_bytes.saturating_sub(old_bytes);
    // The project has already changed, so a full quota must not refuse the record.
    let unlimited = Context {
        quota: None,
        ..*context
    };
    agent_rows::charge(rows, &unlimited, &mut agent, new_bytes)?;
    agent.applies = command.number;
    agent.apply_history_blob = command.blob;
    rows.put(table::agent(&agent.id), &agent)?;
    Ok(done())
}

pub(super) fn refresh<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::RefreshAgent,
) -> Result<Outcome, Abort> {
    require(
        command.base_heap.len() <= limits::ID_BYTES_MAX,
        Reason::Invalid,
    )?;
    let history = command.history.unwrap_or_default();
    let mut agent = require_agent(rows, &history.id)?;
    require(
        agent.state() != proto::AgentState::Deleting,
        Reason::NotFound,
    )?;
    let is_current = agent.task.is_empty() && history.number == agent.applies.saturating_add(1);
    require(is_current, Reason::Conflict)?;
    waiting_tasks::require_none_in_workspace(rows, &agent.session_id)?;
    let advance = proto::MoveSession {
        session_id: agent.session_id.clone(),
        heap_id: command.heap_id,
        if_heap: Some(command.if_heap),
        ..proto::MoveSession::default()
    };
    sessions::move_to(rows, context, advance)?;
    garbage::hold(rows, &command.base_heap)?;
    garbage::release(rows, &agent.base_heap, context.time_ms)?;
    agent.base_heap = command.base_heap;
    agent_rows::append(rows, context, &mut agent, command.event.unwrap_or_default())?;
    agent_rows::write(rows, context, &mut agent)?;
    record_apply(rows, context, history)
}
