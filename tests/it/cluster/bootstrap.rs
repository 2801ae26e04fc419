//! Forming and growing a cluster, and rejecting foreign data, wrong secrets and invalid settings.

use std::time::Duration;

use serde_json::json;

use super::fleet::Fleet;
use crate::support::{program, reserve_port, run, wait_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn majority_forms_cluster_and_third_node_joins_later() {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.launch(0);
    let missing = fleet.members[1].endpoint();
    // A single node waits, and its status names the missing peer.
    wait_until("the node to wait for its peers", async || {
        let ended = fleet.admin(&["-o", "json", "status"]).await;
        ended.out.contains("\"waiting\"") && ended.out.contains(&missing)
    })
    .await;
    assert!(!fleet.is_ready(0).await);
    fleet.launch(1);
    fleet.ready(0).await;
    fleet.ready(1).await;
    assert_eq!(fleet.put(1, "early", json!(1)).await.status(), 200);
    fleet.start(2).await;
    let (status, tag) = fleet.get(2, "/api/tags/early").await;
    assert_eq!((status.as_u16(), &tag["value"]), (200, &json!(1)));
    fleet.assert_same_state().await;
}

/// A single node is a voter, and grows into a three-node cluster without a migration.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_grows_to_three() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    fleet.start(0).await;
    assert_eq!(fleet.put(0, "before", json!([1])).await.status(), 200);
    // A sole voter needs no acknowledgements from peers, so quorum silence cannot make it unready.
    let status = fleet.status().await;
    assert!(status["nodes"][0]["quorum_silent_ms"].is_null(), "{status}");
    assert_eq!(status["problems"], json!([]));
    let first = fleet.members[0].endpoint();
    let second = fleet.add("n2", &["--join", &first]);
    fleet.start(second).await;
    let third = fleet.add("n3", &["--standby"]);
    fleet.launch(third);
    let address = fleet.members[third].endpoint();
    wait_until("the standby node to be added", async || {
        fleet.admin(&["members", "add", &address]).await.code == Some(0)
    })
    .await;
    fleet.admin_ok(&["members", "wait", "n2"]).await;
    fleet.ready(third).await;
    let (status, tag) = fleet.get(third, "/api/tags/before").await;
    assert_eq!((status.as_u16(), &tag["value"]), (200, &json!([1])));
    // With three voters, the cluster survives the loss of its leader.
    let leader = fleet.leader().await;
    fleet.kill(leader);
    let rest = (0..3)
        .find(|index| *index != leader)
        .expect("another node exists");
    wait_until("the remaining nodes to accept writes", async || {
        fleet.put(rest, "after", json!(1)).await.status() == 200
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_exits_on_directory_of_another_cluster() {
    let mut fleet = Fleet::start_three_nodes().await;
    let mut other = Fleet::start_three_nodes().await;
    fleet.kill(2);
    other.kill(2);
    let (own, foreign) = (&fleet.members[2].directory, &other.members[2].directory);
    let aside = own.with_extension("aside");
    std::fs::rename(own, &aside).expect("the directory can be renamed");
    std::fs::rename(foreign, own).expect("the directory can be renamed");
    fleet.launch(2);
    let status = fleet.wait_for_exit(2).await;
    assert!(!status.success());
    let log = fleet.members[2].log();
    assert!(log.contains("belongs to cluster"), "{log}");
    // The node rejoins once it has its own directory back.
    std::fs::remove_dir_all(&fleet.members[2].directory).expect("the directory can be removed");
    std::fs::rename(&aside, &fleet.members[2].directory).expect("the directory can be renamed");
    fleet.start(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_waits_when_join_target_is_unreachable() {
    let mut fleet = Fleet::new();
    let nobody = format!("127.0.0.1:{}", reserve_port());
    fleet.add("n1", &["--join", &nobody]);
    fleet.launch(0);
    wait_until("the node to report that it is waiting", async || {
        let ended = fleet.admin(&["-o", "json", "status"]).await;
        ended.out.contains("\"waiting\"")
    })
    .await;
    let health = fleet.get(0, "/health").await;
    assert_eq!(
        (health.0.as_u16(), &health.1["status"]),
        (503, &json!("starting"))
    );
    let refused = fleet.put(0, "x", json!(1)).await;
    assert_eq!(refused.status(), 503);
    let body = json!({"code": "1"});
    let exec = fleet
        .client
        .post(fleet.members[0].url("/api/exec"))
        .json(&body)
        .send()
        .await;
    assert_eq!(exec.expect("a response").status(), 503);
}

/// The cluster port rejects callers that do not present the cluster secret.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_port_requires_secret() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--cluster-secret", "correct horse battery staple"]);
    fleet.start(0).await;
    let ask = async |secret: &[&str]| {
        let mut command = program();
        let endpoint = fleet.members[0].endpoint();
        command.args(["admin", "--timeout-secs", "5", "--endpoints", &endpoint]);
        run(command.args(secret).arg("members")).await
    };
    assert_eq!(
        ask(&["--cluster-secret", "correct horse battery staple"])
            .await
            .code,
        Some(0)
    );
    for wrong in [&["--cluster-secret", "incorrect horse battery"][..], &[]] {
        let refused = ask(wrong).await;
        assert_eq!(refused.code, Some(1), "{} {}", refused.out, refused.err);
        assert!(refused.err.contains("secret"), "{}", refused.err);
    }
    // The socket in the node's data directory requires no secret.
    let mut command = program();
    command.args(["admin", "--timeout-secs", "5", "--directory-path"]);
    let local = run(command.arg(&fleet.members[0].directory).arg("members")).await;
    assert_eq!(local.code, Some(0), "{}", local.err);
}

#[tokio::test]
async fn rejects_invalid_cluster_flags_at_startup() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("data");
    for (flags, told) in [
        (
            vec!["--cluster-addr", "0.0.0.0:0", "--advertise-addr", "h:1"],
            "--cluster-secret",
        ),
        (
            vec![
                "--node-id",
                "a",
                "--peers",
                "a=h:1",
                "--compute",
                "--cluster-addr",
                "127.0.0.1:0",
            ],
            "a compute node never votes",
        ),
        (vec!["--node-id", "a", "--join", "h:1"], "--cluster-addr"),
    ] {
        let mut command = program();
        command.args(["--http-port", "0", "--directory-path"]);
        command.arg(&path).args(&flags);
        let ended = tokio::time::timeout(Duration::from_secs(30), run(&mut command)).await;
        let ended = ended.expect("the process exits");
        assert_ne!(ended.code, Some(0));
        assert!(ended.err.contains(told), "{flags:?}: {}", ended.err);
        assert!(
            !path.exists(),
            "a rejected start must not create the data directory"
        );
    }
}
