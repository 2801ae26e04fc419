//! Tests of the warnings for a command that lacks a mount or the network, and of the flags that they name.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{ShellNode, bash, bash_with};
use crate::support::{can_run_commands, program, run, wait_until};

const MOUNT_FLAG: &str = "`--commands-mounts project`";
const NETWORK_FLAG: &str = "--commands-allow-net";

/// A directory with the file `a.txt`, and the setting that mounts it as `project` and `other`.
fn project() -> (TempDir, String) {
    let directory = tempfile::tempdir().expect("a directory");
    let permissions = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(directory.path(), permissions).expect("set the mode");
    std::fs::write(directory.path().join("a.txt"), "a").expect("write a file");
    let path = directory.path().display().to_string();
    let setting = format!("mount = ['project={path}', 'other={path}']\n");
    (directory, setting)
}

fn warns(reply: &Value, part: &str) -> bool {
    reply["warnings"].to_string().contains(part)
}

fn child_process(call: &str) -> Value {
    json!({"code": format!("try {{ require('child_process').{call} }} catch {{}}")})
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_mount_names_the_flag() {
    if !can_run_commands() {
        return;
    }
    let (_directory, mounts) = project();
    let shell = ShellNode::start(&format!("{mounts}commands-mounts = ['other']")).await;
    for request in [
        bash("s", "cd /mnt/project && ls"),
        bash("s", "cat /mnt/project/a.txt 2>&1 | tail -1"),
        bash("s", "ls /mnt/project 2>/dev/null | wc -l"),
        bash("s", "test -d /mnt/project || echo no"),
        bash("s", "ls /mnt"),
        bash("s", "root=/m; git -C ${root}nt/project status; true"),
        bash("s", "mkdir -p /mnt/project/out"),
        bash("s", "python3 -c 'open(\"/mnt/project/a.txt\")'"),
        bash_with("s", "ls", json!({"cwd": "/mnt/project"})),
        bash_with("s", "ls /mnt/project", json!({"separate_output": true})),
        bash_with(
            "s",
            "ls /mnt/project; sleep 60",
            json!({"timeout_ms": 3000}),
        ),
        child_process("execSync('ls /mnt/project')"),
        child_process("execFileSync('cat', ['/mnt/project/a.txt'], { stdio: 'ignore' })"),
        child_process("execSync('ls', { cwd: '/mnt/project' })"),
    ] {
        let reply = shell.exec(request.clone()).await;
        assert!(warns(&reply, MOUNT_FLAG), "{request}: {reply}");
    }
    for script in [
        "cat /mnt/other/a.txt",
        "cat /mnt/other/missing",
        "ls /mnt/projects",
        "echo /mnt/project",
        "false",
    ] {
        let reply = shell.bash("s", script).await;
        assert!(!warns(&reply, "--commands-"), "{script}: {reply}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_network_names_the_flag() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    for request in [
        bash("s", "curl -s https://a.invalid | tail -1"),
        bash("s", "curl -s http://192.0.2.1"),
        bash("s", "git clone https://a.invalid/r >/dev/null 2>&1; true"),
        bash(
            "s",
            "node -e 'fetch(\"https://a.invalid\").catch(() => {})'",
        ),
        child_process("execSync('curl -s https://a.invalid')"),
    ] {
        let reply = shell.exec(request.clone()).await;
        assert!(warns(&reply, NETWORK_FLAG), "{request}: {reply}");
    }
    // With its retries, npm needs 70 s.
    let install = "echo '{\"dependencies\":{\"ms\":\"2\"}}' >package.json
        npm install --registry https://a.invalid 2>&1 | tail -3";
    let limit = json!({"timeout_ms": 50_000});
    let reply = shell.exec(bash_with("s", install, limit)).await;
    assert_eq!(reply["status"], "completed", "{reply}");
    assert!(warns(&reply, NETWORK_FLAG), "{reply}");

    let retrying = "until curl -s https://a.invalid; do sleep 0.1; done";
    let request = bash_with("s", retrying, json!({"timeout_ms": 1000}));
    // On a busy machine, the first attempt may come too late.
    wait_until("the hint", async || {
        let reply = shell.exec(request.clone()).await;
        warns(&reply, NETWORK_FLAG) && reply["error"]["hint"].to_string().contains(NETWORK_FLAG)
    })
    .await;

    for script in [
        "echo 'Could not resolve host'; false",
        "curl -s localhost:1",
        "echo '{\"scripts\":{\"test\":\"false\"}}' >package.json; npm install && npm test",
        "python3 -m http.server 8123 & curl -s --retry 30 --retry-connrefused --retry-delay 1 localhost:8123; kill $!",
    ] {
        let reply = shell.bash("s", script).await;
        assert!(!warns(&reply, NETWORK_FLAG), "{script}: {reply}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn flag_replaces_the_hosts_of_the_table() {
    if !can_run_commands() {
        return;
    }
    let config = "commands-allow-net = ['a.invalid']\n[commands]\nallow-net = ['b.invalid']";
    let shell = ShellNode::start(config).await;
    let output = shell.output("s", "curl -s http://b.invalid").await;
    assert!(output.contains(NETWORK_FLAG), "{output}");
    let reply = shell.bash("s", "curl --noproxy '*' a.invalid").await;
    assert!(warns(&reply, "only through the proxy"), "{reply}");

    let retrying = "until curl -sf http://b.invalid; do sleep 0.1; done";
    let request = bash_with("s", retrying, json!({"timeout_ms": 1000}));
    wait_until("the denial", async || {
        warns(
            &shell.exec(request.clone()).await,
            "may not reach b.invalid",
        )
    })
    .await;

    let retries = "echo \"[$PIP_RETRIES]\"";
    assert_eq!(shell.output("s", retries).await, "[]\n");
    let narrowed = bash_with("s", retries, json!({"allow_net": []}));
    assert_eq!(shell.exec(narrowed).await["output"], "[0]\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_in_a_kept_sandbox_get_their_own_warnings() {
    if !can_run_commands() {
        return;
    }
    let (_directory, mounts) = project();
    let shell = ShellNode::start(&mounts).await;
    let failing = "curl -s https://a.invalid; ls /mnt/project 2>&1 | tail -1";
    let first = bash_with(
        "s",
        &format!("sleep 600 & {failing}"),
        json!({"keep_processes": true}),
    );
    for request in [first, bash("s", failing)] {
        let reply = shell.exec(request).await;
        assert_eq!(reply["processes"][0]["name"], "sleep", "{reply}");
        assert!(
            warns(&reply, MOUNT_FLAG) && warns(&reply, NETWORK_FLAG),
            "{reply}"
        );
        let reply = shell.bash("s", "echo $PIP_RETRIES; false").await;
        assert_eq!(reply["output"], "0\n", "{reply}");
        assert!(!warns(&reply, "--commands-"), "{reply}");
    }
}

#[tokio::test]
async fn invalid_flags_are_named() {
    for (flag, value) in [("--commands-mounts", "missing"), (NETWORK_FLAG, "a b")] {
        let output = run(program().args(["--http-port", "0", flag, value])).await;
        assert_eq!(output.code, Some(2), "{output:?}");
        assert!(output.err.contains(flag), "{output:?}");
    }
}
