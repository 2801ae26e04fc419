//! What a model reads: the tool list, the text of replies, and the files and images that come with them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::mcp::{call, post, result};
use crate::support::Node;

async fn run_js(node: &Node, arguments: Value) -> Value {
    call(node, "run_js", arguments, None).await
}

fn text(reply: &Value) -> &str {
    let text = reply["content"][0]["text"].as_str();
    text.unwrap_or_else(|| panic!("{reply}"))
}

pub async fn request(node: &Node, method: &str, params: Value) -> Value {
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let reply = post(node).body(body.to_string()).send().await;
    result(reply.expect("a response")).await
}

async fn read(node: &Node, link: &Value) -> Value {
    assert_eq!(link["type"], "resource_link", "{link}");
    request(node, "resources/read", json!({"uri": link["uri"]})).await["contents"][0].clone()
}

/// Fetches the first download URL in a reply's list of links.
async fn download(reply: &Value) -> reqwest::Response {
    let links = reply["content"][2]["text"].as_str().expect("the links");
    let (_, urls) = links.split_once("Download:\n").expect("a URL");
    let response = reqwest::get(urls.lines().next().expect("a URL")).await;
    response
        .expect("a response")
        .error_for_status()
        .expect("the file")
}

#[tokio::test]
async fn tool_list_describes_this_server() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("config.toml");
    let settings = "allow-net = ['api.example']\n[secrets.API_KEY]\nvalue = 'hunter2-hunter2'\nhosts = ['api.example']";
    std::fs::write(&config, settings).expect("the file is written");
    let mount = format!("data={}", directory.path().display());
    let node = Node::start(&["--config", &config.to_string_lossy(), "--mount", &mount]).await;
    let list = request(&node, "tools/list", json!({})).await;
    let description = list["tools"][0]["description"].as_str().expect("a text");
    for part in [
        "/workspace",
        "/mnt/data (read-only)",
        "process.env.API_KEY (for api.example)",
        "node:sqlite",
        "node:test",
    ] {
        assert!(description.contains(part), "{part}: {description}");
    }
    assert!(!list.to_string().contains("hunter2"));
}

