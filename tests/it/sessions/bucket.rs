//! Tests of S3 storage: with a bucket, a cluster can recover from the loss of its nodes' directories.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use reqwest::StatusCode;
use rustix::process::Signal;
use serde_json::json;
use tokio::process::Command;

use super::cluster::exec_with_retries;
use super::engines::admin;
use super::{get, result_text, run};
use crate::cluster::fleet::Fleet;
use crate::support::s3_server::{BUCKET, InjectedS3Error, S3Server, SECRET};
use crate::support::{Node, program, run as run_program, wait_until};

/// Starts an S3 server, and returns it with the directory that holds its objects.
pub async fn s3() -> (tempfile::TempDir, S3Server) {
    let objects = tempfile::tempdir().expect("a directory");
    let server = S3Server::start(objects.path()).await;
    (objects, server)
}

/// Returns a command for a node that uses the given bucket and data directory.
pub fn command(server: &S3Server, bucket: &str, directory: &Path) -> Command {
    let mut command = program();
    command.envs(server.environment());
    command.args(["--http-port", "0", "--s3-bucket", bucket]);
    // A node that takes over from a killed node waits for three of these periods.
    command.args(["--s3-claim-secs", "1"]);
    command.arg("--directory-path").arg(directory);
    command
}

pub async fn node(server: &S3Server, directory: &Path, flags: &[&str]) -> Node {
    let mut command = command(server, BUCKET, directory);
    command.args(flags);
    Node::spawn(command, 1).await
}

/// Generates text that compresses poorly, so that the delta is stored as a blob.
pub const LARGE: &str = "var big = ''; for (let i = 0, x = 1; i < 40000; i++) { \
     x = (x * 48271) % 2147483647; big += x.toString(36); } big.length";

pub async fn wait_until_archived(node: &Node) {
    wait_until("the log to be archived", async || {
        is_archived(&node.get("/metrics").await.text().await.expect("text"))
    })
    .await;
}

/// Returns whether the leader's metrics show that every applied log entry has been archived to the bucket.
fn is_archived(metrics: &str) -> bool {
    let value = |name: &str| {
        let line = metrics.lines().find(|line| line.starts_with(name))?;
        line.split(' ').nth(1)?.parse::<u64>().ok()
    };
    let kept = value("mcp_v8_archive_index ");
    kept.is_some() && kept >= value("mcp_v8_cluster_applied_index ")
}

#[tokio::test]
async fn restores_sessions_from_bucket_alone() {
    let (_objects, server) = s3().await;
    let first = tempfile::tempdir().expect("a directory");
    // The bucket then has the first run in a history pack.
    let config = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&config, "[history]\npack-after-secs = 1").expect("write the configuration");
    let flags = ["--config", config.path().to_str().expect("UTF-8")];
    let node_1 = node(&server, first.path(), &flags).await;
    run(&node_1, "counter", "globalThis.x = 41").await;
    super::packing::wait_until_packed(&node_1, 1).await;
    let length = result_text(&node_1, "counter", LARGE).await;
    let (status, tag) = {
        let put = reqwest::Client::new().put(node_1.url("/api/tags/a"));
        let put = put
            .json(&json!({"value": [1]}))
            .send()
            .await
            .expect("a response");
        (put.status(), put.text().await.expect("text"))
    };
    assert_eq!(status, StatusCode::OK, "{tag}");
    node_1.signal(Signal::TERM);
    let (code, log) = node_1.wait_for_exit().await;
    assert_eq!(code, Some(0), "{log}");
    drop(first);

    // The first node shut down cleanly, so its successor does not wait for the claim to expire.
    let second = tempfile::tempdir().expect("a directory");
    let node_2 = node(&server, second.path(), &[]).await;
    assert_eq!(result_text(&node_2, "counter", "++x").await, "42");
    assert_eq!(result_text(&node_2, "counter", "big.length").await, length);
    let (status, tag) = get(&node_2, "/api/tags/a").await;
    assert_eq!((status, &tag["value"]), (StatusCode::OK, &json!([1])));
    wait_until_archived(&node_2).await;
    // Simulate a machine failure, which does not release the claim.
    node_2.signal(Signal::KILL);
    node_2.wait_for_exit().await;
    drop(second);

    let third = tempfile::tempdir().expect("a directory");
    let node_3 = node(&server, third.path(), &[]).await;
    assert_eq!(result_text(&node_3, "counter", "++x").await, "43");
    assert_eq!(result_text(&node_3, "counter", "big.length").await, length);
}

