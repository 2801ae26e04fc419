//! `admin unsafe-recover`: two of three nodes are permanently lost, and the third node's data becomes a new cluster.

use serde_json::{Value, json};

use super::fleet::Fleet;
use crate::sessions::exec_with_retries;
use crate::support::{ProcessOutput, program, run, wait_until};

const CONFIRMATION_FLAG: &str = "--i-know-that-the-majority-is-lost";
/// Code whose delta is large enough to be stored as a blob.
const LARGE: &str = "var big = Array.from({length: 30_000}, (_, i) => 'x' + i * 7919); big.length";

async fn recover(arguments: &[&str]) -> ProcessOutput {
    let mut command = program();
    command.args(["admin", "-o", "json", "unsafe-recover"]);
    run(command.args(arguments)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_without_the_log_warns() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    fleet.start(0).await;
    assert_eq!(fleet.put(0, "tag", json!(1)).await.status(), 200);
    assert!(fleet.stop(0).await.success());
    let old = fleet.members[0].directory.clone();
    std::fs::remove_dir_all(old.join("raft")).expect("the node has a log");
    fleet.launch(0);
    assert!(!fleet.wait_for_exit(0).await.success());
    assert!(fleet.members[0].log().contains("unsafe-recover"));

    let new = fleet.path("recovered");
    let recovered = recover(&[&old.display().to_string(), &new, CONFIRMATION_FLAG]).await;
    assert_eq!(recovered.code, Some(0), "{recovered:?}");
    assert!(recovered.err.contains("has no log"), "{recovered:?}");
    fleet.members[0].directory = new.into();
    fleet.start(0).await;
    assert_eq!(fleet.get(0, "/api/tags/tag").await.1["value"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovers_new_cluster_from_one_surviving_node() {
    let mut fleet = Fleet::start_three_nodes().await;
    let run_in = async |fleet: &Fleet, code: &str| -> Value {
        let body = json!({"code": code, "session": "s"});
        exec_with_retries(fleet, 0, &body).await["result"].clone()
    };
    assert_eq!(run_in(&fleet, "globalThis.n = 1").await, 1);
    assert_eq!(run_in(&fleet, LARGE).await, 30_000);
    for number in 0..20 {
        let name = format!("tag-{number}");
        wait_until("a tag to be acknowledged", async || {
            fleet.put(number % 3, &name, json!(number)).await.status() == 200
        })
        .await;
    }
    fleet.assert_same_state().await;
    // Blobs need not be on every node, but the node that ran the session has a copy.
    let (_, session) = fleet.get(0, "/api/sessions/s").await;
    let owner = fleet.members.iter().find(|it| session["node"] == it.name);
    let left = owner.expect("a member").directory.clone();
    let left = left.to_str().expect("text");
    let new = tempfile::tempdir().expect("a directory");
    let new = new.path().join("n1");
    let new = new.to_str().expect("text");
    // Recovery is rejected while a node uses the directory, and without the confirmation flag.
    let busy = recover(&[left, new, CONFIRMATION_FLAG]).await;
    assert_eq!(busy.code, Some(1), "{busy:?}");
    assert!(busy.err.contains("another process"), "{}", busy.err);
    for index in 0..3 {
        fleet.kill(index);
    }
    let asked = recover(&[left, new]).await;
    assert_eq!(asked.code, Some(1), "{asked:?}");
    assert!(asked.err.contains(CONFIRMATION_FLAG), "{}", asked.err);
    let empty = recover(&[new, left, CONFIRMATION_FLAG]).await;
    assert_eq!(empty.code, Some(1), "{empty:?}");

    // A recently replaced node has no blobs. Recovery keeps what needs no blobs and lists the sessions that are lost.
    let poor = fleet.members.iter().find(|it| session["node"] != it.name);
    let poor = poor.expect("another node exists");
    std::fs::remove_dir_all(poor.directory.join("blobs")).expect("the directory can be removed");
    let tried = format!("{new}-tried");
    let old = poor.directory.to_str().expect("text");
    let told = recover(&[old, &tried, CONFIRMATION_FLAG]).await;
    assert_eq!(told.code, Some(1), "{told:?}");
    let told: Value = serde_json::from_str(&told.out).expect("JSON");
    assert_eq!(told["lost_sessions"], json!(["s"]), "{told}");
    assert_eq!(told["name"], poor.name.as_str(), "{told}");

    let told = recover(&[left, new, "--node-id", "n1", CONFIRMATION_FLAG]).await;
    assert_eq!(told.code, Some(0), "{told:?}");
    let told: Value = serde_json::from_str(&told.out).expect("JSON");
    assert_ne!(told["cluster_id"], told["old_cluster_id"]);
    // A second recovery into the same directory fails.
    assert_eq!(recover(&[left, new, CONFIRMATION_FLAG]).await.code, Some(1));

    let mut after = Fleet::new();
    after.add("n1", &[]);
    after.members[0].directory = new.into();
    after.start(0).await;
    for number in 0..20 {
        let (_, tag) = after.get(0, &format!("/api/tags/tag-{number}")).await;
        assert_eq!(tag["value"], number, "{tag}");
    }
    assert_eq!(run_in(&after, "++n").await, 2);
    let length = json!({"code": "big.length", "session": "s"});
    assert_eq!(
        exec_with_retries(&after, 0, &length).await["result"],
        30_000
    );
    // Other nodes can join the recovered cluster.
    let endpoint = after.members[0].endpoint();
    let joined = after.add("n2", &["--join", &endpoint]);
    after.start(joined).await;
    wait_until("two voters", async || after.status().await["voters"] == 2).await;
    after.assert_same_state().await;
}
