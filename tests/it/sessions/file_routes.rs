//! Tests of uploading and downloading a session's files over HTTP, without running user code.

use std::time::{Duration, Instant};

use reqwest::{Client, Method, Response, StatusCode};
use serde_json::{Value, json};

use super::{get, node_in, post, run};
use crate::cluster::fleet::Fleet;
use crate::support::Node;

/// Maximum total size of a workspace's files under the `SMALL_WORKSPACE_FLAGS` flags.
const WORKSPACE_BYTES: usize = 18 << 20;
const SMALL_WORKSPACE_FLAGS: [&str; 2] = ["--workspace-mb", "18"];

/// Sends a request for a file of session `s`. An empty `file` addresses the workspace root.
pub async fn send(
    node: &Node,
    method: Method,
    file: &str,
    headers: &[(&str, &str)],
    body: impl Into<reqwest::Body>,
) -> Response {
    let url = node.url(&format!("/api/sessions/s/files/{file}"));
    let mut request = Client::new().request(method, url).body(body);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.send().await.expect("a response")
}

pub async fn put(node: &Node, file: &str, body: impl Into<reqwest::Body>) -> StatusCode {
    send(node, Method::PUT, file, &[], body).await.status()
}

fn header<'a>(reply: &'a Response, name: &str) -> &'a str {
    let value = reply
        .headers()
        .get(name)
        .unwrap_or_else(|| panic!("{name}"));
    value.to_str().expect("text")
}

