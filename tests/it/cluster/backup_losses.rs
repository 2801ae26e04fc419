//! A file that is missing from a directory of incremental backups never makes a blob look unused.

use std::fs::{self, File};
use std::path::Path;
use std::time::SystemTime;

use super::blob_fixtures::{blob_path, create_session, expect_exit, files, offline, single_node};
use super::fleet::Fleet;
use crate::support::{program, run};

/// Saves a backup, and returns its file.
async fn save(fleet: &Fleet, keep: &str) -> String {
    let into = fleet.path("backups");
    let arguments = ["--json", "backup", "save", "--into", &into, "--keep", keep];
    let report = expect_exit(0, &fleet.admin(&arguments).await);
    report["file"].as_str().expect("a path").to_owned()
}

async fn discard(fleet: &Fleet, session: &str) {
    let url = fleet.members[0].url(&format!("/api/sessions/{session}"));
    let reply = fleet.client.delete(url).send().await.expect("a response");
    assert_eq!(reply.status(), 204);
    fleet.admin_ok(&["reclaim"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pruning_spares_the_blobs_of_a_missing_backup() {
    let mut fleet = single_node();
    fleet.start_all().await;
    let repository = fleet.path("backups");
    let references = format!("{repository}/backup-references");
    let aside = fleet.path("aside");
    let pruned = create_session(&fleet, "pruned").await;
    let shared = create_session(&fleet, "shared").await;
    save(&fleet, "9").await;
    discard(&fleet, "pruned").await;
    let private = create_session(&fleet, "private").await;
    let missing = save(&fleet, "9").await;
    discard(&fleet, "shared").await;
    discard(&fleet, "private").await;

    fs::rename(&missing, &aside).expect("moved");
    save(&fleet, "1").await;
    assert!(!blob_path(&repository, &pruned).exists());
    // Nothing lists these blobs now, as in a directory that an earlier release wrote.
    fs::remove_dir_all(&references).expect("removed");
    save(&fleet, "1").await;
    fs::rename(&aside, &missing).expect("moved");
    expect_exit(0, &offline(&["backup", "verify", &missing]).await);

    fs::remove_file(&missing).expect("removed");
    for list in files(&references, ".missing") {
        File::open(list)
            .and_then(|file| file.set_modified(SystemTime::UNIX_EPOCH))
            .expect("backdated");
    }
    save(&fleet, "1").await;
    for blob in [shared, private] {
        assert!(!blob_path(&repository, &blob).exists());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_part_or_a_damaged_backup_affects_nothing_else() {
    let mut fleet = single_node();
    fleet.start_all().await;
    let repository = fleet.path("backups");
    let aside = fleet.path("aside");
    let old = create_session(&fleet, "old").await;
    let first = save(&fleet, "9").await;
    discard(&fleet, "old").await;
    for part in [
        blob_path(&repository, &old),
        files(&format!("{repository}/backup-references"), ".blobs")[0]
            .clone()
            .into(),
        Path::new(&repository).join("LOCK"),
    ] {
        fs::rename(&part, &aside).expect("moved");
        save(&fleet, "9").await;
        fs::rename(&aside, &part).expect("moved");
        expect_exit(0, &offline(&["backup", "verify", &first]).await);
    }

    // An unreadable backup keeps its own blobs, but not those of the others.
    let other = create_session(&fleet, "other").await;
    save(&fleet, "9").await;
    discard(&fleet, "other").await;
    fs::write(&first, "damaged").expect("written");
    let last = save(&fleet, "1").await;
    assert!(blob_path(&repository, &old).exists());
    assert!(!blob_path(&repository, &other).exists());

    // A node in this directory would collect the backups' blobs.
    let restored = offline(&["backup", "restore", &last, &repository]).await;
    let started = run(program().args(["--http-port", "0", "--directory-path", &repository])).await;
    for refusal in [restored, started] {
        assert!(
            refusal.err.contains("another data directory"),
            "{refusal:?}"
        );
    }
    save(&fleet, "1").await;
}
