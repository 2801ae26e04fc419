//! Tests of connections to the ports of sessions, over WebSockets and with `mcp-v8 session forward`.

use std::process::Stdio;

use futures::{SinkExt as _, StreamExt as _};
use reqwest::{RequestBuilder, Upgraded};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::audit::wait_for_lines;
use super::person::Person;
use super::tokens::{SECRET, claims, in_secs, token};
use super::{AuthNode, https, member_of};
use crate::cluster::fleet::Fleet;
use crate::support::{PATIENCE, ProcessOutput, can_run_commands, program, run, wait_until};

const CONNECT: &str = "GET /api/sessions/app/ports/8000";
const PROCESSES: &str = "/api/sessions/app/processes";
/// More than all buffers and flow control windows on the way.
const LARGE_BYTES: usize = 24 << 20;
/// How long the node accepts a token after its expiry.
const TOKEN_LEEWAY_SECS: i64 = 60;

type Socket = WebSocketStream<Upgraded>;

fn with_handshake(request: RequestBuilder) -> RequestBuilder {
    request
        .header("connection", "keep-alive, Upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-version", "13")
        .header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==")
}

/// Returns the status and the problem of a handshake that must fail.
pub(super) async fn refusal(request: RequestBuilder) -> (u16, Value) {
    let response = with_handshake(request).send().await.expect("a response");
    let status = response.status().as_u16();
    assert_ne!(status, 101);
    (status, response.json().await.expect("a problem"))
}

