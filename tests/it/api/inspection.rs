//! Tests of the routes that read a session's variables, files and databases at any point in its history.

use serde_json::{Value, json};

use crate::support::Node;

const BASE: &str = "/api/sessions/notes";

async fn run(server: &Node, session: &str, code: &str) -> Value {
    let reply = server
        .exec_ok(json!({"session": session, "code": code}))
        .await;
    assert_eq!(reply["status"], "completed", "{reply}");
    reply
}

/// Returns an object that maps each variable's name to its text.
async fn variables(server: &Node, query: &str) -> Value {
    let body = server.get_json(&format!("{BASE}/variables?{query}")).await;
    let mut texts = json!({});
    for variable in body["variables"].as_array().expect("variables") {
        texts[variable["name"].as_str().expect("a name")] = variable["text"].clone();
    }
    texts
}

async fn error_code(server: &Node, path: &str) -> Value {
    let (_, problem) = server.status_and_json(&format!("{BASE}{path}")).await;
    problem["code"].clone()
}

#[tokio::test]
async fn variables_and_files_follow_the_history_without_running_user_code() {
    let server = Node::start(&[]).await;
    let code = "let a = 1; const b = 'é'; class C {}; var d = [2]; require('fs').writeFileSync('n.json', '1')";
    let first = run(&server, "notes", code).await;
    // `z` is formatted last, so it would count any call that formatting the other variables made.
    let code = "a = 2; require('fs').writeFileSync('n.json', '2');
        const getter = { get value() { return ++z }, toJSON() { return ++z }, toString() { return ++z } };
        const custom = { [Symbol.for('nodejs.util.inspect.custom')]() { return ++z } };
        const proxy = new Proxy({}, new Proxy({}, { get() { z++ } }));
        const thenable = { then() { z++ } };
        const pending = new Promise(() => {});
        Object.defineProperty(globalThis, 'accessor', { get() { return ++z } });
        require('node:timers').setTimeout(() => z++, 600000).unref();
        let z = 0; z";
    let second = run(&server, "notes", code).await;

    let expected = json!({"a": "1", "b": "'é'", "C": "class C {}", "d": "[ 2 ]"});
    assert_eq!(variables(&server, "at=1").await, expected);
    let by_heap = format!("at={}", first["heap"].as_str().expect("a heap"));
    assert_eq!(variables(&server, &by_heap).await, expected);
    assert_eq!(variables(&server, "at=0").await, json!({}));
    assert_eq!(
        variables(&server, "prefix=b&value_bytes=2").await,
        json!({"b": "'"})
    );
    let limited = server
        .get_json(&format!("{BASE}/variables?at=1&limit=1"))
        .await;
    assert_eq!(limited["omitted"], 3);
    let head = variables(&server, "").await;
    assert_eq!(head["a"], "2");
    assert_eq!(head["accessor"], "[Accessor]");
    assert_eq!(head["z"], "0", "{head}");

    assert_eq!(
        server.get_json(&format!("{BASE}/files/n.json?at=1")).await,
        1
    );
    assert_eq!(server.get_json(&format!("{BASE}/files/n.json")).await, 2);
    for (path, code) in [
        ("/files/n.json?at=0", "file_not_found"),
        ("/files?at=3", "heap_not_found"),
        ("/variables?at=3", "heap_not_found"),
        ("/variables?at=soon", "invalid_request"),
        ("-missing/variables", "session_not_found"),
    ] {
        assert_eq!(error_code(&server, path).await, code, "{path}");
    }
    let third = run(&server, "notes", "z").await;
    assert_eq!(third["parent"], second["heap"]);
    assert_eq!(third["result"], 0);
}

#[tokio::test]
async fn database_preview_reads_an_open_database_at_any_run() {
    let server = Node::start(&[]).await;
    let code = r#"const db = new (require('node:sqlite').DatabaseSync)('shop.db');
        db.exec(`PRAGMA journal_mode = wal; CREATE TABLE "a""b" (id, data);
            INSERT INTO "a""b" VALUES (9007199254740993, NULL)`);
        require('fs').writeFileSync('text.db', 'no database '.repeat(20))"#;
    run(&server, "notes", code).await;
    // The blob moves the later table beyond the file's first pack.
    let code = r#"db.exec(`UPDATE "a""b" SET data = zeroblob(5000000);
        CREATE TABLE many AS WITH RECURSIVE s(n) AS (SELECT 1 UNION SELECT n + 1 FROM s WHERE n < 101) SELECT n FROM s`)"#;
    run(&server, "notes", code).await;

    let path = format!("{BASE}/tables/shop.db");
    let expected = json!({
        "tables": ["a\"b"],
        "table": "a\"b",
        "columns": ["id", "data"],
        "rows": [["9007199254740993", null]],
        "truncated": false
    });
    assert_eq!(server.get_json(&format!("{path}?at=1")).await, expected);
    assert_eq!(
        server.get_json(&path).await["rows"][0][1],
        "<5000000 bytes>"
    );
    let many = server.get_json(&format!("{path}?table=many")).await;
    assert_eq!(many["rows"][99][0], "100");
    assert_eq!(many["truncated"], true);
    for (path, code) in [
        ("/tables/shop.db?table=many&at=1", "file_conflict"),
        ("/tables/text.db", "file_conflict"),
        ("/tables/missing.db", "file_not_found"),
    ] {
        assert_eq!(error_code(&server, path).await, code, "{path}");
    }
    assert_eq!(server.get_json(BASE).await["commits"], 2);
}

#[tokio::test]
async fn browsing_a_history_leaves_sessions_warm() {
    let server = Node::start(&["--sessions-warm-max", "5"]).await;
    for number in 1..=7 {
        run(&server, "notes", &format!("var n = {number}")).await;
    }
    for number in 1..=6 {
        let listed = variables(&server, &format!("at={number}")).await;
        assert_eq!(listed, json!({"n": number.to_string()}));
    }
    assert_eq!(server.get_json(BASE).await["warm"], true);
}
