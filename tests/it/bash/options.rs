//! The options of `bash` runs: `stdin`, `env`, `cwd` and `separate_output`.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use super::{ShellNode, bash_with};
use crate::sessions::Random;
use crate::sessions::mcp::call;
use crate::support::{program, run, wait_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_apply_to_one_run_through_every_interface() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    shell
        .output("s", "mkdir a 'b é'; cd a; export A=saved")
        .await;
    let options =
        json!({"stdin": "in", "cwd": "b é", "env": {"A": "it's\né", "B": "", "a.b": "c"}});
    let reply = shell
        .exec(bash_with(
            "s",
            "pwd; printenv A B a.b; cat >&2; export C=1; cd /",
            options,
        ))
        .await;
    assert_eq!(
        reply["output"], "/workspace/b é\nit's\né\n\nc\nin\n",
        "{reply}"
    );
    assert!(reply.get("stdout").is_none(), "{reply}");
    let reply = shell
        .exec(bash_with(
            "s",
            "export C=2",
            json!({"cwd": "/missing", "separate_output": true}),
        ))
        .await;
    assert_eq!(reply["exit_code"], 1, "{reply}");
    assert!(reply["stderr"].to_string().contains("/missing"), "{reply}");
    shell.replay("s", "copy").await;
    for session in ["s", "copy"] {
        assert_eq!(
            shell.output(session, "echo $PWD $A ${B-unset} $C").await,
            "/workspace/a saved unset 1\n"
        );
    }

    let script = "tee out.txt; printf $A$PWD >&2";
    let options = json!({"stdin": "in", "env": {"A": "x"}, "cwd": ".", "separate_output": true});
    let task = shell
        .post("/api/tasks", bash_with("s", script, options.clone()))
        .await;
    let id = task["task_id"].as_str().expect("an id");
    let task = shell.get(&format!("/api/tasks/{id}?wait=60")).await;
    let mut arguments = options.clone();
    arguments["command"] = json!(script);
    arguments["return_files"] = json!(["out.txt"]);
    let result = call(&shell.node, "bash", arguments, None).await;
    assert_eq!(
        result["structuredContent"]["files"],
        json!({"out.txt": "in"}),
        "{result}"
    );
    let text = result["content"][0]["text"].as_str().expect("text");
    assert!(
        text.contains("Stdout:\nin\n\nStderr:\nx/workspace"),
        "{text}"
    );
    for reply in [&task["report"], &result["structuredContent"]] {
        assert_eq!(
            [&reply["stdout"], &reply["stderr"]],
            ["in", "x/workspace"],
            "{reply}"
        );
    }
    let input = shell.directory.path().join("input");
    std::fs::write(&input, "in").expect("write the input");
    let printed = run(program()
        .args([
            "exec",
            script,
            "--language",
            "bash",
            "--separate-output",
            "--env",
            "A=x",
            "--cwd",
            ".",
        ])
        .args(["--session", "s", "--url", &shell.node.url(""), "--stdin"])
        .arg(input))
    .await;
    assert_eq!([printed.out, printed.err], ["in", "x/workspace"]);

    let mut keyed = bash_with("s", "cat", options);
    keyed["idempotency_key"] = json!("k");
    shell.exec(keyed.clone()).await;
    assert_eq!(shell.exec(keyed.clone()).await["stdout"], "in");
    keyed["stdin"] = json!("other");
    assert_eq!(
        shell.node.exec(keyed).await.1["code"],
        "idempotency_conflict"
    );
    for (request, field) in [
        (json!({"code": "1", "stdin": ""}), "stdin"),
        (bash_with("s", "true", json!({"env": {"A=B": ""}})), "env"),
        (bash_with("s", "true", json!({"env": {"A": "\0"}})), "env"),
        (
            bash_with("s", "true", json!({"env": {"A": "x".repeat(200_000)}})),
            "env",
        ),
        (bash_with("s", "true", json!({"cwd": ""})), "cwd"),
        (bash_with("s", "true", json!({"input": {"a": 1}})), "input"),
    ] {
        let (_, problem) = shell.node.exec(request).await;
        assert_eq!(
            [&problem["code"], &problem["field"]],
            ["invalid_request", field],
            "{problem}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn separate_streams_are_exact() {
    if !crate::support::can_run_commands() {
        return;
    }
    let seed = std::env::var("SEED").map_or(1, |text| text.parse().expect("a number"));
    println!("seed {seed}");
    let mut random = Random(seed);
    let shell = ShellNode::start("").await;
    let bytes: Vec<_> = (0..300_000).map(|_| random.below(256) as u8).collect();
    let stdin = json!({"base64": BASE64_STANDARD.encode(bytes)});
    let options = json!({"stdin": stdin, "separate_output": true});
    let reply = shell
        .exec(bash_with("s", "tee /dev/stderr", options.clone()))
        .await;
    assert!(reply["stdout"] == stdin && reply["stderr"] == stdin);
    assert!(reply.get("streams_truncated").is_none());
    let unread = shell.exec(bash_with("s", "true", options)).await;
    assert_eq!([&unread["stdout"], &unread["status"]], ["", "completed"]);

    let options = json!({"stdin": "€".repeat(400), "separate_output": true, "output_bytes": 1024});
    let reply = shell.exec(bash_with("s", "cat", options)).await;
    assert_eq!(reply["stdout"], "€".repeat(341), "{reply}");
    assert_eq!(reply["streams_truncated"], true, "{reply}");

    let request = bash_with(
        "s",
        "cat >&2; sleep 600",
        json!({"stdin": "line\npart", "separate_output": true}),
    );
    let post = reqwest::Client::new()
        .post(shell.node.url("/api/exec"))
        .header("prefer", "respond-async");
    let started: Value = post
        .json(&request)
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
        shell.get(&path).await["output"] != ""
    })
    .await;
    shell.post(&format!("{path}/cancel"), json!({})).await;
    let reply = shell.get(&format!("{path}?wait=60")).await;
    assert_eq!(reply["status"], "cancelled", "{reply}");
    assert_eq!(reply["stderr"], "line\npart", "{reply}");
}
