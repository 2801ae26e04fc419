//! A cluster deletes only its own objects from a bucket that has other users.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use super::bucket::{node, s3};
use super::engines::admin;
use super::run;
use crate::support::s3_server::BUCKET;
use crate::support::{program, run as run_program, wait_until};

const EARLIER: &str = "archive/0123456789abcdef0123456789abcdef";
const SNAPSHOT: &str = "state-00000000000000000001";
const MONTH: Duration = Duration::from_secs(30 * 86_400);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pruning_and_erasure_spare_foreign_objects() {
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
    let superseded = [SNAPSHOT, "left"].map(|name| plant(&format!("{EARLIER}/{name}")));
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
    wait_until("the pruning of the earlier archive", async || {
        superseded.iter().all(|path| !path.exists())
    })
    .await;

    let claim = fs::read(bucket.join("claim.json")).expect("the claim");
    let claim: serde_json::Value = serde_json::from_slice(&claim).expect("JSON");
    let own = claim["cluster_id"].as_str().expect("an id");
    for name in ["state-1", "log-1-2", &format!("copy/{SNAPSHOT}")] {
        foreign.push(plant(&format!("archive/{own}/{name}")));
    }
    let (code, _, errors) = admin(directory.path(), &["erase", "session", "s", "--yes"]).await;
    assert_eq!(code, Some(0), "{errors}");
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
}
