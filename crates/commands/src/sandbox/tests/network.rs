//! The proxy, against a server on another loopback address of the host.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use common::config::{Config, Machine, NetConfig, Settings};
use common::util::hex;
use egress::{Failure, FailureCode};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::{Exit, Fixture, Output, finish};
use crate::CommandSpec;

/// Responds to each request except a POST with `hello`, and records its head.
struct Server {
    address: String,
    requests: Arc<Mutex<Vec<String>>>,
    _task: AbortOnDropHandle<()>,
}

impl Server {
    async fn start(host: &str) -> Self {
        let listener = TcpListener::bind((host, 0)).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        let task = tokio::spawn(async move {
            loop {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let mut head = String::new();
                while stream.read_line(&mut head).await.unwrap() > 2 {}
                recorded.lock().unwrap().push(head.to_lowercase());
                if head.starts_with("POST ") {
                    continue;
                }
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello")
                    .await
                    .unwrap();
            }
        });
        Self {
            address,
            requests,
            _task: AbortOnDropHandle::new(task),
        }
    }

    fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

async fn allowing(net: &NetConfig, hosts: &[&str]) -> Fixture {
    let hosts = hosts.iter().map(|host| host.parse().unwrap()).collect();
    Fixture::try_new(net, |config| config.allow_net = hosts)
        .await
        .unwrap()
}

fn net_config(text: &str) -> NetConfig {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    Config::new(Settings::from_file(file.path()).unwrap(), &Machine::read())
        .unwrap()
        .net
}

async fn run(fixture: &Fixture, spec: CommandSpec) -> Output {
    finish(fixture.sandbox.spawn(spec).await.unwrap()).await
}

/// Requests the URL as plain HTTP and through a tunnel, and expects both to be refused for this reason.
async fn assert_refused(
    fixture: &Fixture,
    address: &str,
    adjust: impl FnOnce(&mut CommandSpec),
    reason: &str,
) {
    let curl = format!("curl -sf --noproxy '' http://{address}/");
    let mut spec = fixture.spec(&format!("{curl} || {curl} --proxytunnel"));
    adjust(&mut spec);
    let output = run(fixture, spec).await;
    assert_ne!(output.finished.exit, Exit::Code(0), "{output:?}");
    let denials = &output.finished.denied_connections;
    assert!(
        matches!(&denials[..], [only] if only.contains(reason)),
        "{output:?}"
    );
}

#[tokio::test]
async fn forwards_and_tunnels_after_recording_the_side_effect() {
    if !super::can_run_commands() {
        return;
    }
    let server = Server::start("127.0.0.2").await;
    let address = &server.address;
    let secret = format!("[secrets.TOKEN]\nvalue = 'hunter2-hunter2'\nhosts = ['{address}']");
    let fixture = allowing(&net_config(&secret), &[address]).await;
    let hash = Sha256::digest("mcp-v8 secret TOKEN");
    let placeholder = format!("mcpv8_TOKEN_{}", hex::encode(&hash[..8]));
    let mut spec = fixture.spec(&format!(
        "curl -sS -U a:b -H 'Host: other.test' -H 'Authorization: {placeholder}' http://{address}/a?b http://{address}/c; \
         curl -sS --proxytunnel http://{address}/d"
    ));
    let calls = Arc::new(AtomicU32::new(0));
    let (counter, requests) = (Arc::clone(&calls), Arc::clone(&server.requests));
    spec.before_connect = Some(Arc::new(move || {
        let earlier_calls = counter.fetch_add(1, Ordering::SeqCst);
        assert_eq!(requests.lock().unwrap().len(), earlier_calls as usize);
        Box::pin(async { Ok(()) })
    }));
    let output = run(&fixture, spec).await;
    assert_eq!(output.stdout, "hello".repeat(3), "{output:?}");
    assert_eq!(calls.load(Ordering::SeqCst), 3);
    let first = &server.requests()[0];
    assert!(
        first.starts_with("get /a?b http/1.1") && first.contains(&format!("host: {address}")),
        "{first}"
    );
    assert!(
        first.contains(&placeholder.to_lowercase()) && !first.contains("proxy-"),
        "{first}"
    );
}

#[tokio::test]
async fn a_lost_response_does_not_invite_a_retry() {
    if !super::can_run_commands() {
        return;
    }
    let server = Server::start("127.0.0.2").await;
    let address = &server.address;
    let fixture = allowing(&net_config(""), &[address]).await;
    let spec = fixture.spec(&format!("curl -s --retry 1 -X POST http://{address}/"));
    let output = run(&fixture, spec).await;
    assert_eq!(server.requests().len(), 1, "{output:?}");
    assert_ne!(output.finished.exit, Exit::Code(0), "{output:?}");
    let reasons = output.finished.denied_connections.concat();
    assert!(reasons.contains("may have taken effect"), "{output:?}");
}

#[tokio::test]
async fn refused_connections_never_reach_the_server() {
    if !super::can_run_commands() {
        return;
    }
    let (server, unlisted) = (
        Server::start("127.0.0.2").await,
        Server::start("127.0.0.1").await,
    );
    let address = &server.address;
    let fixture = allowing(&NetConfig::default(), &[address]).await;
    assert_refused(&fixture, &unlisted.address, |_| {}, "`allow-net`").await;
    let narrow = |spec: &mut CommandSpec| spec.host_lists = vec![vec![address.clone()], vec![]];
    assert_refused(&fixture, address, narrow, "`allow_net`").await;
    let widen = |spec: &mut CommandSpec| spec.host_lists = vec![vec![unlisted.address.clone()]];
    assert_refused(&fixture, &unlisted.address, widen, "`allow-net`").await;
    let unrecorded = |spec: &mut CommandSpec| {
        let failure = || Failure::new(FailureCode::ClusterUnavailable, "no leader");
        spec.before_connect = Some(Arc::new(move || Box::pin(async move { Err(failure()) })));
    };
    assert_refused(&fixture, address, unrecorded, "no leader").await;
    let direct = fixture
        .run(&format!("curl -s --noproxy '*' http://{address}/"))
        .await;
    assert_eq!(
        direct.finished.exit,
        Exit::Code(7),
        "the connection is refused"
    );

    let public = allowing(&NetConfig::default(), &["public"]).await;
    for address in [
        address.clone(),
        unlisted.address.replace("127.0.0.1", "localhost"),
    ] {
        assert_refused(&public, &address, |_| {}, "may not reach").await;
    }
    let rule = format!("[net.pay]\nhosts = ['{address}']\nmethods = ['POST']\napprove = true");
    let guarded = allowing(&net_config(&rule), &[address]).await;
    assert_refused(&guarded, address, |_| {}, "approval").await;
    assert!(server.requests().is_empty() && unlisted.requests().is_empty());
}

#[tokio::test]
async fn a_command_can_reach_its_own_server() {
    if !super::can_run_commands() {
        return;
    }
    let fixture = Fixture::new(|_| {}).await;
    let script = "perl -MIO::Socket::INET -e '
        $server = IO::Socket::INET->new(LocalAddr => q(localhost:3000), Listen => 1) or die $!;
        print { IO::Socket::INET->new(q(localhost:3000)) } q(hello);
        print readline $server->accept'";
    assert_eq!(fixture.stdout(script).await, "hello");
}

#[tokio::test]
async fn forwards_nothing_after_the_lease_has_lapsed() {
    if !super::can_run_commands() {
        return;
    }
    let server = Server::start("127.0.0.2").await;
    let address = &server.address;
    let fixture = allowing(&NetConfig::default(), &[address]).await;
    let mut spec = fixture.spec(&format!(
        "for mode in --no-proxytunnel --proxytunnel; do curl -s -m 0.5 $mode http://{address}/; echo $?; done"
    ));
    // Only the check that starts the command succeeds.
    let checks = AtomicU32::new(0);
    spec.lease = egress::TaskLease::new(move || checks.fetch_add(1, Ordering::SeqCst) == 0);
    let output = run(&fixture, spec).await;
    assert_eq!(
        output.stdout, "28\n28\n",
        "both requests time out: {output:?}"
    );
    assert!(server.requests().iter().all(String::is_empty));
}
