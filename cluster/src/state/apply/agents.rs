//! Agents: stored conversations, each with a workspace session and, while it works, a task.
//!
//! | command | state | effect |
//! |---|---|---|
//! | CreateAgent | the idempotency key already created an agent | returns that agent, or KEY_REUSED |
//! | | the id is taken / the session is unknown / it belongs to an agent | EXISTS / NOT_FOUND / HELD_BY_AGENT |
//! | | otherwise | creates an idle agent, then applies the message |
//! | MessageAgent | the idempotency key was already used | no change, or KEY_REUSED |
//! | | another task waits in the workspace | TASK_WAITING |
//! | | the agent has a task / has none | appends the message / also creates the task and locks the workspace |
//! | AdvanceAgent | the checkpoint is already applied | no change |
//! | | the agent's task is not running with this fence | TASK_FENCED |
//! | | the state is IDLE, and the loop has not read the latest message | CONFLICT |
//! | | RUNNING | appends the event, or creates the tool task |
//! | | SUSPENDED | the task waits until `wake_ms`, or until the tool task is woken or ends |
//! | | IDLE, FAILED | deletes the task and unlocks the workspace |
//! | CancelAgent | the agent has a task / has none | deletes it, and cancels the tool task / no change |
//! | DeleteAgent | | cancels the agent, and deletes its workspace and a batch of tasks and events; at last, the agent |
//!
//! If the agent's task ends in any other way, the agent is failed or cancelled with it.

use base::names::Name;
use bytes::Bytes;

use super::agent_rows::{self, AGENT_DATA_BYTES_MAX, require_agent};
use super::owners::Charge;
use super::{
    Abort, Context, Outcome, Transaction, View, blobs, contributors, done, garbage, idempotency,
    limits, notifications, owners, programs, refuse, require, restrictions, sessions,
    waiting_tasks,
};
use crate::proto::{self, AgentRecord, AgentState, Reason, SessionRecord, TaskRecord, TaskState};
use crate::state::table;

/// The scope of the idempotency keys of new agents.
const SCOPE: &[u8] = b"agent";
/// Maximum number of events, and of tasks, that one command deletes.
pub const DELETED_MAX: u32 = 256;

pub(super) fn create<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::CreateAgent,
) -> Result<Outcome, Abort> {
    let fits = limits::text_id(&command.id)
        && limits::random_id(&command.session_id)
        && command.base_heap.len() <= limits::ID_BYTES_MAX
        && command.settings.len() <= AGENT_DATA_BYTES_MAX
        && command.summary.len() <= AGENT_DATA_BYTES_MAX
        && limits::optional_blob_hash(&command.history_blob)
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
    require(!rows.contains(&table::agent(&command.id))?, Reason::Exists)?;
    let session_key = table::session(&command.session_id);
    let Some(mut session) = rows.record::<SessionRecord>(&session_key)? else {
        return refuse(Reason::NotFound);
    };
    let is_own = Name::from_stored(&session.name).owner() == context.owner;
    require(is_own, Reason::Invalid)?;
    require(session.agent.is_empty(), Reason::HeldByAgent)?;
    rows.delete(&table::workspace_reservation(&session.name))?;
    session.agent.clone_from(&command.id);
    rows.put(session_key, &session)?;
    idempotency::remember(rows, context, &request, command.id.as_bytes())?;
    garbage::hold(rows, &command.base_heap)?;
    garbage::hold(rows, &session.heap_id)?;
    blobs::add_reference(rows, &command.history_blob)?;
    let mut agent = AgentRecord {
        id: command.id,
        owner: context.owner.to_owned(),
        session_id: command.session_id,
        session: session.name,
        base_heap: command.base_heap,
        settings: command.settings,
        summary: command.summary,
        state: AgentState::Idle.into(),
        history_blob: command.history_blob,
        history_events: command.history_events,
        history_heap: session.heap_id,
        events: command.history_events,
        created_ms: context.time_ms,
        ..AgentRecord::default()
    };
    if let Some(senders) = &command.contributors {
        agent
            .contributors
            .get_or_insert_default()
            .include(Some(senders));
    }
    contributors::add_sender(&mut agent.contributors, context);
    let bytes = owners::blob_bytes(rows, &agent.history_blob)?;
    agent_rows::charge(rows, context, &mut agent, bytes)?;
    for key in list_keys(&agent) {
        rows.put_bytes(key, Bytes::new())?;
    }
    if let Some(message) = command.message {
        deliver(rows, context, &mut agent, message)?;
    }
    agent_rows::write(rows, context, &mut agent)?;
    Ok(created(agent.id, false))
}

fn list_keys(agent: &AgentRecord) -> [Bytes; 2] {
    [None, Some(&agent.owner[..])].map(|it| table::newest_agent(it, agent.created_ms, &agent.id))
}

pub(super) fn message<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::MessageAgent,
) -> Result<Outcome, Abort> {
    let fits = limits::text(&command.idempotency_key) && limits::digest(&command.request_digest);
    require(fits, Reason::Invalid)?;
    let mut agent = require_agent(rows, &command.id)?;
    require(agent.state() != AgentState::Deleting, Reason::NotFound)?;
    let request = idempotency::Request {
        scope: command.id.as_bytes(),
        key: &command.idempotency_key,
        digest: &command.request_digest,
    };
    if idempotency::previous_result(rows, context, &request)?.is_some() {
        return Ok(done());
    }
    idempotency::remember(rows, context, &request, &[])?;
    deliver(rows, context, &mut agent, command)?;
    agent_rows::write(rows, context, &mut agent)?;
    Ok(done())
}

