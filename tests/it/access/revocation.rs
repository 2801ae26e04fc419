//! Requests that are in progress when their key is revoked. `keys` covers event streams and the long polls of tasks.

use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt as _, stream};
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::AuthNode;
use super::audit::wait_for_lines;
use super::person::Person;
use crate::support::stand_in::StandIn;
use crate::support::{program, run, wait_until};

const WAIT_MS: u64 = 50_000;
/// Shorter than the waits, so that only the revocation can end them in time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const LONG_CODE: &str = "await new Promise((resolve) => setTimeout(resolve, 280_000))";
/// Strict mode shows when a request has started. The approval rule makes each run_js a task.
const CONFIG: &str = "auth = ['keys']\naudit-strict = true\ntimeout-secs = 300\nagents.owners = ['*']\n\
                      mcp-replies = 'structured'\n\
                      [net.guarded]\nhosts = ['a.example']\napprove = true";

fn message(method: &str, params: Value) -> Value {
    json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
}

fn tool_call(name: &str, arguments: Value) -> Value {
    message("tools/call", json!({"name": name, "arguments": arguments}))
}

/// Sends a message as a client with the tasks extension that accepts no streams.
fn with_tasks(request: RequestBuilder, mut message: Value) -> RequestBuilder {
    message["params"]["_meta"] = json!({
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientCapabilities": {"extensions": {"io.modelcontextprotocol/tasks": {}}},
    });
    request
        .header("mcp-protocol-version", "2026-07-28")
        .header("mcp-method", message["method"].as_str().expect("a method"))
        .header(
            "mcp-name",
            message["params"]["name"].as_str().unwrap_or_default(),
        )
        .json(&message)
}

fn unfinished_upload(request: RequestBuilder) -> RequestBuilder {
    let chunks = stream::iter([Ok::<_, std::io::Error>("{")]).chain(stream::pending());
    request
        .header("content-type", "application/json")
        .body(reqwest::Body::wrap_stream(chunks))
}

/// Counts the owner's tasks and the agent's events.
async fn count_tasks_and_events(person: &Person, agent: &str) -> (usize, u64) {
    let list = person.get("/api/tasks").await;
    let agent = person.get(&format!("/api/agents/{agent}")).await;
    (
        list["tasks"].as_array().expect("a list").len(),
        agent["events"].as_u64().expect("a count"),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ends_waits_uploads_and_batches() {
    let models = StandIn::start(json!({"think": [{"text": "Thinking.", "hold": true}]})).await;
    let directory = tempfile::tempdir().expect("a directory");
    let log = directory.path().join("audit.jsonl");
    let config = directory.path().join("config.toml");
    std::fs::write(&config, CONFIG).expect("a file");
    let mut command = program();
    command
        .arg("--config")
        .arg(config)
        .arg("--audit-log")
        .arg(&log);
    command.arg("--verify-states=false").envs(models.env());
    let server = AuthNode::spawn(directory, command).await;
    let alice = server.person("alice", &[]).await;
    let colleague = server.person("colleague", &["--owner", "alice"]).await;
    let agent = colleague
        .succeeds("POST /api/agents", json!({"prompt": "think"}))
        .await;
    let agent = agent["agent_id"].as_str().expect("an id");
    models.control("/held?wait=1", json!({})).await;
    let task = colleague
        .succeeds(
            "POST /api/tasks",
            json!({"code": "1", "delay_ms": 3_600_000}),
        )
        .await;
    let task = &task["task_id"];
    let execution = colleague
        .request("POST /api/exec")
        .header("prefer", "respond-async")
        .json(&json!({"code": LONG_CODE}));
    let execution: Value = execution
        .send()
        .await
        .expect("a response")
        .json()
        .await
        .expect("JSON");
    let execution = execution["execution_id"].as_str().expect("an id");

    let mcp = || {
        alice
            .request("POST /mcp")
            .header("accept", "application/json")
    };
    let tool = |name, mut arguments: Value| {
        arguments["wait_ms"] = WAIT_MS.into();
        tool_call(name, arguments)
    };
    let run_js = tool("run_js", json!({"code": LONG_CODE}));
    let mut resumed = run_js.clone();
    resumed["params"]["requestState"] = task.clone();
    // Eight messages of a batch run at a time, so the write starts after the revocation.
    let mut batch = vec![tool("task_get", json!({"task_id": task})); 8];
    batch.push(tool_call("tag_put", json!({"name": "late", "value": 1})));
    let listen = message(
        "subscriptions/listen",
        json!({"notifications": {"taskIds": [task]}}),
    );
    let cases = [
        (
            alice.request(&format!("GET /api/agents/{agent}?wait=50")),
            "unauthorized",
        ),
        (
            alice.request(&format!("GET /api/executions/{execution}?wait=50")),
            "unauthorized",
        ),
        (
            unfinished_upload(alice.request("POST /api/exec")),
            "unauthorized",
        ),
        (
            unfinished_upload(alice.request("PUT /api/sessions/s/files/f")),
            "unauthorized",
        ),
        (
            unfinished_upload(alice.request("POST /api/sessions/i/import")),
            "unauthorized",
        ),
        (
            mcp().json(&tool("agent_get", json!({"agent_id": agent}))),
            "unauthorized",
        ),
        (
            mcp().json(&tool("execution_get", json!({"execution_id": execution}))),
            "unauthorized",
        ),
        (with_tasks(mcp(), listen), "unauthorized"),
        (mcp().json(&batch), "unauthorized"),
        // These have taken effect, so they return the state before their waits.
        (
            mcp().json(&tool(
                "agent_send",
                json!({"agent_id": agent, "text": "think"}),
            )),
            "agent_id",
        ),
        (mcp().json(&run_js), "task_id"),
        (mcp().json(&resumed), "task_id"),
        (with_tasks(mcp(), run_js), "taskId"),
    ];
    let started = cases.len() + 7;
    let (tasks, events) = count_tasks_and_events(&colleague, agent).await;
    let responses = cases.map(|(request, expected)| {
        tokio::spawn(async move {
            let response = request.send().await.expect("a response");
            let url = response.url().clone();
            let text = response.text().await.expect("a body");
            assert!(
                text.contains(expected),
                "{url}: expected {expected} in {text}"
            );
        })
    });
    wait_for_lines(&log, started, |line| {
        line["principal"] == "alice" && line["outcome"] == "started"
    })
    .await;
    // The node checks the key again after it has synced the line, so a call that has only started could be refused.
    wait_until("the writes to take effect", async || {
        let (tasks_now, events_now) = count_tasks_and_events(&colleague, agent).await;
        tasks_now == tasks + 2 && events_now > events
    })
    .await;
    let revoked = run(program()
        .args(["key", "revoke", "alice", "--directory-path"])
        .arg(server.directory.path()))
    .await;
    assert_eq!(revoked.code, Some(0), "{revoked:?}");
    let responses = tokio::time::timeout(RESPONSE_TIMEOUT, join_all(responses)).await;
    assert!(
        responses
            .expect("all requests end")
            .iter()
            .all(Result::is_ok)
    );
    for what in ["GET /api/tags/late", "GET /api/sessions/s/files/f"] {
        assert_eq!(colleague.ask(what, Value::Null).await.0, 404, "{what}");
    }
    assert_eq!(
        colleague.get(&format!("/api/agents/{agent}")).await["status"],
        "running"
    );
}
