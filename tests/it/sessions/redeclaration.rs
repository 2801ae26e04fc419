//! Tests of redeclaring variables across runs, and of how a request's `input` shadows a session's variable.

use serde_json::{Value, json};

use super::{result_text, run};
use crate::support::Node;

/// Ways to declare `f`, each with the resulting value of `String(f)`.
const DECLARATIONS: [(&str, &str); 7] = [
    ("let f = 'let'", "let"),
    ("const f = 'const'", "const"),
    ("var f = 'var'", "var"),
    ("function f() {} f.toString = () => 'function'", "function"),
    ("class f { static toString() { return 'class' } }", "class"),
    ("const { a: [f] } = { a: ['destructured'] }", "destructured"),
    ("let f: string = 'typed' as any", "typed"),
];

/// Each kind of declaration can follow each kind, including itself. Functions from earlier runs see the new binding.
#[tokio::test(flavor = "multi_thread")]
async fn any_declaration_can_replace_any_other() {
    let node = Node::start(&[]).await;
    let first = "var f = 0; const seen = () => String(f); seen()";
    assert_eq!(result_text(&node, "s", first).await, "'0'");
    let pairs = (0..DECLARATIONS.len())
        .flat_map(|one| (one..DECLARATIONS.len()).map(move |other| (one, other)))
        .flat_map(|(one, other)| match one == other {
            true => vec![one],
            false => vec![one, other],
        });
    let mut before = "var f = 0";
    for way in pairs.chain([0]) {
        let (code, is) = DECLARATIONS[way];
        let got = run(&node, "s", &format!("{code};\n[String(f), seen()]")).await;
        assert_eq!(got["result"], json!([is, is]), "{before}; {code}: {got}");
        before = code;
    }
}

