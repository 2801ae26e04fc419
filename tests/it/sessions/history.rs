//! Tests of session history: every past state can be inspected, run from, forked and restored.

use std::sync::Arc;

use reqwest::StatusCode;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::{delete, get, post, result_text, run};
use crate::support::{Node, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn forks_and_resets() {
    let node = Node::start(&[]).await;
    let mut heaps = Vec::new();
    for code in ["let n = 1; n", "n = 2", "n = 3; console.log('three'); n"] {
        heaps.push(run(&node, "main", code).await["heap"].clone());
    }
    let (_, info) = get(&node, "/api/sessions/main").await;
    assert_eq!((&info["heap"], &info["commits"]), (&heaps[2], &json!(3)));
    assert_eq!(info["warm"], true);

    let (_, log) = get(&node, "/api/sessions/main/log?limit=2").await;
    assert_eq!(log["commits"][0]["heap"], heaps[2]);
    assert_eq!(log["commits"][0]["parent"], heaps[1]);
    assert_eq!(log["commits"][0]["output"], "three\n");
    assert_eq!(log["commits"][0]["result"], 3);
    assert_eq!(log["commits"][1]["code"], "n = 2");
    assert_eq!(log["next_cursor"], heaps[0]);
    let cursor = log["next_cursor"].as_str().expect("a heap");
    let (status, _) = get(&node, "/api/sessions/main/log?from=2&cursor=1").await;
    assert_eq!(status, 400);
    let (_, rest) = get(&node, &format!("/api/sessions/main/log?cursor={cursor}")).await;
    assert_eq!(rest["commits"].as_array().map(Vec::len), Some(1));
    assert!(rest.get("next_cursor").is_none());

    // Running from an earlier heap does not move the session.
    let (_, branch) = node
        .exec(json!({"code": "n += 100", "heap": heaps[0]}))
        .await;
    assert_eq!(branch["result"], 101, "{branch}");
    assert_eq!(branch["parent"], heaps[0]);
    assert!(branch.get("session").is_none());
    let (_, further) = node
        .exec(json!({"code": "n += 100", "heap": branch["heap"]}))
        .await;
    assert_eq!(further["result"], 201);
    let (_, again) = node
        .exec(json!({"code": "n", "heap": branch["heap"]}))
        .await;
    assert_eq!(again["result"], 101, "the same heap can be run from again");
    assert_eq!(result_text(&node, "main", "n").await, "3");

    // A heap can also be identified by a prefix of its hash or by its commit number.
    let digits = &further["heap"].as_str().expect("a heap")[..12];
    let (_, rest) = get(&node, "/api/sessions/main/log?from=2").await;
    assert_eq!(rest["commits"][0]["heap"], heaps[1], "{rest}");
    let (status, problem) = get(&node, "/api/sessions/main/log?from=0000000000").await;
    assert_eq!(status, StatusCode::OK, "before the first run: {problem}");
    let (status, problem) = get(&node, "/api/sessions/main/log?from=f0000000000").await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (404, &json!("heap_not_found"))
    );

    // Create named sessions from a heap, a hash prefix, a commit number and the current head.
    for (body, result) in [
        (json!({"name": "of-heap", "heap": further["heap"]}), "201"),
        (json!({"name": "of-digits", "heap": digits}), "201"),
        (
            json!({"name": "of-number", "from": "main", "commit": 2}),
            "2",
        ),
        (json!({"name": "of-head", "from": "main"}), "3"),
    ] {
        let (status, made) = post(&node, "/api/sessions", body.clone()).await;
        assert_eq!(status, StatusCode::CREATED, "{made}");
        let name = body["name"].as_str().expect("a name");
        assert_eq!(result_text(&node, name, "n").await, result);
    }
    let (_, empty) = post(&node, "/api/sessions", json!({"name": "of-nothing"})).await;
    assert_eq!(empty["commits"], 0);
    assert_eq!(
        result_text(&node, "of-nothing", "typeof n").await,
        "'undefined'"
    );

    // Reset the session and continue from there.
    let (_, reset) = post(&node, "/api/sessions/main/reset", json!({"commit": 1})).await;
    assert_eq!(reset["heap"], heaps[0], "{reset}");
    assert_eq!(result_text(&node, "main", "n").await, "1");
    let stale = json!({"heap": heaps[1], "if_heap": heaps[2]});
    let (status, problem) = post(&node, "/api/sessions/main/reset", stale).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (409, &json!("heap_mismatch"))
    );
    let (_, reset) = post(&node, "/api/sessions/main/reset", json!({"heap": heaps[1]})).await;
    assert_eq!(reset["commits"], 2);
    assert_eq!(result_text(&node, "main", "n").await, "2");
    let (_, reset) = post(&node, "/api/sessions/main/reset", json!({"commit": 0})).await;
    assert!(reset.get("heap").is_none(), "{reset}");
    assert_eq!(result_text(&node, "main", "typeof n").await, "'undefined'");
}

