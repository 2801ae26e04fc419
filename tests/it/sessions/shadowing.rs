//! Tests that only submitted code sees a top-level declaration that shadows a built-in.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{node_in, post, run};
use crate::support::web_server::WebServer;
use crate::support::{self, Node, program, wait_until};

/// Each gives `NAME` a value whose `length` is 9, which no built-in has.
const DECLARATIONS: [&str; 16] = [
    "const NAME = mine;",
    "let NAME = mine;",
    "var NAME = mine;",
    "var other, /* a */ { a: [NAME] } = { a: [mine] };",
    "var [...NAME] = mine;",
    "for (var NAME of [mine]);",
    "function NAME(a, b, c, d, e, f, g, h, i) {}",
    "async function* NAME(a, b, c, d, e, f, g, h, i) {}",
    "if (mine) { function NAME(a, b, c, d, e, f, g, h, i) {} }",
    "class NAME { static length = 9 }",
    "using NAME = mine;",
    "import NAME from './mine.mjs';",
    "import * as NAME from './mine.mjs';",
    "export function NAME(a, b, c, d, e, f, g, h, i) {}",
    "enum NAME { length = 9 }",
    "namespace NAME { export const length = 9 }",
];
const SETUP: &str =
    "const real = globalThis, mine = Object.assign(Array(9), { [Symbol.dispose]() {} })";

/// The globals that can be declared. Strict code cannot declare `eval`.
async fn globals(node: &Node) -> Vec<String> {
    let code = r"Object.getOwnPropertyNames(this).filter(name => /^(?!(undefined|NaN|Infinity|input|eval)$)\w+$/.test(name))";
    let names: Vec<String> =
        serde_json::from_value(node.run(code).await["result"].take()).expect("names");
    assert!(names.len() > 140);
    names
}

