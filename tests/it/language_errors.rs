//! Tests of the positions, codes and hints in script errors.

use serde_json::{Value, json};

use crate::support::Node;

async fn fails(server: &Node, code: &str, language: &str, error: Value) {
    let body = json!({"code": code, "language": language});
    let got = server.exec_ok(body).await;
    assert_eq!(got["status"], "failed", "{code}: {got}");
    for (field, expected) in error.as_object().expect("fields") {
        assert_eq!(&got["error"][field], expected, "{field} of {code}: {got}");
    }
}

/// TypeScript errors are reported at their position in the original source, before types are stripped.
#[tokio::test(flavor = "multi_thread")]
async fn reports_typescript_error_position() {
    let server = Node::start(&[]).await;
    let code = "interface A {\n  x: number\n}\ntype B = A & { y: string };\n\
                function f(a: A): number {\n  if (a.x as any) throw new TypeError('place');\n  return 1\n}\nf({ x: 1 } as B)";
    let got = server
        .exec_ok(json!({"code": code, "language": "ts"}))
        .await;
    let stack = got["error"]["stack"].as_str().expect("a stack");
    assert!(stack.contains("at f (main.ts:6:25)"), "{stack}");
    let error = json!({"name": "TypeError", "message": "place", "line": 6, "column": 25});
    fails(&server, code, "ts", error).await;
}

/// JavaScript runtime errors and syntax errors report their line and column.
#[tokio::test(flavor = "multi_thread")]
async fn reports_javascript_error_position() {
    let server = Node::start(&[]).await;
    let error = json!({"code": "syntax_error", "name": "SyntaxError", "line": 2, "column": 9});
    fails(&server, "let a = 1;\nlet b = ;\n", "js", error.clone()).await;
    let error = json!({"code": "script_error", "name": "RangeError", "line": 2, "column": 9});
    fails(
        &server,
        "1;\n  throw new RangeError('x')",
        "js",
        error.clone(),
    )
    .await;
    fails(
        &server,
        "setTimeout(() => {\n  throw new RangeError('x') }, 1); 1",
        "js",
        error,
    )
    .await;
    let error = json!({"code": "script_error", "name": "TypeError", "line": 1, "column": 16});
    fails(
        &server,
        "Promise.reject(new TypeError('no')); 1",
        "js",
        error,
    )
    .await;
    // The position is that of the throw, not one inside the parsed text or in a stack that the message quotes.
    let error = json!({"code": "script_error", "name": "SyntaxError", "line": 2, "column": 8});
    fails(&server, "1;\n  JSON.parse('{\\n\\n!')", "js", error).await;
    let error = json!({"code": "script_error", "name": "Error", "line": 3, "column": 7});
    let code = "let e; try { null.x } catch (c) { e = c }\n\nthrow new Error('failed: ' + e.stack)";
    fails(&server, code, "js", error).await;
    fails(&server, "throw 7", "js", json!({"code": "script_error"})).await;
    fails(
        &server,
        "let x = 1; let x = 2; x",
        "js",
        json!({"code": "syntax_error", "name": "SyntaxError"}),
    )
    .await;
}

