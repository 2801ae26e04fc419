//! Tests of templates: runs that start from them (`runs`), sessions and tasks (`sessions`), and clusters (`cluster`).

mod cluster;
mod python;
mod runs;
mod sessions;

use serde_json::{Value, json};

use crate::access::person::Person;
use crate::support::{Node, wait_until};

/// State verification would dominate the time of these tests.
const UNVERIFIED: &str = "--verify-states=false";

async fn client_of(node: &Node) -> Person {
    wait_until("the node", async || {
        node.get("/readyz").await.status() == 200
    })
    .await;
    Person::at(node.url(""))
}

/// Creates or replaces a template.
pub async fn put(client: &Person, name: &str, code: &str) -> Value {
    client
        .succeeds(&format!("PUT /api/templates/{name}"), json!({"code": code}))
        .await
}

/// Returns the result of a run that must complete.
pub async fn result(client: &Person, request: Value) -> Value {
    let mut reply = client.succeeds("POST /api/exec", request).await;
    assert_eq!(reply["status"], "completed", "{reply}");
    reply["result"].take()
}

async fn result_from(client: &Person, template: &str, code: &str) -> Value {
    result(client, json!({"code": code, "template": template})).await
}

/// Returns the entry of run_js in the client's tool list.
pub async fn run_js_tool(client: &Person) -> Value {
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list"});
    let tool = client.succeeds("POST /mcp", message).await["result"]["tools"][0].take();
    assert_eq!(tool["name"], "run_js");
    tool
}