fn deliver<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    agent: &mut AgentRecord,
    message: proto::MessageAgent,
) -> Result<(), Abort> {
    agent_rows::append(rows, context, agent, message.event.unwrap_or_default())?;
    agent.last_message = agent.events;
    contributors::add_sender(&mut agent.contributors, context);
    if agent.task.is_empty() {
        let task = message.task.unwrap_or_default();
        require(task.session.is_empty(), Reason::Invalid)?;
        waiting_tasks::require_none_in_workspace(rows, &agent.session_id)?;
        agent.task = agent_rows::create_task(rows, context, agent, task)?;
        agent.task_failure.clear();
        agent.set_state(AgentState::Running);
    } else if agent.tool_task.is_empty() {
        agent_rows::wake(rows, context, agent)?;
    }
    Ok(())
}

pub(super) fn advance<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::AdvanceAgent,
) -> Result<Outcome, Abort> {
    require(
        command.summary.len() <= AGENT_DATA_BYTES_MAX,
        Reason::Invalid,
    )?;
    let mut agent = require_agent(rows, &command.id)?;
    let before = programs::require_running(rows, &agent.task, command.fence)?;
    if command.checkpoint == agent.checkpoints {
        return Ok(done());
    }
    let is_next = command.checkpoint == agent.checkpoints.saturating_add(1);
    require(is_next, Reason::TaskFenced)?;
    let state = command.state();
    let has_unread = agent.last_message > command.events_read;
    require(!(state == AgentState::Idle && has_unread), Reason::Conflict)?;
    agent.checkpoints = command.checkpoint;
    agent.summary = command.summary;
    if let Some(event) = command.event {
        agent_rows::append(rows, context, &mut agent, event)?;
        agent.tool_task.clear();
    }
    if let Some(task) = command.tool_task {
        let fits = task.session == agent.session && task.id.starts_with(&agent.id);
        require(fits, Reason::Invalid)?;
        agent.tool_task = if command.shares_task_quota {
            agent_rows::create_uncounted_task(rows, context, &agent, task)?
        } else {
            agent_rows::create_task(rows, context, &agent, task)?
        };
    }
    let mut task = TaskRecord {
        attempts_max: before.attempts.saturating_add(command.losses_max),
        ..before.clone()
    };
    match state {
        AgentState::Running => {}
        AgentState::Suspended => {
            let tool = rows.record::<TaskRecord>(&table::task(&agent.tool_task))?;
            // A tool task that is no longer waiting would not wake the agent.
            if tool.is_none_or(|it| it.state() == TaskState::Waiting) {
                task.set_state(TaskState::Waiting);
                task.run_at_ms = command.wake_ms;
                agent.set_state(AgentState::Suspended);
            } else {
                return refuse(Reason::Conflict);
            }
        }
        AgentState::Idle | AgentState::Failed => {
            agent_rows::stop(rows, context, &mut agent, state)?;
            if command.notifies {
                notifications::append(rows, &agent)?;
            }
            return Ok(done());
        }
        _ => return refuse(Reason::Invalid),
    }
    agent_rows::write(rows, context, &mut agent)?;
    if command.notifies {
        notifications::append(rows, &agent)?;
    }
    // Every change of a task wakes the scheduler and the runners, so most checkpoints leave it alone.
    if task != before {
        programs::write(rows, context, &before, task)?;
    }
    Ok(done())
}

pub(super) fn cancel<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::CancelAgent,
) -> Result<Outcome, Abort> {
    let mut agent = require_agent(rows, &command.id)?;
    if !agent.task.is_empty() {
        agent_rows::stop(rows, context, &mut agent, AgentState::Cancelled)?;
    }
    Ok(done())
}

pub(super) fn delete<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::DeleteAgent,
) -> Result<Outcome, Abort> {
    let mut agent = require_agent(rows, &command.id)?;
    agent_rows::stop(rows, context, &mut agent, AgentState::Deleting)?;
    let session_key = table::session(&agent.session_id);
    if let Some(mut session) = rows.record::<SessionRecord>(&session_key)? {
        session.agent.clear();
        rows.put(session_key, &session)?;
        let delete = proto::DeleteSession {
            session_id: std::mem::take(&mut agent.session_id),
            closes_name: restrictions::may_close_names(rows)?,
            ..proto::DeleteSession::default()
        };
        sessions::delete(rows, context, &delete)?;
    }
    if command.deletes_tasks {
        let count = agent_rows::remove_tool_tasks(rows, context, &agent, DELETED_MAX)?;
        if count == DELETED_MAX {
            agent_rows::write(rows, context, &mut agent)?;
            return Ok(Outcome::Expired(proto::Expired { count }));
        }
    }
    let mut count = 0;
    while agent.events > agent.history_events {
        if count == DELETED_MAX {
            agent_rows::write(rows, context, &mut agent)?;
            return Ok(Outcome::Expired(proto::Expired { count }));
        }
        agent_rows::remove_last_event(rows, context, &mut agent)?;
        count += 1;
    }
    blobs::remove_reference(rows, context, &agent.history_blob)?;
    blobs::remove_reference(rows, context, &agent.apply_history_blob)?;
    garbage::release(rows, &agent.history_heap, context.time_ms)?;
    garbage::release(rows, &agent.base_heap, context.time_ms)?;
    owners::refund(rows, &agent.owner, Charge::bytes(agent.stored_bytes))?;
    for key in list_keys(&agent) {
        rows.delete(&key)?;
    }
    rows.delete(&table::agent(&agent.id))?;
    Ok(done())
}
