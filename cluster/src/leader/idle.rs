//! Finds idle sessions for the leader to delete.

use std::time::{Duration, Instant};

use base::names::Name;

use super::{Downtime, Liveness};
use crate::proto::command::Kind;
use crate::proto::{DeleteSession, SessionRecord};
use crate::state::{SessionScan, StateReader, StoreError};

/// Nobody can use a session during an outage or in a backup, so a node that has just started waits for the session's
/// idle timeout, but no longer than this.
const STARTUP_GRACE_MAX: Duration = Duration::from_secs(3600);

/// Reads, page by page, the sessions that have been unused for too long.
pub(crate) struct IdleSessions {
    idle: Duration,
    candidates: SessionScan,
}

impl IdleSessions {
    /// Starts a scan for sessions that have been idle for longer than `idle` at `now_ms`.
    pub fn new(idle: Duration, now_ms: u64) -> Self {
        let idle_ms = u64::try_from(idle.as_millis()).unwrap_or(u64::MAX);
        Self {
            idle,
            candidates: SessionScan::last_used(0..=now_ms.saturating_sub(idle_ms)),
        }
    }

    /// Scans the next page and returns delete commands for its idle sessions, or `None` when the scan is complete.
    ///
    /// A session with a run in progress is never idle, however long the run takes: its node reports it as in use. A run
    /// that commits after the scan also saves its session, because each deletion is conditional on the current heap.
    pub async fn due(
        &mut self,
        state: &StateReader,
        liveness: &Liveness,
        now_ms: u64,
    ) -> Result<Option<Vec<Kind>>, StoreError> {
        let Some(names) = self.candidates.next(state).await? else {
            return Ok(None);
        };
        let mut due = Vec::new();
        for name in names {
            if let Some(session) = state.session_by_name(&name).await? {
                due.extend(deletion(state, liveness, session, self.idle, now_ms).await?);
            }
        }
        Ok(Some(due))
    }

    /// Returns the delete command for the named session if its own idle timeout has passed.
    pub async fn expire(
        state: &StateReader,
        liveness: &Liveness,
        name: &Name,
        uptime: Duration,
        now_ms: u64,
    ) -> Result<Option<Kind>, StoreError> {
        match state.session_by_name(name).await? {
            Some(session) if session.idle_secs > 0 => {
                let idle = Duration::from_secs(session.idle_secs);
                if uptime < idle.min(STARTUP_GRACE_MAX) {
                    return Ok(None);
                }
                deletion(state, liveness, session, idle, now_ms).await
            }
            _ => Ok(None),
        }
    }
}

/// Returns the delete command for a session that has been unused for longer than `idle`.
async fn deletion(
    state: &StateReader,
    liveness: &Liveness,
    session: SessionRecord,
    idle: Duration,
    now_ms: u64,
) -> Result<Option<Kind>, StoreError> {
    // A workspace remains until its agent is deleted, and a session until its waiting tasks have ended.
    if session.is_held() {
        return Ok(None);
    }
    let head = state.commit(&session.heap_id).await?;
    // Nobody can use a session while its engine is suspended, so its idle time starts again afterwards.
    let usable_since_ms = match state.known_engines().get(&session.engine_id) {
        Some(engine) if engine.is_suspended() => return Ok(None),
        Some(engine) => engine.suspension_changed_ms,
        None => 0,
    };
    let used_ms = session.last_used_ms(head.as_ref()).max(usable_since_ms);
    let unused = Duration::from_millis(now_ms.saturating_sub(used_ms));
    if unused <= idle
        || Downtime::read(state).await?.uptime_between(used_ms, now_ms) <= idle
        || may_run(state, liveness, &session)
    {
        return Ok(None);
    }
    Ok(Some(Kind::DeleteSession(DeleteSession {
        closes_name: state.closes_name_of(&session),
        session_id: session.id,
        if_heap: Some(session.heap_id),
        keeps_left: true,
    })))
}

/// Whether the session's node is alive and might be running code in it.
fn may_run(state: &StateReader, liveness: &Liveness, session: &SessionRecord) -> bool {
    let (node, incarnation) = (session.owner_node, session.owner_incarnation);
    let owner = state.known_node(node);
    owner.is_some_and(|owner| owner.alive && owner.incarnation == incarnation)
        && liveness.may_use(node, incarnation, &session.id, Instant::now())
}
