//! Tests of JavaScript and TypeScript evaluation through the HTTP API.

use futures::{StreamExt, stream};
use serde_json::{Value, json};

use crate::support::Node;

const CONFORMANCE: &str = include_str!("../../worker/src/prelude/conformance.json");

/// Strips the log level prefixes from the output, because the conformance cases list only the text.
fn without_levels(output: &str) -> String {
    output
        .split_inclusive('\n')
        .map(|line| {
            ["[INFO] ", "[WARN] ", "[ERROR] "]
                .iter()
                .find_map(|level| line.strip_prefix(level))
                .unwrap_or(line)
        })
        .collect()
}

fn mismatch(case: &Value, got: &Value) -> Option<String> {
    let failed = got.get("error").is_some_and(|error| !error.is_null());
    let (expected, seen) = if let Some(name) = case.get("error") {
        (name.clone(), got["error"]["name"].clone())
    } else if failed {
        (json!("no error"), got["error"].clone())
    } else if let Some(result) = case.get("result") {
        (
            result.clone(),
            got.get("result").cloned().unwrap_or(json!("no result")),
        )
    } else if let Some(text) = case.get("result_text") {
        (text.clone(), got["result_text"].clone())
    } else {
        let lines = case["output"].as_array().expect("lines");
        let whole: String = lines
            .iter()
            .map(|line| format!("{}\n", line.as_str().expect("text")))
            .collect();
        let output = got["output"].as_str().unwrap_or_default();
        (json!(whole), json!(without_levels(output)))
    };
    (expected != seen).then(|| {
        let name = case["name"].as_str().unwrap_or_default();
        format!(
            "{name}\n  code     {}\n  expected {expected}\n  got      {seen}",
            case["code"]
        )
    })
}

/// The prelude's conformance cases also pass end to end, through fork, sandbox, socket and HTTP.
#[tokio::test(flavor = "multi_thread")]
async fn conformance() {
    let server = Node::start(&[]).await;
    let cases: Vec<Value> = serde_json::from_str(CONFORMANCE).expect("JSON");
    assert!(cases.len() > 200);
    let failures: Vec<String> = stream::iter(&cases)
        .map(async |case| {
            let got = server
                .exec_ok(json!({"code": case["code"], "language": "js"}))
                .await;
            mismatch(case, &got)
        })
        .buffer_unordered(6)
        .filter_map(async |failure| failure)
        .collect()
        .await;
    let count = failures.len();
    assert!(
        failures.is_empty(),
        "{count} failed:\n{}",
        failures.join("\n")
    );
}

/// Each snippet evaluates to the value that a developer console would show.
#[tokio::test(flavor = "multi_thread")]
async fn values() {
    let server = Node::start(&[]).await;
    for (code, expected) in [
        ("1 + 2", json!(3)),
        ("const a = 2; let b = 3; a * b", json!(6)),
        ("if (true) { 5 } else { 6 }", json!(5)),
        ("await Promise.resolve(8)", json!(8)),
        ("Promise.resolve(7)", json!(7)),
        (
            "const later = ms => new Promise(r => setTimeout(r, ms, 'done')); later(5)",
            json!("done"),
        ),
        ("async function f() { return [1] }; f()", json!([1])),
        (
            "var v = 1; var v = 2; function g() { return 1 } function g() { return v } g()",
            json!(2),
        ),
        ("{a: 1}", json!({"a": 1})),
        (" { a: 1, b: [2] } ", json!({"a": 1, "b": [2]})),
        ("{ const inner = 4; inner }", json!(4)),
        ("'a\\u00e9\\u{1f600}'", json!("aé😀")),
        ("/* only */ 1 // trailing", json!(1)),
    ] {
        let got = server.run(code).await;
        assert_eq!(got["status"], "completed", "{code}: {got}");
        assert_eq!(got["result"], expected, "{code}: {got}");
    }
}

/// Values with no JSON form are rendered as console text, and `result` is omitted.
#[tokio::test(flavor = "multi_thread")]
async fn renders_non_json_values_as_text() {
    let server = Node::start(&[]).await;
    for (code, text) in [
        ("undefined", "undefined"),
        ("", "undefined"),
        ("10n ** 20n", "100000000000000000000n"),
        (
            "const a = {}; a.self = a; a",
            "<ref *1> { self: [Circular *1] }",
        ),
        (
            "({ get a() { throw new RangeError('seen') } })",
            "{ a: [Getter] }",
        ),
    ] {
        let got = server.run(code).await;
        assert_eq!(got["status"], "completed", "{code}: {got}");
        assert_eq!(got["result_text"], text, "{code}: {got}");
        assert!(got.get("result").is_none(), "{code}: {got}");
    }
    let got = server.run("new Map([[1, {a: 2}]])").await;
    assert_eq!(got["result_text"], "Map(1) { 1 => { a: 2 } }");
}

