//! Tests of `keep_processes`: commands that share a sandbox, its `files`, its `lifetime`, its `remains`, its `limits`,
//! and `faults`.

mod faults;
mod files;
mod lifetime;
mod limits;
mod remains;

use serde_json::{Value, json};

use super::{ShellNode, bash_with};
use crate::support::{can_run_commands, program, run, wait_until};

const SERVER: &str = "python3 -u -m http.server 8000 &";
/// Defines `get PATH`, which waits for [`SERVER`] and prints its response.
const GET: &str = "get() { until python3 -c 'import sys, urllib.request as r; \
    print(r.urlopen(\"http://localhost:8000/\" + sys.argv[1]).read().decode(), end=\"\")' $1 2>/dev/null; do sleep 0.05; done; }";
const LOST: &str = "were ended, because";

fn keep(session: &str, script: &str) -> Value {
    bash_with(session, script, json!({"keep_processes": true}))
}

impl ShellNode {
    /// Runs a script that must succeed and leave processes behind.
    async fn keep(&self, session: &str, script: &str) -> Value {
        let reply = self.exec(keep(session, script)).await;
        assert_eq!(reply["exit_code"], 0, "{script}: {reply}");
        assert!(reply["processes"].is_array(), "{script}: {reply}");
        reply
    }

    /// Asserts that the next command reports the loss of `sleep` with this cause, and that the one after it does not.
    async fn assert_lost(&self, session: &str, cause: &str) {
        let reply = self.bash(session, "true").await;
        let warning = loss(&reply).unwrap_or_else(|| panic!("no loss is reported: {reply}"));
        assert!(
            warning.contains("sleep") && warning.contains(cause),
            "{warning}"
        );
        assert!(reply["processes"].is_null(), "{reply}");
        assert_eq!(loss(&self.bash(session, "true").await), None);
    }
}

fn loss(reply: &Value) -> Option<String> {
    let warnings = reply["warnings"].as_array()?.iter();
    let mut texts = warnings.filter_map(Value::as_str);
    texts.find(|text| text.contains(LOST)).map(str::to_owned)
}

/// A `sleep` that can be recognised among the host's processes.
struct Sleeper(String);

impl Sleeper {
    fn new() -> Self {
        let random = getrandom::u32().expect("random bytes");
        Self(format!("9999.{random}"))
    }

    /// Starts it, and waits until it has its name.
    fn script(&self) -> String {
        format!(
            "sleep {} & until [ \"$(cat /proc/$!/comm)\" = sleep ]; do :; done",
            self.0
        )
    }

