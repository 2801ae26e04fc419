//! The operator's control over agents: readers of projects, caps on budgets, and the audit log.

use serde_json::{Value, json};
use tempfile::TempDir;

use super::AuthNode;
use super::audit::lines;
use super::person::Person;
use crate::support::stand_in::StandIn;
use crate::support::{program, wait_until};

const READERS: &str = "[agents]\nowners = ['*']\n[agents.readers]\npayroll = ['alice']\n";

async fn start_node(models: &StandIn, config: &str) -> (AuthNode, TempDir) {
    let files = tempfile::tempdir().expect("a directory");
    let projects = files.path().join("all/projects");
    for name in ["payroll", "shop"] {
        let modules = projects.join(name).join("node_modules");
        std::fs::create_dir_all(&modules).expect("a directory");
        std::fs::write(modules.join("a"), format!("{name}-contents")).expect("a file");
    }
    std::os::unix::fs::symlink("../payroll", projects.join("shop/link")).expect("a link");
    std::fs::write(files.path().join("config.toml"), config).expect("a file");
    let mut command = program();
    command.args([
        "--auth",
        "keys",
        "--allow-commands",
        "--verify-states=false",
        "--audit-code",
    ]);
    command
        .arg("--config")
        .arg(files.path().join("config.toml"));
    command
        .arg("--audit-log")
        .arg(files.path().join("audit.jsonl"));
    command.arg("--mount").arg(format!(
        "all={0}/all,inner={0}/all/projects/payroll",
        files.path().display()
    ));
    command.envs(models.env()).env("PROJECTS_PATH", projects);
    command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    let data = tempfile::tempdir().expect("a directory");
    (AuthNode::spawn(data, command).await, files)
}

