//! Compares the nodes with each other: one cluster id, unique node ids, equal state hashes, and respected leases.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::ids::ClusterId;
use cluster::node::Cluster;
use cluster::proto::NodeRecord;
use cluster::state::StateHash;

use crate::rare_paths::RarePath;
use crate::trace;

const SAMPLE_PERIOD_MS: u64 = 100;

#[derive(Default)]
struct Observations {
    cluster_id: Option<ClusterId>,
    /// The machine that each node id was given to.
    machines: BTreeMap<u64, String>,
    /// The state hash after each entry, and the machine that reported it first.
    hashes: BTreeMap<u64, (StateHash, String)>,
    /// By node and incarnation: the first and the latest of the consecutive samples in which it held its lease.
    leases_ms: BTreeMap<(u64, u64), (u64, u64)>,
    /// The node, incarnation and time of each record that marks a node as down.
    downs: BTreeSet<(u64, u64, u64)>,
}

thread_local! {
    static OBSERVATIONS: RefCell<Observations> = RefCell::default();
}

/// The ids that a machine has had, oldest first.
pub fn ids_of(name: &str) -> Vec<u64> {
    OBSERVATIONS.with_borrow(|seen| {
        let own = seen.machines.iter().filter(|(_, machine)| *machine == name);
        own.map(|(id, _)| *id).collect()
    })
}

/// Checks the identity with which the current machine has become a member.
pub fn record_member(cluster_id: ClusterId, node: u64) {
    trace::note(format_args!("is node {node} of cluster {cluster_id}"));
    let name = machine::current().name.clone();
    OBSERVATIONS.with_borrow_mut(|seen| {
        let first = *seen.cluster_id.get_or_insert(cluster_id);
        if first != cluster_id {
            trace::violate(
                "one cluster id",
                format_args!("{name} is in {cluster_id}, but {first} exists"),
            );
        }
        let holder = seen.machines.entry(node).or_insert_with(|| name.clone());
        if *holder != name {
            trace::violate(
                "unique node ids",
                format_args!("{holder} and {name} are both node {node}"),
            );
        }
    });
}

/// Samples a member for as long as its process runs.
pub async fn observe(cluster: Cluster, node: u64, lease: Duration) {
    let state = cluster.state();
    let mut records = state.watch_nodes();
    let applied = || state.applied().map_or(0, |log_id| log_id.index);
    let mut compared = applied();
    loop {
        let period = Duration::from_millis(SAMPLE_PERIOD_MS);
        if tokio::time::timeout(period, records.changed())
            .await
            .is_ok()
        {
            for record in state.known_nodes().iter().filter(|record| !record.alive) {
                check_down(record, lease);
            }
        }
        sample_lease((node, cluster.incarnation()), cluster.holds_lease());
        for index in compared + 1..=applied() {
            match state.hash_at(index) {
                Some(hash) => compare_hash(index, hash),
                // Only a snapshot lets a node skip entries.
                None => trace::reach(RarePath::SnapshotInstalled),
            }
            compared = index;
        }
    }
}

/// Checks that all nodes have the same state after an entry.
pub fn compare_hash(index: u64, hash: StateHash) {
    let name = &machine::current().name;
    OBSERVATIONS.with_borrow_mut(|seen| {
        let (first, witness) = seen
            .hashes
            .entry(index)
            .or_insert_with(|| (hash, name.clone()));
        if *first != hash {
            trace::violate(
                "equal state hashes",
                format_args!("{name} and {witness} differ after entry {index}"),
            );
        }
    });
}

fn sample_lease(holder: (u64, u64), holds_lease: bool) {
    let now_ms = trace::now_ms();
    OBSERVATIONS.with_borrow_mut(|seen| {
        let previous = seen.leases_ms.remove(&holder);
        let unbroken = previous.filter(|(_, latest_ms)| now_ms <= latest_ms + SAMPLE_PERIOD_MS);
        if holds_lease {
            let since_ms = unbroken.map_or(now_ms, |(since_ms, _)| since_ms);
            seen.leases_ms.insert(holder, (since_ms, now_ms));
        }
    });
}

/// A leader may mark a node as down only after a whole lease of silence. The node can have regained its lease while
/// that entry was being committed, but it cannot have held the lease all the time.
fn check_down(record: &NodeRecord, lease: Duration) {
    let now_ms = trace::now_ms();
    OBSERVATIONS.with_borrow_mut(|seen| {
        let is_new = seen
            .downs
            .insert((record.id, record.incarnation, record.changed_ms));
        let Some(&(since_ms, latest_ms)) = seen.leases_ms.get(&(record.id, record.incarnation))
        else {
            return;
        };
        let held = Duration::from_millis(latest_ms - since_ms);
        // A compute node ends its own incarnation when it leaves.
        if is_new && !record.compute && held >= lease && now_ms <= latest_ms + SAMPLE_PERIOD_MS {
            let name = &record.name;
            trace::violate(
                "respected leases",
                format_args!("{name} was marked down after holding its lease for {held:?}"),
            );
        }
    });
}
