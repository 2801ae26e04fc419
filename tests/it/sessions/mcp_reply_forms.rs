//! Text and structured replies, and the images inside a result.

use serde_json::{Value, json};

use crate::support::Node;

const PNG: &str = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==";

/// Returns the result or the error.
async fn call(node: &Node, query: &str, tool: &str, arguments: Value) -> Value {
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}});
    let response = node
        .post_request(&format!("/mcp{query}"))
        .json(&message)
        .send()
        .await;
    let reply: Value = response.expect("a response").json().await.expect("JSON");
    reply.get("result").unwrap_or(&reply["error"]).clone()
}

fn text(reply: &Value) -> &str {
    reply["content"][0]["text"]
        .as_str()
        .unwrap_or_else(|| panic!("{reply}"))
}

#[tokio::test]
async fn each_form_has_what_a_model_needs() {
    let node = Node::start(&[]).await;
    let structured = async |tool, arguments| {
        call(&node, "?replies=structured", tool, arguments).await["structuredContent"].take()
    };
    let run = structured(
        "run_js",
        json!({"code": "1", "session": "s", "wait_for_previous": true}),
    )
    .await;
    assert_eq!(run["notes"], json!(["Session `s` is new."]));
    for (tool, arguments, note) in [
        (
            "execution_start",
            json!({"code": "await new Promise(done => setTimeout(done, 60000))"}),
            "execution_get",
        ),
        (
            "task_create",
            json!({"code": "1", "delay_ms": 60_000}),
            "task_get",
        ),
        (
            "run_js",
            json!({"code": "new File(['a'], 'a.txt')"}),
            "Download:",
        ),
        (
            "run_js",
            json!({"code": "'a'.repeat(100000)"}),
            "resources/read",
        ),
        (
            "session_reset",
            json!({"session": "s", "commit": 0, "wait_for_previous": false}),
            "to restore that state",
        ),
    ] {
        let body = structured(tool, arguments).await;
        assert!(body["notes"].to_string().contains(note), "{body}");
    }
    let branch = call(
        &node,
        "",
        "run_js",
        json!({"code": "const a = 2", "heap": run["heap"]}),
    )
    .await;
    assert_eq!(branch.get("structuredContent"), None);
    let (_, heap) = text(&branch).split_once("Heap: ").expect("the new heap");
    assert_eq!(
        structured("run_js", json!({"code": "a", "heap": heap})).await["result"],
        2
    );
    for query in [
        "?replies=txt",
        "?replies=",
        "?replies=text&replies=structured",
    ] {
        let error = call(&node, query, "run_js", json!({"code": "1"})).await;
        assert!(
            error["message"]
                .to_string()
                .contains("`text` or `structured`"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn images_inside_a_result_reach_the_model() {
    // The URL's form overrides the node's.
    let node = Node::start(&["--mcp-replies", "structured"]).await;
    let setup = "const png = n => Buffer.concat([Buffer.from(input, 'base64'), Buffer.alloc(n)]);
        const item = n => ({ type: 'image', mimeType: 'image/png', data: png(n).toString('base64') });";
    for (value, images, part) in [
        ("['caption', new File([png(0)], 'a.png')]", 1, "caption"),
        (
            "{ before: png(0), after: { shot: new Blob([png(1)]) } }",
            2,
            "before",
        ),
        (
            "{ content: [{ type: 'text', text: 'caption' }, item(30000)] }",
            1,
            "caption",
        ),
        (
            "{ content: [item(0)], structuredContent: { content: [item(0)] } }",
            1,
            "[image/png, 70 bytes]",
        ),
        (
            "[{ type: 'resource', resource: { mimeType: 'image/png', blob: input } }]",
            1,
            "resource",
        ),
        (
            "[new Blob(['<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"9\" height=\"9\"/>'])]",
            1,
            "Blob",
        ),
        (
            "Array.from({ length: 10 }, (_, n) => new Blob([png(n)]))",
            8,
            "2 of the result's images",
        ),
        (
            "[png(0).subarray(0, 24), Buffer.from('GIF89a is a format')]",
            0,
            "Buffer",
        ),
        ("[...Array(100).fill(0), png(0)]", 1, "0"),
        ("{ rows: Array(150000).fill(0), chart: png(0) }", 1, "rows"),
        ("['x'.repeat(1e5), png(0), 'x'.repeat(1e5)]", 1, "xxx"),
        ("{ a: { b: { c: { d: { e: [png(0)] } } } } }", 1, "a"),
        ("new Map([['k', new Set([png(0), png(1)])]])", 2, "Map"),
        ("[new Uint8ClampedArray(png(0))]", 1, "137"),
        (
            "[new DataView(new Uint8Array(png(0)).buffer)]",
            1,
            "DataView",
        ),
        ("[{ shot: png(0), toJSON: () => 'hidden' }]", 1, "shot"),
        ("Array(20).fill(new Blob([png(0)]))", 1, "Blob"),
        ("(all => (all.push(all, png(0)), all))([])", 1, "Circular"),
        ("[new Blob([png(2 ** 20)])]", 0, "result_bytes"),
        (
            "[{ type: 'image', data: 'AAAA' }, Buffer.from('text')]",
            0,
            "AAAA",
        ),
        (
            "{ a: new Blob(), get b() { return new Blob([png(0)]) } }",
            0,
            "Getter",
        ),
    ] {
        let reply = call(
            &node,
            "?replies=text",
            "run_js",
            json!({"code": format!("{setup} ({value})"), "input": PNG}),
        )
        .await;
        let content = reply["content"].as_array().expect("content");
        let blocks: Vec<_> = content
            .iter()
            .filter(|block| block["type"] == "image")
            .collect();
        assert!(
            blocks.len() == images && blocks.iter().all(|block| block["mimeType"] == "image/png"),
            "{value}: {reply}"
        );
        assert!(
            text(&reply).contains(part) && !text(&reply).contains(&PNG[..20]),
            "{value}: {reply}"
        );
    }
}

#[tokio::test]
async fn an_error_prints_its_message_once() {
    let node = Node::start(&[]).await;
    for error in [
        "Object.defineProperty(new Error('unique'), 'name', { value: 'ToolError' })",
        "Object.assign(new Error('unique\\nsecond: line'), { name: 'ToolError', code: 1 })",
        "new (class Refused extends Error { name = 'Denied' })('unique')",
        "new DOMException('unique', 'NotAllowedError')",
        "new TypeError('fetch failed', { cause: new Error('unique') })",
        "new DOMException('unique', { name: 'NotAllowedError', cause: new Error('unique') })",
        "Object.assign(new Error('unique'), { name: 'ToolError', stack: 'Error: unique' })",
    ] {
        let reply = call(
            &node,
            "",
            "run_js",
            json!({"code": format!("throw {error}")}),
        )
        .await;
        assert_eq!(text(&reply).matches("unique").count(), 1, "{reply}");
    }
}
