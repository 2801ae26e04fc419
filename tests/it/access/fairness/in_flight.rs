//! The bytes of requests and replies in flight.

use bytes::Bytes;
use futures::future::join_all;
use futures::stream;
use reqwest::Body;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use super::Rivals;
use super::runs::{SLEEP, submit};
use crate::access::AuthNode;
use crate::access::person::Person;
use crate::support::{CostProbe, program, wait_until};

const MIB: usize = 1 << 20;
/// The smallest budget.
const CAPACITY_MB: usize = 32;
/// What the node may grow by: three times its budget with the reserve for others.
const PEAK_BYTES_MAX: usize = 3 * (CAPACITY_MB + 24) * MIB;

/// Starts a node on which an owner can have `capacity_mb` in flight.
pub(super) async fn start_node(capacity_mb: usize, flags: &[&str]) -> AuthNode {
    let directory = tempfile::tempdir().expect("a directory for temporary files");
    let config = tempfile::NamedTempFile::with_suffix(".toml").expect("a temporary file");
    let table = format!("[memory]\nin-flight-mb = {capacity_mb}\n");
    std::fs::write(&config, table).expect("a writable file");
    let mut command = program();
    command.args(["--auth=keys", "--verify-states=false", "--config"]);
    command.arg(config.path()).args(flags);
    AuthNode::spawn(directory, command).await
}

struct Scene {
    rivals: Rivals,
    operator: Person,
}

impl Scene {
    async fn start(flags: &[&str]) -> Self {
        let rivals = Rivals::of(start_node(CAPACITY_MB, flags).await).await;
        let operator = rivals.server.person("root", &["--role", "admin"]).await;
        Self { rivals, operator }
    }

    fn probe(&self) -> CostProbe {
        CostProbe::start(self.rivals.server.node.pid())
    }

    async fn metric(&self, suffix: &str) -> usize {
        let response = self.operator.request("GET /metrics").send().await;
        let text = response.expect("a response").text().await.expect("text");
        let name = format!("mcp_v8_memory_in_flight_{suffix} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&name));
        value.expect("the metric").parse().expect("a count")
    }

    async fn wait_until_released(&self) {
        // The response with the metrics is counted only after it has been rendered.
        wait_until("all bytes to be released", async || {
            self.metric("bytes").await == 0
        })
        .await;
    }

    /// Sends the head of a request as `greedy`, on a socket that buffers little of the response.
    async fn open(&self, line: &str, length: usize) -> TcpStream {
        let host = self.rivals.server.node.url("").replace("http://", "");
        let key = self.rivals.greedy.credential();
        let head = format!(
            "{line} HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {key}\r\nContent-Length: {length}\r\n\
             Content-Type: application/json\r\nAccept: application/json\r\n\r\n"
        );
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.set_recv_buffer_size(16 << 10).expect("an option");
        let connection = socket.connect(host.parse().expect("an address")).await;
        let mut connection = connection.expect("a connection");
        let sent = connection.write_all(head.as_bytes()).await;
        sent.expect("the node reads");
        connection
    }
}

/// A request of this size whose result is 7.
fn padded_request(bytes: usize) -> Bytes {
    let mut body = br#"{"code": "7"}"#.to_vec();
    body.resize(bytes, b' ');
    body.into()
}

async fn assert_runs(person: &Person, body: impl Into<Body>) {
    let request = person.request("POST /api/exec").body(body);
    let response = request.header("content-type", "application/json").send();
    let reply: Value = (response.await.expect("a response").json().await).expect("JSON");
    assert_eq!(reply["result"], 7, "{reply}");
}

async fn read_head(connection: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(connection.read_u8().await.expect("a response"));
    }
    String::from_utf8(head).expect("text")
}

fn assert_refusal(head: &str) {
    assert!(
        head.starts_with("HTTP/1.1 429") && head.contains("retry-after: "),
        "{head}"
    );
}

