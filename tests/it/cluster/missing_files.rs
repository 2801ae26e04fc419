//! Each kind of file and directory is removed in turn from a stopped node's data directory. The node must recover or
//! refuse to start, and putting the entry back must restore everything.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use cluster::log::{LogOptions, LogStore};
use reqwest::StatusCode;
use serde_json::json;

use super::blob_fixtures::{assert_session_intact, create_session, single_node};
use super::faults::copy_sparse;
use super::fleet::Fleet;
use crate::support::{program, run, wait_until};

/// One session is in the snapshot, and one in each of three log segments.
const SESSIONS: [&str; 4] = ["snapshot", "first", "middle", "last"];

/// Returns the path with `#` for each number, id or hash.
fn kind_of(path: &Path) -> String {
    let text = path.to_str().expect("the node writes UTF-8 names");
    let is_generated = |part: &str| {
        let name = part.trim_end_matches(['/', '.']);
        // `db` is the name of sled's data file.
        name.bytes().all(|byte| byte.is_ascii_hexdigit())
            && !(name == "db" && path.starts_with("state"))
    };
    let parts = text.split_inclusive(['/', '.']);
    parts
        .map(|part| if is_generated(part) { "#/" } else { part })
        .collect()
}

/// Lists the first, a middle and the last entry of each kind, relative to `root`.
fn samples(root: &Path) -> Vec<PathBuf> {
    let mut kinds: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(root.join(&directory)).expect("the directory can be listed") {
            let entry = entry.expect("the entry is readable");
            let path = directory.join(entry.file_name());
            if entry.file_type().expect("the entry is readable").is_dir() {
                pending.push(path.clone());
            }
            kinds.entry(kind_of(&path)).or_default().push(path);
        }
    }
    let mut samples = Vec::new();
    for mut paths in kinds.into_values() {
        paths.sort();
        let last = paths.len() - 1;
        samples.extend([0, last / 2, last].map(|index| paths[index].clone()));
    }
    samples.dedup();
    samples
}

/// Starts a new, small segment in a stopped node's log, which the node itself does only after 64 MiB.
async fn seal_log(directory: &Path) {
    let log = LogStore::open(LogOptions {
        segment_bytes: 1 << 20,
        ..LogOptions::new(directory.join("raft"))
    })
    .expect("the log opens");
    log.seal().await.expect("the segment is created");
    log.close().await;
}

/// Fills the cluster and kills it, so that the last writes may be only in the log.
async fn prepare(fleet: &mut Fleet) {
    fleet.add_flags(&["--verify-states=false"]);
    fleet.start_all().await;
    for session in SESSIONS {
        create_session(fleet, session).await;
        if session == "last" {
            break;
        }
        if session == "snapshot" {
            // A stop waits until the engine is stored.
            fleet.stop(0).await;
            fleet.start(0).await;
            let directory = fleet.members[0].directory.display().to_string();
            for command in ["snapshot", "purge"] {
                let mut admin = program();
                admin.args(["admin", "--directory-path", &directory, command]);
                let ended = run(&mut admin).await;
                assert_eq!(ended.code, Some(0), "{}", ended.err);
            }
            continue;
        }
        fleet.stop(0).await;
        seal_log(&fleet.members[0].directory).await;
        fleet.start(0).await;
    }
    assert_eq!(fleet.put(0, "newest", json!(1)).await.status(), 200);
    kill_all(fleet);
}

fn kill_all(fleet: &mut Fleet) {
    for index in 0..fleet.members.len() {
        fleet.kill(index);
    }
}

async fn assert_records_exist(fleet: &Fleet) {
    let sessions = SESSIONS.map(|name| format!("/api/sessions/{name}"));
    for path in sessions
        .iter()
        .map(String::as_str)
        .chain(["/api/tags/newest"])
    {
        let mut status = StatusCode::SERVICE_UNAVAILABLE;
        wait_until("a read", async || {
            status = fleet.get(0, path).await.0;
            !status.is_server_error()
        })
        .await;
        assert_eq!(status, StatusCode::OK, "{path}");
    }
}

async fn assert_whole(fleet: &Fleet) {
    assert_records_exist(fleet).await;
    for session in SESSIONS {
        assert_session_intact(fleet, session).await;
    }
}

/// Starts the first node without `entry`. Returns whether it runs.
async fn start_without(fleet: &mut Fleet, entry: &Path) -> bool {
    let logged_bytes = fleet.members[0].log().len();
    fleet.launch(0);
    let mut is_ready = false;
    wait_until("the node to be ready or to exit", async || {
        is_ready = fleet.is_ready(0).await;
        is_ready || fleet.has_exited(0)
    })
    .await;
    if !is_ready {
        assert!(!fleet.wait_for_exit(0).await.success());
        let log = fleet.members[0].log().split_off(logged_bytes);
        let remedies = ["put it back", "restore node.json", "intact directory"];
        assert!(remedies.iter().any(|remedy| log.contains(remedy)), "{log}");
        let path = fleet.members[0].directory.join(entry);
        assert!(!path.exists(), "the node has replaced the missing entry");
    }
    is_ready
}

fn put_back(aside: &Path, path: &Path) {
    if aside.is_dir() && path.exists() {
        copy_sparse(aside, path);
        fs::remove_dir_all(aside).expect("the directory can be deleted");
    } else {
        fs::create_dir_all(path.parent().expect("the path has a parent"))
            .expect("the directory can be created");
        fs::rename(aside, path).expect("the entry can be moved");
    }
}

async fn remove_each_entry(mut fleet: Fleet) {
    prepare(&mut fleet).await;
    let count = fleet.members.len();
    let original = |directory: &Path| directory.with_extension("original");
    for member in &fleet.members {
        fs::rename(&member.directory, original(&member.directory)).expect("the entry can be moved");
    }
    let directory = fleet.members[0].directory.clone();
    let aside = directory.with_extension("aside");
    let entries = samples(&original(&directory));
    let segments = entries
        .iter()
        .filter(|entry| kind_of(entry) == "raft/#/log");
    assert_eq!(segments.count(), 3, "{entries:?}");

    for entry in entries {
        println!("without {}", entry.display());
        for member in &fleet.members {
            copy_sparse(&original(&member.directory), &member.directory);
        }
        fs::rename(directory.join(&entry), &aside).expect("the entry can be moved");
        for index in 1..count {
            fleet.launch(index);
        }
        if start_without(&mut fleet, &entry).await {
            // The only copy of a blob cannot be recovered, and the sessions that need it report that.
            if count == 1 && entry.starts_with("blobs") {
                assert_records_exist(&fleet).await;
            } else {
                assert_whole(&fleet).await;
            }
            let checked = fleet.admin(&["blobs", "check"]).await;
            if count == 1 && entry.starts_with("blobs") && checked.code == Some(0) {
                assert_whole(&fleet).await;
            }
            wait_until("a reclaim", async || {
                fleet.admin(&["reclaim"]).await.code == Some(0)
            })
            .await;
            fleet.kill(0);
        } else {
            println!("  refused to start");
        }
        put_back(&aside, &directory.join(&entry));
        fleet.start(0).await;
        assert_whole(&fleet).await;
        if count > 1 {
            fleet.assert_same_state().await;
        }
        kill_all(&mut fleet);
        for member in &fleet.members {
            fs::remove_dir_all(&member.directory).expect("the directory can be deleted");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_survives_each_missing_entry() {
    Box::pin(remove_each_entry(single_node())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_of_three_survives_each_missing_entry() {
    Box::pin(remove_each_entry(Fleet::three_nodes_unstarted())).await;
}
