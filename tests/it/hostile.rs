//! Tests that scripts which loop, exhaust memory or flood the server cannot take the node down.

use futures::future::join_all;
use serde_json::{Value, json};

use crate::support::{Node, wait_until};

/// Scripts that never terminate.
pub const ENDLESS: &[&str] = &[
    "for (;;);",
    "for (;;) await 0",
    "const f = () => Promise.resolve().then(f); f()",
    "const f = () => queueMicrotask(f); f()",
    "const f = () => setTimeout(f); f()",
    "/^(a+)+$/.test('a'.repeat(60) + 'b')",
    "try { for (;;); } finally { for (;;); }",
    "for (;;) try { (function f() { f() })() } catch {}",
    "for (;;) console.log('x')",
    "({ toJSON() { for (;;); } })",
];

/// Scripts that exhaust memory, each with the expected status and error code.
pub const MEMORY: &[(&str, &str, &str)] = &[
    ("new Array(1e9).fill(0)", "out_of_memory", "heap_limit"),
    (
        "const all = []; for (let s = 'x'; ; s = s.length < 1e6 ? s + s : s) all.push(s.split(''))",
        "out_of_memory",
        "heap_limit",
    ),
    ("let s = 'x'; for (;;) s += s", "failed", "script_error"),
    (
        "let s = 'x'; for (;;) { s += s; s.charCodeAt(0) }",
        "out_of_memory",
        "heap_limit",
    ),
    (
        "const m = new Map(); for (let i = 0; ; i++) m.set(i, {i})",
        "out_of_memory",
        "heap_limit",
    ),
    (
        "new ArrayBuffer(2 * 2 ** 30)",
        "out_of_memory",
        "array_buffer_limit",
    ),
    (
        "const m = new WebAssembly.Memory({initial: 1}); for (;;) { const n = m.grow(256); \
             new Uint8Array(m.buffer, n * 65536).fill(1) }",
        "out_of_memory",
        "memory_limit",
    ),
];

/// Scripts whose result throws or misbehaves while it is rendered.
pub const RESULTS: &[&str] = &[
    "({ get a() { throw new RangeError('seen') } })",
    "({ toJSON() { throw 1 } })",
    "new Proxy({}, { ownKeys() { throw 1 }, get() { throw 2 }, getPrototypeOf() { throw 3 } })",
    "const r = Proxy.revocable({}, {}); r.revoke(); r.proxy",
    "Object.prototype.then = 5; Object.prototype.toJSON = () => 'p'; ({a: 1})",
    "class A { get [Symbol.toStringTag]() { throw 1 } } new A",
    "globalThis.JSON = null; globalThis.Object = null; globalThis.String = null; ({a: 1})",
    "delete globalThis.console; [1]",
];

/// Scripts that throw values which are hard to render.
pub const THROWN: &[&str] = &[
    "throw { get message() { throw 1 }, get stack() { for (;;); }, get name() { throw 2 } }",
    "throw new Proxy({}, { get() { throw 1 } })",
    "Promise.reject(null)",
    "const e = new Error('x'); Object.defineProperty(e, 'stack', { get() { throw 1 } }); throw e",
    "throw Symbol('s')",
];

/// With the default limits, either the heap limit or the memory limit can be hit first. A small heap makes the outcome
/// deterministic, and fills sooner.
const SMALL_HEAP: [&str; 2] = ["--heap-mb", "64"];

async fn assert_serves(server: &Node) {
    assert_eq!(server.run("1 + 2").await["result"], 3);
}

/// Non-terminating scripts are stopped at their deadline.
#[tokio::test(flavor = "multi_thread")]
async fn endless_code_times_out() {
    let server = Node::start(&[]).await;
    for code in ENDLESS {
        let got = server
            .exec_ok(json!({"code": code, "timeout_ms": 300}))
            .await;
        assert_eq!(got["status"], "timed_out", "{code}: {}", got["error"]);
        assert_eq!(got["error"]["code"], "timeout");
    }
    assert_serves(&server).await;
}

