//! The limits and allowlists of an agent.

use serde_json::json;

use super::{MODEL, call, path_of, start_node, text};
use crate::support::stand_in::StandIn;
use crate::support::web_server::WebServer;
use crate::support::{program, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_options_restrict_an_agent_and_its_forks() {
    let web = WebServer::start().await;
    let fetch = format!("await fetch('{}')", web.url("/"));
    let script = [
        call("run_js", json!({"code": fetch})),
        call(
            "run_js",
            json!({"code": "new ArrayBuffer(4 << 20).byteLength"}),
        ),
        call(
            "run_js",
            json!({"code": "for (;;);", "timeout_ms": 200_000}),
        ),
    ];
    let model = StandIn::start(json!({"probe": script})).await;
    let (node, api) = start_node(&model, &["--allow-net", &web.host()]).await;

    for (field, value) in [
        ("allow_net", json!(["a b"])),
        ("allow_tools", json!([""])),
        ("heap_mb", json!(1 << 30)),
    ] {
        let request = json!({"prompt": "probe", "model": MODEL, field: value});
        let (status, problem) = api.text("POST /api/agents", request).await;
        assert!(status == 400 && problem.contains(field), "{problem}");
    }
    assert_eq!(api.get("/api/sessions").await["sessions"], json!([]));

    let mut command = program();
    command.env("MCP_V8_URL", node.url(""));
    command.args(["agent", "run", "probe", "--detach", "--model", MODEL]);
    command.args(["--allow-net", "", "--allow-tools", "shop"]);
    command.args(["--array-buffer-mb", "2", "--timeout-secs", "3"]);
    let started = run(&mut command).await;
    assert_eq!(started.code, Some(0), "{started:?}");
    let agent = path_of(&api.get("/api/agents").await["agents"][0]);
    api.stopped(&agent, "idle").await;
    let fork = api
        .json(
            &format!("POST {agent}/fork"),
            json!({"turn": 0, "text": "probe"}),
        )
        .await;

    for agent in [agent, path_of(&fork)] {
        let stopped = api.stopped(&agent, "idle").await;
        let results = api.texts(&agent, "tool_result").await;
        assert!(results[0].contains("`allow_net`"), "{results:?}");
        assert!(results[1].contains("RangeError"), "{results:?}");
        assert!(results[2].contains("3000 ms"), "{results:?}");
        let workspace = api
            .get(&format!("/api/sessions/{}", text(&stopped["session"])))
            .await;
        assert_eq!(workspace["allow_tools"], json!([["shop"]]));
    }
    assert!(web.requests().is_empty());
}
