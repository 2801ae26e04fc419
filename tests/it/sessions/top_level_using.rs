//! Top-level `using` declarations are disposed of when the run ends.

use serde_json::json;

use super::run;
use crate::support::Node;

const HELPERS: &str = "const log = console.log; \
    const sync = (name, fails) => ({ name, [Symbol.dispose]() { log(this.name); if (fails) throw new Error(name) } }); \
    const slow = (name) => ({ async [Symbol.asyncDispose]() { await sleep(1); log(name) } });\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn top_level_using_disposes_in_reverse_order() {
    let node = Node::start(&[]).await;
    // The code, its output, and its result or the end of its error message.
    for (code, output, ending) in [
        (
            "7; using a = sync('a'), none = null, b = sync('b')",
            "b a",
            "7",
        ),
        (
            "using a = sync('a'); await using b = slow('b'), c = sync('c'); return 7",
            "c b a",
            "7",
        ),
        (
            "import 'node:os'; await /* é */ using housing = slow('a')\n7",
            "a",
            "7",
        ),
        (
            "using a = sync('a'); setTimeout(log, 1, 'timer'); 7",
            "timer a",
            "7",
        ),
        (
            "using a = require('timers').setInterval(log, 1e6); 7",
            "",
            "7",
        ),
        (
            "await using a = slow('a'); throw new Error('body'); using b = sync('b')",
            "a",
            "body",
        ),
        (
            "await using a = slow('a'); Promise.reject('first'); Promise.reject('second'); 7",
            "a",
            "first",
        ),
        (
            "using a = sync('a'), b = sync('b', true); throw new Error('body')",
            "b a",
            "[Error: body; Error: b]",
        ),
        ("using a = sync('a'), b = {}", "a", "Symbol.dispose method"),
        (
            "using a = sync('a'); await new Promise(() => {})",
            "a",
            "is pending",
        ),
        (
            "await using a = slow('a'), b = { [Symbol.asyncDispose]: () => new Promise(() => {}) }",
            "a",
            "is pending",
        ),
        ("using a = sync('a'); process.exit(0)", "", "undefined"),
    ] {
        for language in ["javascript", "typescript"] {
            let (_, reply) = node
                .exec(json!({"code": format!("{HELPERS}{code}"), "language": language}))
                .await;
            let printed = reply["output"]
                .as_str()
                .unwrap_or_default()
                .trim()
                .replace('\n', " ");
            assert_eq!(printed, output, "{code}: {reply}");
            let actual = reply["error"]["message"]
                .as_str()
                .or(reply["result_text"].as_str());
            assert!(
                actual.is_some_and(|text| text.ends_with(ending)),
                "{code}: {reply}"
            );
            assert!(reply["warnings"][0].is_null(), "{code}: {reply}");
        }
    }

    run(&node, "s", &format!("{HELPERS}let a")).await;
    for _ in 0..2 {
        let reply = run(&node, "s", "using a = sync('a'); const other = 1").await;
        assert_eq!(reply["output"], "a\n", "{reply}");
    }
    let reply = run(&node, "s", "log(a.name, other)").await;
    assert_eq!(reply["output"], "a 1\n", "{reply}");

    for (code, warns) in [
        ("using a = null; for (;;);", true),
        ("try { for (;;); } finally {}", true),
        ("for (;;); // finally, using a loop", false),
    ] {
        let (_, reply) = node.exec(json!({"code": code, "timeout_ms": 50})).await;
        assert_eq!(
            reply["warnings"].to_string().contains("was skipped"),
            warns,
            "{reply}"
        );
    }
}
