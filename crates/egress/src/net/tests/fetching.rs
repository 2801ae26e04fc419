//! Tests of `fetch`: headers, connection reuse and secrets.

use std::sync::Arc;

use common::config::{SecretConfig, SecretLocation, SecretSource};
use futures::future::join_all;
use http_body_util::BodyExt as _;
use serde_json::json;

use super::host::{Host, raw, text};
use super::{Caller, FakeNetwork, NetSettings, Principal};
use crate::secrets::Secrets;

/// Starts a host that echoes each request.
async fn echo() -> Host {
    Host::new(|request| async move {
        let (head, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let headers = head.headers.iter();
        let mut headers: Vec<_> = headers
            .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap_or("(bytes)")))
            .collect();
        headers.sort();
        text(format!(
            "{} {}\n{}\n\n{}",
            head.method,
            head.uri,
            headers.join("\n"),
            String::from_utf8_lossy(&body)
        ))
    })
    .await
}

#[tokio::test]
async fn sends_small_response_in_one_frame() {
    let host = echo().await;
    let caller = Caller::new();
    let request = json!({ "method": "GET", "url": host.url("/a%20b?q=1|2#no") });
    let mut code = caller.begin(false, &request, Some(b""));
    let (head, chunk) = code.answer().await;

    assert_eq!(head["status"], 200);
    assert_eq!(head["reason"], "OK");
    assert_eq!(head["has_body"], true);
    let chunk = chunk.unwrap();
    assert_eq!(chunk.end.as_deref(), Some("{}"));
    let reported = format!(
        "GET /a%20b?q=1|2\naccept-encoding: gzip, br, zstd, deflate\naccept-language: *\naccept: */*\nhost: {}\nuser-agent: mcp-v8/{}\n\n",
        host.address,
        env!("CARGO_PKG_VERSION"),
    );
    assert_eq!(String::from_utf8(chunk.bytes).unwrap(), reported);

    let record = code.ended().await;
    assert_eq!(record.method, "GET");
    assert_eq!(record.host, host.address.to_string());
    assert_eq!(record.status, Some(200));
    assert_eq!(record.bytes_received, reported.len() as u64);
    assert_eq!(record.error, None);
}

#[tokio::test]
async fn forwards_request_unchanged() {
    let host = echo().await;
    let headers = json!([
        ["host", "other.example"],
        ["accept", "text/plain"],
        ["x-bytes", "\u{e9}\u{ff}"],
        ["connection", "keep-alive"],
        ["proxy-authorization", "Basic for the proxy"],
        ["content-type", "text/plain;charset=UTF-8"],
    ]);
    let request = json!({ "method": "PUT", "url": host.url("/"), "headers": headers, "length": 2 });
    let answer = Caller::new().fetch(&request, b"hi").await;
    let reported = answer.text();
    for line in [
        "PUT /",
        "host: other.example",
        "accept: text/plain",
        "x-bytes: (bytes)",
        "content-length: 2",
        "\n\nhi",
    ] {
        assert!(reported.contains(line), "{line} is not in {reported}");
    }
    assert!(
        !reported.contains("proxy") && !reported.contains("connection"),
        "{reported}"
    );
    assert_eq!(answer.record.bytes_sent, 2);

    let request = json!({ "method": "POST", "url": host.url("/") });
    let answer = Caller::new().fetch(&request, b"").await;
    assert!(answer.text().contains("content-length: 0"), "{answer:?}");
}

#[tokio::test]
async fn rejects_connection_headers_like_node() {
    for name in ["transfer-encoding", "expect", "upgrade", "keep-alive"] {
        let request =
            json!({ "method": "GET", "url": "http://127.0.0.1:1/", "headers": [[name, "x"]] });
        let answer = Caller::new().fetch(&request, b"").await;
        assert_eq!(answer.head["error"]["code"], "invalid_request");
        let message = answer.head["error"]["message"].as_str().unwrap();
        assert!(message.contains(name), "{message}");
    }
}

#[tokio::test]
async fn reuses_connection_only_for_same_principal() {
    let host = echo().await;
    let url = host.url("/");
    let mut caller = Caller::new();
    for _ in 0..3 {
        caller.get(&url).await;
    }
    assert_eq!(host.connections(), 1);

    caller.call_context.principal = Principal::of_record("somebody else");
    caller.get(&url).await;
    assert_eq!(host.connections(), 2);

    // A different rule may allow different addresses, so the connection is not reused.
    let caller = caller.allowed(&["127.0.0.0/8"]);
    let many = (0..4).map(|_| caller.get(&url));
    for answer in join_all(many).await {
        assert_eq!(answer.head["status"], 200);
    }
    assert!(host.connections() > 2);
}

#[tokio::test]
async fn reconnects_after_host_closes_connection() {
    // The host responds once and closes the connection without announcing it.
    let address = raw("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi").await;
    let caller = Caller::new();
    for method in ["GET", "POST", "GET"] {
        let request = json!({ "method": method, "url": format!("http://{address}/") });
        let answer = caller.fetch(&request, b"").await;
        assert_eq!(answer.text(), "hi", "{answer:?}");
    }
}

#[tokio::test]
async fn marks_responses_without_body() {
    let host = Host::new(|request| async move {
        let mut answer = text("");
        *answer.status_mut() = request.uri().path()[1..].parse().unwrap();
        answer
    })
    .await;
    let caller = Caller::new();
    assert_eq!(caller.get(&host.url("/204")).await.head["has_body"], false);
    assert_eq!(caller.get(&host.url("/304")).await.head["has_body"], false);
    let request = json!({ "method": "HEAD", "url": host.url("/200") });
    assert_eq!(caller.fetch(&request, b"").await.head["has_body"], false);
    let empty = caller.get(&host.url("/200")).await;
    assert_eq!(empty.head["has_body"], true);
    assert!(empty.body.is_empty());
    assert_eq!(host.connections(), 1);
}

#[tokio::test]
async fn secrets_reach_the_host_and_not_the_code() {
    const VALUE: &str = "a value of some length";
    const PLACEHOLDER: &str = "mcpv8_TOKEN_1e69fa7720ba1663";
    let host = echo().await;
    let secret = SecretConfig {
        name: "TOKEN".to_owned(),
        source: SecretSource::Value(VALUE.to_owned().into()),
        hosts: vec!["127.0.0.1".parse().unwrap()],
        places: vec![SecretLocation::Body],
        aws4_key_id: None,
        is_hmac_key: false,
        is_login: false,
    };
    let secrets = Arc::new(Secrets::new(&[secret]).unwrap());
    let caller = Caller::with(NetSettings::default(), FakeNetwork::default(), secrets);
    let headers = json!([
        ["authorization", PLACEHOLDER],
        ["content-type", "text/plain"]
    ]);
    let request = json!({ "method": "POST", "url": host.url("/"), "headers": headers });
    let whole = caller.fetch(&request, PLACEHOLDER.as_bytes()).await;
    let mut code = caller.begin(false, &request, None);
    let (first, rest) = PLACEHOLDER.as_bytes().split_at(9);
    code.send(first, false, None).await;
    code.send(rest, false, Some(json!({}))).await;
    for answer in [whole, code.whole().await] {
        let reported = answer.text();
        assert!(!reported.contains(VALUE), "{reported}");
        assert_eq!(reported.matches(PLACEHOLDER).count(), 2, "{reported}");
    }
    // The length that the host saw is that of the value, not of the placeholder.
    let length = format!("content-length: {}", VALUE.len());
    let whole = caller.fetch(&request, PLACEHOLDER.as_bytes()).await;
    assert!(whole.text().contains(&length), "{whole:?}");
}
