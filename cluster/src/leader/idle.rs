//! Finds idle sessions for the leader to delete.

use std::time::{Duration, Instant};

use super::Liveness;
use crate::names::Name;
use crate::proto::command::Kind;
use crate::proto::{DeleteSession, SessionRecord};
use crate::state::{PAGE_ROWS_MAX, PREVIOUS_HEAPS_LEVEL, StateReader, StoreError};

/// Scans all sessions, page by page, for those that have been idle for too long.
pub(crate) struct IdleSessions {
    idle: Duration,
    /// The last session name on the previous page.
    after: Option<Name>,
}

impl IdleSessions {
    /// Starts a scan for sessions that have been idle for longer than `idle`.
    pub fn new(idle: Duration) -> Self {
        Self { idle, after: None }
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
        let page = state
            .sessions(&Name::from_stored(""), self.after.as_ref(), PAGE_ROWS_MAX)
            .await?;
        let Some(last) = page.rows.last() else {
            return Ok(None);
        };
        self.after = Some(Name::from_stored(&last.name));
        let idle_ms = u64::try_from(self.idle.as_millis()).unwrap_or(u64::MAX);
        let mut due = Vec::new();
        // A workspace remains until its agent is deleted.
        for session in page.rows.into_iter().filter(|it| it.agent.is_empty()) {
            let used_ms = last_used_ms(state, &session).await?;
            if used_ms.saturating_add(idle_ms) < now_ms && !may_run(state, liveness, &session) {
                due.push(Kind::DeleteSession(DeleteSession {
                    session_id: session.id,
                    if_heap: Some(session.heap_id),
                    keeps_left: state.all_members_support(PREVIOUS_HEAPS_LEVEL),
                }));
            }
        }
        Ok(Some(due))
    }
}

/// Whether the session's node is alive and might be running code in it.
fn may_run(state: &StateReader, liveness: &Liveness, session: &SessionRecord) -> bool {
    let (node, incarnation) = (session.owner_node, session.owner_incarnation);
    let owner = state.known_node(node);
    owner.is_some_and(|owner| owner.alive && owner.incarnation == incarnation)
        && liveness.may_use(node, incarnation, &session.id, Instant::now())
}

async fn last_used_ms(state: &StateReader, session: &SessionRecord) -> Result<u64, StoreError> {
    let known = session.created_ms.max(session.claimed_ms);
    if session.heap_id.is_empty() {
        return Ok(known);
    }
    let commit = state.commit(&session.heap_id).await?;
    Ok(known.max(commit.map_or(0, |commit| commit.committed_ms)))
}
