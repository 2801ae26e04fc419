//! Durable programs: tasks that have taken a step (a checkpoint) and resume from it.
//!
//! | command | state | effect |
//! |---|---|---|
//! | CommitHeap with a step, TaskStep | the task is not running with this fence | TASK_FENCED |
//! | | the program (before its first step, its session) is not at the parent heap | CONFLICT |
//! | | the engine is retired | WRONG_STATE |
//! | | a first step with `session_fence`: an agent has started / the session has another fence | HELD_BY_AGENT / FENCED |
//! | | otherwise | moves the program to the heap, deletes read inbox messages, and delivers buffered signals |
//! | with `follows` (a cut) | the commit has a parent, or the program started in a session | CONFLICT |
//! | | otherwise | also releases the steps before the previous cut |
//! | with `wake_ms` | | also waits without a node until then; is due at once if there are unseen events |
//! | TaskCallsOut with a connection | running with this fence, after a step | lists it in `under_way` until the next step |
//! | WakeTask | waiting with this fence / otherwise | makes it due / TASK_FENCED |
//! | FinishTask with a heap | the session is where the program started / has moved | moves it there / leaves it |
//!
//! A *cut* is a step whose commit holds the whole state and has no parent. A task references its last step and the step
//! before its last cut, and through them their ancestors, until the task is deleted or restarted.

use prost::Message as _;

use super::task_rows::update;
use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, approvals, client_calls, done, engines,
    garbage, inbox, limits, refuse, require, waiting_tasks,
};
use crate::proto::{
    self, EngineState, LetterKind, Reason, SessionRecord, TaskProgram, TaskRecord, TaskState,
};
use crate::state::table;

/// The call id under which `under_way` lists connections. A worker counts its calls from 1.
pub const CONNECTIONS_CALL: u32 = u32::MAX;
/// Maximum length of a connection's description: a method, a host name and a port.
const CONNECTION_BYTES_MAX: usize = 300;

/// Maximum size of a task's record in bytes. Keeps the row below the snapshot format's row limit.
const RECORD_BYTES_MAX: usize = 900 << 10;

/// The commit that a step created.
pub(super) struct StepCommit {
    pub heap_id: Vec<u8>,
    pub parent: Vec<u8>,
    pub engine_id: Vec<u8>,
}

pub(super) fn step<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    step: proto::TaskStep,
    made: Option<StepCommit>,
) -> Result<Outcome, Abort> {
    let before = require_running(rows, &step.id, step.fence)?;
    let mut task = before.clone();
    let mut program = match (task.program.take(), &made) {
        (Some(program), _) => program,
        (None, Some(made)) => Box::new(begin(rows, &step, made)?),
        (None, None) => return refuse(Reason::WrongState),
    };
    if let Some(made) = made {
        let is_cut = !step.follows.is_empty();
        let is_next = match is_cut {
            true => {
                program.heap_id == step.follows
                    && made.parent.is_empty()
                    && program.session_id.is_empty()
            }
            false => program.steps == 0 || program.heap_id == made.parent,
        };
        require(is_next, Reason::Conflict)?;
        garbage::hold(rows, &made.heap_id)?;
        let mut left = std::mem::replace(&mut program.heap_id, made.heap_id);
        if is_cut {
            std::mem::swap(&mut left, &mut program.earlier_heap);
            program.steps_dropped = std::mem::replace(&mut program.earlier_steps, program.steps);
        }
        garbage::release(rows, &left, context.time_ms)?;
        program.steps = program.steps.saturating_add(1);
        program.attempts = task.attempts;
        let retries = task.failures_max.saturating_sub(task.failures);
        task.attempts_max = task
            .attempts
            .saturating_add(step.losses_max)
            .saturating_add(retries);
    }
    let read: Vec<_> = program
        .letters
        .extract_if(.., |it| !step.unread.contains(&it.call))
        .collect();
    inbox::release_blobs(rows, context, &read)?;
    inbox::set_asks(&mut program, &mut task.signals, step.asks, context);
    approvals::replace(&mut program, step.approvals, context);
    client_calls::replace(&mut program, step.client_calls, context);
    program.wake_ms = 0;
    for capability in step.requires {
        if !task.requires.contains(&capability) && task.requires.len() < limits::CAPABILITIES_MAX {
            task.requires.push(capability);
        }
    }
    task.called_out |= step.calls_out;
    let is_answered = |call| {
        program
            .letters
            .iter()
            .any(|it| it.call == call && it.kind() == LetterKind::Reply)
    };
    let under_way = step
        .under_way
        .into_iter()
        .filter(|it| !is_answered(it.call));
    program.under_way = under_way.collect();
    program.hold_until_ms = match step.session_hold {
        Some(hold) if waiting_tasks::add(rows, &task, &program)? => hold.until_ms,
        _ => 0,
    };
    program.hindrance.clear();
    program.secrets = step.secrets;
    if let Some(wake_ms) = step.wake_ms {
        program.parked_fence = task.fence;
        task.set_state(TaskState::Waiting);
        task.run_at_ms = match task.ends_ms {
            _ if program.news != step.news_seen => context.time_ms,
            0 => wake_ms,
            ends_ms => wake_ms.min(ends_ms),
        };
        program.ahead_ms = if task.run_at_ms == wake_ms {
            step.ahead_ms
        } else {
            0
        };
        task.run_at_ms = task.run_at_ms.saturating_sub(program.ahead_ms.into());
        if !program.client_calls.is_empty() {
            program.wake_ms = task.run_at_ms;
            task.run_at_ms = task.run_at_ms.min(client_calls::next_expiry_ms(&program));
        }
    }
    task.program = Some(program);
    write(rows, context, &before, task)
}

