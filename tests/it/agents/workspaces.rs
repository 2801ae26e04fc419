//! The lock on an agent's workspace, and the workspace's lifetime.

use serde_json::{Value, json};

use super::{Api, MODEL, VERIFY_STATES, call, held, start_node, text};
use crate::cluster::fleet::Fleet;
use crate::support::stand_in::StandIn;
use crate::support::wait_until;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_idempotency_key_passes_for_a_tool_call() {
    let steps = json!([
        call("write", json!({"file_path": "a", "content": "0"})),
        held(call(
            "run_js",
            json!({"code": "globalThis.n = Number(require('fs').readFileSync('a'))"})
        )),
    ]);
    let model = StandIn::start(json!({"count": steps})).await;
    let (_node, api) = start_node(&model, &[VERIFY_STATES]).await;
    let agent = api.start(json!({"prompt": "count"})).await;
    model.control("/held?wait=1", json!({})).await;
    let running = api.get(&agent).await;
    let run = |suffix: &str| {
        let key = format!("{}{suffix}", text(&running["agent_id"]));
        json!({"code": "++n", "session": running["session"], "idempotency_key": key})
    };
    let longest = "k".repeat(255 - 32);
    let suffixes = ["", "-retry-1", ":1:1", ":2:1:output", ".4", &longest];
    for suffix in suffixes {
        assert_eq!(
            api.refusal("POST /api/exec", run(suffix)).await,
            "409 agent_state",
            "{suffix}"
        );
    }
    model.control("/release", json!({})).await;
    api.stopped(&agent, "idle").await;
    for _ in 0..2 {
        for (index, suffix) in suffixes.into_iter().enumerate() {
            assert_eq!(
                api.json("POST /api/exec", run(suffix)).await["result"],
                index + 1,
                "{suffix}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_during_creation_leaves_no_workspace() {
    let projects = tempfile::tempdir().unwrap();
    let project = projects.path().join("large");
    std::fs::create_dir(&project).unwrap();
    for number in 0..3000 {
        std::fs::write(
            project.join(number.to_string()),
            number.to_string().repeat(1000),
        )
        .unwrap();
    }
    let model = StandIn::start(json!({})).await;
    let mut fleet = Fleet::new();
    fleet.environment = model.env().into();
    fleet
        .environment
        .push(("PROJECTS_PATH", projects.path().display().to_string()));
    let node = fleet.add("n1", &[]);
    fleet.start(node).await;
    let api = Api(fleet.members[node].url(""));
    let request = json!({"prompt": "x", "project": "large", "model": MODEL});
    let sessions = async || -> Value { api.get("/api/sessions").await["sessions"].take() };
    tokio::select! {
        reply = api.text("POST /api/agents", request) => panic!("the request ended before the crash: {reply:?}"),
        () = wait_until("the workspace", async || sessions().await != json!([])) => fleet.kill(node),
    }
    fleet.start(node).await;
    assert_eq!(sessions().await, json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_that_waits_in_a_workspace_keeps_its_changes() {
    let steps = json!([call("run_js", json!({"code": "globalThis.ledger = []"}))]);
    let model = StandIn::start(json!({"prepare": steps})).await;
    let (_node, api) = start_node(&model, &[VERIFY_STATES]).await;
    let agent = api.start(json!({"prompt": "prepare"})).await;
    api.stopped(&agent, "idle").await;
    let session = text(&api.get(&agent).await["session"]).to_owned();
    let run = |code: &str| json!({"session": session, "code": code});
    let task = run("await signal('go'); ledger.push(1)");
    let task = api.json("POST /api/tasks", task).await;
    let task = format!("/api/tasks/{}", text(&task["task_id"]));
    wait_until("the task to wait", async || {
        api.get(&task).await["waiting"]["parked"] == true
    })
    .await;
    let message = format!("POST {agent}/messages");
    let reset = format!("POST /api/sessions/{session}/reset");
    for (what, body) in [
        ("POST /api/exec", run("ledger.length")),
        (message.as_str(), json!({"text": "prepare"})),
        (reset.as_str(), json!({"commit": 0})),
    ] {
        let refusal = api.refusal(what, body).await;
        assert_eq!(refusal, "409 session_waiting", "{what}");
    }
    api.json(&format!("POST {task}/signals/go"), json!({}))
        .await;
    let ended = api.get(&format!("{task}?wait=60")).await;
    assert_eq!(ended["status"], "succeeded", "{ended}");
    let ledger = api.json("POST /api/exec", run("ledger")).await;
    assert_eq!(ledger["result"], json!([1]));
    api.json(&message, json!({"text": "prepare"})).await;
}
