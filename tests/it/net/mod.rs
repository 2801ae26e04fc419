//! End-to-end tests of network access from scripts. They connect only to their own servers on loopback.

mod allowlists;
mod approval_rules;
mod calls;
mod certificate_rules;
mod draining;
mod handshakes;
mod lost_responses;
mod markers;
mod payments;
mod phases;
mod queue;
mod retries;
mod secrets;
mod sessions;
mod waiting;
mod waiting_tasks;

use serde_json::Value;

use crate::support::Node;
use crate::support::web_server::WebServer;

/// Starts a web server and a node whose scripts may reach only that server.
async fn start_web_and_node(flags: &[&str]) -> (WebServer, Node) {
    let web = WebServer::start().await;
    let host = web.host();
    let flags = [&["--allow-net", &host], flags].concat();
    let node = Node::start(&flags).await;
    (web, node)
}

/// Runs code that must complete, and returns the reply.
async fn completed(node: &Node, body: Value) -> Value {
    let (status, reply) = node.exec(body).await;
    assert_eq!(
        (status.as_u16(), &reply["status"]),
        (200, &Value::from("completed")),
        "{reply}"
    );
    reply
}
