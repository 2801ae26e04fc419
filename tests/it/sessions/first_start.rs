//! Binaries that capture their base image at first start, as cross builds do.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use super::exec_with_retries;
use crate::cluster::fleet::Fleet;
use crate::support::{program, run, wait_until};

const NO_BASE_IMAGE: &str = "MCPV8_TEST_NO_BASE_IMAGE";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_capture_survives_a_crash_and_is_adopted() {
    // The nodes have no home directory and thus no cache, so every start captures a new image.
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.environment.push((NO_BASE_IMAGE, "1".to_owned()));
    fleet.start_all().await;
    let increment = |session: &str, key: &str| json!({"session": session, "code": "globalThis.n = (globalThis.n ?? 0) + 1", "idempotency_key": key});
    exec_with_retries(&fleet, 0, &increment("s", "first")).await;
    fleet.kill(0);
    assert_eq!(
        exec_with_retries(&fleet, 1, &increment("s", "second")).await["result"],
        2
    );

    fleet.start(0).await;
    let (_, first) = fleet.get(1, "/api/sessions/s").await;
    for (node, session) in ["a", "b", "c"].into_iter().enumerate() {
        exec_with_retries(&fleet, node, &increment(session, "first")).await;
        let (_, created) = fleet.get(node, &format!("/api/sessions/{session}")).await;
        assert_eq!(created["engine"], first["engine"], "{created}");
    }
    wait_until("all nodes to report the engine", async || {
        let listed = fleet.admin_ok(&["-o", "json", "engines"]).await;
        let listed: Value = serde_json::from_str(&listed).expect("JSON");
        let engines = listed["engines"].as_array().expect("a list");
        engines
            .iter()
            .any(|it| it["id"] == first["engine"] && it["nodes"] == json!(["n1", "n2", "n3"]))
    })
    .await;
}

#[tokio::test]
async fn cached_capture_is_used_unless_damaged_or_exposed() {
    let caches = tempfile::tempdir().expect("a directory");
    let engine_id = async || {
        let mut command = program();
        command
            .env(NO_BASE_IMAGE, "1")
            .env("XDG_CACHE_HOME", caches.path());
        let ended = run(command.args(["engine", "--json"])).await;
        let report: Value =
            serde_json::from_str(&ended.out).unwrap_or_else(|_| panic!("{ended:?}"));
        report["id"].clone()
    };
    let first = engine_id().await;
    assert_eq!(engine_id().await, first);

    let directory = caches.path().join("mcp-v8/base-images");
    let mut files = fs::read_dir(&directory)
        .expect("the cache exists")
        .flatten();
    let file = files.next().expect("a cached image").path();
    let mut bytes = fs::read(&file).expect("readable");
    *bytes.last_mut().expect("an image") ^= 1;
    fs::write(&file, bytes).expect("writable");
    let second = engine_id().await;
    assert_ne!(second, first);
    assert_eq!(engine_id().await, second);

    fs::set_permissions(&directory, fs::Permissions::from_mode(0o777)).expect("our own directory");
    assert_ne!(engine_id().await, second);
}