/// Connects to the test server, and selects its mode.
async fn open(person: &Person, mode: &'static [u8]) -> Socket {
    let request = with_handshake(person.request(CONNECT));
    let response = request.send().await.expect("a response");
    if response.status() != 101 {
        panic!("{:?}", response.text().await);
    }
    // The example of RFC 6455.
    let accept_key = &response.headers()["sec-websocket-accept"];
    assert_eq!(accept_key, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    let upgraded = response.upgrade().await.expect("an upgrade");
    let mut socket = Socket::from_raw_socket(upgraded, Role::Client, None).await;
    socket.send(Message::binary(mode)).await.expect("a write");
    socket
}

/// Opens a connection that has made a round trip.
async fn open_echo(person: &Person) -> Socket {
    let mut socket = open(person, b"e!").await;
    let echo = socket.next().await.expect("a message").expect("a read");
    assert_eq!(echo, Message::binary(&b"!"[..]));
    socket
}

/// Reads until the empty message.
async fn read_to_end(socket: &mut Socket) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let message = timeout(PATIENCE, socket.next()).await;
        match message.expect("TIMEOUT waiting for a message") {
            Some(Ok(Message::Binary(chunk))) if chunk.is_empty() => return bytes,
            Some(Ok(Message::Binary(chunk))) => bytes.extend(chunk),
            Some(Ok(Message::Ping(_))) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Returns the code and the reason of the close frame, which must be the next message.
async fn read_close(socket: &mut Socket) -> (u16, String) {
    let closed = async {
        loop {
            match socket.next().await {
                Some(Ok(Message::Close(Some(frame)))) => {
                    return (frame.code.into(), frame.reason.to_string());
                }
                Some(Ok(Message::Ping(_))) => {}
                other => panic!("{other:?}"),
            }
        }
    };
    let closed = timeout(PATIENCE, closed).await;
    closed.expect("TIMEOUT waiting for a close frame")
}

async fn bash(person: &Person, mut request: Value) -> Value {
    request["session"] = json!("app");
    request["language"] = json!("bash");
    let reply = person.succeeds("POST /api/exec", request).await;
    assert_eq!(reply["exit_code"], 0, "{reply}");
    reply
}

async fn start_server(person: &Person) {
    let files = json!({"server.py": include_str!("forward_server.py")});
    let request = json!({"code": "python3 server.py", "files": files, "keep_processes": true});
    bash(person, request).await;
}

async fn start_node(configure: impl FnOnce(&mut Command)) -> AuthNode {
    let mut command = program();
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    configure(command.args(["--allow-commands", "--verify-states=false"]));
    AuthNode::spawn(tempfile::tempdir().expect("a directory"), command).await
}

async fn start_with_keys() -> AuthNode {
    start_node(|command| {
        command.args(["--auth", "keys"]);
    })
    .await
}

async fn revoke(location: [&str; 2], name: &str) {
    let revoked = run(program().args(["key", "revoke", name]).args(location)).await;
    assert_eq!(revoked.code, Some(0), "{revoked:?}");
}

fn forward_command(url: &str, person: &Person, arguments: [&str; 2]) -> Command {
    let mut command = program();
    command.env("MCP_V8_TOKEN", person.credential());
    command.args(["session", "forward", "--url", url]);
    command.args(arguments);
    command
}

/// A running `mcp-v8 session forward`.
struct Forwarder {
    child: Child,
    port: u16,
}

impl Forwarder {
    async fn start(mut command: Command) -> Self {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the program starts");
        let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        let line = timeout(PATIENCE, lines.next_line()).await;
        let line = line.expect("TIMEOUT waiting for the URL").expect("text");
        let line = line.expect("a URL");
        let port = line.strip_prefix("http://localhost:").expect(&line);
        let port = port.parse().expect("a port");
        Self { child, port }
    }

    async fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(("127.0.0.1", self.port)).await;
        stream.expect("a connection")
    }

    /// Sends bytes to the echo server while it reads the echo, and then half-closes.
    async fn assert_echoes(&self, length: usize) {
        let sent: Vec<u8> = (0..251).collect();
        let sent = sent.repeat(length / sent.len());
        let (mut reader, mut writer) = self.connect().await.into_split();
        let mut received = Vec::new();
        let write = async {
            writer.write_all(b"e").await?;
            writer.write_all(&sent).await?;
            writer.shutdown().await
        };
        let both = async { tokio::try_join!(write, reader.read_to_end(&mut received)) };
        let both = timeout(PATIENCE, both).await;
        both.expect("TIMEOUT waiting for the echo").expect("I/O");
        assert!(received.strip_suffix(b"bye") == Some(&sent[..]));
    }

    async fn wait_for_exit(self) -> ProcessOutput {
        let output = timeout(PATIENCE, self.child.wait_with_output()).await;
        let output = output.expect("TIMEOUT waiting for the process to exit");
        output.expect("an exit status").into()
    }
}

async fn assert_reset(mut stream: TcpStream) {
    let read = timeout(PATIENCE, stream.read_to_end(&mut Vec::new())).await;
    let read = read.expect("TIMEOUT waiting for a reset");
    let error = read.expect_err("a broken connection has no orderly end");
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
}

async fn assert_half_closes(person: &Person) {
    let end = || Message::binary(Vec::new());
    let mut socket = open(person, b"eabc").await;
    socket.send(end()).await.expect("a write");
    assert_eq!(read_to_end(&mut socket).await, b"abcbye");
    assert_eq!(read_close(&mut socket).await.0, 1000);

    let mut socket = open(person, b"h").await;
    assert_eq!(read_to_end(&mut socket).await, b"hello");
    for _ in 0..64 {
        let chunk = Message::binary(vec![1; 65536]);
        socket.send(chunk).await.expect("a write");
    }
    socket.send(end()).await.expect("a write");
    assert_eq!(read_close(&mut socket).await.0, 1000);
    let script = "until [ -s /tmp/count ]; do sleep 0.05; done; cat /tmp/count";
    let reply = bash(person, json!({"code": script})).await;
    assert_eq!(reply["output"].as_str().map(str::trim), Some("4194304"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn socket_carries_bytes_and_refuses_bad_requests() {
    if !can_run_commands() {
        return;
    }
    let log = tempfile::NamedTempFile::new().expect("a file");
    let server = start_node(|command| {
        command
            .args(["--auth", "keys", "--audit-log"])
            .arg(log.path());
    })
    .await;
    let alice = server.person("alice", &[]).await;
    alice.runs("app", "1").await;
    assert_eq!(alice.get(PROCESSES).await, json!({"processes": []}));
    let (_, problem) = refusal(alice.request(CONNECT)).await;
    assert!(problem.to_string().contains("keep_processes"), "{problem}");

    start_server(&alice).await;
    let listed = alice.get(PROCESSES).await;
    assert_eq!(listed["processes"][0]["ports"], json!([8000]), "{listed}");
    assert_half_closes(&alice).await;
    wait_for_lines(log.path(), 2, |line| {
        line["action"] == "connectToPort"
            && line["target"] == json!({"belongs_to": "alice", "session": "app", "port": 8000})
            && line["status"] == 101
    })
    .await;

    for message in [Message::text("a"), Message::binary(vec![0; 65537])] {
        let mut socket = open_echo(&alice).await;
        socket.send(message).await.expect("a write");
        assert_eq!(read_close(&mut socket).await.0, 1002);
    }
    for port in ["0", "65536", "http", "8000?x=1"] {
        let request = alice.request(&format!("GET /api/sessions/app/ports/{port}"));
        assert_eq!(refusal(request).await.1["code"], "invalid_request");
    }
    assert_eq!(alice.refused(CONNECT, Value::Null).await.0, 400);
    let (_, problem) = refusal(alice.request("GET /api/sessions/app/ports/8001")).await;
    assert!(problem["detail"].to_string().contains("8001"), "{problem}");
    let from_page = alice.request(CONNECT);
    let (status, problem) = refusal(from_page.header("origin", "http://localhost:8000")).await;
    assert_eq!(
        (status, &problem["code"]),
        (403, &json!("origin_not_allowed"))
    );

    // Another owner's session of the same name has nothing of this one.
    let bob = server.person("bob", &[]).await;
    assert_eq!(refusal(bob.request(CONNECT)).await.0, 404);
    bob.runs("app", "1").await;
    assert_eq!(bob.get(PROCESSES).await, json!({"processes": []}));
    assert_eq!(refusal(bob.request(CONNECT)).await.1["code"], "port_closed");

    // A download that the session's deletion cuts short is not complete, although the server's socket closes normally.
    start_server(&bob).await;
    let mut socket = open(&bob, b"f").await;
    socket
        .send(Message::binary(Vec::new()))
        .await
        .expect("a write");
    socket.next().await.expect("a message").expect("a read");
    bob.succeeds("DELETE /api/sessions/app", Value::Null).await;
    let frame = loop {
        let message = timeout(PATIENCE, socket.next()).await;
        match message.expect("TIMEOUT waiting for a message") {
            Some(Ok(Message::Close(frame))) => break frame.expect("a code"),
            Some(Ok(_)) => {}
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(u16::from(frame.code), 1011, "{}", frame.reason);

    let mut socket = open_echo(&alice).await;
    server.node.signal(Signal::TERM);
    assert_eq!(read_close(&mut socket).await.0, 1001);
    assert_eq!(server.node.wait_for_exit().await.0, Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connection_is_pinged_until_its_token_expires() {
    if !can_run_commands() {
        return;
    }
    let server = start_node(|command| {
        command.env("JWT_SECRET", SECRET);
    })
    .await;
    let valid_for = |secs| {
        let claims = claims(json!({"exp": in_secs(secs - TOKEN_LEEWAY_SECS)}));
        server.anonymous().with(&token("HS256", &claims, SECRET))
    };
    start_server(&valid_for(600)).await;
    let mut lasting = open(&valid_for(600), b"e").await;
    let mut expiring = open(&valid_for(12), b"e").await;
    assert_eq!(read_close(&mut expiring).await.0, 1008);
    let message = timeout(PATIENCE, lasting.next()).await;
    let message = message.expect("TIMEOUT waiting for a ping");
    assert!(matches!(message, Some(Ok(Message::Ping(_)))), "{message:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_forwards_over_tls_until_its_key_is_revoked() {
    if !can_run_commands() {
        return;
    }
    let server = start_with_keys().await;
    let alice = server.person("alice", &[]).await;
    alice.runs("app", "1").await;
    let plain_url = server.node.url("");
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let taken = format!("{}:8000", taken.local_addr().unwrap().port());
    for (person, arguments, code, message) in [
        (&alice, ["app", "0"], 2, "expected a port"),
        (&alice, ["app", &taken], 3, "0:8000"),
        (&alice, ["other", "0:8000"], 3, "session_not_found"),
        (&alice.with("wrong"), ["app", "0:8000"], 3, "unauthorized"),
    ] {
        let ended = run(&mut forward_command(&plain_url, person, arguments)).await;
        assert_eq!(ended.code, Some(code), "{ended:?}");
        assert!(ended.err.contains(message), "{ended:?}");
    }

    let (url, pem) = https::tls_proxy(plain_url.replace("http://", "")).await;
    let ca_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&ca_file, pem).unwrap();
    let mut command = forward_command(&url, &alice, ["app", "0:8000"]);
    command.env("MCP_V8_CA_FILE", ca_file.path());
    let forwarder = Forwarder::start(command).await;
    assert_reset(forwarder.connect().await).await;
    start_server(&alice).await;
    forwarder.assert_echoes(LARGE_BYTES / 4).await;

    let mut stream = forwarder.connect().await;
    stream.write_all(b"e!").await.unwrap();
    assert_eq!(stream.read_u8().await.unwrap(), b'!');
    let directory = server.directory.path().to_str().unwrap();
    revoke(["--directory-path", directory], "alice").await;
    assert_reset(stream).await;
    let ended = forwarder.wait_for_exit().await;
    assert_eq!(ended.code, Some(3));
    assert!(ended.err.contains("port 8000 yet"), "{ended:?}");
    assert!(ended.err.contains("revoked"), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_node_passes_connections_on() {
    if !can_run_commands() {
        return;
    }
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.add_flags(&[
        "--auth",
        "keys",
        "--allow-commands",
        "--verify-states=false",
    ]);
    let search_path = std::env::var("PATH").unwrap_or_default();
    fleet.environment.push(("PATH", search_path));
    fleet.start_all().await;
    let url = fleet.members[1].url("");
    let alice = member_of(&fleet, &["alice"]).await;
    start_server(&alice).await;
    let listed = alice.get(PROCESSES).await;
    let alice = alice.moved_to(url.clone());
    assert_eq!(alice.get(PROCESSES).await, listed);
    let (_, problem) = refusal(alice.request("GET /api/sessions/app/ports/8001")).await;
    assert!(problem["detail"].to_string().contains("8001"), "{problem}");
    assert_half_closes(&alice).await;

    // Clients that do not read must not hold up the other connections between the two nodes.
    let guest = member_of(&fleet, &["guest", "--owner", "alice"]).await;
    let guest = guest.moved_to(url.clone());
    let mut stalled = Vec::new();
    for _ in 0..4 {
        stalled.push(open(&guest, b"f").await);
    }
    let forwarder = Forwarder::start(forward_command(&url, &alice, ["app", "0:8000"])).await;
    forwarder.assert_echoes(LARGE_BYTES).await;

    let mut revoked = open_echo(&guest).await;
    revoke(["--endpoints", &fleet.members[2].endpoint()], "guest").await;
    assert_eq!(read_close(&mut revoked).await.0, 1008);
    // The server has one thread for each connection, and the stalled ones end too.
    let pid = &listed["processes"][0]["pid"];
    let script = format!("until grep -qP '^Threads:\\t1$' /proc/{pid}/status; do sleep 0.1; done");
    bash(&alice, json!({"code": script})).await;
    drop(stalled);

    let mut socket = open_echo(&alice).await;
    fleet.kill(0);
    let (code, reason) = read_close(&mut socket).await;
    assert_eq!(code, 1011);
    assert!(reason.contains(&fleet.members[0].name), "{reason}");
    assert_reset(forwarder.connect().await).await;
    wait_until("an empty list", async || {
        let (_, reply) = alice.ask(&format!("GET {PROCESSES}"), Value::Null).await;
        reply == json!({"processes": []})
    })
    .await;
    start_server(&alice).await;
    forwarder.assert_echoes(1000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_at_the_limit_leaves_connections_for_others() {
    if !can_run_commands() {
        return;
    }
    let server = start_with_keys().await;
    let alice = server.person("alice", &[]).await;
    let bob = server.person("bob", &[]).await;
    start_server(&alice).await;
    start_server(&bob).await;
    let mut sockets = Vec::new();
    for _ in 0..runs::ports::CONNECTIONS_MAX {
        // The server ends its direction at once, and the connection stays half open.
        let mut socket = open(&alice, b"x").await;
        read_to_end(&mut socket).await;
        sockets.push(socket);
    }
    assert_eq!(refusal(alice.request(CONNECT)).await.0, 429);
    open_echo(&bob).await;
    drop(sockets);
    wait_until("a free connection", async || {
        let response = with_handshake(alice.request(CONNECT)).send().await;
        response.unwrap().status() == 101
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_of_a_session_ends_its_connections() {
    if !can_run_commands() {
        return;
    }
    let server = start_with_keys().await;
    let alice = server.person("alice", &[]).await;
    let admin = server.person("root", &["--role", "admin"]).await;
    start_server(&alice).await;
    let mut socket = open_echo(&alice).await;
    let admin = admin.for_owner("alice");
    admin
        .succeeds("POST /api/sessions/app/chown", json!({"owner": "bob"}))
        .await;
    // The transfer also ends the server, so the end of its direction may come first.
    let closed = async {
        loop {
            if let Message::Close(frame) = socket.next().await.unwrap().unwrap() {
                return u16::from(frame.unwrap().code);
            }
        }
    };
    let code = timeout(PATIENCE, closed).await;
    assert_eq!(code.expect("TIMEOUT waiting for a close frame"), 1008);
}
