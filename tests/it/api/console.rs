//! Tests of the console's static files and of the routes that exist for it.
//! `tests/product/console` tests it in a browser.

use reqwest::redirect::Policy;
use reqwest::{Client, Response};
use serde_json::{Value, json};

use super::problem;
use crate::support::{Node, PATIENCE};

const BROWSER_ACCEPT: &str = "text/html,application/xhtml+xml,*/*;q=0.8";

async fn get(server: &Node, path: &str, headers: &[(&str, &str)]) -> Response {
    let client = Client::builder().redirect(Policy::none()).timeout(PATIENCE);
    let mut request = client.build().expect("a client").get(server.url(path));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.send().await.expect("a response")
}

struct EventReader {
    response: Response,
    pending: String,
}

impl EventReader {
    async fn open(server: &Node, path: &str, last_id: Option<&str>) -> Self {
        let mut headers = vec![("accept", "text/event-stream")];
        headers.extend(last_id.map(|id| ("last-event-id", id)));
        let response = get(server, path, &headers).await;
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        Self {
            response,
            pending: String::new(),
        }
    }

    /// Returns the id and data of the next event with this name.
    async fn next(&mut self, name: &str) -> (String, Value) {
        loop {
            let Some(end) = self.pending.find("\n\n") else {
                let chunk = self.response.chunk().await.expect("a readable stream");
                self.pending += &String::from_utf8_lossy(&chunk.expect("another event"));
                continue;
            };
            let event: String = self.pending.drain(..end + 2).collect();
            let field = |prefix: &str| event.lines().find_map(|line| line.strip_prefix(prefix));
            if field("event: ") == Some(name) {
                let data = serde_json::from_str(field("data: ").expect("data")).expect("JSON");
                return (field("id: ").expect("an id").to_owned(), data);
            }
        }
    }
}

async fn post(server: &Node, path: &str, body: Value) -> Value {
    let response = server.post_json(path, &body).await;
    let (status, body) = (response.status(), response.json().await.expect("JSON"));
    assert!(status.is_success(), "{path}: {body}");
    body
}

#[tokio::test]
async fn static_files_need_no_key() {
    let server = Node::start(&["--auth", "keys"]).await;
    for path in ["/", "/ui"] {
        let redirect = get(&server, path, &[("accept", BROWSER_ACCEPT)]).await;
        assert_eq!(redirect.headers()["location"], "ui/", "{path}");
    }
    assert_eq!(get(&server, "/", &[("accept", "*/*")]).await.status(), 401);

    let page = get(&server, "/ui/", &[]).await;
    let policy = page.headers()["content-security-policy"].to_str();
    let policy = policy.expect("ASCII");
    assert!(policy.contains("script-src 'self';") && policy.contains("frame-ancestors 'none'"));
    let etag = page.headers()["etag"].to_str().expect("ASCII");
    let cached = get(&server, "/ui/", &[("if-none-match", etag)]).await;
    assert_eq!(cached.status(), 304);
    let script = get(&server, "/ui/main.js", &[("accept-encoding", "br, gzip")]).await;
    assert_eq!(script.headers()["content-encoding"], "gzip");

    for path in ["/ui/types.d.ts", "/ui/..%2FCargo.toml", "/ui/lib"] {
        let missing = problem(get(&server, path, &[]).await).await;
        assert_eq!(missing["code"], "not_found", "{path}");
    }
    // A key is accepted under every name, so the page on which it is entered must load there too.
    let foreign = [("host", "other.example")];
    assert_eq!(get(&server, "/ui/", &foreign).await.status(), 200);
    let api = get(&server, "/api/me", &foreign).await;
    assert_eq!(problem(api).await["code"], "unauthorized");
}

#[tokio::test]
async fn no_ui_turns_the_console_off() {
    let server = Node::start(&["--no-ui"]).await;
    let index = get(&server, "/", &[("accept", BROWSER_ACCEPT)]).await;
    assert_eq!(index.status(), 200);
    assert_eq!(get(&server, "/ui/", &[]).await.status(), 404);
}