#[tokio::test]
async fn rejects_bucket_claimed_by_live_cluster() {
    let (objects, server) = s3().await;
    let first = tempfile::tempdir().expect("a directory");
    // The claim must hold even if the node rarely archives anything.
    let node_1 = node(&server, first.path(), &["--s3-archive-ms", "3600000"]).await;
    run(&node_1, "mine", "1").await;
    let claim = objects.path().join(BUCKET).join("claim.json");
    wait_until("the bucket is claimed", async || claim.exists()).await;
    let second = tempfile::tempdir().expect("a directory");
    let ended = run_program(&mut command(&server, BUCKET, second.path())).await;
    assert_eq!(ended.code, Some(3), "{ended:?}");
    assert!(
        ended.err.contains("is running and uses this bucket"),
        "{ended:?}"
    );
    // A different prefix has its own claim and data.
    let other = node(&server, second.path(), &["--s3-prefix", "others"]).await;
    run(&other, "theirs", "2").await;
    let (_, listed) = get(&other, "/api/sessions").await;
    assert_eq!(listed["sessions"].as_array().map(Vec::len), Some(1));
}

/// A node whose restore was interrupted repeats it at the next start, and archives normally afterwards.
#[tokio::test]
async fn interrupted_restore_is_retried() {
    let (_objects, server) = s3().await;
    let first = tempfile::tempdir().expect("a directory");
    let node_1 = node(&server, first.path(), &[]).await;
    run(&node_1, "s", "globalThis.n = 1").await;
    node_1.signal(Signal::TERM);
    node_1.wait_for_exit().await;

    let second = tempfile::tempdir().expect("a directory");
    server.forbid(Some("claim.json"));
    let ended = run_program(&mut command(&server, BUCKET, second.path())).await;
    assert_eq!(ended.code, Some(3), "{ended:?}");
    server.forbid(None);
    let node_2 = node(&server, second.path(), &[]).await;
    assert_eq!(result_text(&node_2, "s", "++n").await, "2");
    wait_until_archived(&node_2).await;
    node_2.signal(Signal::TERM);
    node_2.wait_for_exit().await;

    let third = tempfile::tempdir().expect("a directory");
    let node_3 = node(&server, third.path(), &[]).await;
    assert_eq!(result_text(&node_3, "s", "++n").await, "3");
}