/// Each way of exhausting memory produces its specific error code.
#[tokio::test(flavor = "multi_thread")]
async fn memory_exhaustion_reports_specific_error() {
    let server = Node::start(&SMALL_HEAP).await;
    for (code, status, error) in MEMORY {
        let got = server.run(code).await;
        assert_eq!(
            (&got["status"], &got["error"]["code"]),
            (&json!(status), &json!(error)),
            "{code}: {got}"
        );
    }
    assert_serves(&server).await;
}

/// Doubles a string and retains flattened copies of it, so the heap limit is hit first.
#[tokio::test(flavor = "multi_thread")]
async fn doubled_strings() {
    let server = Node::start(&SMALL_HEAP).await;
    let code = "const kept = []; let s = 'x'; for (;;) { \
                if (s.length < 2 ** 22) s += s; kept.push(Array.from(s.slice(0, 1000)).join('') + s); \
                kept.at(-1).charCodeAt(5); JSON.stringify(kept.at(-1)) }";
    let got = server.run(code).await;
    assert_eq!(got["status"], "out_of_memory", "{got}");
    assert_eq!(got["error"]["code"], "heap_limit", "{got}");
    assert_serves(&server).await;
}

/// Unbounded recursion is an ordinary error, both in the JSON parser and in user code.
#[tokio::test(flavor = "multi_thread")]
async fn deep_recursion() {
    let server = Node::start(&[]).await;
    let got = server.run("JSON.parse('['.repeat(1e6))").await;
    assert_eq!(
        (&got["status"], &got["error"]["name"]),
        (&json!("failed"), &json!("SyntaxError"))
    );
    let got = server.run("const f = () => f() + 1; f()").await;
    assert_eq!(got["error"]["code"], "stack_overflow", "{got}");
    // Rendering a deeply nested result must not crash the worker.
    let got = server
        .run("let a = []; for (let i = 0; i < 1e5; i++) a = [a]; a")
        .await;
    assert_ne!(got["status"], "crashed", "{got}");
    assert_serves(&server).await;
}

/// Deeply nested brackets or operators crash neither the compiler nor the TypeScript parser.
#[tokio::test(flavor = "multi_thread")]
async fn deep_source() {
    let server = Node::start(&[]).await;
    let mut crashed = Vec::new();
    for part in ["[", "(", "-~", "!", "{", "a.b?", "`${", "<", "x=>", "if(1)"] {
        for end in ["", "1"] {
            for language in ["js", "ts", "auto"] {
                let code = format!("{}{end}", part.repeat(150_000));
                let mut body = json!({ "code": code });
                if language != "auto" {
                    body["language"] = json!(language);
                }
                let got = server.exec_ok(body).await;
                if got["status"] == "crashed" {
                    crashed.push(format!(
                        "{part:?} … {end:?} as {language}: {}",
                        got["error"]["message"]
                    ));
                }
            }
        }
    }
    assert_serves(&server).await;
    assert!(crashed.is_empty(), "{crashed:#?}");
}

/// A million timers all fire if there is enough memory. Otherwise the run fails with `heap_limit`.
#[tokio::test(flavor = "multi_thread")]
async fn a_million_timers() {
    let server = Node::start(&[]).await;
    let code = "let n = 0; for (let i = 0; i < 1e6; i++) setTimeout(() => { if (++n === 1e6) console.log('all') }, i % 10); 1";
    let got = server
        .exec_ok(json!({"code": code, "heap_mb": 512, "memory_mb": 1024, "timeout_ms": 120_000}))
        .await;
    assert_eq!(
        (&got["status"], &got["output"]),
        (&json!("completed"), &json!("all\n")),
        "{got}"
    );
    let got = server.exec_ok(json!({"code": code, "heap_mb": 16})).await;
    assert_eq!(got["error"]["code"], "heap_limit", "{got}");
    assert_serves(&server).await;
}

