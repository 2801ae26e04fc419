//! Tests that packed histories can be read in every way, and that deleting a session frees its data and processes.

use std::path::{Path, PathBuf};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::engines::admin;
use super::garbage::blobs;
use super::transfer::{export, import};
use super::{delete, get, node_in, post, result_text, run};
use crate::support::{Node, program, run as run_program, wait_until};

/// Starts a node that collects garbage eagerly and has these keys in its `[history]` table.
pub async fn node_with(directory: &Path, history: &str) -> Node {
    let config = directory.with_extension("toml");
    let text = format!("verify-states = false\nheap-ttl-secs = 4\n[history]\n{history}");
    std::fs::write(&config, text).expect("write the configuration");
    node_in(directory, &["--config", config.to_str().expect("UTF-8")]).await
}

pub async fn kill(node: Node) {
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
}

pub async fn metric(node: &Node, name: &str) -> u64 {
    let text = node.get("/metrics").await.text().await.expect("text");
    let value = text.lines().find_map(|line| line.strip_prefix(name));
    value.expect("the metric").trim().parse().expect("a count")
}

pub async fn wait_until_packed(node: &Node, runs: u64) {
    wait_until("the runs to be packed", async || {
        metric(node, "mcp_v8_history_packed_runs_total").await >= runs
    })
    .await;
}

pub async fn log(node: &Node, session: &str) -> Vec<Value> {
    let (status, log) = get(node, &format!("/api/sessions/{session}/log")).await;
    assert_eq!(status, 200, "{log}");
    log["commits"].as_array().expect("a list").clone()
}

/// Returns the files of the history packs that contain `text`.
fn packs_with(directory: &Path, text: &str) -> Vec<PathBuf> {
    let names = blobs(directory).into_iter();
    let paths = names.map(|name| directory.join("blobs").join(&name[..2]).join(&name));
    let matches = |path: &PathBuf| {
        let bytes = std::fs::read(path).unwrap_or_default();
        bytes.starts_with(b"mcpv8hst") && String::from_utf8_lossy(&bytes).contains(text)
    };
    paths.filter(matches).collect()
}

#[tokio::test]
async fn packed_history_serves_every_reader() {
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("first");
    let node = node_with(&directory, "pack = false").await;
    let keyed = json!({"session": "s", "code": "++n", "idempotency_key": "k"});
    run(&node, "s", "var n = 1").await;
    let (_, second) = node.exec(keyed.clone()).await;
    // One run has its code in a blob of its own, and one its delta.
    run(&node, "s", &format!("++n // {}", "x".repeat(20_000))).await;
    run(
        &node,
        "s",
        "var big = Array.from({length: 50_000}, (_, i) => ({i})); ++n",
    )
    .await;
    run(&node, "s", "++n // confidential").await;
    let inline_log = log(&node, "s").await;
    let inline_file = export(&node, "s", "").await;
    kill(node).await;

    // A scan finds the existing runs. The backup then has no other copy of them than the packs.
    let node = node_with(&directory, "pack-after-secs = 1").await;
    wait_until_packed(&node, 5).await;
    let backup = root.path().join("backup").display().to_string();
    let restored = root.path().join("restored");
    for arguments in [
        &["backup", "save", &backup][..],
        &[
            "backup",
            "restore",
            &backup,
            restored.to_str().expect("UTF-8"),
        ],
    ] {
        let (code, _, errors) = admin(&directory, arguments).await;
        assert_eq!(code, Some(0), "{errors}");
    }
    let copy = node_with(&restored, "").await;
    assert_eq!(log(&copy, "s").await, inline_log);
    assert!(export(&copy, "s", "").await == inline_file);
    let (_, replayed) = copy.exec(keyed).await;
    for field in ["heap", "parent", "result"] {
        assert_eq!(replayed[field], second[field], "{replayed}");
    }
    assert_eq!(import(&copy, "imported", inline_file).await.0, 201);
    let (_, branch) = copy
        .exec(json!({"heap": second["heap"], "code": "n"}))
        .await;
    assert_eq!(branch["result"], 2, "{branch}");
    assert_eq!(
        post(&copy, "/api/sessions/s/reset", json!({"commit": 3}))
            .await
            .0,
        200
    );
    assert_eq!(result_text(&copy, "s", "n").await, "3");
    let migrate = ["session", "migrate", "s", "--force", "--url", &copy.url("")];
    let migrated = run_program(program().args(migrate)).await;
    assert!(
        migrated.out.contains("4 runs, 0 differences"),
        "{migrated:?}"
    );
    drop(copy);

    // A deleted session loses its processes, and its runs leave the pack that a fork still uses.
    let fork = json!({"name": "fork", "from": "s", "commit": 2});
    assert_eq!(post(&node, "/api/sessions", fork).await.0, 201);
    assert_eq!(get(&node, "/api/sessions/s/diff").await.0, 200);
    assert_eq!(result_text(&node, "s", "n").await, "5");
    assert!(metric(&node, "mcp_v8_session_warm_processes").await > 1);
    assert!(!packs_with(&directory, "confidential").is_empty());
    assert_eq!(delete(&node, "/api/sessions/s").await, 204);
    wait_until("the processes to end", async || {
        metric(&node, "mcp_v8_session_warm_processes").await == 0
    })
    .await;
    wait_until("the deleted runs to leave the disk", async || {
        admin(&directory, &["reclaim"]).await;
        packs_with(&directory, "confidential").is_empty()
    })
    .await;
    assert_eq!(log(&node, "fork").await, inline_log[3..]);
    assert_eq!(result_text(&node, "fork", "n").await, "2");
    kill(node).await;

    // A damaged pack is reported, and never yields another state.
    for pack in packs_with(&directory, "var n") {
        std::fs::write(pack, "mcpv8hst").expect("damage the pack");
    }
    let node = node_with(&directory, "").await;
    let (_, failed) = node.exec(json!({"session": "fork", "code": "n"})).await;
    assert!(failed.to_string().contains("heap_damaged"), "{failed}");
}
