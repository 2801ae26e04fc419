//! Tracks nodes whose port refused a connection, to decide which of their session claims have lapsed.
//!
//! A dead node makes no claims. If an incarnation claims a session after its port was found closed, the refusal was
//! misleading (a firewall, for example), and that claim gets the usual grace period.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use cluster::proto::SessionRecord;

/// The latest incarnation of each node whose port was found closed.
#[derive(Default)]
pub(crate) struct ClosedPorts(Mutex<HashMap<u64, ClosedPort>>);

struct ClosedPort {
    incarnation: u64,
    /// The log index at which the port was first found closed.
    since_index: u64,
}

impl ClosedPorts {
    /// Records that the port of the session's node is closed at log `index`. Returns whether its claim has lapsed.
    pub fn record_closed(&self, record: &SessionRecord, index: u64) -> bool {
        let first = || ClosedPort {
            incarnation: record.owner_incarnation,
            since_index: index,
        };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let closed = all.entry(record.owner_node).or_insert_with(first);
        if closed.incarnation != record.owner_incarnation {
            *closed = first();
        }
        record.fence <= closed.since_index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(owner_node: u64, owner_incarnation: u64, fence: u64) -> SessionRecord {
        SessionRecord {
            owner_node,
            owner_incarnation,
            fence,
            ..SessionRecord::default()
        }
    }

    #[test]
    fn claim_made_after_port_closed_does_not_lapse() {
        let ports = ClosedPorts::default();
        assert!(ports.record_closed(&claim(2, 1, 10), 20));
        assert!(
            ports.record_closed(&claim(2, 1, 15), 30),
            "another session of the same node"
        );
        assert!(!ports.record_closed(&claim(2, 1, 25), 40));
        assert!(ports.record_closed(&claim(3, 1, 25), 40), "another node");
        assert!(
            ports.record_closed(&claim(2, 2, 45), 50),
            "the node's next incarnation"
        );
    }
}