/// Modules that return the names under which they see the submitted code's values, in each way of reading a global.
fn modules(names: &[String]) -> Value {
    let all = format!("({{ {} }})", names.join(", "));
    let leaks = format!(
        "() => [{all}, globalThis, eval('{all}'), (0, eval)('{all}'), new Function('with ({{}}) return {all}')()]
            .flatMap(values => {names:?}.filter(name => values[name]?.length === 9))"
    );
    json!({
        "mine.mjs": "export const length = 9; export default { length }",
        "early.cjs": format!("module.exports = {leaks}"),
        "late.mjs": format!("export default {leaks}"),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn modules_and_runtime_ignore_every_shadowing_declaration() {
    let web = WebServer::start().await;
    let directory = tempfile::tempdir().expect("a directory");
    let flags = ["--allow-net", &web.host(), "--verify-states=false"];
    let node = node_in(directory.path(), &flags).await;
    let names = globals(&node).await;
    let all = format!("({{ {} }})", names.join(", "));
    let check = format!(
        "real.console.log(new real.Map([[1, real.Buffer.from('a')]]));
        for (const name of real.require('module').builtinModules) real.require(name);
        [
            [{all}, (0, eval)('{all}')].flatMap(values => {names:?}.filter(name => values[name]?.length !== 9)),
            real.require('./early.cjs')(),
            (await import('./late.mjs')).default(),
            (await (await real.fetch('{}')).json()).method,
        ]",
        web.url("/json")
    );
    let expected = json!([[], [], [], "GET"]);
    let mut tasks = Vec::new();
    for (number, form) in DECLARATIONS.iter().enumerate() {
        let session = format!("s{number}");
        let setup = format!("{SETUP}; require('./early.cjs')()");
        node.exec_ok(json!({"session": session, "code": setup, "files": modules(&names)}))
            .await;
        let declarations: Vec<_> = names
            .iter()
            .map(|name| form.replace("NAME", name))
            .collect();
        let reply = run(
            &node,
            &session,
            &format!("{}\n{check}", declarations.join("\n")),
        )
        .await;
        assert_eq!(reply["result"], expected, "{form}: {reply}");
        assert!(
            reply["output"]
                .to_string()
                .contains("Map(1) { 1 => <Buffer 61> }"),
            "{form}: {reply}"
        );
        let listed = node
            .get_json(&format!("/api/sessions/{session}/variables"))
            .await;
        let listed = listed["variables"].as_array().expect("variables");
        for name in &names {
            assert_eq!(
                listed
                    .iter()
                    .filter(|variable| variable["name"] == *name)
                    .count(),
                1,
                "{form}: {name}"
            );
        }
        let waits =
            json!({"session": session, "code": format!("await real.signal('go');\n{check}")});
        let (_, task) = post(&node, "/api/tasks", waits).await;
        tasks.push(format!(
            "/api/tasks/{}",
            task["task_id"].as_str().expect("an id")
        ));
    }
    for task in &tasks {
        wait_until("the task to wait", async || {
            node.get_json(task).await["waiting"]["signals"].is_array()
        })
        .await;
    }
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    let node = node_in(directory.path(), &flags).await;
    for (task, form) in tasks.iter().zip(DECLARATIONS) {
        post(&node, &format!("{task}/signals/go"), json!(1)).await;
        wait_until("the task to end", async || {
            !matches!(
                node.get_json(task).await["status"].as_str(),
                Some("queued" | "running")
            )
        })
        .await;
        let task = node.get_json(task).await;
        assert_eq!(task["report"]["result"], expected, "{form}: {task}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_shadowing_declaration_can_follow_any_other() {
    let node = Node::start(&["--verify-states=false"]).await;
    let setup = format!("{SETUP}; const read = () => URL.length");
    node.exec_ok(json!({"session": "s", "code": setup, "files": modules(&["URL".to_owned()])}))
        .await;
    for first in [
        "const URL = []",
        "let URL = []",
        "var URL = []",
        "function URL() {}",
        "const URL = fails()",
    ] {
        for form in DECLARATIONS {
            run(&node, "s", first).await;
            let code = format!(
                "{}\n[read(), require('./early.cjs')()]",
                form.replace("NAME", "URL")
            );
            let reply = run(&node, "s", &code).await;
            assert_eq!(reply["result"], json!([9, []]), "{first}; {form}: {reply}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shadowing_code_keeps_its_meaning() {
    let node = Node::start(&[]).await;
    for (code, expected) in [
        (
            "[process(1), process.name, `${process}`]; function process(a) { return a }",
            json!([1, "process", "function process(a) { return a }"]),
        ),
        (
            "'use strict'; function escape() { return typeof this } escape()",
            json!("undefined"),
        ),
        (
            "#!/bin/node\na: function atob() { atob = 1 } atob(); [atob, this.atob('YQ')]",
            json!([1, "a"]),
        ),
        (
            "var Map = Map || 0; var \\u0053et = 2; [Map === this.Map, Set, typeof this.Set]",
            json!([true, 2, "function"]),
        ),
        ("var Set = Set + 1; let plain = 1; Set", json!(3)),
        (
            "var Set = Set + 1, plain = 2; return [Set, plain]",
            json!([4, 2]),
        ),
        ("var eval = 5; [eval, this.eval('1')]", json!([5, 1])),
        (
            "const fetch = 1; globalThis.fetch = () => 6; require('vm').runInThisContext('fetch()')",
            json!(6),
        ),
        (
            "require('vm').runInThisContext('fetch = 7; with ({}) fetch++'); [fetch, this.fetch]",
            json!([1, 8]),
        ),
        (
            "const early = require('vm').runInThisContext('typeof Blob + plain'); const Blob = 1; early",
            json!("function2"),
        ),
        (
            "const hot = require('vm').runInThisContext('() => isNaN(1)'), sum = () => { let n = 0; for (let i = 0; i < 3e6; i++) n += hot(); return n }; sum()",
            json!(0),
        ),
        ("const isNaN = () => true; sum()", json!(0)),
    ] {
        let reply = run(&node, "s", code).await;
        assert_eq!(reply["result"], expected, "{code}: {reply}");
    }
    let error = run(&node, "s", "btoa();\n  function btoa() { null.a }").await["error"].take();
    assert_eq!([&error["line"], &error["column"]], [2, 26], "{error}");
    let invalid = run(&node, "s", "function Set() {} let a; let a").await;
    assert_eq!(invalid["error"]["code"], "syntax_error");
    let migrated =
        support::run(program().args(["session", "migrate", "s", "--url", &node.url("")])).await;
    assert_eq!(migrated.code, Some(0), "{migrated:?}");
    assert_eq!(run(&node, "s", "Set").await["result"], 4);
}
