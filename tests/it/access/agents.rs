//! The access tables of agents, which need a node with a model and a project, and the rights in `[agents]`.

use serde_json::{Value, json};
use tempfile::TempDir;

use super::AuthNode;
use super::person::Person;
use super::table::AccessOutcome::{self, Done, Forbidden, NotFound, Unauthorized};
use super::table::Audience::{self, ItsReaders, ItsUsers, Readers, Users};
use super::table::{CallerKind, ResourceKind, TestCallers, assert_table_complete};
use crate::support::program;
use crate::support::stand_in::StandIn;

const CONFIG: &str = "[agents]\nowners = ['alice', 'bob']\n[agents.projects]\nshop = ['alice']";

/// A route, who may use it, and a valid request body. The rows run in this order, on one agent.
pub fn routes() -> Vec<(&'static str, Audience, Value)> {
    vec![
        ("GET /api/projects", Readers, Value::Null),
        ("POST /api/agents", Users, json!({"prompt": "hello"})),
        ("GET /api/agents", Readers, Value::Null),
        ("GET /api/agents/{id}", ItsReaders, Value::Null),
        ("GET /api/agents/{id}/events", ItsReaders, Value::Null),
        ("GET /api/agents/{id}/log", ItsReaders, Value::Null),
        ("GET /api/agents/{id}/forks", ItsReaders, Value::Null),
        ("GET /api/agents/{id}/diff", ItsReaders, Value::Null),
        ("GET /api/agents/{id}/report", ItsReaders, Value::Null),
        ("POST /api/agents/{id}/undo", ItsUsers, Value::Null),
        ("POST /api/agents/{id}/apply", ItsUsers, Value::Null),
        ("POST /api/agents/{id}/refresh", ItsUsers, Value::Null),
        ("POST /api/agents/{id}/bundle", ItsUsers, Value::Null),
        ("POST /api/agents/{id}/fork", ItsUsers, json!({"turn": 0})),
        (
            "POST /api/agents/{id}/messages",
            ItsUsers,
            json!({"text": "hello"}),
        ),
        ("POST /api/agents/{id}/cancel", ItsUsers, Value::Null),
        ("DELETE /api/agents/{id}", ItsUsers, Value::Null),
    ]
}

fn tools(id: &str) -> Vec<(&'static str, Audience, Value)> {
    vec![
        ("agent_start", Users, json!({"prompt": "hello"})),
        ("agent_list", Readers, json!({})),
        ("agent_get", ItsReaders, json!({"agent_id": id})),
        (
            "agent_send",
            ItsUsers,
            json!({"agent_id": id, "text": "hello"}),
        ),
        ("agent_cancel", ItsUsers, json!({"agent_id": id})),
    ]
}

async fn start_node(models: &StandIn) -> (AuthNode, TempDir) {
    let files = tempfile::tempdir().expect("a directory");
    let (config, projects) = (
        files.path().join("config.toml"),
        files.path().join("projects"),
    );
    std::fs::create_dir_all(projects.join("shop")).expect("a directory");
    std::fs::write(&config, CONFIG).expect("a file");
    let mut command = program();
    command.args(["--auth", "keys", "--config"]).arg(config);
    command.envs(models.env()).env("PROJECTS_PATH", projects);
    let data = tempfile::tempdir().expect("a directory");
    (AuthNode::spawn(data, command).await, files)
}

/// Starts an agent that writes a file in the project, and waits for its answer.
async fn finished_agent(person: &Person) -> String {
    let new = json!({"prompt": "write", "project": "shop"});
    let agent = person.succeeds("POST /api/agents", new).await;
    let id = agent["agent_id"].as_str().expect("an id");
    let agent = person.get(&format!("/api/agents/{id}?wait=50")).await;
    assert_eq!(agent["status"], "idle", "{agent}");
    id.to_owned()
}

/// Reads only the status, because an event stream does not end.
async fn route_outcome(person: &Person, route: &str, body: &Value) -> AccessOutcome {
    let request = match body {
        Value::Null => person.request(route),
        body => person.request(route).json(body),
    };
    let response = request.send().await.expect("the node responds");
    match response.status().as_u16() {
        200..300 => Done,
        // The caller was admitted, but this node has no commands.
        409 if route.ends_with("/bundle") => Done,
        401 => Unauthorized,
        403 => Forbidden,
        404 => NotFound,
        status => panic!("{route}: {status} {:?}", response.text().await),
    }
}