/// Records that the program writes to a connection after its last step, so that resuming there may repeat the write.
pub(super) fn mark_connection_written<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::TaskCallsOut,
) -> Result<Outcome, Abort> {
    require(
        command.connection.len() <= CONNECTION_BYTES_MAX,
        Reason::Invalid,
    )?;
    let before = require_running(rows, &command.id, command.fence)?;
    let mut task = before.clone();
    let Some(program) = &mut task.program else {
        return refuse(Reason::WrongState);
    };
    let written = proto::TaskCall {
        call: CONNECTIONS_CALL,
        what: command.connection.clone(),
    };
    if !program.under_way.contains(&written) {
        program.under_way.push(written);
    }
    task.called_out = true;
    write(rows, context, &before, task)
}

/// Makes a parked program due, and records that the node on which it parked has its connections.
pub(super) fn wake_for_connections<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::WakeTask,
) -> Result<Outcome, Abort> {
    let record = rows.record::<TaskRecord>(&table::task(&command.id))?;
    let Some(before) =
        record.filter(|task| task.state() == TaskState::Waiting && task.fence == command.fence)
    else {
        return refuse(Reason::TaskFenced);
    };
    let mut task = before.clone();
    let Some(program) = &mut task.program else {
        return refuse(Reason::WrongState);
    };
    program.woken_fence = command.fence;
    wake(&mut task, context.time_ms);
    write(rows, context, &before, task)
}

/// Returns the task if it is running with this fence, and rejects the command otherwise.
pub(super) fn require_running<V: View>(
    rows: &mut Transaction<V>,
    id: &str,
    fence: u64,
) -> Result<TaskRecord, Abort> {
    match rows.record::<TaskRecord>(&table::task(id))? {
        Some(task) if task.state() == TaskState::Running && task.fence == fence => Ok(task),
        _ => refuse(Reason::TaskFenced),
    }
}

/// Writes a task's record, or rejects the command if the record has grown too large.
pub(super) fn write<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    before: &TaskRecord,
    mut task: TaskRecord,
) -> Result<Outcome, Abort> {
    task.changed_ms = context.time_ms;
    require(task.encoded_len() <= RECORD_BYTES_MAX, Reason::Full)?;
    update(rows, context, before, &task)?;
    Ok(done())
}

/// Records a new event for the program and, if the program is waiting, makes it due now.
pub(super) fn wake(task: &mut TaskRecord, time_ms: u64) {
    if let Some(program) = &mut task.program {
        program.news = program.news.wrapping_add(1);
        program.wake_ms = program.wake_ms.min(time_ms);
    }
    if task.state() == TaskState::Waiting {
        task.run_at_ms = task.run_at_ms.min(time_ms);
    }
}

fn begin<V: View>(
    rows: &mut Transaction<V>,
    step: &proto::TaskStep,
    made: &StepCommit,
) -> Result<TaskProgram, Abort> {
    let session_id = step.session_id.clone();
    let engine = engines::get(rows, &made.engine_id)?;
    require(
        engine.is_some_and(|it| it.state() != EngineState::Retired),
        Reason::WrongState,
    )?;
    let session = match session_id.is_empty() {
        true => SessionRecord::default(),
        false => match rows.record::<SessionRecord>(&table::session(&session_id))? {
            Some(session) if session.heap_id == made.parent => session,
            _ => return refuse(Reason::Conflict),
        },
    };
    if step.session_fence() > 0 {
        require(session.accepts_run("", Some(&step.id)), Reason::HeldByAgent)?;
        // A node that has taken the session over may already have admitted a run.
        require(session.fence == step.session_fence(), Reason::Fenced)?;
    }
    Ok(TaskProgram {
        engine_id: made.engine_id.clone(),
        session_id,
        session_heap: session.heap_id,
        allow_net: session.allow_net,
        allow_tools: session.allow_tools,
        ..TaskProgram::default()
    })
}

/// Moves a finished program's session to the program's final heap, unless the session was since moved or deleted.
pub(super) fn advance_session<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    task: &mut TaskRecord,
) -> Result<(), Abort> {
    let Some(program) = task.program.as_mut().filter(|it| !it.session_id.is_empty()) else {
        return Ok(());
    };
    let key = table::session(&program.session_id);
    let session = rows.record::<SessionRecord>(&key)?.filter(|session| {
        session.heap_id == program.session_heap
            && session.engine_id == program.engine_id
            && session.accepts_run("", Some(&task.id))
            && base::names::Name::from_stored(&session.name).owner() == task.owner
    });
    let Some(mut session) = session else {
        program.session_moved_on = true;
        return Ok(());
    };
    garbage::hold(rows, &task.heap_id)?;
    garbage::release(rows, &session.heap_id, context.time_ms)?;
    session.heap_id.clone_from(&task.heap_id);
    session.commits = session
        .commits
        .saturating_add(program.steps)
        .saturating_add(1);
    // Make this look like a new claim rather than a reset, so that a run in progress is retried on the new heap.
    session.fence = context.index;
    session.claimed_ms = session.claimed_ms.saturating_add(1);
    Ok(rows.put(key, &session)?)
}

/// Releases all heaps and blobs that a program references.
pub(super) fn release_references<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    program: Option<&TaskProgram>,
) -> Result<(), StoreError> {
    let Some(program) = program else {
        return Ok(());
    };
    inbox::release_blobs(rows, context, &program.letters)?;
    garbage::release(rows, &program.earlier_heap, context.time_ms)?;
    garbage::release(rows, &program.heap_id, context.time_ms)
}
