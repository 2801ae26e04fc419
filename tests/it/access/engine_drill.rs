//! The drill after a fix in V8: forbid, suspend, migrate and retire the engine of 0.4.0, which two owners use.
//!
//! Loading a second engine is slow, so all cases share one node. With `SOAK`, it migrates 100 sessions.

use std::process::Stdio;

use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::process::Command;

use super::person::Person;
use super::{AuthNode, audit, released};
use crate::sessions::engines::admin;
use crate::support::web_server::WebServer;
use crate::support::{ProcessOutput, program, repetitions, signal, wait_until};

const INCREMENT: &str = "globalThis.n = (globalThis.n ?? 0) + 1";
const LONG_RUN: &str =
    "console.log('begun'); await new Promise(resolve => setTimeout(resolve, 250_000))";
const PAYMENT: &str = "await signal('start');
    const timer = new Promise(resolve => setTimeout(resolve, 2000, 'timer'));
    const response = await fetch(input, {method: 'POST'});
    [response.status, await timer, await signal('finish')]";

/// Sessions whose responses, variables and code do not show that they depend on a clock or random numbers.
const HIDDEN_READS: [(&str, &str); 5] = [
    ("bytes", "crypto['random' + 'UUID']()"),
    ("coin", "Math['random']()"),
    ("date", "Reflect.construct(Date, [])"),
    ("mtime", "require('fs').statSync('.').mtimeMs"),
    ("uptime", "performance['now']()"),
];
/// The worker reads clocks for timers, events, files and garbage collection, but this code sees none of those times.
const INTERNAL_READS: &str = "require('fs').writeFileSync('a.cjs', 'exports.n = 1');
    new AbortController().abort();
    await new Promise(resolve => setTimeout(resolve, 1));
    for (let i = 0; i < 300; i++) new Array(100_000).fill(i);
    console.log(require('./a.cjs').n, new Date(0))";
/// The engine of 0.4.0 does not dispose of a top-level `using`, so only a replay of the second run waits.
const STALLING_RUNS: [&str; 2] = [
    "var isReplay = false; using probe = {[Symbol.dispose]() { isReplay = true }}; 0",
    "if (isReplay) await new Promise(resolve => setTimeout(resolve, 250_000))",
];

struct Drill {
    server: AuthNode,
    web: WebServer,
    alice: Person,
    bob: Person,
    /// The id of the engine of 0.4.0.
    engine: String,
    /// The path of Alice's durable program.
    payment: String,
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

/// Creates a task and returns its path.
async fn create_task(person: &Person, body: Value) -> String {
    let task = person.succeeds("POST /api/tasks", body).await;
    format!("/api/tasks/{}", text(&task["task_id"]))
}

/// Waits for a task, which must succeed in its first attempt.
async fn task_result(person: &Person, path: &str) -> Value {
    let mut task = Value::Null;
    wait_until("the task to end", async || {
        task = person.get(path).await;
        task["report"].is_object()
    })
    .await;
    assert_eq!(task["report"]["status"], "completed", "{task}");
    assert_eq!(task["attempts"], 1, "{task}");
    task["report"]["result"].take()
}

/// The sessions that a report lists, as `OWNER/NAME OUTCOME`.
fn remaining(report: &Value) -> Vec<String> {
    let sessions = report["sessions"].as_array().expect("a list");
    let describe = |row: &Value| {
        format!(
            "{}/{} {}",
            text(&row["owner"]),
            text(&row["name"]),
            text(&row["outcome"])
        )
    };
    let mut rows: Vec<_> = sessions.iter().map(describe).collect();
    rows.sort();
    rows
}

impl Drill {
    /// Fills a node of 0.4.0, and upgrades it.
    async fn start(counters: usize, flags: &[&str]) -> Option<Self> {
        let web = WebServer::start().await;
        let host = web.host();
        let network = ["--allow-net", &host];
        let mut old = Command::new(released::binary(4)?);
        old.env_clear().stdin(Stdio::null()).kill_on_drop(true);
        old.args(["--auth", "keys"]).args(network);
        let server = AuthNode::spawn(tempfile::tempdir().expect("a directory"), old).await;
        let alice = server.person("alice", &[]).await;
        let bob = server.person("bob", &[]).await;
        for index in 0..counters {
            bob.runs(&format!("counter-{index}"), &format!("let n = {index}; n"))
                .await;
        }
        // Each of these is reported by another check: of the response, the state and the code.
        bob.runs("random", "Math['random']()").await;
        bob.runs("token", "const token = Math['random']()").await;
        bob.runs("year", "const year = new Date().getFullYear()")
            .await;
        for (name, read) in HIDDEN_READS {
            bob.runs(name, &format!("void {read}")).await;
        }
        bob.runs("internal", INTERNAL_READS).await;
        for code in STALLING_RUNS {
            let body = json!({"code": code, "session": "stalling", "timeout_ms": 290_000});
            alice.succeeds("POST /api/exec", body).await;
        }
        bob.succeeds("POST /api/sessions", json!({"name": "empty"}))
            .await;
        alice.runs("main", INCREMENT).await;
        alice
            .succeeds("PUT /api/templates/base", json!({"code": "var base = 7"}))
            .await;
        let body = json!({"code": PAYMENT, "input": web.url("/held"), "session": "payment", "timeout_ms": 290_000});
        let payment = create_task(&alice, body).await;
        // A step waits until the engine is stored.
        wait_until("the program to wait", async || {
            alice.get(&payment).await["waiting"]["parked"] == true
        })
        .await;
        let engine = text(&alice.get("/api/sessions/main").await["engine"]);
        let (directory, _) = server.stop().await;
        let server = AuthNode::start_in(directory, &[flags, &network].concat()).await;
        Some(Self {
            alice: alice.moved_to(server.node.url("")),
            bob: bob.moved_to(server.node.url("")),
            server,
            web,
            engine,
            payment,
        })
    }