#[tokio::test(flavor = "multi_thread")]
async fn reflog_recovers_abandoned_heaps() {
    let node = Node::start(&[]).await;
    let mut heaps = Vec::new();
    for code in ["let n = 1", "n = 2", "n = 3"] {
        heaps.push(run(&node, "work", code).await["heap"].clone());
    }
    let (_, reset) = post(&node, "/api/sessions/work/reset", json!({"commit": 1})).await;
    assert_eq!(reset["left"], heaps[2], "{reset}");
    let (_, info) = get(&node, "/api/sessions/work").await;
    assert!(
        info.get("left").is_none(),
        "only the reset response reports the abandoned heap: {info}"
    );
    // A reset to the current head abandons no heap.
    let (_, reset) = post(&node, "/api/sessions/work/reset", json!({"commit": 1})).await;
    assert!(reset.get("left").is_none(), "{reset}");

    run(&node, "other", "let n = 'other'").await;
    let replace = json!({"name": "work", "replace": true});
    let (_, renamed) = post(&node, "/api/sessions/other/rename", replace).await;
    assert_eq!(renamed["left"], heaps[0], "{renamed}");
    let gone = reqwest::Client::new().delete(node.url("/api/sessions/work"));
    let gone = gone.send().await.expect("a response");
    assert_eq!(gone.status(), StatusCode::NO_CONTENT);
    let last = gone.headers()["x-mcp-left-heap"].to_str().expect("digits");

    let (_, reflog) = get(&node, "/api/sessions/work/reflog").await;
    let told = reflog["left"].as_array().expect("a list").iter();
    let told = told.map(|it| (&it["heap"], &it["by"], &it["commits"]));
    assert_eq!(
        told.collect::<Vec<_>>(),
        [
            (&json!(last), &json!("deletion"), &json!(1)),
            (&heaps[0], &json!("replacement"), &json!(1)),
            (&heaps[2], &json!("reset"), &json!(3)),
        ]
    );
    let (status, _) = post(
        &node,
        "/api/sessions",
        json!({"name": "work", "heap": heaps[2]}),
    )
    .await;
    assert_eq!(status, StatusCode::CREATED);
    assert_eq!(result_text(&node, "work", "n").await, "3");
    let (_, none) = get(&node, "/api/sessions/wor/reflog").await;
    assert_eq!(
        none["left"],
        json!([]),
        "the name must not match as a prefix"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_renames_and_deletes_sessions() {
    let node = Node::start(&[]).await;
    for name in ["b", "a", "c/1", "c/2"] {
        run(&node, name, &format!("globalThis.name = {name:?}")).await;
    }
    let names = async |query: &str| {
        let (_, list) = get(&node, &format!("/api/sessions{query}")).await;
        let sessions = list["sessions"].as_array().expect("a list").clone();
        let names = sessions
            .iter()
            .map(|it| it["name"].as_str().expect("a name").to_owned());
        (names.collect::<Vec<_>>(), list["next_cursor"].clone())
    };
    assert_eq!(names("").await.0, ["a", "b", "c/1", "c/2"]);
    let (page, next) = names("?limit=3").await;
    assert_eq!((page.len(), next), (3, json!("c/1")));
    assert_eq!(names("?limit=3&cursor=c%2F1").await.0, ["c/2"]);
    assert_eq!(names("?prefix=c%2F").await.0, ["c/1", "c/2"]);
    assert_eq!(get(&node, "/api/sessions?limit=0").await.0, 400);

    let (status, problem) = post(&node, "/api/sessions/a/rename", json!({"name": "b"})).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (409, &json!("session_exists"))
    );
    let replace = json!({"name": "b", "replace": true});
    let (status, _) = post(&node, "/api/sessions/a/rename", replace).await;
    assert_eq!(status, 200);
    assert_eq!(names("").await.0, ["b", "c/1", "c/2"]);
    assert_eq!(
        result_text(&node, "b", "name").await,
        "'a'",
        "session b must now have the state of session a"
    );
    let (status, problem) = post(&node, "/api/sessions", json!({"name": "b"})).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (409, &json!("session_exists"))
    );

    let gone = delete(&node, "/api/sessions/b").await;
    assert_eq!(gone, StatusCode::NO_CONTENT);
    for path in ["/api/sessions/b", "/api/sessions/b/log"] {
        let (status, problem) = get(&node, path).await;
        assert_eq!(
            (status.as_u16(), &problem["code"]),
            (404, &json!("session_not_found"))
        );
    }
    // The name can be reused, and the next run starts with an empty state.
    assert_eq!(result_text(&node, "b", "typeof name").await, "'undefined'");
    for (path, body) in [
        ("/api/sessions/none/reset", json!({"commit": 1})),
        ("/api/sessions/none/rename", json!({"name": "x"})),
        ("/api/sessions", json!({"name": "x", "from": "none"})),
    ] {
        let (status, problem) = post(&node, path, body).await;
        assert_eq!(
            (status.as_u16(), &problem["code"]),
            (404, &json!("session_not_found"))
        );
    }
    for (path, body) in [
        ("/api/sessions/b/reset", json!({"commit": 9})),
        ("/api/sessions/b/reset", json!({"heap": "11".repeat(32)})),
        (
            "/api/sessions",
            json!({"name": "x", "heap": "11".repeat(32)}),
        ),
    ] {
        let (status, problem) = post(&node, path, body).await;
        assert_eq!(
            (status.as_u16(), &problem["code"]),
            (404, &json!("heap_not_found"))
        );
    }
    for body in [
        json!({}),
        json!({"heap": "x"}),
        json!({"heap": "11".repeat(32), "commit": 1}),
    ] {
        assert_eq!(post(&node, "/api/sessions/b/reset", body).await.0, 400);
    }
    assert_eq!(
        post(&node, "/api/sessions", json!({"name": "x", "commit": 1}))
            .await
            .0,
        400
    );
}

