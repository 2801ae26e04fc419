//! Large integers, lone surrogates and collections in users' JSON. The tests handle JSON as text, so that they round nothing.

use reqwest::{Client, Method};
use serde_json::{Value, json};

use crate::support::{Node, program, run, wait_until};

const SENT: &str =
    r#"[725653563933458433,{"a":-123456789012345678901234567},1000000000000000000,3.10]"#;
const RECEIVED: &str =
    r#"["725653563933458433",{"a":"-123456789012345678901234567"},1000000000000000000,3.1]"#;

async fn send(node: &Node, method: Method, path: &str, body: &str) -> String {
    let request = Client::new()
        .request(method, node.url(path))
        .header("content-type", "application/json")
        .header("accept", "application/json");
    let response = request
        .body(body.to_owned())
        .send()
        .await
        .expect("a response");
    let status = response.status();
    let text = response.text().await.expect("a body");
    assert!(status.is_success(), "{path} {body}: {text}");
    text
}

async fn call_tool(node: &Node, name: &str, arguments: &str) -> Value {
    let body = format!(
        r#"{{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{{"name":"{name}","arguments":{arguments}}}}}"#
    );
    let text = send(node, Method::POST, "/mcp?replies=structured", &body).await;
    serde_json::from_str::<Value>(&text).expect("JSON")["result"]["structuredContent"].take()
}

/// Sends a signal to a task that returns it, and returns the finished task.
async fn echo_signal(node: &Node, value: &str) -> String {
    let task = send(
        node,
        Method::POST,
        "/api/tasks",
        r#"{"code":"await signal('go')"}"#,
    )
    .await;
    let task: Value = serde_json::from_str(&task).expect("JSON");
    let path = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
    send(node, Method::POST, &format!("{path}/signals/go"), value).await;
    wait_until("the task's result", async || {
        send(node, Method::GET, &path, "")
            .await
            .contains("\"result\"")
    })
    .await;
    send(node, Method::GET, &path, "").await
}

