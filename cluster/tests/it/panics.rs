//! Tests what a panic in a background loop does to a cluster of in-process nodes.

use std::time::{Duration, Instant};

use base::names::Writer;
use cluster::node::{Cluster, Options, Phase};
use cluster::proto::PutTag;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use tonic::service::Routes;

const TIMEOUT: Duration = Duration::from_secs(30);

pub async fn wait_until(subject: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    let mut tick = tokio::time::interval(Duration::from_millis(20));
    while !holds() {
        assert!(Instant::now() < deadline, "timed out waiting for {subject}");
        tick.tick().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_a_loop_fails_the_node_and_the_others_take_over() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes: Vec<Cluster> = Vec::new();
    for name in ["n1", "n2", "n3"] {
        let founder = nodes.first().and_then(Cluster::local_address);
        let options = Options {
            name: Some(name.parse().unwrap()),
            listen: Some(([127, 0, 0, 1], 0).into()),
            join: Vec::from_iter(founder.map(|address| address.to_string())),
            disk_free_min: 0,
            ..Options::single(directory.path().join(name))
        };
        let node = Cluster::start(options).await.unwrap();
        node.serve(Routes::default());
        nodes.push(node);
    }
    let is_settled = |node: &Cluster| {
        let status = node.status();
        let voters = status.members.iter().filter(|member| member.voter);
        voters.count() == 3 && !status.joint && node.holds_lease()
    };
    wait_until("three voters", || nodes.iter().all(is_settled)).await;
    wait_until("a leader", || nodes.iter().any(Cluster::leads)).await;

    let leader = nodes.remove(nodes.iter().position(Cluster::leads).unwrap_or_default());
    // The loop that reports to the leader calls this.
    leader.set_sessions_in_use(|| panic!("a bug"));
    let phase = leader.phase();
    wait_until("the failure", || {
        matches!(*phase.borrow(), Phase::Failed(_))
    })
    .await;
    let Phase::Failed(failure) = phase.borrow().clone() else {
        unreachable!("a failure is final");
    };
    let expected = "the background job \"liveness reports\" panicked: a bug";
    assert!(failure.to_string().contains(expected), "{failure}");

    // The server does this with a node that has failed.
    leader.shutdown().await;
    let put = Kind::PutTag(PutTag {
        name: "after".to_owned(),
        value: b"1".to_vec(),
        ..PutTag::default()
    });
    let written = nodes[0].propose(put, Writer::default(), Instant::now() + TIMEOUT);
    let outcome = written.await.unwrap().reply.outcome;
    assert!(!matches!(outcome, Some(Outcome::Refused(_))), "{outcome:?}");
    for node in nodes {
        assert!(matches!(*node.phase().borrow(), Phase::Member { .. }));
        node.shutdown().await;
    }
}
