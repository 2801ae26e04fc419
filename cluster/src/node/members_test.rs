//! Tests membership changes and restarts with two in-process nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use base::cluster_settings::RaftTimings;
use openraft::async_runtime::WatchReceiver as _;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tonic::Code;
use tonic::service::Routes;

use super::{Cluster, Options, StartError};
use crate::membership::ChangeError;
use crate::peers::Purpose;
use crate::proto::VoteRequest;
use crate::proto::raft_client::RaftClient;
use crate::types::{EntryPayload, Membership};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Starts a single node, or a learner that joins `first`. Retries, because the directory may still be locked briefly
/// after a restart.
async fn start(directory: &Path, first: Option<&Cluster>, timings: RaftTimings) -> Cluster {
    let address = |node: &Cluster| node.local_address().expect("the node listens").to_string();
    let options = Options {
        listen: Some(([127, 0, 0, 1], 0).into()),
        join: first.map(address).into_iter().collect(),
        stay_learner: true,
        disk_free_min: 0,
        timings,
        ..Options::single(directory.to_owned())
    };
    let mut started = Err(StartError::NoAddress);
    wait("a node to start", async || {
        started = Cluster::start(options.clone()).await;
        started.is_ok()
    })
    .await;
    let node = started.expect("checked above");
    node.serve(Routes::default());
    node
}

/// Waits until `node` has applied the log and the leader knows it. A node can apply entries before its reply arrives.
async fn wait_caught_up(node: &Cluster, leader: &Cluster) {
    let member = leader.core().member.get().expect("the leader is a member");
    wait("a node to catch up", async || {
        let committed_index = leader.status().committed_index;
        let metrics = member.raft.metrics().borrow_watched().clone();
        let is_acknowledged = metrics.replication.is_some_and(|followers| {
            followers
                .values()
                .all(|matched| matched.is_some_and(|log_id| log_id.index >= committed_index))
        });
        is_acknowledged && node.status().applied_index == committed_index
    })
    .await;
}

/// Starts a leader and a learner, and returns both with the learner's id.
async fn pair(directories: &[TempDir; 2], timings: RaftTimings) -> (Cluster, Cluster, u64) {
    let deadline = Instant::now() + TIMEOUT;
    let first = start(directories[0].path(), None, timings).await;
    first
        .member(deadline)
        .await
        .expect("the first node forms a cluster");
    let second = start(directories[1].path(), Some(&first), timings).await;
    let id = second
        .member(deadline)
        .await
        .expect("the second node joins");
    wait_caught_up(&second, &first).await;
    (first, second, id)
}

async fn wait(what: &str, mut done: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !done().await {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_completes_voter_change() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (first, second, id) = pair(&directories, RaftTimings::default()).await;

    let raft = &first
        .core()
        .member
        .get()
        .expect("the node is a member")
        .raft;
    // This is the first of the two steps that a leader of 0.5.0 takes.
    let current = raft.metrics().borrow_watched().membership_config.clone();
    let members: BTreeMap<_, _> = current
        .nodes()
        .map(|(node, member)| (*node, member.clone()))
        .collect();
    let voters = vec![
        current.voter_ids().collect(),
        members.keys().copied().collect(),
    ];
    let joint = Membership::new(voters, members).unwrap();
    raft.append_membership(joint, EntryPayload::Blank, [])
        .await
        .unwrap();
    wait("the first step", async || second.status().joint).await;
    let deadline = Instant::now() + TIMEOUT;
    let promoted = first.members().promote(id, deadline).await;
    assert_eq!(
        promoted,
        Err(ChangeError::InProgress),
        "the joint configuration is still active"
    );
    let handed = first.members().transfer_leader(Some(id), deadline).await;
    assert_eq!(handed.unwrap(), id);
    wait("the second step", async || {
        let [first, second] = [first.status(), second.status()];
        !first.joint && !second.joint && second.members.iter().all(|member| member.voter)
    })
    .await;
    second.shutdown().await;
    first.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_node_delays_voting() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let slow = RaftTimings {
        election_min_ms: 30_000,
        election_max_ms: 60_000,
        ..RaftTimings::default()
    };
    let (first, mut second, id) = pair(&directories, slow).await;
    let ask = async || {
        let channel = first.peers().channel(id, Purpose::Heartbeat).unwrap();
        let term = first.status().term + 1;
        let vote = crate::types::Vote::new(term, first.node().unwrap());
        let request = VoteRequest {
            vote: Some(vote.into()),
            ..VoteRequest::default()
        };
        RaftClient::new(channel).pre_vote(request).await
    };
    assert!(ask().await.is_ok(), "the node answers pre-votes");

    second.shutdown().await;
    drop(second);
    second = start(directories[1].path(), Some(&first), slow).await;
    let deadline = Instant::now() + TIMEOUT;
    second
        .member(deadline)
        .await
        .expect("the node is still a member");
    wait("the new address", async || {
        let error = ask().await.expect_err("a restarted node must not vote yet");
        assert_eq!(error.code(), Code::Unavailable);
        error.message().contains("does not vote yet")
    })
    .await;
    second.shutdown().await;
    first.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconnects_to_dead_follower_are_rate_limited() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (first, second, _) = pair(&directories, RaftTimings::default()).await;
    let address = second.local_address().expect("the node listens");
    second.shutdown().await;
    drop(second);

    let mut listener = None;
    wait("the port to become free", async || {
        listener = TcpListener::bind(address).await.ok();
        listener.is_some()
    })
    .await;
    let listener = listener.expect("checked above");
    let until = Instant::now() + Duration::from_secs(2);
    let mut calls = 0;
    while let Ok(call) = tokio::time::timeout_at(until.into(), listener.accept()).await {
        drop(call);
        calls += 1;
    }
    // Expect a heartbeat every 100 ms, plus reports, plus replication retries every 50 to 500 ms.
    assert!((5..200).contains(&calls), "{calls} calls in 2 s");
    first.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_uncommitted_promotion_is_reported_as_unfinished() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (first, second, id) = pair(&directories, RaftTimings::default()).await;
    second.shutdown().await;
    drop(second);
    let deadline = Instant::now() + Duration::from_secs(2);
    assert_eq!(
        first.members().promote(id, deadline).await,
        Err(ChangeError::Unknown)
    );
    let status = first.status();
    assert!(status.joint && status.members.iter().all(|member| member.voter));
    first.shutdown().await;
}
