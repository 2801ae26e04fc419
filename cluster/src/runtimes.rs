//! Which runtime does which of a node's work.

use tokio::runtime::Handle;

/// A node's runtimes, of which some or all may be the same.
#[derive(Clone, Debug)]
pub(crate) struct Runtimes {
    /// Serves users, and may be busy for any length of time.
    pub users: Handle,
    /// Runs Raft and the urgent connections.
    pub raft: Handle,
    /// Runs the loops that keep time, such as probes and leases.
    pub urgent: Handle,
}

impl Runtimes {
    /// Leaves everything but the urgent work on the current runtime. Without a cluster port, Raft has no deadline to
    /// keep, and stays there too: each write then saves two hops between threads.
    pub fn new(urgent: Option<&Handle>, has_port: bool) -> Self {
        let users = Handle::current();
        let urgent = urgent.unwrap_or(&users).clone();
        Self {
            raft: if has_port { &urgent } else { &users }.clone(),
            users,
            urgent,
        }
    }
}