async fn tool_outcome(person: &Person, tool: &str, arguments: Value) -> AccessOutcome {
    let (status, answer) = person.call(tool, arguments).await;
    let result = &answer["result"];
    let text = result["content"][0]["text"].as_str().unwrap_or_default();
    match (status, result["isError"] == true) {
        (401, _) => Unauthorized,
        (200, false) if result.is_object() => Done,
        (200, true) if text.starts_with("forbidden: ") => Forbidden,
        (200, true) if text.starts_with("agent_not_found: ") => NotFound,
        _ => panic!("{tool}: {status} {answer}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_match_access_tables() {
    let write = json!({"name": "write", "input": {"file_path": "a", "content": "a"}});
    let models = StandIn::start(json!({"write": [{"calls": [write]}]})).await;
    let (server, files) = start_node(&models).await;
    let cast = TestCallers::of(&server).await;
    let (owner, other) = (cast.get(CallerKind::Owner), cast.get(CallerKind::Other));
    let callers = |audience: Audience| {
        let expected = CallerKind::ALL.map(|who| Some((who, audience.expects(who)?)));
        let client = |(who, outcome)| (who, cast.client_for(who, ResourceKind::Task), outcome);
        expected
            .into_iter()
            .flatten()
            .map(client)
            .collect::<Vec<_>>()
    };

    // An owner that the configuration does not list gets no rights from it.
    let unlisted = server.person("carol", &[]).await;
    let new = json!({"prompt": "hello"});
    assert_eq!(
        route_outcome(&unlisted, "POST /api/agents", &new).await,
        Forbidden
    );
    assert_eq!(tool_outcome(&unlisted, "agent_start", new).await, Forbidden);
    let apply = format!("POST /api/agents/{}/apply", finished_agent(other).await);
    assert_eq!(route_outcome(other, &apply, &Value::Null).await, Forbidden);
    assert!(!files.path().join("projects/shop/a").exists());
    let undo = apply.replace("/apply", "/undo");
    assert_eq!(route_outcome(other, &undo, &Value::Null).await, Forbidden);

    let id = finished_agent(owner).await;
    assert!(!other.get("/api/agents").await.to_string().contains(&id));
    for (route, audience, body) in routes() {
        for (who, person, expected) in callers(audience) {
            if route.ends_with("/undo") {
                let apply = format!("POST /api/agents/{id}/apply");
                assert_eq!(route_outcome(owner, &apply, &body).await, Done);
            }
            let outcome = route_outcome(&person, &route.replace("{id}", &id), &body).await;
            assert_eq!(outcome, expected, "{route}, {who:?}");
        }
    }
    assert!(files.path().join("projects/shop/a").exists());

    let id = finished_agent(owner).await;
    let list = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list"});
    let listed = owner.succeeds("POST /mcp", list).await;
    let names = listed["result"]["tools"].as_array().expect("a list").iter();
    let names =
        names.filter_map(|tool| tool["name"].as_str().filter(|it| it.starts_with("agent_")));
    let known = tools(&id).into_iter().map(|(tool, ..)| tool.to_owned());
    assert_table_complete("tools", names.map(str::to_owned).collect(), known.collect());
    for (tool, audience, arguments) in tools(&id) {
        for (who, person, expected) in callers(audience) {
            let outcome = tool_outcome(&person, tool, arguments.clone()).await;
            assert_eq!(outcome, expected, "{tool}, {who:?}");
        }
    }
    for part in ["", "/log", "/report", "/diff"] {
        let params = json!({"uri": format!("agent://{id}{part}")});
        let read = json!({"jsonrpc": "2.0", "id": 1, "method": "resources/read", "params": params});
        for (person, is_visible) in [(owner, true), (other, false)] {
            let (_, answer) = person.ask("POST /mcp", read.clone()).await;
            assert_eq!(
                answer["result"]["contents"].is_array(),
                is_visible,
                "{answer}"
            );
        }
    }
}
