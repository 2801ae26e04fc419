//! Task tests: the HTTP API (`api`), delays and schedules (`times`), node faults (`cluster`), MCP (`mcp`), the CLI
//! (`command_line`) and durable programs (`programs`).

mod api;
mod bursts;
mod cluster;
mod command_line;
mod mcp;
mod programs;
mod times;

use reqwest::{Client, StatusCode};
use serde_json::Value;

/// Sends a request to create a task, asserts the response status and returns the body.
pub async fn create(url: &str, body: &Value, expected: StatusCode) -> Value {
    let request = Client::new().post(format!("{url}/api/tasks")).json(body);
    let reply = request.send().await.expect("the node responds");
    let status = reply.status();
    let reply: Value = reply.json().await.expect("JSON");
    assert_eq!(status, expected, "{body}: {reply}");
    reply
}

/// Sends a GET request and returns the status and the JSON body.
pub async fn get(url: &str, path: &str) -> (StatusCode, Value) {
    let reply = Client::new().get(format!("{url}{path}")).send().await;
    let reply = reply.expect("the node responds");
    (reply.status(), reply.json().await.expect("JSON"))
}

/// Waits up to 60 seconds for a task to finish and returns its final record.
pub async fn wait_for_task_end(url: &str, task: &Value) -> Value {
    let id = task["task_id"].as_str().expect("an id");
    let (status, task) = get(url, &format!("/api/tasks/{id}?wait=60")).await;
    assert_eq!(status, StatusCode::OK, "{task}");
    assert!(
        task["finished_at"].is_string(),
        "the task has not finished: {task}"
    );
    task
}
