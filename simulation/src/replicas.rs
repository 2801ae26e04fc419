//! Compares the nodes with each other: one cluster id, unique node ids, equal state hashes, and respected leases.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use base::ids::ClusterId;
use cluster::node::Cluster;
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
    /// When any node first applied a record that marks a node as down, by the record's node, incarnation and time.
    downs_ms: BTreeMap<(u64, u64, u64), u64>,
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

/// Watches a member's state for as long as its process runs.
pub async fn observe(cluster: Cluster) {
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
                let down = (record.id, record.incarnation, record.changed_ms);
                let now_ms = trace::now_ms();
                OBSERVATIONS.with_borrow_mut(|seen| *seen.downs_ms.entry(down).or_insert(now_ms));
            }
        }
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

/// Checks that a member is not marked down while it holds its lease, which is what lets its tasks have side effects.
///
/// A leader decides after a whole lease of silence. The member can regain its lease while that entry is being
/// committed, but it cannot have held the lease all the time.
pub async fn observe_lease(cluster: Cluster, node: u64, lease: Duration) {
    let mut since_ms = trace::now_ms();
    loop {
        let asleep_ms = trace::now_ms();
        let period = Duration::from_millis(SAMPLE_PERIOD_MS);
        let had_lease = cluster.holds_lease();
        let has_lapsed = if had_lease {
            tokio::time::timeout(period, cluster.lease_lost())
                .await
                .is_ok()
        } else {
            tokio::time::sleep(period).await;
            true
        };
        let now_ms = trace::now_ms();
        // A process that was paused has missed what happened to its lease.
        if has_lapsed || now_ms > asleep_ms + SAMPLE_PERIOD_MS {
            since_ms = now_ms;
        }
        let protected_ms = since_ms + lease.as_millis() as u64..now_ms;
        let incarnation = cluster.incarnation();
        OBSERVATIONS.with_borrow(|seen| {
            let own = seen.downs_ms.range((node, incarnation, 0)..=(node, incarnation, u64::MAX));
            if let Some(down_ms) = own.map(|(_, down_ms)| down_ms).find(|down_ms| protected_ms.contains(down_ms)) {
                trace::violate(
                    "respected leases",
                    format_args!("node {node} was marked down at {down_ms} ms, but has held its lease since {since_ms} ms"),
                );
            }
        });
    }
}