/// Starts a run that increments `n`, and returns while that run is still in progress.
async fn start_slow_increment(node: &Arc<Node>, session: &str) -> JoinHandle<(StatusCode, Value)> {
    let code = "const wait = ms => new Promise(done => setTimeout(done, ms)); \
                await wait(500); console.log('half'); await wait(2000); n += 1";
    let body = json!({"code": code, "session": session});
    let sent = Arc::clone(node);
    let run = tokio::spawn(async move { sent.exec(body).await });
    wait_until("the middle of the run", async || {
        let (_, list) = get(node, "/api/executions?status=running").await;
        let Some(id) = list["executions"][0]["execution_id"].as_str() else {
            return false;
        };
        let (_, output) = get(node, &format!("/api/executions/{id}/output")).await;
        output["data"] == "half\n"
    })
    .await;
    run
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_or_delete_aborts_run_without_retry() {
    let node = Arc::new(Node::start(&[]).await);
    run(&node, "s", "let n = 1; n").await;
    run(&node, "s", "n = 10").await;

    let under_way = start_slow_increment(&node, "s").await;
    let (status, reset) = post(&node, "/api/sessions/s/reset", json!({"commit": 1})).await;
    assert_eq!(status, 200, "{reset}");
    let (status, problem) = under_way.await.expect("a response");
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (409, &json!("heap_mismatch")),
        "{problem}"
    );
    assert_eq!(result_text(&node, "s", "n").await, "1");

    let under_way = start_slow_increment(&node, "s").await;
    let sent = Arc::clone(&node);
    let waits = tokio::spawn(async move { sent.exec(json!({"code": "n", "session": "s"})).await });
    wait_until("the next run to be queued", async || {
        let (_, list) = get(&node, "/api/executions?status=queued").await;
        list["executions"]
            .as_array()
            .is_some_and(|it| it.len() == 1)
    })
    .await;
    assert_eq!(delete(&node, "/api/sessions/s").await, 204);
    for run in [under_way, waits] {
        let (status, problem) = run.await.expect("a response");
        assert_eq!(
            (status.as_u16(), &problem["code"]),
            (404, &json!("session_not_found")),
            "{problem}"
        );
    }
    assert_eq!(
        get(&node, "/api/sessions/s").await.0,
        404,
        "the session must stay deleted"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_follows_session_not_name() {
    let node = Node::start(&[]).await;
    let keyed = async |session: &str| {
        let code = "globalThis.n = (globalThis.n ?? 0) + 1; [n, Math.random()]";
        let body = json!({"code": code, "session": session, "idempotency_key": "k"});
        node.exec(body).await.1["result"].clone()
    };
    let first = keyed("s").await;
    assert_eq!(keyed("s").await, first);
    let (status, _) = post(&node, "/api/sessions/s/rename", json!({"name": "t"})).await;
    assert_eq!(status, 200);
    assert_eq!(
        keyed("t").await,
        first,
        "a renamed session retains its keys"
    );
    let other = keyed("s").await;
    assert_ne!(other, first, "another session has the name now");
    assert_eq!(delete(&node, "/api/sessions/s").await, 204);
    let anew = keyed("s").await;
    assert_eq!(anew[0], 1);
    assert_ne!(anew, other);
}