/// For 100 MB of console output, the head and tail are retained and the total size is reported.
#[tokio::test(flavor = "multi_thread")]
async fn truncates_output_flood() {
    let server = Node::start(&[]).await;
    let code = "console.log('HEAD'); const line = 'x'.repeat(999); \
                for (let i = 0; i < 100_000; i++) console.log(line); console.log('TAIL')";
    let got = server
        .exec_ok(json!({"code": code, "timeout_ms": 60_000}))
        .await;
    assert_eq!(got["status"], "completed", "{}", got["error"]);
    assert_eq!(
        (&got["truncated"], &got["output_bytes"]),
        (&json!(true), &json!(100_000_010))
    );
    let output = got["output"].as_str().expect("text");
    assert!(output.starts_with("HEAD\nxxx") && output.ends_with("xxx\nTAIL\n"));
    assert!(output.len() < (1 << 20) + 200, "{}", output.len());
    assert_serves(&server).await;
}

/// A result that throws during rendering breaks neither the node nor the response.
#[tokio::test(flavor = "multi_thread")]
async fn hostile_results() {
    let server = Node::start(&[]).await;
    for code in RESULTS {
        let got = server.run(code).await;
        assert!(
            got["status"] == "completed" || got["status"] == "failed",
            "{code}: {got}"
        );
        assert_serves(&server).await;
    }
    // The same applies to thrown values.
    for code in THROWN {
        let got = server
            .exec_ok(json!({"code": code, "timeout_ms": 2_000}))
            .await;
        assert!(
            got["status"] == "failed" || got["status"] == "timed_out",
            "{code}: {got}"
        );
        assert!(got["error"]["code"].is_string(), "{code}: {got}");
    }
}

/// Sends more requests than the run slots and the queue can hold. Admitted requests are served, the rest get 429 with
/// `Retry-After`, and no processes or file descriptors leak.
#[tokio::test(flavor = "multi_thread")]
async fn sheds_request_flood_without_leaks() {
    let server = Node::start(&[
        "--runs-max",
        "4",
        "--runs-ready",
        "4",
        "--queue-max",
        "8",
        "--timeout-secs",
        "2",
    ])
    .await;
    assert_serves(&server).await;
    let (processes, descriptors) = server.wait_until_idle().await;
    let flood = join_all((0..100).map(async |i| {
        let hostile = [
            "for (;;);",
            "new Array(1e9).fill(0)",
            "for (;;) console.log('x')",
            "i = 1",
        ];
        let body = json!({"code": hostile[i % 4], "timeout_ms": 500});
        let response = server.post_exec(&body).await;
        let retry = response.headers().get("retry-after").cloned();
        let status = response.status().as_u16();
        let body: Value = response.json().await.expect("JSON");
        (status, retry, body)
    }));
    let mut refused = 0;
    for (status, retry, body) in flood.await {
        match status {
            200 => assert!(body["status"] != "crashed", "{body}"),
            429 => {
                refused += 1;
                assert_eq!(body["code"], "queue_full");
                let seconds = retry
                    .expect("Retry-After")
                    .to_str()
                    .ok()
                    .and_then(|s| s.parse::<u64>().ok());
                assert!(seconds.is_some_and(|seconds| seconds >= 1));
            }
            other => panic!("{other}: {body}"),
        }
    }
    assert!((1..=88).contains(&refused), "{refused} refused");
    assert_serves(&server).await;
    let mut now = (0, 0);
    wait_until("processes and descriptors", async || {
        now = server.wait_until_idle().await;
        // The client's keep-alive connections also use file descriptors.
        now.0 == processes && now.1 <= descriptors + 100
    })
    .await;
    // A second flood does not increase resource usage further.
    let body = json!({"code": "1", "timeout_ms": 500});
    join_all((0..100).map(|_| server.post_exec(&body))).await;
    let again = server.wait_until_idle().await;
    assert_eq!(again.0, processes);
    assert!(again.1 <= now.1 + 20, "{again:?} after {now:?}");
}
