//! The drill after a fix in V8: forbid, suspend, empty and retire the engine of 0.4.0, which two owners use.
//!
//! Loading a second engine is slow, so all cases share one node. With `SOAK`, it migrates 100 sessions.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::process::Command;

use super::person::Person;
use super::{AuthNode, audit, released};
use crate::sessions::engines::admin;
use crate::support::web_server::WebServer;
use crate::support::{program, repetitions, wait_until};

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
        // Each of these is reported by another check: of the response, the worker and the code.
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
        self.assert_refused(
            "session_waiting",
            &[("POST /api/sessions/payment/migrate", json!({}))],
        )
        .await;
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

    /// Interrupts the migration of a session, and erases that session.
    async fn erase_during_migration(&self) {
        let mut command = program();
        command.env("MCP_V8_TOKEN", self.alice.credential());
        let url = self.server.node.url("");
        command.args(["session", "migrate", "stalling", "--url", &url]);
        let mut interrupted = command.spawn().expect("the command starts");
        wait_until("the replay to stall", async || {
            let running = self.alice.get("/api/executions?status=running").await;
            running.to_string().contains("if (isReplay)")
        })
        .await;
        interrupted.kill().await.expect("the command is running");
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
    }

    /// Moves what replays exactly. The engine is suspended, so nothing else can move.
    async fn move_sessions(&self) {
        let parked = create_task(&self.alice, json!({"code": INCREMENT, "session": "main"})).await;
        let (code, _, errors) = admin(
            self.server.directory.path(),
            &["engines", "migrate", &self.engine, "--dry-run"],
        )
        .await;
        assert!(
            code == Some(2) && errors.contains("engines move"),
            "{errors}"
        );
        self.admin(&["engines", "move", &self.engine, "--sweep-percent=100"], 0)
            .await;
        let mut usage = Value::Null;
        wait_until("the sweep to reach every session", async || {
            usage = self.engines_in_status().await[0]["usage"].take();
            usage.is_object() && !usage.to_string().contains("when the sweep reaches it")
        })
        .await;
        let mut expected = vec![
            ("payment", "is a step of a task"),
            ("random", "has a different response"),
            ("token", "read a clock or random numbers"),
            ("year", "uses `Date()`"),
        ];
        expected.extend(HIDDEN_READS.map(|(name, _)| (name, "read a clock or random numbers")));
        assert_eq!(usage["sessions"]["count"], expected.len(), "{usage}");
        let listed = usage["sessions"]["listed"].as_array().expect("a list");
        for (name, reason) in expected {
            let session = listed.iter().find(|session| session["name"] == name);
            let session = session.expect("the status names the session");
            assert!(text(&session["reason"]).contains(reason), "{session}");
        }
        assert_eq!(usage["templates"]["listed"][0]["name"], "base", "{usage}");
        assert_eq!(task_result(&self.alice, &parked).await, 3);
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
        self.engines("retire", 0).await;
        self.engines("resume", 1).await;
    }

    async fn suspend_own_engine(&self) {
        let own = text(&self.alice.get("/api/sessions/main").await["engine"]);
        self.admin(&["engines", "move", &own], 1).await;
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
    drill.engines("suspend", 0).await;
    Box::pin(drill.erase_during_migration()).await;
    Box::pin(drill.move_sessions()).await;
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
    let is_move =
        |line: &Value| line["action"] == "MoveSession" && line["target"]["session"] == "main";
    assert!(lines.iter().any(is_move));
    for (action, target) in [
        ("Admin.SuspendEngine", json!({"engine": drill.engine})),
        ("Admin.ResumeEngine", json!({"engine": drill.engine})),
    ] {
        assert!(
            lines
                .iter()
                .any(|line| line["action"] == action && line["target"] == target),
            "{action} {target}"
        );
    }
}
