//! Agents against the scripted model server: their conversations (`conversation`), their work on projects
//! (`projects`), their workspaces (`workspaces`), node failures (`crashes`), and drains and upgrades (`maintenance`).

mod applies;
mod conversation;
mod crashes;
mod doctor;
mod environments;
mod file_tools;
mod git;
mod history_limit;
mod inputs;
mod maintenance;
mod model_failures;
mod processes;
mod projects;
mod run_options;
mod workspaces;

use std::path::Path;

use reqwest::{Client, Method};
use serde_json::{Value, json};

use crate::support::stand_in::StandIn;
use crate::support::{Node, PATIENCE, program, wait_until};

const MODEL: &str = "anthropic/scripted";
const VERIFY_STATES: &str = "--verify-states=true";

/// A step of a script that makes one tool call.
fn call(name: &str, input: Value) -> Value {
    json!({"calls": [{"name": name, "input": input}]})
}

/// Makes the first request for a step wait until the model is released.
fn held(mut step: Value) -> Value {
    step["faults"] = json!(["hold"]);
    step
}

/// Writes the project `shop`, whose test fails.
fn write_shop(projects: &Path) {
    for (path, text) in [
        ("total.sh", "echo $(($1 - $2))\n"),
        ("test.sh", "test \"$(sh total.sh 2 3)\" = 5\n"),
        ("AGENTS.md", "Prices are in cents.\n"),
        (".gitignore", "node_modules/\n*.log\n.env\n"),
        (".env", "not copied"),
        ("node_modules/dep/index.js", "installed"),
    ] {
        let path = projects.join("shop").join(path);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("create a directory");
        std::fs::write(path, text).expect("write a file");
    }
}

/// The step that makes the test of `shop` pass.
fn fix() -> Value {
    let input = json!({"file_path": "total.sh", "old_string": "-", "new_string": "+"});
    call("edit", input)
}

/// The diff of [`fix`], without its `index` line.
const FIX: &str = "diff --git a/total.sh b/total.sh\n--- a/total.sh\n+++ b/total.sh\n@@ -1 +1 @@\n\
                   -echo $(($1 - $2))\n+echo $(($1 + $2))\n";

/// Starts a node that calls `model`.
async fn start_node(model: &StandIn, flags: &[&str]) -> (Node, Api) {
    start_node_with(program(), model, flags).await
}

async fn start_node_with(
    mut command: tokio::process::Command,
    model: &StandIn,
    flags: &[&str],
) -> (Node, Api) {
    command.args(["--http-port", "0"]);
    // State verification would dominate the time of these tests, so only one of them asks for it.
    if !flags.contains(&VERIFY_STATES) {
        command.arg("--verify-states=false");
    }
    command.args(flags);
    command.envs(model.env());
    command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    let node = Node::spawn(command, 1).await;
    let api = Api(node.url(""));
    wait_until("the node", async || {
        node.get("/readyz").await.status() == 200
    })
    .await;
    (node, api)
}

/// The HTTP API at a node's URL.
struct Api(String);

impl Api {
    /// Sends a request, given by a line such as `GET /api/agents`, and returns the status and the body.
    async fn text(&self, line: &str, body: Value) -> (u16, String) {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let method: Method = method.parse().expect("a method");
        let mut request = Client::new().request(method, format!("{}{path}", self.0));
        if !body.is_null() {
            request = request.json(&body);
        }
        let response = request.timeout(PATIENCE).send().await;
        let response = response.expect("the node responds");
        let status = response.status().as_u16();
        (status, response.text().await.expect("a body"))
    }

    /// Sends a request that must succeed.
    async fn json(&self, line: &str, body: Value) -> Value {
        let (status, text) = self.text(line, body).await;
        assert!(status < 300, "{line}: {status} {text}");
        serde_json::from_str(&text).unwrap_or_default()
    }

    async fn get(&self, path: &str) -> Value {
        self.json(&format!("GET {path}"), Value::Null).await
    }

    /// Sends a request that must fail, and returns the status and the code, as in `404 agent_not_found`.
    async fn refusal(&self, line: &str, body: Value) -> String {
        let (status, text) = self.text(line, body).await;
        let problem: Value = serde_json::from_str(&text).unwrap_or_default();
        format!("{status} {}", problem["code"].as_str().unwrap_or(&text))
    }

    /// Starts an agent and returns its path.
    async fn start(&self, mut request: Value) -> String {
        if request["model"].is_null() {
            request["model"] = MODEL.into();
        }
        path_of(&self.json("POST /api/agents", request).await)
    }

    async fn send(&self, agent: &str, text: &str) {
        let line = format!("POST {agent}/messages");
        self.json(&line, json!({"text": text})).await;
    }

    /// Waits until the agent has stopped, and asserts its status.
    async fn stopped(&self, agent: &str, status: &str) -> Value {
        let found = self.get(&format!("{agent}?wait=50")).await;
        assert_eq!(found["status"], status, "{found}");
        found
    }

    /// The texts of the agent's events of one type.
    async fn texts(&self, agent: &str, kind: &str) -> Vec<String> {
        let log = self.get(&format!("{agent}/log")).await;
        let events = log["events"].as_array().expect("events").iter();
        let events = events.filter(|event| event["type"] == kind);
        events.map(|it| text(&it["text"]).to_owned()).collect()
    }

    /// The agent's diff, without `index` lines.
    async fn diff(&self, agent: &str) -> String {
        let (status, diff) = self.text(&format!("GET {agent}/diff"), Value::Null).await;
        assert_eq!(status, 200, "{diff}");
        let lines = diff.split_inclusive('\n');
        lines.filter(|line| !line.starts_with("index ")).collect()
    }
}

fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not a string"))
}

fn path_of(agent: &Value) -> String {
    format!("/api/agents/{}", text(&agent["agent_id"]))
}

/// The requests that the model has received for a script.
async fn requests(model: &StandIn, phrase: &str) -> Vec<Value> {
    let all = model.control("/requests", json!({})).await;
    let all = all.as_array().expect("a list").iter();
    all.filter(|it| it["phrase"] == phrase).cloned().collect()
}
