//! Sends large, deep and wide values through every host call and blocking call. Each must be served, or fail with an error
//! that the code can catch, at a cost to the node in proportion to its bytes. `LARGE_VALUES_ONLY=TEXT` selects the cases
//! whose names contain a text.

mod cases;

use std::process::Stdio;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};

use self::cases::Mode;
use crate::support::large_values::{Random, Shape, seed};
use crate::support::web_server::WebServer;
use crate::support::{Cost, CostProbe, Node, can_run_commands, program, repetitions, wait_until};

const SERVER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/harness/mcp_servers/large.py"
);
const PRELUDE: &str = include_str!("prelude.js");
/// After its first session or task, a node stores its engine in the background, which takes up to this much memory.
const ENGINE_STORING_BYTES: usize = 64 << 20;

/// One call with one large value.
#[derive(Clone, Copy)]
struct Case<'a> {
    call: &'a str,
    mode: Mode,
    code: &'a str,
    shape: Shape,
}

impl Case<'_> {
    fn name(&self) -> String {
        format!(
            "{} {:?} {:?} {}",
            self.call, self.mode, self.shape, self.code
        )
    }
}

/// A node that allows every call, and the servers that it calls.
struct Subject {
    node: Node,
    directory: TempDir,
    input: Value,
    _web: WebServer,
    _mcp_server: Child,
    seed: u64,
    /// The memory that the node may take meanwhile for work of its own.
    background_bytes: usize,
    failures: Vec<String>,
}

/// Starts a TCP server that discards what it receives. Returns its port.
async fn start_tcp_server() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut stream = BufReader::new(stream);
                // A TLS client would wait for an answer.
                if stream
                    .fill_buf()
                    .await
                    .is_ok_and(|start| start.first() != Some(&0x16))
                {
                    let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
                }
            });
        }
    });
    port
}

