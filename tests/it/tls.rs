//! A node that serves TLS on its HTTP ports, and the CLI as its client.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use axum::body::Body;
use axum::http::Request;
use base::tls::{HttpCertificate, HttpTlsFiles};
use common::net::http_client::{HttpClient, read_body};
use common::net::proxy::Proxies;
use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, KeyPair};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::time::timeout;

use crate::support::{Node, PATIENCE, ProcessOutput, program, run, wait_until};

const DAY: Duration = Duration::from_secs(86_400);
const TLS_FLAGS: [&str; 2] = ["--tls-cert=tls.crt", "--tls-key=tls.key"];

/// A self-signed certificate, and a client that trusts it.
struct Identity {
    certificate: Certificate,
    key: String,
    client: HttpClient,
}

impl Identity {
    fn expiring_at(time: SystemTime) -> Self {
        Self::with(|params| params.not_after = time.into())
    }

    fn not_yet_valid() -> Self {
        Self::with(|params| params.not_before = (SystemTime::now() + DAY).into())
    }

    fn with(customize: impl FnOnce(&mut CertificateParams)) -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params =
            CertificateParams::new(vec!["127.0.0.1".to_owned()]).expect("a valid address");
        customize(&mut params);
        let certificate = params.self_signed(&key).expect("a certificate");
        Self {
            client: HttpClient::new(Proxies::default(), vec![certificate.der().clone()]),
            key: key.serialize_pem(),
            certificate,
        }
    }

    fn install(&self, directory: &Path) {
        write_files(directory, &self.certificate.pem(), &self.key);
    }

    /// The response's body, or `None` if there is no connection.
    async fn get(&self, url: String, origin: Option<String>) -> Option<String> {
        let mut request = Request::get(url);
        if let Some(origin) = origin {
            request = request.header("origin", origin);
        }
        let request = request.body(Body::empty()).expect("a request");
        let response = self.client.send(request).await.ok()?;
        let body = read_body(response, 1 << 20).await.expect("a body");
        Some(String::from_utf8_lossy(&body).into_owned())
    }

    async fn json(&self, url: String, origin: Option<String>) -> Value {
        serde_json::from_str(&self.get(url, origin).await.expect("a response")).expect("JSON")
    }

    async fn expiry_secs(&self, node: &Node) -> Option<f64> {
        let metrics = self.get(node.url("/metrics"), None).await?;
        let (_, rest) = metrics.split_once("\nmcp_v8_http_certificate_expiry_seconds ")?;
        rest.lines().next()?.parse().ok()
    }
}

fn write_files(directory: &Path, certificate: &str, key: &str) {
    std::fs::write(directory.join("tls.crt"), certificate).expect("a file");
    std::fs::write(directory.join("tls.key"), key).expect("a file");
}

fn command_in(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = program();
    command.current_dir(directory).args(arguments);
    command
}

async fn start(directory: &Path, flags: &[&str]) -> Node {
    let mut command = command_in(directory, &["--http-port=0", "--sse-port=0"]);
    command.args(TLS_FLAGS).args(flags);
    Node::spawn(command, 2).await
}

