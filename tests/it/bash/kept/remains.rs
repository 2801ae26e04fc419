//! What processes have written since the last run is committed when the node ends them.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::files::start_with_turns;
use super::{ShellNode, Sleeper, keep, loss};
use crate::bash::{bash, bash_with, start_in};
use crate::cluster::fleet::Fleet;
use crate::sessions::exec_with_retries;
use crate::support::{can_run_commands, program, run, wait_until};

/// Leaves the rows in the log of an open database, and a line in `/tmp`.
const SERVER: &str = r#"import os, sqlite3, subprocess, sys, time
while not os.path.exists("go"): time.sleep(0.02)
db = sqlite3.connect("a.db", isolation_level=None)
db.executescript("pragma journal_mode = wal; create table if not exists t(n);" + "insert into t values (1);" * 20)
print("line", file=open("/tmp/log", "a"), flush=True)
subprocess.run(["sleep", sys.argv[1]])"#;
const COUNT: &str = r#"cat /tmp/log; python3 -c 'import sqlite3; print(*sqlite3.connect("a.db").execute("select count(*) from t").fetchone())'"#;
const COMMITTED: &str = "Their files were committed";

/// The requests after which the server writes, and then starts `sleeper`.
fn start_server(session: &str, sleeper: &Sleeper) -> [Value; 2] {
    let script = format!("rm -f go; python3 -c '{SERVER}' {} &", sleeper.0);
    let go = json!({"session": session, "code": "require('fs').writeFileSync('go', '')"});
    [keep(session, &script), go]
}

impl Sleeper {
    async fn started(&self) {
        wait_until("the server's writes", async || self.count() == 1).await;
    }
}

impl ShellNode {
    /// Returns once a server has written what no run has seen.
    async fn serve(&self, session: &str) -> Sleeper {
        let sleeper = Sleeper::new();
        for request in start_server(session, &sleeper) {
            let reply = self.exec(request).await;
            assert_eq!(reply["status"], "completed", "{reply}");
        }
        sleeper.started().await;
        sleeper
    }

    /// Waits for the node's own commit, and reads it without a run in the session.
    async fn assert_committed(&self, session: &str, cause: &str) {
        let path = format!("/api/sessions/{session}/files//tmp/log");
        wait_until("the commit of the files", async || {
            self.node.get(&path).await.status().is_success()
        })
        .await;
        assert_rows(&self.bash(session, COUNT).await, 1, cause);
    }
}

