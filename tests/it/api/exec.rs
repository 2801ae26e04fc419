//! Tests of the request and response formats of `POST /api/exec`.

use reqwest::StatusCode;
use serde_json::{Value, json};

use super::problem;
use crate::support::Node;

/// Every result is returned as text, and also as JSON if it has a JSON form.
#[tokio::test]
async fn returns_result_as_json_and_text() {
    let server = Node::start(&[]).await;
    let reply = server.exec_ok(json!({"code": "1 + 2"})).await;
    assert_eq!(reply["status"], "completed");
    assert_eq!(
        (&reply["result"], &reply["result_text"]),
        (&json!(3), &json!("3"))
    );
    assert_eq!(reply["truncated"], false);
    assert!(reply["duration_ms"].as_f64().is_some_and(|ms| ms > 0.0));
    for time in ["created_at", "started_at", "finished_at"] {
        assert!(
            reply[time].as_str().is_some_and(|time| time.ends_with('Z')),
            "{time}"
        );
    }

    let reply = server.exec_ok(json!({"code": "null"})).await;
    assert!(reply.as_object().expect("an object").contains_key("result"));
    assert_eq!(reply["result"], Value::Null);
    let reply = server.exec_ok(json!({"code": "undefined"})).await;
    assert!(!reply.as_object().expect("an object").contains_key("result"));
    assert_eq!(reply["result_text"], "undefined");

    let input = json!({"a": [1, {"b": null}], "c": "\u{2028}é🦀"});
    let reply = server
        .exec_ok(json!({"code": "input", "input": input}))
        .await;
    assert_eq!(reply["result"], input);
    let reply = server
        .exec_ok(json!({"code": "input === null", "input": null}))
        .await;
    assert_eq!(reply["result"], true);
    let reply = server.exec_ok(json!({"code": "typeof input"})).await;
    assert_eq!(reply["result"], "undefined");
}

/// The body can be raw source code, with the options in the query string.
#[tokio::test]
async fn source_text_as_the_body() {
    let server = Node::start(&[]).await;
    let send = async |content_type: &str, query: &str, code: &str| -> Value {
        let request = server.client.post(server.url(&format!("/api/exec{query}")));
        let request = request
            .header("content-type", content_type)
            .body(code.to_owned());
        let reply = request.send().await.expect("a response");
        assert_eq!(reply.status(), StatusCode::OK);
        reply.json().await.expect("JSON")
    };
    assert_eq!(send("text/plain", "", "6 * 7").await["result"], 42);
    assert_eq!(
        send("application/javascript", "?input=[1,2]", "input[1]").await["result"],
        2
    );
    let typed = "enum E { A = 4 } const e: E = E.A; e";
    assert_eq!(send("application/typescript", "", typed).await["result"], 4);
    assert_eq!(
        send("application/javascript", "", typed).await["error"]["code"],
        "syntax_error"
    );
    assert_eq!(send("text/plain", "", typed).await["result"], 4);
}

/// A failing script still returns 200, with a finished execution that includes the error's position.
#[tokio::test]
async fn failing_script_returns_200() {
    let server = Node::start(&[]).await;
    let code = "console.log('before');\nthrow new TypeError('bad')";
    let reply = server.exec_ok(json!({ "code": code })).await;
    assert_eq!(reply["status"], "failed");
    assert_eq!(reply["output"], "before\n");
    let error = &reply["error"];
    assert_eq!(error["code"], "script_error");
    assert_eq!(
        (&error["name"], &error["message"]),
        (&json!("TypeError"), &json!("bad"))
    );
    assert_eq!(error["line"], 2);

    let reply = server
        .exec_ok(json!({"code": "for (;;) {}", "timeout_ms": 100}))
        .await;
    assert_eq!(
        (&reply["status"], &reply["error"]["code"]),
        (&json!("timed_out"), &json!("timeout"))
    );
    let hint = reply["error"]["hint"].as_str().expect("a hint");
    assert!(
        hint.contains("timeout_ms") && hint.contains("--timeout-secs-max"),
        "{hint}"
    );

    let code = "const a = []; for (;;) a.push(new Array(1000).fill(a.length + 0.5))";
    let reply = server.exec_ok(json!({"code": code, "heap_mb": 16})).await;
    assert_eq!(reply["status"], "out_of_memory");
    assert_eq!(reply["error"]["code"], "heap_limit");
}