#[tokio::test]
async fn blob_check_repairs_bucket_from_node() {
    let (objects, server) = s3().await;
    let directory = tempfile::tempdir().expect("a directory");
    let node_1 = node(&server, directory.path(), &[]).await;
    run(&node_1, "s", LARGE).await;
    let blobs = objects.path().join(BUCKET).join("blobs");
    let kept = || {
        let folders = std::fs::read_dir(&blobs).expect("blobs").flatten();
        let files =
            folders.flat_map(|it| std::fs::read_dir(it.path()).expect("a folder").flatten());
        files.map(|it| it.path()).collect::<Vec<_>>()
    };
    let lost = kept();
    assert!(!lost.is_empty());
    for blob in &lost {
        std::fs::remove_file(blob).expect("the removal succeeds");
    }
    let (code, told, log) = admin(directory.path(), &["blobs", "check"]).await;
    assert_eq!(code, Some(0), "{log}");
    let uploaded = &told["nodes"][0]["last_check"]["uploaded"];
    assert_eq!(uploaded, lost.len(), "{told}");
    assert!(lost.iter().all(|blob| blob.exists()));

    // Corrupt the blobs without changing their size, and remove the server's checksums, so the check must read them.
    for of_server in std::fs::read_dir(objects.path()).expect("read").flatten() {
        // The server may be using a temporary file.
        let path = of_server.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "json")
        {
            std::fs::remove_file(path).expect("the removal succeeds");
        }
    }
    for blob in &lost {
        let bytes = blob.metadata().expect("the file exists").len();
        let bytes = usize::try_from(bytes).expect("the size fits in usize");
        std::fs::write(blob, vec![0; bytes]).expect("write the file");
    }
    let (code, told, log) = admin(directory.path(), &["blobs", "check"]).await;
    assert_eq!(code, Some(0), "{log}");
    let check = &told["nodes"][0]["last_check"];
    assert_eq!(check["damaged"], lost.len(), "{told}");
    assert_eq!(check["uploaded"], lost.len(), "{told}");
}

#[tokio::test]
async fn reports_bucket_errors_at_startup() {
    let (_objects, server) = s3().await;
    let start = async |bucket: &str, secret: &str| {
        let directory = tempfile::tempdir().expect("a directory");
        let mut command = command(&server, bucket, directory.path());
        run_program(command.env("AWS_SECRET_ACCESS_KEY", secret)).await
    };
    let ended = start("nobodys", SECRET).await;
    assert_eq!(ended.code, Some(3), "{ended:?}");
    assert!(
        ended.err.contains("bucket nobodys does not exist"),
        "{ended:?}"
    );
    let ended = start(BUCKET, "wrong").await;
    assert_eq!(ended.code, Some(3), "{ended:?}");
    assert!(ended.err.contains("AWS_SECRET_ACCESS_KEY"), "{ended:?}");
    // S3 uses a different status for expired credentials.
    server.inject_error(Some(InjectedS3Error {
        header: "authorization",
        status: 400,
        code: "ExpiredToken",
        message: "The provided token has expired.",
    }));
    let ended = start(BUCKET, SECRET).await;
    assert_eq!(ended.code, Some(3), "{ended:?}");
    assert!(ended.err.contains("ExpiredToken"), "{ended:?}");
}

#[tokio::test]
async fn bucket_failures_lose_no_data() {
    let (_objects, server) = s3().await;
    let directory = tempfile::tempdir().expect("a directory");
    let flags = ["--cache-mb-max", "1", "--s3-durability", "period"];
    let node_1 = node(&server, directory.path(), &flags).await;
    run(&node_1, "s", "var x = 1").await;
    // A few failed requests are retried without the caller noticing.
    server.refuse(2);
    run(&node_1, "s", LARGE).await;
    // The run waits for a slow request.
    server.hold(Some("/blobs/"));
    let code = LARGE.replace("var big", "var more");
    let slow = run(&node_1, "s", &code);
    let until_held = async {
        wait_until("a blob upload to block", async || {
            server.faulted_requests() > 2
        })
        .await;
        server.hold(None);
    };
    tokio::join!(slow, until_held);
    // A persistent failure is reported: the run is not committed and the session is unchanged.
    server.refuse(u32::MAX);
    let body = json!({"code": LARGE.replace("big", "lost"), "session": "s"});
    let (status, reply) = node_1.exec(body).await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE, "{reply}");
    assert_eq!(reply["code"], "not_durable", "{reply}");
    server.refuse(0);
    let seen = result_text(&node_1, "s", "typeof lost + typeof big + typeof more + x").await;
    assert_eq!(seen, "'undefinedstringstring1'");
    wait_until_archived(&node_1).await;
    node_1.signal(Signal::KILL);
    node_1.wait_for_exit().await;

    // Downloads are cut off during a restore.
    let again = tempfile::tempdir().expect("a directory");
    let node_2 = node(&server, again.path(), &["--s3-durability", "period"]).await;
    server.truncate_responses(2);
    assert_eq!(
        result_text(&node_2, "s", "x + typeof more").await,
        "'1string'"
    );
}

