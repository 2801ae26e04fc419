//! Tells the holder of something that outlives a run, such as a connection or a process, when it must let go.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base::erased::boxed;
use base::names::Name;
use cluster::node::Cluster;
use cluster::proto::{SessionRecord, TaskRecord, TaskState};
use tokio::time::{Instant, MissedTickBehavior};

use super::{HeapId, SessionId};

/// How often a tenure checks its node's lease and drain, and repeats a failed read.
const NODE_CHECK_PERIOD: Duration = Duration::from_millis(200);

/// Why a tenure has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TenureEnd {
    /// The session or task no longer exists.
    Deleted,
    /// The task has finished.
    Finished,
    /// The session was reset to a heap of the same engine.
    Reset,
    /// The session has moved to another engine.
    Migrated,
    /// Another node has the session, or runs the task.
    Moved,
    /// The session's claim is not the one at the start. This node may be the one that has claimed it.
    Reclaimed,
    /// The session or task has another owner.
    Transferred,
    /// An operator is draining this node.
    Draining,
    /// Other nodes may have taken over this node's work.
    LeaseLost,
    /// The row cannot be read, so any other cause may hold.
    Unreadable,
}

/// The time for which a session or a task stays what it was. Each holder chooses the changes that end it.
///
/// It does not depend on a session's fence, because the end of a durable program changes that too.
pub struct Tenure {
    cluster: Cluster,
    subject: Subject,
    start: Terms,
    ends: &'static [TenureEnd],
    last_head: Mutex<Option<HeapId>>,
}

enum Subject {
    Session(SessionId),
    Task(String),
}

/// The fields of a row that a tenure depends on.
#[derive(Clone, Default)]
struct Terms {
    owner: String,
    /// The node that has the session or runs the task, or 0.
    node: u64,
    incarnation: u64,
    reset_ms: u64,
    engine_id: Vec<u8>,
    head: Option<HeapId>,
    has_finished: bool,
}

impl Terms {
    fn of_session(record: &SessionRecord) -> Self {
        Self {
            owner: Name::from_stored(&record.name).owner().to_owned(),
            node: record.owner_node,
            incarnation: record.owner_incarnation,
            reset_ms: record.reset_ms,
            engine_id: record.engine_id.clone(),
            head: HeapId::from_bytes(&record.heap_id),
            has_finished: false,
        }
    }

    fn of_task(record: &TaskRecord) -> Self {
        let (node, has_finished) = match record.state() {
            TaskState::Waiting | TaskState::Queued => (0, false),
            TaskState::Running => (record.owner_node, false),
            _ => (0, true),
        };
        Self {
            owner: record.owner.clone(),
            node,
            has_finished,
            ..Self::default()
        }
    }

    fn is_reset_since(&self, start: &Self) -> bool {
        self.reset_ms != start.reset_ms
    }

    fn is_reclaimed_since(&self, start: &Self) -> bool {
        (self.node, self.incarnation) != (start.node, start.incarnation)
    }

    /// Whether the row shows `cause` to the node `here`.
    fn shows(&self, cause: TenureEnd, start: &Self, here: Option<u64>) -> bool {
        match cause {
            TenureEnd::Finished => self.has_finished,
            TenureEnd::Reset => self.is_reset_since(start) && self.engine_id == start.engine_id,
            TenureEnd::Migrated => self.is_reset_since(start) && self.engine_id != start.engine_id,
            TenureEnd::Moved => self.node != 0 && Some(self.node) != here,
            TenureEnd::Reclaimed => self.is_reclaimed_since(start),
            TenureEnd::Transferred => self.owner != start.owner,
            TenureEnd::Deleted
            | TenureEnd::Draining
            | TenureEnd::LeaseLost
            | TenureEnd::Unreadable => false,
        }
    }
}

impl Tenure {
    /// Starts at the session's `record`, and lasts until one of `ends`. If several hold, the first is reported.
    pub fn of_session(
        cluster: &Cluster,
        id: SessionId,
        record: &SessionRecord,
        ends: &'static [TenureEnd],
    ) -> Self {
        let start = Terms::of_session(record);
        Self::new(cluster, Subject::Session(id), start, ends)
    }

