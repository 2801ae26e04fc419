//! The sandbox of shell commands as part of a node, and `node:child_process`. The crate `commands` tests the sandbox
//! itself.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Node, PATIENCE, program, run};

async fn eventually(condition: impl Fn() -> bool) {
    let met = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, met)
        .await
        .expect("the condition is met in time");
}

#[tokio::test]
async fn child_process_works_and_commands_end_with_the_node() {
    if !crate::support::can_run_commands() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let (config, shared) = (
        directory.path().join("config.toml"),
        directory.path().join("shared"),
    );
    fs::create_dir(&shared).unwrap();
    fs::set_permissions(&shared, Permissions::from_mode(0o777)).unwrap();
    let text = format!(
        "mount = 'shared={}:rw'\n[commands]\nmounts = ['shared']\ntmp-mb = 1",
        shared.display()
    );
    fs::write(&config, text).unwrap();
    let node = Node::start(&["--allow-commands", "--config", config.to_str().unwrap()]).await;
    let exec = |code: &str| node.exec(json!({"code": code, "timeout_ms": 120_000}));

    let (_, reply) = exec(include_str!("child_process.js")).await;
    assert_eq!(reply["status"], "completed", "{reply:#}");
    let (_, reply) = exec(
        r#"const { exec, spawnSync } = require("node:child_process");
        const script = "touch lost; head -c 2000000 /dev/zero >/dev/shm/file";
        const errors = [spawnSync(script, { shell: true }).error, await new Promise((resolve) => exec(script, resolve))];
        [errors.map((error) => [error.code, error.message.includes("tmp-mb")]), require("node:fs").existsSync("lost")]"#,
    )
    .await;
    let limit = json!(["command_limit", true]);
    assert_eq!(reply["result"], json!([[limit, limit], false]), "{reply:#}");

    // The daemon holds the lock for as long as it lives.
    let script = "cd /mnt/shared; exec 9>lock; flock 9; setsid sleep 600 & touch ready; wait";
    let request = reqwest::Client::new().post(node.url("/api/exec"));
    let request = request
        .json(&json!({"language": "bash", "code": script}))
        .send();
    let request = tokio::spawn(request);
    eventually(|| shared.join("ready").exists()).await;
    let lock = File::open(shared.join("lock")).unwrap();
    assert!(lock.try_lock().is_err());
    node.signal(Signal::KILL);
    eventually(|| lock.try_lock().is_ok()).await;
    assert!(request.await.unwrap().is_err());
}

#[tokio::test]
async fn the_node_refuses_to_start_without_confinement() {
    if !crate::support::can_run_commands() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let config = directory.path().join("config.toml");
    let exposed = format!(
        "[commands]\nread-only-paths = ['{}']",
        directory.path().display()
    );
    for (text, remedy) in [
        (
            "[commands]\nbubblewrap = '/missing'",
            "install the package `bubblewrap`",
        ),
        (exposed.as_str(), "config.toml"),
    ] {
        fs::write(&config, text).unwrap();
        let arguments = [
            "--http-port",
            "0",
            "--stateless",
            "--allow-commands",
            "--config",
        ];
        let output = run(program().args(arguments).arg(&config)).await;
        assert!(
            output.code != Some(0) && output.err.contains(remedy),
            "{output:?}"
        );
    }
}

#[tokio::test]
async fn the_sandbox_command_verifies_commands() {
    if !crate::support::can_run_commands() {
        return;
    }
    let output = run(program().args(["sandbox", "--allow-commands", "--json"])).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    let report: Value = serde_json::from_str(&output.out).unwrap();
    let attempts = report["commands"]["attempts"].as_array().unwrap();
    assert!(
        attempts.len() > 20 && attempts.iter().all(|it| it["stopped"] == true),
        "{report:#}"
    );
}
