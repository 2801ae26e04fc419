//! Commands and the loss of a node.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{ShellNode, bash, bash_with, post, start_in};
use crate::cluster::fleet::Fleet;
use crate::sessions::exec_with_retries;
use crate::support::wait_until;
use crate::support::web_server::WebServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fix_survives_its_node_and_a_fork_predates_it() {
    if !crate::support::can_run_commands() {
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
    post(
        &fleet.members[0].url("/api/sessions"),
        json!({"name": "s", "persist_tmp": true}),
    )
    .await;
    let tests = "(cd py && python3 test_add.py 2>/dev/null); echo $?; (cd js && node test.js 2>/dev/null); echo $?";
    let mut upload = bash("s", tests);
    upload["files"] = json!({
        "py/add.py": "def add(a, b):\n    return a - b\n",
        "py/test_add.py": "from add import add\nassert add(1, 2) == 3\n",
        "js/add.js": "module.exports = (a, b) => a - b;\n",
        "js/test.js": "require('assert').equal(require('./add')(1, 2), 3);\n",
    });
    let broken = exec_with_retries(&fleet, 0, &upload).await;
    assert_eq!(broken["output"], "1\n1\n", "{broken}");
    exec_with_retries(
        &fleet,
        0,
        &bash("s", "sed -i 's/a - b/a + b/' py/add.py js/add.js"),
    )
    .await;

    let (_, session) = fleet.get(0, "/api/sessions/s").await;
    let owner = fleet
        .members
        .iter()
        .position(|it| session["node"] == it.name.as_str());
    let owner = owner.expect("the session has an owner");
    let other = (owner + 1) % 3;
    let request = bash_with(
        "s",
        "tee /tmp/a; exit 7",
        json!({"stdin": "in", "separate_output": true}),
    );
    let forwarded = exec_with_retries(&fleet, other, &request).await;
    assert_eq!(forwarded["stdout"], "in", "{forwarded}");
    assert_eq!(forwarded["exit_code"], 7, "{forwarded}");
    let upload =
        reqwest::Client::new().put(fleet.members[other].url("/api/sessions/s/files//tmp/a/b"));
    let problem: Value = upload
        .send()
        .await
        .expect("a response")
        .json()
        .await
        .expect("JSON");
    assert_eq!(problem["errno"], "ENOTDIR", "{problem}");
    fleet.kill(owner);
    let restored = exec_with_retries(&fleet, other, &bash("s", "cat /tmp/a")).await;
    assert_eq!(restored["output"], "in\n", "{restored}");
    let fixed = exec_with_retries(&fleet, other, &bash("s", tests)).await;
    assert_eq!(fixed["output"], "0\n0\n", "{fixed}");

    let fork = json!({"name": "fork", "from": "s", "heap": broken["heap"]});
    post(&fleet.members[other].url("/api/sessions"), fork).await;
    let forked = exec_with_retries(&fleet, other, &bash("fork", tests)).await;
    assert_eq!(forked["output"], "1\n1\n", "{forked}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_task_is_repeated_unless_its_command_used_the_proxy() {
    if !crate::support::can_run_commands() {
        return;
    }
    let web = WebServer::start().await;
    let shell = ShellNode::start(&format!("[commands]\nallow-net = ['{}']", web.host())).await;
    let through_proxy = format!(
        "exec 3<>/dev/tcp/127.0.0.1/${{HTTP_PROXY##*:}}; printf 'GET {} HTTP/1.1\\r\\nHost: {}\\r\\n\\r\\n' >&3; read -r <&3",
        web.url("/pay"),
        web.host()
    );
    let mut paths = Vec::new();
    for (session, script) in [("safe", "true"), ("unsafe", &through_proxy[..])] {
        let task = shell
            .post(
                "/api/tasks",
                bash(session, &format!("{script}; echo {session}; sleep 600")),
            )
            .await;
        paths.push(format!(
            "/api/tasks/{}",
            task["task_id"].as_str().expect("an id")
        ));
    }
    for session in ["safe", "unsafe"] {
        wait_until("the command to start", async || {
            has_printed(&shell, session).await
        })
        .await;
    }
    let ShellNode { node, directory } = shell;
    node.signal(Signal::KILL);
    node.wait_for_exit().await;

    let node = start_in(directory.path()).await;
    let shell = ShellNode { node, directory };
    wait_until("the second attempt", async || {
        has_printed(&shell, "safe").await
    })
    .await;
    let task: Value = shell.get(&format!("{}?wait=60", paths[1])).await;
    assert_eq!(task["status"], "dead", "{task}");
    assert_eq!(task["attempts"], 1, "{task}");
    assert_eq!(web.requests().len(), 1);

    // A background command outlives the steps of a durable program.
    let code = "const child = require('child_process').spawn('cat');
        await signal('never', {timeout: 1}).catch(() => {});
        child.stdin.end('alive');
        (await child.stdout.toArray()).join('')";
    let task = shell.post("/api/tasks", json!({"code": code})).await;
    let task = shell
        .get(&format!(
            "/api/tasks/{}?wait=60",
            task["task_id"].as_str().expect("an id")
        ))
        .await;
    assert_eq!(task["report"]["result"], "alive", "{task}");
}

/// Whether a running execution has printed exactly this line.
pub(super) async fn has_printed(shell: &ShellNode, line: &str) -> bool {
    let running = shell.get("/api/executions?status=running").await;
    for execution in running["executions"].as_array().into_iter().flatten() {
        let id = execution["execution_id"].as_str().expect("an id");
        let execution = shell.get(&format!("/api/executions/{id}")).await;
        let output = execution["output"].as_str().unwrap_or_default();
        if output.trim_end_matches('\n') == line {
            return true;
        }
    }
    false
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_result_is_recomputed_unless_its_command_used_the_proxy() {
    if !crate::support::can_run_commands() {
        return;
    }
    let web = WebServer::start().await;
    let shell = ShellNode::start(&format!("[commands]\nallow-net = ['{}']", web.host())).await;
    let through_proxy = format!(
        "exec 3<>/dev/tcp/127.0.0.1/${{HTTP_PROXY##*:}}; printf 'GET {} HTTP/1.1\\r\\nHost: {}\\r\\n\\r\\n' >&3; read -r <&3",
        web.url("/pay"),
        web.host()
    );
    let local = json!({"language": "bash", "code": "true", "idempotency_key": "local"});
    let payment = json!({"language": "bash", "code": through_proxy, "idempotency_key": "payment"});
    shell.exec(local.clone()).await;
    shell.exec(payment.clone()).await;
    let ShellNode { node, directory } = shell;
    node.signal(Signal::KILL);
    node.wait_for_exit().await;

    let node = start_in(directory.path()).await;
    assert_eq!(node.exec(local).await.1["exit_code"], 0);
    assert_eq!(node.exec(payment).await.1["code"], "run_interrupted");
    assert_eq!(web.requests().len(), 1);
}