/// All nodes lose their disks. One restarted node restores from the bucket, and the others join it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restores_three_nodes_from_bucket() {
    let (_objects, server) = s3().await;
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.environment = server.environment().to_vec();
    for member in &mut fleet.members {
        member
            .flags
            .extend(["--s3-bucket", BUCKET, "--s3-claim-secs", "1"].map(str::to_owned));
    }
    fleet.start_all().await;
    let exec = async |fleet: &Fleet, index: usize, code: &str| {
        let body = json!({"code": code, "session": "s"});
        exec_with_retries(fleet, index, &body).await["result"].clone()
    };
    assert_eq!(exec(&fleet, 0, "globalThis.n = 1").await, 1);
    exec(&fleet, 1, LARGE).await;
    // Archiving continues under a new leader.
    let leader = fleet.leader().await;
    fleet.kill(leader);
    assert_eq!(exec(&fleet, (leader + 1) % 3, "++n").await, 2);
    fleet.start(leader).await;
    assert_eq!(exec(&fleet, leader, "++n").await, 3);
    // All nodes stop and one loses its disk. The other two have newer data than the bucket, so it must not restore.
    (0..3).for_each(|index| fleet.kill(index));
    std::fs::remove_dir_all(&fleet.members[0].directory).expect("the removal succeeds");
    fleet.launch(0);
    wait_until("the first node to look for the others", async || {
        fleet.members[0]
            .log()
            .contains("waiting for a majority of --peers")
    })
    .await;
    (1..3).for_each(|index| fleet.launch(index));
    assert_eq!(fleet.wait_for_exit(0).await.code(), Some(3));
    assert_eq!(exec(&fleet, 1, "++n").await, 4);
    wait_until("the log to be archived", async || {
        let leader = &fleet.members[fleet.leader().await];
        let metrics = fleet.client.get(leader.url("/metrics")).send().await;
        let metrics = metrics.expect("a response").text().await.expect("text");
        is_archived(&metrics)
    })
    .await;
    (1..3).for_each(|index| fleet.kill(index));
    for member in &fleet.members {
        std::fs::remove_dir_all(&member.directory).expect("the removal succeeds");
    }
    fleet.start_all().await;
    for index in 0..3 {
        assert_eq!(exec(&fleet, index, "++n").await, 5 + index);
    }
    assert_eq!(exec(&fleet, 0, "typeof big").await, "string");
    let status = fleet.status().await;
    let nodes = status["nodes"].as_array().map(Vec::len);
    assert_eq!(nodes, Some(3), "{status}");
    fleet.assert_same_state().await;
}

/// Every metric name and label value that the alert rules and dashboard use is exported by a node with all features
/// enabled.
#[tokio::test]
async fn exports_metrics_used_by_rules_and_dashboard() {
    let (_objects, server) = s3().await;
    let directory = tempfile::tempdir().expect("a directory");
    let node = node(&server, directory.path(), &[]).await;
    run(&node, "s", "1").await;
    let metrics = node.get("/metrics").await.text().await.expect("text");
    let told: std::collections::HashSet<_> = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next())
        .collect();
    for file in ["prometheus/rules.yml", "grafana/mcp-v8.json"] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("deploy")
            .join(file);
        let text = std::fs::read_to_string(path)
            .expect("the file exists")
            .replace('\\', "");
        let mut names = 0;
        for (at, _) in text.match_indices("mcp_v8_") {
            let end = text[at..].find(|it: char| !(it.is_ascii_alphanumeric() || it == '_'));
            let name = &text[at..at + end.expect("text after the metric name")];
            assert!(
                told.contains(name.trim_end_matches("_bucket")),
                "{file} uses {name}, which the node does not export"
            );
            names += 1;
            // Check label selectors such as `{state="queued"}`.
            let rest = &text[at + name.len()..];
            if let Some((label, _)) = rest.strip_prefix('{').and_then(|it| it.split_once('}')) {
                let label = label.replace("!=", "=");
                assert!(metrics.contains(&label), "{file}: {label}");
            }
        }
        assert!(names > 10, "{file} uses only {names} metric names");
    }
}

