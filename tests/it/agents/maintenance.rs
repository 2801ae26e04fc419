//! Agents during drains and upgrades, with the binaries of earlier releases.

use serde_json::{Value, json};

use super::{Api, MODEL, call, held, requests, text, write_shop};
use crate::access::released::binary;
use crate::cluster::fleet::Fleet;
use crate::support::stand_in::StandIn;
use crate::support::{can_run_commands, wait_until};

fn configure(fleet: &mut Fleet, model: &StandIn) {
    fleet.environment = model.env().into();
    fleet.environment.extend([
        ("PATH", std::env::var("PATH").expect("PATH is set")),
        ("MCP_V8_VERIFY_STATES", "false".to_owned()),
        ("MCP_V8_ALLOW_COMMANDS", "true".to_owned()),
    ]);
}

fn bash(command: &str) -> Value {
    call("bash", json!({"command": command}))
}

/// Drains a node, and waits only until it refuses work.
async fn begin_drain(fleet: &Fleet, node: usize) {
    let member = &fleet.members[node];
    fleet.admin_ok(&["drain", "--no-wait", &member.name]).await;
    let api = Api(member.url(""));
    wait_until("the drain", async || {
        api.refusal("POST /api/exec", json!({"code": "0"})).await == "503 draining"
    })
    .await;
}

async fn undrain(fleet: &Fleet, node: usize) {
    fleet
        .admin_ok(&["undrain", &fleet.members[node].name])
        .await;
    fleet.ready(node).await;
}

/// A step waits until the node has stored its engine.
async fn wait_until_engine_is_stored(api: &Api) {
    let sleep = json!({"code": "await sleep('1h')"});
    let task = api.json("POST /api/tasks", sleep).await;
    let path = format!("/api/tasks/{}", text(&task["task_id"]));
    wait_until("a step", async || api.get(&path).await["steps"] == 1).await;
}

