//! The file tools with patched built-ins, in mounts, and after an upgrade. `agent_tools.json` has the ordinary cases.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;

use reqwest::Client;
use serde_json::{Value, json};

use super::{Api, held, start_node, text};
use crate::access::released::binary;
use crate::cluster::fleet::Fleet;
use crate::support::stand_in::StandIn;

/// Replaces `node:fs` and the methods of the common built-ins, and adds properties to every object.
const PATCH_EVERYTHING: &str = r#"{
  const fs = require("fs");
  fs.writeFileSync("a.txt", "one\n");
  const iterators = [[].keys(), new Map().keys(), new Set().keys()].map(Object.getPrototypeOf);
  const classes = [Array, String, RegExp, Map, Set, Buffer, Uint8Array, Object.getPrototypeOf(Uint8Array)];
  const holders = [fs, require("path"), JSON, Math, Object, ...iterators, ...classes, ...classes.map((type) => type.prototype)];
  const targets = holders.flatMap((holder) => Reflect.ownKeys(holder).filter((key) => key !== "length").map((key) => ({ holder, key })));
  for (const key of ["toJSON", "mode", "skip", "refusal"]) targets.push({ holder: Object.prototype, key });
  for (let i = 0; i < targets.length; i++) Reflect.defineProperty(targets[i].holder, targets[i].key, { value() {} });
} 42"#;

/// One turn with the calls of `rows`. Each row is a tool, its arguments and a part of its result.
fn turn(rows: &Value) -> Value {
    let rows = rows.as_array().expect("rows").iter();
    json!({"calls": rows.map(|row| json!({"name": row[0], "input": row[1]})).collect::<Value>()})
}

async fn assert_results(api: &Api, agent: &str, rows: &Value) {
    api.stopped(agent, "idle").await;
    let results = api.texts(agent, "tool_result").await;
    let rows = rows.as_array().expect("rows");
    assert_eq!(results.len(), rows.len());
    for (row, result) in rows.iter().zip(results) {
        assert!(result.contains(text(&row[2])), "{row}: {result}");
    }
}

#[tokio::test]
async fn patched_builtins_affect_neither_tools_nor_file_routes() {
    let rows = json!([
        ["run_js", {"code": PATCH_EVERYTHING}, "42"],
        ["read", {"file_path": "a.txt"}, "1\tone\n"],
        ["edit", {"file_path": "a.txt", "old_string": "one", "new_string": "two"}, "+two"],
        ["edit", {"file_path": "a.txt", "old_string": "two", "new_string": "three"}, "+three"],
        ["write", {"file_path": "/tmp/new/b.txt", "content": "tree"}, "Created"],
        ["grep", {"pattern": "t(?=h?ree)", "path": "/"}, "/tmp/new/b.txt:1:tree\na.txt:1:three"],
        ["glob", {"pattern": "/**/*.txt"}, "/tmp/new/b.txt\na.txt"],
    ]);
    let model = StandIn::start(json!({"patch": [turn(&rows)]})).await;
    let (_node, api) = start_node(&model, &[]).await;
    let agent = api.start(json!({"prompt": "patch"})).await;
    assert_results(&api, &agent, &rows).await;
    let expected = "diff --git a/a.txt b/a.txt\nnew file mode 100644\n--- /dev/null\n+++ b/a.txt\n@@ -0,0 +1 @@\n+three\n";
    assert_eq!(api.diff(&agent).await, expected);

    let files = format!(
        "/api/sessions/{}/files",
        text(&api.get(&agent).await["session"])
    );
    api.json(&format!("PUT {files}/c/d.json"), json!(7)).await;
    assert_eq!(api.get(&format!("{files}/c/d.json")).await, 7);
    api.json(&format!("DELETE {files}/c"), Value::Null).await;
    assert_eq!(
        api.refusal(&format!("GET {files}/c/d.json"), Value::Null)
            .await,
        "404 file_not_found"
    );
}