fn assert_rows(reply: &Value, servers: usize, cause: &str) {
    let expected = format!("{}{}\n", "line\n".repeat(servers), 20 * servers);
    assert_eq!(reply["output"], expected, "{reply}");
    assert!(
        loss(reply).is_some_and(|text| text.contains(cause) && !text.contains("lost")),
        "{reply}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_eviction_other_access_or_a_timeout_commits_their_files() {
    if !can_run_commands() {
        return;
    }
    let config = "[commands]\nbackground-sessions = 1\nallow-net = ['example.com']";
    let shell = ShellNode::start(config).await;
    shell.serve("evicted").await;
    shell.serve("access").await;
    shell
        .assert_committed("evicted", "`background-sessions`")
        .await;
    shell.replay("evicted", "copy").await;

    let offline = bash_with("access", COUNT, json!({"allow_net": []}));
    assert_rows(&shell.exec(offline).await, 1, "`allow_net`");
    assert_eq!(shell.output("access", COUNT).await, "line\n20\n");

    // The clock of file times must tick between the last write and the command.
    shell.serve("timeout").await;
    shell.output("other", "sleep 0.02").await;
    let hanging = bash_with("timeout", "sleep 600", json!({"timeout_ms": 500}));
    assert_eq!(shell.exec(hanging).await["status"], "timed_out");
    shell.assert_committed("timeout", COMMITTED).await;

    let sleeper = shell.serve("migrated").await;
    let url = shell.node.url("");
    let migrate = ["session", "migrate", "migrated", "--force", "--url", &url];
    let migrated = run(program().args(migrate)).await;
    assert_eq!(migrated.code, Some(0), "{migrated:?}");
    sleeper.ended().await;
    assert_eq!(shell.output("migrated", COUNT).await, "line\n20\n");

    // A reset is meant to discard them.
    let sleeper = shell.serve("reset").await;
    shell
        .post("/api/sessions/reset/reset", json!({"commit": 2}))
        .await;
    sleeper.ended().await;
    assert_eq!(shell.output("reset", "ls /tmp").await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_command_leaves_their_files_in_a_fork() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("[commands]\nmemory-mb = 128").await;
    let greedy = "python3 -c 'a = b\"x\" * (300 << 20); import time; time.sleep(600)'";
    for session in ["cancelled", "memory"] {
        shell.serve(session).await;
        let mut replies = Vec::new();
        if session == "memory" {
            let script = format!("echo partial >own; {greedy}");
            replies.push(shell.bash(session, &script).await);
        } else {
            let sleeper = Sleeper::new();
            let script = format!("echo partial >own; sleep {}", sleeper.0);
            let task = shell.post("/api/tasks", bash(session, &script)).await;
            let task = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
            sleeper.started().await;
            shell.post(&format!("{task}/cancel"), json!({})).await;
            wait_until("the cancellation", async || {
                shell.get(&task).await["status"] == "cancelled"
            })
            .await;
        }
        let reply = shell.bash(session, "ls /tmp .").await;
        assert_eq!(reply["output"], ".:\ngo\n\n/tmp:\n", "{reply}");
        replies.push(reply);
        let warning = replies.iter().find_map(loss).unwrap_or_default();
        assert!(warning.contains("-files-"), "{replies:?}");
        let mut fork = None;
        wait_until("the fork", async || {
            let sessions = shell.get("/api/sessions").await;
            let names = sessions["sessions"].as_array().expect("a list").iter();
            let mut names = names.filter_map(|found| found["name"].as_str());
            let prefix = format!("{session}-files-");
            fork = names
                .find(|name| name.starts_with(&prefix))
                .map(str::to_owned);
            fork.is_some()
        })
        .await;
        let script = format!("cat own; {COUNT}");
        let output = shell.output(&fork.expect("a fork"), &script).await;
        assert_eq!(output, "partial\nline\n20\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_idle_limit_commits_their_files_and_nothing_else() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("[commands]\nbackground-secs = 4").await;
    shell.serve("s").await;
    let silent = Sleeper::new();
    let started = shell.keep("silent", &silent.script()).await;
    shell.assert_committed("s", "`background-secs`").await;
    silent.ended().await;
    wait_until("the end of its checkout", async || {
        shell.checkout_count() == 1
    })
    .await;
    let session = shell.get("/api/sessions/silent").await;
    assert_eq!(session["heap"], started["heap"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_commits_their_files_even_while_a_task_waits() {
    if !can_run_commands() {
        return;
    }
    let (shell, turns) = start_with_turns().await;
    shell.serve("s").await;
    // The server writes only after the task's last look at the files.
    let sleeper = Sleeper::new();
    let script = format!(
        "(until [ -e /mnt/turns/go ]; do sleep 0.02; done; echo row >late; exec sleep {}) &",
        sleeper.0
    );
    shell.keep("waiting", &script).await;
    let waiting = json!({"session": "waiting", "code": "await signal('never')"});
    let task = shell.post("/api/tasks", waiting).await;
    let task = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
    wait_until("the task to wait", async || {
        shell.get(&task).await["waiting"].is_object()
    })
    .await;
    std::fs::write(turns.path().join("go"), "").expect("write the file");
    sleeper.started().await;

    let ShellNode { node, directory } = shell;
    node.signal(Signal::TERM);
    assert_eq!(node.wait_for_exit().await.0, Some(0));
    let node = start_in(directory.path()).await;
    let shell = ShellNode { node, directory };
    // Any language reports the end.
    let read = json!({"session": "s", "code": "require('fs').readFileSync('/tmp/log', 'utf8')"});
    let reply = shell.exec(read).await;
    assert_eq!(reply["result"], "line\n");
    assert!(loss(&reply).is_some(), "{reply}");
    assert_rows(&shell.bash("s", COUNT).await, 1, "stopped");

    let sessions = shell.get("/api/sessions").await;
    let mut names = sessions["sessions"].as_array().expect("a list").iter();
    let fork = names.find_map(|session| {
        let name = session["name"].as_str()?;
        name.starts_with("waiting-files-").then_some(name)
    });
    let fork = fork.unwrap_or_else(|| panic!("no fork: {sessions}"));
    assert_eq!(shell.output(fork, "cat late").await, "row\n");
    assert_eq!(shell.get(&task).await["status"], "running");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_commits_their_files_before_another_node_takes_the_session() {
    if !can_run_commands() {
        return;
    }
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        member.flags.push("--allow-commands".to_owned());
        member
            .environment
            .push(("PATH", std::env::var("PATH").unwrap_or_default()));
    }
    fleet.start_all().await;
    for (round, flags) in [&["--no-wait"][..], &[]].into_iter().enumerate() {
        let sleeper = Sleeper::new();
        for request in start_server("s", &sleeper) {
            exec_with_retries(&fleet, 0, &request).await;
        }
        sleeper.started().await;
        let mut owner = None;
        wait_until("the session's node", async || {
            let (_, session) = fleet.get(0, "/api/sessions/s").await;
            let mut members = fleet.members.iter();
            owner = members.position(|member| session["node"] == member.name.as_str());
            owner.is_some()
        })
        .await;
        let owner = owner.expect("an owner");
        let name = fleet.members[owner].name.clone();
        fleet.admin_ok(&[&["drain", &name], flags].concat()).await;
        if flags.is_empty() {
            fleet.kill(owner);
        } else {
            // Until then, the node would let the next command join the server.
            wait_until("the drain", async || !fleet.is_ready(owner).await).await;
        }
        let reply = exec_with_retries(&fleet, (owner + 1) % 3, &bash("s", COUNT)).await;
        assert_rows(&reply, round + 1, "drained");
        if !flags.is_empty() {
            fleet.admin_ok(&["undrain", &name]).await;
            fleet.ready(owner).await;
        }
    }
}
