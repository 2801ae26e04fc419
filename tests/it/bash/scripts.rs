//! `bash` runs through each interface, their state, and their replay.

use serde_json::{Value, json};

use super::{ShellNode, bash};
use crate::sessions::mcp::call;
use crate::support::{Node, program, run, wait_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scripts_keep_their_state_through_every_interface() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let script = "mkdir src; cd src; export A=$'it\\'s\\né' B=1; C=2; unset TERM; echo out; echo err >&2; echo 1 >f; exit 3";
    let failed = shell.bash("s", script).await;
    assert_eq!(
        [
            &failed["status"],
            &failed["exit_code"],
            &failed["output"],
            &failed["error"]["code"]
        ],
        [
            &json!("failed"),
            &json!(3),
            &json!("out\nerr\n"),
            &json!("command_failed")
        ],
        "{failed}"
    );
    let show = "echo \"$PWD $A ${B-none} ${C-none} $(printenv TERM) $(cat /workspace/src/f)\"";
    let first_state = "/workspace/src it's\né 1 none  1\n";
    assert_eq!(shell.output("s", show).await, first_state);
    shell
        .output(
            "s",
            "set -eu; trap true EXIT; cd /; unset B; echo 2 >/workspace/src/f; sleep 600 &",
        )
        .await;
    assert_eq!(shell.output("s", show).await, "/ it's\né none none  2\n");
    shell
        .post("/api/sessions/s/reset", json!({"heap": failed["heap"]}))
        .await;
    assert_eq!(shell.output("s", show).await, first_state);

    let result = call(
        &shell.node,
        "bash",
        json!({"command": "pwd; exit 4"}),
        Some("s"),
    )
    .await;
    assert_eq!(
        (
            &result["isError"],
            &result["structuredContent"]["exit_code"]
        ),
        (&json!(true), &json!(4))
    );
    assert_eq!(
        result["content"][0]["text"],
        "Exit code: 4\n\nConsole:\n/workspace/src"
    );

    let task = shell.post("/api/tasks", bash("s", "cat f")).await;
    let task = shell
        .get(&format!(
            "/api/tasks/{}?wait=60",
            task["task_id"].as_str().expect("an id")
        ))
        .await;
    assert_eq!(
        (&task["report"]["exit_code"], &task["report"]["output"]),
        (&json!(0), &json!("1\n")),
        "{task}"
    );

    let url = shell.node.url("");
    for server in [&["--url", &url][..], &[]] {
        let mut command = program();
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        let ended = run(command
            .args(["exec", "--language", "bash", "ls; pwd; exit 7"])
            .args(server))
        .await;
        assert_eq!(
            (ended.code, &ended.out[..], &ended.err[..]),
            (Some(7), "/workspace\n", "")
        );
    }

    let with_files = json!({"language": "bash", "code": "tr a-z A-Z <in >out", "files": {"in": "a"}, "return_files": ["out"]});
    assert_eq!(shell.exec(with_files).await["files"], json!({"out": "A"}));

    // Output arrives while the command runs, and cancelling it changes nothing.
    let request = reqwest::Client::new().post(shell.node.url("/api/exec"));
    let request = request
        .header("prefer", "respond-async")
        .json(&bash("s", "rm f; echo started; sleep 600"));
    let started: Value = request
        .send()
        .await
        .expect("a response")
        .json()
        .await
        .expect("JSON");
    let path = format!(
        "/api/executions/{}",
        started["execution_id"].as_str().expect("an id")
    );
    wait_until("the output", async || {
        shell.get(&path).await["output"] == "started\n"
    })
    .await;
    shell.post(&format!("{path}/cancel"), json!({})).await;
    assert_eq!(shell.output("s", show).await, first_state);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migration_replays_commands_from_the_journal() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let random = "head -c 100000 /dev/urandom >noise; export N=$RANDOM$RANDOM; echo $N; exit 1";
    shell.bash("old", random).await;
    let dialogue =
        "var child = cp.spawn('bash', ['-c', 'read -r name; echo $name $RANDOM; exec sleep 600']);
        await new Promise(done => setTimeout(done, 5));
        child.stdin.write('a\\n');
        var answer = String(await new Promise(done => child.stdout.once('data', done)));
        child.kill();
        [answer, await new Promise(done => child.once('exit', (_, signal) => done(signal))),
         cp.execSync('echo $RANDOM | tee number', {encoding: 'utf8'})]";
    shell.js("old", dialogue).await;
    let show = "echo $N; cksum noise number";
    let before = shell.output("old", show).await;
    // The command compares the output and result of every run with the original's.
    let url = shell.node.url("");
    let migrated =
        run(program().args(["session", "migrate", "old", "--json", "--url", &url])).await;
    assert_eq!(migrated.code, Some(0), "{migrated:?}");

    let log = shell.get("/api/sessions/old/log").await;
    for commit in log["commits"].as_array().expect("commits").iter().rev() {
        let replay = json!({"session": "new", "code": commit["code"], "language": commit["language"], "replies_of": commit["heap"]});
        let reply = shell.exec(replay).await;
        let outcome = |run: &Value| {
            [
                run["output"].clone(),
                run["result"].clone(),
                run["exit_code"].clone(),
            ]
        };
        assert_eq!(outcome(&reply), outcome(commit), "{reply}");
    }
    assert_eq!(shell.output("new", show).await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_are_off_by_default_and_limited_to_roles() {
    if !crate::support::can_run_commands() {
        return;
    }
    let node = Node::start(&[]).await;
    let (status, problem) = node.exec(bash("s", "true")).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (409, &json!("commands_off"))
    );
    assert_eq!(
        call(&node, "bash", json!({"command": "true"}), None).await,
        Value::Null
    );

    // Without authentication, every caller is an admin.
    let shell = ShellNode::start("[commands]\nroles = ['user']").await;
    let (status, problem) = shell.node.exec(bash("s", "true")).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (403, &json!("forbidden"))
    );
    assert_eq!(
        shell.js("s", "cp.spawnSync('true').error.code").await,
        "forbidden"
    );
}