/// A rejected request returns a problem document that identifies the cause, and no code runs.
#[tokio::test]
async fn rejected_requests_return_problem_documents() {
    let server = Node::start(&["--code-bytes-max", "100", "--body-bytes-max", "1024"]).await;
    let send = async |content_type: &str, body: &str| -> Value {
        let request = server.client.post(server.url("/api/exec"));
        let request = request
            .header("content-type", content_type)
            .body(body.to_owned());
        problem(request.send().await.expect("a response")).await
    };
    let json = "application/json";
    let problem = send(json, "{\"code\": \"1\",\n ]").await;
    assert_eq!(
        (&problem["code"], &problem["line"]),
        (&json!("invalid_json"), &json!(2))
    );
    let problem = send(json, r#"{"code": "1", "sesion": "x"}"#).await;
    assert_eq!(
        (&problem["code"], &problem["field"]),
        (&json!("invalid_request"), &json!("sesion"))
    );
    let problem = send(json, r#"{"code": "1", "heap_mb": 999999}"#).await;
    assert_eq!(
        (&problem["code"], &problem["field"]),
        (&json!("limit_too_large"), &json!("heap_mb"))
    );
    assert!(
        problem["detail"]
            .as_str()
            .is_some_and(|detail| detail.contains("512"))
    );
    let problem = send(json, r#"{"code": "1", "timeout_ms": 0}"#).await;
    assert_eq!(
        (&problem["code"], &problem["field"]),
        (&json!("invalid_request"), &json!("timeout_ms"))
    );
    let problem = send("text/plain", &"1".repeat(101)).await;
    assert_eq!(
        (&problem["code"], &problem["status"]),
        (&json!("code_too_large"), &json!(413))
    );
    let problem = send("text/plain", &"1".repeat(1025)).await;
    assert_eq!(
        (&problem["code"], &problem["status"]),
        (&json!("body_too_large"), &json!(413))
    );
    let problem = send("multipart/mixed; boundary=x", "1").await;
    assert_eq!(
        (&problem["code"], &problem["status"]),
        (&json!("unsupported_media_type"), &json!(415))
    );
    let problem = send("application/x-www-form-urlencoded", r#"{"code": "1"}"#).await;
    assert_eq!(problem["code"], "unsupported_media_type");

    let (_, list) = server.status_and_json("/api/executions").await;
    assert_eq!(list["executions"], json!([]));
}

/// For an oversized result, the JSON is omitted and the text is truncated. The run completes and reports the
/// truncation.
#[tokio::test]
async fn reports_truncated_result() {
    let server = Node::start(&[]).await;
    let reply = server
        .exec_ok(json!({"code": "'x'.repeat(5000)", "result_bytes": 1000}))
        .await;
    assert_eq!(
        (&reply["status"], &reply["result_truncated"]),
        (&json!("completed"), &json!(true))
    );
    assert!(reply.get("result").is_none() && reply["result_text"].is_string());

    let code = "Symbol('x'.repeat(5000))";
    let reply = server
        .exec_ok(json!({"code": code, "result_bytes": 1000}))
        .await;
    assert_eq!(
        (&reply["status"], &reply["truncated"]),
        (&json!("completed"), &json!(true))
    );
    assert_eq!(reply["result_truncated"], true);
    assert!(reply.get("result").is_none());
    assert!(
        reply["result_text"]
            .as_str()
            .is_some_and(|text| text.len() <= 1000)
    );
    assert!(reply["warnings"].to_string().contains("result_bytes"));
}
