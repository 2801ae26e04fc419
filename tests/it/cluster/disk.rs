//! Full disks: writes are rejected, reads keep working, and the node recovers by itself once space is freed.
//!
//! A preallocated but unwritten file of several gigabytes uses up the space. The node's threshold is chosen so that
//! free space is above it without the file and below it with the file.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use reqwest::StatusCode;
use serde_json::{Value, json};

use super::faults::Unmount;
use super::fleet::Fleet;
use crate::access::member_of;
use crate::maintenance::key_command;
use crate::support::{PATIENCE, skip, wait_until};

/// Upper bound of the margin around the threshold. Concurrent tests write or delete less than this.
const MARGIN_MAX: u64 = 2 << 30;
const FULL: StatusCode = StatusCode::INSUFFICIENT_STORAGE;

/// A file that occupies disk space until it is dropped.
struct Filler(PathBuf);

impl Filler {
    fn of(bytes: u64) -> Self {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR"));
        let path = path.join(format!("filler-{}", std::process::id()));
        let file = File::create(&path).expect("the file can be created");
        let mode = rustix::fs::FallocateFlags::empty();
        rustix::fs::fallocate(&file, mode, 0, bytes)
            .expect("the disk has enough free space for the test");
        Self(path)
    }
}

impl Drop for Filler {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

fn free_disk_bytes() -> u64 {
    let found = rustix::fs::statvfs(env!("CARGO_TARGET_TMPDIR")).expect("statvfs succeeds");
    found.f_bavail * found.f_frsize
}

/// Creates a fleet whose data directories are on the same disk as the filler file.
fn fleet() -> Fleet {
    Fleet::in_directory(Path::new(env!("CARGO_TARGET_TMPDIR")))
}

fn flags(free_min: u64) -> [String; 2] {
    [
        "--disk-free-min-mb".to_owned(),
        (free_min >> 20).to_string(),
    ]
}

async fn exec(fleet: &Fleet, index: usize, body: Value) -> (StatusCode, Value) {
    let url = fleet.members[index].url("/api/exec");
    let reply = fleet.client.post(url).json(&body).send().await;
    let reply = reply.expect("the node responds");
    (reply.status(), reply.json().await.expect("JSON"))
}

async fn put(fleet: &Fleet, index: usize, name: &str) -> (StatusCode, Value) {
    let reply = fleet.put(index, name, json!(1)).await;
    (reply.status(), reply.json().await.expect("JSON"))
}

async fn has_cached_heaps(fleet: &Fleet) -> bool {
    let reply = fleet
        .client
        .get(fleet.members[0].url("/metrics"))
        .send()
        .await;
    let text = reply
        .expect("the node responds")
        .text()
        .await
        .expect("text");
    !text.contains("\nmcp_v8_session_cache_bytes 0\n")
}

async fn disk_level(fleet: &Fleet, name: &str) -> String {
    let status = fleet.status().await;
    let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
    let node = nodes.into_iter().find(|node| node["name"] == name);
    let node = node.unwrap_or_default();
    node["disk"].as_str().unwrap_or_default().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn low_disk_makes_node_read_only_until_space_is_freed() {
    let before = free_disk_bytes();
    let margin = MARGIN_MAX.min(before / 8);
    // With this threshold the disk is low only while the filler file exists.
    let low = before - margin;
    let mut alone = fleet();
    alone.add("alone", &["--sessions-warm-max", "1"]);
    alone.members[0].flags.extend(flags(low));
    alone.start(0).await;
    let large = json!({"code": "var b = new Uint8Array(16 << 20).fill(1); 0", "session": "large"});
    assert_eq!(exec(&alone, 0, large).await.0, StatusCode::OK);
    let session = json!({"code": "globalThis.n = (globalThis.n ?? 0) + 1", "session": "s"});
    assert_eq!(exec(&alone, 0, session.clone()).await.0, StatusCode::OK);
    assert_eq!(put(&alone, 0, "kept").await.0, StatusCode::OK);
    wait_until("a heap to be cached", async || {
        has_cached_heaps(&alone).await
    })
    .await;

    // A separate three-node cluster: the filler makes n2's disk count as full, and n1 and n3 do not monitor theirs.
    let mut three = fleet();
    for name in ["n1", "n2", "n3"] {
        three.add(name, &[]);
    }
    let peers: Vec<_> = three
        .members
        .iter()
        .map(|it| format!("{}={}", it.name, it.endpoint()))
        .collect();
    for member in &mut three.members {
        member.flags = vec!["--peers".to_owned(), peers.join(",")];
        member.flags.extend(match member.name == "n2" {
            true => flags(4 * low),
            false => flags(0),
        });
    }
    // n2's threshold exceeds the free space, so its disk is low from the start and it may not lead.
    three.start_all().await;
    assert_eq!(put(&three, 1, "early").await.0, StatusCode::OK);

    let filler = Filler::of(2 * margin);
    let mut problem = Value::Null;
    wait_until("writes to be rejected", async || {
        let (status, body) = put(&alone, 0, "more").await;
        problem = body;
        status == FULL
    })
    .await;
    assert_eq!(problem["code"], "disk_full", "{problem}");
    assert!(
        problem["hint"]
            .as_str()
            .is_some_and(|hint| hint.contains("--disk-free-min-mb"))
    );
    let (status, refused) = exec(&alone, 0, session.clone()).await;
    assert_eq!(
        (status, &refused["code"]),
        (FULL, &json!("disk_full")),
        "{refused}"
    );
    wait_until("cached heaps to be evicted", async || {
        !has_cached_heaps(&alone).await
    })
    .await;
    // Requests that write nothing still work, and so do deletions, which free space.
    assert_eq!(
        exec(&alone, 0, json!({"code": "1 + 2"})).await.1["result"],
        3
    );
    assert_eq!(alone.get(0, "/api/tags/kept").await.0, StatusCode::OK);
    let delete = alone.client.delete(alone.members[0].url("/api/tags/kept"));
    assert!(
        delete
            .send()
            .await
            .expect("a response")
            .status()
            .is_success()
    );
    let told = alone.admin(&["status"]).await;
    assert_eq!(told.code, Some(1), "{}", told.out);
    assert!(
        told.out.contains("the disk of alone is low"),
        "{}",
        told.out
    );

    // With one full disk out of three, the cluster keeps accepting writes and the full node stays up.
    wait_until("n2 to be full", async || {
        disk_level(&three, "n2").await == "full"
    })
    .await;
    for number in 0..50 {
        let (status, body) = put(&three, 1, &format!("tag-{number}")).await;
        assert_eq!(status, StatusCode::OK, "{body}");
    }
    assert_eq!(
        three.get(1, "/api/tags/tag-1?local=true").await.0.as_u16() / 100,
        if three.leader().await == 1 { 2 } else { 4 }
    );

    drop(filler);
    wait_until("writes to be accepted again", async || {
        put(&alone, 0, "more").await.0 == 200
    })
    .await;
    assert_eq!(
        exec(&alone, 0, session).await.1["result"],
        2,
        "the rejected run must have no effect"
    );
    wait_until("n2 to have free space", async || {
        disk_level(&three, "n2").await != "full"
    })
    .await;
    let begun = std::time::Instant::now();
    three.assert_same_state().await;
    assert!(begun.elapsed() < Duration::from_secs(30));
}

/// Mounts a tmpfs on `directory`. Reports the test as skipped and returns `None` if mounting fails.
pub fn mount_tmpfs(directory: &Path) -> Option<Unmount> {
    std::fs::create_dir_all(directory).expect("the directory can be created");
    let mounted = std::process::Command::new("mount")
        .args(["-t", "tmpfs", "-o", "size=400m", "tmpfs"])
        .arg(directory)
        .status();
    if mounted.is_ok_and(|status| status.success()) {
        return Some(Unmount(directory.to_owned()));
    }
    skip("mounting a tmpfs needs root");
    None
}

/// Mounts an ext4 image of `bytes` bytes on `directory`. Reports the test as skipped and returns `None` if that fails.
fn mount_ext4_image(directory: &Path, bytes: u64) -> Option<Unmount> {
    std::fs::create_dir_all(directory).expect("the directory can be created");
    let image = directory.with_extension("image");
    let file = File::create(&image).expect("the file can be created");
    file.set_len(bytes).expect("the image can be resized");
    let succeeds = |program: &str, arguments: &[&Path]| {
        let status = std::process::Command::new(program).args(arguments).status();
        status.is_ok_and(|status| status.success())
    };
    let made = succeeds("mkfs.ext4", &["-q".as_ref(), "-F".as_ref(), &image]);
    if made
        && succeeds(
            "mount",
            &["-o".as_ref(), "loop".as_ref(), &image, directory],
        )
    {
        return Some(Unmount(directory.to_owned()));
    }
    skip("mounting an ext4 image needs root, mkfs.ext4 and a loop device");
    None
}

/// Resizes the tmpfs on `directory`, so that this much of it is free.
pub fn leave_free(directory: &Path, free_mb: u64) {
    let stats = rustix::fs::statvfs(directory).expect("statvfs succeeds");
    let size = (stats.f_blocks - stats.f_bfree) * stats.f_frsize + (free_mb << 20);
    let resized = std::process::Command::new("mount")
        .args(["-o", &format!("remount,size={size}")])
        .arg(directory)
        .status();
    assert!(resized.expect("mount runs").success());
}

/// Fills the file system that holds `directory` to the last byte.
fn fill_file_system(directory: &Path) -> Filler {
    let path = directory.join("filler");
    let mut file = File::create(&path).expect("the file can be created");
    let block = vec![1; 1 << 20];
    while file.write_all(&block).is_ok() {}
    while file.write_all(&block[..1]).is_ok() {}
    Filler(path)
}

/// A node has a dedicated file system, which another writer fills to the last byte.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovers_from_full_disk_without_data_loss_or_restart() {
    let mut fleet = Fleet::new();
    fleet.add("alone", &[]);
    let directory = fleet.members[0].directory.clone();
    let Some(_unmount) = mount_tmpfs(&directory) else {
        return;
    };
    fleet.members[0].flags.extend(flags(100 << 20));
    fleet.start(0).await;
    let count = json!({"code": "globalThis.n = (globalThis.n ?? 0) + 1", "session": "s"});
    let mut counted = 0;
    let filler = directory.join("filler");
    let mut file = File::create(&filler).expect("the file can be written");
    let block = vec![1; 1 << 20];
    // Fill the disk 1 MiB at a time, with a run after each write, until it is completely full.
    loop {
        if file.write_all(&block).is_err() {
            break;
        }
        if exec(&fleet, 0, count.clone()).await.0 == StatusCode::OK {
            counted += 1;
        }
    }
    assert!(
        counted > 100,
        "only {counted} runs succeeded before the disk was full"
    );
    let (status, refused) = exec(&fleet, 0, count.clone()).await;
    assert_eq!(
        (status, &refused["code"]),
        (FULL, &json!("disk_full")),
        "{refused}"
    );
    assert_eq!(disk_level(&fleet, "alone").await, "full");
    assert_eq!(
        exec(&fleet, 0, json!({"code": "1 + 2"})).await.1["result"],
        3
    );
    let (status, session) = fleet.get(0, "/api/sessions/s").await;
    assert_eq!(
        (status, &session["commits"]),
        (StatusCode::OK, &json!(counted))
    );
    drop(file);
    std::fs::remove_file(&filler).expect("the file can be removed");
    let mut reply = Value::Null;
    wait_until("runs to be accepted again", async || {
        let (status, body) = exec(&fleet, 0, count.clone()).await;
        reply = body;
        status == StatusCode::OK
    })
    .await;
    assert_eq!(
        reply["result"],
        counted + 1,
        "rejected runs must have no effect"
    );
    // All commits survive a crash.
    fleet.kill(0);
    fleet.start(0).await;
    assert_eq!(exec(&fleet, 0, count).await.1["result"], counted + 2);
    fleet.kill(0);
}

/// The node's reserved space is enough to start on a full disk and to reclaim space there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn starts_on_full_disk_and_reclaims_deleted_sessions() {
    let mut fleet = Fleet::new();
    fleet.add("alone", &[]);
    let directory = fleet.members[0].directory.clone();
    let Some(unmount) = mount_ext4_image(&directory, 480 << 20) else {
        return;
    };
    fleet.members[0].flags.extend(flags(120 << 20));
    fleet.start(0).await;
    let large = "var big = new Uint32Array(4 << 20).map(() => Math.random() * 2 ** 32); 1";
    for session in ["kept", "a", "b", "c"] {
        let body = json!({"code": large, "session": session});
        assert_eq!(exec(&fleet, 0, body).await.0, StatusCode::OK);
    }
    // A reclaim spares the files of the last second.
    let stored = std::time::Instant::now();
    wait_until("the blobs to age", async || stored.elapsed().as_secs() > 0).await;
    let reserve = directory.join("reserve");
    wait_until("the reserve file to be allocated", async || {
        reserve.metadata().is_ok_and(|file| file.len() > 0)
    })
    .await;
    let filler = fill_file_system(&directory);
    fleet.kill(0);
    fleet.start(0).await;
    let count = json!({"code": "big.length", "session": "kept"});
    assert_eq!(exec(&fleet, 0, count.clone()).await.0, FULL);
    assert_eq!(fleet.get(0, "/api/sessions/kept").await.0, StatusCode::OK);
    for session in ["a", "b", "c"] {
        let url = format!("/api/sessions/{session}");
        let delete = fleet.client.delete(fleet.members[0].url(&url)).send().await;
        assert!(delete.expect("a response").status().is_success());
    }
    let told = fleet.admin(&["-o", "json", "reclaim"]).await;
    assert_eq!(told.code, Some(0), "{}", told.err);
    let reclaimed: Value = serde_json::from_str(&told.out).expect("JSON");
    let bytes = reclaimed["nodes"][0]["blob_bytes"].as_u64();
    assert!(bytes > Some(30 << 20), "{reclaimed}");
    wait_until("the node to accept runs again", async || {
        exec(&fleet, 0, count.clone()).await.0 == StatusCode::OK
    })
    .await;
    fleet.kill(0);
    drop(filler);
    drop(unmount);
}