pub async fn unfinished_bodies() {
    let scene = Scene::start(&[]).await;
    let Rivals { greedy, modest, .. } = &scene.rivals;
    let probe = scene.probe();
    let body = padded_request(23 * MIB);
    let mut senders = JoinSet::new();
    for line in ["POST /api/exec", "POST /mcp", "PUT /api/tags/t"].repeat(20) {
        let (mut connection, body) = (scene.open(line, body.len() + 1).await, body.clone());
        senders.spawn(async move {
            connection.write_all(&body).await.expect("the node reads");
            read_head(&mut connection).await
        });
    }
    assert_runs(greedy, padded_request(100 << 10)).await;
    assert_runs(modest, padded_request(MIB)).await;

    // The sender who holds the bytes loses them, because others wait.
    let head = senders.join_next().await.expect("a sender");
    assert_refusal(&head.expect("no panic"));
    assert!(scene.metric("stalls_total").await >= 1);
    let cost = probe.cost();
    assert!(cost.peak_bytes < PEAK_BYTES_MAX, "{cost:?}");
    senders.shutdown().await;
    scene.wait_until_released().await;
}

pub async fn bursts_of_large_bodies() {
    let scene = Scene::start(&[]).await;
    let greedy = &scene.rivals.greedy;
    assert_runs(greedy, padded_request(24 * MIB)).await;
    let body = padded_request(MIB);
    let requests = (0..8).map(|number| {
        let halves = [body.slice(..MIB / 2), body.slice(MIB / 2..)];
        let body = match number % 2 {
            0 => Body::from(body.clone()),
            // Without a length, each may need the maximum, so no two fit at once.
            _ => Body::wrap_stream(stream::iter(halves.map(Ok::<_, std::io::Error>))),
        };
        assert_runs(greedy, body)
    });
    join_all(requests).await;
    assert_eq!(scene.metric("refusals_total").await, 0);
    scene.wait_until_released().await;
}

pub async fn refusals_reach_clients_that_send_first() {
    let scene = Scene::start(&[]).await;
    let greedy = &scene.rivals.greedy;
    let long_run = submit(
        greedy,
        json!({"code": SLEEP, "input": "x".repeat(12 * MIB)}),
    )
    .await;
    let body = padded_request(23 * MIB);
    let refused = ["POST /api/exec", "POST /mcp"].map(async |line| {
        let mut connection = scene.open(line, body.len()).await;
        connection.write_all(&body).await.expect("the node reads");
        assert_refusal(&read_head(&mut connection).await);
    });
    join_all(refused).await;
    assert_eq!(scene.metric("refusals_total").await, 2);
    let cancel = format!("POST {long_run}/cancel");
    greedy.succeeds(&cancel, Value::Null).await;
    assert_runs(greedy, body).await;
}

pub async fn unread_replies_of_runs() {
    let scene = Scene::start(&["--runs-max=2", "--kept-bytes-max=100000000"]).await;
    let Rivals { greedy, modest, .. } = &scene.rivals;
    let body = json!({"code": "'x'.repeat(8 << 20)", "result_bytes": 9 * MIB}).to_string();
    let mut readers = Vec::new();
    for _ in 0..12 {
        let mut connection = scene.open("POST /api/exec", body.len()).await;
        let sent = connection.write_all(body.as_bytes()).await;
        sent.expect("the node reads");
        // The code has run, so its reply is never refused.
        let head = read_head(&mut connection).await;
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        readers.push(connection);
        // The share, as much debt, and the reply that exceeded it.
        assert!(scene.metric("bytes").await < (2 * CAPACITY_MB + 20) * MIB);
        assert_runs(modest, padded_request(100)).await;
    }
    assert!(scene.metric("stalls_total").await >= 1);
    assert_runs(greedy, padded_request(100)).await;
    drop(readers);
    scene.wait_until_released().await;
}

pub async fn unread_downloads() {
    const FILE: &str = "/api/sessions/s/files/large";
    let scene = Scene::start(&[]).await;
    let greedy = &scene.rivals.greedy;
    let contents = padded_request(12 * MIB);
    let upload = greedy
        .request(&format!("PUT {FILE}"))
        .body(contents.clone());
    assert_eq!(upload.send().await.expect("a response").status(), 201);
    let line = format!("GET {FILE}");
    let download = async || {
        let response = greedy.request(&line).send().await.expect("a response");
        assert_eq!(response.status(), 200);
        assert!(response.bytes().await.expect("the whole file") == contents);
    };
    join_all((0..12).map(|_| download())).await;

    let mut readers = Vec::new();
    for _ in 0..10 {
        let mut connection = scene.open(&line, 0).await;
        assert!(read_head(&mut connection).await.starts_with("HTTP/1.1 200"));
        assert!(scene.metric("bytes").await < (CAPACITY_MB + 4) * MIB);
        readers.push(connection);
    }
    download().await;
    assert!(scene.metric("stalls_total").await >= 1);
    drop(readers);
    scene.wait_until_released().await;
}
