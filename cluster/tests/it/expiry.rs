//! Tests that a node deletes every idle session, however many are exempt.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use base::names::Writer;
use cluster::node::{Cluster, Options};
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{ClaimSession, CreateSession, PutEngine};
use cluster::state::{PAGE_ROWS_MAX, Table};
use futures::{StreamExt as _, stream};

use crate::node::start_with;

const TIMEOUT: Duration = Duration::from_secs(60);
const ENGINE: [u8; 32] = [1; 32];

fn session_id(number: usize) -> Vec<u8> {
    (number as u128).to_be_bytes().to_vec()
}

async fn propose(node: &Cluster, kind: Kind) {
    let committed = node.propose(kind, Writer::default(), Instant::now() + TIMEOUT);
    let outcome = committed.await.expect("the node commits").reply.outcome;
    assert!(!matches!(outcome, Some(Outcome::Refused(_))), "{outcome:?}");
}

async fn wait_until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    let mut tick = tokio::time::interval(Duration::from_millis(10));
    while !condition().await {
        assert!(Instant::now() < deadline, "TIMEOUT waiting for {what}");
        tick.tick().await;
    }
}

async fn start(options: Options) -> Cluster {
    let node = start_with(options).await;
    node.member(Instant::now() + TIMEOUT)
        .await
        .expect("the node becomes a member");
    wait_until("the node to be alive", async || node.holds_lease()).await;
    let engine = PutEngine {
        id: ENGINE.to_vec(),
        v8_version: "15.2".to_owned(),
        cpu_baseline: "x86-64-v2".to_owned(),
        ..PutEngine::default()
    };
    propose(&node, Kind::PutEngine(engine)).await;
    node
}

async fn create_sessions(node: &Cluster, numbers: Range<usize>, idle_secs: u64, is_claimed: bool) {
    let create = async |number| {
        let session = CreateSession {
            session_id: session_id(number),
            name: format!("s{number}"),
            engine_id: ENGINE.to_vec(),
            idle_secs,
            ..CreateSession::default()
        };
        propose(node, Kind::CreateSession(session.clone())).await;
        if is_claimed {
            let claim = ClaimSession {
                name: session.name,
                node: node.node().expect("the node is a member"),
                incarnation: node.incarnation(),
                engine_id: session.engine_id,
                session_id: session.session_id,
                ..ClaimSession::default()
            };
            propose(node, Kind::ClaimSession(claim)).await;
        }
    };
    stream::iter(numbers).for_each_concurrent(64, create).await;
}

fn session_count(node: &Cluster) -> usize {
    node.state().counts()[&Table::Sessions.number()] as usize
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_in_use_hide_no_overdue_ones() {
    const EXEMPT: usize = 2 * PAGE_ROWS_MAX;
    let directory = tempfile::tempdir().unwrap();
    let node = start(Options::single(directory.path().to_owned())).await;
    node.set_sessions_in_use(|| (0..EXEMPT).map(session_id).collect());
    create_sessions(&node, 0..EXEMPT, 3, true).await;
    // These are overdue only when all the others are.
    create_sessions(&node, EXEMPT..EXEMPT + 100, 3, false).await;
    wait_until("the expiry", async || session_count(&node) <= EXEMPT).await;
    for number in EXEMPT..EXEMPT + 100 {
        let session = node.state().session(&session_id(number)).await;
        assert_eq!(session.unwrap(), None);
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_scan_is_no_outage() {
    const SESSIONS: usize = 2 * PAGE_ROWS_MAX;
    let directory = tempfile::tempdir().unwrap();
    let options = Options::single(directory.path().to_owned());
    let node = start(options.clone()).await;
    create_sessions(&node, 0..SESSIONS, 0, false).await;
    node.shutdown().await;
    drop(node);

    let node = start(Options {
        session_idle: Some(Duration::from_millis(1)),
        ..options
    })
    .await;
    // The leader records in this setting that the cluster is available.
    let mut checks = BTreeSet::new();
    wait_until("the expiry", async || {
        let has_begun = session_count(&node) < SESSIONS;
        let setting = node.state().setting("downtime").await.unwrap();
        let has_ended = session_count(&node) == 0;
        if has_begun && !has_ended {
            checks.extend(setting.map(|setting| setting.value));
        }
        has_ended
    })
    .await;
    assert!(checks.len() > 1, "{checks:?}");
    node.shutdown().await;
}
