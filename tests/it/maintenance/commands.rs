//! The rows of the table of commands, as a caller observes them.

use super::*;
use crate::support::s3_server::{BUCKET, S3Server};

/// Kills the node, and restores it from the bucket.
async fn lose_disk(fleet: &mut Fleet) {
    fleet.kill(0);
    std::fs::remove_dir_all(&fleet.members[0].directory).expect("empty the disk");
    fleet.start(0).await;
}

/// Asserts that a write returns only after the bucket has accepted it.
async fn assert_waits(server: &S3Server, write: impl Future<Output = Value>) {
    server.hold(Some("/archive/"));
    let mut write = Box::pin(write);
    let early = tokio::time::timeout(std::time::Duration::from_millis(700), &mut write).await;
    assert!(early.is_err(), "acknowledged without the bucket: {early:?}");
    server.hold(None);
    write.await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_and_schedule_controls_wait_for_the_bucket() {
    let objects = tempfile::tempdir().expect("a directory");
    let server = S3Server::start(objects.path()).await;
    let mut fleet = single_node();
    fleet.environment.extend(server.environment());
    fleet.add_flags(&[
        "--s3-bucket",
        BUCKET,
        "--s3-claim-secs",
        "1",
        "--s3-durability",
        "commit",
    ]);
    fleet.configure("[restore]\npause-tasks = true");
    fleet.start_all().await;
    let schedule = post(
        &fleet,
        0,
        "/api/tasks",
        json!({"code": "1", "cron": "0 0 29 2 *"}),
    )
    .await;
    for action in ["trigger", "pause"] {
        let path = format!(
            "/api/tasks/{}/{action}",
            schedule["task_id"].as_str().expect("an id")
        );
        assert_waits(&server, post(&fleet, 0, &path, json!({}))).await;
    }
    assert_waits(
        &server,
        key_command(&fleet, &["create", "leaked", "--role", "admin"]),
    )
    .await;
    assert_waits(&server, key_command(&fleet, &["revoke", "leaked"])).await;
    lose_disk(&mut fleet).await;
    assert!(
        !key_command(&fleet, &["list"])
            .await
            .to_string()
            .contains("leaked")
    );
    assert_eq!(fired_times(&fleet, 0, &schedule).await.len(), 1);
    wait_for_problem(&fleet, "tasks_paused").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_low_disk_allows_replacing_a_key_and_deleting_an_agent() {
    let model =
        crate::support::stand_in::StandIn::start(json!({"greet": [{"text": "Hello."}]})).await;
    let mut fleet = single_node();
    fleet.environment.extend(model.env());
    fleet.start_all().await;
    key_command(&fleet, &["create", "old", "--role", "admin"]).await;
    let agent = post(
        &fleet,
        0,
        "/api/agents",
        json!({"prompt": "greet", "model": "anthropic/scripted"}),
    )
    .await;
    let path = format!("/api/agents/{}", agent["agent_id"].as_str().expect("an id"));
    fleet.kill(0);
    let free_mb =
        base::files::free_bytes(&fleet.members[0].directory).expect("the free space") >> 20;
    fleet.add_flags(&["--disk-free-min-mb", &(2 * free_mb).to_string()]);
    fleet.start(0).await;
    wait_for_problem(&fleet, "disk_low").await;
    assert_eq!(fleet.put(0, "tag", json!(1)).await.status(), 507);

    key_command(&fleet, &["create", "new", "--role", "admin"]).await;
    key_command(&fleet, &["revoke", "old"]).await;
    post(&fleet, 0, &format!("{path}/cancel"), json!({})).await;
    let deleted = fleet
        .client
        .delete(fleet.members[0].url(&path))
        .send()
        .await;
    assert_eq!(deleted.expect("a response").status(), 204);
    assert_eq!(fleet.get(0, "/api/sessions").await.1["sessions"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_with_a_key_waits_for_the_bucket() {
    let objects = tempfile::tempdir().expect("a directory");
    let server = S3Server::start(objects.path()).await;
    let mut fleet = single_node();
    fleet.environment.extend(server.environment());
    fleet.add_flags(&["--s3-bucket", BUCKET, "--s3-durability", "commit"]);
    fleet.start_all().await;
    post(&fleet, 0, "/api/sessions", json!({"name": "first"})).await;
    let create = async || {
        let request = fleet.client.post(fleet.members[0].url("/api/sessions"));
        let request = request
            .header("idempotency-key", "key")
            .json(&json!({"name": "second"}));
        let reply = request.send().await.expect("a response");
        assert!(reply.status().is_success(), "{reply:?}");
        reply.json::<Value>().await.expect("JSON")
    };
    server.hold(Some("/archive/"));
    let applied = wait_until("the creation to be applied", async || {
        fleet.get(0, "/api/sessions/second").await.0 == 200
    });
    tokio::select! {
        reply = create() => panic!("acknowledged without the bucket: {reply}"),
        () = applied => {}
    }
    assert_waits(&server, create()).await;
}