/// Returns the HTTP status and error code of a rejected request.
pub async fn status_and_error_code(reply: Response) -> (u16, String) {
    let status = reply.status().as_u16();
    let problem: Value = reply.json().await.expect("JSON");
    assert!(problem["detail"].is_string(), "{problem}");
    (status, problem["code"].as_str().expect("a code").to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn files_round_trip_unchanged() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    // Binary data that contains every byte value.
    let bytes: Vec<u8> = (0..=255).cycle().take(70_000).collect();
    let made = send(&node, Method::PUT, "in/data.png", &[], bytes.clone()).await;
    assert_eq!(made.status(), StatusCode::CREATED);
    let tag = header(&made, "etag").to_owned();

    let read = send(&node, Method::GET, "in/data.png", &[], "").await;
    assert_eq!(read.status(), StatusCode::OK);
    assert_eq!(header(&read, "content-type"), "image/png");
    assert_eq!(header(&read, "etag"), tag);
    assert_eq!(header(&read, "content-security-policy"), "sandbox");
    assert!(header(&read, "last-modified").ends_with(" GMT"));
    assert!(read.bytes().await.expect("a complete response body") == bytes);
    let head = send(&node, Method::HEAD, "in/data.png", &[], "").await;
    assert_eq!(header(&head, "content-length"), "70000");

    // Code can read the upload, and files that code writes can be downloaded.
    let code = "import fs from 'node:fs'; fs.writeFileSync('in/sum.csv', `${fs.readFileSync('in/data.png').length}\n`)";
    run(&node, "s", code).await;
    let sum = send(&node, Method::GET, "in/sum.csv", &[], "").await;
    assert_eq!(header(&sum, "content-type"), "text/csv; charset=utf-8");
    assert_eq!(sum.text().await.expect("text"), "70000\n");
    assert_eq!(put(&node, "in/sum.csv", "").await, StatusCode::NO_CONTENT);
    assert_eq!(
        run(&node, "s", "fs.statSync('in/sum.csv').size").await["result"],
        0
    );

    let (_, listed) = get(&node, "/api/sessions/s/files").await;
    assert_eq!(listed["entries"][0]["name"], "in");
    assert_eq!(listed["entries"][0]["kind"], "directory");
    let (_, listed) = get(&node, "/api/sessions/s/files/?recursive=true").await;
    let entries = listed["entries"].as_array().expect("a list").iter();
    let names: Vec<_> = entries.map(|entry| &entry["name"]).collect();
    assert_eq!(names, ["in", "in/data.png", "in/sum.csv"]);
    assert_eq!(listed["entries"][1]["bytes"], 70_000);

    let gone = send(&node, Method::DELETE, "in", &[], "").await;
    assert_eq!(gone.status(), StatusCode::NO_CONTENT);
    let (_, listed) = get(&node, "/api/sessions/s/files").await;
    assert_eq!(listed, json!({"entries": []}));
}

#[tokio::test(flavor = "multi_thread")]
async fn supports_conditional_and_range_requests() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    let made = send(
        &node,
        Method::PUT,
        "a.txt",
        &[("if-none-match", "*")],
        "0123456789",
    )
    .await;
    assert_eq!(made.status(), StatusCode::CREATED);
    let tag = header(&made, "etag").to_owned();
    let changed = (412, "file_changed".to_owned());
    let again = send(&node, Method::PUT, "a.txt", &[("if-none-match", "*")], "x").await;
    assert_eq!(status_and_error_code(again).await, changed);
    for method in [Method::PUT, Method::DELETE, Method::GET] {
        let other = send(&node, method, "a.txt", &[("if-match", "\"other\"")], "x").await;
        assert_eq!(status_and_error_code(other).await, changed);
    }

    let same = send(
        &node,
        Method::GET,
        "a.txt",
        &[("if-none-match", tag.as_str())],
        "",
    )
    .await;
    assert_eq!(same.status(), StatusCode::NOT_MODIFIED);
    let part = send(&node, Method::GET, "a.txt", &[("range", "bytes=2-4")], "").await;
    assert_eq!(part.status(), StatusCode::PARTIAL_CONTENT);
    assert_eq!(header(&part, "content-range"), "bytes 2-4/10");
    assert_eq!(part.text().await.expect("text"), "234");
    let behind = send(&node, Method::GET, "a.txt", &[("range", "bytes=10-")], "").await;
    assert_eq!(header(&behind, "content-range"), "bytes */10");
    assert_eq!(status_and_error_code(behind).await.0, 416);
    let range = [("range", "bytes=2-4"), ("if-range", "\"other\"")];
    let whole = send(&node, Method::GET, "a.txt", &range, "").await;
    assert_eq!(whole.text().await.expect("text"), "0123456789");

    let written = send(
        &node,
        Method::PUT,
        "a.txt",
        &[("if-match", tag.as_str())],
        "new",
    )
    .await;
    assert_eq!(written.status(), StatusCode::NO_CONTENT);
    // A retry with the same idempotency key returns the stored response and does not write again.
    let key = [("idempotency-key", "once"), ("if-none-match", "*")];
    for _ in 0..2 {
        let reply = send(&node, Method::PUT, "b.txt", &key, "b").await;
        assert_eq!(reply.status(), StatusCode::CREATED);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_file_requests_change_nothing() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &SMALL_WORKSPACE_FLAGS).await;
    let missing = send(&node, Method::GET, "a", &[], "").await;
    assert_eq!(
        status_and_error_code(missing).await,
        (404, "session_not_found".into())
    );
    let missing = send(&node, Method::DELETE, "a", &[], "").await;
    assert_eq!(
        status_and_error_code(missing).await,
        (404, "session_not_found".into())
    );
    assert_eq!(get(&node, "/api/sessions/s").await.0, StatusCode::NOT_FOUND);

    assert_eq!(put(&node, "dir/a", "kept").await, StatusCode::CREATED);
    for (method, file, expected) in [
        (Method::GET, "%2E%2E%2Ftmp", (400, "invalid_request")),
        (Method::PUT, "a%2F..%2F..%2Fb", (400, "invalid_request")),
        (Method::PUT, "%2Fetc%2Fa", (400, "invalid_request")),
        (Method::PUT, "", (400, "invalid_request")),
        (Method::GET, "b", (404, "file_not_found")),
        (Method::DELETE, "b", (404, "file_not_found")),
        (Method::GET, "dir/a/b", (409, "file_conflict")),
        (Method::PUT, "dir/a/b", (409, "file_conflict")),
        (Method::PUT, "dir", (409, "file_conflict")),
    ] {
        let reply = send(&node, method.clone(), file, &[], "x").await;
        let (status, code) = status_and_error_code(reply).await;
        assert_eq!((status, &code[..]), expected, "{method} {file}");
    }
    let large = send(
        &node,
        Method::PUT,
        "dir/a",
        &[],
        reqwest::Body::wrap_stream(futures::stream::iter([std::io::Result::Ok(vec![
            1_u8;
            WORKSPACE_BYTES
                + 1
        ])])),
    )
    .await;
    assert_eq!(
        status_and_error_code(large).await,
        (413, "body_too_large".into())
    );

    // These uploads overflow the workspace. The existing file is unchanged, and no new directory is left behind.
    assert_eq!(
        put(&node, "big", vec![7_u8; 1 << 20]).await,
        StatusCode::CREATED
    );
    for file in ["dir/a", "made/on/the/way"] {
        let full = send(&node, Method::PUT, file, &[], vec![1_u8; WORKSPACE_BYTES]).await;
        assert_eq!(
            status_and_error_code(full).await,
            (507, "workspace_full".into()),
            "{file}"
        );
    }
    let kept = send(&node, Method::GET, "dir/a", &[], "").await;
    assert_eq!(kept.text().await.expect("text"), "kept");
    assert_eq!(
        run(&node, "s", "require('fs').readdirSync('.')").await["result"],
        json!(["big", "dir"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_file_round_trips() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &SMALL_WORKSPACE_FLAGS).await;
    let mut random = super::Random(7);
    let words = (0..WORKSPACE_BYTES / 8).flat_map(|_| random.next().to_le_bytes());
    let bytes: Vec<u8> = words.collect();
    assert_eq!(put(&node, "big", bytes.clone()).await, StatusCode::CREATED);
    let read = send(&node, Method::GET, "big", &[], "").await;
    assert!(read.bytes().await.expect("a complete response body") == bytes);
    assert_eq!(
        run(&node, "s", "require('fs').statSync('big').size").await["result"],
        WORKSPACE_BYTES
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_writes_wait_for_active_run() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    assert_eq!(put(&node, "a", "before").await, StatusCode::CREATED);
    let code = "require('fs').writeFileSync('a', 'during'); const end = Date.now() + 3000; while (Date.now() < end);";
    let started = Client::new()
        .post(node.url("/api/exec"))
        .header("prefer", "respond-async")
        .json(&json!({"code": code, "session": "s"}));
    let started = started.send().await.expect("a response");
    assert_eq!(started.status(), StatusCode::ACCEPTED);
    let location = header(&started, "location").to_owned();
    crate::support::wait_until("the run to start", async || {
        get(&node, &location).await.1["status"] == "running"
    })
    .await;

    let begun = Instant::now();
    let read = send(&node, Method::GET, "a", &[], "").await;
    assert_eq!(read.text().await.expect("text"), "before");
    assert_eq!(get(&node, &location).await.1["status"], "running");
    // The upload waits for the run, so its contents win.
    assert_eq!(put(&node, "a", "after").await, StatusCode::NO_CONTENT);
    assert!(begun.elapsed() > Duration::from_secs(1));
    let read = send(&node, Method::GET, "a", &[], "").await;
    assert_eq!(read.text().await.expect("text"), "after");
}

/// The file routes work regardless of what code has done to the session's globals.
#[tokio::test(flavor = "multi_thread")]
async fn file_routes_ignore_modified_globals() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    let code = "const input = 1, fs = 2, path = 3, read = 4, write = 5, told = 6;
        for (const name of ['require', 'process', 'Buffer', 'JSON', 'Array', 'Promise'])
          globalThis[name] = undefined;";
    run(&node, "s", code).await;
    assert_eq!(put(&node, "a", "text").await, StatusCode::CREATED);
    let read = send(&node, Method::GET, "a", &[], "").await;
    assert_eq!(read.text().await.expect("text"), "text");
    assert_eq!(
        run(&node, "s", "[input, write, told]").await["result"],
        json!([1, 5, 6])
    );
    let (status, _) = post(&node, "/api/sessions/s/reset", json!({"commit": 1})).await;
    assert!(status.is_success());
    let gone = send(&node, Method::GET, "a", &[], "").await;
    assert_eq!(
        status_and_error_code(gone).await,
        (404, "file_not_found".into())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_serves_file_requests() {
    let fleet = Fleet::start_three_nodes().await;
    for number in 0..6 {
        let (at, next) = (number % 3, (number + 1) % 3);
        let url = |index: usize| fleet.members[index].url("/api/sessions/s/files/a.txt");
        let text = format!("written by {at}, number {number}");
        let written = fleet.client.put(url(at)).body(text.clone()).send().await;
        let written = written.expect("a response").status();
        assert!(written.is_success(), "{number}: {written}");
        let read = fleet
            .client
            .get(url(next))
            .send()
            .await
            .expect("a response");
        assert_eq!(read.text().await.expect("text"), text);
    }
    fleet.assert_same_state().await;
}