    async fn admin(&self, arguments: &[&str], exit_code: i32) -> Value {
        let (code, output, errors) = admin(self.server.directory.path(), arguments).await;
        assert_eq!(code, Some(exit_code), "{arguments:?}: {output} {errors}");
        output
    }

    /// Runs `admin engines COMMAND` on the old engine.
    async fn engines(&self, command: &str, exit_code: i32) -> Value {
        self.admin(&["engines", command, &self.engine[..12]], exit_code)
            .await
    }

    async fn assert_refused(&self, code: &str, requests: &[(&str, Value)]) {
        for (request, body) in requests {
            let refusal = self.alice.refused(request, body.clone()).await;
            assert_eq!(refusal, (409, code.to_owned()), "{request} {body}");
        }
    }

    /// Exports a session, which must work, and imports it, which must fail with `code`.
    async fn assert_import_refused(&self, code: &str) {
        let export = self
            .alice
            .request("GET /api/sessions/main/export")
            .send()
            .await
            .expect("a response");
        assert_eq!(export.status(), 200);
        let file = export.bytes().await.expect("a complete file");
        let import = self
            .alice
            .request("POST /api/sessions/copy/import")
            .body(file)
            .send()
            .await
            .expect("a response");
        let problem: Value = import.json().await.expect("JSON");
        assert_eq!(problem["code"], code, "{problem}");
    }

    /// Covers the cases that `sessions::engines` does not.
    async fn forbid(&self) {
        self.engines("forbid", 0).await;
        let task = self.payment.rsplit('/').next();
        let forks = [
            ("POST /api/sessions", json!({"from": "main", "commit": 0})),
            (
                "POST /api/sessions",
                json!({"from": {"task": task, "step": 1}}),
            ),
        ];
        self.assert_refused("engine_unavailable", &forks).await;
        self.assert_import_refused("engine_unavailable").await;
        self.alice
            .succeeds("POST /api/sessions/main/reset", json!({"commit": 0}))
            .await;
        assert_eq!(self.alice.runs("main", INCREMENT).await["result"], 1);
    }

