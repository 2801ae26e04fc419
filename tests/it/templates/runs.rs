//! Runs without a session that start from a template.

use serde_json::{Value, json};

use super::{UNVERIFIED, client_of, put, result, result_from, run_js_tool};
use crate::packages::registry::Registry;
use crate::support::{Node, program, run, wait_until};

const SETUP: &str = "
    const fs = require('node:fs'), db = new (require('node:sqlite').DatabaseSync)(':memory:');
    const draw = () => [Math.random(), crypto.randomUUID(), require('node:crypto').randomUUID(),
        require('node:crypto').randomInt(2 ** 47), db.prepare('select hex(randomblob(8)) it').get().it];
    const list = [0], built = Date.now();
    fs.writeFileSync('log', 'a');
    draw()";

#[tokio::test]
async fn runs_are_independent_and_commit_nothing() {
    let node = Node::start(&[]).await;
    let client = client_of(&node).await;
    put(&client, "data", SETUP).await;
    let code = "fs.appendFileSync('log', 'b'); [[list.push(1), fs.readFileSync('log', 'utf8'), Date.now() > built], draw()]";
    let (first, second) = (
        result_from(&client, "data", code).await,
        result_from(&client, "data", code).await,
    );
    assert_eq!(first[0], json!([2, "ab", true]));
    assert_eq!(second[0], first[0]);
    for source in 0..5 {
        assert_ne!(first[1][source], second[1][source], "source {source}");
    }
    let metrics = node.get("/metrics").await.text().await.unwrap();
    for line in [
        "session_runs_kept_total 1\n",
        "template_runs_total 2\n",
        "template_load_seconds_count 1\n",
    ] {
        assert!(metrics.contains(line), "{line}");
    }
    assert_eq!(
        result(&client, json!({"code": "typeof list"})).await,
        "undefined"
    );

    for (route, body, code) in [
        (
            "PUT /api/templates/data",
            json!({"code": "null.x"}),
            "template_failed",
        ),
        (
            "PUT /api/templates/data",
            json!({"code": "for (;;);", "timeout_ms": 20}),
            "template_failed",
        ),
        (
            "PUT /api/templates/data",
            json!({"code": "1", "if_version": 0}),
            "template_changed",
        ),
        (
            "PUT /api/templates/data",
            json!({"heap": "0".repeat(64)}),
            "heap_not_found",
        ),
        ("PUT /api/templates/data", json!({}), "invalid_request"),
        (
            "PUT /api/templates/a%20b",
            json!({"code": "1"}),
            "invalid_request",
        ),
        (
            "POST /api/exec",
            json!({"code": "1", "template": "data", "heap": "0".repeat(64)}),
            "invalid_request",
        ),
        (
            "POST /api/exec",
            json!({"code": "1", "template": "none", "session": "s"}),
            "template_not_found",
        ),
        ("GET /api/sessions/s", Value::Null, "session_not_found"),
        (
            "POST /api/tasks",
            json!({"code": "1", "template": "none"}),
            "template_not_found",
        ),
    ] {
        assert_eq!(client.refused(route, body.clone()).await.1, code, "{body}");
    }
    let (_, called) = client
        .call("run_js", json!({"code": "list", "template": "data"}))
        .await;
    assert_eq!(
        called["result"]["structuredContent"]["result"],
        json!([0]),
        "{called}"
    );
}

#[tokio::test]
async fn memory_limits_apply_to_templates_and_exclude_them_from_runs() {
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&config, "[templates]\nsize-mb = 100\nwarm-mb = 150").unwrap();
    let node = Node::start(&[
        UNVERIFIED,
        "--runs-ready",
        "1",
        "--config",
        config.path().to_str().unwrap(),
    ])
    .await;
    let client = client_of(&node).await;
    let too_large = json!({"code": "const bytes = new Uint8Array(120 << 20); 0"});
    assert_eq!(
        client.refused("PUT /api/templates/a", too_large).await.1,
        "template_limit"
    );
    for name in ["a", "b", "c"] {
        put(
            &client,
            name,
            "const bytes = new Uint8Array(20 << 20).fill(1), list = Array(3e6).fill(0.5); 0",
        )
        .await;
    }
    let limited = |name, code| json!({"code": code, "template": name, "heap_mb": 16, "array_buffer_mb": 4, "memory_mb": 16});
    let reads_all = "bytes.indexOf(2) + list.indexOf(2) + new Uint8Array(2e6).length + Array(5e5).fill(0).length";
    for name in ["a", "b", "a", "c"] {
        assert_eq!(result(&client, limited(name, reads_all)).await, 2_499_998);
    }
    let listed = client.get("/api/templates").await;
    assert_eq!(
        [0, 1, 2].map(|at| listed["templates"][at]["warm"] == true),
        [true, false, true]
    );
    let copies_all = "bytes.fill(2); list.fill(2); await new Promise(it => setTimeout(it, 50, 1))";
    assert_eq!(result(&client, limited("a", copies_all)).await, 1);
    let (_, reply) = node
        .exec(limited(
            "a",
            "new Uint8Array(new WebAssembly.Memory({initial: 1600}).buffer).fill(1); for (;;);",
        ))
        .await;
    assert_eq!(reply["error"]["code"], "memory_limit", "{reply}");

    client
        .succeeds("DELETE /api/templates/a", Value::Null)
        .await;
    wait_until("the deleted template's process to stop", async || {
        node.get("/metrics")
            .await
            .text()
            .await
            .unwrap()
            .contains("template_warm_processes 1\n")
    })
    .await;
}