#[tokio::test]
async fn large_integers_keep_their_digits() {
    let node = Node::start(&[]).await;
    let request = format!(r#"{{"code":"input","input":{SENT}}}"#);
    for reply in [
        send(&node, Method::POST, "/api/exec", &request).await,
        call_tool(&node, "run_js", &request).await.to_string(),
        echo_signal(&node, SENT).await,
    ] {
        assert!(reply.contains(RECEIVED), "{reply}");
    }
    call_tool(
        &node,
        "tag_put",
        &format!(r#"{{"name":"a","value":{SENT}}}"#),
    )
    .await;
    send(
        &node,
        Method::PUT,
        "/api/tags/b",
        &format!(r#"{{"value":{SENT}}}"#),
    )
    .await;
    let list = call_tool(&node, "tag_list", "{}").await;
    for index in 0..2 {
        let value = &list["tags"][index]["value"];
        assert_eq!(value[0], 725_653_563_933_458_433_u64, "{list}");
        assert_eq!(value[1]["a"], "-123456789012345678901234567", "{list}");
    }
}

#[tokio::test]
async fn lone_surrogates_cost_one_character() {
    let node = Node::start(&[]).await;
    let request = r#"{"code":"'cut \ud83d'"}"#;
    for reply in [
        send(&node, Method::POST, "/api/exec", request).await,
        call_tool(&node, "run_js", request).await.to_string(),
        echo_signal(&node, r#""cut \ud83d""#).await,
    ] {
        assert!(reply.contains("\"result\":\"cut \u{FFFD}\""), "{reply}");
    }
    let raw = send(
        &node,
        Method::POST,
        "/api/exec",
        r#"{"code":"input.charCodeAt(0)","input":"\ud83d"}"#,
    )
    .await;
    assert!(raw.contains("\"result\":55357"), "{raw}");
    send(
        &node,
        Method::PUT,
        "/api/tags/a",
        r#"{"value":"cut \ud83d"}"#,
    )
    .await;
    send(&node, Method::PUT, "/api/tags/b", r#"{"value":1e999}"#).await;
    let list = call_tool(&node, "tag_list", "{}").await;
    assert_eq!(list["tags"][0]["value"], "cut \u{FFFD}", "{list}");
    assert_eq!(list["tags"][1]["value"], "1e999", "{list}");
}

#[tokio::test]
async fn console_keeps_digits_with_and_without_raw_json() {
    let module = include_str!("../../console/lib/json.js").replace("export ", "");
    let print = format!("console.log(JSON.stringify(parseJson({SENT:?})));");
    let code = format!("{module}{print} delete JSON.rawJSON; {print}");
    let output = run(program().args(["exec", &code])).await;
    let lines: Vec<_> = output.out.lines().collect();
    assert_eq!(lines[0], SENT.replace("3.10", "3.1"));
    assert_eq!(lines[1].replace('"', ""), lines[0].replace('"', ""));
}

#[tokio::test]
async fn a_result_is_complete_or_only_text() {
    let node = Node::start(&[]).await;
    let exec = async |code: &str| node.exec(json!({"code": code})).await.1;
    for (code, expected) in [
        (
            "({totals: new Map([['a', 1]])})",
            json!({"totals": {"a": 1}}),
        ),
        (
            "new Set([new Map([['__proto__', new Set('ab')]])])",
            json!([{"__proto__": ["a", "b"]}]),
        ),
        (
            "const set = new Set([1]); [set, new Proxy(set, {})]",
            json!([[1], [1]]),
        ),
        (
            "[require('vm').runInNewContext('({a: new Set([1])})')]",
            json!([{"a": [1]}]),
        ),
        (
            "[new (class {})(), new URL('a:b'), Object(1), undefined, {a: undefined}]",
            json!([{}, "a:b", 1, null, {}]),
        ),
    ] {
        let reply = exec(code).await;
        assert_eq!(reply["result"], expected, "{reply}");
        assert_eq!(reply["warnings"], Value::Null, "{reply}");
    }
    for value in [
        "new Map([[1, 2]])",
        "Promise.resolve(1)",
        "new Error('a')",
        "/a/",
        "1n",
        "() => 1",
        "Symbol()",
        "new Date(NaN)",
        "new Uint8Array(1)",
        "new ArrayBuffer(1)",
        "new Blob(['a'])",
        "new Response('a')",
        "new Headers({a: 'b'})",
        "[1].values()",
        "new (class { #a = 1; get a() { return this.#a } })()",
    ] {
        let reply = exec(&format!("({{rows: new Set([{{a: {value}}}])}})")).await;
        assert_eq!(reply["status"], "completed", "{reply}");
        assert_eq!(reply.get("result"), None, "{reply}");
        assert!(
            reply["warnings"]
                .to_string()
                .contains("result.rows[0].a is"),
            "{reply}"
        );
    }
    let reply = exec("[1, NaN]").await;
    assert_eq!(reply["result"], json!([1, null]), "{reply}");
    assert!(
        reply["warnings"].to_string().contains("result[1] (NaN)"),
        "{reply}"
    );
    let cycle = exec("const map = new Map(); map.set('a', map)").await;
    assert_eq!(cycle.get("result"), None, "{cycle}");
    assert_eq!(cycle["result_truncated"], false, "{cycle}");
}

#[tokio::test]
async fn keys_that_differ_only_in_lone_surrogates_are_not_merged() {
    let node = Node::start(&[]).await;
    let exec = async |code: &str| node.exec(json!({"code": code})).await.1;
    for code in [
        r"new Map([['a\ud800', 1], ['a\ud801', 2]])",
        r"[{'\udc00': 1, '\ufffd': 2}]",
    ] {
        let reply = exec(code).await;
        assert_eq!(reply.get("result"), None, "{reply}");
        let warnings = reply["warnings"].to_string();
        assert!(warnings.contains("only in lone surrogates"), "{reply}");
    }
    let reply = exec(r"const a = {'\ud800': 1}; [a, a, {'\ud801': a}]").await;
    let replaced = json!({"\u{fffd}": 1});
    let expected = json!([replaced, replaced, {"\u{fffd}": replaced}]);
    assert_eq!(reply["result"], expected, "{reply}");
}
