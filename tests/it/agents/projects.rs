//! An agent's work on a project: its copy, its commands, its diff and its report, and applying the changes.

use serde_json::{Value, json};

use super::{Api, FIX, call, fix, requests, start_node, text, write_shop};
use crate::support::stand_in::StandIn;

fn bash(command: &str) -> Value {
    call("bash", json!({"command": command}))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_fixes_a_project_from_inside_its_sandbox() {
    if !crate::support::can_run_commands() {
        return;
    }
    let projects = tempfile::tempdir().unwrap();
    write_shop(projects.path());
    let look = "cat node_modules/dep/index.js; touch node_modules/x && echo ' writable'; ls -A";
    let model = StandIn::start(json!({
        "failing test": [
            bash("sh test.sh"),
            bash(look),
            fix(),
            bash("sh test.sh && touch run.log && git status --short"),
            bash("seq 20000"),
            bash("grep -x 10000 /tmp/output/*"),
            {"text": "Fixed the sign."},
        ],
        "a comment": [bash("echo '# adds' >> total.sh")],
    }))
    .await;
    let root = projects.path().to_str().unwrap();
    let (_node, api) = start_node(&model, &["--allow-commands", "--projects-path", root]).await;
    let listed = api.get("/api/projects").await;
    assert_eq!(
        listed["projects"],
        json!([{"name": "shop", "can_apply": true}])
    );

    let request = json!({"prompt": "Make the failing test pass", "project": "shop"});
    let agent = api.start(request).await;
    api.stopped(&agent, "idle").await;
    let results = api.texts(&agent, "tool_result").await;
    assert!(results[1].starts_with("installed writable"), "{results:?}");
    assert!(!results[1].contains(".env"), "{results:?}");
    assert_eq!(results[3].trim(), "M total.sh");
    assert_eq!(results[5].trim(), "10000");
    assert_eq!(api.diff(&agent).await, FIX);
    let first = &requests(&model, "failing test").await[0]["body"];
    assert!(first["system"].to_string().contains("Prices are in cents."));
    let report = api.get(&format!("{agent}/report")).await;
    assert_eq!(report["summary"], "Fixed the sign.");
    assert_eq!(report["files_changed"], json!(["total.sh"]));
    let markdown = format!("GET {agent}/report?format=markdown");
    let (_, markdown) = api.text(&markdown, Value::Null).await;
    assert!(markdown.contains("$ sh test.sh  # failed"), "{markdown}");

    let (apply, file) = (
        format!("POST {agent}/apply"),
        projects.path().join("shop/total.sh"),
    );
    let original = std::fs::read(&file).unwrap();
    std::fs::write(&file, "edited meanwhile").unwrap();
    assert_eq!(
        api.refusal(&apply, Value::Null).await,
        "409 project_conflict"
    );
    std::fs::write(&file, original).unwrap();
    assert_eq!(
        api.json(&apply, Value::Null).await["files_changed"],
        json!(["total.sh"])
    );
    api.send(&agent, "Add a comment").await;
    api.stopped(&agent, "idle").await;
    api.json(&apply, Value::Null).await;
    let written = std::fs::read_to_string(file).unwrap();
    assert_eq!(written, "echo $(($1 + $2))\n# adds\n");

    tools_have_neither_the_key_nor_the_model(&api, &model).await;
}

async fn tools_have_neither_the_key_nor_the_model(api: &Api, model: &StandIn) {
    let env = model.env();
    let (_, url) = env
        .iter()
        .find(|(name, _)| *name == "ANTHROPIC_BASE_URL")
        .expect("the stand-in has an address");
    let address = url.trim_start_matches("http://").replace(':', "/");
    let code = format!(
        "[typeof agentCall, JSON.stringify(process.env), await fetch('{url}/held').then(() => 'reached', () => 'blocked')].join()"
    );
    let command =
        format!("env; (: </dev/tcp/{address}) 2>/dev/null && echo reached || echo blocked");
    let steps = json!([call("run_js", json!({"code": code})), bash(&command)]);
    model
        .control("/scripts", json!({"look around": steps}))
        .await;
    let agent = api.start(json!({"prompt": "look around"})).await;
    let idle = api.stopped(&agent, "idle").await;
    let results = api.texts(&agent, "tool_result").await;
    assert!(
        results.len() == 2 && results[0].contains("undefined,"),
        "{results:?}"
    );
    for result in results {
        assert!(
            result.contains("blocked") && !result.contains(StandIn::KEY),
            "{result}"
        );
    }
    let heap = format!("/api/sessions/{}/log", text(&idle["session"]));
    assert!(!api.get(&heap).await.to_string().contains(StandIn::KEY));
}
