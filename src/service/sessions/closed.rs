//! Nodes whose port was found closed, and which of their claims have lapsed by that.
//!
//! The dead claim nothing. So of a life that claims after its port was found closed, the refusal has lied, as a firewall's
//! does, and that claim has its time like any other.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use cluster::proto::SessionRecord;

/// By node, the last life that was found so.
#[derive(Default)]
pub(super) struct ClosedPorts(Mutex<HashMap<u64, Closed>>);

struct Closed {
    incarnation: u64,
    /// How far the log went when it was first found so.
    since_index: u64,
}

impl ClosedPorts {
    /// The port of a session's node is closed while the log is at `index`: whether its claim has lapsed.
    pub fn found(&self, record: &SessionRecord, index: u64) -> bool {
        let first = || Closed {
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
    fn who_claims_behind_a_closed_port_lives() {
        let ports = ClosedPorts::default();
        assert!(ports.found(&claim(2, 1, 10), 20));
        assert!(ports.found(&claim(2, 1, 15), 30), "its other session");
        assert!(!ports.found(&claim(2, 1, 25), 40));
        assert!(ports.found(&claim(3, 1, 25), 40), "another node");
        assert!(ports.found(&claim(2, 2, 45), 50), "its next life");
    }
}
