//! End-to-end tests of the HTTP API, using real connections to the built binary.

mod cancel;
mod console;
mod events;
mod exec;
mod executions;
mod guard;
mod idempotency;
mod inspection;
mod large_values;
mod operations;
mod output;
mod queue;

use reqwest::{Response, StatusCode};
use serde_json::{Value, json};

use crate::support::{Node, wait_until};

/// A script that never terminates.
const LOOP: &str = "for (;;) {}";

impl Node {
    async fn post_json(&self, path: &str, body: &Value) -> Response {
        let request = self.client.post(self.url(path)).json(body);
        request.send().await.expect("a response")
    }

    /// Starts an execution without waiting for it, and returns its id.
    async fn exec_async(&self, code: &str) -> String {
        self.submit(json!({ "code": code })).await
    }

    async fn status_and_json(&self, path: &str) -> (StatusCode, Value) {
        let reply = self
            .client
            .get(self.url(path))
            .send()
            .await
            .expect("a response");
        (reply.status(), reply.json().await.expect("JSON"))
    }

    async fn execution(&self, id: &str) -> Value {
        let (status, body) = self.status_and_json(&format!("/api/executions/{id}")).await;
        assert_eq!(status, StatusCode::OK);
        body
    }

    /// Waits until the execution has the status `wanted`, and returns the execution.
    async fn until_status(&self, id: &str, wanted: &str) -> Value {
        let mut execution = Value::Null;
        wait_until(wanted, async || {
            execution = self.execution(id).await;
            execution["status"] == wanted
        })
        .await;
        execution
    }
}

/// Validates and returns the problem document in a response.
async fn problem(reply: Response) -> Value {
    let (_, problem) = crate::support::problem(reply).await;
    let code = problem["code"].as_str().expect("a code");
    assert_eq!(problem["type"], format!("urn:mcp-v8:problem:{code}"));
    problem
}
