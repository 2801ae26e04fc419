//! A cluster deletes only its own files from its bucket, its backups and its data directory.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use super::bucket::{node, s3, wait_until_archived};
use super::engines::admin;
use super::run;
use crate::support::s3_server::BUCKET;
use crate::support::{program, run as run_program};

const EARLIER: &str = "archive/0123456789abcdef0123456789abcdef";
const UNRELATED: &str = "archive/fedcba9876543210fedcba9876543210";
const SNAPSHOT: &str = "state-00000000000000000001";
const MONTH: Duration = Duration::from_secs(30 * 86_400);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_deletion_spares_foreign_files() {
    let (objects, server) = s3().await;
    let bucket = objects.path().join(BUCKET);
    let plant = |key: &str| {
        let path = bucket.join(key);
        fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        File::create(&path)
            .and_then(|file| file.set_modified(SystemTime::now() - MONTH))
            .expect("written");
        path
    };
    let mut foreign = Vec::from(
        [
            "archive/2025/invoices.csv",
            "archive/2025/left",
            "archive/2025/log-01-31",
            "archive/2026/state-7",
            "archive/notes.txt",
            &format!("{EARLIER}/notes.txt"),
            &format!("{EARLIER}/copy/{SNAPSHOT}"),
            "blobs/photo.jpg",
        ]
        .map(plant),
    );
    let directory = tempfile::tempdir().expect("a directory");
    let node = node(&server, directory.path(), &[]).await;
    run(&node, "s", "1").await;
    wait_until_archived(&node).await;
    let superseded = [SNAPSHOT, "left"].map(|name| plant(&format!("{EARLIER}/{name}")));
    // Nothing shows that this cluster has superseded the other archive.
    let unrelated = plant(&format!("{UNRELATED}/{SNAPSHOT}"));
    admin(directory.path(), &["blobs", "check"]).await;
    assert!(superseded.iter().all(|path| !path.exists()));
    assert!(unrelated.exists() && !bucket.join(UNRELATED).join("left").exists());

    let claim = fs::read(bucket.join("claim.json")).expect("the claim");
    let claim: serde_json::Value = serde_json::from_slice(&claim).expect("JSON");
    let own = claim["cluster_id"].as_str().expect("an id");
    for name in ["state-1", "log-1-2", &format!("copy/{SNAPSHOT}")] {
        foreign.push(plant(&format!("archive/{own}/{name}")));
    }
    super::packing::kill(node).await;
    let backups = tempfile::tempdir().expect("a directory");
    let restored = tempfile::tempdir().expect("a directory");
    let blob_folders = ["", "blobs", "blobs/ab", "blobs/unfinished", "blobs/damaged"];
    let node_folders = [
        "raft",
        "state",
        "snapshots",
        "checkouts",
        "restore",
        "mcp-servers",
    ];
    let mut folders = vec![restored.path().join("snapshots")];
    folders.extend(node_folders.map(|folder| directory.path().join(folder)));
    for root in [directory.path(), backups.path(), &bucket] {
        folders.extend(blob_folders.map(|folder| root.join(folder)));
    }
    for folder in folders {
        for name in [
            "notes.txt",
            "zz",
            "007",
            "2025.log",
            "2025-01/a",
            "backup-of-mine.unfinished",
            "backup-7.tar",
            &"cd".repeat(33),
        ] {
            foreign.push(plant(folder.join(name).to_str().expect("UTF-8")));
        }
    }
    let _node = super::bucket::node(&server, directory.path(), &[]).await;
    let into = format!("backup save --keep 1 --into {}", backups.path().display());
    let file = backups.path().join("file").display().to_string();
    let save = format!("backup save {file}");
    let restore = format!("backup restore {file} {}", restored.path().display());
    for command in [
        &into[..],
        "erase session s --yes",
        "blobs check",
        "reclaim",
        &into,
        &save,
        &restore,
    ] {
        let (code, _, errors) =
            admin(directory.path(), &command.split(' ').collect::<Vec<_>>()).await;
        assert_eq!(code, Some(0), "{command}: {errors}");
    }
    let (_, _, errors) = admin(
        directory.path(),
        &[
            "backup",
            "save",
            "--into",
            directory.path().to_str().expect("UTF-8"),
        ],
    )
    .await;
    assert!(errors.contains("another directory"), "{errors}");
    foreign.retain(|path| !path.exists());
    assert!(foreign.is_empty(), "deleted: {foreign:?}");
    assert!(!bucket.join("archive/2026/left").exists());

    // The cluster's garbage collection would delete the blobs of this backup.
    let mut command = program();
    command
        .envs(server.environment())
        .args(["admin", "--directory-path"])
        .arg(directory.path());
    let refused =
        run_program(command.args(["backup", "save", "--into", &format!("s3://{BUCKET}")])).await;
    assert!(
        refused.code == Some(1) && refused.err.contains("another prefix"),
        "{refused:?}"
    );
    plant("backups/backup-00000000000000000007.mcpv8");
    let mut command = program();
    command
        .envs(server.environment())
        .arg("--directory-path")
        .arg(restored.path());
    let refused = run_program(command.args([
        "--http-port",
        "0",
        "--s3-bucket",
        BUCKET,
        "--s3-prefix",
        "backups",
    ]))
    .await;
    assert!(refused.err.contains("holds backups"), "{refused:?}");
}
