//! The tasks that no other task blocks: those without a session, and the heads of idle sessions' queues.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::QueuePosition;

/// How a task came to wait for a node. The scheduler serves an owner's lanes in turn, so a burst in one of them does
/// not hold up the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// A suspended program is due. The scheduler reads these from the state, because this index lacks them.
    Resumed,
    /// The task was assigned, and came back without having failed. It goes to the end of this lane each time, so the
    /// tasks that cannot start do not take every slot again.
    Returned,
    /// A delay or a backoff has ended, or a schedule has fired.
    Timed,
    /// The task was created to run at once.
    New,
}

/// The ready tasks, by owner.
#[derive(Default)]
pub(super) struct ReadyTasks(pub HashMap<Arc<str>, OwnerQueues>);

#[derive(Default)]
pub(super) struct OwnerQueues {
    /// The queues that are not empty, by lane and by whether their tasks have a session.
    pub queues: BTreeMap<(Lane, bool), BTreeMap<QueuePosition, Arc<str>>>,
    /// The same tasks by [`ReadyKey::needs_run_until_ms`], if they have such a time.
    pub by_deadline: BTreeMap<(u64, QueuePosition), Arc<str>>,
}

/// The keys of a task in [`ReadyTasks`].
pub(super) struct ReadyKey {
    pub owner: Arc<str>,
    pub lane: Lane,
    pub has_session: bool,
    pub position: QueuePosition,
    pub needs_run_until_ms: Option<u64>,
}

impl ReadyTasks {
    pub fn insert(&mut self, id: &Arc<str>, key: &ReadyKey) {
        let owner = self.0.entry(Arc::clone(&key.owner)).or_default();
        let queue = owner.queues.entry((key.lane, key.has_session)).or_default();
        queue.insert(key.position, Arc::clone(id));
        if let Some(time_ms) = key.needs_run_until_ms {
            owner
                .by_deadline
                .insert((time_ms, key.position), Arc::clone(id));
        }
    }

    pub fn remove(&mut self, key: &ReadyKey) {
        let Some(owner) = self.0.get_mut(&key.owner) else {
            return;
        };
        if let Some(queue) = owner.queues.get_mut(&(key.lane, key.has_session)) {
            queue.remove(&key.position);
        }
        owner.queues.retain(|_, queue| !queue.is_empty());
        if let Some(time_ms) = key.needs_run_until_ms {
            owner.by_deadline.remove(&(time_ms, key.position));
        }
        if owner.queues.is_empty() {
            self.0.remove(&key.owner);
        }
    }
}
