//! Repeated applies, undos, forks and templates. `tests/product/projects` covers random histories and crashes.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Api, call, path_of, start_node};
use crate::support::stand_in::StandIn;
use crate::support::{Node, program, run};

struct Fixture {
    projects: TempDir,
    model: StandIn,
    api: Api,
    _node: Node,
}

impl Fixture {
    /// Starts a node whose project has the file `a`, and tracks the ignored file `dist/k`.
    async fn start() -> Self {
        let projects = tempfile::tempdir().expect("create a directory");
        let script = "git init -q shop; cd shop; mkdir dist; seq 5 >a; echo k >dist/k; echo dist/ >.gitignore; git add -Af";
        let mut shell = tokio::process::Command::new("sh");
        let output = run(shell.args(["-ec", script]).current_dir(projects.path())).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        let model = StandIn::start(json!({})).await;
        let root = projects.path().to_str().expect("a UTF-8 path");
        let (_node, api) = start_node(&model, &["--allow-commands", "--projects-path", root]).await;
        Self {
            projects,
            model,
            api,
            _node,
        }
    }

    async fn agent(&self, template: Option<&str>) -> String {
        let agent = self
            .api
            .start(json!({"prompt": "wait", "project": "shop", "template": template}))
            .await;
        self.api.stopped(&agent, "idle").await;
        agent
    }

    async fn work(&self, agent: &str, command: &str) {
        let steps = json!({"work": [call("bash", json!({"command": command}))]});
        self.model.control("/scripts", steps).await;
        self.api.send(agent, "work").await;
        self.api.stopped(agent, "idle").await;
    }

    async fn fork(&self, agent: &str, turn: &Value) -> String {
        path_of(
            &self
                .api
                .json(&format!("POST {agent}/fork"), json!({"turn": turn}))
                .await,
        )
    }

    async fn apply(&self, agent: &str) -> Value {
        self.api
            .json(&format!("POST {agent}/apply"), Value::Null)
            .await["files_changed"]
            .take()
    }

    async fn cli(&self, agent: &str, arguments: &[&str]) -> String {
        self.cli_streams(agent, arguments).await.0
    }

    /// Returns the standard output and the standard error.
    async fn cli_streams(&self, agent: &str, arguments: &[&str]) -> (String, String) {
        let mut command = program();
        command
            .args(["agent", "--url", &self.api.0])
            .args(arguments);
        let output = run(command.arg(agent.trim_start_matches("/api/agents/"))).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        (output.out, output.err)
    }

    fn read(&self, path: &str) -> Option<String> {
        fs::read_to_string(self.projects.path().join("shop").join(path)).ok()
    }

    fn write(&self, path: &str, text: &str) {
        fs::write(self.projects.path().join("shop").join(path), text).expect("write a file");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_applies_and_undos_merge_with_a_persons_edits() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shop = Fixture::start().await;
    let agent = shop.agent(None).await;
    shop.work(
        &agent,
        "git mv dist/k dist/l; mkdir -p dist/.pytest_cache/v; touch debug dist/new dist/.pytest_cache/{a,v/b}; sed -i s/1/one/ a",
    )
    .await;
    let (_, note) = shop.cli_streams(&agent, &["diff"]).await;
    assert!(!note.contains("--since-apply"), "{note}");
    assert_eq!(
        shop.cli(&agent, &["apply"]).await,
        "Changed 4 files in shop\n  a\n  debug\n  dist/k\n  dist/l\n\
         Left out 3 new files that the project ignores\n  dist/new\n  dist/.pytest_cache/\n"
    );

    shop.write("a", "ONE\n2\n3\n4\n5\n");
    shop.work(&agent, "rm debug; sed -i s/3/three/ a").await;
    shop.work(&agent, "true").await;
    let (diff, note) = shop.cli_streams(&agent, &["diff"]).await;
    assert!(
        !diff.contains("debug") && note.contains("--since-apply"),
        "{diff}{note}"
    );
    let diff = shop.cli(&agent, &["diff", "--since-apply"]).await;
    assert!(diff.contains("+three") && !diff.contains("+one"), "{diff}");
    assert_eq!(shop.apply(&agent).await, json!(["a", "debug"]));
    assert_eq!(shop.read("a").unwrap(), "ONE\n2\nthree\n4\n5\n");
    assert_eq!(shop.apply(&agent).await, json!([]));

    let undo = format!("POST {agent}/undo");
    shop.write("a", "ONE\n2\nTHREE\n4\n5\n");
    assert_eq!(
        shop.api.refusal(&undo, Value::Null).await,
        "409 project_conflict"
    );
    assert_eq!(shop.read("debug"), None);
    shop.write("a", "ONE\n2\nthree\n4\nfive\n");
    let report = format!("{agent}/report");
    assert_eq!(shop.api.get(&report).await["can_undo"], true);
    assert_eq!(
        shop.cli(&agent, &["undo"]).await,
        "Undid the last apply: restored 2 files in shop\n  a\n  debug\n"
    );
    assert_eq!(shop.api.get(&report).await["can_undo"], false);
    assert_eq!(shop.read("a").unwrap(), "ONE\n2\n3\n4\nfive\n");
    assert_eq!(
        shop.api.refusal(&undo, Value::Null).await,
        "409 agent_state"
    );
    assert_eq!(shop.apply(&agent).await, json!(["a", "debug"]));
    let invalid = format!("GET {agent}/diff?since=yesterday");
    assert_eq!(
        shop.api.refusal(&invalid, Value::Null).await,
        "400 invalid_request"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forks_and_templates_have_no_false_conflicts() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shop = Fixture::start().await;
    let setup =
        "for (const name of ['a', 'helper', 'unused']) require('fs').writeFileSync(name, 't')";
    shop.api
        .json("PUT /api/templates/tools", json!({"code": setup}))
        .await;
    let agent = shop.agent(Some("tools")).await;
    shop.work(&agent, "echo more >>helper; sed -i s/1/one/ a")
        .await;
    assert_eq!(shop.apply(&agent).await, json!(["a", "helper"]));

    // A rival attempt can be tried once the first is undone.
    let rival = shop.fork(&agent, &json!(0)).await;
    shop.work(&rival, "sed -i s/1/uno/ a").await;
    assert_eq!(
        shop.api
            .refusal(&format!("POST {rival}/apply"), Value::Null)
            .await,
        "409 project_conflict"
    );
    shop.cli(&agent, &["undo"]).await;
    assert_eq!(shop.apply(&rival).await, json!(["a"]));

    let sequel = shop
        .fork(&rival, &shop.api.get(&rival).await["turns"])
        .await;
    shop.write("a", "uno\n2\n3\n4\nfive\n");
    shop.work(&sequel, "sed -i s/uno/1/ a").await;
    assert_eq!(shop.apply(&sequel).await, json!(["a"]));
    assert_eq!(shop.read("a").unwrap(), "1\n2\n3\n4\nfive\n");
}
