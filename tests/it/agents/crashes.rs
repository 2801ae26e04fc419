//! An agent on three nodes that are killed during a model stream, during a command, and while it is idle.

use std::path::Path;

use serde_json::{Value, json};

use super::conversation::{follow, read_until};
use super::git::{inside, shell};
use super::{Api, FIX, call, fix, held, path_of, requests, text, write_shop};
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

async fn start_fleet(model: &StandIn, projects: &Path) -> Fleet {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.environment = model.env().into();
    fleet.environment.extend([
        ("PATH", std::env::var("PATH").expect("PATH is set")),
        ("PROJECTS_PATH", projects.display().to_string()),
        ("MCP_V8_VERIFY_STATES", "false".to_owned()),
        ("MCP_V8_ALLOW_COMMANDS", "true".to_owned()),
    ]);
    fleet.start_all().await;
    fleet
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_survives_the_loss_of_its_nodes() {
    if !crate::support::can_run_commands() {
        return;
    }
    let projects = tempfile::tempdir().unwrap();
    write_shop(projects.path());
    let steps = [
        call("read", json!({"file_path": "total.sh"})),
        held(fix()),
        call(
            "bash",
            json!({"command": "touch scratch; echo begun; sleep 100"}),
        ),
        call("bash", json!({"command": "sh test.sh"})),
        json!({"text": "Fixed."}),
    ];
    let scripts = json!({"failing test": steps, "once more": [steps[3], {"text": "It passes."}]});
    let model = StandIn::start(scripts).await;
    let mut fleet = start_fleet(&model, projects.path()).await;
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
        node = api.get(&workspace).await["node"].take();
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

    let (victim, api) = kill(&mut fleet, &api.get(&workspace).await["node"]).await;
    api.send(&agent, "Run it once more").await;
    assert_eq!(api.stopped(&agent, "idle").await["answer"], "It passes.");
    assert_eq!(api.diff(&agent).await, FIX);
    assert_eq!(requests(&model, "once more").await.len(), 2);
    fleet.start(victim).await;
    fleet.assert_same_state().await;
}

/// Creates a project with a virtual environment that has pip, and a wheel that is not installed. Commands have a low
/// priority, so pip is compiled here.
const PYTHON_PROJECT: &str = r"git init -q shop; cd shop; /usr/bin/python3 -m venv --without-pip .venv; echo .venv >.gitignore
    .venv/bin/python -m zipfile -e /usr/share/python-wheels/pip-*.whl .; .venv/bin/python -m compileall -qb pip
    find pip -name '*.py' -delete; .venv/bin/python -m zipfile -c .venv/pip.whl pip; rm -r pip pip-*
    mkdir tax-1.dist-info; echo 'RATE = 19' >tax.py; cd tax-1.dist-info; touch RECORD
    printf 'Metadata-Version: 2.1\nName: tax\nVersion: 1\n' >METADATA
    printf 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n' >WHEEL; cd ..
    python3 -m zipfile -c tax-1-py3-none-any.whl tax.py tax-1.dist-info; rm -r tax.py tax-1.dist-info
    git add .; git commit -qm first";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_package_a_temporary_file_and_a_commit_survive_but_not_in_an_earlier_fork() {
    if !crate::support::can_run_commands() {
        return;
    }
    if !Path::new("/usr/share/python-wheels").exists() {
        crate::support::skip("the package python3-venv is not installed");
        return;
    }
    let projects = tempfile::tempdir().unwrap();
    shell(projects.path(), PYTHON_PROJECT).await;
    let look = ".venv/bin/python -Bc 'import tax; print(tax.RATE)' 2>/dev/null || echo no package
        cat /tmp/agent-plan 2>/dev/null || echo no file; git fsck && git log --format=%s";
    let work = ".venv/bin/python .venv/pip.whl/pip install -q --no-index tax-*.whl && echo plan >/tmp/agent-plan &&
        echo tax >requirements.txt && git add . && git commit -qm second";
    let [look_step, work_step] =
        [look, work].map(|command| call("bash", json!({"command": command})));
    let steps = json!([look_step, work_step, held(look_step.clone()), look_step]);
    let model = StandIn::start(json!({"install": steps})).await;
    let mut fleet = start_fleet(&model, projects.path()).await;
    let api = Api(fleet.members[0].url(""));
    let agent = api
        .start(json!({"prompt": "install", "project": "shop"}))
        .await;

    model.control("/held?wait=1", json!({})).await;
    let workspace = format!("/api/sessions/{}", text(&api.get(&agent).await["session"]));
    let owner = api.get(&workspace).await["node"].take();
    let (_, api) = kill(&mut fleet, &owner).await;
    // A command that is sent to the dead node may be reported as interrupted.
    wait_until("the end of the node's lease", async || {
        api.get(&workspace).await["node"] != owner
    })
    .await;
    model.control("/release", json!({})).await;
    api.stopped(&agent, "idle").await;
    let results = api.texts(&agent, "tool_result").await;
    // If the killed node was the leader, the election can interrupt one command.
    let is_interrupted = results[2].starts_with("interrupted, outcome unknown");
    let survived = &results[if is_interrupted { 3 } else { 2 }];
    assert_eq!(survived.trim(), "19\nplan\nsecond\nfirst", "{results:?}");

    let fork = path_of(
        &api.json(&format!("POST {agent}/fork"), json!({"turn": 1}))
            .await,
    );
    let untouched = "no package\nno file\nfirst\n";
    assert_eq!(inside(&api, &fork, look).await, untouched);
    assert_eq!(shell(&projects.path().join("shop"), look).await, untouched);

    shell(projects.path(), "echo later >shop/later").await;
    let refreshed = api
        .json(&format!("POST {agent}/refresh"), Value::Null)
        .await;
    assert_eq!(refreshed["files_changed"], json!(["later"]));
    let (_, bundle) = api.text(&format!("POST {agent}/bundle"), Value::Null).await;
    assert!(bundle.starts_with("# v2 git bundle"), "{bundle}");
}
