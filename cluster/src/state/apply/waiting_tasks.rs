//! Maintains each session's list of unfinished durable programs, whose changes another run would keep out of it.

use super::task_rows::is_live;
use super::{Abort, StoreError, Transaction, View, has_level_of, require};
use crate::proto::{Reason, SessionRecord, TaskProgram, TaskRecord, TaskStep};
use crate::state::{Feature, table};

/// Maximum length of a session's list. When it is full, the newest task replaces the last.
const LISTED_MAX: usize = 16;

impl TaskRecord {
    /// Whether this unfinished program's changes would enter `session` if it ended now.
    pub fn can_advance(&self, session: &SessionRecord) -> bool {
        let program = self.program.as_ref();
        is_live(self.state())
            && program.is_some_and(|program| {
                program.session_id == session.id
                    && program.session_heap == session.heap_id
                    && !program.cancelling
            })
    }

    /// Whether the other runs of the program's session wait for it at this time.
    pub fn holds_session(&self, time_ms: u64) -> bool {
        let program = self.program.as_ref();
        is_live(self.state())
            && program.is_some_and(|program| {
                time_ms < program.hold_until_ms && program.hindrance.is_empty()
            })
    }
}

impl TaskStep {
    /// The fence that the session must have at a first step, or 0.
    pub fn session_fence(&self) -> u64 {
        self.session_hold.map_or(0, |hold| hold.session_fence)
    }
}

/// Rejects a command that would keep the changes of a waiting task out of `session`.
pub(super) fn require_none<V: View>(
    rows: &mut Transaction<V>,
    session: &SessionRecord,
) -> Result<(), Abort> {
    for id in &session.waiting_tasks {
        let task = rows.record::<TaskRecord>(&table::task(id))?;
        let is_waiting = task.is_some_and(|task| task.can_advance(session));
        require(!is_waiting, Reason::TaskWaiting)?;
    }
    Ok(())
}

/// Rejects the start or the refresh of an agent in whose workspace a task waits.
pub(super) fn require_none_in_workspace<V: View>(
    rows: &mut Transaction<V>,
    session_id: &[u8],
) -> Result<(), Abort> {
    if has_level_of(rows, Feature::WaitingTaskGuards)?
        && let Some(session) = rows.record::<SessionRecord>(&table::session(session_id))?
    {
        require_none(rows, &session)?;
    }
    Ok(())
}

/// Adds a task to its session's list. Returns false if the session has moved on, or the task is an agent's tool call,
/// which the lock on the workspace protects.
pub(super) fn add<V: View>(
    rows: &mut Transaction<V>,
    task: &TaskRecord,
    program: &TaskProgram,
) -> Result<bool, StoreError> {
    let id = task.id.as_str();
    let key = table::session(&program.session_id);
    let session = rows.record::<SessionRecord>(&key)?;
    let Some(mut session) = session.filter(|session| session.heap_id == program.session_heap)
    else {
        return Ok(false);
    };
    let is_listable = session.agent.is_empty()
        || (task.agent.is_empty()
            && !session.locked
            && has_level_of(rows, Feature::WaitingTaskGuards)?);
    if !is_listable {
        return Ok(false);
    }
    if session.waiting_tasks.iter().any(|listed| listed == id) {
        return Ok(true);
    }
    for listed in std::mem::take(&mut session.waiting_tasks) {
        let task = rows.record::<TaskRecord>(&table::task(&listed))?;
        if task.is_some_and(|task| task.can_advance(&session)) {
            session.waiting_tasks.push(listed);
        }
    }
    session.waiting_tasks.truncate(LISTED_MAX - 1);
    session.waiting_tasks.push(id.to_owned());
    rows.put(key, &session)?;
    Ok(true)
}

/// Removes a task whose program has ended from its session's list.
pub(super) fn remove<V: View>(
    rows: &mut Transaction<V>,
    task: &TaskRecord,
) -> Result<(), StoreError> {
    let Some(program) = task
        .program
        .as_ref()
        .filter(|program| !program.session_id.is_empty())
    else {
        return Ok(());
    };
    let key = table::session(&program.session_id);
    match rows.record::<SessionRecord>(&key)? {
        Some(mut session) if session.waiting_tasks.contains(&task.id) => {
            session.waiting_tasks.retain(|listed| *listed != task.id);
            rows.put(key, &session)
        }
        _ => Ok(()),
    }
}
