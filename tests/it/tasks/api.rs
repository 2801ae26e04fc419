//! The HTTP API for tasks, including the requests that it rejects.

use reqwest::{Client, StatusCode};
use serde_json::{Value, json};

use super::{create, get, wait_for_task_end};
use crate::support::{Node, wait_until};

const CREATED: StatusCode = StatusCode::CREATED;

async fn post(node: &Node, path: &str) -> (StatusCode, Value) {
    let reply = Client::new().post(node.url(path)).send().await;
    let reply = reply.expect("the node responds");
    (reply.status(), reply.json().await.expect("JSON"))
}

async fn delete(node: &Node, path: &str) -> StatusCode {
    let reply = Client::new().delete(node.url(path)).send().await;
    reply.expect("the node responds").status()
}

#[tokio::test]
async fn creates_runs_lists_and_deletes_tasks() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let body = json!({
        "code": "console.log('at it'); input.n * 2",
        "input": {"n": 21},
        "labels": {"team": "a"},
    });
    let made = create(&url, &body, CREATED).await;
    assert_eq!(made["labels"]["team"], "a");
    let task = wait_for_task_end(&url, &made).await;
    assert_eq!(task["status"], "succeeded", "{task}");
    assert_eq!(task["report"]["result"], 42);
    assert_eq!(task["report"]["output"], "at it\n");
    assert_eq!(
        (&task["attempts"], &task["failures"]),
        (&json!(1), &json!(0))
    );
    assert_eq!(task["code"], body["code"]);
    let id = task["task_id"].as_str().expect("an id").to_owned();
    let (_, log) = get(&url, &format!("/api/tasks/{id}/log")).await;
    assert_eq!(log["data"], "at it\n", "{log}");

    // Create more tasks, then filter the list by label, session and status.
    for team in ["b", "b", "a"] {
        let body = json!({"code": "1", "labels": {"team": team}, "session": team});
        wait_for_task_end(&url, &create(&url, &body, CREATED).await).await;
    }
    let ids = async |query: &str| {
        let (status, page) = get(&url, &format!("/api/tasks?{query}")).await;
        assert_eq!(status, StatusCode::OK, "{page}");
        let tasks = page["tasks"].as_array().expect("a list").clone();
        (tasks.len(), page)
    };
    assert_eq!(ids("").await.0, 4);
    assert_eq!(ids("labels=team%3Da").await.0, 2);
    assert_eq!(ids("labels=team%3Db&session=b&status=succeeded").await.0, 2);
    assert_eq!(ids("status=failed").await.0, 0);
    let (count, page) = ids("limit=3").await;
    assert_eq!((count, &page["tasks"][0]["session"]), (3, &json!("a")));
    assert_eq!(page["tasks"][0]["summary"], "1");
    let cursor = page["next_cursor"]
        .as_str()
        .expect("a cursor for the next page");
    let (count, page) = ids(&format!("limit=3&cursor={cursor}")).await;
    assert_eq!(
        (count, &page["tasks"][0]["task_id"]),
        (1, &json!(id)),
        "{page}"
    );

    assert_eq!(delete(&node, &format!("/api/tasks/{id}")).await, 204);
    let (status, gone) = get(&url, &format!("/api/tasks/{id}")).await;
    assert_eq!(
        (status.as_u16(), &gone["code"]),
        (404, &json!("task_not_found"))
    );
}

