//! Moving to a bucket, restoring over one, and losing its objects or the way to it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde_json::json;

use super::bucket::{node, s3};
use super::engines::admin;
use super::packing::{add_rows, kill, metric, wait_until_packed};
use super::{node_in, result_text, run};
use crate::cluster::fleet::Fleet;
use crate::support::s3_server::BUCKET;
use crate::support::wait_until;

const COMMIT: [&str; 2] = ["--s3-durability", "commit"];
const INCREMENT: &str = "globalThis.n = (globalThis.n ?? 0) + 1";
const WRITE_FILE: &str = "import fs from 'node:fs'; fs.writeFileSync('data', Buffer.alloc(3e5, 7))";
const READ_FILE: &str = "fs.readFileSync('data')[9]";

/// The files two levels below a directory whose names start with `prefix`, in order.
fn files(directory: &Path, prefix: &str) -> Vec<PathBuf> {
    let folders = fs::read_dir(directory).expect("a directory").flatten();
    let entries =
        folders.flat_map(|folder| fs::read_dir(folder.path()).expect("a folder").flatten());
    let mut paths: Vec<_> = entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
        .map(|entry| entry.path())
        .collect();
    paths.sort();
    paths
}

async fn admin_ok(directory: &Path, arguments: &[&str]) -> String {
    let (code, output, errors) = admin(directory, arguments).await;
    assert_eq!(code, Some(0), "{output}{errors}");
    errors
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_repairs_its_archive() {
    let (objects, server) = s3().await;
    let archive = objects.path().join(BUCKET).join("archive");
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("first");
    let first = node(&server, &directory, &COMMIT).await;
    for (repairs, (prefix, is_deleted)) in (0..).zip([
        ("log-", true),
        ("log-", false),
        ("state-", false),
        ("state-", true),
    ]) {
        run(&first, "s", INCREMENT).await;
        let object = files(&archive, prefix).pop().expect("an object");
        let mut bytes = fs::read(&object).expect("readable");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        if is_deleted {
            fs::remove_file(object)
        } else {
            fs::write(object, bytes)
        }
        .expect("damaged");
        admin_ok(&directory, &["blobs", "check"]).await;
        assert!(metric(&first, "mcp_v8_archive_repairs_total").await > repairs);
    }
    run(&first, "s", INCREMENT).await;
    kill(first).await;
    let second = node(&server, &root.path().join("second"), &COMMIT).await;
    assert_eq!(result_text(&second, "s", "n").await, "5");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_packed_delta_stays_in_the_bucket_until_its_pack_is_archived() {
    let (objects, server) = s3().await;
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("first");
    let first = node(&server, &directory, &COMMIT).await;
    run(&first, "s", &add_rows(10_000)).await;
    kill(first).await;
    let delta = files(&objects.path().join(BUCKET).join("blobs"), "")
        .into_iter()
        .find(|path| fs::read(path).is_ok_and(|bytes| bytes.starts_with(b"mcpv8dlt")))
        .expect("the delta has its own object");
    fs::File::open(&delta)
        .and_then(|file| file.set_modified(SystemTime::UNIX_EPOCH))
        .expect("backdated");

    server.forbid(Some("archive/"));
    let config = root.path().join("eager.toml");
    fs::write(&config, "[history]\npack-after-secs = 1").expect("written");
    let flags = [
        "--s3-durability=period",
        "--config",
        config.to_str().expect("UTF-8"),
    ];
    let stalled = node(&server, &directory, &flags).await;
    wait_until_packed(&stalled, 1).await;
    admin_ok(&directory, &["reclaim"]).await;
    // The check sweeps the bucket, and then fails to verify the archive.
    let (code, _, errors) = admin(&directory, &["--timeout-secs=6", "blobs", "check"]).await;
    assert_ne!(code, Some(0), "{errors}");
    assert!(delta.exists(), "the archived commit refers to this object");

    server.forbid(None);
    wait_until("the delta to leave the bucket", async || {
        admin(&directory, &["reclaim"]).await;
        admin(&directory, &["blobs", "check"]).await;
        !delta.exists()
    })
    .await;
    kill(stalled).await;
    let restored = node(&server, &root.path().join("second"), &[]).await;
    assert_eq!(result_text(&restored, "s", "rows[0].length").await, "10000");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moves_to_a_bucket_and_restores_a_backup_over_it() {
    let (objects, server) = s3().await;
    let root = tempfile::tempdir().expect("a directory");
    let [directory, cache, backup, restored] =
        ["data", "cache", "backup", "restored"].map(|name| root.path().join(name));
    let text = |path: &Path| path.display().to_string();
    let local = node_in(&directory, &[]).await;
    run(&local, "s", WRITE_FILE).await;
    kill(local).await;

    let moved = node(&server, &directory, &["--cache-dir", &text(&cache)]).await;
    assert_eq!(result_text(&moved, "s", READ_FILE).await, "7");
    admin_ok(&directory, &["blobs", "check"]).await;
    let bucket = objects.path().join(BUCKET);
    for blob in files(&directory.join("blobs"), "")
        .iter()
        .filter(|blob| !text(blob).contains("unfinished"))
    {
        wait_until("an upload", async || {
            bucket
                .join(blob.strip_prefix(&directory).expect("inside"))
                .exists()
        })
        .await;
    }
    admin_ok(&directory, &["backup", "save", &text(&backup)]).await;

    // Only the engine's blobs are this large. The node has them in its own binary.
    for blob in [cache, directory.join("blobs"), bucket.join("blobs")]
        .iter()
        .flat_map(|store| files(store, ""))
    {
        if blob.metadata().expect("a file").len() > 4 << 20 {
            fs::remove_file(blob).expect("deleted");
        }
    }
    admin_ok(
        &directory,
        &["backup", "save", &text(&backup.with_extension("2"))],
    )
    .await;
    run(&moved, "s", "fs.rmSync('data')").await;
    kill(moved).await;

    let advice = admin_ok(
        &restored,
        &["backup", "restore", &text(&backup), &text(&restored)],
    )
    .await;
    assert!(
        advice.contains("revoked") && advice.contains("--s3-prefix"),
        "{advice}"
    );
    let mistaken = node(&server, &restored, &[]).await;
    wait_until("the remedy", async || {
        admin(&restored, &["status"])
            .await
            .1
            .to_string()
            .contains("its own --s3-prefix")
    })
    .await;
    kill(mistaken).await;
    let flags = [&COMMIT[..], &["--s3-prefix", "second"]].concat();
    let rolled_back = node(&server, &restored, &flags).await;
    admin_ok(&restored, &["blobs", "check"]).await;
    run(&rolled_back, "s", "1").await;
    kill(rolled_back).await;
    let recovered = node(&server, &root.path().join("recovered"), &flags).await;
    assert_eq!(result_text(&recovered, "s", READ_FILE).await, "7");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_alone_lacks_the_bucket_gives_up_its_work() {
    let (_objects, first) = s3().await;
    let second = first.another_endpoint().await;
    let third = first.another_endpoint().await;
    let servers = [first, second, third];
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.add_flags(
        &[
            &COMMIT[..],
            &["--s3-bucket", BUCKET, "--s3-claim-secs", "1"],
        ]
        .concat(),
    );
    for (member, server) in fleet.members.iter_mut().zip(&servers) {
        member.environment.extend(server.environment());
    }
    fleet.start_all().await;
    let leader = fleet.leader().await;
    let url = fleet.members[leader].url("/api/exec");
    let increment = async |key: &str| {
        let body = json!({"session": "s", "code": INCREMENT, "idempotency_key": key});
        let response = fleet
            .client
            .post(&url)
            .json(&body)
            .send()
            .await
            .expect("a response");
        response.json::<serde_json::Value>().await.expect("JSON")
    };
    assert_eq!(increment("a").await["result"], 1);
    servers[leader].forbid(Some("/"));
    wait_until("the node to withdraw", async || {
        !fleet.is_ready(leader).await
    })
    .await;
    wait_until("a write", async || increment("b").await["result"] == 2).await;
    assert_ne!(fleet.leader().await, leader);

    for server in &servers {
        server.forbid(Some("/"));
    }
    fleet.ready(leader).await;
    wait_until("a prompt refusal", async || {
        increment("c").await["code"] == "unavailable"
    })
    .await;
    for server in &servers {
        server.forbid(None);
    }
    wait_until("a write", async || increment("c").await["result"] == 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_low_disk_shrinks_the_cache_of_the_bucket() {
    let (_objects, server) = s3().await;
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path();
    let first = node(&server, directory, &[]).await;
    run(&first, "s", WRITE_FILE).await;
    let cached = files(&directory.join("blobs"), "");
    kill(first).await;
    let cached: Vec<_> = cached
        .into_iter()
        .filter(|blob| blob.file_name().is_some_and(|name| name.len() == 64))
        .collect();
    assert!(!cached.is_empty());

    let disk = rustix::fs::statvfs(directory).expect("statvfs succeeds");
    let free_min_mb = ((2 * disk.f_bavail * disk.f_frsize) >> 20).to_string();
    let low = node(&server, directory, &["--disk-free-min-mb", &free_min_mb]).await;
    wait_until("an eviction", async || {
        cached.iter().any(|blob| !blob.exists())
    })
    .await;
    kill(low).await;
    let recovered = node(&server, directory, &[]).await;
    assert_eq!(result_text(&recovered, "s", READ_FILE).await, "7");
}
