//! Tests of the per-run limits on memory, stack, time and sizes.

use std::process::Command;

use serde_json::{Value, json};

use crate::support::Node;

/// Returns code that retains `count` MiB on the JavaScript heap.
fn hold_mib(count: u64) -> String {
    format!(
        "const a = []; for (let i = 0; i < {count}; i++) a.push(new Array(131072).fill(i + 0.5)); a.length"
    )
}

fn assert_ended(got: &Value, status: &str, code: &str) {
    assert_eq!(
        (&got["status"], &got["error"]["code"]),
        (&json!(status), &json!(code)),
        "{got}"
    );
}

/// At three heap limits, an allocation below the limit succeeds and one above it fails.
#[tokio::test(flavor = "multi_thread")]
async fn heap() {
    let server = Node::start(&[]).await;
    for (heap_mb, under, over) in [(16, 9, 20), (64, 50, 70), (512, 480, 530)] {
        let body = |mib| json!({"code": hold_mib(mib), "heap_mb": heap_mb, "memory_mb": 1024});
        let got = server.exec_ok(body(under)).await;
        assert_eq!(
            (&got["status"], &got["result"]),
            (&json!("completed"), &json!(under)),
            "{got}"
        );
        assert_ended(
            &server.exec_ok(body(over)).await,
            "out_of_memory",
            "heap_limit",
        );
    }
}

/// Garbage collection may be infrequent, but it runs before garbage fills a small limit.
#[tokio::test(flavor = "multi_thread")]
async fn old_generation_garbage_does_not_exhaust_limit() {
    let server = Node::start(&[]).await;
    // V8 learns to allocate literals directly in the old generation. Class instances get there by surviving.
    let (literal, made) = (
        "{l: tree(n - 1), r: tree(n - 1)}",
        "new Node(tree(n - 1), tree(n - 1))",
    );
    for (node, depth, mb) in [
        (literal, 16, 24),
        (literal, 16, 48),
        (made, 16, 24),
        (made, 19, 256),
    ] {
        let code = format!(
            "class Node {{ constructor(l, r) {{ this.l = l; this.r = r }} }}
            const tree = n => n ? {node} : null; for (let i = 0; i < 30; i++) tree({depth}); 0"
        );
        let got = server
            .exec_ok(json!({"code": code, "heap_mb": mb, "memory_mb": mb}))
            .await;
        assert_eq!(got["status"], "completed", "{node} in {mb} MiB: {got}");
    }
}

/// The limit applies to the total size of all live ArrayBuffers. Collected buffers do not count.
#[tokio::test(flavor = "multi_thread")]
async fn array_buffers() {
    let server = Node::start(&[]).await;
    let body = |code| json!({"code": code, "array_buffer_mb": 8});
    let got = server
        .exec_ok(body("new ArrayBuffer(7 << 20).byteLength"))
        .await;
    assert_eq!(got["result"], 7 << 20, "{got}");
    let got = server.exec_ok(body("new ArrayBuffer(9 << 20)")).await;
    assert_ended(&got, "out_of_memory", "array_buffer_limit");
    let two = "[new Uint8Array(5 << 20), new Uint8Array(5 << 20)].length";
    assert_ended(
        &server.exec_ok(body(two)).await,
        "out_of_memory",
        "array_buffer_limit",
    );
    // Repeated allocation failures are not mistaken for a full heap, and the heap limit still applies afterwards.
    let again =
        "let n = 0; for (let i = 0; i < 3; i++) try { new ArrayBuffer(9 << 20) } catch { n++ }; n";
    assert_eq!(server.exec_ok(body(again)).await["result"], 3);
    let code = format!("{again}; {}", hold_mib(20));
    let got = server
        .exec_ok(json!({"code": code, "array_buffer_mb": 8, "heap_mb": 16}))
        .await;
    assert_ended(&got, "out_of_memory", "heap_limit");
    let dropped = "let n = 0; for (let i = 0; i < 100; i++) n += new Uint8Array(5 << 20).length; n";
    assert_eq!(
        server.exec_ok(body(dropped)).await["result"],
        100 * (5 << 20)
    );
}

/// A larger stack allows deeper recursion, and stack overflow has its own error code.
#[tokio::test(flavor = "multi_thread")]
async fn stack() {
    let server = Node::start(&[]).await;
    let code = "const f = n => n === 0 ? 0 : 1 + f(n - 1); f(5000)";
    let got = server.exec_ok(json!({"code": code, "stack_kb": 100})).await;
    assert_ended(&got, "failed", "stack_overflow");
    assert_eq!(
        server.exec_ok(json!({ "code": code })).await["result"],
        5000
    );
    let got = server
        .exec_ok(json!({"code": "[1 + 2]", "stack_kb": 1}))
        .await;
    assert_eq!(got["result"], json!([3]), "{got}");
    let deep = "let d = 0; const f = () => { d++; f() }; try { f() } catch {} d";
    let got = server
        .exec_ok(json!({"code": deep, "stack_kb": 8192}))
        .await;
    assert!(
        got["result"].as_u64().is_some_and(|depth| depth > 50_000),
        "{got}"
    );
}

