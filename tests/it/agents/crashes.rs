//! An agent on three nodes that are killed during a model stream, during a command, and while it is idle.

use serde_json::{Value, json};

use super::conversation::{follow, read_until};
use super::{Api, FIX, call, fix, requests, text, write_shop};
use crate::cluster::fleet::Fleet;
use crate::support::stand_in::StandIn;
use crate::support::wait_until;

/// Kills the node with this name. Returns its index and the API of another node, once that has a leader.
async fn kill(fleet: &mut Fleet, name: &Value) -> (usize, Api) {
    let victim = fleet.members.iter().position(|it| it.name == text(name));
    let victim = victim.expect("the node is a member");
    fleet.kill(victim);
    let api = Api(fleet.members[(victim + 1) % 3].url(""));
    let answers = async || api.text("GET /api/agents", Value::Null).await.0 == 200;
    wait_until("a leader", answers).await;
    (victim, api)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_survives_the_loss_of_its_nodes() {
    if !crate::support::can_run_commands() {
        return;
    }
    let projects = tempfile::tempdir().unwrap();
    write_shop(projects.path());
    let mut held = fix();
    held["faults"] = json!(["hold"]);
    let steps = [
        call("read", json!({"file_path": "total.sh"})),
        held,
        call(
            "bash",
            json!({"command": "touch scratch; echo begun; sleep 100"}),
        ),
        call("bash", json!({"command": "sh test.sh"})),
        json!({"text": "Fixed."}),
    ];
    let scripts = json!({"failing test": steps, "once more": [steps[3], {"text": "It passes."}]});
    let model = StandIn::start(scripts).await;
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.environment = model.env().into();
    fleet.environment.extend([
        ("PATH", std::env::var("PATH").unwrap()),
        ("PROJECTS_PATH", projects.path().display().to_string()),
        ("MCP_V8_VERIFY_STATES", "false".to_owned()),
        ("MCP_V8_ALLOW_COMMANDS", "true".to_owned()),
    ]);
    fleet.start_all().await;
    let api = Api(fleet.members[0].url(""));
    let request = json!({"prompt": "Make the failing test pass", "project": "shop"});
    let agent = api.start(request).await;

    model.control("/held?wait=1", json!({})).await;
    let running = api.get(&agent).await;
    let workspace = format!("/api/sessions/{}", text(&running["session"]));
    let task = api
        .get(&format!("/api/tasks/{}", text(&running["task_id"])))
        .await;
    let (victim, api) = kill(&mut fleet, &task["node"]).await;
    fleet.start(victim).await;

    let mut node = Value::Null;
    wait_until("the command", async || {
        node = api.get(&workspace).await["owner"].take();
        let line = format!(
            "GET /api/executions?status=running&node={}",
            node.as_str().unwrap_or("none")
        );
        api.text(&line, Value::Null).await.1.contains("sleep 100")
    })
    .await;
    for member in &fleet.members {
        let mut events = follow(&Api(member.url("")), &agent, "0").await;
        read_until(&mut events, r#""offset":0,"text":"begun\n""#).await;
    }
    let (victim, api) = kill(&mut fleet, &node).await;
    assert_eq!(api.stopped(&agent, "idle").await["answer"], "Fixed.");
    let results = api.texts(&agent, "tool_result").await;
    assert_eq!(
        results[2..],
        [
            "interrupted, outcome unknown, workspace unchanged",
            "(no output)"
        ]
    );
    assert_eq!(api.diff(&agent).await, FIX);
    // Only the stream that was cut is requested twice.
    assert_eq!(
        requests(&model, "failing test").await.len(),
        steps.len() + 1
    );
    fleet.start(victim).await;

    let (victim, api) = kill(&mut fleet, &api.get(&workspace).await["owner"]).await;
    api.send(&agent, "Run it once more").await;
    assert_eq!(api.stopped(&agent, "idle").await["answer"], "It passes.");
    assert_eq!(api.diff(&agent).await, FIX);
    assert_eq!(requests(&model, "once more").await.len(), 2);
    fleet.start(victim).await;
    fleet.assert_same_state().await;
}
