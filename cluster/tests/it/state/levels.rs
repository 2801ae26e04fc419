//! Tests of feature levels: a node rejects commands, snapshots and states above the level that it supports.

use std::time::{Duration, Instant};

use base::names::Writer;
use cluster::command::Command;
use cluster::node::{Cluster, Options, ProposeError};
use cluster::proto::reply::Outcome;
use cluster::proto::{self, command::Kind};
use cluster::state::{LEVEL, LEVEL_MIN, command_level};
use cluster::types::{Entry, EntryPayload};

use super::commands::id;
use super::generator::{LogGenerator, log_id, prelude};
use super::harness::StateHarness;

const AUTHOR: LogGenerator = LogGenerator { seed: 3 };
const NEWER: u32 = LEVEL + 1;

/// The level with which a node proposes one of its own commands.
pub(super) fn level_of(kind: &Kind) -> u32 {
    command_level(kind, Writer::default())
}

fn put(index: u64, level: u32) -> Entry {
    let put = proto::PutTag {
        name: format!("tag-{index}"),
        value: b"1".to_vec(),
        ..proto::PutTag::default()
    };
    entry(index, level, Kind::PutTag(put))
}

fn entry(index: u64, level: u32, kind: Kind) -> Entry {
    let command = proto::Command {
        time_ms: 1,
        level,
        kind: Some(kind),
        ..proto::Command::default()
    };
    Entry {
        log_id: log_id(index),
        payload: EntryPayload::Normal(Command::encode(&command)),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_command_of_newer_level() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let mut old = StateHarness::open(directory.path()).expect("open the state");
    old.apply(AUTHOR.entries(0..8)).await;
    old.apply(vec![put(8, LEVEL)]).await;
    let hash = old.hash();
    let refused = old.try_apply(vec![put(9, NEWER)]).await;
    let refused = refused.expect_err("a command of a newer level must be rejected");
    assert!(
        refused.to_string().contains("start that version"),
        "{refused}"
    );
    assert_eq!(
        (old.hash(), old.next()),
        (hash, 9),
        "the state must be unchanged"
    );
    drop(old.reopened(directory.path(), false).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_snapshot_and_state_of_newer_level() {
    let (ours, theirs) = (
        tempfile::tempdir().expect("create a temporary directory"),
        tempfile::tempdir().expect("create a temporary directory"),
    );
    let mut new = StateHarness::open_at_level(ours.path(), NEWER).expect("open the state");
    new.apply(AUTHOR.entries(0..8)).await;
    // Running a newer binary does not raise the level by itself, so a downgrade is still possible.
    new.apply(vec![put(8, LEVEL)]).await;
    let before = new.snapshot().await;
    let mut old = StateHarness::open(theirs.path()).expect("open the state");
    old.install(&before).await;
    assert_eq!(old.hash(), new.hash());
    new.apply(vec![put(9, NEWER)]).await;
    let (meta, file) = new.snapshot().await;
    let refused = old.try_install((&meta, &file)).await;
    let refused = refused.expect_err("a snapshot of a newer level must be rejected");
    assert!(
        refused.to_string().contains("start that version"),
        "{refused}"
    );
    assert_eq!(old.next(), 9, "the state must be unchanged");
    new.close(ours.path(), true).await;
    let refused = StateHarness::open(ours.path())
        .err()
        .expect("a state of a newer level must be rejected");
    assert!(refused.contains("Newer"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_changes_engine_only_when_one_is_given() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let mut stage = StateHarness::open(directory.path()).expect("open the state");
    stage
        .apply(AUTHOR.entries(0..prelude().len() as u64 + 1))
        .await;
    let session = async |stage: &StateHarness| {
        let record = stage.reader.session(&id(2)).await.expect("read the state");
        let record = record.expect("the prelude creates the session");
        (record.engine_id, record.heap_id)
    };
    assert_eq!(session(&stage).await, (id(1), id(4)));
    let back = |engine_id| {
        Kind::MoveSession(proto::MoveSession {
            session_id: id(2),
            heap_id: id(1),
            if_heap: Some(id(4)),
            engine_id,
            keeps_left: false,
            ..proto::MoveSession::default()
        })
    };
    // At the base level, a session cannot change its engine.
    stage
        .apply(vec![entry(stage.next(), 0, back(Vec::new()))])
        .await;
    assert_eq!(session(&stage).await, (id(1), id(4)));
    stage.apply(vec![entry(stage.next(), 2, back(id(0)))]).await;
    assert_eq!(session(&stage).await, (id(0), id(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn does_not_propose_level_that_a_member_lacks() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let options = Options {
        disk_free_min: 0,
        ..Options::single(directory.path().to_owned())
    };
    let node = Cluster::start(options).await.expect("start the node");
    let deadline = Instant::now() + Duration::from_secs(30);
    let own = node
        .member(deadline)
        .await
        .expect("a single node forms its own cluster");
    let told = async |member: u64, level: u32| {
        let mut nodes = node.state().watch_nodes();
        let told = nodes.wait_for(|all| all.get(&member).is_some_and(|it| it.level == level));
        told.await.expect("the node is running");
    };
    told(own, LEVEL).await;
    let register = Kind::RegisterNode(proto::RegisterNode {
        name: "old".to_owned(),
        address: "h:1".to_owned(),
        directory_id: id(1),
        node: None,
        compute: false,
    });
    let registered = node.propose(register, Writer::default(), deadline).await;
    let Some(Outcome::NodeRegistered(old)) =
        registered.expect("the proposal commits").reply.outcome
    else {
        panic!("registering an unused name must succeed");
    };
    let new_feature = Kind::WakeTask(proto::WakeTask::default());
    for (incarnation, level) in [(1, LEVEL_MIN), (2, LEVEL)] {
        let up = Kind::NodeUp(proto::NodeUp {
            node: old.node,
            incarnation,
            address: "h:1".to_owned(),
            level,
            ..proto::NodeUp::default()
        });
        node.propose(up, Writer::default(), deadline)
            .await
            .expect("the proposal commits");
        told(old.node, level).await;
        let proposed = node.propose(new_feature.clone(), Writer::default(), deadline);
        let refused = (level < LEVEL).then_some(ProposeError::OlderMember { node: old.node });
        assert_eq!(proposed.await.err(), refused, "level {level}");
    }
    node.shutdown().await;
}
