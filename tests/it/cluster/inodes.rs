//! A disk without free inodes counts as full, however many bytes are free.

use std::fs::{self, File};
use std::path::Path;

use reqwest::StatusCode;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::blob_fixtures::{assert_session_intact, create_session, single_node};
use super::disk::mount_tmpfs;
use super::faults::Unmount;
use super::fleet::Fleet;
use crate::support::{Node, program, run, wait_until};

/// Mounts a file system with free bytes to spare. With 0 inodes, it reports no count.
fn mount(directory: &Path, inodes: u64) -> Option<Unmount> {
    // The first mount reports a skipped test. A file system that counts its inodes cannot stop that.
    drop(mount_tmpfs(directory)?);
    let mounted = std::process::Command::new("mount")
        .args([
            "-t",
            "tmpfs",
            "-o",
            &format!("size=4g,nr_inodes={inodes}"),
            "tmpfs",
        ])
        .arg(directory)
        .status();
    assert!(mounted.expect("mount runs").success());
    Some(Unmount(directory.to_owned()))
}

/// Creates empty files until this many inodes are free.
fn leave_inodes(directory: &Path, free: u64) {
    let filler = directory.join("filler");
    fs::create_dir_all(&filler).expect("the directory can be created");
    let mut number = fs::read_dir(&filler).expect("a directory").count();
    while rustix::fs::statvfs(directory)
        .expect("statvfs succeeds")
        .f_favail
        > free
    {
        number += 1;
        // The node may have taken the last inode.
        drop(File::create(filler.join(number.to_string())));
    }
}

async fn node_status(fleet: &Fleet) -> Value {
    fleet.status().await["nodes"][0].take()
}

async fn wait_for_level(fleet: &Fleet, level: &str) {
    wait_until(level, async || node_status(fleet).await["disk"] == level).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_inodes_refuses_writes_restarts_and_recovers() {
    let mut fleet = single_node();
    let directory = fleet.members[0].directory.clone();
    let Some(_unmount) = mount(&directory, 2000) else {
        return;
    };
    fleet.start(0).await;
    create_session(&fleet, "kept").await;
    create_session(&fleet, "deleted").await;

    leave_inodes(&directory, 150);
    wait_for_level(&fleet, "low").await;
    fleet
        .wait_for_metric(0, "mcp_v8_disk_free_inodes", 100..200)
        .await;
    let status = fleet.admin(&["status"]).await;
    assert_eq!(status.code, Some(1), "{}", status.out);
    assert!(status.out.contains("inodes and"), "{}", status.out);
    let upload = fleet.members[0].url("/api/sessions/kept/files/more");
    let upload = fleet.client.put(upload).body(vec![7; 300_000]).send().await;
    assert_eq!(upload.unwrap().status(), StatusCode::INSUFFICIENT_STORAGE);

    leave_inodes(&directory, 0);
    wait_for_level(&fleet, "full").await;
    let snapshot = fleet.admin(&["snapshot"]);
    let waits = wait_until("the snapshot to wait", async || {
        fleet.members[0].log().contains("snapshot is waiting")
    });
    tokio::select! {
        ended = snapshot => panic!("the snapshot has ended: {} {}", ended.out, ended.err),
        () = waits => {}
    }
    assert_eq!(fleet.get(0, "/api/sessions/kept").await.0, StatusCode::OK);

    // The reserve is enough to start, to delete and to reclaim.
    fleet.kill(0);
    leave_inodes(&directory, 0);
    fleet.start(0).await;
    wait_for_level(&fleet, "low").await;
    let delete = fleet
        .client
        .delete(fleet.members[0].url("/api/sessions/deleted"));
    assert!(delete.send().await.unwrap().status().is_success());
    fleet.admin_ok(&["reclaim"]).await;

    fs::remove_dir_all(directory.join("filler")).unwrap();
    wait_for_level(&fleet, "roomy").await;
    assert_session_intact(&fleet, "kept").await;
    wait_until("the reserve", async || {
        fs::read_dir(directory.join("reserve-inodes"))
            .unwrap()
            .count()
            == 32
    })
    .await;
    fleet.kill(0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_without_inodes_deletes_a_session() {
    let mut fleet = Fleet::three_nodes_unstarted();
    let directories = Vec::from_iter(fleet.members.iter().map(|it| it.directory.clone()));
    let mounts = directories.iter().map(|directory| mount(directory, 2000));
    let Some(_unmounts) = mounts.collect::<Option<Vec<_>>>() else {
        return;
    };
    fleet.start_all().await;
    create_session(&fleet, "deleted").await;
    for directory in &directories {
        leave_inodes(directory, 0);
    }
    wait_until("all disks to be full", async || {
        let status = fleet.status().await;
        (0..3).all(|index| status["nodes"][index]["disk"] == "full")
    })
    .await;

    let url = fleet.members[1].url("/api/sessions/deleted");
    let deleted = fleet.client.delete(url).send().await.unwrap();
    assert!(deleted.status().is_success(), "{:?}", deleted.text().await);
    let (status, _) = fleet.get(1, "/api/sessions/deleted").await;
    assert_eq!(status, StatusCode::NOT_FOUND);
    fleet.admin_ok(&["reclaim"]).await;
    for index in 0..3 {
        fleet.kill(index);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_forecast_follows_the_inodes() {
    let mut fleet = single_node();
    let directory = fleet.members[0].directory.clone();
    let Some(_unmount) = mount(&directory, 20_000) else {
        return;
    };
    fleet.start(0).await;
    let started = std::time::Instant::now();
    let mut forecast = Value::Null;
    wait_until("a forecast", async || {
        leave_inodes(&directory, 19_000 - 200 * started.elapsed().as_secs());
        forecast = node_status(&fleet).await["disk_forecast"].take();
        forecast.is_object()
    })
    .await;
    let secs = forecast["full_in_secs"].as_u64();
    assert!(secs.is_some_and(|secs| secs < 120), "{forecast}");
    assert!(
        forecast["summary"].to_string().contains("inodes per hour"),
        "{forecast}"
    );
    fleet.kill(0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_system_without_an_inode_count_is_never_short_of_inodes() {
    let mut fleet = single_node();
    let Some(_unmount) = mount(&fleet.members[0].directory, 0) else {
        return;
    };
    fleet.start(0).await;
    create_session(&fleet, "kept").await;
    fleet.admin_ok(&["snapshot"]).await;
    fleet.admin_ok(&["compact"]).await;
    let status = node_status(&fleet).await;
    assert_eq!(status["disk"], "roomy");
    assert_eq!(status["disk_free_inodes"], json!(null));
    fleet.kill(0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_default_directory_is_not_replaced_with_an_empty_one() {
    let root = tempfile::tempdir().unwrap();
    let home = root.path().join("home");
    let Some(_unmount) = mount(&home, 2000) else {
        return;
    };
    let command = || {
        let mut command = program();
        // Without a minimum, the node has no reserve.
        command.args(["--http-port=0", "--disk-free-min-mb=0"]);
        command
            .env("XDG_DATA_HOME", &home)
            .env("TMPDIR", root.path());
        command
    };
    let node = Node::spawn(command(), 1).await;
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    leave_inodes(&home, 0);
    let ended = run(&mut command()).await;
    assert!(
        ended.err.contains("free some space or inodes"),
        "{}",
        ended.err
    );
    assert!(!root.path().join("mcp-v8-heaps").exists());
}