/// Opens a connection that sends only the first byte of a handshake.
async fn stalled_connection(node: &Node) -> TcpStream {
    let address = node.url("").replace("https://", "");
    let mut stream = TcpStream::connect(address).await.expect("a connection");
    stream.write_all(&[0x16]).await.expect("a write");
    stream
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn serves_https_and_renews_its_certificate() {
    let temporary = tempfile::tempdir().expect("a directory");
    let directory = temporary.path();
    let old = Identity::expiring_at(SystemTime::now() + DAY);
    old.install(directory);
    let node = start(directory, &["--verify-states=false"]).await;
    let url = node.url("");
    let plain_url = url.replace("https://", "http://");
    let client = |arguments: &[&str]| {
        let mut command = command_in(directory, arguments);
        command
            .args(["--url", &url])
            .env("MCP_V8_CA_FILE", "tls.crt");
        command
    };
    let mut stalled = stalled_connection(&node).await;
    wait_until("readiness", async || {
        run(&mut client(&["health"])).await.code == Some(0)
    })
    .await;

    let nodes = old.json(node.url("/api/nodes"), Some(url.clone())).await;
    assert_eq!(nodes["nodes"][0]["url"], url);
    let refusal = old
        .json(node.url("/api/nodes"), Some(plain_url.clone()))
        .await;
    assert_eq!(refusal["code"], "origin_not_allowed");

    let plain = run(program().args(["exec", "1", "--url", &plain_url])).await;
    assert!(
        plain.code != Some(0) && plain.err.contains("starts with https://"),
        "{plain:?}"
    );
    let upload = reqwest::Client::new()
        .post(&plain_url)
        .body(vec![0_u8; 4 << 20]);
    assert_eq!(upload.send().await.expect("a response").status(), 400);

    let expiry_secs = old.expiry_secs(&node).await.expect("the metric");
    assert!(
        (80_000.0..=86_400.0).contains(&expiry_secs),
        "{expiry_secs}"
    );
    let health = old.json(node.url("/health?verbose"), None).await;
    assert_eq!(health["problems"][0]["code"], "certificate_expires");

    let mut repl = client(&["repl"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the REPL starts");
    let mut input = repl.stdin.take().expect("a pipe");
    let mut output = BufReader::new(repl.stdout.take().expect("a pipe")).lines();
    input.write_all(b"6 * 7\n").await.expect("a write");
    let line = timeout(PATIENCE, output.next_line())
        .await
        .expect("a result in time");
    assert_eq!(line.expect("text").as_deref(), Some("42"));

    // The node gets no signal, so it must notice the change by itself.
    let new = Identity::expiring_at(SystemTime::now() + 90 * DAY);
    new.install(directory);
    let closed = timeout(PATIENCE, stalled.read_u8()).await;
    assert!(closed.expect("the handshake times out").is_err());
    wait_until("the new certificate", async || {
        new.expiry_secs(&node).await.is_some_and(|secs| secs > 7e6)
    })
    .await;
    let health = new.json(node.url_of("sse", "/health?verbose"), None).await;
    assert_eq!(health["problems"], json!([]));
    assert_eq!(run(&mut client(&["exec", "6 * 7"])).await.out, "42\n");

    // The REPL still trusts only the old certificate.
    input.write_all(b"1\n").await.expect("a write");
    drop(input);
    let ended = timeout(PATIENCE, repl.wait_with_output())
        .await
        .expect("the REPL exits");
    let ended = ProcessOutput::from(ended.expect("its output"));
    assert!(
        ended.err.contains("MCP_V8_CA_FILE") && !ended.err.contains("retrying"),
        "{ended:?}"
    );

    node.signal(Signal::TERM);
    let (code, log) = node.wait_for_exit().await;
    assert_eq!(code, Some(0), "{log}");
    assert!(log.contains(&format!("console at {url}/ui/")), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oauth_metadata_names_https_while_other_handshakes_stall() {
    let directory = tempfile::tempdir().expect("a directory");
    let identity = Identity::expiring_at(SystemTime::now() + DAY);
    identity.install(directory.path());
    // No request has a token, so the node needs no keys from the issuer, which only holds its port.
    let issuer = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let issuer_flag = format!(
        "--oauth-issuer=http://{}",
        issuer.local_addr().expect("an address")
    );
    let node = start(directory.path(), &[&issuer_flag, "--oauth-audience=api"]).await;
    let stalled = futures::future::join_all((0..50).map(|_| stalled_connection(&node))).await;
    let metadata = identity
        .json(node.url("/.well-known/oauth-protected-resource/mcp"), None)
        .await;
    assert!(node.url("").starts_with("https://"));
    assert_eq!(metadata["resource"], node.url("/mcp"));
    drop(stalled);
}

#[test]
fn an_invalid_replacement_keeps_the_certificate() {
    let directory = tempfile::tempdir().expect("a directory");
    let old = Identity::expiring_at(SystemTime::now() + DAY);
    let new = Identity::expiring_at(SystemTime::now() + 90 * DAY);
    let expired = Identity::expiring_at(SystemTime::now() - DAY);
    let early = Identity::not_yet_valid();
    old.install(directory.path());
    let files = HttpTlsFiles {
        cert: directory.path().join("tls.crt"),
        key: directory.path().join("tls.key"),
    };
    let loaded = HttpCertificate::load(&files).expect("valid files");
    let pem = new.certificate.pem();
    let half = &pem[..pem.len() / 2];
    for (certificate, key, message) in [
        (
            String::new(),
            new.key.as_str(),
            "must contain a certificate",
        ),
        (
            half.to_owned(),
            new.key.as_str(),
            "must contain a certificate",
        ),
        (
            format!("{pem}{half}"),
            new.key.as_str(),
            "must contain a certificate",
        ),
        (pem.clone(), &new.key[..60], "unencrypted private key"),
        (
            pem.clone(),
            old.key.as_str(),
            "the key belongs to another certificate",
        ),
        (
            early.certificate.pem(),
            early.key.as_str(),
            "is not yet valid",
        ),
        (
            expired.certificate.pem(),
            expired.key.as_str(),
            "has expired",
        ),
    ] {
        write_files(directory.path(), &certificate, key);
        let error = loaded.reload().expect_err(message).to_string();
        assert!(error.contains(message), "{error}");
        assert!(matches!(loaded.expires_in_secs(), Some(80_000..90_000)));
    }
    write_files(directory.path(), &pem, &new.key);
    assert!(loaded.reload().expect("valid files"));
    assert!(loaded.expires_in_secs() > Some(7_000_000));
}

#[tokio::test]
async fn invalid_settings_never_fall_back_to_plain_http() {
    let directory = tempfile::tempdir().expect("a directory");
    for (flags, code, message) in [
        (&TLS_FLAGS[..1], 2, "--tls-cert needs --tls-key"),
        (&TLS_FLAGS[1..], 2, "--tls-key needs --tls-cert"),
        (&TLS_FLAGS[..], 3, "tls.crt: No such file"),
    ] {
        let ended = run(command_in(directory.path(), flags).arg("--http-port=0")).await;
        assert_eq!((ended.code, ended.out.as_str()), (Some(code), ""));
        assert!(ended.err.contains(message), "{ended:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn warns_of_an_invalid_certificate_at_startup_and_reload() {
    let temporary = tempfile::tempdir().expect("a directory");
    let directory = temporary.path();
    Identity::expiring_at(SystemTime::now() - DAY).install(directory);
    let log = directory.join("node.log");
    let mut node = command_in(directory, &TLS_FLAGS)
        .args([
            "--http-port=0",
            "--directory-path=data",
            "--verify-states=false",
        ])
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log).expect("a file"))
        .kill_on_drop(true)
        .spawn()
        .expect("the node starts");
    let has_warned = |reason: &str| {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        text.contains(&format!("the certificate in use, or its CA, {reason}"))
    };
    wait_until("the startup warning", async || has_warned("has expired")).await;

    Identity::not_yet_valid().install(directory);
    let pid = Pid::from_raw(node.id().expect("the node runs") as i32).expect("a process id");
    kill_process(pid, Signal::HUP).expect("the node runs");
    wait_until("the reload warning", async || {
        has_warned("is not yet valid")
    })
    .await;
    node.kill().await.expect("the node stops");
}

/// The error of a command whose server presents `certificate`, or else answers in plain HTTP.
async fn handshake_error(certificate: Option<HttpCertificate>, ca_pem: &str) -> String {
    let ca_file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(ca_file.path(), ca_pem).expect("a write");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("https://{}", listener.local_addr().expect("an address"));
    let server = tokio::spawn(async move {
        // The client aborts each connection, so the server's errors are expected.
        while let Ok((mut stream, _)) = listener.accept().await {
            if let Some(certificate) = &certificate {
                let _ = certificate.acceptor().accept(stream).await;
            } else {
                let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
                let _ = stream.read_to_end(&mut Vec::new()).await;
            }
        }
    });
    let ended = run(program()
        .args(["exec", "1", "--url", &url])
        .env("MCP_V8_CA_FILE", ca_file.path()))
    .await;
    server.abort();
    assert_ne!(ended.code, Some(0), "{ended:?}");
    ended.err
}

#[tokio::test]
async fn commands_explain_tls_failures() {
    let directory = tempfile::tempdir().expect("a directory");
    let files = HttpTlsFiles {
        cert: directory.path().join("tls.crt"),
        key: directory.path().join("tls.key"),
    };
    let misnamed = Identity::with(|params| params.subject_alt_names.clear());
    let trusted = misnamed.certificate.pem();
    let authority =
        Identity::with(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    for (identity, message) in [
        (misnamed, "does not list 127.0.0.1"),
        (authority, "is a CA certificate"),
        (
            Identity::expiring_at(SystemTime::now() + DAY),
            "is not signed by a trusted CA",
        ),
        (
            Identity::expiring_at(SystemTime::UNIX_EPOCH + 10_957 * DAY),
            "has expired (valid until 2000-01-01T00:00:00Z)",
        ),
        (Identity::not_yet_valid(), "is not yet valid"),
    ] {
        identity.install(directory.path());
        let certificate = HttpCertificate::load(&files).expect("valid files");
        let error = handshake_error(Some(certificate), &trusted).await;
        assert!(error.contains(message), "{message}: {error}");
    }
    let error = handshake_error(None, &trusted).await;
    assert!(error.contains("response is not TLS"), "{error}");
    let error = handshake_error(None, &trusted[..100]).await;
    assert!(error.trim_end().ends_with("is not valid PEM"), "{error}");
}