    /// Like [`Self::of_session`], for a task.
    pub fn of_task(cluster: &Cluster, record: &TaskRecord, ends: &'static [TenureEnd]) -> Self {
        let subject = Subject::Task(record.id.clone());
        Self::new(cluster, subject, Terms::of_task(record), ends)
    }

    fn new(cluster: &Cluster, subject: Subject, start: Terms, ends: &'static [TenureEnd]) -> Self {
        Self {
            cluster: cluster.clone(),
            subject,
            last_head: Mutex::new(start.head),
            start,
            ends,
        }
    }

    /// Waits until the tenure ends. A change of the row ends it at once, and a drain or a lost lease within 200 ms.
    #[boxed]
    pub async fn ended(&self) -> TenureEnd {
        let state = self.cluster.state();
        let mut changes = match &self.subject {
            Subject::Session(id) => state.watch_session(&id.0),
            Subject::Task(id) => state.watch_task(id),
        };
        let first_check = Instant::now() + NODE_CHECK_PERIOD;
        let mut node_checks = tokio::time::interval_at(first_check, NODE_CHECK_PERIOD);
        node_checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut must_read = true;
        loop {
            if must_read {
                let row = self.read().await;
                must_read = matches!(row, Err(TenureEnd::Unreadable));
                if let Some(cause) = self.cause_in(&row) {
                    return cause;
                }
            }
            tokio::select! {
                Ok(()) = changes.changed() => must_read = true,
                _ = node_checks.tick() => {
                    if let Some(cause) = self.cause_in_node() {
                        return cause;
                    }
                }
            }
        }
    }

    /// Reads the row now, for a holder that is about to use what it holds. A drain and a lost lease do not count here,
    /// because the runs that the node has accepted still continue.
    #[boxed]
    pub async fn check(&self) -> Option<TenureEnd> {
        self.cause_in(&self.read().await)
    }

    /// The last head that was read before the session was reset, migrated or claimed again.
    pub fn last_head(&self) -> Option<HeapId> {
        *self.lock_last_head()
    }

    fn lock_last_head(&self) -> MutexGuard<'_, Option<HeapId>> {
        self.last_head
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    async fn read(&self) -> Result<Terms, TenureEnd> {
        let state = self.cluster.state();
        let row = match &self.subject {
            Subject::Session(id) => {
                let record = state.session(&id.0).await;
                record.map(|record| record.as_ref().map(Terms::of_session))
            }
            Subject::Task(id) => {
                let record = state.task(id).await;
                record.map(|record| record.as_ref().map(Terms::of_task))
            }
        };
        let row = row.map_err(|_| TenureEnd::Unreadable)?;
        let terms = row.ok_or(TenureEnd::Deleted)?;
        if !terms.is_reset_since(&self.start) && !terms.is_reclaimed_since(&self.start) {
            *self.lock_last_head() = terms.head;
        }
        Ok(terms)
    }

    fn cause_in(&self, row: &Result<Terms, TenureEnd>) -> Option<TenureEnd> {
        self.ends.iter().copied().find(|cause| match row {
            Ok(terms) => terms.shows(*cause, &self.start, self.cluster.node()),
            Err(found) => found == cause,
        })
    }

    fn cause_in_node(&self) -> Option<TenureEnd> {
        let (cluster, state) = (&self.cluster, self.cluster.state());
        self.ends.iter().copied().find(|cause| match cause {
            TenureEnd::Draining => {
                let record = cluster.node().and_then(|node| state.known_node(node));
                record.is_some_and(|record| record.draining)
            }
            // A single node only finds its lease late when it is overloaded.
            TenureEnd::LeaseLost => !cluster.holds_lease() && state.known_nodes().len() > 1,
            _ => false,
        })
    }
}

#[cfg(test)]
#[path = "tenure_test.rs"]
mod tests;