/// A promise that can never settle fails immediately. An interval that outlives the result is cleared.
#[tokio::test(flavor = "multi_thread")]
async fn pending_work() {
    let server = Node::start(&[]).await;
    for code in [
        "await new Promise(() => {})",
        "new Promise(() => {})",
        "setTimeout(() => {}, 2); new Promise(() => {})",
    ] {
        let got = server.run(code).await;
        assert_eq!(got["error"]["code"], "never_settles", "{code}: {got}");
        assert!(
            got["duration_ms"].as_f64().is_some_and(|ms| ms < 5_000.0),
            "{got}"
        );
    }
    let code = "setInterval(() => {}, 1); 1";
    let got = server
        .exec_ok(json!({"code": code, "timeout_ms": 1000}))
        .await;
    assert_eq!(
        (&got["status"], &got["result"]),
        (&json!("completed"), &json!(1))
    );
    assert_eq!(got["warnings"].as_array().map(Vec::len), Some(1), "{got}");
    // The run waits for an interval that clears itself, as it does for a timeout.
    let code = "let n = 0; const t = setInterval(() => { console.log(++n); if (n === 3) clearInterval(t) }, 5); 1";
    let got = server.run(code).await;
    assert_eq!(got["output"], "1\n2\n3\n", "{got}");
    assert!(
        got["warnings"].as_array().is_none_or(Vec::is_empty),
        "{got}"
    );
    let got = server
        .run("setTimeout(() => console.log('drained'), 5); 1")
        .await;
    assert_eq!(
        (&got["output"], &got["result"]),
        (&json!("drained\n"), &json!(1))
    );
    // A rejection handled later in the same event loop turn does not count as unhandled.
    let got = server
        .run("const p = Promise.reject(1); p.catch(() => {}); 2")
        .await;
    assert_eq!(got["result"], 2, "{got}");
}

/// The error points at the real syntax error, not at the first type annotation.
#[tokio::test(flavor = "multi_thread")]
async fn reports_typescript_syntax_error_position() {
    let server = Node::start(&[]).await;
    let error = json!({"code": "syntax_error", "line": 2, "column": 14});
    let code = "const x: number = 3;\nconst y = x +;";
    fails(&server, code, "auto", error).await;
    let types = json!({"code": "import type { A } from './a'; const a: A = 3; a"});
    assert_eq!(server.exec_ok(types).await["result"], 3);
}

/// Code that assumes Node's REPL, a Markdown page or a function body fails with a helpful hint.
#[tokio::test(flavor = "multi_thread")]
async fn common_mistakes_get_hints() {
    let server = Node::start(&[]).await;
    for (code, word) in [
        ("path.join('a', 'b')", "import"),
        ("```js\n1 + 1\n```", "```"),
        ("const first = a => a[0]; first<number>([1])", "typescript"),
        ("let twice = 1; let twice = 2", "twice"),
        ("class A { f(@logged a) {} }", ""),
    ] {
        for language in ["auto", "typescript"] {
            let got = server
                .exec_ok(json!({"code": code, "language": language}))
                .await;
            if language == "typescript" && word == "typescript" {
                assert_eq!(got["result"], 1, "{got}");
                continue;
            }
            assert_eq!(got["status"], "failed", "{code}: {got}");
            let hint = got["error"]["hint"].as_str().unwrap_or_default();
            assert!(hint.contains(word), "{code}: {got}");
        }
    }
    // Unambiguous input is accepted.
    for code in ["{\"a\": 1};", " {\"a\": 1, \"b\": [2]} ;\n"] {
        for language in ["auto", "javascript", "typescript"] {
            let got = server
                .exec_ok(json!({"code": code, "language": language}))
                .await;
            assert_eq!(got["result"]["a"], 1, "{code}: {got}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shows_inner_errors() {
    let server = Node::start(&[]).await;
    for code in [
        "{ using a = { [Symbol.dispose]() { throw new RangeError('b') } }; throw new Error('a') }",
        "await Promise.any([new Error('a'), new RangeError('b')].map((error) => Promise.reject(error)))",
    ] {
        let reply = server.exec_ok(json!({"code": code})).await;
        for field in ["message", "stack"] {
            let text = reply["error"][field].to_string();
            assert!(
                text.contains("Error: a") && text.contains("RangeError: b"),
                "{reply}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_reads_a_getter_once() {
    let server = Node::start(&[]).await;
    let code = "let reads = 0; [{ get a() { console.log(++reads) } }, null, new Date(0), new URL('a:b'), \
        new (class { x = 1 })(), Object(1), Object.assign(new Map(), { toJSON: () => 1 })]";
    let reply = server.exec_ok(json!({"code": code})).await;
    assert!(
        reply["result"].is_array() && reply["warnings"][0].is_null(),
        "{reply}"
    );
    assert_eq!(reply["output"], "1\n");
}
