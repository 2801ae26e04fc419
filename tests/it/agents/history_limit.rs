//! Tests that the history limit spares agents.

use serde_json::{Value, json};

use super::{call, path_of, start_node, text};
use crate::support::stand_in::StandIn;
use crate::support::wait_until;

#[tokio::test]
async fn a_workspace_keeps_its_history_while_its_fork_is_trimmed() {
    let js = |code| call("run_js", json!({"code": code}));
    let scripts = json!({
        "count": [js("var n = 1"), js("++n"), js("++n")],
        "look": [js("n"), {"text": "{result}"}],
    });
    let model = StandIn::start(scripts).await;
    let config = tempfile::NamedTempFile::new().expect("a file");
    let limit = "[history]\nruns-max = 1\ntrim-interval-secs = 1\npack-after-secs = 1";
    std::fs::write(&config, limit).expect("write the configuration");
    let (_node, api) = start_node(
        &model,
        &["--config", config.path().to_str().expect("UTF-8")],
    )
    .await;
    let agent = api.start(json!({"prompt": "count"})).await;
    let workspace = api.stopped(&agent, "idle").await["session"].take();
    for name in ["idle", "used"] {
        api.json(
            "POST /api/sessions",
            json!({"name": name, "from": workspace}),
        )
        .await;
    }
    api.json("POST /api/exec", json!({"session": "used", "code": "n"}))
        .await;
    let runs = async |session: &str| {
        let (_, log) = api
            .text(&format!("GET /api/sessions/{session}/log"), Value::Null)
            .await;
        let log: Value = serde_json::from_str(&log).expect("JSON");
        log["commits"].as_array().map(Vec::len)
    };
    wait_until("the fork to be trimmed", async || {
        runs("used").await == Some(1)
    })
    .await;
    assert!(runs(text(&workspace)).await >= Some(3));
    let fork = json!({"turn": 1, "text": "look"});
    let fork = path_of(&api.json(&format!("POST {agent}/fork"), fork).await);
    assert_eq!(api.stopped(&fork, "idle").await["answer"], "1");
}