#[tokio::test]
async fn text_is_compact_and_structured_content_is_unchanged() {
    let node = Node::start(&[]).await;
    let numbers = json!((0..150).collect::<Vec<_>>()).to_string();
    for (code, expected) in [
        ("'a\\n\"b\"'", "a\n\"b\""),
        ("Array.from({length: 150}, (_, i) => i)", &numbers),
        ("[{__proto__: null, a: 'x'}]", r#"[{"a":"x"}]"#),
        (
            "({a: {b: {c: {d: {e: {f: {g: {h: [1]}}}}}}}})",
            r#"{"a":{"b":{"c":{"d":{"e":{"f":{"g":{"h":[1]}}}}}}}}"#,
        ),
        (
            "({a: undefined, b: new Set([1])})",
            "{ a: undefined, b: Set(1) { 1 } }",
        ),
    ] {
        let reply = run_js(&node, json!({"code": code})).await;
        assert_eq!(text(&reply), format!("Result:\n{expected}"), "{code}");
        let (_, http) = node.exec(json!({"code": code})).await;
        assert_eq!(
            reply["structuredContent"]["result_text"],
            http["result_text"]
        );
    }
    let long = run_js(&node, json!({"code": "Array(20000).fill('row')"})).await;
    assert!(text(&long).contains("of 120001 bytes omitted"), "{long}");
    let frameless = "Error.stackTraceLimit = 0; throw new Error('only once')";
    let failed = run_js(&node, json!({"code": frameless})).await;
    assert_eq!(text(&failed).matches("only once").count(), 1, "{failed}");
}

#[tokio::test]
async fn common_mistakes_get_hints() {
    let node = Node::start(&[]).await;
    for (code, hint) in [
        (
            "require('fs').readFileSync('/home/ada/sales.csv')",
            "host's files are not visible",
        ),
        ("setTimeout(() => {}, 1).unref()", "node:timers"),
        ("describe('a', () => {})", "node:test"),
    ] {
        let reply = run_js(&node, json!({"code": code})).await;
        assert!(text(&reply).contains(hint), "{code}: {reply}");
    }
}

#[tokio::test]
async fn returned_file_becomes_a_link() {
    let node = Node::start(&[]).await;
    for session in [None, Some("s")] {
        let code = "new File(['a,b\\n'], 'März 1.csv', {type: 'text/x-table'})";
        let reply = run_js(&node, json!({"code": code, "session": session})).await;
        let link = &reply["content"][1];
        assert_eq!(
            (&link["name"], &link["size"]),
            (&json!("März 1.csv"), &json!(4)),
            "{reply}"
        );
        assert_eq!(read(&node, link).await["text"], "a,b\n");
        let response = download(&reply).await;
        assert_eq!(response.headers()["content-type"], "text/x-table");
        assert_eq!(response.headers()["content-security-policy"], "sandbox");
        assert_eq!(response.text().await.expect("a body"), "a,b\n");
        let id = reply["structuredContent"]["execution_id"]
            .as_str()
            .expect("an id");
        assert_eq!(
            node.get(&format!("/api/executions/{id}/files/other"))
                .await
                .status(),
            404
        );
    }
    let large = run_js(
        &node,
        json!({"code": "new File([new Uint8Array(2e6)], 'a.bin')"}),
    )
    .await;
    assert!(
        text(&large).contains("2000000 bytes of the File \"a.bin\" exceed `result_bytes`"),
        "{large}"
    );
    assert_eq!(large["isError"], true);
    assert_eq!(large["content"][1], Value::Null);
}

#[tokio::test]
async fn run_js_accepts_and_returns_files() {
    let node = Node::start(&[]).await;
    for (session, scheme) in [(None, "exec://"), (Some("a/b"), "workspace://a%2Fb/")] {
        let arguments = json!({
            "code": "import fs from 'fs'; fs.mkdirSync('out'); fs.writeFileSync('out/bytes', fs.readFileSync('in').reverse())",
            "files": {"in": {"base64": "AP8="}},
            "return_files": ["out"],
            "session": session,
        });
        let reply = run_js(&node, arguments).await;
        let link = &reply["content"][1];
        assert!(
            link["uri"]
                .as_str()
                .is_some_and(|it| it.starts_with(scheme)),
            "{reply}"
        );
        assert_eq!(read(&node, link).await["blob"], "/wA=");
        assert_eq!(
            reply["structuredContent"]["files"],
            json!({"out/bytes": {"base64": "/wA="}})
        );
        assert!(!text(&reply).contains("Warning"), "{reply}");
    }
    // A session's file is linked even if it exceeds `result_bytes`.
    let code = "fs.writeFileSync('large', Buffer.alloc(2e6, 1))";
    let reply = run_js(
        &node,
        json!({"code": code, "return_files": ["large"], "session": "a/b"}),
    )
    .await;
    assert_eq!(download(&reply).await.content_length(), Some(2_000_000));
    assert_eq!(reply["structuredContent"]["status"], "completed");
}

#[tokio::test]
async fn warns_when_files_are_discarded() {
    let node = Node::start(&[]).await;
    let code = "const fs = require('fs'); fs.mkdirSync('out'); for (const path of ['out/lost', 'wanted', '/tmp/a']) fs.writeFileSync(path, 'x')";
    let reply = run_js(
        &node,
        json!({"code": code, "files": {"given": "x"}, "return_files": ["wanted"]}),
    )
    .await;
    assert!(
        text(&reply).contains("discarded, including out/lost. "),
        "{reply}"
    );
    assert_eq!(
        reply["structuredContent"]["warnings"]
            .as_array()
            .map(Vec::len),
        Some(1)
    );
    let kept = run_js(&node, json!({"code": code, "session": "s"})).await;
    assert!(!text(&kept).contains("Warning"), "{kept}");
    // Programs that use the HTTP API often write scratch files deliberately.
    assert_eq!(
        node.exec(json!({"code": code})).await.1.get("warnings"),
        None
    );
}

#[tokio::test]
async fn svg_result_also_comes_as_png() {
    // With one run slot, rendering must not wait for the slot of its own run.
    let node = Node::start(&["--runs-max", "1"]).await;
    let svg = r#"<svg xmlns="http://www.w3.org/2000/svg" width="40" height="20"><text y="15">Sales</text></svg>"#;
    for (code, session, index) in [("input", None, 1), ("Buffer.from(input)", Some("s"), 2)] {
        let reply = run_js(
            &node,
            json!({"code": code, "input": svg, "session": session}),
        )
        .await;
        let image = &reply["content"][index];
        assert_eq!(image["mimeType"], "image/png", "{reply}");
        let png = BASE64_STANDARD.decode(image["data"].as_str().expect("base64"));
        assert!(png.expect("base64").starts_with(b"\x89PNG"));
        assert!(!text(&reply).contains("<Buffer"), "{reply}");
    }
    let (_, http) = node
        .exec(json!({"code": "Buffer.from(input)", "input": svg}))
        .await;
    assert_eq!(http["picture"]["media_type"], "image/svg+xml");
    assert_eq!(http["picture_png"]["media_type"], "image/png");
    let broken = run_js(&node, json!({"code": "'<svg><g></svg>'"})).await;
    assert_eq!(broken["isError"], false);
    assert!(
        text(&broken).contains("could not be rendered as PNG"),
        "{broken}"
    );
}

#[tokio::test]
async fn execution_start_defaults_to_the_maximum_timeout() {
    let node = Node::start(&["--timeout-secs", "1", "--timeout-secs-max", "2"]).await;
    let started = call(&node, "execution_start", json!({"code": "for (;;);"}), None).await;
    let id = &started["structuredContent"]["execution_id"];
    let ended = call(
        &node,
        "execution_get",
        json!({"execution_id": id, "wait_ms": 60_000}),
        None,
    )
    .await;
    assert!(text(&ended).contains("after 2000 ms"), "{ended}");
}

#[tokio::test]
async fn session_tools_compare_branches_and_undo_runs() {
    let node = Node::start(&[]).await;
    let tool = async |name, arguments| call(&node, name, arguments, None).await;
    run_js(&node, json!({"code": "const fs = require('fs'); fs.writeFileSync('a.txt', 'one\\n')", "session": "p"})).await;
    tool("session_fork", json!({"session": "p", "name": "cafe"})).await;
    run_js(
        &node,
        json!({"code": "fs.writeFileSync('a.txt', 'two\\n'); 'x'.repeat(5000)", "session": "cafe"}),
    )
    .await;
    let diff = tool(
        "session_diff",
        json!({"session": "p", "to": "cafe", "patch": true}),
    )
    .await;
    assert_eq!(
        text(&diff),
        "changed a.txt (4 to 4 bytes)\n\ndiff --git a/a.txt b/a.txt\nindex 5626abf0f72e..f719efd430d5 100644\n\
         --- a/a.txt\n+++ b/a.txt\n@@ -1 +1 @@\n-one\n+two"
    );

    let log = tool("session_log", json!({"session": "cafe"})).await;
    assert!(
        text(&log).len() < 600 && text(&log).contains("[5000 bytes in all]"),
        "{log}"
    );
    let heap = text(&log)
        .split_whitespace()
        .nth(1)
        .expect("an abbreviated heap id");
    let same = tool(
        "session_diff",
        json!({"session": "cafe", "from": 2, "to": heap}),
    )
    .await;
    assert_eq!(text(&same), "No variables or files differ.");

    let too_far = tool("session_reset", json!({"session": "cafe", "commit": -3})).await;
    assert!(
        text(&too_far).contains("the session has 2 runs"),
        "{too_far}"
    );
    let undone = tool("session_reset", json!({"session": "cafe", "commit": -1})).await;
    assert_eq!(undone["structuredContent"]["commits"], 1, "{undone}");
}

#[tokio::test]
async fn replies_are_short_and_explain_surprises() {
    let node = Node::start(&[]).await;
    let svg = r#"<svg width="60" height="30"><text y="20">売上</text></svg>"#;
    let chart = run_js(&node, json!({"code": "input", "input": svg})).await;
    assert_eq!(chart["structuredContent"]["result"], svg);
    assert_eq!(chart["content"][1]["mimeType"], "image/png");
    assert!(
        !text(&chart).contains("<svg") && text(&chart).contains('売'),
        "{chart}"
    );

    let rows = "Array.from({length: 80}, (_, id) => ({id, note: id ? 'a' : undefined}))";
    let rows = run_js(&node, json!({"code": rows})).await;
    assert!(
        text(&rows).contains(r#"[{"id":0},{"id":1,"note":"a"}"#),
        "{rows}"
    );

    for (session, code, is_new) in [
        ("sales", "const total = 4", true),
        ("sales", "total", false),
        ("sale", "total", true),
    ] {
        let reply = run_js(&node, json!({"code": code, "session": session})).await;
        let note = format!("Session `{session}` is new.");
        assert_eq!(text(&reply).contains(&note), is_new, "{reply}");
    }

    let from_template = json!({"code": "total", "template": "t"});
    let missing = run_js(&node, from_template.clone()).await;
    assert!(text(&missing).contains("template_create"), "{missing}");
    for (session, is_error) in [("sales", false), ("sale", true)] {
        let reply = call(
            &node,
            "template_create",
            json!({"session": session, "name": "t"}),
            None,
        )
        .await;
        assert_eq!(reply["isError"], is_error, "{reply}");
    }
    assert_eq!(text(&run_js(&node, from_template).await), "Result:\n4");
}

#[tokio::test]
async fn changed_files_are_named_and_linked() {
    let node = Node::start(&[]).await;
    let code = "require('fs').writeFileSync('r.docx', 'ab')";
    let reply = run_js(&node, json!({"code": code, "session": "s"})).await;
    assert!(
        text(&reply).contains("Changed files:\nr.docx (2 bytes)"),
        "{reply}"
    );
    assert!(
        reply["content"][1]["mimeType"]
            .to_string()
            .contains("wordprocessingml")
    );
    assert_eq!(read(&node, &reply["content"][1]).await["text"], "ab");
}
