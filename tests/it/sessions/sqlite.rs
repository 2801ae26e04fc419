//! Tests of `node:sqlite`. A database consists of session files and memory, so it moves with its session.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use serde_json::{Value, json};

use super::{exec_with_retries, run};
use crate::cluster::fleet::Fleet;
use crate::support::Node;

/// Runs a script that contains its own assertions, and checks that it completes.
async fn assert_script_passes(script: &str) {
    let node = Node::start(&[]).await;
    let reply = run(&node, "s", script).await;
    assert_eq!(reply["status"], "completed", "{reply}");
}

#[tokio::test(flavor = "multi_thread")]
async fn interface_matches_node() {
    assert_script_passes(include_str!("sqlite/interface.js")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_lock_each_other_and_recover_from_journals() {
    assert_script_passes(include_str!("sqlite/locks.js")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_without_a_journal_can_be_recovered() {
    assert_script_passes(include_str!("sqlite/journals.js")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_workspace_leaves_databases_unchanged() {
    let node = Node::start(&["--workspace-mb", "1"]).await;
    let reply = run(&node, "s", include_str!("sqlite/full_workspace.js")).await;
    assert_eq!(reply["status"], "completed", "{reply}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_code_and_failing_files_get_errors() {
    assert_script_passes(include_str!("sqlite/hostile.js")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_run_rolls_back_and_branches_reseed() {
    let node = Node::start(&[]).await;
    let code = "const db = new (require('node:sqlite').DatabaseSync)('a.db');
        db.exec('CREATE TABLE t AS SELECT random()')";
    run(&node, "s", code).await;
    let code = "db.exec('DELETE FROM t; WITH n AS (SELECT 1 UNION ALL SELECT 1 FROM n) SELECT count(*) FROM n')";
    let (_, killed) = node
        .exec(json!({"code": code, "session": "s", "timeout_ms": 300}))
        .await;
    assert_eq!(killed["status"], "timed_out", "{killed}");
    let code = "db.prepare('SELECT count(*) AS n, hex(randomblob(16)) AS drawn FROM t').get()";
    let branch = json!({"code": code, "heap": killed["heap"]});
    let (first, second) = (node.exec(branch).await.1, run(&node, "s", code).await);
    for reply in [&first, &second] {
        assert_eq!(reply["result"]["n"], 1, "{reply}");
    }
    assert_ne!(first["result"]["drawn"], second["result"]["drawn"]);
}

/// Returns the result of `code`. An idempotency key ensures that it runs once, even if the request is retried.
async fn result(fleet: &Fleet, through: usize, session: &str, code: &str) -> Value {
    let key = BuildHasherDefault::<DefaultHasher>::new()
        .hash_one(code)
        .to_string();
    let body = json!({"code": code, "session": session, "idempotency_key": key});
    let mut reply = exec_with_retries(fleet, through, &body).await;
    assert_eq!(reply["status"], "completed", "{reply}");
    reply["result"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_database_survives_failover_and_fork() {
    const LOAD: &str = r#"
        import fs from 'node:fs';
        import { DatabaseSync } from 'node:sqlite';
        const db = new DatabaseSync('sales.db');
        db.exec('PRAGMA journal_mode = WAL; CREATE TABLE sales (fruit TEXT, n INTEGER)');
        db.function('bar', (fruit, n) => `<rect id="${fruit}" width="${n}"/>`);
        const insert = db.prepare('INSERT INTO sales VALUES (?, ?)');
        for (const line of fs.readFileSync('sales.csv', 'utf8').trim().split('\n').slice(1)) insert.run(...line.split(','));
        const bars = db.prepare('SELECT bar(fruit, sum(n)) AS bar FROM sales GROUP BY fruit');
        const draw = () => fs.writeFileSync('chart.svg', `<svg>${bars.all().map(row => row.bar).join('')}</svg>`);
        draw();
        db.exec('BEGIN');
        insert.run('plum', 1);
        const rows = db.prepare('SELECT fruit FROM sales').iterate();
        rows.next().value.fruit"#;
    let chart = async |fleet: &Fleet, through: usize, session: &str| {
        let url = fleet.members[through].url(&format!("/api/sessions/{session}/files/chart.svg"));
        let reply = fleet.client.get(url).send().await.expect("a response");
        reply.text().await.expect("text")
    };
    let with = |more: &str| {
        format!(r#"<svg><rect id="apple" width="5"/><rect id="pear" width="4"/>{more}</svg>"#)
    };

    let mut fleet = Fleet::start_three_nodes().await;
    let upload = fleet
        .client
        .put(fleet.members[0].url("/api/sessions/s/files/sales.csv"));
    let upload = upload.body("fruit,n\napple,3\npear,4\napple,2\n").send();
    assert_eq!(upload.await.expect("a response").status(), 201);
    assert_eq!(result(&fleet, 0, "s", LOAD).await, "apple");
    assert_eq!(chart(&fleet, 0, "s").await, with(""));
    let (_, session) = fleet.get(0, "/api/sessions/s").await;
    assert_eq!(session["node"], fleet.members[0].name);

    fleet.kill(0);
    let rest = result(
        &fleet,
        1,
        "s",
        "[db.isTransaction, ...rows.map(row => row.fruit)]",
    )
    .await;
    assert_eq!(rest, json!([true, "pear", "apple", "plum"]));
    assert_eq!(chart(&fleet, 1, "s").await, with(""));

    let fork = fleet.client.post(fleet.members[2].url("/api/sessions"));
    let fork = fork.json(&json!({"name": "fork", "from": "s"})).send();
    assert!(fork.await.expect("a response").status().is_success());
    result(
        &fleet,
        2,
        "fork",
        "db.exec('ROLLBACK'); insert.run('quince', 9); draw()",
    )
    .await;
    result(&fleet, 1, "s", "db.exec('COMMIT'); draw()").await;
    assert_eq!(
        chart(&fleet, 2, "fork").await,
        with(r#"<rect id="quince" width="9"/>"#)
    );
    assert_eq!(
        chart(&fleet, 1, "s").await,
        with(r#"<rect id="plum" width="1"/>"#)
    );
}
