//! HTTP requests to a [`Node`].

use reqwest::{RequestBuilder, Response, StatusCode};
use serde_json::{Value, json};

use super::processes::{ZYGOTES, children, descriptors};
use super::{Node, wait_until};

impl Node {
    pub fn get_request(&self, path: &str) -> RequestBuilder {
        self.client.get(self.url(path))
    }

    pub fn post_request(&self, path: &str) -> RequestBuilder {
        self.client.post(self.url(path))
    }

    /// Sends a `GET` request.
    pub async fn get(&self, path: &str) -> Response {
        self.get_request(path).send().await.expect("a response")
    }

    /// Returns the response of `/health?verbose`.
    pub async fn health(&self) -> Value {
        self.get_json("/health?verbose").await
    }

    pub async fn get_json(&self, path: &str) -> Value {
        self.get(path).await.json().await.expect("JSON")
    }

    pub async fn post_exec(&self, body: &Value) -> Response {
        let request = self.post_request("/api/exec").json(body);
        request.send().await.expect("a response")
    }

    /// Posts `body` to `/api/exec` and waits for the response.
    pub async fn exec(&self, body: Value) -> (StatusCode, Value) {
        let response = self.post_exec(&body).await;
        (response.status(), response.json().await.expect("JSON"))
    }

    /// Runs a request that must be accepted, and returns the finished execution.
    pub async fn exec_ok(&self, body: Value) -> Value {
        let response = self.post_exec(&body).await;
        let status = response.status();
        let text = response.text().await.expect("a complete response body");
        assert_eq!(status, 200, "{body}: {text}");
        serde_json::from_str(&text).expect("JSON")
    }

    pub async fn run(&self, code: &str) -> Value {
        self.exec_ok(json!({ "code": code })).await
    }

    /// Sends a request that must be rejected, and returns the HTTP status and problem document.
    pub async fn exec_rejected(&self, body: Value) -> (u16, Value) {
        problem(self.post_exec(&body).await).await
    }

    /// Starts an execution without waiting for it, and returns its id.
    pub async fn submit(&self, body: Value) -> String {
        let request = self
            .post_request("/api/exec")
            .header("prefer", "respond-async");
        let response = request.json(&body).send().await.expect("a response");
        assert_eq!(response.status(), 202);
        let body: Value = response.json().await.expect("JSON");
        body["execution_id"].as_str().expect("an id").to_owned()
    }

    /// Starts a run that prints a line and then loops forever. Returns once the line is printed.
    pub async fn submit_loop(&self) -> String {
        let id = self
            .submit(json!({"code": "console.log('on'); for (;;);"}))
            .await;
        self.wait_for_output(&id).await;
        id
    }

    pub async fn wait_for_output(&self, id: &str) {
        let path = format!("/api/executions/{id}/output");
        wait_until("a line of the run", async || {
            self.get_json(&path).await["total_lines"] != 0
        })
        .await;
    }

    pub async fn wait(&self, id: &str) -> Value {
        self.get_json(&format!("/api/executions/{id}?wait=30"))
            .await
    }

    pub async fn execution_stats(&self) -> Value {
        self.health().await["executions"].take()
    }

    pub async fn zygote_pid(&self) -> i32 {
        let mut pid = None;
        wait_until("a zygote", async || {
            pid = self.execution_stats().await["zygote_pid"].as_i64();
            pid.is_some()
        })
        .await;
        i32::try_from(pid.expect("set by the preceding wait")).expect("the process id fits in i32")
    }

    /// Waits until the node is idle and its pool of forks is full. Returns its child process and file descriptor
    /// counts.
    pub async fn wait_until_idle(&self) -> (usize, usize) {
        let mut seen = (0, 0);
        let mut same = 0;
        wait_until("the node to settle", async || {
            let figures = self.execution_stats().await;
            let limits = &self.health().await["limits"];
            let idle = figures["running"] == 0 && figures["queued"] == 0;
            let now = (children(self.pid()).len(), descriptors(self.pid()));
            let processes = |ready| ready + if ready > 1 { ZYGOTES as u64 } else { 1 };
            let full = figures["workers_ready"] == limits["runs_ready"]
                && Some(now.0 as u64) == limits["runs_ready"].as_u64().map(processes);
            same = if idle && full && now == seen {
                same + 1
            } else {
                0
            };
            seen = now;
            same >= 5
        })
        .await;
        seen
    }
}

pub async fn problem(response: Response) -> (u16, Value) {
    let status = response.status().as_u16();
    let content_type = response.headers().get("content-type").cloned();
    let text = response.text().await.expect("a complete response body");
    let content_type = content_type.unwrap_or_else(|| panic!("{status} {text}: no content type"));
    assert_eq!(content_type, "application/problem+json", "{text}");
    let body: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(body["status"], status);
    for field in ["type", "title", "detail", "code"] {
        assert!(body[field].is_string(), "{field} is missing: {body}");
    }
    (status, body)
}
