//! One missing thing never shows that a bucket is empty or an object unused.

use std::fs;
use std::time::Duration;

use tokio::process::Command;

use super::bucket::{LARGE, wait_until_archived};
use super::bucket_fixture::{
    BucketFixture, DAY, assert_session_intact, copy_directory, create_session, stop,
};
use super::engines::admin;
use super::packing::{kill, wait_until_packed};
use super::{node_in, result_text, run};
use crate::access::released;
use crate::support::s3_server::BUCKET;
use crate::support::{Node, program, run as run_program, wait_until};

/// Creates a delta that every release stores as a blob.
const NOISE: &str = "var noise = new Float64Array(300000).map(Math.random); noise.length";

/// A stopped cluster with every kind of blob: an engine, packs of files, a history pack and a delta.
async fn filled() -> BucketFixture {
    let bucket = BucketFixture::new().await;
    let config = bucket.path("eager.toml");
    fs::write(&config, "[history]\npack-after-secs = 1").expect("written");
    let mut command = bucket.command("original");
    command.arg("--config").arg(config);
    let node = Node::spawn(command, 1).await;
    create_session(&node, "early").await;
    wait_until_packed(&node, 1).await;
    stop(node).await;
    let node = bucket.start("original").await;
    run(&node, "early", LARGE).await;
    create_session(&node, "late").await;
    stop(node).await;
    copy_directory(&bucket.objects, &bucket.path("objects"));
    bucket
}

async fn assert_everything_restored(bucket: &BucketFixture) {
    let node = bucket.start("final").await;
    assert_session_intact(&node, "early").await;
    assert_session_intact(&node, "late").await;
    assert_eq!(result_text(&node, "early", "typeof big").await, "'string'");
    kill(node).await;
    fs::remove_dir_all(bucket.path("final")).expect("removed");
}