/// Optimized code treats a top-level variable as a constant, so a redeclaration has to discard that code.
#[tokio::test(flavor = "multi_thread")]
async fn optimized_code_sees_redeclarations() {
    const READERS: &str = r#"
        var readers = [() => x, new Function("return x"), eval("() => x"), (0, eval)("() => x"),
            function () { with ({}) return x }, (function () { eval(""); return () => x })()];
        var read = () => readers.map(it => { for (let n = 0; n < 5e4; n++) it(); return it() });"#;
    let node = Node::start(&[]).await;
    for (first, second) in [("let", "const"), ("const", "const"), ("const", "let")] {
        let session = format!("{first}-{second}");
        let reply = run(&node, &session, &format!("{first} x = 1; {READERS} read()")).await;
        assert_eq!(reply["result"], json!(vec![1; 6]), "{reply}");
        for value in [json!(2), json!(2.5), json!({"a": 1})] {
            let reply = run(&node, &session, &format!("{second} x = {value}; read()")).await;
            assert_eq!(reply["result"], json!(vec![value; 6]), "{session}: {reply}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn redeclared_names_follow_new_declaration() {
    let node = Node::start(&[]).await;
    for (code, said_then) in [
        (
            "const n = 1; let total = 0; function add(x) { total += x }",
            "undefined",
        ),
        ("let n = 2; n++; n", "3"),
        (
            "const n = 5; try { n = 6 } catch (e) { e.name }",
            "'TypeError'",
        ),
        // Functions are still hoisted, and `var` declarations in loops are still global.
        ("const add = 1, go = 2, i = 3; add", "1"),
        (
            "var list = go(2); async function* add() {}\nfunction go(n) { return [n, typeof add] } list",
            "[ 2, 'function' ]",
        ),
        (
            "for (var i = 0, last = 9; i < 4; i++) {} [i, last]",
            "[ 4, 9 ]",
        ),
        ("var { total } = { total: 7 }; total", "7"),
        ("{ function total() { return 8 } total() }", "8"),
        // Optimised code also sees the new binding.
        (
            "const k = 1; function sum() { let s = 0; for (let i = 0; i < 3e5; i++) s += k; return s } sum()",
            "300000",
        ),
        ("let k = 2; sum()", "600000"),
        ("k = 3; function k2() {}; sum()", "900000"),
        ("enum E { A, B }; Object.keys(E).length", "4"),
        ("enum E { C }; E", "{ '0': 'C', C: 0 }"),
        (
            "namespace N { export const x = 1 } namespace N { export const y = x + 1 } N.y",
            "2",
        ),
    ] {
        assert_eq!(result_text(&node, "s", code).await, said_then, "{code}");
    }
    // Redeclaration does not shift error positions.
    run(&node, "s", "const later = 1").await;
    let got = run(
        &node,
        "s",
        "later();\nfunction later() {\n  return missing }",
    )
    .await;
    assert_eq!(
        (&got["error"]["line"], &got["error"]["column"]),
        (&json!(3), &json!(3)),
        "{got}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn syntax_error_changes_no_bindings() {
    let node = Node::start(&[]).await;
    run(&node, "s", "const a = 1; function b() { return 2 }").await;
    for code in [
        "let a = 3; let b = 4; let b = 5",
        "let a = 3; let b = ;",
        "let a; var a",
    ] {
        let got = run(&node, "s", code).await;
        assert_eq!(got["error"]["code"], "syntax_error", "{code}: {got}");
    }
    let left = "let e; try { a = 9 } catch (error) { e = error.name } [a, b(), e]";
    assert_eq!(result_text(&node, "s", left).await, "[ 1, 2, 'TypeError' ]");
    // A property that user code made non-configurable cannot be redeclared.
    run(
        &node,
        "s",
        "Object.defineProperty(globalThis, 'locked', { value: 1 })",
    )
    .await;
    let got = run(&node, "s", "let locked = 2").await;
    assert_eq!(got["error"]["code"], "syntax_error", "{got}");
}

#[tokio::test(flavor = "multi_thread")]
async fn request_input_shadows_session_variable() {
    let node = Node::start(&[]).await;
    let given = async |session: &str, code: &str, input: Value| {
        let body = json!({"code": code, "session": session, "input": input});
        node.exec(body).await.1
    };
    for declared in [
        "const input = 'own'",
        "let input = 'own'",
        "var input = 'own'",
        "input = 'own'",
        "class input { static toJSON() { return 'own' } }",
        "function input() {} input.toJSON = () => 'own'",
    ] {
        run(
            &node,
            declared,
            &format!("{declared}; var read = () => input; read()"),
        )
        .await;
        for number in [1, 2] {
            let got = given(declared, "[input, read(), globalThis.input]", json!(number)).await;
            assert_eq!(
                got["result"],
                json!([number, number, number]),
                "{declared}: {got}"
            );
        }
        // Without an `input` in the request, the session's own variable is visible again.
        let own = run(
            &node,
            declared,
            "JSON.parse(JSON.stringify([input, read()].map(i => i.toJSON?.() ?? i)))",
        )
        .await;
        assert_eq!(own["result"], json!(["own", "own"]), "{declared}: {own}");
    }
    // This also works if the session's `input` was never initialised.
    run(&node, "dead", "const input = (() => { throw 1 })()").await;
    assert_eq!(
        given("dead", "input", json!([3])).await["result"],
        json!([3])
    );
    given("plain", "input", json!(1)).await;
    assert_eq!(
        result_text(&node, "plain", "typeof input").await,
        "'undefined'"
    );
}

/// The error hint says whether the run's changes were committed (after a throw) or discarded (after a kill).
#[tokio::test(flavor = "multi_thread")]
async fn error_hint_says_whether_run_committed() {
    let node = Node::start(&[]).await;
    let got = run(&node, "s", "var n = 1; throw new Error('no')").await;
    let hint = got["error"]["hint"].as_str().unwrap_or_default();
    assert!(hint.contains("before the error is kept"), "{got}");
    let body = json!({"code": "n = 2; for (;;);", "session": "s", "timeout_ms": 200});
    let (_, got) = node.exec(body).await;
    let hint = got["error"]["hint"].as_str().unwrap_or_default();
    assert!(
        hint.contains("nothing that this run changed is kept"),
        "{got}"
    );
}
