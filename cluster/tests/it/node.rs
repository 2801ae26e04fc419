//! Tests restarts and maintenance of a single in-process node.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use base::names::{Name, Writer};
use cluster::log::{self, LogOptions, LogStore};
use cluster::membership::DirectoryError;
use cluster::node::{Cluster, Failure, Options, Phase, StartError};
use cluster::peers::Purpose;
use cluster::proto::command::Kind;
use cluster::proto::raft_client::RaftClient;
use cluster::proto::reply::Outcome;
use cluster::proto::{PutTag, VoteRequest};
use cluster::types::{LogId, Vote};
use futures::{StreamExt as _, stream};
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn start(directory: &Path) -> Cluster {
    start_with(Options::single(directory.to_owned())).await
}

pub async fn start_with(options: Options) -> Cluster {
    let deadline = Instant::now() + TIMEOUT;
    let mut tick = tokio::time::interval(Duration::from_millis(20));
    loop {
        tick.tick().await;
        match Cluster::start(options.clone()).await {
            Ok(cluster) => return cluster,
            // The previous incarnation's threads keep the database locked briefly.
            Err(error) if Instant::now() < deadline => println!("retrying the start: {error:?}"),
            Err(error) => panic!("the node did not start: {error:?}"),
        }
    }
}

/// Returns why the node does not start, once the previous incarnation has released its locks.
async fn refusal(directory: &Path) -> StartError {
    let deadline = Instant::now() + TIMEOUT;
    let mut tick = tokio::time::interval(Duration::from_millis(20));
    loop {
        tick.tick().await;
        match Cluster::start(Options::single(directory.to_owned())).await {
            Ok(_) => panic!("the node started"),
            Err(
                StartError::Directory(DirectoryError::InUse { .. })
                | StartError::Log(log::OpenError::InUse { .. }),
            ) if Instant::now() < deadline => {}
            Err(error) => return error,
        }
    }
}

async fn write(node: &Cluster) {
    put(node, "kept".to_owned(), 1).await;
}