#[tokio::test]
async fn rejects_invalid_tasks_and_names_the_field() {
    let node = Node::start(&["--tasks-live-max", "2", "--stateless"]).await;
    let url = node.url("");
    let labels: serde_json::Map<_, _> = (0..17).map(|n| (format!("l{n}"), json!("x"))).collect();
    for (body, code, field) in [
        (json!({"code": ""}), "invalid_request", "code"),
        (
            json!({"code": "1", "retries": 101}),
            "invalid_request",
            "retries",
        ),
        (
            json!({"code": "1", "cron": "* * *"}),
            "invalid_request",
            "cron",
        ),
        (
            json!({"code": "1", "cron": "0 0 30 2 *"}),
            "invalid_request",
            "cron",
        ),
        (
            json!({"code": "1", "cron": "* * * * *", "time_zone": "Mars/Olympus"}),
            "invalid_request",
            "time_zone",
        ),
        (
            json!({"code": "1", "run_at": "tomorrow"}),
            "invalid_request",
            "run_at",
        ),
        (
            json!({"code": "1", "run_at": "9999-01-01T00:00:00Z"}),
            "invalid_request",
            "run_at",
        ),
        (
            json!({"code": "1", "delay_ms": 1, "cron": "* * * * *"}),
            "invalid_request",
            "delay_ms",
        ),
        (
            json!({"code": "1", "late_ms_max": 1}),
            "invalid_request",
            "late_ms_max",
        ),
        (
            json!({"code": "1", "labels": labels}),
            "invalid_request",
            "labels",
        ),
        (
            json!({"code": "1", "session": ""}),
            "invalid_request",
            "session",
        ),
        (
            json!({"code": "1;\nconst a = (", "cron": "* * * * *"}),
            "invalid_request",
            "code",
        ),
        (
            json!({"code": "1", "heap": "ab"}),
            "invalid_request",
            "heap",
        ),
        (
            json!({"code": "1", "heap_mb": 99_999_999}),
            "limit_too_large",
            "heap_mb",
        ),
        (
            json!({"code": "1", "idempotency_key": ""}),
            "invalid_request",
            "idempotency_key",
        ),
    ] {
        let problem = create(&url, &body, StatusCode::BAD_REQUEST).await;
        assert_eq!(
            (&problem["code"], &problem["field"]),
            (&json!(code), &json!(field)),
            "{problem}"
        );
    }
    for (path, status) in [
        ("/api/tasks/x", 404),
        ("/api/tasks/00000000000000000000000000000000", 404),
        ("/api/tasks?limit=0", 400),
        ("/api/tasks?cursor=x", 400),
        ("/api/tasks?labels=x", 400),
        ("/api/tasks?status=x", 400),
    ] {
        assert_eq!(get(&url, path).await.0.as_u16(), status, "{path}");
    }
    // `--tasks-live-max` allows two unfinished tasks.
    let later = json!({"code": "1", "delay_ms": 3_600_000});
    let first = create(&url, &later, CREATED).await;
    let warning = first["warnings"][0]
        .as_str()
        .expect("a stateless node warns that tasks are not stored");
    assert!(warning.contains("lost when the node stops"), "{warning}");
    create(&url, &later, CREATED).await;
    let problem = create(&url, &later, StatusCode::TOO_MANY_REQUESTS).await;
    assert_eq!(problem["code"], "too_many_tasks");
    assert!(problem["retry_after_ms"].is_number());
    let id = first["task_id"].as_str().expect("an id");
    assert_eq!(delete(&node, &format!("/api/tasks/{id}")).await, 409);
    let (status, cancelled) = post(&node, &format!("/api/tasks/{id}/cancel")).await;
    assert_eq!(
        (status.as_u16(), &cancelled["status"]),
        (200, &json!("cancelled"))
    );
    create(&url, &later, CREATED).await;
}

