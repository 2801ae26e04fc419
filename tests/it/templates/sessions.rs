//! Sessions, tasks and agents that start from a template.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{UNVERIFIED, client_of, put, result, result_from};
use crate::access::person::Person;
use crate::sessions::engines::{admin, other_engine};
use crate::sessions::node_in;
use crate::support::stand_in::StandIn;
use crate::support::{Node, program, wait_until};

/// Six MiB that cannot be compressed.
const SETUP: &str = "const { randomFillSync, hash } = require('node:crypto'), table = randomFillSync(new Uint8Array(6 << 20)); 0";

async fn finished_task(client: &Person, request: Value) -> Value {
    let task = client.succeeds("POST /api/tasks", request).await;
    let id = task["task_id"].as_str().expect("an id");
    client.get(&format!("/api/tasks/{id}?wait=50")).await
}

#[tokio::test]
async fn session_stores_only_its_changes_and_outlives_its_template() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path(), &[UNVERIFIED]).await;
    let client = client_of(&node).await;
    put(&client, "data", SETUP).await;
    let request =
        |code| json!({"code": code, "session": "s", "template": "data", "array_buffer_mb": 4});
    let restore_bytes = async || {
        client.get("/api/sessions/s").await["restore_bytes"]
            .as_u64()
            .unwrap()
    };
    // Four deltas of 1.5 MiB make an image due, which replaces them all.
    let overwrite = "randomFillSync(table, 0, 3 << 19); 0";
    result(&client, request(overwrite)).await;
    let with_one_delta = restore_bytes().await;
    for _ in 1..4 {
        result(&client, request(overwrite)).await;
    }
    wait_until("an image", async || {
        restore_bytes().await < with_one_delta + (1 << 20)
    })
    .await;
    assert!(
        restore_bytes().await > with_one_delta - (1 << 20),
        "the image must be relative to the template"
    );
    let check = "hash('sha1', table) + new Uint8Array(2 << 20).length";
    let expected = result(&client, request(check)).await;

    put(&client, "data", "const table = 'replaced'").await;
    assert_eq!(result(&client, request(check)).await, expected);
    client
        .succeeds("DELETE /api/templates/data", Value::Null)
        .await;
    assert_eq!(admin(directory.path(), &["reclaim"]).await.0, Some(0));
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    let node = node_in(directory.path(), &[]).await;
    assert_eq!(
        result(&client_of(&node).await, request(check)).await,
        expected
    );

    let file = node
        .get("/api/sessions/s/export")
        .await
        .bytes()
        .await
        .unwrap();
    let other = Node::start(&[UNVERIFIED]).await;
    let client = client_of(&other).await;
    let imported = client
        .request("POST /api/sessions/s/import")
        .body(file)
        .send()
        .await;
    assert_eq!(imported.unwrap().status(), 201);
    assert_eq!(result(&client, request(check)).await, expected);
}

#[tokio::test]
async fn template_raises_the_memory_limit_of_sessions_and_tasks_up_to_the_maximum() {
    let node = Node::start(&[UNVERIFIED, "--memory-mb", "16", "--memory-mb-max", "128"]).await;
    let client = client_of(&node).await;
    put(
        &client,
        "data",
        "const bytes = new Uint8Array(48 << 20).fill(1); 0",
    )
    .await;

    let copies_all = "bytes.fill(2); await new Promise(it => setTimeout(it, 200, 1))";
    let mut request = json!({"code": copies_all, "template": "data"});
    let task = finished_task(&client, request.clone()).await;
    assert_eq!(task["status"], "succeeded", "{task}");
    request["session"] = json!("s");
    assert_eq!(result(&client, request).await, 1);

    // 150 MiB would fit in the sum of the requested limit and the template's size.
    let code = "const memory = new WebAssembly.Memory({initial: 2400}); new Uint8Array(memory.buffer).fill(1); for (;;);";
    let request = json!({"code": code, "session": "s", "memory_mb": 128});
    let (_, reply) = node.exec(request).await;
    assert_eq!(reply["error"]["code"], "memory_limit", "{reply}");
}

