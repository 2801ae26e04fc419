//! The background processes of an agent.

use serde_json::json;

use super::{call, start_node};
use crate::support::stand_in::StandIn;
use crate::support::{can_run_commands, wait_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agents_processes_serve_its_tools_and_end_when_it_finishes() {
    if !can_run_commands() {
        return;
    }
    let watcher = "(until [ -e in ]; do sleep 0.02; done; cp in out; exec sleep 9876.5) &";
    let serve = [
        call("bash", json!({"command": watcher, "keep_processes": true})),
        call("write", json!({"file_path": "in", "content": "edited"})),
        call("ask_user", json!({"question": "Does it look right?"})),
        call("bash", json!({"command": "sleep 1.5; cat out"})),
    ];
    let model = StandIn::start(
        json!({"serve": serve, "again": [call("bash", json!({"command": "true"}))]}),
    )
    .await;
    let (_node, api) = start_node(&model, &["--allow-commands"]).await;
    let is_running = || {
        let entries = std::fs::read_dir("/proc").expect("list /proc").flatten();
        let mut commands =
            entries.filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok());
        commands.any(|command| command == b"sleep\x009876.5\0")
    };

    let agent = api.start(json!({"prompt": "serve"})).await;
    api.stopped(&agent, "waiting").await;
    wait_until("the process to see the file", async || is_running()).await;
    api.send(&agent, "yes").await;
    api.stopped(&agent, "idle").await;
    let results = api.texts(&agent, "tool_result").await;
    assert!(
        results[0].contains("Background processes: bash (pid "),
        "{results:?}"
    );
    assert!(
        results[3].starts_with("edited\nBackground processes: sleep"),
        "{results:?}"
    );

    wait_until("the end of the process", async || !is_running()).await;
    api.send(&agent, "again").await;
    api.stopped(&agent, "idle").await;
    let results = api.texts(&agent, "tool_result").await;
    assert!(
        results[4].contains("(sleep) were ended, because their agent"),
        "{results:?}"
    );
}
