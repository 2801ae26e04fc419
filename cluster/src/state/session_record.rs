//! Properties of a session that follow from its record.

use crate::proto::{CommitRecord, SessionRecord};

impl SessionRecord {
    /// Whether an agent or a waiting task keeps the session from expiring.
    pub(crate) fn is_held(&self) -> bool {
        !self.agent.is_empty() || !self.waiting_tasks.is_empty()
    }

    /// The time of the session's creation or its latest claim, reset or run, whichever is last. `head` is the commit
    /// of its heap.
    pub fn last_used_ms(&self, head: Option<&CommitRecord>) -> u64 {
        let committed_ms = head.map_or(0, |commit| commit.committed_ms);
        self.created_ms
            .max(self.claimed_ms)
            .max(self.reset_ms)
            .max(committed_ms)
    }
}
