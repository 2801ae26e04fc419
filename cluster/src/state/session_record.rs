//! Properties of a session that follow from its record.

use crate::proto::{CommitRecord, Restrictions, SessionRecord};

impl SessionRecord {
    /// Whether an agent or a waiting task keeps the session from expiring.
    pub(crate) fn is_held(&self) -> bool {
        !self.agent.is_empty() || !self.waiting_tasks.is_empty()
    }

    /// Whether the session has allowlists.
    pub fn is_restricted(&self) -> bool {
        !self.allow_net.is_empty() || !self.allow_tools.is_empty()
    }

    /// The session's allowlists.
    pub fn restrictions(&self) -> Restrictions {
        Restrictions {
            allow_net: self.allow_net.clone(),
            allow_tools: self.allow_tools.clone(),
        }
    }

    /// The allowlists that all of the session's commits were made under, including those from before level 14.
    pub fn initial_restrictions(&self) -> Restrictions {
        let first = self.first_restrictions.as_deref().cloned();
        first.unwrap_or_else(|| self.restrictions())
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