async fn put(node: &Cluster, name: String, bytes: usize) {
    let deadline = Instant::now() + TIMEOUT;
    node.member(deadline)
        .await
        .expect("the node becomes a member");
    // The state refuses a node's writes until it has registered its incarnation.
    let mut tick = tokio::time::interval(Duration::from_millis(5));
    while !node.holds_lease() {
        assert!(Instant::now() < deadline, "the node did not register");
        tick.tick().await;
    }
    let put = Kind::PutTag(PutTag {
        name,
        value: vec![b'1'; bytes],
        ..PutTag::default()
    });
    let written = node.propose(put, Writer::default(), deadline).await;
    let outcome = written
        .expect("a single node commits the write")
        .reply
        .outcome;
    assert!(!matches!(outcome, Some(Outcome::Refused(_))), "{outcome:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_values_are_compacted_without_an_operator() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(directory.path()).await;
    for bytes in [60_000, 1] {
        let puts = (0..1300).map(|tag| put(&node, format!("tag-{tag}"), bytes));
        stream::iter(puts).buffer_unordered(16).count().await;
        node.state().flush().await.unwrap();
    }
    let before_bytes = node.state().state_bytes();
    node.shutdown().await;
    drop(node);

    // Only now is a snapshot due, so it measures the small values.
    let node = start_with(Options {
        snapshot_log_bytes: 1 << 20,
        ..Options::single(directory.path().to_owned())
    })
    .await;
    let compacted = async {
        while node.state().state_bytes() > before_bytes / 8 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(2 * TIMEOUT, compacted)
        .await
        .expect("the state shrinks");
    write(&node).await;
    node.shutdown().await;
}

/// A node that has purged its log needs a snapshot for lagging followers, and taking one of a large state is slow.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_reuses_existing_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let files = || {
        fs::read_dir(directory.path().join("snapshots"))
            .unwrap()
            .count()
    };
    let mut node = start(directory.path()).await;
    let mut taken = 0;
    for _ in 0..2 {
        write(&node).await;
        let deadline = Instant::now() + TIMEOUT;
        let next = node.snapshot(deadline).await.unwrap();
        assert!(next > taken);
        taken = next;
        assert_eq!(node.purge(deadline).await.unwrap(), taken);
        write(&node).await;
        node.shutdown().await;
        drop(node);
        assert_eq!(files(), 1, "only the last snapshot is retained");
        node = start(directory.path()).await;
        write(&node).await;
        assert_eq!(node.status().snapshot_index, taken);
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_log_fails_with_remedy() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(directory.path()).await;
    write(&node).await;
    node.shutdown().await;
    drop(node);

    // Simulate an older version, which did not record that the log exists.
    let path = directory.path().join("node.json");
    let read = || serde_json::from_slice::<Value>(&fs::read(&path).unwrap()).unwrap();
    let mut marker = read();
    let standing = marker["standing"].as_object_mut().unwrap();
    assert_eq!(standing.remove("log_begun"), Some(Value::Bool(true)));
    fs::write(&path, marker.to_string()).unwrap();
    let node = start(directory.path()).await;
    write(&node).await;
    node.shutdown().await;
    drop(node);
    assert_eq!(read()["standing"]["log_begun"], true);

    let log = directory.path().join("raft");
    fs::remove_dir_all(&log).unwrap();
    let refused = refusal(directory.path()).await;
    assert!(
        matches!(refused, StartError::Failure(Failure::LogLost { .. })),
        "{refused}"
    );
    assert!(!log.exists(), "a new log would conflict with the lost one");

    // An older version has replaced the log with an empty one.
    LogStore::open(LogOptions::new(log)).unwrap().close().await;
    // The second start must fail in the same way.
    for _ in 0..2 {
        let node = start(directory.path()).await;
        let mut phase = node.phase();
        let failed =
            phase.wait_for(|phase| matches!(phase, Phase::Failed(_) | Phase::Member { .. }));
        let failed = tokio::time::timeout(TIMEOUT, failed)
            .await
            .expect("the phase settles in time");
        let Phase::Failed(failure) = failed.unwrap().clone() else {
            panic!("the node started without its log");
        };
        let name = node.name();
        assert_eq!(failure, Failure::LogLost { name });
        assert!(failure.to_string().contains("members replace"), "{failure}");
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_state_is_rebuilt_from_the_snapshot_and_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let node = start(directory.path()).await;
    put(&node, "in-snapshot".to_owned(), 1).await;
    let deadline = Instant::now() + TIMEOUT;
    node.snapshot(deadline).await.unwrap();
    node.purge(deadline).await.unwrap();
    put(&node, "in-log".to_owned(), 1).await;
    node.shutdown().await;
    drop(node);

    fs::rename(path("state"), path("old-state")).unwrap();
    fs::rename(path("snapshots"), path("old-snapshots")).unwrap();
    let refused = refusal(directory.path()).await.to_string();
    assert!(refused.contains("put it back"), "{refused}");
    assert!(!path("state").exists());

    fs::rename(path("old-snapshots"), path("snapshots")).unwrap();
    let node = start(directory.path()).await;
    write(&node).await;
    let state = node.linearizable(Instant::now() + TIMEOUT).await.unwrap();
    let tags = state.tags(&Name::from_stored(""), None, 10).await.unwrap();
    let names: Vec<_> = tags.rows.iter().map(|tag| tag.name.as_str()).collect();
    assert_eq!(names, ["in-log", "in-snapshot", "kept"]);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_transfer_to_a_later_term_overrides_the_lease() {
    let directory = tempfile::tempdir().unwrap();
    let node = start_with(Options {
        listen: Some("127.0.0.1:0".parse().unwrap()),
        ..Options::single(directory.path().to_owned())
    })
    .await;
    node.serve(tonic::service::Routes::default());
    write(&node).await;
    let status = node.status();
    let channel = node
        .peers()
        .channel(status.leader.unwrap(), Purpose::Heartbeat);
    let mut client = RaftClient::new(channel.unwrap());
    for (term, leadership_transfer, is_granted) in [
        (status.term, true, false),
        (status.term + 1, false, false),
        (status.term + 1, true, true),
    ] {
        let vote = Vote::new(term, 9);
        let request = VoteRequest {
            vote: Some(vote.into()),
            last_log_id: Some(LogId::new(vote.leader_id, 1000).into()),
            leadership_transfer,
        };
        let reply = client.vote(request).await.unwrap().into_inner();
        assert_eq!(reply.granted, is_granted, "{request:?}");
    }
    node.shutdown().await;
}