/// Removes `keys` from the result of [`filled`], once for a node with its directory and once for an empty node, which
/// must name `remedy` or, without one, recover. Putting the objects back must then restore everything.
async fn survives_the_loss(bucket: &BucketFixture, keys: &[String], remedy: Option<&str>) {
    assert!(!keys.is_empty());
    for has_directory in [true, false] {
        println!("without {keys:?}; with a directory: {has_directory}");
        copy_directory(&bucket.path("objects"), &bucket.objects);
        bucket.take(keys);
        let blobs = bucket.keys("blobs/");
        if has_directory {
            copy_directory(&bucket.path("original"), &bucket.path("node"));
        }
        if let Some(remedy) = remedy.filter(|_| !has_directory) {
            bucket.assert_refusal(remedy).await;
        } else {
            let node = bucket.start("node").await;
            wait_until_archived(&node).await;
            let (code, report) = bucket.maintain("node").await;
            assert!(code == Some(0) || !has_directory, "{report}");
            stop(node).await;
            fs::remove_dir_all(bucket.path("node")).expect("removed");
        }
        let deleted: Vec<_> = blobs.iter().filter(|key| !bucket.has(key)).collect();
        assert!(deleted.is_empty(), "deleted: {deleted:?}");
        bucket.put_back(keys);
        assert_everything_restored(bucket).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_without_its_claim_is_not_empty() {
    let bucket = BucketFixture::new().await;
    let node = bucket.start("first").await;
    let blob = create_session(&node, "session").await;
    kill(node).await;
    let claim = bucket.keys("claim.json");
    bucket.take(&claim);

    let node = bucket.start("second").await;
    assert_eq!(bucket.maintain("second").await.0, Some(0));
    assert_session_intact(&node, "session").await;
    kill(node).await;

    // Only the blobs are left.
    bucket.take(&[claim, bucket.keys("archive/")].concat());
    bucket.assert_refusal("Put them back").await;
    assert!(bucket.has(&blob));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clean_stop_repairs_the_archive() {
    let bucket = BucketFixture::new().await;
    // With the longest period, no regular check comes before the stop.
    let mut command = bucket.command("first");
    command.env("MCP_V8_S3_CLAIM_SECS", "5");
    let node = Node::spawn(command, 1).await;
    create_session(&node, "session").await;
    wait_until_archived(&node).await;
    bucket.take(&bucket.keys("archive/"));
    stop(node).await;
    let node = bucket.start("second").await;
    assert_session_intact(&node, "session").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_the_loss_of_each_object_of_the_archive() {
    let bucket = filled().await;
    let log = bucket.keys("/log-");
    let middle = log.len() / 2;
    let put_back = Some("Put the missing object back");
    for (keys, remedy) in [
        (&bucket.keys("claim.json")[..], None),
        (&bucket.keys("/state-"), put_back),
        (&log[middle..=middle], put_back),
        (&log[log.len() - 1..], put_back),
    ] {
        survives_the_loss(&bucket, keys, remedy).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_the_loss_of_each_folder() {
    let bucket = filled().await;
    let archive = bucket.keys("archive/");
    let all_but_blobs = [bucket.keys("claim.json"), archive.clone()].concat();
    for (keys, remedy) in [
        (bucket.keys("blobs/"), None),
        (archive, Some("Put the missing object back")),
        (all_but_blobs, Some("Put them back")),
    ] {
        survives_the_loss(&bucket, &keys, remedy).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_the_loss_of_each_kind_of_blob() {
    let bucket = filled().await;
    let mut blobs = bucket.keys("blobs/");
    let magic = |key: &String| fs::read(bucket.objects.join(key)).expect("read")[..8].to_vec();
    blobs.sort_by_cached_key(magic);
    blobs.dedup_by_key(|key| magic(key));
    assert!(blobs.len() >= 4, "{blobs:?}");
    for blob in blobs {
        survives_the_loss(&bucket, &[blob], None).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovered_cluster_never_falls_back_to_its_predecessor() {
    let bucket = BucketFixture::new().await;
    let node = bucket.start("first").await;
    create_session(&node, "early").await;
    stop(node).await;
    let first_claim = fs::read(bucket.objects.join("claim.json")).expect("a claim");
    let node = bucket.start("second").await;
    create_session(&node, "late").await;
    stop(node).await;
    let second_id = bucket.claim()["cluster_id"].take();
    let folder = format!("archive/{}/", second_id.as_str().expect("an id"));
    let all = bucket.keys(&folder);
    for (keys, remedy) in [
        (
            bucket.keys(&format!("{folder}state-")),
            "snapshot is missing",
        ),
        (all.clone(), "snapshot is missing"),
        ([all, bucket.keys("claim.json")].concat(), "Put them back"),
    ] {
        bucket.take(&keys);
        bucket.assert_refusal(remedy).await;
        bucket.put_back(&keys);
    }

    // The first cluster's directory must not take the prefix back, with or without its claim.
    let blobs = bucket.keys("blobs/");
    for claim in [None, Some(first_claim)] {
        match claim {
            None => bucket.take(&bucket.keys("claim.json")),
            Some(claim) => fs::write(bucket.objects.join("claim.json"), claim).expect("written"),
        }
        assert_stays_out(&bucket, "first").await;
    }
    assert_eq!(bucket.keys("blobs/"), blobs);
    let node = bucket.start("second").await;
    wait_until("the old claim to be replaced", async || {
        let claim = bucket.claim();
        claim["cluster_id"] == second_id && claim["beat"] != 0
    })
    .await;
    create_session(&node, "latest").await;
    assert_session_intact(&node, "late").await;
}

/// Starts a node that does not continue the bucket's history, and asserts that it says so and maintains nothing.
async fn assert_stays_out(bucket: &BucketFixture, name: &str) {
    let archive = bucket.keys("archive/");
    let node = bucket.start(name).await;
    wait_until("the problem", async || {
        let (_, status, _) = admin(&bucket.path(name), &["status"]).await;
        status.to_string().contains("its own --s3-prefix")
    })
    .await;
    assert_eq!(bucket.maintain(name).await.0, Some(1));
    kill(node).await;
    assert_eq!(bucket.keys("archive/"), archive);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_state_deletes_nothing_from_a_used_bucket() {
    let bucket = BucketFixture::new().await;
    let text = |name| bucket.path(name).display().to_string();
    let node = bucket.start("first").await;
    create_session(&node, "early").await;
    bucket
        .admin("first", &["backup", "save", &text("backup")])
        .await;
    stop(node).await;
    copy_directory(&bucket.path("first"), &bucket.path("old-copy"));
    let node = bucket.start("first").await;
    let late = create_session(&node, "late").await;
    stop(node).await;

    // Each start lengthens the log, until it is longer than the archive.
    for _ in 0..4 {
        assert_stays_out(&bucket, "old-copy").await;
    }
    let restore = ["backup", "restore", &text("backup"), &text("restored")];
    bucket.admin("restored", &restore).await;
    let claim = bucket.keys("claim.json");
    bucket.take(&claim);
    assert_stays_out(&bucket, "restored").await;

    // With nothing but blobs, the prefix is free, but its blobs are not this cluster's.
    let archive = bucket.keys("archive/");
    bucket.take(&archive);
    let node = bucket.start("restored").await;
    let own = create_session(&node, "own").await;
    bucket.discard("restored", &node, "own").await;
    assert_eq!(bucket.maintain("restored").await.0, Some(0));
    assert!(bucket.has(&late) && !bucket.has(&own));
    let list = bucket.keys("retained-blobs.json");
    bucket.take(&list);
    for key in bucket.keys("blobs/") {
        bucket.backdate(&key, Duration::ZERO);
    }
    let (code, ..) = admin(&bucket.path("restored"), &["blobs", "check"]).await;
    assert_eq!(
        code,
        Some(1),
        "the loss is reported before a deletion is due"
    );
    let (code, report) = bucket.maintain("restored").await;
    assert!(
        code == Some(1) && report.to_string().contains("put it back"),
        "{report}"
    );
    bucket.put_back(&list);
    bucket
        .admin("restored", &["erase", "session", "early", "--yes"])
        .await;
    assert!(bucket.has(&late));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_without_the_end_of_the_log_retains_its_blobs() {
    let bucket = BucketFixture::new().await;
    let node = bucket.start("first").await;
    create_session(&node, "early").await;
    let garbage = create_session(&node, "garbage").await;
    bucket.discard("first", &node, "garbage").await;
    wait_until_archived(&node).await;
    let head = bucket.keys("/log-");
    let late = create_session(&node, "late").await;
    let mut tail = bucket.keys("/log-");
    tail.retain(|key| !head.contains(key));
    let last_index: u64 = tail[tail.len() - 1]
        .rsplit('-')
        .next()
        .and_then(|index| index.parse().ok())
        .expect("an index");
    wait_until("the claim to record the end", async || {
        bucket.claim()["archived_index"].as_u64() >= Some(last_index)
    })
    .await;
    kill(node).await;
    let mut tail = bucket.keys("/log-");
    tail.retain(|key| !head.contains(key));
    bucket.take(&tail);
    bucket.assert_refusal("delete claim.json").await;

    bucket.take(&bucket.keys("claim.json"));
    let node = bucket.start("second").await;
    wait_until_archived(&node).await;
    assert_eq!(bucket.maintain("second").await.0, Some(0));
    assert!(bucket.has(&late) && !bucket.has(&garbage));
    stop(node).await;
    copy_directory(&bucket.objects, &bucket.path("objects"));

    bucket.put_back(&tail);
    bucket.assert_refusal("later entries of both").await;
    let second = bucket.claim()["cluster_id"]
        .as_str()
        .expect("an id")
        .to_owned();
    let later = bucket.keys(&format!("archive/{second}/"));
    bucket.take(&[later, bucket.keys("/left"), bucket.keys("claim.json")].concat());
    let node = bucket.start("third").await;
    assert_session_intact(&node, "late").await;
    kill(node).await;

    // If the objects never return, their blobs go with the earlier archive, even if the cluster is idle.
    copy_directory(&bucket.path("objects"), &bucket.objects);
    let node = bucket.start("second").await;
    wait_until_archived(&node).await;
    bucket.maintain("second").await;
    assert!(bucket.has(&late));
    bucket.backdate(&bucket.keys("/left")[0], 8 * DAY);
    for _ in 0..2 {
        assert_eq!(bucket.maintain("second").await.0, Some(0));
    }
    assert!(!bucket.has(&late) && !bucket.has("retained-blobs.json"));
    assert_eq!(
        bucket.keys("archive/"),
        bucket.keys(&format!("archive/{second}/"))
    );
    assert_session_intact(&node, "early").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_cluster_replaces_its_claim_before_another_takes_over() {
    let bucket = BucketFixture::new().await;
    let node = bucket.start("first").await;
    create_session(&node, "session").await;
    let owner = bucket.claim()["cluster_id"].clone();
    // The node cannot write the claim until the other has begun to wait.
    bucket.server.forbid(Some("claim.json"));
    let refused = bucket.server.faulted_requests();
    wait_until("a refused renewal", async || {
        bucket.server.faulted_requests() > refused
    })
    .await;
    bucket.take(&bucket.keys("claim.json"));

    let _other = node_in(&bucket.path("other"), &[]).await;
    let mut backup = program();
    backup.envs(bucket.server.environment());
    backup
        .args(["admin", "--directory-path"])
        .arg(bucket.path("other"));
    backup.args(["backup", "save", "--into", &format!("s3://{BUCKET}")]);
    let refusal = run_program(&mut backup).await;
    assert!(refusal.err.contains("another prefix"), "{refusal:?}");

    let log = bucket.path("second.log");
    let mut second = bucket.command("second");
    second.stderr(fs::File::create(&log).expect("created"));
    let mut second = second.spawn().expect("started");
    let log = || fs::read_to_string(&log).expect("the log");
    wait_until("the wait", async || log().contains("waiting to confirm")).await;
    bucket.server.forbid(None);
    wait_until("the exit", async || {
        second.try_wait().expect("a status").is_some()
    })
    .await;
    assert!(
        log().contains("is running and uses this bucket"),
        "{}",
        log()
    );
    assert_eq!(bucket.claim()["cluster_id"], owner);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn collects_the_garbage_of_earlier_releases() {
    // The first release has no `admin reclaim`, and its worker does not run on every CPU.
    for (format, directory) in [(2, "old"), (6, "old"), (6, "empty")] {
        let Some(binary) = released::binary(format) else {
            return;
        };
        println!("format {format}, in the {directory} directory");
        let bucket = BucketFixture::new().await;
        let mut command = Command::new(binary);
        command.env_clear().envs(bucket.server.environment());
        command.args(["--http-port", "0", "--s3-bucket", BUCKET]);
        // Otherwise the garbage may be deleted before it reaches the bucket.
        command.args(["--s3-durability", "commit"]);
        command.args(["--heap-ttl-secs", "1", "--directory-path"]);
        command.arg(bucket.path("old")).kill_on_drop(true);
        let node = Node::spawn(command, 1).await;
        run(&node, "live", LARGE).await;
        run(&node, "garbage", NOISE).await;
        let recorded = async || bucket.admin("old", &["blobs", "check"]).await["blobs"].as_u64();
        let with_garbage = recorded().await;
        bucket.discard("old", &node, "garbage").await;
        // On a slow machine, one `reclaim` of 0.2.0 can miss the blobs that it has just released.
        wait_until("the garbage to lose its record", async || {
            bucket.admin("old", &["reclaim"]).await;
            recorded().await < with_garbage
        })
        .await;
        stop(node).await;

        let node = bucket.start(directory).await;
        wait_until_archived(&node).await;
        let before = bucket.keys("blobs/");
        if directory == "empty" {
            // The old claim does not say where the log ends, so the garbage stays as long as the old archive.
            wait_until("the marker", async || !bucket.keys("/left").is_empty()).await;
            bucket.backdate(&bucket.keys("/left")[0], 8 * DAY);
            bucket.maintain(directory).await;
        }
        let (code, report) = bucket.maintain(directory).await;
        assert_eq!(code, Some(0), "{report}");
        let after = bucket.keys("blobs/");
        assert!(!after.is_empty() && after.len() < before.len(), "{report}");
        assert_eq!(report["blobs"], after.len(), "{report}");
        assert_eq!(report["nodes"][0]["last_check"]["uploaded"], 0, "{report}");
    }
}
