//! A `return` outside any function gives the run's result.

use serde_json::json;

use super::{get, post, run};
use crate::support::Node;

/// Function bodies. Each must give the same result at the top level as in a function.
const BODIES: [&str; 15] = [
    "for await (const n of [1]) return n",
    "return {a: 1}",
    "return 1, 2 // comment",
    "5; return\n6",
    "if (true) return; 3",
    "if (false) return 1; else return 'é'",
    "if (true) return 1\nelse return 2",
    "return f(); function f() { return 3 }",
    "await null; return Promise.resolve(4)",
    "for (const n of [1, 2]) switch (n) { case 2: return[n] }",
    "try { return await 1 } catch { return 2 }",
    "const log = []; try { try { return log } finally { log.push(1) } } catch ({ a }) {} log.push(2)",
    "try { return 1 } finally { return 2 }",
    "try { try { return 1 } finally { throw 0 } } catch {} return 3",
    "a: for (;;) try { if (false) return 1; break a } catch {} return 2",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn top_level_return_behaves_as_in_a_function() {
    let node = Node::start(&[]).await;
    for body in BODIES {
        let (_, expected) = node
            .exec(json!({"code": format!("(async () => {{{body}\n}})()")}))
            .await;
        for language in ["auto", "javascript", "typescript"] {
            let (_, actual) = node.exec(json!({"code": body, "language": language})).await;
            assert_eq!(actual["status"], "completed", "{body}: {actual}");
            assert_eq!(actual["result_text"], expected["result_text"], "{body}");
            assert_eq!(actual["warnings"], expected["warnings"], "{body}");
        }
    }
    for (code, result) in [
        (
            "import path from 'node:path'; const a: number = await 1; if (a) return a as number; 0",
            1,
        ),
        ("let a = path.sep.length + 1; return a", 2),
        ("try { if (!a) return 0; a + 1 } catch {}", 3),
    ] {
        let reply = run(&node, "s", code).await;
        assert_eq!(reply["result"], result, "{reply}");
    }
    for (code, kind, column) in [
        ("if (false) return 1;\nreturn missing", "script_error", 8),
        ("if (false) return 1;\nlet b = ;", "syntax_error", 9),
    ] {
        let (_, reply) = node.exec(json!({"code": code})).await;
        let error = &reply["error"];
        assert_eq!(
            json!([error["code"], error["line"], error["column"]]),
            json!([kind, 2, column]),
            "{reply}"
        );
    }
    let (_, task) = post(
        &node,
        "/api/tasks",
        json!({"code": "await sleep(1); return 7"}),
    )
    .await;
    let id = task["task_id"].as_str().expect("a task");
    let (_, task) = get(&node, &format!("/api/tasks/{id}?wait=60")).await;
    assert_eq!(task["report"]["result"], 7, "{task}");
}