async fn task_of(api: &Api, agent: &str) -> Value {
    let agent = api.get(agent).await;
    api.get(&format!("/api/tasks/{}", text(&agent["task_id"])))
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_waits_while_its_engine_is_suspended() {
    if !can_run_commands() {
        return;
    }
    let steps = json!([held(bash("echo 1 >>log; cat log")), {"text": "done"}]);
    let model = StandIn::start(json!({"append": steps})).await;
    let mut fleet = Fleet::new();
    configure(&mut fleet, &model);
    let node = fleet.add("n1", &[]);
    fleet.start(node).await;
    let api = Api(fleet.members[node].url(""));
    let agent = api.start(json!({"prompt": "append"})).await;
    model.control("/held?wait=1", json!({})).await;
    let listed = fleet.admin_ok(&["-o", "json", "engines"]).await;
    let listed: Value = serde_json::from_str(&listed).expect("JSON");
    let engine = text(&listed["engines"][0]["id"]);
    fleet
        .admin_ok(&["engines", "suspend", "--force", engine])
        .await;
    model.control("/release", json!({})).await;
    wait_until("the agent to give its task back", async || {
        task_of(&api, &agent).await["status"] == "queued"
    })
    .await;
    let task = task_of(&api, &agent).await;
    assert!(
        task["warnings"].to_string().contains("engines resume"),
        "{task}"
    );

    fleet.admin_ok(&["engines", "resume", engine]).await;
    api.stopped(&agent, "idle").await;
    assert_eq!(api.texts(&agent, "tool_result").await, ["1"]);
    assert_eq!(requests(&model, "append").await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_waits_for_the_model_and_skips_no_command() {
    if !can_run_commands() {
        return;
    }
    let steps = json!([
        held(bash("echo 1 >>log")),
        bash("echo 2 >>log; cat log"),
        bash("sleep 5; seq 20000"),
        call("run_js", json!({"code": "await sleep('1h')"})),
    ]);
    let model = StandIn::start(json!({"append": steps})).await;
    let mut fleet = Fleet::new();
    configure(&mut fleet, &model);
    let node = fleet.add("n1", &[]);
    fleet.start(node).await;
    let api = Api(fleet.members[node].url(""));
    let agent = api.start(json!({"prompt": "append"})).await;
    model.control("/held?wait=1", json!({})).await;
    let drain = async {
        fleet.admin_ok(&["drain", "n1"]).await;
        assert_eq!(
            api.get(&agent).await["turns"],
            1,
            "the drain ended during the model call"
        );
    };
    let release = async {
        begin_drain(&fleet, node).await;
        model.control("/release", json!({})).await;
    };
    tokio::join!(drain, release);
    undrain(&fleet, node).await;

    // A command that has started finishes, and its long output is saved after the drain.
    wait_until("the slow command", async || {
        api.get("/api/executions?status=running")
            .await
            .to_string()
            .contains("sleep 5")
    })
    .await;
    fleet.admin_ok(&["drain", "n1"]).await;
    undrain(&fleet, node).await;

    let mut contents = Value::Null;
    wait_until("the sleeping task", async || {
        contents =
            serde_json::from_str(&fleet.admin_ok(&["-o", "json", "contents"]).await).unwrap();
        contents["tasks"]["waiting"] == 1
    })
    .await;
    assert!(
        contents["agents"] == 1 && contents["templates"] == 0,
        "{contents}"
    );
    let results = api.texts(&agent, "tool_result").await;
    assert_eq!(results[..2], ["(no output)", "1\n2"]);
    assert_eq!(results[2].lines().last(), Some("20000"));
    assert_eq!(requests(&model, "append").await.len(), 4);
    // An agent that only waits for its tool task does not delay a drain.
    fleet.admin_ok(&["drain", "n1"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_of_an_earlier_release_continues_after_the_upgrade() {
    let Some(released) = binary(3).filter(|_| can_run_commands()) else {
        return;
    };
    let append = |number: u32| {
        call(
            "edit",
            json!({"file_path": "log", "old_string": "end", "new_string": format!("{number} end")}),
        )
    };
    let steps = json!([
        call("write", json!({"file_path": "log", "content": "0 end"})),
        append(1),
        call("run_js", json!({"code": "globalThis.n = 41"})),
        held(append(2)),
        append(3),
        call("run_js", json!({"code": "require('fs').appendFileSync('log', ` ${++n}`)"})),
        bash("cat log"),
        {"text": "{result}"},
    ]);
    let model = StandIn::start(json!({"travel": steps})).await;
    let mut fleet = Fleet::new();
    configure(&mut fleet, &model);
    let node = fleet.add("n1", &[]);
    let current = std::mem::replace(&mut fleet.members[node].program, released);
    fleet.start(node).await;
    let api = Api(fleet.members[node].url(""));
    let agent = api.start(json!({"prompt": "travel"})).await;
    wait_until("the held model call", async || {
        requests(&model, "travel").await.len() == 4
    })
    .await;
    wait_until_engine_is_stored(&api).await;
    fleet.kill(node);
    fleet.members[node].program = current;
    fleet.start(node).await;
    assert_eq!(
        api.stopped(&agent, "idle").await["answer"],
        "0 1 2 3 end 42"
    );
    // Only the stream that was cut is requested twice.
    assert_eq!(requests(&model, "travel").await.len(), 9);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_engine_without_commands_gives_errors_with_remedies() {
    let Some(released) = binary(2).filter(|_| can_run_commands()) else {
        return;
    };
    let projects = tempfile::tempdir().unwrap();
    write_shop(projects.path());
    let model =
        StandIn::start(json!({"try": [bash("ls -l"), call("run_js", json!({"code": "n"}))]})).await;
    let mut fleet = Fleet::new();
    let node = fleet.add("n1", &[]);
    let current = std::mem::replace(&mut fleet.members[node].program, released);
    fleet.start(node).await;
    let api = Api(fleet.members[node].url(""));
    let run = api
        .json(
            "POST /api/exec",
            json!({"code": "globalThis.n = 7", "session": "old"}),
        )
        .await;
    wait_until_engine_is_stored(&api).await;
    fleet.stop(node).await;
    fleet.members[node].program = current;
    configure(&mut fleet, &model);
    fleet
        .environment
        .push(("PROJECTS_PATH", projects.path().display().to_string()));
    fleet.start(node).await;

    let agent = api.start(json!({"prompt": "try", "session": "old"})).await;
    api.stopped(&agent, "idle").await;
    let results = api.texts(&agent, "tool_result").await;
    assert!(
        results[0].contains("older engine") && results[1] == "7",
        "{results:?}"
    );

    api.json("PUT /api/templates/default", json!({"heap": run["heap"]}))
        .await;
    let request = json!({"prompt": "x", "project": "shop", "model": MODEL});
    let (status, problem) = api.text("POST /api/agents", request.clone()).await;
    assert!(
        status == 409
            && problem.contains("template rebuild default")
            && !problem.contains("migrate"),
        "{problem}"
    );
    assert_eq!(
        api.get("/api/sessions").await["sessions"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
    api.json("POST /api/templates/default/rebuild", Value::Null)
        .await;
    api.start(request).await;
}
