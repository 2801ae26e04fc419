//! The audit log, with and without `--audit-strict`, when it cannot be written.

use std::fs::{File, OpenOptions};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use cluster::peers::PeerChannel;
use cluster::proto::{PutTagRequest, RevokeKeyRequest};
use futures::StreamExt as _;
use rustix::fs::{CWD, FileType, Mode, mknodat};
use serde_json::{Value, json};
use tempfile::TempDir;
use tonic::Code;

use super::AuthNode;
use super::audit::{lines, wait_for_lines};
use super::calls::call;
use super::person::Person;
use crate::cluster::fleet::Fleet;
use crate::support::stand_in::StandIn;
use crate::support::{Node, program, run, wait_until};

/// A log whose path is a link, either to a file or to a device on which every write fails with `ENOSPC`.
struct BreakableLog {
    directory: TempDir,
    file: PathBuf,
}

impl BreakableLog {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("audit.jsonl");
        let log = Self { directory, file };
        log.repair();
        log
    }

    fn flags(&self) -> [String; 2] {
        [
            format!("--audit-log={}/link", self.directory.path().display()),
            "--audit-strict".to_owned(),
        ]
    }

    fn point_to(&self, target: &Path) {
        let next = self.directory.path().join("next");
        std::os::unix::fs::symlink(target, &next).expect("a link");
        std::fs::rename(next, self.directory.path().join("link")).expect("the link is replaced");
    }

    fn fill(&self) {
        self.point_to(Path::new("/dev/full"));
    }

    fn repair(&self) {
        self.point_to(&self.file);
    }
}