/// Many JSON parsers reject lone surrogates, so `result` uses U+FFFD. `result_text` shows the original code unit.
#[tokio::test(flavor = "multi_thread")]
async fn lone_surrogates() {
    let server = Node::start(&[]).await;
    let got = server.run("'a\\ud800b'").await;
    assert_eq!(got["result"], "a\u{fffd}b", "{got}");
    assert_eq!(got["result_text"], "'a\\ud800b'", "{got}");
    assert_eq!(server.run("'\\ud83d\\ude00'.length").await["result"], 2);
}

/// The `input` global holds the request's input, or is undefined if the request has none.
#[tokio::test(flavor = "multi_thread")]
async fn input() {
    let server = Node::start(&[]).await;
    let body = json!({"code": "[input.a, input.b.length, input.c]", "input": {"a": 1, "b": [2, 3], "c": null}});
    assert_eq!(server.exec_ok(body).await["result"], json!([1, 2, null]));
    assert_eq!(server.run("typeof input").await["result"], "undefined");
}

/// TypeScript is detected or declared. Enums and namespaces work, although they need more than type stripping.
#[tokio::test(flavor = "multi_thread")]
async fn typescript() {
    let server = Node::start(&[]).await;
    let code = "enum Color { Red, Green }\nnamespace N { export const x: number = 5 }\n\
                interface P { a?: string }\nconst p: P = {};\n[Color.Green, Color[0], N.x, p as P]";
    for language in [None, Some("typescript"), Some("ts")] {
        let mut body = json!({ "code": code });
        if let Some(language) = language {
            body["language"] = json!(language);
        }
        let got = server.exec_ok(body).await;
        assert_eq!(
            got["result"],
            json!([1, "Red", 5, {}]),
            "{language:?} {got}"
        );
    }
    let got = server
        .exec_ok(json!({"code": "const n: number = 1; n", "language": "js"}))
        .await;
    assert_eq!(got["error"]["code"], "syntax_error", "{got}");
}

/// Standard decorators and `accessor` work in both JavaScript and TypeScript.
#[tokio::test(flavor = "multi_thread")]
async fn decorators() {
    let server = Node::start(&[]).await;
    let code = "const seen = [];
        const logged = (f, { kind, name }) => { seen.push(kind + ' ' + name); return f && function (...a) { seen.push(name + a); return f.apply(this, a) } };
        const bound = (_, { name, addInitializer }) => addInitializer(function () { this[name] = this[name].bind(this) });
        const twice = (_, { kind }) => kind === 'field' ? value => value * 2 : { init: value => value * 2 };
        const counted = (C, { addInitializer }) => { addInitializer(function () { seen.push('made ' + this.name) }); C.count = 0 };
        @counted class A {
          @bound @logged add(n) { A.count++; return this.x + this.y + this.#z + n }
          @twice x = 1;
          @twice accessor y = 2;
          @twice #z = 4;
          static accessor total = 5
        }
        const { add } = new A();
        [add(1), A.count, A.total, A.name, Object.keys(new A()), seen]";
    let expected = json!([
        15,
        1,
        5,
        "A",
        ["add", "x"],
        ["method add", "made A", "add1"]
    ]);
    for language in ["auto", "js", "ts"] {
        let got = server
            .exec_ok(json!({"code": code, "language": language}))
            .await;
        assert_eq!(got["result"], expected, "{language}: {got}");
    }
    // Minified forms.
    for class in [
        "class A{@d m(){return 1}};new A().m()",
        "@d class A{accessor x=1};new A().x",
        "class A{@d@d x=1;@d static accessor y};new A().x",
        "new(@d class{@d m(){return 1}@d#p})().m()",
        "@d@d class A extends(@d class{x=1}){};new A().x",
    ] {
        let got = server
            .exec_ok(json!({"code": format!("const d=()=>{{}};{class}")}))
            .await;
        assert_eq!(got["result"], 1, "{class}: {got}");
    }
}