    /// Suspends the engine while it has a warm process, two runs, and a program whose request is in flight.
    async fn suspend_while_busy(&self) {
        let alice = &self.alice;
        let mut executions = Vec::new();
        for (person, field, name) in [
            (&self.bob, "session", "counter-0"),
            (alice, "template", "base"),
        ] {
            let body = json!({"code": LONG_RUN, field: name, "timeout_ms": 290_000});
            let request = person
                .request("POST /api/exec")
                .header("Prefer", "respond-async")
                .json(&body);
            let accepted: Value = request
                .send()
                .await
                .expect("a response")
                .json()
                .await
                .expect("JSON");
            let path = text(&accepted["location"]);
            wait_until("the run to begin", async || {
                person.get(&path).await["output"] == "begun\n"
            })
            .await;
            executions.push((person, path));
        }
        alice
            .succeeds(&format!("POST {}/signals/start", self.payment), json!(1))
            .await;
        wait_until("the request to arrive", async || self.web.held() == 1).await;
        assert_eq!(alice.get("/api/sessions/main").await["warm"], true);

        self.engines("suspend", 0).await;
        for (person, path) in executions {
            wait_until("the run to be stopped", async || {
                person.get(&path).await["error"]["code"] == "engine_suspended"
            })
            .await;
        }
        self.web.release();
        wait_until("the warm process to stop", async || {
            alice.get("/api/sessions/main").await["warm"] == false
        })
        .await;
        let heap = alice.get("/api/sessions/main").await["heap"].take();
        let requests = [
            ("POST /api/exec", json!({"code": "1", "session": "main"})),
            ("POST /api/exec", json!({"code": "1", "heap": heap})),
            ("POST /api/exec", json!({"code": "1", "template": "base"})),
            ("GET /api/sessions/main/variables", Value::Null),
            ("GET /api/sessions/main/diff", Value::Null),
            ("GET /api/sessions/main/files/a", Value::Null),
            ("POST /api/sessions", json!({"from": "main"})),
            ("PUT /api/templates/other", json!({"heap": heap})),
        ];
        self.assert_refused("engine_suspended", &requests).await;
        self.assert_import_refused("engine_suspended").await;
    }

    async fn park_and_resume(&self) {
        let alice = &self.alice;
        let in_session = create_task(alice, json!({"code": INCREMENT, "session": "main"})).await;
        let from_template = create_task(alice, json!({"code": "base", "template": "base"})).await;
        alice
            .succeeds(
                &format!("POST {}/signals/finish", self.payment),
                json!("signal"),
            )
            .await;
        wait_until("the program to be parked", async || {
            alice.get(&self.payment).await["waiting"]["hindrance"]
                .to_string()
                .contains("suspended")
        })
        .await;
        let plan = self
            .admin(&["engines", "migrate", "--dry-run", &self.engine], 1)
            .await;
        assert_eq!(remaining(&plan), ["alice/payment blocked"]);
        assert_eq!(plan["migrated"], 0, "{plan}");
        assert_eq!(plan["programs"], 1, "{plan}");
        assert_eq!(
            self.bob.get("/api/sessions/empty").await["engine"],
            self.engine
        );
        let task = alice.get(&in_session).await;
        assert!(
            task["warnings"].to_string().contains("engines resume"),
            "{task}"
        );

        self.engines("resume", 0).await;
        assert_eq!(
            task_result(alice, &self.payment).await,
            json!([200, "timer", "signal"])
        );
        assert_eq!(self.web.held(), 1);
        assert_eq!(task_result(alice, &in_session).await, 2);
        assert_eq!(task_result(alice, &from_template).await, 7);
        self.assert_refused(
            "engine_unavailable",
            &[("POST /api/sessions", json!({"from": "main"}))],
        )
        .await;
    }