async fn assert_refused(person: &Person, what: &str, body: Value) {
    assert_eq!(
        person.refused(what, body).await,
        (503, "audit_unavailable".to_owned()),
        "{what}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refuses_requests_before_any_effect_and_recovers() {
    let step = json!({"hold": true, "calls": [{"name": "glob", "input": {"pattern": "*"}}]});
    let models = StandIn::start(json!({"look": [step]})).await;
    let log = BreakableLog::new();
    let mut command = program();
    command
        .args(["--auth=keys", "--verify-states=false"])
        .args(log.flags())
        .envs(models.env());
    let server = AuthNode::spawn(tempfile::tempdir().expect("a directory"), command).await;
    let root = server.person("root", &["--role", "admin"]).await;
    let agent = root
        .succeeds("POST /api/agents", json!({"prompt": "look"}))
        .await;
    let agent = format!(
        "/api/agents/{}?wait=50",
        agent["agent_id"].as_str().expect("an id")
    );
    models.control("/held?wait=1", Value::Null).await;
    // This request is admitted before the outage, and ends during it.
    let (body, received) = tokio::sync::oneshot::channel::<&'static str>();
    let early = root
        .request("PUT /api/tags/early")
        .header("content-type", "application/json");
    let early = tokio::spawn(
        early
            .body(reqwest::Body::wrap_stream(futures::stream::once(received)))
            .send(),
    );
    wait_for_lines(&log.file, 1, |line| line["target"]["tag"] == "early").await;

    log.fill();
    models.control("/release", Value::Null).await;
    assert_refused(&root, "PUT /api/tags/http", json!({"value": 1})).await;
    body.send(r#"{"value": 1}"#).expect("the request waits");
    assert!(
        early
            .await
            .expect("no panic")
            .expect("a response")
            .status()
            .is_success()
    );
    assert_refused(
        &root,
        "POST /api/exec",
        json!({"code": "1", "session": "s"}),
    )
    .await;
    assert_refused(&root, "GET /api/tags/early", Value::Null).await;
    let (_, reply) = root
        .call("tag_put", json!({"name": "mcp", "value": 1}))
        .await;
    assert_eq!(
        reply["error"]["data"]["code"], "audit_unavailable",
        "{reply}"
    );
    let channel =
        PeerChannel::connect_unix(&server.directory.path().join("admin.sock")).expect("a path");
    let put = PutTagRequest {
        name: "grpc".to_owned(),
        value: b"1".to_vec(),
        ..PutTagRequest::default()
    };
    assert_eq!(
        call(channel.clone(), "Tags/Put", root.credential(), &put).await,
        Code::Unavailable
    );
    let revoke = RevokeKeyRequest {
        name: "root".to_owned(),
    };
    assert_eq!(
        call(channel, "Admin/RevokeKey", "", &revoke).await,
        Code::Unavailable
    );
    for path in ["/livez", "/metrics"] {
        root.get(path).await;
    }

    // The final line appears without another request.
    log.repair();
    wait_for_lines(&log.file, 2, |line| line["target"]["tag"] == "early").await;
    for path in ["tags/http", "tags/mcp", "tags/grpc", "sessions/s"] {
        assert_eq!(
            root.ask(&format!("GET /api/{path}"), Value::Null).await.0,
            404,
            "{path}"
        );
    }
    assert_eq!(root.get(&agent).await["answer"], "Done.");
    let (_, server_log) = server.stop().await;
    assert!(
        server_log.contains("No space left on device"),
        "{server_log}"
    );
    let lines = lines(&log.file);
    for action in ["Admin.CreateKey", "putTag", "glob"] {
        let matching = lines.iter().filter(|line| line["action"] == action);
        let outcomes: Vec<_> = matching.map(|line| line["outcome"].clone()).collect();
        assert_eq!(outcomes, ["started", "allowed"], "{action}");
    }
    let missing: u64 = lines
        .iter()
        .filter_map(|line| line["missing"].as_u64())
        .sum();
    assert!(missing >= 5, "the refusals are counted: {missing}");
}

async fn wait_for_readiness(node: &Node, status: u16, reason: &str) {
    wait_until(reason, async || {
        let response = node.get("/readyz").await;
        response.status() == status && response.text().await.expect("a body").trim_end() == reason
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_an_outage_and_recovers_without_requests() {
    const PARTIAL_LINE: &str = r#"{"time":"#;
    let log = BreakableLog::new();
    std::fs::write(&log.file, PARTIAL_LINE).expect("a file");
    let directory = tempfile::tempdir().expect("a directory");
    let command = |arguments: &[&str]| {
        let mut command = program();
        command
            .args(arguments)
            .arg("--directory-path")
            .arg(directory.path());
        command
    };
    let mut server = command(&["--http-port=0", "--verify-states=false"]);
    server.args(log.flags());
    let node = Node::spawn(server, 1).await;
    wait_for_readiness(&node, 200, "ok").await;

    log.fill();
    // A command that retried until this timeout would exceed the deadline of `run`.
    let refused = run(&mut command(&["key", "list", "--timeout-secs=3600"])).await;
    assert_eq!(refused.code, Some(3), "{refused:?}");
    assert!(
        refused.err.contains("cannot write its audit log"),
        "{refused:?}"
    );
    wait_for_readiness(&node, 503, "audit_unavailable").await;
    assert_eq!(node.get("/health").await.status(), 503);
    // A status request can time out on a busy machine.
    wait_until("the problem", async || {
        let status = run(&mut command(&["admin", "status", "--json"])).await;
        status.code == Some(1) && status.out.contains(r#""audit_unavailable""#)
    })
    .await;

    // Health checks write no line, so only the node's own probe can end the outage.
    log.repair();
    wait_for_readiness(&node, 200, "ok").await;
    let text = std::fs::read_to_string(&log.file).expect("the log exists");
    assert_eq!(text.lines().next(), Some(PARTIAL_LINE), "{text}");
    assert!(text.contains(r#""missing":"#), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_failing_logs_still_form_a_majority() {
    let log = BreakableLog::new();
    log.fill();
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members[1..] {
        member.flags.extend(log.flags());
    }
    fleet.start_all().await;
    wait_until("a write", async || {
        fleet.put(0, "plan", json!(1)).await.status().is_success()
    })
    .await;
    let client = Person::at(fleet.members[1].url(""));
    assert_refused(&client, "GET /api/tags/plan", Value::Null).await;
    log.repair();
    wait_until("a read", async || {
        client.ask("GET /api/tags/plan", Value::Null).await.1["value"] == 1
    })
    .await;

    // The open file is still writable, but nobody could read its lines.
    log.point_to(&log.directory.path().join("missing/audit.jsonl"));
    std::fs::remove_file(&log.file).expect("the log exists");
    assert_refused(&client, "GET /api/tags/plan", Value::Null).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn by_default_a_full_disk_refuses_requests_and_loses_no_line() {
    let log = BreakableLog::new();
    let [file_flag, _] = log.flags();
    let node = Node::start(&[&file_flag]).await;
    let client = Person::at(node.url(""));
    log.fill();
    // The node notices the outage when it writes this request's line.
    client
        .succeeds("PUT /api/tags/first", json!({"value": 1}))
        .await;
    wait_for_readiness(&node, 503, "audit_unavailable").await;
    assert_refused(&client, "PUT /api/tags/http", json!({"value": 1})).await;
    let (_, reply) = client
        .call("tag_put", json!({"name": "mcp", "value": 1}))
        .await;
    assert_eq!(
        reply["error"]["data"]["code"], "audit_unavailable",
        "{reply}"
    );

    log.repair();
    wait_for_readiness(&node, 200, "ok").await;
    wait_for_lines(&log.file, 1, |line| line["target"]["tag"] == "first").await;
    for route in ["GET /api/tags/http", "GET /api/tags/mcp"] {
        assert_eq!(client.ask(route, Value::Null).await.0, 404, "{route}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn by_default_requests_wait_for_a_paused_collector() {
    /// More than the queue and the pipe hold.
    const REQUESTS: usize = 4800;
    let directory = tempfile::tempdir().expect("a directory");
    let pipe = directory.path().join("pipe");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("a pipe");
    // Opening one end of a pipe blocks until the other is open.
    let both_ends = OpenOptions::new().read(true).write(true).open(&pipe);
    let both_ends = both_ends.expect("the pipe opens");
    let mut collector = File::open(&pipe).expect("the pipe opens");
    let node = Node::start(&[&format!("--audit-log={}", pipe.display())]).await;
    drop(both_ends);

    let client = Person::at(node.url(""));
    let replies =
        futures::stream::iter(0..REQUESTS).map(|_| client.ask("GET /api/me", Value::Null));
    let served = replies
        .buffer_unordered(8)
        .filter(|reply| std::future::ready(reply.0 == 200));
    let served = served.count().await;
    assert!((4096..REQUESTS).contains(&served), "{served}");
    assert_refused(&client, "GET /api/me", Value::Null).await;

    let text = tokio::task::spawn_blocking(move || {
        let mut text = String::new();
        collector.read_to_string(&mut text).expect("text");
        text
    });
    wait_for_readiness(&node, 200, "ok").await;
    node.signal(rustix::process::Signal::TERM);
    let text = text.await.expect("no panic");
    assert_eq!(text.matches(r#""status":200"#).count(), served);
}