#[tokio::test]
async fn preload_creates_the_default_template() {
    let registry = Registry::start().await;
    registry.publish(
        "counted@1.0.0",
        json!({"main": "main.js"}),
        &[("main.js", "globalThis.loads = (globalThis.loads ?? 0) + 1")],
    );
    registry.publish_plain("counted@2.0.0");
    let node = Node::start(&[
        UNVERIFIED,
        "--preload",
        "counted@1",
        "--npm-registry",
        &registry.url,
    ])
    .await;
    let client = client_of(&node).await;
    wait_until("the default template", async || {
        node.get("/api/templates/default").await.status() == 200
    })
    .await;
    let code = "[loads, Object.hasOwn(await import('counted'), 'id'), loads]";
    for session in [None, Some("s")] {
        assert_eq!(
            result(&client, json!({"code": code, "session": session})).await,
            json!([1, false, 1])
        );
    }
    assert_eq!(result_from(&client, "", "typeof loads").await, "undefined");
    let tool = run_js_tool(&client).await;
    assert!(
        tool["description"].as_str().unwrap().contains("counted@1)"),
        "{tool}"
    );
    assert_eq!(
        tool["inputSchema"]["properties"]["template"]["type"],
        "string"
    );

    for (arguments, expected) in [
        (
            "template create copy --from s --description copied",
            "copied",
        ),
        ("template share copy", "shared  copied"),
        ("exec --template copy loads+41", "42"),
        ("template show copy", "warm     yes"),
        ("template list", "default"),
    ] {
        let output = run(program()
            .env("MCP_V8_URL", node.url(""))
            .args(arguments.split(' ')))
        .await;
        assert!(
            output.code == Some(0) && output.out.contains(expected),
            "{arguments}: {output:?}"
        );
    }
}

#[tokio::test]
async fn a_setup_file_brings_its_imports_and_an_oversized_one_names_the_limit() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("t")).unwrap();
    let write = |path: &str, text: &str| std::fs::write(directory.path().join(path), text).unwrap();
    write("config.toml", "[templates]\nsize-mb = 16");
    write("t/l.js", "export { n } from './m.js'");
    write("t/m.js", "export const n = 7");
    let config = directory.path().join("config.toml");
    let node = Node::start(&[
        UNVERIFIED,
        "--delta-bytes-max",
        "16777216",
        "--config",
        config.to_str().unwrap(),
    ])
    .await;
    let client = client_of(&node).await;
    let create = async |setup: &str, flags: &str| {
        write("t/s.js", setup);
        let mut command = program();
        command
            .current_dir(&directory)
            .env("MCP_V8_URL", node.url(""));
        run(command
            .args(["template", "create", "x", "t/s.js"])
            .args(flags.split_whitespace()))
        .await
    };
    for (setup, flags) in [
        ("import { n } from './l.js'", "--file t/l.js"),
        ("#!/usr/bin/env node\nimport { n } from '../t/l.js'", ""),
        ("const { n } = require('./l')", ""),
        ("const { n } = await import('./l.js')", ""),
        ("import { n } from './t/m.js'", "--file t/m.js"),
    ] {
        let output = create(setup, flags).await;
        assert_eq!(output.code, Some(0), "{setup}: {output:?}");
        assert_eq!(result_from(&client, "x", "n").await, 7, "{setup}");
    }
    let output = create("const bytes = require('crypto').randomBytes(18 << 20)", "").await;
    assert!(output.err.contains("`size-mb`"), "{output:?}");
}