#[tokio::test]
async fn idempotency_key_creates_one_task() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let body = json!({"code": "1", "delay_ms": 5, "idempotency_key": "k"});
    let first = create(&url, &body, CREATED).await;
    let again = create(&url, &body, StatusCode::OK).await;
    assert_eq!(first["task_id"], again["task_id"]);
    let other = json!({"code": "2", "idempotency_key": "k"});
    let problem = create(&url, &other, StatusCode::UNPROCESSABLE_ENTITY).await;
    assert_eq!(problem["code"], "idempotency_conflict");
    // The key still applies after the task has finished.
    wait_for_task_end(&url, &first).await;
    let again = create(&url, &body, StatusCode::OK).await;
    assert_eq!(again["status"], "succeeded");

    let session = Client::new()
        .post(node.url("/api/sessions"))
        .json(&json!({"name": "s"}));
    let session: Value = session
        .send()
        .await
        .expect("a response")
        .json()
        .await
        .expect("JSON");
    let body = json!({"code": "1", "session": "s", "session_id": session["session_id"], "idempotency_key": "s"});
    let first = wait_for_task_end(&url, &create(&url, &body, CREATED).await).await;
    assert_eq!(delete(&node, "/api/sessions/s").await, 204);
    let again = create(&url, &body, StatusCode::OK).await;
    assert_eq!(first["task_id"], again["task_id"]);
    let path = format!("/api/tasks/{}", first["task_id"].as_str().expect("an id"));
    assert_eq!(delete(&node, &path).await, 204);
    let problem = create(&url, &body, StatusCode::NOT_FOUND).await;
    assert_eq!(problem["code"], "task_not_found");
}

#[tokio::test]
async fn retries_script_errors_but_not_syntax_errors() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let body = json!({"code": "throw new Error('no')", "retries": 2, "backoff_ms": 10});
    let task = wait_for_task_end(&url, &create(&url, &body, CREATED).await).await;
    assert_eq!(task["status"], "failed", "{task}");
    assert_eq!(
        (&task["attempts"], &task["failures"]),
        (&json!(3), &json!(3))
    );
    assert_eq!(task["report"]["error"]["message"], "no");
    let attempts = task["failed_attempts"]
        .as_array()
        .expect("failed attempts are listed");
    let told = |attempt: &Value| (attempt["attempt"].clone(), attempt["message"].clone());
    let told: Vec<_> = attempts.iter().map(told).collect();
    let errors = [1, 2, 3].map(|number| (json!(number), json!("Error: no")));
    assert_eq!(told, errors);
    // In a session every attempt is committed, so the counter grows and the third attempt succeeds.
    let code = "globalThis.n = (globalThis.n ?? 0) + 1; if (n < 3) throw new Error('not yet'); n";
    let body = json!({"code": code, "session": "s", "retries": 5, "backoff_ms": 10});
    let task = wait_for_task_end(&url, &create(&url, &body, CREATED).await).await;
    assert_eq!(
        (&task["status"], &task["report"]["result"]),
        (&json!("succeeded"), &json!(3))
    );
    assert_eq!(task["failed_attempts"][1]["message"], "Error: not yet");
    let (_, session) = get(&url, "/api/sessions/s").await;
    assert_eq!(
        (&session["commits"], &session["heap"]),
        (&json!(3), &task["heap"])
    );
    let body = json!({"code": "no code (", "retries": 5});
    let task = wait_for_task_end(&url, &create(&url, &body, CREATED).await).await;
    assert_eq!(
        (&task["status"], &task["attempts"]),
        (&json!("failed"), &json!(1))
    );
    assert_eq!(task["report"]["error"]["code"], "syntax_error");
    let body = json!({"code": "for (;;);", "timeout_ms": 100});
    let task = wait_for_task_end(&url, &create(&url, &body, CREATED).await).await;
    assert_eq!(
        (&task["status"], &task["report"]["status"]),
        (&json!("failed"), &json!("timed_out"))
    );
}

#[tokio::test]
async fn preserves_large_code_input_and_result() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let padding = "x".repeat(40_000);
    for session in [None, Some("s")] {
        let mut body = json!({
            "code": format!("/* {padding} */ console.log(input.text); input.text"),
            "input": {"text": "y".repeat(60_000)},
        });
        if let Some(session) = session {
            body["session"] = json!(session);
        }
        let task = wait_for_task_end(&url, &create(&url, &body, CREATED).await).await;
        assert_eq!(task["status"], "succeeded", "{}", task["report"]["error"]);
        assert_eq!(task["code"], body["code"]);
        assert_eq!(task["report"]["result"], body["input"]["text"]);
        assert_eq!(task["report"]["output_bytes"], 60_001);
    }
}