impl Subject {
    async fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let data = directory.path().join("data");
        let file = data.join("value.json");
        std::fs::create_dir(&data).expect("a directory");
        std::fs::write(&file, "0").expect("a file");
        let mut python = Command::new("python3");
        python.arg(SERVER).arg(&file).arg("--http");
        let mut mcp_server = python
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("Python starts");
        let mut lines = BufReader::new(mcp_server.stdout.take().expect("a pipe")).lines();
        let mcp_url = lines.next_line().await.expect("text").expect("the URL");
        let config = format!(
            "[secrets.KEY]\nfrom-env = 'KEY'\nsign = 'hmac'\n\
             [mcp_servers.piped]\ncommand = 'python3'\nargs = {}\n[mcp_servers.streamed]\nurl = '{mcp_url}'\n",
            json!([SERVER, file])
        );
        std::fs::write(directory.path().join("config.toml"), config).expect("a file");
        let (web, tcp_port) = (WebServer::start().await, start_tcp_server().await);
        let mut command = program();
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("KEY", "a key that only the node knows");
        command.args([
            "--http-port=0",
            "--verify-states=false",
            "--allow-commands",
            "--allow-packages=a",
        ]);
        command.arg(format!("--npm-registry={}", web.url("/")));
        command.arg(format!(
            "--allow-net={},tcp://127.0.0.1:{tcp_port}",
            web.host()
        ));
        command.arg(format!("--mount=data={}:rw", data.display()));
        command
            .arg("--config")
            .arg(directory.path().join("config.toml"));
        let node = Node::spawn(command, 1).await;
        wait_until("the node", async || {
            node.get("/readyz").await.status() == 200
        })
        .await;
        let port = web
            .host()
            .rsplit(':')
            .next()
            .and_then(|port| port.parse::<u16>().ok());
        Self {
            node,
            directory,
            input: json!({"url": web.url("/"), "port": port, "tcpPort": tcp_port}),
            _web: web,
            _mcp_server: mcp_server,
            seed: seed(),
            background_bytes: 0,
            failures: Vec::new(),
        }
    }

    /// Returns the record of the finished execution or task.
    async fn run(&self, mode: Mode, code: &str, value: &str) -> Value {
        let code = format!(
            "{PRELUDE}try {{ {code}; 'served' }} catch (error) {{ `refused: ${{error.message}} ${{error.cause?.message ?? ''}}`.slice(0, 300) }}"
        );
        let mut body =
            json!({"code": code, "input": self.input, "timeout_ms": 60_000, "heap_mb": 512});
        match mode {
            Mode::Run => self.node.exec(body).await.1,
            Mode::Session => {
                body["session"] = "s".into();
                self.node.exec(body).await.1
            }
            Mode::Task => {
                let created = self
                    .node
                    .post_request("/api/tasks")
                    .json(&body)
                    .send()
                    .await;
                let created: Value = created.expect("a response").json().await.expect("JSON");
                let id = created["task_id"]
                    .as_str()
                    .unwrap_or_else(|| panic!("{created}"));
                let path = format!("/api/tasks/{id}?wait=60");
                self.node.get_json(&path).await["report"].take()
            }
            Mode::Client => {
                body["tools"] = json!([{"name": "mine", "input_schema": {"properties": {"x": {"uniqueItems": true}}}}]);
                self.run_as_client(&body, value).await
            }
        }
    }

    /// Answers the run's call with `value`, or with `null` if the node refuses that.
    async fn run_as_client(&self, body: &Value, value: &str) -> Value {
        let request = self
            .node
            .post_request("/api/exec")
            .header("accept", "text/event-stream");
        let mut response = request.json(body).send().await.expect("a response");
        let (mut bytes, mut is_answered) = (Vec::new(), false);
        while let Some(chunk) = response.chunk().await.expect("the stream") {
            bytes.extend(chunk);
            let start = String::from_utf8_lossy(&bytes[..bytes.len().min(2000)]);
            if !is_answered && start.contains("\"call_id\"") {
                is_answered = true;
                let (_, rest) = start.split_once("\"execution_id\":\"").expect("an id");
                let (id, _) = rest.split_once('"').expect("an id");
                for result in [value, "null"] {
                    let request = self
                        .node
                        .post_request(&format!("/api/executions/{id}/calls/1/result"));
                    let sent = request
                        .body(format!("{{\"result\":{result}}}"))
                        .send()
                        .await;
                    if sent.is_ok_and(|response| response.status().is_success()) {
                        break;
                    }
                }
            }
        }
        let events = String::from_utf8(bytes).expect("text");
        let last = events
            .lines()
            .rev()
            .find_map(|line| line.strip_prefix("data: "));
        serde_json::from_str(last.unwrap_or(&events)).expect("JSON")
    }

    /// Runs a case, and records a failure if its outcome or the node's memory is not acceptable.
    async fn measure(&mut self, case: Case<'_>, bytes: usize) -> (Cost, String) {
        let value = case.shape.json(bytes, self.seed);
        std::fs::write(self.directory.path().join("data/value.json"), &value).expect("a file");
        let probe = CostProbe::start(self.node.pid());
        let record = self.run(case.mode, case.code, &value).await;
        let mut cost = probe.cost();
        cost.peak_bytes = cost.peak_bytes.saturating_sub(self.background_bytes);
        let outcome = record["result"]
            .as_str()
            .filter(|_| record["status"] == "completed");
        let shown = outcome.map_or_else(
            || format!("{:.600}", record.to_string()),
            |text| format!("{text:?}"),
        );
        let line = format!("{}: {bytes} bytes, {shown}, {cost:?}", case.name());
        println!("{line}");
        if outcome.is_none() || !cost.fits_memory_of(value.len()) {
            self.failures.push(line);
        }
        (cost, outcome.unwrap_or_default().to_owned())
    }

    /// Like [`Self::measure`], and compares the CPU time with that of a tenth of the size.
    async fn measure_growth(&mut self, case: Case<'_>, bytes: usize) {
        let (cost, _) = self.measure(case, bytes).await;
        if !cost.fits_cpu_of_tenth(&Cost::default()) {
            let (tenth, _) = self.measure(case, bytes / 10).await;
            if !cost.fits_cpu_of_tenth(&tenth) {
                self.failures.push(format!(
                    "{}: {cost:?}, but {tenth:?} for a tenth",
                    case.name()
                ));
            }
        }
    }

    fn assert_no_failure(self) {
        assert!(self.failures.is_empty(), "{}", self.failures.join("\n"));
    }
}

fn json_shapes() -> Vec<Shape> {
    Shape::ALL
        .into_iter()
        .filter(|shape| shape.is_json())
        .collect()
}