    fn count(&self) -> usize {
        let entries = std::fs::read_dir("/proc").expect("list /proc").flatten();
        let expected = format!("sleep\0{}\0", self.0);
        let commands = entries.filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok());
        commands
            .filter(|command| command == expected.as_bytes())
            .count()
    }

    async fn ended(&self) {
        wait_until("the end of the process", async || self.count() == 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_answers_later_commands_until_it_is_killed() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let first = shell
        .keep(
            "s",
            &format!("echo one >a; echo t >/tmp/t; export V=1; {SERVER}"),
        )
        .await;
    assert!(first["warnings"].is_null(), "{first}");

    let second = shell
        .bash("s", &format!("{GET}; get a; cat /tmp/t; echo $V; exit 3"))
        .await;
    assert_eq!(
        (&second["output"], &second["exit_code"]),
        (&json!("one\nt\n1\n"), &json!(3)),
        "{second}"
    );
    let pid = &first["processes"][0]["pid"];
    assert_eq!(
        second["processes"],
        json!([{"pid": pid, "name": "python3", "ports": [8000]}])
    );

    // The server writes a line for each request to a pipe of the first command, and would fail if that were closed.
    let log = "until [ $(grep -c 'GET /a' /var/log/background.log) = 3 ]; do sleep 0.05; done";
    assert_eq!(
        shell
            .output("s", &format!("{GET}; get a; get a; {log}"))
            .await,
        "one\none\n"
    );

    let options = json!({"stdin": "in", "separate_output": true, "env": {"A-B": "c"}});
    let exact = shell
        .exec(bash_with(
            "s",
            "cat /dev/stdin; printenv A-B >/dev/stderr",
            options,
        ))
        .await;
    assert_eq!(
        (&exact["stdout"], &exact["stderr"]),
        (&json!("in"), &json!("c\n")),
        "{exact}"
    );

    let last = shell
        .bash(
            "s",
            &format!("kill {pid}; while kill -0 {pid} 2>/dev/null; do :; done"),
        )
        .await;
    assert!(
        last["processes"].is_null() && last["warnings"].is_null(),
        "{last}"
    );
    assert_eq!(shell.output("s", "ls /tmp; cat a").await, "t\none\n");
    shell.replay("s", "copy").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_has_the_last_mebibyte() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    shell
        .keep(
            "s",
            "(until [ -e go ]; do sleep 0.05; done; seq 600000; sleep 600) &",
        )
        .await;
    let script = "touch go; until [ \"$(tail -n 1 /var/log/background.log)\" = 600000 ]; do sleep 0.05; done
        seq 600000 | tail -c 1048576 | cmp - /var/log/background.log && ! touch /var/log/a 2>/dev/null && ls";
    assert_eq!(shell.output("s", script).await, "go\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn joined_commands_are_confined_like_others_and_cannot_harm_the_first_process() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let confinement = "grep -E '^(Uid|Cap|NoNewPrivs|Seccomp|SigIgn|SigBlk)' /proc/self/status; ulimit -a; nice; \
        env | sort; ls /proc/self/fd; unshare -U true; touch /usr/a; cat /proc/self/oom_score_adj";
    let alone = shell.output("alone", confinement).await;
    let sleeper = Sleeper::new();
    shell.keep("s", &sleeper.script()).await;
    assert_eq!(shell.output("s", confinement).await, alone);

    let probe = "for signal in KILL STOP TERM; do kill -$signal 1; done; ! cat /proc/1/exe /proc/1/fd/0 2>/dev/null";
    assert_eq!(shell.output("s", probe).await, "");
    shell.bash("s", "trap 'kill 0' EXIT; sleep 600 &").await;
    assert_eq!(sleeper.count(), 1);
    let reply = shell.bash("s", "kill -9 -1; echo survived >a").await;
    assert_eq!(reply["exit_code"], 0, "{reply}");
    sleeper.ended().await;
    assert_eq!(shell.output("s", "cat a").await, "survived\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_option_is_validated_and_advised() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let heap = shell.bash("s", "true").await["heap"].clone();
    for request in [
        json!({"language": "bash", "code": "true", "keep_processes": true}),
        json!({"language": "bash", "code": "true", "keep_processes": true, "heap": heap}),
        json!({"code": "1", "keep_processes": true, "session": "s"}),
    ] {
        let (status, problem) = shell.node.exec(request.clone()).await;
        assert_eq!(
            (status.as_u16(), &problem["field"]),
            (400, &json!("keep_processes")),
            "{problem}"
        );
        let response = reqwest::Client::new()
            .post(shell.node.url("/api/tasks"))
            .json(&request)
            .send();
        assert_eq!(
            response.await.expect("a response").status(),
            400,
            "{request}"
        );
    }
    let nothing_left = shell.exec(keep("s", "echo a >a")).await;
    assert!(
        nothing_left["processes"].is_null() && nothing_left["warnings"].is_null(),
        "{nothing_left}"
    );
    assert_eq!(shell.js("s", "fs.readFileSync('a', 'utf8')").await, "a\n");

    let ended = shell.bash("s", "sleep 600 &").await;
    assert!(
        ended["warnings"].to_string().contains("`keep_processes`"),
        "{ended}"
    );
    wait_until("the hint of a timeout", async || {
        let request = bash_with(
            "s",
            "python3 -m http.server 8000",
            json!({"timeout_ms": 1000}),
        );
        shell.exec(request).await["error"]["hint"]
            .to_string()
            .contains("`keep_processes`")
    })
    .await;

    let mut command = program();
    command.env("MCP_V8_URL", shell.node.url(""));
    command.args([
        "exec",
        "--session",
        "cli",
        "--language",
        "bash",
        "--keep-processes",
        "sleep 600 &",
    ]);
    assert_eq!(run(&mut command).await.code, Some(0));
    assert!(shell.bash("cli", "true").await["processes"].is_array());

    let off = ShellNode::start("[commands]\nbackground-sessions = 0").await;
    let (_, problem) = off.node.exec(keep("s", "true")).await;
    assert!(
        problem["detail"]
            .to_string()
            .contains("`background-sessions`"),
        "{problem}"
    );
    let ended = off.bash("s", "sleep 600 &").await;
    assert!(
        !ended["warnings"].to_string().contains("keep_processes"),
        "{ended}"
    );
}