/// Fills one disk of three, then all three, then frees them. No data is lost and no node restarts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_recovers_after_all_disks_fill_up() {
    let mut fleet = Fleet::three_nodes_unstarted();
    let mut unmount = Vec::new();
    for member in &mut fleet.members {
        let Some(mounted) = mount_tmpfs(&member.directory) else {
            return;
        };
        unmount.push(mounted);
        member.flags.extend(flags(100 << 20));
    }
    fleet.start_all().await;
    let pids: Vec<_> = fleet.members.iter().map(|member| member.pid()).collect();
    let mut counted = 0;
    // A request with an unknown outcome is retried with the same idempotency key.
    let count = async |fleet: &Fleet, index: usize, number: u64| {
        let body = json!({
            "code": "globalThis.n = (globalThis.n ?? 0) + 1",
            "session": "s",
            "idempotency_key": number.to_string(),
        });
        let url = fleet.members[index].url("/api/exec");
        // A request that times out is retried as well.
        match fleet.client.post(url).json(&body).send().await {
            Ok(reply) => (reply.status(), reply.json().await.unwrap_or_default()),
            Err(_) => (StatusCode::GATEWAY_TIMEOUT, Value::Null),
        }
    };
    let go_on = async |fleet: &Fleet, counted: &mut u64| {
        let number = *counted + 1;
        for index in (0..3).cycle() {
            let (status, body) = count(fleet, index, number).await;
            if status == StatusCode::OK {
                assert_eq!(body["result"], number, "{body}");
                *counted = number;
                return;
            }
        }
    };
    for _ in 0..20 {
        tokio::time::timeout(PATIENCE * 3, go_on(&fleet, &mut counted))
            .await
            .expect("the counter advances");
    }
    let directories: Vec<_> = fleet
        .members
        .iter()
        .map(|it| it.directory.clone())
        .collect();
    let first = fill_file_system(&directories[0]);
    let name = fleet.members[0].name.clone();
    wait_until("one node to be full", async || {
        disk_level(&fleet, &name).await == "full"
    })
    .await;
    for _ in 0..20 {
        tokio::time::timeout(PATIENCE * 3, go_on(&fleet, &mut counted))
            .await
            .expect("the other two nodes keep committing");
    }
    let others = [
        fill_file_system(&directories[1]),
        fill_file_system(&directories[2]),
    ];
    let mut refused = Value::Null;
    wait_until("all disks to be full", async || {
        let (status, body) = count(&fleet, 1, counted + 1).await;
        refused = body;
        if status == StatusCode::OK {
            counted += 1;
        }
        status == FULL
    })
    .await;
    assert_eq!(refused["code"], "disk_full", "{refused}");
    for index in 0..3 {
        assert_eq!(
            exec(&fleet, index, json!({"code": "1 + 2"})).await.1["result"],
            3
        );
    }
    drop(others);
    drop(first);
    wait_until("runs to be accepted again", async || {
        let (status, body) = count(&fleet, 2, counted + 1).await;
        if status == StatusCode::OK {
            counted += 1;
            assert_eq!(body["result"], counted, "{body}");
        }
        status == StatusCode::OK
    })
    .await;
    for _ in 0..20 {
        tokio::time::timeout(PATIENCE * 3, go_on(&fleet, &mut counted))
            .await
            .expect("the cluster commits again");
    }
    fleet.assert_same_state().await;
    let now: Vec<_> = fleet.members.iter().map(|member| member.pid()).collect();
    assert_eq!(now, pids, "no node may have restarted");
    for index in 0..3 {
        fleet.kill(index);
    }
    drop(fleet);
    drop(unmount);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_starts_far_below_its_threshold_deletes_and_reclaims() {
    for has_reserve in [true, false] {
        let mut fleet = fleet();
        fleet.add("alone", &[]);
        fleet.start(0).await;
        assert_eq!(put(&fleet, 0, "old").await.0, StatusCode::OK);
        let reserve = fleet.members[0].directory.join("reserve");
        wait_until("the reserve", async || reserve.exists()).await;
        fleet.kill(0);
        if !has_reserve {
            std::fs::remove_file(reserve).expect("the file exists");
        }
        fleet.members[0].flags.extend(flags(9 * free_disk_bytes()));
        fleet.start(0).await;
        assert_eq!(put(&fleet, 0, "new").await.0, FULL);
        let delete = fleet.client.delete(fleet.members[0].url("/api/tags/old"));
        assert_eq!(delete.send().await.expect("a response").status(), 200);
        fleet.admin_ok(&["reclaim"]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_follower_rejects_a_revoked_key() {
    let mut fleet = Fleet::three_nodes_unstarted();
    let Some(_unmount) = mount_tmpfs(&fleet.members[2].directory) else {
        return;
    };
    fleet.members[2].flags.extend(flags(100 << 20));
    fleet.add_flags(&["--auth", "keys"]);
    fleet.start_all().await;
    let url = fleet.members[2].url("");
    let leaked = member_of(&fleet, &["leaked"]).await.moved_to(url.clone());
    let valid = member_of(&fleet, &["valid"]).await.moved_to(url);
    let sleep = json!({"code": "await new Promise(done => setTimeout(done, 250_000))", "timeout_ms": 300_000});
    let stream = leaked
        .request("POST /api/exec")
        .header("accept", "text/event-stream")
        .json(&sleep);
    let stream = stream.send().await.expect("a response");
    assert_eq!(stream.status(), 200);
    let _filler = fill_file_system(&fleet.members[2].directory);
    wait_until("a full follower", async || {
        disk_level(&fleet, "n3").await == "full" && fleet.leader().await != 2
    })
    .await;
    key_command(&fleet, &["revoke", "leaked"]).await;
    // No new request prompts the node to ask the leader.
    let closed = tokio::time::timeout(PATIENCE, stream.text()).await;
    closed.expect("the stream closes").expect("text");
    wait_until("the key to be rejected", async || {
        leaked.ask("GET /api/me", Value::Null).await.0 == 401
    })
    .await;
    valid.get("/api/me").await;
    fleet.kill(2);
}

/// After a restart, the node has neither the results in memory nor the session's claim.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_of_a_committed_run_gets_its_result_without_disk_space() {
    let mut fleet = Fleet::new();
    fleet.add(
        "alone",
        &["--disk-free-min-mb=200", "--verify-states=false"],
    );
    let directory = fleet.members[0].directory.clone();
    let Some(_unmount) = mount_tmpfs(&directory) else {
        return;
    };
    leave_free(&directory, 1000);
    fleet.start(0).await;
    let run = |key: &str| json!({"code": "Math.random()", "session": "s", "idempotency_key": key});
    let upload = async |fleet: &Fleet| {
        let request = fleet
            .client
            .put(fleet.members[0].url("/api/sessions/s/files/f"));
        let response = request
            .header("idempotency-key", "upload")
            .body(vec![7; 300_000])
            .send()
            .await;
        response.expect("the node responds").status()
    };
    let uploaded = upload(&fleet).await;
    assert!(uploaded.is_success());
    let mut cases = Vec::new();
    for (level, free_mb) in [("low", 190), ("full", 40)] {
        cases.push((level, free_mb, exec(&fleet, 0, run(level)).await.1));
    }
    fleet.kill(0);
    fleet.start(0).await;

    for (level, free_mb, original) in cases {
        wait_until(level, async || {
            leave_free(&directory, free_mb);
            disk_level(&fleet, "alone").await == level
        })
        .await;
        let mut other = run(level);
        other["code"] = json!("1");
        assert_eq!(
            exec(&fleet, 0, other).await.1["code"],
            "idempotency_conflict",
            "{level}"
        );
        let (status, retried) = exec(&fleet, 0, run(level)).await;
        assert_eq!(status, StatusCode::OK, "{level}: {retried}");
        assert_eq!(retried["result"], original["result"], "{level}");
        assert_eq!(upload(&fleet).await, uploaded, "{level}");
        assert_eq!(exec(&fleet, 0, run("new")).await.0, FULL, "{level}");
    }
    fleet.kill(0);
}
