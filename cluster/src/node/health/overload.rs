//! Whether this node, or a peer, is too short of CPU to keep its time.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use base::stalls::StallMeter;

use crate::node::cluster::Cluster;
use crate::node::core::Core;

/// The resolution of the stalls of Raft's thread, well below a heartbeat interval.
const RAFT_METER_PERIOD: Duration = Duration::from_millis(50);
/// The resolution of the stalls of the runtime that serves users.
const USER_METER_PERIOD: Duration = Duration::from_millis(100);
/// After a stall of this length, a peer that has asked for this node's status may not get it in time.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(1);

impl Cluster {
    /// The stalls of the runtime that serves users.
    pub fn user_stalls(&self) -> &StallMeter {
        &self.0.core.user_stalls
    }

    /// Whether this node's threads have been waiting, for a CPU or behind requests, for most of the last seconds.
    pub fn is_starved(&self) -> bool {
        self.0.core.is_starved()
    }

    /// The peers that take part in probes, but report that they may be too busy to answer anything else.
    pub fn busy_peers(&self) -> BTreeSet<u64> {
        let connectivity = &self.0.core.connectivity;
        connectivity.peers_reporting(Instant::now(), |report| report.is_busy)
    }
}

impl Core {
    /// See [`Cluster::is_starved`].
    pub fn is_starved(&self) -> bool {
        let now = Instant::now();
        self.connectivity.stalls.is_starved(now) || self.user_stalls.is_starved(now)
    }

    /// See [`Cluster::busy_peers`].
    pub fn is_busy(&self) -> bool {
        self.is_starved() || self.user_stalls.longest(Instant::now()) >= UNRESPONSIVE_AFTER
    }
}

/// Starts measuring the node's runtimes.
pub(in crate::node) fn spawn_stall_meters(core: &Core) {
    let users = core.user_stalls.clone().run(USER_METER_PERIOD);
    core.jobs
        .spawn_on(&core.runtimes.users, "stalls of requests", users);
    if core.options.listen.is_some() {
        let raft = core.connectivity.stalls.clone().run(RAFT_METER_PERIOD);
        core.jobs
            .spawn_on(&core.runtimes.raft, "stalls of Raft", raft);
    }
}