#[tokio::test]
async fn markdown_limits_and_nodes_behind_a_proxy() {
    let server = Node::start(&["--public-url", "https://js.example.com"]).await;
    let parsed = post(&server, "/api/markdown", json!({"texts": ["", "---"]})).await;
    assert_eq!(
        parsed["documents"],
        json!([{"nodes": []}, {"nodes": [{"kind": "rule", "depth": 0}]}])
    );
    for texts in [vec![String::new(); 101], vec!["a".repeat(150_000); 2]] {
        let response = server
            .post_json("/api/markdown", &json!({ "texts": texts }))
            .await;
        assert_eq!(problem(response).await["field"], "texts");
    }

    let (_, list) = server.status_and_json("/api/nodes").await;
    assert_eq!(list["nodes"][0]["name"], list["answered_by"]);
    assert!(
        list["answered_by"].is_string() && list["nodes"][0]["url"].is_null(),
        "{list}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_fork_trees_and_cluster_status() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().to_str().expect("UTF-8");
    let server = Node::start(&["--directory-path", path]).await;
    task_streams_resume(&server).await;
    fork_trees_follow_commits(&server).await;
    questions_are_paged(&server).await;

    let (_, cluster) = server.status_and_json("/api/cluster?details=true").await;
    let node = &cluster["nodes"][0];
    assert_eq!(cluster["problems"], json!([]), "{cluster}");
    assert_eq!(cluster["leader"], node["name"]);
    assert!(node["status"]["executions_finished"].as_u64() > Some(0));
    assert_eq!(cluster["engines"][0]["sessions"], 4, "{cluster}");
}

async fn task_streams_resume(server: &Node) {
    let questions = "/api/tasks?has_question=true";
    let mut list = EventReader::open(server, questions, None).await;
    let (empty_id, page) = list.next("page").await;
    assert_eq!(page["tasks"], json!([]));
    // A client that already has the current page receives only the next one.
    let mut list = EventReader::open(server, questions, Some(&empty_id)).await;
    let code = "console.log('one'); await signal('go', {question: 'Go?'}); console.log('two'); 3";
    let task = post(server, "/api/tasks", json!({ "code": code })).await;
    assert_eq!(
        list.next("page").await.1["tasks"][0]["task_id"],
        task["task_id"]
    );

    let base = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
    let events = format!("{base}/events");
    let mut stream = EventReader::open(server, &events, None).await;
    let (id, output) = stream.next("output").await;
    assert_eq!(output["data"], "one\n");
    post(server, &format!("{base}/signals/go"), json!(null)).await;
    assert_eq!(list.next("page").await.0, empty_id);
    let mut stream = EventReader::open(server, &events, Some(&id)).await;
    let (_, output) = stream.next("output").await;
    assert_eq!(
        (&output["start_byte"], &output["data"]),
        (&json!(4), &json!("two\n"))
    );
    assert_eq!(stream.next("end").await.1["report"]["result"], 3);

    let malformed = get(server, &events, &[("last-event-id", "x")]).await;
    assert_eq!(problem(malformed).await["field"], "last-event-id");
    let invalid = get(
        server,
        "/api/tasks?limit=0",
        &[("accept", "text/event-stream")],
    )
    .await;
    assert_eq!(problem(invalid).await["code"], "invalid_request");
}

async fn questions_are_paged(server: &Node) {
    let mut list = EventReader::open(server, "/api/tasks?has_question=true", None).await;
    for options in ["{question: 'A?'}", "{}", "{question: 'B?'}"] {
        let code = format!("await signal('go', {options})");
        post(server, "/api/tasks", json!({ "code": code })).await;
    }
    while list.next("page").await.1["tasks"][1].is_null() {}
    let path = "/api/tasks?has_question=true&limit=1";
    let (_, first) = server.status_and_json(path).await;
    let cursor = first["next_cursor"].as_str().expect("a cursor");
    let (_, second) = server
        .status_and_json(&format!("{path}&cursor={cursor}"))
        .await;
    assert!(second["next_cursor"].is_null(), "{second}");
    for (page, question) in [(first, "B?"), (second, "A?")] {
        assert_eq!(
            page["tasks"][0]["waiting"]["signals"][0]["question"],
            question
        );
    }
}

async fn fork_trees_follow_commits(server: &Node) {
    let run = async |session: &str, code: &str| {
        post(
            server,
            "/api/exec",
            json!({"session": session, "code": code}),
        )
        .await
    };
    run("unrelated", "0").await;
    run("root", "1").await;
    run("root", "2").await;
    let fork = json!({"name": "child", "from": "root", "commit": 1});
    post(server, "/api/sessions", fork).await;
    let heap = run("child", "3").await["heap"].take();
    post(
        server,
        "/api/sessions",
        json!({"name": "a-grandchild", "from": "child"}),
    )
    .await;
    // Resetting a session to its own fork must not create a cycle.
    post(server, "/api/sessions/root/reset", json!({ "heap": heap })).await;
    let expected = json!({"complete": true, "sessions": [
        {"name": "root", "commits": 2},
        {"name": "child", "commits": 2, "forked_from": "root", "forked_at": 1},
        {"name": "a-grandchild", "commits": 2, "forked_from": "child", "forked_at": 2},
    ]});
    for name in ["root", "child", "a-grandchild"] {
        let path = format!("/api/sessions/{name}/forks");
        assert_eq!(server.status_and_json(&path).await.1, expected, "{name}");
    }
    let missing = get(server, "/api/sessions/missing/forks", &[]).await;
    assert_eq!(problem(missing).await["code"], "session_not_found");
}
