//! Limits, quotas and the network between commands.

use rustix::process::Signal;
use serde_json::json;

use super::{ShellNode, Sleeper, keep, loss};
use crate::bash::failures::has_printed;
use crate::bash::{bash, start_in};
use crate::support::web_server::WebServer;
use crate::support::{can_run_commands, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn limits_apply_between_commands() {
    if !can_run_commands() {
        return;
    }
    let config =
        "workspace-mb = 4\n[commands]\nmemory-mb = 64\nprocesses = 16\ntmp-mb = 2\ndisk-mb = 16";
    let shell = ShellNode::start(config).await;
    let sleeper = Sleeper::new();
    let trigger = async |excess: &str| {
        shell
            .keep(
                "s",
                &format!(
                    "rm -f go; {}; (until [ -e go ]; do sleep 0.02; done; {excess}) &",
                    sleeper.script()
                ),
            )
            .await;
        shell.js("s", "fs.writeFileSync('go', '')").await;
    };
    for (excess, key) in [
        (
            "python3 -c 'a = b\"x\" * (200 << 20); import time; time.sleep(600)'",
            "`memory-mb`",
        ),
        ("for _ in {1..30}; do sleep 600 & done", "`processes`"),
        ("yes >/dev/shm/a", "`tmp-mb`"),
        ("yes >a", "`disk-mb`"),
    ] {
        trigger(excess).await;
        sleeper.ended().await;
        shell.assert_lost("s", key).await;
    }

    // Only a run can find that the files do not fit into the workspace. It continues with those of the last commit.
    trigger("head -c 6M /dev/urandom >/workspace/large").await;
    wait_until("the warning", async || {
        let reply = shell.exec(json!({"session": "s", "code": "1"})).await;
        assert_eq!(reply["result"], 1, "{reply}");
        loss(&reply).is_some()
    })
    .await;
    sleeper.ended().await;
    shell.assert_lost("s", "--workspace-mb").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_proxy_serves_them_and_an_open_tunnel_makes_a_task_unsafe_to_repeat() {
    if !can_run_commands() {
        return;
    }
    let web = WebServer::start().await;
    let shell = ShellNode::start(&format!("[commands]\nallow-net = ['{}']", web.host())).await;
    let request = format!(
        "exec 3<>/dev/tcp/127.0.0.1/${{HTTP_PROXY##*:}}; printf 'CONNECT {0} HTTP/1.1\\r\\n\\r\\n' >&3; read -r <&3; read -r <&3; read -r <&3
        printf 'GET /between HTTP/1.1\\r\\nHost: {0}\\r\\n\\r\\n' >&3",
        web.host()
    );
    shell
        .keep(
            "unsafe",
            &format!("(until [ -e go ]; do sleep 0.02; done; {request}; sleep 600) &"),
        )
        .await;
    shell.js("unsafe", "fs.writeFileSync('go', '')").await;
    wait_until("the request", async || web.requests().len() == 1).await;
    shell.exec(keep("safe", "sleep 600 &")).await;

    let mut paths = Vec::new();
    for session in ["safe", "unsafe"] {
        let task = shell
            .post(
                "/api/tasks",
                bash(session, &format!("echo {session}; sleep 600")),
            )
            .await;
        paths.push(format!(
            "/api/tasks/{}",
            task["task_id"].as_str().expect("an id")
        ));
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
    let task = shell.get(&format!("{}?wait=60", paths[1])).await;
    assert_eq!(
        (&task["status"], &task["attempts"]),
        (&json!("dead"), &json!(1)),
        "{task}"
    );
}
