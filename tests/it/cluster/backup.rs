//! Backups capture the whole cluster while it runs, and can be restored to a cluster of any size.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use reqwest::StatusCode;
use serde_json::{Value, json};

use super::blob_fixtures::{create_session, expect_exit, flip_bit};
use super::fleet::Fleet;
use crate::sessions::exec_with_retries;
use crate::support::s3_server::{BUCKET, S3Server};
use crate::support::{ProcessOutput, program, run, wait_until};

/// Code whose delta is large enough to be stored as a blob.
const LARGE: &str = "var big = Array.from({length: 30_000}, (_, i) => 'x' + i * 7919); big.length";

async fn run_offline_backup_command(arguments: &[&str]) -> ProcessOutput {
    let mut command = program();
    run(command
        .args(["admin", "-o", "json", "backup"])
        .args(arguments))
    .await
}

fn text(path: &Path) -> &str {
    path.to_str().expect("text")
}

async fn exec(fleet: &Fleet, index: usize, session: &str, code: &str) -> Value {
    let body = json!({"code": code, "session": session});
    exec_with_retries(fleet, index, &body).await["result"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restores_backup_to_one_node_and_grows_to_three() {
    let mut fleet = Fleet::start_three_nodes().await;
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("cluster.backup");
    assert_eq!(exec(&fleet, 0, "s", "globalThis.n = 1").await, 1);
    assert_eq!(exec(&fleet, 1, "s", LARGE).await, 30_000);
    fleet.put(2, "tag", json!({"kept": true})).await;
    // Take the backup during concurrent writes.
    let mut written = 0;
    let saved = {
        let arguments = ["backup", "save", text(&file)];
        let mut save = std::pin::pin!(fleet.admin(&arguments));
        loop {
            let name = format!("during-{written}");
            tokio::select! {
                saved = &mut save => break saved,
                _ = fleet.put(written % 3, &name, json!(1)) => written += 1,
            }
        }
    };
    assert_eq!(saved.code, Some(0), "{saved:?}");
    assert!(written > 0, "no write completed during the backup");
    // This later write must not appear in the backup.
    assert_eq!(exec(&fleet, 0, "s", "n = 99").await, 99);
    let mode = file
        .metadata()
        .expect("the file exists")
        .permissions()
        .mode();
    assert_eq!(mode & 0o077, 0, "only the owner may access the backup");
    let verified = run_offline_backup_command(&["verify", text(&file)]).await;
    assert_eq!(verified.code, Some(0), "{verified:?}");
    let verified: Value = serde_json::from_str(&verified.out).expect("JSON");
    assert!(
        verified["blobs"].as_u64().is_some_and(|blobs| blobs >= 1),
        "{verified}"
    );
    for index in 0..3 {
        fleet.kill(index);
        std::fs::remove_dir_all(&fleet.members[index].directory)
            .expect("the directory can be removed");
    }

    // Restore to one node with a different name, then let two more nodes join.
    let mut restored = Fleet::new();
    let first = restored.add("m1", &[]);
    let into = restored.members[first].directory.clone();
    let told =
        run_offline_backup_command(&["restore", text(&file), text(&into), "--node-id", "m1"]).await;
    assert_eq!(told.code, Some(0), "{told:?}");
    assert!(told.err.contains("revoked after the backup"), "{told:?}");
    let told: Value = serde_json::from_str(&told.out).expect("JSON");
    assert_eq!(told["state_hash"], verified["state_hash"]);
    assert_ne!(told["cluster_id"], verified["cluster_id"]);
    restored.start(first).await;
    assert_eq!(exec(&restored, first, "s", "++n").await, 2);
    assert_eq!(
        exec(&restored, first, "s", "big[29_999]").await,
        "x237562081"
    );
    let (status, tag) = restored.get(first, "/api/tags/tag").await;
    assert_eq!(
        (status, &tag["value"]),
        (StatusCode::OK, &json!({"kept": true}))
    );
    let join = restored.members[first].endpoint();
    for name in ["m2", "m3"] {
        let index = restored.add(name, &["--join", &join]);
        restored.start(index).await;
    }
    wait_until("three voters", async || {
        let told = restored.admin_ok(&["members", "-o", "json"]).await;
        let told: Value = serde_json::from_str(&told).expect("JSON");
        let members = told["members"].as_array().cloned().unwrap_or_default();
        members
            .iter()
            .filter(|member| member["role"] != "learner")
            .count()
            == 3
    })
    .await;
    // The restored data is replicated to a majority again, so it no longer depends on the first node.
    assert_eq!(exec(&restored, 1, "s", "++n").await, 3);
    restored.assert_same_state().await;
    // Restoring into a directory that a node already uses fails.
    let again = run_offline_backup_command(&["restore", text(&file), text(&into)]).await;
    assert_eq!(again.code, Some(1), "{again:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn takes_scheduled_backups_and_rejects_corrupt_ones() {
    let directory = tempfile::tempdir().expect("a directory");
    let backups = directory.path().join("backups");
    let mut fleet = Fleet::new();
    let flags = [
        "--backup-dir",
        text(&backups),
        "--backup-secs",
        "1",
        "--backup-count",
        "2",
    ];
    fleet.add("n1", &flags);
    fleet.start_all().await;
    exec(&fleet, 0, "s", LARGE).await;
    let found = || {
        let entries = std::fs::read_dir(&backups).into_iter().flatten().flatten();
        let mut files: Vec<_> = entries
            .map(|entry| entry.path())
            .filter(|path| path.extension().is_some_and(|it| it == "mcpv8"))
            .collect();
        files.sort();
        files
    };
    let mut seen = std::collections::BTreeSet::new();
    let mut count = 0;
    wait_until("old backups to be pruned", async || {
        count += 1;
        fleet.put(0, &format!("tag-{count}"), json!(count)).await;
        seen.extend(found());
        seen.len() > 3
    })
    .await;
    assert!(
        found().len() <= 3,
        "expected two retained backups and at most one new one"
    );
    fleet.kill(0);
    let file = found().pop().expect("a backup");
    assert_eq!(
        run_offline_backup_command(&["verify", text(&file)])
            .await
            .code,
        Some(0)
    );
    let bytes = std::fs::read(&file).expect("the file can be read");
    let wrong = directory.path().join("wrong");
    for place in [0, 20, bytes.len() / 3, bytes.len() - 1] {
        let mut flipped = bytes.clone();
        flipped[place] ^= 4;
        std::fs::write(&wrong, flipped).expect("the file can be written");
        let told = run_offline_backup_command(&["verify", text(&wrong)]).await;
        assert_eq!(told.code, Some(1), "{place}: {told:?}");
        let into = directory.path().join("into");
        let told = run_offline_backup_command(&["restore", text(&wrong), text(&into)]).await;
        assert_eq!(told.code, Some(1), "{place}: {told:?}");
    }
    // A failed restore leaves the directory usable for another attempt.
    let into = directory.path().join("into");
    let told = run_offline_backup_command(&["restore", text(&file), text(&into)]).await;
    assert_eq!(told.code, Some(0), "{told:?}");
}

/// A second backup copies only the new blobs, and is still complete.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_in_one_directory_share_their_blobs() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--blob-check-secs", "1", "--heap-ttl-secs", "1"]);
    fleet.start_all().await;
    let directory = tempfile::tempdir().expect("a directory");
    let into = directory.path().join("backups");
    let save = async |more: &[&str]| {
        let arguments = ["-o", "json", "backup", "save", "--into", text(&into)];
        let told = fleet.admin_ok(&[&arguments[..], more].concat()).await;
        serde_json::from_str::<Value>(&told).expect("JSON")
    };
    let blobs = || {
        let entries = std::fs::read_dir(into.join("blobs"))
            .into_iter()
            .flatten()
            .flatten();
        let folders = entries.filter(|entry| entry.file_name().len() == 2);
        let files = folders.flat_map(|entry| std::fs::read_dir(entry.path()).into_iter().flatten());
        let files = files.flatten().map(|file| {
            let made = file
                .metadata()
                .and_then(|it| it.modified())
                .expect("the file exists");
            (file.path(), made)
        });
        files.collect::<std::collections::BTreeMap<_, _>>()
    };
    exec(&fleet, 0, "s", LARGE).await;
    wait_until("the engine's own blobs", async || {
        let told = fleet.admin_ok(&["engines", "-o", "json"]).await;
        told.contains("\"kept\": true")
    })
    .await;
    let first = save(&[]).await;
    let before = blobs();
    assert!(!before.is_empty());
    exec(&fleet, 0, "s", &LARGE.replace("big", "more")).await;
    let second = save(&[]).await;
    let after = blobs();
    assert_eq!(after.len(), before.len() + 1, "exactly one blob is new");
    assert!(
        before.iter().all(|blob| after.get(blob.0) == Some(blob.1)),
        "the existing blobs must not be rewritten"
    );
    assert_eq!(
        second["blobs"].as_u64(),
        first["blobs"].as_u64().map(|blobs| blobs + 1)
    );
    let file = second["file"].as_str().expect("a path").to_owned();
    assert!(
        second["bytes"].as_u64() < second["blob_bytes"].as_u64(),
        "{second}"
    );

    // It restores like any other backup, using the blobs stored next to it.
    let restored = directory.path().join("restored");
    let told = run_offline_backup_command(&["restore", &file, text(&restored)]).await;
    assert_eq!(told.code, Some(0), "{told:?}");
    let new = after
        .keys()
        .find(|path| !before.contains_key(*path))
        .expect("one blob is new");
    let whole = std::fs::read(new).expect("the file exists");
    let mut spoilt = whole.clone();
    spoilt[whole.len() / 2] ^= 1;
    std::fs::write(new, &spoilt).expect("the file can be written");
    let told = run_offline_backup_command(&["verify", &file]).await;
    assert_eq!(told.code, Some(1), "{told:?}");
    // The next save copies the blob again.
    save(&[]).await;
    assert_eq!(
        std::fs::read(new).expect("the blob was copied again"),
        whole
    );

    // Pruning old backups also deletes the blobs that only they referenced.
    let delete = fleet.client.delete(fleet.members[0].url("/api/sessions/s"));
    assert_eq!(delete.send().await.expect("a response").status(), 204);
    wait_until("the heaps to be garbage-collected", async || {
        let told = fleet.admin_ok(&["contents", "-o", "json"]).await;
        let told: Value = serde_json::from_str(&told).expect("JSON");
        // A blob is unreferenced for only a second before it is collected, so count the referenced ones.
        let count = |field: &str| told[field].as_u64().expect("a number");
        told["heaps"] == 0 && count("blobs") - count("loose_blobs") + 2 <= after.len() as u64
    })
    .await;
    let last = save(&["--keep", "1"]).await;
    let files = std::fs::read_dir(&into)
        .expect("the directory exists")
        .flatten();
    let files = files.filter(|file| file.path().extension().is_some_and(|it| it == "mcpv8"));
    assert_eq!(files.count(), 1);
    assert_eq!(
        blobs().len() as u64,
        last["blobs"].as_u64().expect("a number")
    );
}

/// Backups in a bucket share blobs as they do in a directory, and a whole cluster can be restored from one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_in_a_bucket_share_their_blobs() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    fleet.start_all().await;
    let directory = tempfile::tempdir().expect("a directory");
    let served = directory.path().join("served");
    let server = S3Server::start(&served).await;
    let url = format!("s3://{BUCKET}/backups/of-n1");
    let endpoint = fleet.members[0].endpoint();
    let admin = async |arguments: &[&str]| {
        let mut command = program();
        command.envs(server.environment());
        command.args(["admin", "--endpoints", &endpoint, "-o", "json", "backup"]);
        run(command.args(arguments)).await
    };
    let save = async || {
        let told = admin(&["save", "--into", &url]).await;
        assert_eq!(told.code, Some(0), "{told:?}");
        serde_json::from_str::<Value>(&told.out).expect("JSON")
    };
    let blobs = || {
        let folders = std::fs::read_dir(served.join(BUCKET).join("backups/of-n1/blobs"));
        let folders = folders.into_iter().flatten().flatten();
        let files = folders.flat_map(|entry| std::fs::read_dir(entry.path()).into_iter().flatten());
        let files = files.flatten().map(|file| file.path());
        files.collect::<std::collections::BTreeSet<_>>()
    };
    exec(&fleet, 0, "s", LARGE).await;
    let first = save().await;
    let before = blobs();
    assert!(!before.is_empty());
    exec(&fleet, 0, "s", &LARGE.replace("big", "more")).await;
    let second = save().await;
    let after = blobs();
    assert!(after.is_superset(&before) && after.len() > before.len());
    assert_ne!(first["file"], second["file"]);

    let file = second["file"].as_str().expect("a URL").to_owned();
    let mut restored = Fleet::new();
    restored.add("m1", &[]);
    let into = restored.members[0].directory.clone();
    let told = admin(&["restore", &file, text(&into), "--node-id", "m1"]).await;
    assert_eq!(told.code, Some(0), "{told:?}");
    restored.start(0).await;
    assert_eq!(exec(&restored, 0, "s", "more.length").await, 30_000);

    // Verification fails for a backup with a corrupt blob and for a backup that does not exist.
    let new = after.difference(&before).next().expect("a new blob");
    std::fs::write(new, "spoilt").expect("the file can be written");
    for wrong in [&file, &format!("{url}/backup-none.mcpv8")] {
        let told = admin(&["verify", wrong]).await;
        assert_eq!(told.code, Some(1), "{told:?}");
    }
    // The next save copies the blob again, which also repairs the earlier backup.
    save().await;
    expect_exit(0, &admin(&["verify", &file]).await);

    let blob = create_session(&fleet, "victim").await;
    flip_bit(&fleet.members[0].directory, &blob);
    let partial = expect_exit(1, &admin(&["save", "--into", &url]).await);
    assert_eq!(partial["affected_sessions"], json!(["victim"]));
    let target = fleet.path("partial");
    let restore = [
        "restore",
        partial["file"].as_str().expect("a URL"),
        &target,
        "--allow-partial",
    ];
    expect_exit(1, &admin(&restore[..3]).await);
    expect_exit(0, &admin(&restore).await);

    let told = admin(&["save", "--into", &url, "--keep", "1"]).await;
    assert_eq!(told.code, Some(1), "{told:?}");
    let told = admin(&["save", "--into", "s3://nowhere"]).await;
    assert!(told.err.contains("nowhere"), "{told:?}");
}