#[tokio::test]
async fn tools_respect_mounts_and_limits() {
    let host = tempfile::tempdir().unwrap();
    let [data, out] = ["data", "out"].map(|name| host.path().join(name));
    fs::create_dir(&data).unwrap();
    fs::create_dir(&out).unwrap();
    fs::write(data.join("a.txt"), "inside\n").unwrap();
    fs::write(host.path().join("secret"), "outside\n").unwrap();
    std::os::unix::fs::symlink("../secret", out.join("escape")).unwrap();
    fs::write(data.join(OsStr::from_bytes(b"M\xFCller")), "").unwrap();
    let setup = "const fs = require('fs'); fs.symlinkSync('/mnt/data', 'deps'); \
                 fs.writeFileSync('big', 'a'.repeat(900_000)); fs.writeFileSync('small', 'a'.repeat(1000))";
    let rows = json!([
        ["run_js", {"code": setup}, "(no output)"],
        ["read", {"file_path": "deps/a.txt"}, "1\tinside\n"],
        ["grep", {"pattern": "side", "path": "deps"}, "deps/a.txt:1:inside"],
        ["grep", {"pattern": "outside", "path": "/mnt"}, "No matches."],
        ["glob", {"pattern": "/mnt/*/*"}, "/mnt/data/a.txt\n/mnt/out/escape"],
        ["glob", {"pattern": "/mnt/data/M*"}, r#"omit "/mnt/data/M\xFCller""#],
        ["edit", {"file_path": "deps/a.txt", "old_string": "in", "new_string": ""}, "EROFS"],
        ["read", {"file_path": "/mnt/out/escape"}, "EACCES"],
        ["write", {"file_path": "/mnt/out/escape", "content": ""}, "EACCES"],
        ["write", {"file_path": "/mnt/other/a", "content": ""}, "has no mount"],
        ["write", {"file_path": "/mnt/out/new/b.txt", "content": "a long text"}, "Created"],
        ["edit", {"file_path": "/mnt/out/new/b.txt", "old_string": "long ", "new_string": ""}, "+a text"],
        ["edit", {"file_path": "small", "old_string": "a", "new_string": "b".repeat(500), "replace_all": true}, "does not fit"],
        ["grep", {"pattern": "^(a+)+\\1(?=b)", "path": "small"}, "timed out"],
        ["grep", {"pattern": "^(a+)+b", "path": "small"}, "No matches."],
        ["grep", {"pattern": "a$", "path": "big"}, "big:1:…aaa"],
    ]);
    let model = StandIn::start(json!({"explore": [turn(&rows)]})).await;
    let data_flag = format!("--mount=data={}", data.display());
    let out_flag = format!("--mount=out={}:rw", out.display());
    let (_node, api) = start_node(
        &model,
        &[
            &data_flag,
            &out_flag,
            "--workspace-mb=1",
            "--timeout-secs=3",
        ],
    )
    .await;
    let agent = api.start(json!({"prompt": "explore"})).await;
    assert_results(&api, &agent, &rows).await;
    assert_eq!(fs::read(out.join("new/b.txt")).unwrap(), b"a text");
    assert_eq!(fs::read(host.path().join("secret")).unwrap(), b"outside\n");
}

/// 0.3.0 lets the owner commit with a call's key, which leaves the same state as a crash before the call's checkpoint.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn committed_calls_are_not_repeated_and_old_engines_work() {
    let Some(released) = binary(3) else {
        return;
    };
    let append = json!({"file_path": "log", "old_string": "end", "new_string": "+ end"});
    let rows = json!([
        ["edit", append, "stored as the result"],
        ["edit", append, "stored as the input"],
        ["edit", append, "Replaced 1"],
        ["read", {"file_path": "log"}, "1\t+ + + end\n"],
        ["write", {"file_path": "/tmp/node_modules/a", "content": "end"}, "Created"],
        ["grep", {"pattern": "end", "path": "/tmp"}, "No matches."],
        ["glob", {"pattern": "/tmp/node_modules/*"}, "/tmp/node_modules/a"],
        ["glob", {"pattern": ".*"}, "No files match"],
    ]);
    let model = StandIn::start(json!({"append": [held(turn(&rows))]})).await;
    let mut fleet = Fleet::new();
    fleet.environment = model.env().into();
    fleet
        .environment
        .push(("MCP_V8_VERIFY_STATES", "false".to_owned()));
    let node = fleet.add("n1", &[]);
    let current = std::mem::replace(&mut fleet.members[node].program, released);
    fleet.start(node).await;
    let api = Api(fleet.members[node].url(""));
    let agent = api.start(json!({"prompt": "append"})).await;
    model.control("/held?wait=1", json!({})).await;
    let running = api.get(&agent).await;
    let runs = [
        json!({"code": "({text: 'stored as the result', is_error: false})", "input": append}),
        json!({
            "code": "const fs = require('fs'); fs.writeFileSync('log', '+ + end'); fs.writeFileSync = () => {}",
            "input": {"text": "stored as the input", "is_error": false},
        }),
    ];
    for (index, mut run) in runs.into_iter().enumerate() {
        run["session"] = running["session"].clone();
        let key = format!("{}:1:{}", text(&running["agent_id"]), index + 1);
        let request = Client::new()
            .post(format!("{}/api/exec", api.0))
            .header("idempotency-key", key);
        assert_eq!(request.json(&run).send().await.unwrap().status(), 200);
    }
    // A step waits until the node has stored its engine.
    let task = api
        .json("POST /api/tasks", json!({"code": "await sleep('1h')"}))
        .await;
    let task = format!("/api/tasks/{}", text(&task["task_id"]));
    crate::support::wait_until("a step", async || api.get(&task).await["steps"] == 1).await;
    fleet.kill(node);
    fleet.members[node].program = current;
    fleet.start(node).await;
    assert_results(&api, &agent, &rows).await;
}
