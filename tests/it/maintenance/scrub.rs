//! Damage to a running node's snapshot and state database.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use super::*;

const MARK: &str = "a value that is easy to find";

/// Overwrites one byte of each copy of [`MARK`] in a file.
fn damage(path: &Path) {
    let bytes = fs::read(path).expect("read the file");
    let file = fs::File::options()
        .write(true)
        .open(path)
        .expect("open the file");
    let positions: Vec<_> = memchr::memmem::find_iter(&bytes, MARK).collect();
    assert!(!positions.is_empty(), "{path:?} lacks the value");
    for position in positions {
        file.write_all_at(b"A", position as u64)
            .expect("write a byte");
    }
}

async fn take_snapshot(fleet: &Fleet, index: usize) -> PathBuf {
    let member = &fleet.members[index];
    assert_eq!(fleet.put(index, "mark", json!(MARK)).await.status(), 200);
    fleet.get(index, "/api/tags/mark").await;
    fleet.admin_ok(&["snapshot", &member.name]).await;
    let mut files = fs::read_dir(member.directory.join("snapshots")).expect("the snapshots");
    files.next().expect("a snapshot").expect("an entry").path()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_a_joiner_rejects_is_rebuilt() {
    let faults: [fn(&Path); 3] = [
        damage,
        |path| fs::write(path, "short").expect("truncate the snapshot"),
        |path| fs::remove_file(path).expect("delete the snapshot"),
    ];
    for fault in faults {
        let mut fleet = single_node();
        fleet.start_all().await;
        let snapshot = take_snapshot(&fleet, 0).await;
        fleet.admin_ok(&["purge", "n1"]).await;
        fault(&snapshot);
        let joiner = fleet.add("n2", &["--join", &fleet.members[0].endpoint()]);
        fleet.start(joiner).await;
        assert_eq!(fleet.get(joiner, "/api/tags/mark").await.1["value"], MARK);
        assert!(fleet.members[0].log().contains("the snapshot is damaged"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scrub_replaces_a_snapshot_and_reports_rows_that_the_cache_hides() {
    let mut fleet = single_node();
    fleet.configure("[scrub]\ninterval-secs = 1");
    fleet.start_all().await;
    let snapshot = take_snapshot(&fleet, 0).await;
    damage(&snapshot);
    wait_until("a new snapshot", async || !snapshot.exists()).await;
    fleet.admin_ok(&["status"]).await;

    let state = fleet.members[0].directory.join("state");
    let current = fs::read_to_string(state.join("CURRENT")).expect("the active database");
    damage(&state.join(current.trim()).join("db"));
    wait_for_problem(&fleet, "state_damaged").await;
    wait_for_metric(&fleet, 0, "cluster_state_damaged", |damaged| damaged == 1.0).await;
    assert!(fleet.is_ready(0).await);

    fleet.admin_ok(&["compact", "n1"]).await;
    fleet.admin_ok(&["status"]).await;
    fleet.kill(0);
    fleet.start(0).await;
    assert_eq!(fleet.get(0, "/api/tags/mark").await.1["value"], MARK);

    let files = fs::read_dir(fleet.members[0].directory.join("raft")).expect("the log");
    let paths = files.flatten().map(|entry| entry.path());
    let segments =
        paths.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    damage(&segments.min().expect("a segment"));
    wait_for_problem(&fleet, "log_damaged").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_warm_session_accepts_no_run_that_a_restart_would_lose() {
    let mut fleet = single_node();
    fleet.start_all().await;
    let run = |session: &str, code: &str| json!({"session": session, "code": code});
    post(
        &fleet,
        0,
        "/api/exec",
        run(
            "lost",
            "var large = new Float64Array(60000).map(Math.random)",
        ),
    )
    .await;
    delete_blobs(&fleet.members[0].directory);
    wait_until("the session to be named", async || {
        wait_for_problem(&fleet, "blobs_lost")
            .await
            .contains("sessions: lost")
    })
    .await;
    let request = fleet.client.post(fleet.members[0].url("/api/exec"));
    let reply = request.json(&run("lost", "var precious = 1")).send().await;
    let refusal: Value = reply.expect("a response").json().await.expect("JSON");
    assert_eq!(refusal["code"], "heap_damaged");
    for count in 1..=3 {
        let reply = post(
            &fleet,
            0,
            "/api/exec",
            run("other", "globalThis.n = (globalThis.n ?? 0) + 1"),
        )
        .await;
        assert_eq!(reply["result"], count);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_compute_node_learns_that_a_warm_session_needs_a_lost_blob() {
    let mut fleet = single_node();
    fleet.start_all().await;
    let voter = fleet.members[0].endpoint();
    let compute = fleet.add("c1", &["--compute", "--join", &voter]);
    fleet.start(compute).await;
    let large =
        json!({"session": "s", "code": "var large = new Float64Array(60000).map(Math.random)"});
    post(&fleet, compute, "/api/exec", large).await;
    delete_blobs(&fleet.members[compute].directory);
    delete_blobs(&fleet.members[0].directory);
    wait_for_problem(&fleet, "blobs_lost").await;
    wait_until("the compute node to find the loss", async || {
        fleet.members[compute].log().contains("a blob is lost")
    })
    .await;
    wait_until("the session to be refused", async || {
        let request = fleet.client.post(fleet.members[compute].url("/api/exec"));
        let response = request
            .json(&json!({"session": "s", "code": "1"}))
            .send()
            .await;
        let reply: Value = response.expect("a response").json().await.expect("JSON");
        reply["code"] == "heap_damaged"
    })
    .await;
}

fn delete_blobs(data_directory: &Path) {
    let directories = fs::read_dir(data_directory.join("blobs")).expect("the blobs");
    for directory in directories
        .flatten()
        .filter(|entry| entry.file_name().len() == 2)
    {
        for blob in fs::read_dir(directory.path())
            .expect("a directory")
            .flatten()
        {
            fs::remove_file(blob.path()).expect("delete a blob");
        }
    }
}
