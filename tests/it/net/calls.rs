//! End-to-end tests of `fetch`: entry points, denials, failures, streaming and cancellation.

use std::time::Duration;

use serde_json::{Value, json};

use super::{completed, start_web_and_node};
use crate::support::web_server::WebServer;
use crate::support::{Node, program, run, wait_until};
use crate::tasks;

/// Runs the same code through each entry point: the CLI, HTTP, an MCP tool and a task.
#[tokio::test(flavor = "multi_thread")]
async fn fetch_works_from_every_entry_point() {
    let (web, node) = start_web_and_node(&[]).await;
    let code = format!("(await (await fetch('{}')).json()).path", web.url("/x?y=1"));

    let ended = run(program().args(["exec", "--allow-net", &web.host(), &code])).await;
    assert_eq!(
        (&ended.out[..], ended.code),
        ("'/x?y=1'\n", Some(0)),
        "{}",
        ended.err
    );

    let reply = completed(&node, json!({ "code": code })).await;
    assert_eq!(reply["result"], "/x?y=1");
    let call = &reply["calls"][0];
    assert_eq!(
        (&call["method"], &call["host"]),
        (&json!("GET"), &json!(web.host()))
    );
    assert_eq!(
        (&call["status"], &call["error"]),
        (&json!(200), &Value::Null)
    );
    assert!(call["bytes_received"].as_u64() > Some(10), "{call}");

    let call = json!({
        "jsonrpc": "2.0", "id": 1, "method": "tools/call",
        "params": { "name": "run_js", "arguments": { "code": code } },
    });
    let request = reqwest::Client::new()
        .post(node.url("/mcp?replies=structured"))
        .json(&call);
    let reply = request.header("accept", "application/json").send().await;
    let reply: Value = reply.expect("an answer").json().await.expect("JSON");
    assert_eq!(
        reply["result"]["structuredContent"]["result"], "/x?y=1",
        "{reply}"
    );

    let task = tasks::create(
        &node.url(""),
        &json!({ "code": code }),
        201.try_into().unwrap(),
    )
    .await;
    let task = tasks::wait_for_task_end(&node.url(""), &task).await;
    assert_eq!(task["report"]["result"], "/x?y=1", "{task}");
    assert_eq!(task["report"]["calls"][0]["status"], 200, "{task}");
    assert_eq!(web.requests().len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn uncaught_denial_explains_once() {
    let web = WebServer::start().await;
    let code = format!("await fetch('{}')", web.url("/"));
    let ended = run(program().args(["exec", &code])).await;
    assert_eq!(ended.err.matches("--allow-net").count(), 1, "{ended:?}");
    assert!(
        ended.err.starts_with("TypeError: fetch failed: ") && ended.err.contains("network_denied"),
        "{ended:?}"
    );
}

/// A denied request is never sent, and its error names the flag that would allow it.
#[tokio::test(flavor = "multi_thread")]
async fn denial_names_required_flag() {
    let web = WebServer::start().await;
    let told = "await fetch(input).catch(e => [e.name, e.message, e.cause.code, e.cause.message])";
    let ask = |url: String| json!({ "code": told, "input": url });

    let node = Node::start(&[]).await;
    let refusal = completed(&node, ask(web.url("/"))).await["result"].take();
    assert_eq!(refusal[0], "TypeError");
    assert_eq!(
        (&refusal[1], &refusal[2]),
        (&json!("fetch failed"), &json!("network_denied"))
    );
    let flag = format!("--allow-net {}", web.host());
    assert!(
        refusal[3].as_str().expect("a text").contains(&flag),
        "{refusal}"
    );

    // A request can narrow the node's rules but never widen them.
    let (web, node) = start_web_and_node(&[]).await;
    let less = |allow: Value| json!({ "code": told, "input": web.url("/"), "allow_net": allow });
    for allow in [json!([]), json!(["a.example"])] {
        let refusal = completed(&node, less(allow)).await["result"].take();
        assert_eq!(refusal[2], "network_denied", "{refusal}");
    }
    let other = WebServer::start().await;
    let more = json!({ "code": told, "input": other.url("/"), "allow_net": [other.host()] });
    assert_eq!(completed(&node, more).await["result"][2], "network_denied");
    // The rules also apply to redirect targets.
    let led = web.url(&format!("/to?{}", other.url("/secret")));
    assert_eq!(
        completed(&node, ask(led)).await["result"][2],
        "network_denied"
    );
    assert!(other.requests().is_empty());

    let (status, problem) = node.exec(less(json!(["http://x"]))).await;
    assert_eq!(
        (status.as_u16(), &problem["field"]),
        (400, &json!("allow_net")),
        "{problem}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn failures_have_error_codes() {
    let (web, node) = start_web_and_node(&[]).await;
    // Get a closed port by stopping a server.
    let gone = WebServer::start().await;
    let gone_url = gone.url("/");
    let refused = Node::start(&["--allow-net", &gone.host()]).await;
    drop(gone);
    let told = "await fetch(input).then(r => r.text()).catch(e => (e.cause ?? e).code)";
    let reply = completed(&refused, json!({ "code": told, "input": gone_url })).await;
    assert_eq!(reply["result"], "connection_refused");
    assert_eq!(reply["calls"][0]["error"], "connection_refused");

    let reply = completed(
        &node,
        json!({
            "code": "const r = await fetch(input.url, { method: 'POST', body: 'é', headers: { 'x-a': '1' } });
                     const { method, headers, body } = await r.json();
                     [r.status, r.ok, method, headers['x-a'], headers['content-type'], body]",
            "input": { "url": web.url("/status/404") },
        }),
    );
    let expected = json!([404, false, "POST", "1", "text/plain;charset=UTF-8", "é"]);
    assert_eq!(reply.await["result"], expected);
}

/// A script can read an endless body for as long as it wants, and the connection closes when it stops.
#[tokio::test(flavor = "multi_thread")]
async fn bodies_are_streams_with_a_bounded_memory() {
    let (web, node) = start_web_and_node(&[]).await;
    let first = "const reader = (await fetch(input)).body.getReader();
                 let text = ''; while (text.length < 20) text += new TextDecoder().decode((await reader.read()).value);
                 await reader.cancel(); text.slice(0, 10)";
    let reply = completed(&node, json!({ "code": first, "input": web.url("/drip") })).await;
    assert_eq!(reply["result"], "drop\ndrop\n");

    // The body is far larger than the run's memory limit.
    let count =
        "let n = 0; for await (const part of (await fetch(input)).body) n += part.length; n";
    let body = json!({ "code": count, "input": web.url("/large/100"), "array_buffer_mb": 16, "memory_mb": 64 });
    assert_eq!(completed(&node, body).await["result"], 100 << 20);

    // A call with an unread body ends with its run.
    let unread = json!({ "code": "(await fetch(input)).status", "input": web.url("/large/9") });
    let reply = completed(&node, unread).await;
    assert_eq!(reply["result"], 200);
    assert!(
        reply["warnings"][0]
            .as_str()
            .expect("a warning")
            .contains("response body"),
        "{reply}"
    );
}

/// The node reads ahead, so a call with a short unread body finishes soon and its end is reported.
#[tokio::test(flavor = "multi_thread")]
async fn unread_body_finishes_promptly() {
    let (web, node) = start_web_and_node(&["--net-run-calls-max", "2"]).await;
    let heads = "let ok = 0;
                 while (ok < 10) {
                   try { ok += (await fetch(input)).ok; } catch { await new Promise(go => setTimeout(go, 5)); }
                 }
                 ok";
    let reply = completed(
        &node,
        json!({ "code": heads, "input": web.url("/large/1") }),
    );
    assert_eq!(reply.await["result"], 10);

    let end = "const reader = (await fetch(input)).body.getReader();
               let left = 1 << 20; while (left > 0) left -= (await reader.read()).value.length;
               await reader.closed; left";
    let reply = completed(&node, json!({ "code": end, "input": web.url("/large/1") }));
    assert_eq!(reply.await["result"], 0);
}

/// A call ends with its run, however the run ends.
#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_is_stopped_ends_its_calls() {
    let (web, node) = start_web_and_node(&[]).await;
    let body =
        json!({ "code": "await fetch(input)", "input": web.url("/held"), "timeout_ms": 300 });
    let (_, reply) = node.exec(body).await;
    assert_eq!(reply["status"], "timed_out", "{reply}");
    assert_eq!(reply["calls"][0]["host"], web.host());
    wait_until("no open call", async || {
        let metrics = node.get("/metrics").await.text().await.expect("a text");
        metrics.contains("\nmcp_v8_net_open_calls 0\n")
    })
    .await;
    let aborted = "const stop = new AbortController(); setTimeout(() => stop.abort(), 50);
                   await fetch(input, { signal: stop.signal }).catch(e => e.name)";
    let began = std::time::Instant::now();
    let reply = completed(&node, json!({ "code": aborted, "input": web.url("/held") })).await;
    assert_eq!(reply["result"], "AbortError");
    assert!(began.elapsed() < Duration::from_secs(20));
}

#[tokio::test]
async fn an_invalid_proxy_variable_stops_only_a_node_that_needs_it() {
    let exec = async |flags: &[&str]| {
        let mut command = program();
        command.env("HTTPS_PROXY", "http://ana:secret@localhost:port");
        run(command.arg("exec").args(flags).arg("1")).await
    };
    let refused = exec(&["--allow-net", "127.0.0.1"]).await;
    assert_ne!(refused.code, Some(0));
    assert!(
        refused.err.contains("HTTPS_PROXY") && !refused.err.contains("secret"),
        "{refused:?}"
    );
    assert_eq!(exec(&[]).await.code, Some(0));
}