async fn run_agent(person: &Person, request: Value) -> (String, Value) {
    let agent = person.succeeds("POST /api/agents", request).await;
    let path = format!("/api/agents/{}", agent["agent_id"].as_str().expect("an id"));
    let agent = person.get(&format!("{path}?wait=50")).await;
    (path, agent)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_projects_are_closed_to_owners_without_agents() {
    if !crate::support::can_run_commands() {
        return;
    }
    let models = StandIn::start(json!({})).await;
    let config = "[agents]\nowners = ['alice']\n[commands]\nmounts = ['projects']";
    let (server, _files) = start_node(&models, config).await;
    let file = "/mnt/projects/shop/node_modules/a";
    for (name, may_run_agents) in [("alice", true), ("bob", false)] {
        let person = server.person(name, &[]).await;
        for request in [
            json!({"code": format!("require('fs').readFileSync('{file}', 'utf8')")}),
            json!({"code": format!("cat {file}"), "language": "bash"}),
        ] {
            let reply = person.succeeds("POST /api/exec", request).await;
            let is_read = reply.to_string().contains("shop-contents");
            let has_remedy = reply["warnings"].to_string().contains("`owners`");
            assert_eq!(
                (is_read, !has_remedy),
                (may_run_agents, may_run_agents),
                "{reply}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_readers_reach_a_project() {
    if !crate::support::can_run_commands() {
        return;
    }
    let models = StandIn::start(json!({})).await;
    let config = format!("{READERS}[commands]\nmounts = ['all', 'inner']");
    let (server, files) = start_node(&models, &config).await;
    let mut git = tokio::process::Command::new("git");
    git.args(["init", "-q", "--separate-git-dir=payroll/history", "shop"]);
    let output = crate::support::run(git.current_dir(files.path().join("all/projects"))).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    for (name, is_reader) in [("alice", true), ("bob", false)] {
        let person = server.person(name, &[]).await;
        let listed = person.get("/api/projects").await.to_string();
        assert_eq!(listed.contains("payroll"), is_reader, "{listed}");
        let new = json!({"prompt": "hello", "project": "payroll"});
        let (status, reply) = person.ask("POST /api/agents", new).await;
        assert_eq!(status, if is_reader { 201 } else { 403 }, "{reply}");
        let (_, agent) = run_agent(&person, json!({"prompt": "hello", "project": "shop"})).await;
        let lacks_history = agent["warnings"]
            .to_string()
            .contains("git_history_missing");
        assert_eq!(lacks_history, !is_reader, "{agent}");
        for path in [
            "projects/payroll",
            "all/projects/payroll",
            "all/projects/shop/link",
            "inner",
            "all/projects/shop",
        ] {
            let modules = format!("/mnt/{path}/node_modules");
            let read = format!("require('fs').readFileSync('{modules}/a', 'utf8')");
            let linked = format!(
                "require('fs').symlinkSync('{modules}', 'node_modules');
                 String(require('child_process').execSync('cat node_modules/a'))"
            );
            for code in [read, linked] {
                let reply = person
                    .succeeds("POST /api/exec", json!({"code": code}))
                    .await;
                let expected = is_reader || path.ends_with("shop");
                assert_eq!(
                    reply.to_string().contains("-contents"),
                    expected,
                    "{name}: {code}: {reply}"
                );
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_tools_show_a_project_only_to_its_readers() {
    if !crate::support::can_run_commands() {
        return;
    }
    let calls = json!([
        {"name": "grep", "input": {"pattern": "contents", "path": "/mnt/inner/node_modules"}},
        {"name": "read", "input": {"file_path": "/mnt/all/projects/shop/link/node_modules/a"}},
        {"name": "glob", "input": {"pattern": "/mnt/**"}},
    ]);
    let models = StandIn::start(json!({"look": [{"calls": calls}]})).await;
    let (server, _files) = start_node(&models, READERS).await;
    for (name, is_reader) in [("alice", true), ("bob", false)] {
        let person = server.person(name, &[]).await;
        let (path, _) = run_agent(&person, json!({"prompt": "look"})).await;
        let log = person.get(&format!("{path}/log")).await;
        let events = log["events"].as_array().expect("events").iter();
        let results = events.filter(|event| event["type"] == "tool_result");
        let shown: Vec<_> = results
            .map(|event| event["text"].to_string().contains("payroll"))
            .collect();
        assert_eq!(shown, [is_reader; 3], "{name}: {log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn budgets_cannot_exceed_the_caps() {
    if !crate::support::can_run_commands() {
        return;
    }
    let step = json!({"calls": [{"name": "write", "input": {"file_path": "a", "content": "a"}}]});
    let models = StandIn::start(json!({"write": [step, step, step]})).await;
    let config = "[agents]\nowners = ['*']\nbudget-turns-max = 2\nbudget-tokens-max = 1000000";
    let (server, _files) = start_node(&models, config).await;
    let alice = server.person("alice", &[]).await;
    let (path, agent) = run_agent(&alice, json!({"prompt": "write"})).await;
    assert_eq!(agent["turns"], 2, "{agent}");
    assert_eq!(agent["waiting"]["reason"], "budget");
    for budget in [json!({"turns": 3}), json!({"tokens": 1_000_001})] {
        let new = json!({"prompt": "write", "budget": budget});
        assert_eq!(alice.ask("POST /api/agents", new).await.0, 400);
        let message = json!({"text": "more", "budget": budget});
        assert_eq!(
            alice.ask(&format!("POST {path}/messages"), message).await.0,
            400
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_log_covers_agents_and_abandoned_requests() {
    if !crate::support::can_run_commands() {
        return;
    }
    let step = json!({"calls": [{"name": "bash", "input": {"command": "echo a >a"}}]});
    let models = StandIn::start(json!({"write": [step]})).await;
    let config = "[agents]\nowners = ['alice']\n[agents.projects]\nshop = ['alice']";
    let (server, files) = start_node(&models, config).await;
    let alice = server.person("alice", &[]).await;
    let bob = server.person("bob", &[]).await;
    let endless = json!({"code": "await new Promise((resolve) => setTimeout(resolve, 25_000))"});
    let request = tokio::spawn(alice.request("POST /api/exec").json(&endless).send());
    wait_until("the run", async || {
        alice.get("/api/executions").await["executions"][0].is_object()
    })
    .await;
    request.abort();
    let (path, agent) = run_agent(&alice, json!({"prompt": "write", "project": "shop"})).await;
    alice
        .succeeds(&format!("POST {path}/apply"), Value::Null)
        .await;
    alice
        .succeeds(&format!("POST {path}/messages"), json!({"text": "hello"}))
        .await;
    alice
        .call("agent_cancel", json!({"agent_id": agent["agent_id"]}))
        .await;
    alice.ask(&format!("DELETE {path}"), Value::Null).await;
    alice.call("bash", json!({"command": "true"})).await;
    bob.call("agent_start", json!({"prompt": "hello"})).await;
    bob.call("tag_get", json!({"name": "missing"})).await;
    server.stop().await;

    let lines = lines(&files.path().join("audit.jsonl"));
    let line = |protocol: &str, action: &str| {
        let found = lines
            .iter()
            .find(|line| line["protocol"] == protocol && line["action"] == action);
        found.unwrap_or_else(|| panic!("no {protocol} {action} in {lines:#?}"))
    };
    assert_eq!(line("http", "exec")["status"], 499);
    assert_eq!(line("http", "exec")["principal"], "alice");
    for (protocol, action) in [
        ("http", "createAgent"),
        ("http", "applyAgent"),
        ("http", "sendAgentMessage"),
        ("http", "deleteAgent"),
        ("mcp", "agent_cancel"),
        ("agent", "bash"),
    ] {
        let target = &line(protocol, action)["target"];
        assert_eq!(target["agent"], agent["agent_id"], "{action}");
        assert_eq!(target["project"], "shop", "{action}");
    }
    assert_eq!(line("agent", "bash")["code"], "echo a >a");
    assert_eq!(line("mcp", "bash")["code"], "true");
    assert_eq!(line("mcp", "agent_start")["outcome"], "denied");
    assert_eq!(line("mcp", "tag_get")["status"], 404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cost_cannot_exceed_its_cap() {
    let step =
        json!({"input_tokens": 1000, "calls": [{"name": "glob", "input": {"pattern": "*"}}]});
    let models = StandIn::start(json!({"look": [step, step, step]})).await;
    let config = "agents = { owners = ['*'], budget-usd = 50, budget-usd-max = 1.5 }
        models.options.'anthropic/priced'.prices = { input = 1000, output = 0 }";
    let projects = tempfile::tempdir().unwrap();
    let server = start_configured(&models, config, tempfile::tempdir().unwrap(), &projects).await;
    let alice = server.person("alice", &[]).await;
    let (path, agent) = run_agent(
        &alice,
        json!({"prompt": "look", "model": "anthropic/priced"}),
    )
    .await;
    assert_eq!(agent["budget"]["usd"], 1.5, "{agent}");
    assert_eq!(agent["turns"], 2, "{agent}");
    assert_eq!(agent["waiting"]["reason"], "budget");
    let messages = format!("POST {path}/messages");
    for (route, body) in [
        (
            "POST /api/agents",
            json!({"prompt": "look", "model": "anthropic/unpriced"}),
        ),
        (
            "POST /api/agents",
            json!({"prompt": "look", "model": "anthropic/priced", "budget": {"usd": 1.51}}),
        ),
        (
            messages.as_str(),
            json!({"text": "more", "budget": {"usd": 1.51}}),
        ),
    ] {
        let (status, problem) = alice.ask(route, body).await;
        assert!(
            status == 400 && problem.to_string().contains("budget-usd-max"),
            "{problem}"
        );
    }
    alice
        .succeeds(&messages, json!({"text": "more", "budget": {"usd": 1.5}}))
        .await;
}

/// Starts a node without commands in an existing data directory.
async fn start_configured(
    models: &StandIn,
    config: &str,
    data: TempDir,
    projects: &TempDir,
) -> AuthNode {
    let file = data.path().join("config.toml");
    std::fs::write(&file, config).expect("a file");
    let mut command = program();
    command
        .args(["--auth=keys", "--verify-states=false", "--config"])
        .arg(file);
    command
        .envs(models.env())
        .env("PROJECTS_PATH", projects.path());
    AuthNode::spawn(data, command).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_former_reader_cannot_fork_apply_or_read_through_a_template() {
    let step = json!({"calls": [{"name": "write", "input": {"file_path": "new", "content": "a"}}]});
    let models = StandIn::start(json!({"write": [step]})).await;
    let projects = tempfile::tempdir().unwrap();
    let payroll = projects.path().join("payroll");
    std::fs::create_dir(&payroll).unwrap();
    std::fs::write(payroll.join("a"), "salaries").unwrap();
    let config = format!("{READERS}[agents.projects]\npayroll = ['*']");
    let open = config.replace("'alice'", "'*'");
    let server = start_configured(&models, &open, tempfile::tempdir().unwrap(), &projects).await;
    let mut cases = Vec::new();
    for (name, is_reader) in [("bob", false), ("alice", true)] {
        let person = server.person(name, &[]).await;
        let (path, _) = run_agent(&person, json!({"prompt": "write", "project": "payroll"})).await;
        cases.push((person, path, is_reader));
    }
    let server = start_configured(&models, &config, server.stop().await.0, &projects).await;
    let read = "require('fs').readFileSync('/mnt/projects/payroll/a', 'utf8')";
    let admin = server.person("root", &["--role", "admin"]).await;
    let shared =
        json!({"code": format!("const read = () => {read}; read().length"), "shared": true});
    admin.succeeds("PUT /api/templates/reader", shared).await;
    for (person, path, is_reader) in cases {
        let person = person.moved_to(server.node.url(""));
        for (action, body) in [
            ("fork", json!({"turn": 0})),
            ("apply", Value::Null),
            ("undo", Value::Null),
        ] {
            let (status, reply) = person.ask(&format!("POST {path}/{action}"), body).await;
            assert!(
                if is_reader {
                    status < 300
                } else {
                    status == 403
                },
                "{action}: {status} {reply}"
            );
            assert_eq!(payroll.join("new").exists(), is_reader && action == "apply");
        }
        let (status, reply) = person
            .ask("PUT /api/templates/own", json!({"code": read}))
            .await;
        assert_eq!(status < 300, is_reader, "{reply}");
        let reply = person
            .succeeds(
                "POST /api/exec",
                json!({"code": "read()", "template": "reader"}),
            )
            .await;
        assert_eq!(reply["result"] == "salaries", is_reader, "{reply}");
    }
}
