//! Tests of how the HTTP API handles malformed and disallowed requests.

use serde_json::json;

use crate::support::{Node, problem};

/// Each kind of invalid body produces a problem document with the matching error code.
#[tokio::test(flavor = "multi_thread")]
async fn rejects_invalid_bodies() {
    let server = Node::start(&["--body-bytes-max", "10000", "--code-bytes-max", "4000"]).await;
    for (content_type, body, status, code) in [
        ("application/json", "{\"code\": ", 400, "invalid_json"),
        ("application/json", "", 400, "invalid_json"),
        ("application/json", "{}", 400, "invalid_request"),
        ("application/json", "[]", 400, "invalid_request"),
        ("application/json", "{\"code\": 1}", 400, "invalid_request"),
        (
            "application/json",
            "{\"code\": \"1\", \"unknown\": 1}",
            400,
            "invalid_request",
        ),
        (
            "application/json",
            "{\"code\": \"1\", \"timeout_ms\": -1}",
            400,
            "invalid_request",
        ),
        (
            "application/json",
            "{\"code\": \"1\", \"language\": \"ruby\"}",
            400,
            "invalid_request",
        ),
        (
            "multipart/mixed; boundary=x",
            "--x--",
            415,
            "unsupported_media_type",
        ),
        ("image/png", "x", 415, "unsupported_media_type"),
        (
            "text/plain; charset=latin1",
            "1",
            415,
            "unsupported_media_type",
        ),
    ] {
        let request = server
            .post_request("/api/exec")
            .header("content-type", content_type);
        let response = request.body(body).send().await.expect("a response");
        let (got, problem) = problem(response).await;
        assert_eq!(
            (got, &problem["code"]),
            (status, &json!(code)),
            "{content_type} {body}: {problem}"
        );
    }
    let (status, problem) = server
        .exec_rejected(json!({"code": "x".repeat(10_001)}))
        .await;
    assert_eq!((status, &problem["code"]), (413, &json!("body_too_large")));
    let (detail, hint) = (problem["detail"].to_string(), problem["hint"].to_string());
    assert!(
        detail.contains("10012 bytes") && detail.contains("10000"),
        "{detail}"
    );
    assert!(hint.contains("as a session file"), "{hint}");
    let (_, problem) = server
        .exec_rejected(json!({"code": "1", "tiemout_ms": 5}))
        .await;
    assert_eq!(problem["field"], "tiemout_ms");
    assert_eq!(server.run("1").await["result"], 1);
}

/// Accepts byte order marks and UTF-16, as editors and PowerShell write them, and numbers sent as strings.
#[tokio::test(flavor = "multi_thread")]
async fn accepts_alternative_encodings() {
    let server = Node::start(&[]).await;
    let json = "\u{FEFF}{\"code\": \"'Grüße'\", \"timeout_ms\": \"5000\"}";
    let utf16: Vec<u8> = json.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (content_type, body) in [
        ("application/json", json.as_bytes().to_vec()),
        ("application/json", utf16),
        ("text/plain", "\u{FEFF}'Grüße'".as_bytes().to_vec()),
    ] {
        let request = server
            .post_request("/api/exec")
            .header("content-type", content_type);
        let response = request.body(body).send().await.expect("a response");
        let body: serde_json::Value = response.json().await.expect("JSON");
        assert_eq!(body["result"], "Grüße", "{content_type}: {body}");
    }
}

/// Invalid UTF-8 is rejected before it is treated as code.
#[tokio::test(flavor = "multi_thread")]
async fn rejects_invalid_utf8() {
    let server = Node::start(&[]).await;
    let request = server
        .post_request("/api/exec")
        .header("content-type", "text/plain");
    let response = request
        .body(b"'\xff'".to_vec())
        .send()
        .await
        .expect("a response");
    let (status, problem) = problem(response).await;
    assert_eq!((status, &problem["code"]), (400, &json!("invalid_request")));
}

/// Unknown routes, unknown ids and invalid parameters are rejected.
#[tokio::test(flavor = "multi_thread")]
async fn rejects_unknown_routes_and_parameters() {
    let server = Node::start(&[]).await;
    let of_none = "/api/executions/e7-19a2b3c4d5e-00112233445566778899";
    for (path, status, code) in [
        ("/nothing", 404, "not_found"),
        ("/api/executions/nonsense", 404, "execution_not_found"),
        (of_none, 404, "execution_not_found"),
        ("/api/executions?limit=0", 400, "invalid_request"),
        ("/api/executions?limit=1001", 400, "invalid_request"),
        ("/api/executions?cursor=x", 400, "invalid_request"),
        ("/api/executions?status=x", 400, "invalid_request"),
        ("/api/executions?unknown=1", 400, "invalid_request"),
    ] {
        let response = server.get_request(path).send().await.expect("a response");
        assert_eq!(response.status(), status, "{path}");
        let (got, problem) = problem(response).await;
        assert_eq!(
            (got, &problem["code"]),
            (status, &json!(code)),
            "{path}: {problem}"
        );
    }
    let response = server.get_request("/api/tags/plan/step").send().await;
    let (_, told) = problem(response.expect("a response")).await;
    let hint = told["hint"].as_str().expect("a hint");
    assert!(hint.ends_with("/api/tags/plan%2Fstep"), "{hint}");
    let id = server.run("1").await["execution_id"].take();
    let id = id.as_str().expect("an id");
    for query in [
        "?wait=-1",
        "?wait=61",
        "?wait=NaN",
        "/output?line_offset=-1",
        "/output?line_limit=1&byte_limit=1",
    ] {
        let path = format!("/api/executions/{id}{query}");
        let (status, problem) =
            problem(server.get_request(&path).send().await.expect("a response")).await;
        assert_eq!(
            (status, &problem["code"]),
            (400, &json!("invalid_request")),
            "{path}"
        );
    }
    let response = server
        .get_request("/api/exec")
        .send()
        .await
        .expect("a response");
    assert_eq!(response.headers()["allow"], "POST");
    let (status, problem) = problem(response).await;
    assert_eq!(
        (status, &problem["code"]),
        (405, &json!("method_not_allowed"))
    );
}

/// `Host` and `Origin` checks stop a page on another site from using a visitor's local server.
#[tokio::test(flavor = "multi_thread")]
async fn hosts_and_origins() {
    let server = Node::start(&[
        "--allowed-hosts",
        "js.example.com",
        "--allowed-origins",
        "https://app.example.com",
    ])
    .await;
    for (header, value, code) in [
        ("host", "evil.example.com", Some((401, "unauthorized"))),
        ("host", "10.0.0.1", Some((401, "unauthorized"))),
        ("host", "js.example.com", None),
        ("host", "localhost:1", None),
        (
            "origin",
            "https://evil.example.com",
            Some((403, "origin_not_allowed")),
        ),
        ("origin", "null", Some((403, "origin_not_allowed"))),
        ("origin", "https://app.example.com", None),
        ("origin", server.url("").as_str(), None),
    ] {
        let request = server.post_request("/api/exec").header(header, value);
        let response = request
            .json(&json!({"code": "1"}))
            .send()
            .await
            .expect("a response");
        match code {
            None => assert_eq!(response.status(), 200, "{header}: {value}"),
            Some((expected, code)) => {
                let (status, problem) = problem(response).await;
                assert_eq!(
                    (status, &problem["code"]),
                    (expected, &json!(code)),
                    "{header}: {value}"
                );
            }
        }
    }
}