    /// Interrupts one migration in its second session, erases that session, and completes the migration with another.
    async fn migrate(&self) {
        self.engines("suspend", 0).await;
        let parked = create_task(&self.alice, json!({"code": INCREMENT, "session": "main"})).await;
        let mut command = program();
        command.args([
            "admin",
            "--json",
            "engines",
            "migrate",
            &self.engine,
            "--directory-path",
        ]);
        command
            .arg(self.server.directory.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let interrupted = command.spawn().expect("the command starts");
        wait_until("the replay to stall", async || {
            let running = self.alice.get("/api/executions?status=running").await;
            running.to_string().contains("if (isReplay)")
        })
        .await;
        let pid = interrupted.id().expect("the command is running");
        signal(pid.try_into().expect("a process id"), Signal::INT);
        let ended = ProcessOutput::from(
            interrupted
                .wait_with_output()
                .await
                .expect("the command exits"),
        );
        assert_eq!(ended.code, Some(130), "{ended:?}");
        assert!(ended.err.contains("again to resume"), "{ended:?}");
        let erase = [
            "--timeout-secs=50",
            "erase",
            "session",
            "stalling",
            "--owner=alice",
            "--yes",
        ];
        let erasure = self.admin(&erase, 0).await;
        // The session's two runs, and the replay of the first.
        assert_eq!(erasure["erased"]["heaps"], 3, "{erasure}");

        let output = command.output().await.expect("the command runs");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(
            remaining(&report),
            [
                "alice/payment blocked",
                "bob/bytes differs",
                "bob/coin differs",
                "bob/date differs",
                "bob/mtime differs",
                "bob/random differs",
                "bob/token differs",
                "bob/uptime differs",
                "bob/year differs"
            ],
            "{report}"
        );
        for (reason, count) in [
            ("has a different response", 1),
            ("differs between two replays", 1),
            ("uses `Date()`", 1),
            ("read a clock or random numbers", HIDDEN_READS.len()),
        ] {
            assert_eq!(
                report.to_string().matches(reason).count(),
                count,
                "{reason}: {report}"
            );
        }
        assert_eq!(
            report["templates"],
            json!([{"owner": "alice", "name": "base"}])
        );
        assert_eq!(task_result(&self.alice, &parked).await, 3);
        self.status_explains_what_remains(&report).await;
    }

    async fn retire(&self) {
        self.engines("retire", 1).await;
        for (person, name) in [
            (&self.alice, "payment"),
            (&self.bob, "random"),
            (&self.bob, "token"),
            (&self.bob, "year"),
        ]
        .into_iter()
        .chain(HIDDEN_READS.map(|(name, _)| (&self.bob, name)))
        {
            let path = format!("/api/sessions/{name}");
            assert_eq!(person.get(&path).await["engine"], self.engine);
            person
                .succeeds(&format!("DELETE {path}"), Value::Null)
                .await;
        }
        self.alice
            .succeeds("POST /api/templates/base/rebuild", Value::Null)
            .await;
        assert_eq!(self.engines("migrate", 0).await["can_retire"], true);
        self.engines("retire", 0).await;
        self.engines("resume", 1).await;
    }

    async fn suspend_own_engine(&self) {
        let own = text(&self.alice.get("/api/sessions/main").await["engine"]);
        self.admin(&["engines", "migrate", &own], 1).await;
        self.admin(&["engines", "suspend", &own], 1).await;
        self.admin(&["engines", "suspend", "--force", &own], 0)
            .await;
        self.assert_refused(
            "engine_suspended",
            &[("POST /api/exec", json!({"code": "1"}))],
        )
        .await;
        self.admin(&["engines", "resume", &own], 0).await;
    }

    async fn status_explains_what_remains(&self, report: &Value) {
        let usage = self.engines_in_status().await[0]["usage"].take();
        let sessions = report["sessions"].as_array().expect("a list");
        assert_eq!(usage["sessions"]["count"], sessions.len(), "{usage}");
        assert_eq!(usage["tasks"]["count"], report["programs"], "{usage}");
        for listed in usage["sessions"]["listed"].as_array().expect("a list") {
            let reported = sessions
                .iter()
                .find(|row| row["owner"] == listed["owner"] && row["name"] == listed["name"])
                .expect("the report has the session");
            // The status omits the names of variables and files.
            let reason = text(&listed["reason"]);
            let cause = reason
                .trim_start_matches("a variable")
                .trim_start_matches("a file");
            assert!(text(&reported["reason"]).ends_with(cause), "{listed}");
        }
    }

    async fn engines_in_status(&self) -> Value {
        admin(self.server.directory.path(), &["status"]).await.1["engines"].take()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_engine_is_suspended_migrated_and_retired() {
    let counters = repetitions(1, 100);
    let files = tempfile::tempdir().expect("a directory");
    let log = files.path().join("audit.jsonl");
    let flags = [
        "--runs-max",
        "4",
        "--verify-states=false",
        "--audit-log",
        log.to_str().expect("text"),
    ];
    let Some(drill) = Box::pin(Drill::start(counters, &flags)).await else {
        return;
    };
    assert_eq!(drill.engines_in_status().await[0]["id"], drill.engine);
    Box::pin(drill.forbid()).await;
    Box::pin(drill.suspend_while_busy()).await;
    Box::pin(drill.park_and_resume()).await;
    Box::pin(drill.migrate()).await;
    Box::pin(drill.retire()).await;
    Box::pin(drill.suspend_own_engine()).await;
    assert_eq!(drill.engines_in_status().await, json!([]));
    for index in 0..counters {
        assert_eq!(
            drill.bob.runs(&format!("counter-{index}"), "n").await["result"],
            index
        );
    }

    drill.server.stop().await;
    let lines = audit::lines(&log);
    for (action, target) in [
        ("Admin.SuspendEngine", json!({"engine": drill.engine})),
        ("Admin.ResumeEngine", json!({"engine": drill.engine})),
        (
            "Admin.MigrateSession",
            json!({"engine": drill.engine, "belongs_to": "bob", "session": "token", "change": "differs"}),
        ),
    ] {
        assert!(
            lines
                .iter()
                .any(|line| line["action"] == action && line["target"] == target),
            "{action} {target}"
        );
    }
}
