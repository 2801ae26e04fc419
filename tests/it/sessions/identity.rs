//! Generated names, labels, idle timeouts, idempotent creation, `session_id` and cursors.

use std::time::Duration;

use futures::future::join_all;
use reqwest::{Client, Method};
use serde_json::{Value, json};

use super::{delete, get, post, run};
use crate::support::Node;

async fn create(node: &Node, body: Value) -> Value {
    let (status, session) = post(node, "/api/sessions", body).await;
    assert_eq!(status, 201, "{session}");
    session
}

fn path_of(session: &Value) -> String {
    format!(
        "/api/sessions/{}",
        session["name"].as_str().expect("a name")
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn creation_is_idempotent_and_validated() {
    let node = Node::start(&[]).await;
    let body = json!({"labels": {"chat": "7"}, "idle_secs": 3600, "idempotency_key": "a"});
    let sessions = join_all((0..6).map(|_| create(&node, body.clone()))).await;
    let first = &sessions[0];
    assert!(
        sessions.iter().all(|session| session == first),
        "{sessions:?}"
    );
    assert_eq!(first["labels"], body["labels"]);
    let (_, conflict) = post(&node, "/api/sessions", json!({"idempotency_key": "a"})).await;
    assert_eq!(conflict["code"], "idempotency_conflict");

    let fork_body = json!({"from": first["name"], "from_session_id": first["session_id"], "idempotency_key": "b"});
    let fork = create(&node, fork_body.clone()).await;
    assert!(
        fork["labels"].is_null() && fork["idle_secs"].is_null(),
        "{fork}"
    );
    let (_, labelled) = get(&node, "/api/sessions?labels=chat=7").await;
    assert_eq!(
        labelled["sessions"].as_array().map(Vec::len),
        Some(1),
        "{labelled}"
    );
    assert_eq!(delete(&node, &path_of(first)).await, 204);
    assert_eq!(create(&node, fork_body).await, fork);
    assert_eq!(post(&node, "/api/sessions", body).await.0, 404);

    for (field, value) in [
        ("name", json!("a\u{1}")),
        ("name", json!("")),
        ("labels", json!({"": "a"})),
        ("idle_secs", json!(0)),
        ("idempotency_key", json!("")),
        ("from_session_id", fork["session_id"].clone()),
    ] {
        let (status, problem) = post(&node, "/api/sessions", json!({field: value})).await;
        assert_eq!(status, 400, "{problem}");
        assert_eq!(problem["field"], field, "{problem}");
    }

    let brief = path_of(&create(&node, json!({"idle_secs": 2})).await);
    let expired = async {
        let mut poll = tokio::time::interval(Duration::from_millis(100));
        while get(&node, &brief).await.0 != 404 {
            poll.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), expired)
        .await
        .expect("the session expires");
    assert_eq!(get(&node, &path_of(&fork)).await.0, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stale_id_reaches_no_other_session() {
    let node = Node::start(&[]).await;
    let session = create(&node, json!({"name": "a/b"})).await;
    let id = session["session_id"].as_str().expect("an id");
    let path = "/api/sessions/a%2Fb";
    let request = json!({"code": "1", "session": "a/b", "session_id": id});
    assert_eq!(node.exec(request.clone()).await.0, 200);
    assert_eq!(
        get(&node, &format!("{path}/log?session_id={id}&limit=1"))
            .await
            .0,
        200
    );
    assert_eq!(get(&node, &format!("{path}?session_id=x")).await.0, 400);
    let mut yearly = request.clone();
    yearly["cron"] = json!("0 0 1 1 *");
    // A schedule ends with the first task that finds its session deleted.
    let mut triggers = Vec::new();
    for _ in 0..2 {
        let (_, schedule) = post(&node, "/api/tasks", yearly.clone()).await;
        let schedule_id = schedule["task_id"].as_str().expect("a task");
        triggers.push(format!("/api/tasks/{schedule_id}/trigger"));
    }

    let replace = async {
        assert_eq!(delete(&node, path).await, 204);
        create(&node, json!({"name": "a/b"})).await
    };
    let (racing, _) = tokio::join!(
        join_all((0..8).map(|_| node.exec(request.clone()))),
        replace
    );
    for (status, reply) in racing {
        assert!(status == 200 || status == 404, "{reply}");
    }
    let client = Client::new();
    for is_replaced in [true, false] {
        for (route, body) in [
            ("/api/exec", request.clone()),
            ("/api/tasks", request.clone()),
            (
                "/api/sessions",
                json!({"from": "a/b", "from_session_id": id}),
            ),
        ] {
            assert_eq!(
                post(&node, route, body).await.1["code"],
                "session_not_found",
                "{route}"
            );
        }
        for (method, route, body) in [
            (Method::GET, "", ""),
            (Method::GET, "/log", ""),
            (Method::GET, "/diff", ""),
            (Method::GET, "/export", ""),
            (Method::GET, "/files", ""),
            (Method::GET, "/variables", ""),
            (Method::PUT, "/files/a", "a"),
            (Method::DELETE, "/files/a", ""),
            (Method::POST, "/reset", r#"{"commit": 0}"#),
            (Method::POST, "/rename", r#"{"name": "c"}"#),
            (Method::POST, "/resume", ""),
            (Method::DELETE, "", ""),
        ] {
            let url = node.url(&format!("{path}{route}?session_id={id}"));
            let response = client.request(method, url).body(body).send().await;
            let problem: Value = response.expect("a response").json().await.expect("JSON");
            assert_eq!(problem["code"], "session_not_found", "{route}: {problem}");
        }
        let (_, task) = post(&node, &triggers[usize::from(is_replaced)], json!({})).await;
        let task_id = task["task_id"].as_str().expect("a task");
        let (_, task) = get(&node, &format!("/api/tasks/{task_id}?wait=60")).await;
        assert_eq!(task["status"], "failed", "{task}");
        if is_replaced {
            assert_eq!(get(&node, path).await.1["commits"], 0);
            assert_eq!(delete(&node, path).await, 204);
        }
    }
    assert_eq!(get(&node, path).await.0, 404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cursors_page_through_lists() {
    let node = Node::start(&[]).await;
    for _ in 0..3 {
        create(&node, json!({})).await;
        run(&node, "s", "1").await;
        post(&node, "/api/sessions/s/reset", json!({"commit": 0})).await;
        run(&node, "s", "2").await;
    }
    run(&node, "s", "3").await;
    for (path, field, count) in [
        ("/api/sessions", "sessions", 4_usize),
        ("/api/sessions/s/log", "commits", 2),
        ("/api/sessions/s/reflog", "left", 3),
    ] {
        let (_, whole) = get(&node, path).await;
        let mut query = Some(String::new());
        for index in 0..count {
            let (_, page) = get(
                &node,
                &format!("{path}?limit=1{}", query.expect("another page")),
            )
            .await;
            assert_eq!(page[field], json!([whole[field][index]]), "{path}");
            query = page["next_cursor"]
                .as_str()
                .map(|cursor| format!("&cursor={cursor}"));
        }
        assert_eq!(query, None, "{path}");
    }
}

#[tokio::test]
async fn labels_with_separators_can_be_filtered() {
    let node = Node::start(&[]).await;
    let labels = json!({"user": "Doe, Jane", "a=b": "c"});
    create(&node, json!({"name": "labelled", "labels": labels})).await;
    create(&node, json!({"name": "another"})).await;
    let (_, page) = get(&node, &format!("/api/sessions?labels={labels}")).await;
    assert_eq!(page["sessions"].as_array().map(Vec::len), Some(1), "{page}");
    assert_eq!(page["sessions"][0]["labels"], labels);
}
