//! Every front end passes limits and allowlists on to the code.

use serde_json::{Value, json};

use super::Shop;
use crate::support::{ProcessOutput, program, run};

/// Code that returns the servers that it may call, and whether it may allocate 4 MiB.
const PROBE: &str = "var fits = true; try { new ArrayBuffer(4 << 20) } catch { fits = false }
    globalThis.probed = `<${Object.keys(globalThis.tools ?? {})} ${fits}>`";

async fn cli(shop: &Shop, arguments: &[&str]) -> ProcessOutput {
    run(program()
        .env("MCP_V8_URL", shop.node.url(""))
        .args(arguments))
    .await
}

async fn output_of(shop: &Shop, arguments: &[&str], flags: &[&str]) -> String {
    let output = cli(shop, &[arguments, flags].concat()).await;
    assert_eq!(output.code, Some(0), "{flags:?}: {output:?}");
    output.out.trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_options_reach_runs_tasks_and_templates() {
    let shop = Shop::start("", "").await;
    for (flags, expected) in [
        (
            &["--allow-tools", "shop,other", "--array-buffer-mb", "2"][..],
            "<shop false>",
        ),
        (&["--allow-tools", ""], "< true>"),
        (&["--allow-net", ""], "< true>"),
    ] {
        let task = output_of(&shop, &["task", "create", PROBE], flags).await;
        output_of(&shop, &["template", "create", "probe", PROBE], flags).await;
        for output in [
            output_of(&shop, &["exec", PROBE], flags).await,
            output_of(&shop, &["task", "wait", &task], &[]).await,
            output_of(&shop, &["exec", "probed"], &["--template", "probe"]).await,
        ] {
            assert!(output.contains(expected), "{flags:?}: {output}");
        }
    }

    let url = shop
        .node
        .url("/api/exec?allow_net=&allow_tools=shop,other&array_buffer_mb=2");
    let request = reqwest::Client::new()
        .post(url)
        .header("content-type", "text/javascript")
        .body(PROBE);
    let reply: Value = request.send().await.unwrap().json().await.unwrap();
    assert_eq!(reply["result"], "<shop false>", "{reply}");

    let mut local = program();
    local.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    local.args(["exec", PROBE, "--allow-tools", "shop", "--config"]);
    let output = run(local.arg(shop.path("config.toml"))).await;
    assert!(output.out.contains("<shop true>"), "{output:?}");

    let reply = shop
        .post("/api/exec", json!({"session": "s", "code": "var n = 41"}))
        .await;
    let heap = reply["heap"].as_str().unwrap();
    let task = output_of(&shop, &["task", "create", "n + 1"], &["--heap", heap]).await;
    let output = output_of(&shop, &["task", "wait", &task], &[]).await;
    assert!(output.contains("result    42"), "{output}");

    // An option that could have no effect is rejected.
    for flag in ["--allow-tools", "--heap-mb", "--timeout-ms", "--heap"] {
        let output = cli(&shop, &["task", "create", "--from", "t@1", flag, "64"]).await;
        assert!(output.err.contains("cannot be used with"), "{output:?}");
    }
    let output = cli(
        &shop,
        &["template", "create", "t", "--heap", heap, "--allow-net", ""],
    )
    .await;
    assert!(output.err.contains("cannot both be set"), "{output:?}");
}
