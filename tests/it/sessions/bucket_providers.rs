//! What real buckets do: they throttle, expire tokens, move objects to Glacier, and refuse single objects.

use std::fs;

use futures::future::join_all;
use serde_json::json;

use super::bucket::{LARGE, wait_until_archived};
use super::bucket_fixture::{BucketFixture, assert_session_intact, create_session, stop, upload};
use super::engines::admin;
use super::packing::kill;
use crate::support::s3_server::{BUCKET, InjectedS3Error, KEY, SECRET};
use crate::support::{Node, program, run as run_program, wait_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn throttling_fails_no_request() {
    let bucket = BucketFixture::new().await;
    bucket.server.limit_writes_per_key();
    let node = bucket.start("node").await;
    let contents = "equal".repeat(100_000);
    let sessions: Vec<_> = (0..8).map(|number| format!("s{number}")).collect();
    let uploads = sessions.iter().map(|name| upload(&node, name, &contents));
    join_all(uploads).await;
    assert!(bucket.server.faulted_requests() > 0);
    for (status, code) in [(429, "TooManyRequests"), (409, "OperationAborted")] {
        let refusal = InjectedS3Error {
            header: "x-amz-checksum-sha256",
            status,
            code,
            message: "Try again.",
        };
        bucket.server.inject_errors(4, refusal);
        create_session(&node, code).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_renewed_credentials() {
    let bucket = BucketFixture::new().await;
    let file = bucket.path("credentials");
    let write_token = |token: &str| {
        let profile = format!(
            "[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\naws_session_token = {token}\n"
        );
        fs::write(&file, profile).expect("written");
    };
    write_token("first");
    let mut command = program();
    command.envs(bucket.server.environment());
    command.env_remove("AWS_ACCESS_KEY_ID");
    command.env_remove("AWS_SECRET_ACCESS_KEY");
    command.env("AWS_SHARED_CREDENTIALS_FILE", &file);
    command.args(["--http-port", "0", "--s3-bucket", BUCKET]);
    let node = Node::spawn(command, 1).await;
    create_session(&node, "before").await;

    write_token("second");
    bucket.server.expire_token("first");
    create_session(&node, "renewed").await;

    // The agent is late, and has emptied the file.
    fs::write(&file, "").expect("written");
    bucket.server.expire_token("second");
    let (status, reply) = node.exec(json!({"code": LARGE, "session": "late"})).await;
    assert_eq!(status, 503, "{reply}");
    write_token("third");
    // Runs are refused until the node's next check of the bucket.
    wait_until("a run with the renewed credentials", async || {
        let (status, reply) = node.exec(json!({"code": LARGE, "session": "late"})).await;
        assert!(status == 200 || status == 503, "{reply}");
        reply["status"] == "completed"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cold_objects_are_uploaded_again_or_reported() {
    let bucket = BucketFixture::new().await;
    let node = bucket.start("first").await;
    let blob = create_session(&node, "session").await;
    stop(node).await;
    bucket.server.make_cold(bucket.keys(""));
    let node = bucket.start("first").await;
    wait_until_archived(&node).await;
    bucket.admin("first", &["blobs", "check"]).await;
    stop(node).await;
    assert_eq!(Vec::from_iter(bucket.server.thaw()), [""; 0]);

    bucket.server.make_cold(bucket.keys("/state-"));
    bucket.assert_refusal("cold storage class").await;
    bucket.server.thaw();

    // An empty node has only the engine's blobs, in its binary.
    bucket.server.make_cold(bucket.keys("blobs/"));
    let node = bucket.start("second").await;
    wait_until("a report of the session's blobs alone", async || {
        let (code, report) = bucket.maintain("second").await;
        assert_eq!(code, Some(1), "{report}");
        assert_eq!(report["lost_blobs"], json!([]), "{report}");
        report["cold"] == bucket.keys("blobs/").len() - 2
    })
    .await;
    let (code, status, _) = admin(&bucket.path("second"), &["status"]).await;
    assert_eq!((code, &status["copies_complete"]), (Some(1), &json!(false)));
    assert_eq!(
        status["problem_details"][0]["code"], "blobs_cold",
        "{status}"
    );
    let read = "(await import('node:fs')).readFileSync('data').length";
    let (_, reply) = node.exec(json!({"code": read, "session": "session"})).await;
    assert!(reply.to_string().contains("cold storage class"), "{reply}");

    assert!(bucket.server.thaw().contains(&blob));
    bucket.admin("second", &["blobs", "check"]).await;
    bucket.admin("second", &["status"]).await;
    assert_session_intact(&node, "session").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_replaces_its_cold_blobs() {
    let bucket = BucketFixture::new().await;
    let node = bucket.start("node").await;
    create_session(&node, "session").await;
    for _ in 0..2 {
        bucket.server.make_cold(bucket.keys("backups/blobs/"));
        let mut command = program();
        command.envs(bucket.server.environment());
        command
            .args(["admin", "--directory-path"])
            .arg(bucket.path("node"));
        command.args([
            "backup",
            "save",
            "--into",
            &format!("s3://{BUCKET}/backups"),
        ]);
        let saved = run_program(&mut command).await;
        assert_eq!(saved.code, Some(0), "{saved:?}");
    }
    assert_eq!(bucket.keys("backups/backup-").len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn maintenance_continues_past_refused_objects() {
    let bucket = BucketFixture::new().await;
    let node = bucket.start("node").await;
    let mut live = Vec::new();
    let mut garbage = Vec::new();
    for number in 0..3 {
        live.push(create_session(&node, &format!("live{number}")).await);
        garbage.push(create_session(&node, &format!("garbage{number}")).await);
    }
    for number in 0..3 {
        bucket
            .discard("node", &node, &format!("garbage{number}"))
            .await;
    }
    // The refused objects come first in every round.
    live.sort();
    garbage.sort();
    bucket
        .server
        .deny(vec![live[0].clone(), garbage[0].clone()]);
    bucket.take(&live[..2]);
    let damaged = bucket.objects.join(&live[2]);
    let intact = fs::read(&damaged).expect("read");
    fs::write(&damaged, vec![0; intact.len()]).expect("written");
    // Without the server's checksums, only the verification finds the damage.
    let served = bucket.objects.parent().expect("the server's directory");
    for entry in fs::read_dir(served).expect("a directory").flatten() {
        // The server may be using a temporary file.
        if entry
            .path()
            .extension()
            .is_some_and(|extension| extension == "json")
        {
            fs::remove_file(entry.path()).expect("removed");
        }
    }

    let (code, report) = bucket.maintain("node").await;
    assert!(
        code == Some(1) && report.to_string().contains("denied"),
        "{report}"
    );
    assert!(bucket.has(&live[1]));
    assert!(fs::read(&damaged).expect("read") == intact);
    garbage.retain(|key| bucket.has(key));
    assert_eq!(garbage.len(), 1);
    kill(node).await;
}
