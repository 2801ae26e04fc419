//! Tests of the relay, with in-memory streams in place of the client and the nodes.

use serde_json::{Value, json};
use tokio::io::DuplexStream;
use tokio::sync::mpsc::{Sender, channel};

use super::*;

const PIPE_BYTES: usize = 64 << 10;
const LINE_BYTES_MAX: usize = 1000;

/// One end of a message stream.
struct StreamEnd {
    lines: LineReader<tokio::io::ReadHalf<DuplexStream>>,
    write: tokio::io::WriteHalf<DuplexStream>,
}

impl StreamEnd {
    fn of(stream: DuplexStream) -> Self {
        let (read, write) = tokio::io::split(stream);
        Self {
            lines: LineReader::new(read, PIPE_BYTES),
            write,
        }
    }

    async fn send(&mut self, message: Value) {
        let line = format!("{message}\n");
        write_line(&mut self.write, line.as_bytes()).await.unwrap();
    }

    async fn receive(&mut self) -> Value {
        let line = self
            .lines
            .next()
            .await
            .unwrap()
            .expect("another message arrives");
        serde_json::from_slice(&line.text.unwrap()).unwrap()
    }

    /// Receives a request and responds with its method name.
    async fn answer(&mut self, method: &str) {
        let received = self.receive().await;
        assert_eq!(received["method"], method);
        self.send(json!({ "jsonrpc": "2.0", "id": received["id"], "result": { "of": method } }))
            .await;
    }
}

/// Starts a relay that connects to each node sent on the returned channel, in order.
fn client() -> (StreamEnd, Sender<DuplexStream>) {
    client_of_nodes(false)
}

fn client_of_nodes(may_call_out: bool) -> (StreamEnd, Sender<DuplexStream>) {
    let (near, far) = tokio::io::duplex(PIPE_BYTES);
    let (nodes, mut next) = channel(4);
    tokio::spawn(async move {
        let (read, write) = tokio::io::split(far);
        let mut client = Client::new(read, write, LINE_BYTES_MAX);
        while let Some(node) = next.recv().await {
            if client.relay_to_shared_node(node, may_call_out).await == ClosedBy::Client {
                return;
            }
        }
    });
    (StreamEnd::of(near), nodes)
}

fn node(nodes: &Sender<DuplexStream>) -> StreamEnd {
    let (near, far) = tokio::io::duplex(PIPE_BYTES);
    nodes.try_send(far).unwrap();
    StreamEnd::of(near)
}

fn request(id: u64, method: &str) -> Value {
    json!({ "jsonrpc": "2.0", "id": id, "method": method })
}