#[tokio::test]
async fn every_call_takes_a_large_value() {
    if !can_run_commands() {
        return;
    }
    let mut subject = Subject::start().await;
    let (mut random, shapes) = (Random(subject.seed), json_shapes());
    let all = cases::all();
    let chosen = all.iter().map(|(call, cases)| {
        let (&(mode, code), &shape) = (random.pick(cases), random.pick(&shapes));
        Case {
            call,
            mode,
            code,
            shape,
        }
    });
    let (stateless, others): (Vec<_>, Vec<_>) =
        chosen.partition(|case| matches!(case.mode, Mode::Run | Mode::Client));
    for case in stateless {
        subject.measure(case, 100_000).await;
    }
    subject.background_bytes = ENGINE_STORING_BYTES;
    for case in others {
        subject.measure(case, 100_000).await;
    }
    subject.assert_no_failure();
}

/// Each case gets the shapes that cost the most, and a random one. With `SOAK`, it gets all shapes.
#[tokio::test]
async fn every_case_takes_large_values_at_a_proportional_cost() {
    if !can_run_commands() {
        return;
    }
    let mut subject = Subject::start().await;
    subject.run(Mode::Session, "", "").await;
    wait_until("the engine is stored", async || {
        subject.node.has_logged("stored the engine")
    })
    .await;
    let only = std::env::var("LARGE_VALUES_ONLY").unwrap_or_default();
    let (mut random, shapes) = (Random(subject.seed), json_shapes());
    for (call, cases) in &cases::all() {
        for &(mode, code) in *cases {
            let chosen = match repetitions(0, 1) {
                0 => vec![Shape::Objects, Shape::Separators, *random.pick(&shapes)],
                _ => shapes.clone(),
            };
            for shape in chosen {
                let case = Case {
                    call,
                    mode,
                    code,
                    shape,
                };
                if case.name().contains(&only) {
                    // The larger size is just below the limit on a tool's arguments.
                    subject
                        .measure_growth(case, repetitions(2_000_000, 4_000_000))
                        .await;
                }
            }
        }
    }
    subject.assert_no_failure();
}

/// Values that only pass through, or that are refused, must not become trees or lists of errors.
#[tokio::test]
async fn small_values_are_not_expanded() {
    if !can_run_commands() {
        return;
    }
    let mut subject = Subject::start().await;
    for (mode, code, expected) in [
        (
            Mode::Run,
            "await tools.piped.strict({x: value()})",
            "value must be 'c0'",
        ),
        (Mode::Run, "await tools.piped.any({x: value()})", "served"),
        (Mode::Run, "await tools.streamed.notify()", "served"),
        (
            Mode::Run,
            "cp.execFileSync('true', {cwd: 'a/'.repeat(40_000)})",
            "4,095 bytes",
        ),
        (
            Mode::Run,
            "await fetch(url, {headers: {a: 'a'.repeat(5e6)}})",
            "exceed 4194304 bytes",
        ),
    ] {
        let case = Case {
            call: "",
            mode,
            code,
            shape: Shape::Objects,
        };
        let (_, outcome) = subject.measure(case, 1_000_000).await;
        assert!(outcome.contains(expected), "{code}: {outcome}");
    }
    subject.assert_no_failure();
}

/// With a scan for each handler or listener, any of these would exceed the time limit.
#[tokio::test]
async fn the_worker_handles_large_batches_of_rejections_and_listeners() {
    let node = Node::start(&["--verify-states=false"]).await;
    for code in [
        "(await Promise.allSettled(Array.from({length: N}, async (_, i) => { throw i }))).length",
        "let n = 0; onunhandledrejection = (event) => { n++; event.preventDefault() };
         for (let i = 0; i < N; i++) setImmediate(() => Promise.reject(i));
         await new Promise(setImmediate); n",
        "const controller = new AbortController(), { signal } = controller, target = new EventTarget(); let n = 0;
         for (let i = 0; i < N; i++) {
           signal.addEventListener('abort', () => n++, {once: true});
           target.addEventListener('a', () => n--, {signal});
         }
         controller.abort(); target.dispatchEvent(new Event('a')); n",
    ] {
        let body = json!({"code": format!("const N = 100_000; {code}"), "timeout_ms": 20_000});
        assert_eq!(node.exec_ok(body).await["result"], 100_000, "{code}");
    }
}
