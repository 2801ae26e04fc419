//! Tests of per-owner quotas and of the errors returned when one is exceeded.

use reqwest::Response;
use serde_json::{Value, json};

use super::AuthNode;
use super::person::Person;
use crate::sessions::engines::admin;
use crate::support::wait_until;

/// Asserts that a request was rejected for `quota`. Returns `Retry-After` in seconds, if waiting helps.
pub(super) async fn assert_over_quota(reply: Response, quota: &str) -> Option<u64> {
    let again = reply.headers().get("retry-after").cloned();
    let (status, problem) = crate::support::problem(reply).await;
    assert_eq!(
        (status, &problem["code"]),
        (429, &json!("quota_exceeded")),
        "{problem}"
    );
    let detail = problem["detail"].as_str().expect("text");
    assert!(
        detail.contains(&format!("`{quota}`")),
        "the error names the quota: {detail}"
    );
    let again = again?.to_str().expect("ASCII").parse();
    Some(again.expect("a number of seconds"))
}

async fn exec(person: &Person, body: Value) -> Response {
    let sent = person.request("POST /api/exec").json(&body).send().await;
    sent.expect("the node responds")
}

/// Returns the usage and the limit of a quota, as `/api/me` reports them.
pub(super) async fn used(person: &Person, quota: &str) -> (u64, Option<u64>) {
    let me = person.get("/api/me").await;
    let mut quotas = me["quotas"].as_array().expect("a list").iter();
    let found = quotas.find(|it| it["quota"] == quota);
    let found = found.unwrap_or_else(|| panic!("no {quota}: {me}"));
    (
        found["used"].as_u64().expect("a number"),
        found["max"].as_u64(),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn enforces_storage_quotas_exactly() {
    let flags = ["--quota-sessions", "2", "--quota-tasks", "1"];
    let server = AuthNode::start(&flags).await;
    let (alice, bob) = (
        server.person("alice", &[]).await,
        server.person("bob", &[]).await,
    );
    let root = server.person("root", &["--role", "admin"]).await;
    for name in ["a", "b"] {
        alice.runs(name, "1").await;
    }
    assert_eq!(used(&alice, "sessions").await, (2, Some(2)));
    let third = exec(&alice, json!({"code": "1", "session": "c"})).await;
    // Waiting does not help: a session must be deleted.
    assert_eq!(assert_over_quota(third, "sessions").await, None);
    let forked = alice
        .request("POST /api/sessions")
        .json(&json!({"name": "c", "from": "a"}));
    assert_over_quota(forked.send().await.expect("the node responds"), "sessions").await;
    // Existing sessions still work, and other owners are unaffected.
    alice.runs("a", "2").await;
    bob.runs("c", "1").await;
    for name in ["a", "b", "c"] {
        root.runs(name, "1").await;
    }
    alice.succeeds("DELETE /api/sessions/a", Value::Null).await;
    alice.runs("c", "1").await;

    let later = || json!({"code": "1", "delay_ms": 3_600_000});
    let task = alice.succeeds("POST /api/tasks", later()).await;
    let second = alice.request("POST /api/tasks").json(&later());
    assert_over_quota(second.send().await.expect("the node responds"), "tasks").await;
    let id = task["task_id"].as_str().expect("an id");
    alice
        .succeeds(&format!("POST /api/tasks/{id}/cancel"), Value::Null)
        .await;
    alice.succeeds("POST /api/tasks", later()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_concurrent_runs_and_cpu_time_per_owner() {
    let server = AuthNode::start(&["--quota-runs", "1", "--quota-cpu-secs", "1"]).await;
    let (alice, bob) = (
        server.person("alice", &[]).await,
        server.person("bob", &[]).await,
    );
    let waits = json!({"code": "await new Promise(done => setTimeout(done, 60_000))", "timeout_ms": 60_000});
    let open = alice
        .request("POST /api/exec")
        .header("prefer", "respond-async");
    let open = open.json(&waits).send().await.expect("the node responds");
    assert_eq!(open.status(), 202);
    let open: Value = open.json().await.expect("JSON");
    let location = open["location"].as_str().expect("a path");
    let second = exec(&alice, json!({"code": "1"})).await;
    let again = assert_over_quota(second, "runs").await;
    assert!(
        again.is_some_and(|secs| secs >= 1),
        "unexpected Retry-After: {again:?}"
    );
    assert_eq!(exec(&bob, json!({"code": "1"})).await.status(), 200);
    alice
        .succeeds(&format!("POST {location}/cancel"), Value::Null)
        .await;
    wait_until("the run slot to be free", async || {
        exec(&alice, json!({"code": "1"})).await.status() == 200
    })
    .await;

    let burns = json!({"code": "const end = Date.now() + 60_000; while (Date.now() < end);", "timeout_ms": 4000});
    wait_until("the hour's time to be used up", async || {
        let reply = exec(&alice, burns.clone()).await;
        if reply.status() == 200 {
            return false;
        }
        let again = assert_over_quota(reply, "cpu-secs").await;
        assert!(
            again.is_some_and(|secs| (1..=3600).contains(&secs)),
            "{again:?}"
        );
        true
    })
    .await;
    let (used, max) = used(&alice, "cpu-secs").await;
    assert!(used >= 1 && max == Some(1), "{used} of {max:?}");
    assert_eq!(exec(&bob, json!({"code": "1"})).await.status(), 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_request_through_a_commands_proxy_counts_as_a_call() {
    if !crate::support::can_run_commands() {
        return;
    }
    let web = crate::support::web_server::WebServer::start().await;
    let config = tempfile::NamedTempFile::new().expect("a file");
    let text = format!(
        "quota-calls = 3\n[commands]\nallow-net = ['{}']",
        web.host()
    );
    std::fs::write(&config, text).expect("write the configuration");
    let node = AuthNode::start(&[
        "--allow-commands",
        "--config",
        config.path().to_str().expect("text"),
    ])
    .await;
    let user = node.person("ada", &[]).await;
    let url = web.url("/");
    let code = format!(
        "for flag in --proxytunnel {url} {url}; do curl -s --noproxy '' $flag {url} >/dev/null; done"
    );
    let reply = user
        .succeeds("POST /api/exec", json!({"language": "bash", "code": code}))
        .await;
    assert_eq!(web.requests().len(), 3, "{reply}");
    assert!(
        reply["output"]
            .to_string()
            .contains("external calls per hour"),
        "{reply}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_schedule_skips_occurrences_over_the_task_quota() {
    let server = AuthNode::start(&["--quota-tasks", "2"]).await;
    let alice = server.person("alice", &[]).await;
    let blocker = create_task(&alice, json!({"code": "1", "delay_ms": 3_600_000})).await;
    let schedule = create_task(&alice, json!({"code": "1", "cron": "* * * * * *"})).await;
    let count_tasks = async || {
        alice.get("/api/tasks").await["tasks"]
            .as_array()
            .expect("a list")
            .len()
    };
    let first = alice.get(&schedule).await["run_at"].clone();
    wait_until("an occurrence to pass", async || {
        alice.get(&schedule).await["run_at"] != first
    })
    .await;
    assert_eq!(count_tasks().await, 2);
    assert_eq!(
        alice.get(&schedule).await["skipped"]["code"],
        "quota_exceeded"
    );
    alice
        .succeeds(&format!("POST {blocker}/cancel"), Value::Null)
        .await;
    wait_until("an occurrence to fire", async || count_tasks().await > 2).await;
}

/// Creates a task, and returns its path.
pub(super) async fn create_task(person: &Person, body: Value) -> String {
    let task = person.succeeds("POST /api/tasks", body).await;
    format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn buffered_signals_count_as_stored_data() {
    let server = AuthNode::start(&["--quota-stored-mb", "1"]).await;
    let alice = server.person("alice", &[]).await;
    // The second round shows that deleting the task refunds its signals.
    for _ in 0..2 {
        let task = create_task(&alice, json!({"code": "1", "delay_ms": 3_600_000})).await;
        let signal = format!("POST {task}/signals/data");
        let value = json!("x".repeat(60_000));
        for _ in 0..17 {
            alice.succeeds(&signal, value.clone()).await;
        }
        let reply = alice.request(&signal).json(&value).send().await;
        assert_over_quota(reply.expect("a response"), "stored-mb").await;
        alice
            .succeeds(&format!("POST {task}/cancel"), Value::Null)
            .await;
        alice.succeeds(&format!("DELETE {task}"), Value::Null).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_over_the_storage_quota_is_not_written() {
    let server = AuthNode::start(&["--quota-stored-mb", "2"]).await;
    let alice = server.person("alice", &[]).await;
    let upload = async |key: &str, bytes: usize| {
        let hashes = (0..bytes / 32)
            .flat_map(|index| storage::BlobId::of(format!("{key}{index}").as_bytes()).0);
        let request = alice
            .request("PUT /api/sessions/s/files/data")
            .header("idempotency-key", key);
        request
            .body(hashes.collect::<Vec<u8>>())
            .send()
            .await
            .expect("a response")
    };
    // The retry succeeds although a second copy would not fit.
    for _ in 0..2 {
        assert!(upload("fits", 1 << 20).await.status().is_success());
    }
    let directory = server.directory.path();
    wait_until("the engine to be stored", async || {
        admin(directory, &["engines"]).await.1["engines"][0]["kept"] == true
    })
    .await;
    let blob_bytes = async || {
        admin(directory, &["blobs"]).await.1["bytes"]
            .as_u64()
            .expect("a number")
    };
    let before = blob_bytes().await;
    assert_over_quota(upload("exceeds", 3 << 20).await, "stored-mb").await;
    let random = "new Uint32Array(1 << 20).map(() => Math.random() * 2 ** 32)";
    for code in [
        format!("var data = {random}"),
        format!("(await import('node:fs')).writeFileSync('more', {random})"),
    ] {
        let (_, reply) = alice
            .ask("POST /api/exec", json!({"code": code, "session": "s"}))
            .await;
        assert!(reply.to_string().contains("quota_exceeded"), "{reply}");
    }
    assert!(blob_bytes().await < before + (1 << 20));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_over_the_cpu_quota_leave_the_slots_to_others() {
    let server = AuthNode::start(&["--tasks-running-max", "1", "--quota-cpu-secs", "1"]).await;
    let alice = server.person("alice", &[]).await;
    let bob = server.person("bob", &[]).await;
    wait_until("the CPU quota to be used up", async || {
        let run = json!({"code": "for (;;);", "timeout_ms": 1200});
        alice.ask("POST /api/exec", run).await.0 == 429
    })
    .await;
    for _ in 0..4 {
        alice
            .succeeds("POST /api/tasks", json!({"code": "1"}))
            .await;
    }
    let overdue = alice
        .succeeds("POST /api/tasks", json!({"code": "1", "deadline": "2s"}))
        .await;
    let other = bob.succeeds("POST /api/tasks", json!({"code": "1"})).await;
    let path = |task: &Value| {
        format!(
            "/api/tasks/{}?wait=40",
            task["task_id"].as_str().expect("an id")
        )
    };
    assert_eq!(bob.get(&path(&other)).await["status"], "succeeded");
    assert_eq!(alice.get(&path(&overdue)).await["status"], "failed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_over_the_storage_quota_obeys_its_retry_limit() {
    let node = AuthNode::start(&["--quota-stored-mb=1", "--verify-states=false"]).await;
    let alice = node.person("alice", &[]).await;
    let code = "var large = require('crypto').randomBytes(1.2e6); 1";
    for retries in [0, 1] {
        let body = json!({"code": code, "session": "s", "retries": retries, "backoff_ms": 1});
        let path = create_task(&alice, body).await;
        let task = alice.get(&format!("{path}?wait=50")).await;
        assert_eq!(task["status"], "failed", "{task}");
        assert_eq!(task["attempts"], retries + 1, "{task}");
        assert_eq!(task["report"]["error"]["code"], "quota_exceeded", "{task}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kept_processes_end_at_the_cpu_quota_and_with_a_transfer() {
    if !crate::support::can_run_commands() {
        return;
    }
    let server = AuthNode::start(&["--allow-commands", "--quota-cpu-secs", "2"]).await;
    let alice = server.person("alice", &[]).await;
    let bob = server.person("bob", &[]).await;
    let root = server.person("root", &["--role", "admin"]).await;
    let keep = |code: &str| json!({"session": "s", "language": "bash", "code": code, "keep_processes": true});

    let idle = bob.succeeds("POST /api/exec", keep("sleep 600 &")).await;
    assert!(idle["processes"].is_array(), "{idle}");
    let busy = keep("yes >/dev/null &");
    let busy = alice.succeeds("POST /api/exec", busy).await;
    assert!(busy["processes"].is_array(), "{busy}");
    wait_until("the quota to end the process", async || {
        alice.get("/api/sessions/s/processes").await["processes"] == json!([])
    })
    .await;
    assert_over_quota(exec(&alice, keep("true")).await, "cpu-secs").await;
    let joined = bob.succeeds("POST /api/exec", keep("true")).await;
    assert_eq!(joined["processes"], idle["processes"], "{joined}");

    let cleo = server.person("cleo", &[]).await;
    let transfer = json!({"owner": "cleo"});
    root.succeeds("POST /api/sessions/s/chown?owner=bob", transfer)
        .await;
    wait_until("the transfer to end the process", async || {
        cleo.get("/api/sessions/s/processes").await["processes"] == json!([])
    })
    .await;
    let next = cleo.succeeds("POST /api/exec", keep("true")).await;
    assert!(next["warnings"].to_string().contains("owner"), "{next}");
}