fn run(id: u64, arguments: Value) -> Value {
    let params = json!({ "name": "run_js", "arguments": arguments });
    json!({ "jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params })
}

#[tokio::test]
async fn replays_handshake_and_safe_requests_to_next_node() {
    let (mut client, nodes) = client();
    let mut first = node(&nodes);
    client.send(request(0, "initialize")).await;
    first.answer("initialize").await;
    assert_eq!(client.receive().await["result"]["of"], "initialize");
    let initialized = json!({ "jsonrpc": "2.0", "method": "notifications/initialized" });
    client.send(initialized.clone()).await;
    client.send(run(1, json!({ "code": "1" }))).await;
    client
        .send(run(2, json!({ "code": "n++", "session": "a" })))
        .await;
    for _ in 0..3 {
        first.receive().await;
    }
    drop(first);

    let mut second = node(&nodes);
    second.answer("initialize").await;
    assert_eq!(second.receive().await, initialized);
    // The session run has an unknown outcome. The stateless run changed nothing and is retried.
    let unknown = client.receive().await;
    assert_eq!(unknown["id"], 2);
    assert_eq!(unknown["result"]["isError"], true);
    let text = unknown["result"]["content"][0]["text"].as_str().unwrap();
    assert!(text.starts_with("outcome_unknown"), "{text}");
    let again = second.receive().await;
    assert_eq!(again["id"], 1);
    drop(second);

    // Two nodes have exited during this run, so it is not retried on a third.
    let mut third = node(&nodes);
    third.answer("initialize").await;
    third.receive().await;
    assert_eq!(client.receive().await["id"], 1);
    client.send(request(3, "ping")).await;
    third.answer("ping").await;
    assert_eq!(client.receive().await["result"]["of"], "ping");
}

#[tokio::test]
async fn next_node_takes_over_from_stopping_node() {
    let (mut client, nodes) = client();
    let mut first = node(&nodes);
    client
        .send(run(1, json!({ "code": "n++", "session": "a" })))
        .await;
    first.receive().await;
    first
        .send(json!({ "jsonrpc": "2.0", "method": STOPPING }))
        .await;
    let cut_off = json!({ "error": { "code": "node_stopped" } });
    let result = json!({ "content": [], "isError": true, "structuredContent": cut_off });
    first
        .send(json!({ "jsonrpc": "2.0", "id": 1, "result": result }))
        .await;
    // Receiving this notification proves that the relay has processed the two messages above.
    first
        .send(json!({ "jsonrpc": "2.0", "method": "notifications/message" }))
        .await;
    assert_eq!(client.receive().await["method"], "notifications/message");
    client.send(request(2, "ping")).await;
    drop(first);
    let mut second = node(&nodes);
    assert_eq!(
        second.receive().await["id"],
        1,
        "the uncommitted run is retried"
    );
    second.answer("ping").await;
    assert_eq!(client.receive().await["id"], 2);
}

#[tokio::test]
async fn refusal_is_delivered_unless_node_stops() {
    let (mut client, nodes) = client();
    let mut node = node(&nodes);
    for stops in [false, true] {
        client
            .send(run(1, json!({ "code": "n++", "session": "a" })))
            .await;
        node.receive().await;
        let content = json!([{ "type": "text", "text": "draining: it takes no new executions" }]);
        let refused = json!({ "content": content, "isError": true });
        let refused = json!({ "jsonrpc": "2.0", "id": 1, "result": refused });
        node.send(refused.clone()).await;
        match stops {
            false => assert_eq!(client.receive().await, refused),
            true => {
                node.send(json!({ "jsonrpc": "2.0", "method": STOPPING }))
                    .await
            }
        }
    }
    drop(node);
    assert_eq!(self::node(&nodes).receive().await["id"], 1);
}

#[tokio::test]
async fn a_subscription_keeps_its_tasks() {
    let (mut client, nodes) = client();
    let mut node = node(&nodes);
    let mut listen = request(1, "subscriptions/listen");
    listen["params"] = json!({ "notifications": { "taskIds": ["a"] } });
    client.send(listen).await;
    let received = node.receive().await;
    let unread = &received["params"][super::super::transport::UNREAD_FILTER];
    assert_eq!(unread["taskIds"][0], "a");
}

fn assert_unknown(reply: &Value) {
    let text = reply["result"]["content"][0]["text"].as_str().unwrap();
    assert!(text.starts_with("outcome_unknown"), "{text}");
}

#[tokio::test]
async fn the_refusal_of_a_repeated_keyed_run_becomes_outcome_unknown() {
    let (mut client, nodes) = client();
    let mut first = node(&nodes);
    let keyed = json!({ "code": "n++", "session": "a", "idempotency_key": "k" });
    client.send(run(1, keyed)).await;
    first.receive().await;
    drop(first);
    let mut second = node(&nodes);
    assert_eq!(second.receive().await["id"], 1);
    let content = json!([{ "type": "text", "text": "not_member: this node is starting" }]);
    let refused = json!({ "content": content, "isError": true });
    second
        .send(json!({ "jsonrpc": "2.0", "id": 1, "result": refused }))
        .await;
    assert_unknown(&client.receive().await);
}

#[tokio::test]
async fn a_run_that_may_have_called_out_is_not_repeated() {
    let (mut client, nodes) = client_of_nodes(true);
    let mut first = node(&nodes);
    for id in [1, 2] {
        client.send(run(id, json!({ "code": "post()" }))).await;
        first.receive().await;
    }
    let cut_off = json!({ "error": { "code": "node_stopped" } });
    let result = json!({ "content": [], "isError": true, "structuredContent": cut_off });
    let cut_off = json!({ "jsonrpc": "2.0", "id": 1, "result": result });
    first.send(cut_off.clone()).await;
    assert_eq!(client.receive().await, cut_off);
    drop(first);
    let mut second = node(&nodes);
    assert_unknown(&client.receive().await);
    client.send(request(3, "ping")).await;
    second.answer("ping").await;
}

#[tokio::test]
async fn a_line_that_is_too_long_is_answered_with_its_id() {
    let (mut client, nodes) = client();
    let mut node = node(&nodes);
    let long = "x".repeat(LINE_BYTES_MAX);
    let params = json!({ "id": 1, "text": long });
    client
        .send(json!({ "method": "tools/call", "params": params, "jsonrpc": "2.0", "id": 2 }))
        .await;
    let refusal = client.receive().await;
    assert_eq!(refusal["id"], 2, "{refusal}");
    assert_eq!(refusal["error"]["code"], -32600, "{refusal}");

    // The node's own request fails, instead of waiting for an answer that was dropped.
    node.send(json!({ "jsonrpc": "2.0", "id": "form", "method": "elicitation/create" }))
        .await;
    let id = client.receive().await["id"].take();
    client
        .send(json!({ "jsonrpc": "2.0", "result": long, "id": id }))
        .await;
    let failure = node.receive().await;
    assert_eq!(failure["id"], "form", "{failure}");
    assert_eq!(failure["error"]["code"], -32600, "{failure}");
}
