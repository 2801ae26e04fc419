//! Names in the JSON bodies, queries and forms of requests.

use reqwest::Method;
use serde_json::json;

use super::{assert_no_sessions, assert_refused, send};
use crate::support::Node;
use crate::tasks::wait_for_task_end;

const JSON: &str = "application/json";

#[tokio::test]
async fn names_with_lone_surrogates_are_refused() {
    let node = Node::start(&[]).await;
    for (path, fields) in [
        ("/api/exec", r#""session":"M\udcfcller""#),
        ("/api/exec", r#""session":"s","idempotency_key":"\ud83d""#),
        (
            "/api/exec",
            r#""files":{"M\udcfcller":"1","M\udcf6ller":"2"}"#,
        ),
        ("/api/exec", r#""return_files":["M\udcfcller"]"#),
        ("/api/exec", r#""language":"bash","env":{"\ud83d":"1"}"#),
        ("/api/exec", r#""template":"\ud83d""#),
        ("/api/tasks", r#""name":"\ud83d""#),
        ("/api/tasks", r#""labels":{"\ud83d":"1"}"#),
        ("/api/tasks", r#""labels":{"customer":"M\udcfcller"}"#),
    ] {
        let body = format!(r#"{{"code":"1",{fields}}}"#);
        assert_refused(
            send(&node, Method::POST, path, JSON, body).await,
            "surrogate",
        );
    }
    for (path, body) in [
        ("/api/sessions", r#"{"name":"\ud83d"}"#),
        ("/api/sessions/s/rename", r#"{"name":"\ud83d"}"#),
    ] {
        assert_refused(
            send(&node, Method::POST, path, JSON, body).await,
            "surrogate",
        );
    }
    assert_no_sessions(&node).await;

    let text = r#"{"code":"require('fs').readFileSync('😀', 'utf8')","files":{"\ud83d\ude00":"cut \ud83d"}}"#;
    let (_, reply) = send(&node, Method::POST, "/api/exec", JSON, text).await;
    assert_eq!(reply["result"], "cut \u{FFFD}", "{reply}");

    let code = r"await signal('go\ud83d', { timeout: 1000 }).catch((error) => error.message)";
    let (_, task) = send(
        &node,
        Method::POST,
        "/api/tasks",
        JSON,
        json!({"code": code}).to_string(),
    )
    .await;
    let ended = wait_for_task_end(&node.url(""), &task).await;
    assert!(
        ended["report"]["result"].to_string().contains("surrogate"),
        "{ended}"
    );
}

#[tokio::test]
async fn urls_that_are_not_utf8_are_refused() {
    let node = Node::start(&[]).await;
    for (method, path) in [
        (Method::POST, "/api/exec?session=M%FCller"),
        (Method::POST, "/api/exec?session=s&idempotency_key=%FC"),
        (Method::POST, "/api/exec?session=s&owner=M%FCller"),
        (Method::POST, "/api/exec?return_files=%ED%A0%BD"),
        (Method::GET, "/api/tasks?labels=customer%3DM%FCller"),
        (Method::GET, "/api/sessions?prefix=%C3"),
        (Method::PUT, "/api/sessions/s/files/M%FCller.csv"),
        (Method::PUT, "/api/sessions/M%FCller/files/a"),
        (Method::PUT, "/api/tags/M%FCller"),
    ] {
        assert_refused(send(&node, method, path, "text/plain", "1").await, "UTF-8");
    }
    assert_no_sessions(&node).await;
    let (_, reply) = send(
        &node,
        Method::POST,
        "/api/exec?session=M%C3%BCller+100%",
        "text/plain",
        "1",
    )
    .await;
    assert_eq!(reply["session"], "Müller 100%", "{reply}");
}

/// Sends code that lists the workspace, and parts with these parameters and contents.
async fn post_form(node: &Node, parts: &[(&[u8], &[u8])]) -> (u16, serde_json::Value) {
    let code: (&[u8], &[u8]) = (b"name=code", b"require('fs').readdirSync('.')");
    let mut body = Vec::new();
    for (parameters, contents) in parts.iter().chain([&code]) {
        body.extend(
            [
                b"--x\r\nContent-Disposition: form-data; ",
                *parameters,
                b"\r\n\r\n",
                contents,
                b"\r\n",
            ]
            .concat(),
        );
    }
    body.extend(b"--x--\r\n");
    send(
        node,
        Method::POST,
        "/api/exec",
        "multipart/form-data; boundary=x",
        body,
    )
    .await
}

#[tokio::test]
async fn no_file_of_a_request_replaces_another() {
    let node = Node::start(&[]).await;
    let two_files = async |first: &[u8], second: &[u8]| {
        post_form(&node, &[(first, b"1"), (second, b"2")]).await
    };
    assert_refused(
        two_files(
            b"name=file; filename=M\xFCller",
            b"name=file; filename=M\xF6ller",
        )
        .await,
        "UTF-8",
    );
    assert_refused(
        two_files(b"name=M\xFCller; filename=a", b"name=b; filename=b").await,
        "UTF-8",
    );
    assert_refused(
        two_files(b"name=file; filename=a", b"name=files; filename=./a").await,
        "two different files",
    );
    assert_refused(
        two_files(b"name=scan; filename=a", b"name=scan; filename=b").await,
        "two different files",
    );
    assert_refused(
        post_form(&node, &[(b"name=session", b"M\xFCller")]).await,
        "UTF-8",
    );
    assert_refused(
        post_form(&node, &[(b"name=code", b"1")]).await,
        "several `code` parts",
    );
    let (_, reply) = two_files(
        b"name=a; filename=M\xFCller",
        b"name=file; filename=\xF6; filename*=utf-8''%C3%B6",
    )
    .await;
    assert_eq!(reply["result"], json!(["a", "ö"]), "{reply}");

    for (method, path) in [
        (Method::POST, "/api/exec"),
        (Method::POST, "/api/tasks"),
        (Method::PUT, "/api/templates/t"),
    ] {
        let body = r#"{"code":"1","files":{"a":"1","/workspace/a":"2"}}"#;
        assert_refused(
            send(&node, method, path, JSON, body).await,
            "two different files",
        );
    }
    let (_, reply) = node
        .exec(json!({"code": "1", "files": {"a": "same", "./a": "same"}}))
        .await;
    assert_eq!(reply["status"], "completed", "{reply}");
}

#[tokio::test]
async fn a_returned_file_hides_no_other_in_silence() {
    let node = Node::start(&[]).await;
    for (contents, is_hidden) in [("old", false), ("new", true), ("longer", true)] {
        let code = format!("new File(['{contents}'], 'out/a.csv')");
        let (_, reply) = node
            .exec(json!({"code": code, "files": {"a.csv": "old"}, "return_files": ["a.csv"]}))
            .await;
        assert_eq!(reply["files"], json!({"a.csv": contents}));
        assert_eq!(
            reply["error"]["code"] == "file_conflict",
            is_hidden,
            "{reply}"
        );
    }
}