/// The wall-clock timeout can come from either request field or from the flags.
#[tokio::test(flavor = "multi_thread")]
async fn wall_clock() {
    let server = Node::start(&["--timeout-secs", "1", "--timeout-secs-max", "2"]).await;
    for (body, ms) in [
        (
            json!({"code": "for (;;);", "timeout_ms": 200}),
            200.0..900.0,
        ),
        (
            json!({"code": "await new Promise(r => setTimeout(r, 60000))", "timeout_ms": 200}),
            200.0..900.0,
        ),
        (json!({"code": "for (;;);"}), 1000.0..1900.0),
        (
            json!({"code": "for (;;);", "timeout_ms": 2000}),
            2000.0..2900.0,
        ),
    ] {
        let got = server.exec_ok(body).await;
        assert_ended(&got, "timed_out", "timeout");
        assert!(
            got["duration_ms"]
                .as_f64()
                .is_some_and(|took| ms.contains(&took)),
            "{got}"
        );
    }
}

/// A request above the operator's maximum is rejected, and the error names the maximum.
#[tokio::test(flavor = "multi_thread")]
async fn rejects_limits_above_maximum() {
    let server = Node::start(&[]).await;
    for (field, asked, max) in [
        ("timeout_ms", 300_001u64, "300000"),
        ("heap_mb", 513, "512"),
        ("array_buffer_mb", 513, "512"),
        ("memory_mb", 1025, "1024"),
        ("stack_kb", 8193, "8192"),
        ("result_bytes", (16 << 20) + 1, "16777216"),
        ("output_bytes", (16 << 20) + 1, "16777216"),
        ("heap_mb", u64::MAX, "512"),
        ("timeout_ms", u64::MAX, "300000"),
    ] {
        let (status, problem) = server
            .exec_rejected(json!({"code": "1", field: asked}))
            .await;
        assert_eq!(
            (status, &problem["code"]),
            (400, &json!("limit_too_large")),
            "{problem}"
        );
        assert_eq!(problem["field"], field);
        let detail = problem["detail"].as_str().expect("text");
        assert!(detail.contains(max), "{detail}");
    }
    let (status, problem) = server
        .exec_rejected(json!({"code": "1", "timeout_ms": 0}))
        .await;
    assert_eq!((status, &problem["code"]), (400, &json!("invalid_request")));
}

/// The node monitors memory that V8's heap limit does not cover: WebAssembly memory and typed arrays.
#[tokio::test(flavor = "multi_thread")]
async fn private_memory() {
    let server = Node::start(&[]).await;
    let wasm =
        "const m = new WebAssembly.Memory({initial: 3200}); new Uint8Array(m.buffer).fill(1); 1";
    let arrays = "const all = []; for (let i = 0; i < 300; i++) all.push(new Uint8Array(1 << 20).fill(1)); all.length";
    for code in [wasm, arrays] {
        let body = json!({"code": code, "memory_mb": 64, "array_buffer_mb": 512});
        assert_ended(&server.exec_ok(body).await, "out_of_memory", "memory_limit");
    }
    let body = json!({"code": arrays, "memory_mb": 512, "array_buffer_mb": 512});
    assert_eq!(server.exec_ok(body).await["result"], 300);
}

/// Code, result and output each have a size limit.
#[tokio::test(flavor = "multi_thread")]
async fn sizes() {
    let server = Node::start(&["--code-bytes-max", "2000"]).await;
    let (status, problem) = server
        .exec_rejected(json!({"code": " ".repeat(2001)}))
        .await;
    assert_eq!((status, &problem["code"]), (413, &json!("code_too_large")));
    assert_eq!(
        server.run(&format!("1{}", " ".repeat(1999))).await["result"],
        1
    );

    let body =
        |length: usize| json!({"code": format!("'x'.repeat({length})"), "result_bytes": 1000});
    // An oversized result is truncated instead of rejected, because the code has already run.
    let got = server.exec_ok(body(1001)).await;
    assert_eq!(
        (&got["status"], &got["result_truncated"]),
        (&json!("completed"), &json!(true)),
        "{got}"
    );
    assert!(got.get("result").is_none(), "{got}");
    let text = got["result_text"].as_str().expect("text");
    assert!(text.len() <= 1000 && text.starts_with("'xxx"), "{text}");
    let warning = got["warnings"][0].as_str().expect("a warning");
    assert!(warning.contains("The code ran to completion"), "{warning}");
    let got = server.exec_ok(body(900)).await;
    assert_eq!(got["result"].as_str().map(str::len), Some(900));

    let body = json!({"code": "for (let i = 0; i < 1000; i++) console.log('line ' + i)", "output_bytes": 200});
    let got = server.exec_ok(body).await;
    assert_eq!(
        (&got["status"], &got["truncated"]),
        (&json!("completed"), &json!(true)),
        "{got}"
    );
    assert_eq!(got["output_bytes"], 10 * 7 + 90 * 8 + 900 * 9);
    let output = got["output"].as_str().expect("text");
    assert!(
        output.starts_with("line 0\n") && output.ends_with("line 999\n"),
        "{output}"
    );
    assert!(output.len() < 300, "{output}");
}

/// Startup fails if the flags allow more memory than the machine has. The error shows the calculation.
#[test]
fn rejects_flags_exceeding_machine_memory() {
    let output = Command::new(env!("CARGO_BIN_EXE_mcp-v8"))
        .args([
            "--http-port",
            "0",
            "--runs-max",
            "60000",
            "--memory-mb",
            "1024",
        ])
        .output()
        .expect("spawn the binary");
    assert!(!output.status.success());
    let error = String::from_utf8(output.stderr).expect("text");
    assert!(
        error.contains("60000 runs × 1024 MiB") && error.contains(" = 61440"),
        "{error}"
    );
    assert!(error.contains("lower --runs-max"), "{error}");
}
