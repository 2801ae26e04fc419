//! `mcp-v8 doctor`, and the same warnings for a new agent.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use super::{MODEL, call, path_of, start_node, text};
use crate::support::program;
use crate::support::stand_in::StandIn;

/// A project whose environment links to an interpreter that needs its own library.
const FIXTURE: &str = r#"umask 022
mkdir -p 'my python'/{bin,lib} projects/shop/.venv/bin
printf '#!/bin/sh\ncat "%s/my python/lib/answer"\n' "$PWD" >'my python/bin/python3'
chmod +x 'my python/bin/python3'
echo forty-two >'my python/lib/answer'
ln -s "$PWD/my python/bin/python3" projects/shop/.venv/bin/python
touch projects/shop/.venv/pyvenv.cfg config.toml
echo .venv >projects/shop/.gitignore"#;

#[tokio::test]
async fn the_printed_settings_make_a_hidden_interpreter_work() {
    if !crate::support::can_run_commands() {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    std::fs::set_permissions(&home, std::fs::Permissions::from_mode(0o700)).unwrap();
    let made = std::process::Command::new("bash")
        .args(["-ec", FIXTURE])
        .current_dir(&home)
        .status();
    assert!(made.unwrap().success());
    let config = home.path().join("config.toml");
    let projects = home.path().join("projects");
    let flags = [
        "--allow-commands",
        "--config",
        config.to_str().unwrap(),
        "--projects-path",
        projects.to_str().unwrap(),
    ];
    let steps = json!([call("bash", json!({"command": ".venv/bin/python"})), {"text": "{result}"}]);
    let model = StandIn::start(json!({"try it": steps})).await;
    let doctor = async |arguments: &[&str], key: &str| {
        let mut command = program();
        command
            .args(["doctor", "--json"])
            .args(flags)
            .args(arguments);
        let output = command
            .envs(model.env())
            .env("ANTHROPIC_API_KEY", key)
            .output()
            .await
            .unwrap();
        let report: Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        assert_eq!(
            output.status.code(),
            Some(i32::from(report["warnings"] != json!([])))
        );
        report
    };
    let run_agent = async || {
        let (_node, api) = start_node(&model, &flags).await;
        let request = json!({"prompt": "try it", "project": "shop", "model": MODEL});
        let created = api.json("POST /api/agents", request).await;
        let agent = api.stopped(&path_of(&created), "idle").await;
        (
            created["warnings"].clone(),
            text(&agent["answer"]).contains("forty-two"),
        )
    };

    let report = doctor(&["--project", "shop"], StandIn::KEY).await;
    assert_eq!(
        report["warnings"][0]["code"], "toolchain_hidden",
        "{report}"
    );
    assert_eq!(model.control("/requests", json!({})).await, json!([]));
    assert_eq!(run_agent().await, (report["warnings"].clone(), false));

    std::fs::write(&config, text(&report["configuration"])).unwrap();
    let report = doctor(&["--project", "shop", "--call-model"], StandIn::KEY).await;
    assert_eq!(report["warnings"], json!([]));
    assert_eq!(run_agent().await, (Value::Null, true));

    let report = doctor(&["--project", "..", "--call-model"], "wrong").await;
    assert_eq!(report["warnings"][0]["code"], "model_unavailable");
    assert_eq!(report["warnings"][1]["code"], "project_unavailable");
}
