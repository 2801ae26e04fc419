//! Tests that deleted data leaves the log, the history packs and the bucket, and that other data stays.

use std::path::{Path, PathBuf};

use serde_json::json;
use stored_data::blobs::{Pack, PackEncoding};

use super::bucket::{node, s3};
use super::engines::admin;
use super::packing::{kill, wait_until_packed};
use super::{node_in, post, result_text, run};
use crate::cluster::blob_fixtures::blob_path;
use crate::support::s3_server::BUCKET;
use crate::support::{Node, wait_until};

const CANARY: &str = "a value that must disappear";

/// Lists the files under `path` that contain the canary.
fn files_with_canary(path: &Path) -> Vec<PathBuf> {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries
            .flatten()
            .flat_map(|entry| files_with_canary(&entry.path()))
            .collect();
    }
    // The node may delete a file at any time.
    let bytes = std::fs::read(path).unwrap_or_default();
    // Most of the log and of the reserve is zeros, which a debug build would search slowly.
    let blocks: Vec<_> = bytes
        .chunks(4096)
        .filter(|block| **block != [0; 4096])
        .collect();
    Vec::from_iter(
        memchr::memmem::find(&blocks.concat(), CANARY.as_bytes()).map(|_| path.to_owned()),
    )
}

#[track_caller]
fn assert_clean(path: &Path) {
    assert_eq!(files_with_canary(path), Vec::<PathBuf>::new());
}

async fn admin_ok(directory: &Path, arguments: &[&str]) {
    let (code, output, errors) = admin(directory, arguments).await;
    assert_eq!(code, Some(0), "{arguments:?}: {output} {errors}");
}

async fn upload(node: &Node, session: &str, name: &str, contents: &str) {
    let url = node.url(&format!("/api/sessions/{session}/files/{name}"));
    let reply = reqwest::Client::new()
        .put(url)
        .body(contents.to_owned())
        .send()
        .await
        .expect("a response");
    assert!(reply.status().is_success(), "{:?}", reply.text().await);
}

#[tokio::test]
async fn reclaim_and_purge_delete_the_active_log_file() {
    let directory = tempfile::tempdir().expect("a directory");
    let directory = directory.path();
    let node = node_in(directory, &[]).await;
    // If the node writes between a snapshot and its purge, the file remains until the next purge.
    for commands in [
        &["reclaim"][..],
        &["snapshot", "purge", "snapshot", "purge"],
    ] {
        let request = reqwest::Client::new().put(node.url("/api/tags/t"));
        let reply = request.json(&json!({"value": CANARY})).send().await;
        assert_eq!(reply.expect("a response").status(), 200);
        assert_eq!(files_with_canary(&directory.join("raft")).len(), 1);
        for command in commands {
            admin_ok(directory, &[command]).await;
        }
        assert_clean(&directory.join("raft"));
    }
    kill(node).await;
    let node = node_in(directory, &[]).await;
    assert_eq!(super::get(&node, "/api/tags/t").await.1["value"], CANARY);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erasure_resumes_and_spares_a_fork_and_a_concurrent_upload() {
    let (objects, server) = s3().await;
    let bucket = objects.path().join(BUCKET);
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("first");
    let config = root.path().join("config.toml");
    let text = "verify-states = false\ns3-durability = 'commit'\n[history]\npack-after-secs = 1";
    std::fs::write(&config, text).expect("write the configuration");
    let flags = ["--config", config.to_str().expect("UTF-8")];
    let first = node(&server, &directory, &flags).await;

    // The fork's run shares a history pack with an erased one.
    run(&first, "erased", "var n = 1").await;
    let (status, fork) = post(
        &first,
        "/api/sessions",
        json!({"name": "fork", "from": "erased"}),
    )
    .await;
    assert_eq!(status, 201, "{fork}");
    run(&first, "erased", &format!("++n // {CANARY}")).await;
    wait_until_packed(&first, 2).await;
    let common = "common".repeat(100_000);
    let common_id: &str = Pack::new(common.as_bytes(), PackEncoding::Compressed)
        .id()
        .to_string()
        .leak();
    upload(&first, "erased", "common", &common).await;
    upload(&first, "erased", "private", &CANARY.repeat(20_000)).await;
    let earlier_cluster = bucket.join("archive/0123456789abcdef0123456789abcdef");
    std::fs::create_dir_all(&earlier_cluster).expect("create a folder");
    std::fs::write(earlier_cluster.join("state-00000000000000000007"), CANARY)
        .expect("write an object");
    assert!(files_with_canary(&bucket.join("blobs")).len() >= 2);

    // No blob leaves the bucket before the new snapshot is there.
    server.forbid(Some("/state-"));
    admin_ok(
        &directory,
        &["erase", "session", "erased", "--yes", "--no-wait"],
    )
    .await;
    wait_until("a refused snapshot", async || server.faulted_requests() > 0).await;
    kill(first).await;
    assert!(blob_path(&bucket, common_id).exists());

    let first = node(&server, &directory, &flags).await;
    server.hold(Some(common_id));
    server.forbid(None);
    wait_until("the deletion of the common blob", async || {
        server.held_requests() > 0
    })
    .await;
    // Without the hold, this upload would reach the bucket at the same time as the deletion.
    let release = async {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        assert_eq!(server.held_requests(), 1);
        server.hold(None);
    };
    tokio::join!(upload(&first, "fork", "common", &common), release);
    admin_ok(&directory, &["erase", "wait"]).await;
    kill(first).await;
    assert_clean(&directory);
    assert_clean(&bucket);

    let restored = node(&server, &root.path().join("second"), &flags).await;
    let code = "n + (await import('node:fs')).readFileSync('common').length";
    assert_eq!(result_text(&restored, "fork", code).await, "600001");
    upload(&restored, "fork", "later", &"later".repeat(100_000)).await;
}
