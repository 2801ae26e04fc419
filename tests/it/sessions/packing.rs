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
        stored_data::history_packs::decode(&bytes)
            .is_some_and(|pack| pack.commits.iter().any(|commit| commit.code.contains(text)))
    };
    paths.filter(matches).collect()
}

/// Returns the path and size of each blob that starts with `magic`.
fn blobs_of_kind(directory: &Path, magic: &[u8]) -> Vec<(PathBuf, usize)> {
    let matching = |name: String| {
        let path = directory.join("blobs").join(&name[..2]).join(&name);
        let bytes = std::fs::read(&path).ok()?;
        bytes.starts_with(magic).then_some((path, bytes.len()))
    };
    blobs(directory).into_iter().filter_map(matching).collect()
}

/// Code that retains `count` more objects.
pub fn add_rows(count: usize) -> String {
    format!(
        "(globalThis.rows ??= []).push(Array.from({{length: {count}}}, (_, i) => ({{i, pair: [i, i]}}))); rows.length"
    )
}

#[tokio::test]
async fn packs_replace_the_blobs_of_deltas_and_keep_heap_ids() {
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("data");
    let node = node_with(&directory, "pack = false").await;
    run(&node, "lost", &add_rows(10_000)).await;
    let [(lost, _)] = &blobs_of_kind(&directory, b"mcpv8dlt")[..] else {
        panic!("the delta should have its own blob");
    };
    // The second delta is too large for the sparse format.
    for count in [10_000, 60_000, 1, 10_000] {
        run(&node, "s", &add_rows(count)).await;
    }
    let unpacked_log = log(&node, "s").await;
    let unpacked_file = export(&node, "s", "").await;
    kill(node).await;
    let lost_delta = std::fs::read(lost).expect("read the blob");
    std::fs::remove_file(lost).expect("remove the blob");
    let total_bytes = |magic| -> usize {
        blobs_of_kind(&directory, magic)
            .iter()
            .map(|(_, bytes)| bytes)
            .sum()
    };
    let delta_bytes = total_bytes(b"mcpv8dlt");

    let node = node_with(&directory, "pack-after-secs = 1").await;
    wait_until_packed(&node, 5).await;
    wait_until("the deltas' blobs to leave the disk", async || {
        admin(&directory, &["reclaim"]).await;
        total_bytes(b"mcpv8dlt") == 0
    })
    .await;
    let pack_bytes = total_bytes(b"mcpv8hsz");
    assert!(
        (1..delta_bytes / 2).contains(&pack_bytes),
        "{pack_bytes} of {delta_bytes}"
    );
    kill(node).await;

    // The commit whose delta was unreadable still refers to that blob.
    std::fs::create_dir_all(lost.parent().expect("a parent")).expect("create the directory");
    std::fs::write(lost, lost_delta).expect("put the blob back");
    let node = node_with(&directory, "").await;
    assert_eq!(log(&node, "s").await, unpacked_log);
    assert!(export(&node, "s", "").await == unpacked_file);
    let count =
        "rows.flatMap(part => part.filter((row, i) => row.i == i && row.pair[1] == i)).length";
    assert_eq!(result_text(&node, "s", count).await, "80001");
    assert_eq!(result_text(&node, "lost", count).await, "10000");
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

#[tokio::test]
async fn histories_that_cannot_be_packed_hold_up_no_others() {
    const SESSIONS: u64 = 40;
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("node");
    let node = node_with(&directory, "pack-after-secs = 3600").await;
    for number in 0..SESSIONS {
        run(&node, &format!("s{number}"), &format!("var n = {number}")).await;
    }
    node.signal(Signal::TERM);
    node.wait_for_exit().await;

    // A dangling link in place of a directory makes a quarter of the packs fail, at every attempt.
    let paths = (0..64).map(|prefix| directory.join(format!("blobs/{prefix:02x}")));
    let obstacles: Vec<_> = paths.filter(|path| !path.exists()).collect();
    for path in &obstacles {
        std::os::unix::fs::symlink("nowhere", path).expect("create a link");
    }
    let node = node_with(&directory, "pack-after-secs = 1").await;
    wait_until_packed(&node, 17).await;
    for path in &obstacles {
        std::fs::remove_file(path).expect("remove the link");
    }
    wait_until_packed(&node, SESSIONS).await;
}
