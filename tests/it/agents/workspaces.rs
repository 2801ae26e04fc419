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