/// By default, every write that a single node acknowledges is in the bucket, without waiting for the archive period.
#[tokio::test(flavor = "multi_thread")]
async fn commit_durability_loses_no_acknowledged_write() {
    let (_objects, server) = s3().await;
    let first = tempfile::tempdir().expect("a directory");
    let flags = ["--s3-archive-ms", "3600000"];
    let node_1 = node(&server, first.path(), &flags).await;
    for _ in 0..20 {
        run(&node_1, "s", "globalThis.n = (globalThis.n ?? 0) + 1").await;
    }
    let put = async |value: u32| {
        let put = reqwest::Client::new().put(node_1.url("/api/tags/t"));
        let put = put.json(&json!({"value": value})).send().await;
        put.expect("a response").status()
    };
    // The response waits for the bucket, but local reads do not.
    let hit = server.faulted_requests();
    server.hold(Some("/archive/"));
    let told = AtomicBool::new(false);
    let held = async {
        let status = put(1).await;
        told.store(true, Ordering::Relaxed);
        status
    };
    let release = async {
        // The upload that blocks may be that of a background entry, before the write.
        wait_until(
            "the write to be applied, and the upload to block",
            async || {
                let (_, tag) = get(&node_1, "/api/tags/t?local=true").await;
                tag["value"] == 1 && server.faulted_requests() > hit
            },
        )
        .await;
        assert!(
            !told.load(Ordering::Relaxed),
            "the write was acknowledged before it was archived"
        );
        server.hold(None);
    };
    let (status, ()) = tokio::join!(held, release);
    assert_eq!(status, StatusCode::OK);
    assert_eq!(result_text(&node_1, "s", "n").await, "20");
    node_1.signal(Signal::KILL);
    node_1.wait_for_exit().await;
    drop(first);

    let second = tempfile::tempdir().expect("a directory");
    let node_2 = node(&server, second.path(), &flags).await;
    assert_eq!(result_text(&node_2, "s", "n").await, "20");
    assert_eq!(get(&node_2, "/api/tags/t").await.1["value"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn default_durability_follows_the_number_of_voters() {
    let (_objects, server) = s3().await;
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.environment = server.environment().to_vec();
    fleet.add_flags(&["--s3-bucket", BUCKET, "--s3-archive-ms", "3600000"]);
    fleet.start_all().await;
    let (leader, follower) = (fleet.leader().await, fleet.follower().await);
    let put = async |value: u32| fleet.put(leader, "t", json!(value)).await.status();
    server.hold(Some("/archive/"));
    assert_eq!(put(1).await, StatusCode::OK);
    server.hold(None);

    let name = format!("n{}", follower + 1);
    fleet.admin_ok(&["members", "remove", &name]).await;
    assert_eq!(put(2).await, StatusCode::OK);
    let faulted = server.faulted_requests();
    server.hold(Some("/archive/"));
    let mut write = std::pin::pin!(put(3));
    let blocked = wait_until("the log upload to block", async || {
        let (_, tag) = fleet.get(leader, "/api/tags/t?local=true").await;
        tag["value"] == 3 && server.faulted_requests() > faulted
    });
    tokio::select! {
        biased;
        status = &mut write => panic!("acknowledged without the bucket: {status}"),
        () = blocked => {}
    }
    server.hold(None);
    assert_eq!(write.await, StatusCode::OK);
}
