//! Tests that Raft, probes and leases do not depend on the runtime that serves users.

use std::path::Path;
use std::time::{Duration, Instant};

use base::runtime_thread::RuntimeThread;
use cluster::node::{Cluster, Options};
use tonic::service::Routes;

use crate::panics::wait_until;

/// Longer than an election timeout.
const LEASE: Duration = Duration::from_millis(1500);

async fn options(directory: &Path, name: &str) -> Options {
    let thread = RuntimeThread::start("raft", || {}).await;
    Options {
        name: Some(name.parse().expect("a name")),
        disk_free_min: 0,
        lease: LEASE,
        urgent_thread: Some(thread.expect("a thread")),
        ..Options::single(directory.join(name))
    }
}

/// Blocks the test's runtime, which has one thread, for longer than a lease.
fn block_and_watch_leases(nodes: &[Cluster]) {
    let started = Instant::now();
    while started.elapsed() < LEASE * 4 / 3 {
        assert!(nodes.iter().all(Cluster::holds_lease));
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[tokio::test]
async fn blocked_users_cause_no_election_and_lose_no_lease() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes: Vec<Cluster> = Vec::new();
    for name in ["n1", "n2", "n3"] {
        let founder = nodes.first().and_then(Cluster::local_address);
        let options = Options {
            listen: Some(([127, 0, 0, 1], 0).into()),
            join: Vec::from_iter(founder.map(|address| address.to_string())),
            ..options(directory.path(), name).await
        };
        nodes.push(Cluster::start(options).await.unwrap());
        nodes.last().unwrap().serve(Routes::default());
    }
    let is_settled = |node: &Cluster| {
        let status = node.status();
        status.members.iter().filter(|member| member.voter).count() == 3 && !status.joint
    };
    wait_until("three voters", || nodes.iter().all(is_settled)).await;
    let lone = Cluster::start(options(directory.path(), "lone").await);
    nodes.push(Box::pin(lone).await.unwrap());
    wait_until("the leases", || nodes.iter().all(Cluster::holds_lease)).await;

    let view = |node: &Cluster| (node.status().term, node.leader(), node.is_isolated());
    let before: Vec<_> = nodes.iter().map(view).collect();
    block_and_watch_leases(&nodes);
    assert_eq!(nodes.iter().map(view).collect::<Vec<_>>(), before);
    assert_eq!(nodes[0].busy_peers().len(), 2);
    futures::future::join_all(nodes.iter().map(Cluster::shutdown)).await;
}