#[tokio::test]
async fn a_warm_session_notices_that_its_heap_has_become_a_template() {
    let node = Node::start(&[UNVERIFIED]).await;
    let client = client_of(&node).await;
    let setup = json!({"code": "const table = new Uint8Array(8 << 20); 0", "session": "s"});
    result(&client, setup).await;
    let code = "new Uint8Array(1 << 20).length";
    let request = json!({"code": code, "session": "s", "array_buffer_mb": 4});
    let (_, refused) = node.exec(request.clone()).await;
    let code = &refused["error"]["code"];
    assert_eq!(code, "array_buffer_limit", "{refused}");

    let heap = client.get("/api/sessions/s").await["heap"].take();
    client
        .succeeds("PUT /api/templates/data", json!({ "heap": heap }))
        .await;
    for _ in 0..3 {
        assert_eq!(result(&client, request.clone()).await, 1 << 20);
    }
}

#[tokio::test]
async fn tasks_use_a_template_and_it_survives_a_backup_and_an_upgrade() {
    let directory = tempfile::tempdir().unwrap();
    let [old, backup, new] = ["old", "backup", "new"].map(|it| directory.path().join(it));
    let node = node_in(
        &old,
        &[UNVERIFIED, "--task-steps-kept", "1", "--task-park-ms", "10"],
    )
    .await;
    let client = client_of(&node).await;
    let code = "const table = new Uint8Array(8 << 20); let n = input + require('./n.json')";
    let setup = json!({"code": code, "input": 30, "files": {"n.json": "10"}});
    client.succeeds("PUT /api/templates/base", setup).await;
    // The steps include a cut, and they store the engine.
    let code = "for (const _ of [1, 2, 3]) await sleep(100); new Uint8Array(1e6); ++n";
    let task = finished_task(
        &client,
        json!({"code": code, "template": "base", "array_buffer_mb": 4}),
    )
    .await;
    assert_eq!(
        (&task["report"]["result"], &task["heap"]),
        (&json!(41), &Value::Null),
        "{task}"
    );
    let task = finished_task(
        &client,
        json!({"code": "n += 2", "template": "base", "session": "s"}),
    )
    .await;
    let template = client
        .succeeds("PUT /api/templates/data", json!({"heap": task["heap"]}))
        .await;

    let (backup, new_path) = (backup.to_str().unwrap(), new.to_str().unwrap());
    for arguments in [
        &["backup", "save", backup][..],
        &["backup", "restore", backup, new_path],
    ] {
        let (code, _, log) = admin(&old, arguments).await;
        assert_eq!(code, Some(0), "{log}");
    }
    drop(node);
    let engine = other_engine();
    let node = node_in(
        &new,
        &[UNVERIFIED, "--engine-file", engine.to_str().unwrap()],
    )
    .await;
    let client = client_of(&node).await;
    assert_eq!(
        client.get("/api/templates/data").await["engine_current"],
        false
    );
    assert_eq!(result_from(&client, "data", "n").await, 42);
    let (_, _, log) = admin(
        &new,
        &["engines", "retire", template["engine"].as_str().unwrap()],
    )
    .await;
    assert!(log.contains("2 templates in engine"), "{log}");
    let rebuilt = client
        .succeeds("POST /api/templates/data/rebuild", Value::Null)
        .await;
    assert_eq!(rebuilt["engine_current"], true);
    assert_eq!(result_from(&client, "data", "n").await, 42);
}

#[tokio::test]
async fn new_sessions_and_agents_start_from_a_template() {
    let model = StandIn::start(json!({"hello": [{"text": "Done."}]})).await;
    let mut command = program();
    command
        .args(["--http-port", "0", UNVERIFIED])
        .envs(model.env());
    let node = Node::spawn(command, 1).await;
    let client = client_of(&node).await;
    let heap = put(&client, "data", "const n = 1").await["heap"].take();
    let session = client
        .succeeds(
            "POST /api/sessions",
            json!({"name": "s", "template": "data"}),
        )
        .await;
    assert_eq!(session["heap"], heap);
    let agent = json!({"prompt": "hello", "model": "anthropic/scripted", "template": "data"});
    let agent = client.succeeds("POST /api/agents", agent).await;
    let workspace = format!(
        "/api/sessions/agent-{}",
        agent["agent_id"].as_str().unwrap()
    );
    assert_eq!(client.get(&workspace).await["heap"], heap);
}
