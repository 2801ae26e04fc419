//! Tests of packs, the blobs that store file contents outside the heap for as long as a history refers to them.

use std::io::Read as _;
use std::path::Path;

use reqwest::{Method, StatusCode};
use rustix::process::Signal;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use stored_data::blobs::Pack;

use super::file_routes::{put, send, status_and_error_code};
use super::garbage::blobs;
use super::{delete, exec_with_retries, node_in, post, run};
use crate::cluster::fleet::Fleet;
use crate::support::{Node, wait_until};

/// Returns the path and decoded size of each pack on a node.
fn packs(directory: &Path) -> Vec<(std::path::PathBuf, usize)> {
    let pack = |name: String| {
        let path = directory.join("blobs").join(&name[..2]).join(name);
        // Read only the prefix, because tests poll this and the engine's blobs are large.
        let mut file = std::fs::File::open(&path).ok()?;
        let mut prefix = [0; 6];
        file.read_exact(&mut prefix)
            .ok()
            .filter(|()| &prefix == b"mcpv8p")?;
        let pack = Pack::of_blob(storage::BlobId([0; 32]), std::fs::read(&path).ok()?.into())?;
        Some((path, pack.contents_bytes()))
    };
    blobs(directory).into_iter().filter_map(pack).collect()
}

fn packed_bytes(directory: &Path) -> usize {
    packs(directory).iter().map(|(_, length)| length).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn packed_files_match_buffer_model() {
    let node = Node::start(&[]).await;
    for seed in 1..=crate::support::repetitions(10, 25) {
        let code = include_str!("file_packs.js");
        let (_, reply) = node
            .exec(json!({"code": code, "session": "s", "input": seed}))
            .await;
        let file = send(&node, Method::GET, "a", &[], "").await.bytes().await;
        let hash = format!(
            "{:x}",
            Sha256::digest(file.expect("a complete response body"))
        );
        assert_eq!(reply["result"], hash, "seed {seed}: {reply}");
    }
    let rest = "for (const name of 'abc') fs.rmSync(name); var { bfree, blocks } = fs.statfsSync('.'); blocks - bfree";
    assert_eq!(run(&node, "s", rest).await["result"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn files_can_exceed_memory_but_not_workspace_limit() {
    let node = Node::start(&["--workspace-mb", "100"]).await;
    let code = "const fs = require('fs'), part = Buffer.alloc(60_000);
        const numbered = (n) => (part.writeUInt32LE(n), part);
        const fd = fs.openSync('large', 'w+');
        let n = 0, full;
        try { for (;; n++) fs.writeFileSync(`${n}`, numbered(n)), fs.writeSync(fd, part) } catch (error) { full = error }
        for (let i = 0; i < n; i++) {
          fs.readSync(fd, part, 0, 4, i * part.length);
          if (part.readUInt32LE() !== i || (i % 9 === 0 && fs.readFileSync(`${i}`).readUInt32LE() !== i)) throw i;
        }
        [n, full.code, full.message.includes('--workspace-mb')]";
    let (_, reply) = node.exec(json!({"code": code, "memory_mb": 80})).await;
    assert_eq!(reply["result"], json!([873, "ENOSPC", true]), "{reply}");
}

#[tokio::test(flavor = "multi_thread")]
async fn stores_only_changed_chunks_while_referenced() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let node = node_in(path, &["--heap-ttl-secs", "2", "--blob-check-secs", "1"]).await;
    assert_eq!(
        put(&node, "a", vec![7; 1_000_000]).await,
        StatusCode::CREATED
    );
    run(
        &node,
        "s",
        "const fs = require('fs'); fs.copyFileSync('a', 'b');
         fs.writeFileSync('scratch', Buffer.alloc(20e6, 'not for long')); fs.rmSync('scratch')",
    )
    .await;
    let killed = "fs.writeFileSync('a', Buffer.alloc(20e6, 'never')); for (;;);";
    node.exec(json!({"code": killed, "session": "s", "timeout_ms": 1000}))
        .await;
    assert_eq!(packed_bytes(path), 1_000_000);
    run(
        &node,
        "s",
        "fs.writeSync(fs.openSync('b', 'r+'), 'x', 500_000)",
    )
    .await;
    assert_eq!(packed_bytes(path), 1_000_000 + 65_536);

    let fork = json!({"name": "fork", "from": "s", "commit": 2});
    assert_eq!(post(&node, "/api/sessions", fork).await.0, 201);
    assert_eq!(delete(&node, "/api/sessions/s").await, 204);
    wait_until("the changed chunk to be collected", async || {
        packed_bytes(path) == 1_000_000
    })
    .await;
    assert_eq!(
        run(&node, "fork", "fs.readFileSync('b')[500_000]").await["result"],
        7
    );
    assert_eq!(delete(&node, "/api/sessions/fork").await, 204);
    wait_until("the file's packs to be collected", async || {
        packed_bytes(path) == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_pack_returns_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    put(&node, "a", "right").await;
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    std::fs::write(&packs(directory.path())[0].0, "mcpv8pakwrong").expect("a file");
    let node = node_in(directory.path(), &[]).await;
    let read = "try { require('fs').readFileSync('a', 'utf8') } catch (error) { error.code }";
    assert_eq!(run(&node, "s", read).await["result"], "EIO");
    let reply = send(&node, Method::GET, "a", &[], "").await;
    assert_eq!(
        status_and_error_code(reply).await,
        (503, "unavailable".into())
    );
    put(&node, "a", "right").await;
    assert_eq!(run(&node, "s", read).await["result"], "right");
}

/// A `fetch` response can arrive while the worker is blocked on a file read.
#[tokio::test(flavor = "multi_thread")]
async fn fetch_completes_during_blocking_reads() {
    let node = Node::start(&["--allow-net", "127.0.0.1"]).await;
    let code = "const reply = fetch(input); await new Promise(setImmediate);
        for (let i = 0; i < 500; i++) require('fs').readFileSync('a');
        (await reply).status";
    let files = json!({"a": "x".repeat(70_000)});
    let (_, reply) = node
        .exec(json!({"code": code, "files": files, "input": node.url("/livez")}))
        .await;
    assert_eq!(reply["result"], 200, "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packs_survive_node_loss() {
    let mut fleet = Fleet::start_three_nodes().await;
    let code = "require('fs').writeFileSync('a', Buffer.alloc(5e6, 'seven b'))";
    exec_with_retries(&fleet, 0, &json!({"code": code, "session": "s"})).await;
    fleet.kill(0);
    let code = "require('fs').readFileSync('a').equals(Buffer.alloc(5e6, 'seven b'))";
    let reply = exec_with_retries(&fleet, 1, &json!({"code": code, "session": "s"})).await;
    assert_eq!(reply["result"], true, "{reply}");
}