#[tokio::test]
async fn cancelled_task_stops_without_changing_its_session() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let begun = json!({"code": "globalThis.kept = 1", "session": "s"});
    wait_for_task_end(&url, &create(&url, &begun, CREATED).await).await;
    let endless = json!({"code": "kept = 2; console.log('in'); for (;;);", "session": "s", "timeout_ms": 60_000});
    let task = create(&url, &endless, CREATED).await;
    let id = task["task_id"].as_str().expect("an id").to_owned();
    wait_until("the task to start", async || {
        let (_, log) = get(&url, &format!("/api/tasks/{id}/log")).await;
        log["data"] == "in\n"
    })
    .await;
    let (status, cancelled) = post(&node, &format!("/api/tasks/{id}/cancel")).await;
    assert_eq!(
        (status.as_u16(), &cancelled["status"]),
        (200, &json!("cancelled"))
    );
    // Cancelling twice is not an error.
    assert_eq!(post(&node, &format!("/api/tasks/{id}/cancel")).await.0, 200);
    let (_, after) = node.exec(json!({"code": "kept", "session": "s"})).await;
    assert_eq!(after["result"], 1, "{after}");
    let done = create(&url, &json!({"code": "1"}), CREATED).await;
    wait_for_task_end(&url, &done).await;
    let done = done["task_id"].as_str().expect("an id");
    let (status, problem) = post(&node, &format!("/api/tasks/{done}/cancel")).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (409, &json!("task_state")),
        "{problem}"
    );
}

#[tokio::test]
async fn tasks_queue_in_order_without_blocking_others() {
    let flags = [
        "--runs-max",
        "2",
        "--queue-max",
        "1",
        "--session-queue-max",
        "1",
    ];
    let node = Node::start(&flags).await;
    let url = node.url("");
    let busy = |ms: u64| format!("const until = Date.now() + {ms}; while (Date.now() < until);");
    // Direct runs fill all run slots and the queue.
    let runs = (0..3).map(|_| node.exec(json!({"code": busy(1500)})));
    let made = async {
        wait_until("the queue to be full", async || {
            let (_, health) = get(&url, "/health?verbose").await;
            health["executions"]["queued"] == 1
        })
        .await;
        create(&url, &json!({"code": "'done'"}), CREATED).await
    };
    let (runs, made) = tokio::join!(futures::future::join_all(runs), made);
    for (status, run) in runs {
        assert_eq!(
            (status, &run["status"]),
            (StatusCode::OK, &json!("completed"))
        );
    }
    let task = wait_for_task_end(&url, &made).await;
    assert_eq!(
        (&task["report"]["result"], &task["attempts"]),
        (&json!("done"), &json!(1)),
        "waiting for a run slot must not count as an attempt: {task}"
    );
    // Create far more tasks for one session than its queue holds, then one task without a session.
    let code = format!(
        "(globalThis.all ??= []).push(input); {}; all.join()",
        busy(50)
    );
    let mut made = Vec::new();
    for number in 0..30 {
        let body = json!({"code": code, "input": number, "session": "s"});
        made.push(create(&url, &body, CREATED).await);
    }
    let free = wait_for_task_end(&url, &create(&url, &json!({"code": "1"}), CREATED).await).await;
    let last = wait_for_task_end(&url, made.last().expect("tasks were created")).await;
    let numbers: Vec<_> = (0..30).map(|number: u32| number.to_string()).collect();
    assert_eq!(
        last["report"]["result"],
        numbers.join(","),
        "tasks must run in creation order"
    );
    assert_eq!(last["attempts"], 1, "{last}");
    assert!(free["finished_at"].as_str() < last["started_at"].as_str());
}
