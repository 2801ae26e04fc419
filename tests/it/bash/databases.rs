//! SQLite databases in WAL mode, shared between JavaScript, the file API, commands and the host. Python is the judge.

use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use tokio::process::Command;

use super::ShellNode;
use crate::support::run;

const SETUP: &str = "var { DatabaseSync } = require('node:sqlite');
    var count = (connection) => connection.prepare('select count(*) n from t').get().n;
    var add = (rows) => db.exec(`with n(i) as (select 1 union all select i + 1 from n where i < ${rows})
        insert into t select randomblob(3000) from n`);
    var db = new DatabaseSync('s.db');
    db.exec('pragma journal_mode = wal; create table t(a)');
    add(1);";
const CONNECT: &str =
    "import os, sqlite3, sys; db = sqlite3.connect(sys.argv[1], isolation_level=None)";
const INSERT: &str = r#"db.execute("insert into t values (1)")"#;
const FILE: &str = "/api/sessions/s/files/s.db";

async fn python(database: &Path, code: &str) -> String {
    let output = run(Command::new("python3")
        .args(["-c", &format!("{CONNECT}; {code}")])
        .arg(database))
    .await;
    assert_eq!(output.code, Some(0), "{output:?}");
    output.out
}

async fn assert_rows(bytes: &[u8], rows: u32) {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("copy.db");
    std::fs::write(&path, bytes).expect("write the database");
    let check = "print(*db.execute('select (select count(*) from t), * from pragma_integrity_check').fetchone())";
    assert_eq!(python(&path, check).await, format!("{rows} ok\n"));
}

/// Returns the ETag and the contents.
async fn download(shell: &ShellNode) -> (String, Vec<u8>) {
    let response = shell.node.get(FILE).await;
    assert_eq!(response.status(), 200);
    let tag = response.headers()["etag"]
        .to_str()
        .expect("text")
        .to_owned();
    (tag, response.bytes().await.expect("a body").to_vec())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_copy_of_an_open_database_is_complete() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("verify-states = false").await;
    let reply = shell
        .exec(json!({"session": "s", "code": SETUP, "return_files": ["s.db"]}))
        .await;
    let returned = BASE64_STANDARD
        .decode(
            reply["files"]["s.db"]["base64"]
                .as_str()
                .expect("binary contents"),
        )
        .expect("Base64");
    assert_rows(&returned, 1).await;
    let (first_tag, _) = download(&shell).await;

    let read_copies = "fs.copyFileSync('s.db', 'copy.db');
        var bytes = fs.readFileSync('s.db');
        var streamed = Buffer.concat(await fs.createReadStream('s.db', {highWaterMark: 9999}).toArray());
        require('assert')(bytes.equals(streamed) && bytes.equals(fs.readFileSync('copy.db')) && bytes.length === fs.statSync('s.db').size);
        bytes.toString('base64')";
    for (code, rows) in [
        (
            "var reader = new DatabaseSync('s.db'); reader.exec('begin'); count(reader); add(40)",
            41,
        ),
        ("db.exec('pragma cache_size = 2; begin'); add(50)", 41),
        (
            "db.exec('rollback'); add(2); require('assert').equal(count(reader), 1)",
            43,
        ),
        (
            "reader.exec('commit'); db.exec('pragma wal_checkpoint(restart)'); add(3)",
            46,
        ),
        ("db.exec('delete from t where rowid > 5; vacuum')", 5),
    ] {
        shell.js("s", code).await;
        let (_, bytes) = download(&shell).await;
        assert_rows(&bytes, rows).await;
        assert!(
            shell.js("s", read_copies).await == BASE64_STANDARD.encode(bytes),
            "{code}"
        );
    }

    let (stale_tag, _) = download(&shell).await;
    shell.js("s", "add(1)").await;
    let (tag, _) = download(&shell).await;
    for (tag, status) in [(first_tag, 412), (stale_tag, 412), (tag, 204)] {
        let upload = reqwest::Client::new()
            .put(shell.node.url(FILE))
            .header("if-match", tag)
            .body(returned.clone());
        assert_eq!(upload.send().await.expect("a response").status(), status);
    }
    assert!(download(&shell).await.1 == returned);
    assert_eq!(shell.js("s", "add(1); count(reader)").await, 2);

    // A command either checkpoints and deletes the log, or leaves it behind.
    let insert = |ending: &str| format!("python3 -c '{CONNECT}; {INSERT}; {ending}' s.db");
    for (ending, rows) in [("db.close()", 3), ("os._exit(0)", 5), ("db.close()", 7)] {
        shell.output("s", &insert(ending)).await;
        assert_rows(&download(&shell).await.1, rows).await;
        assert_eq!(shell.js("s", "add(1); count(reader)").await, rows + 1);
    }
    shell.js("s", "db.exec('begin'); add(1)").await;
    shell.output("s", &insert("os._exit(0)")).await;
    assert_eq!(
        shell
            .js(
                "s",
                "try { db.exec('commit') } catch (error) { error.cause.code }"
            )
            .await,
        "EBUSY"
    );
    shell.js("s", "reader.close(); db.close()").await;
    assert_rows(&download(&shell).await.1, 9).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_on_a_read_only_mount_can_be_read() {
    let mount = tempfile::tempdir().expect("a directory");
    let path = mount.path().join("shop.db");
    python(
        &path,
        "db.executescript('pragma journal_mode = wal; create table t(a)'); db.close()",
    )
    .await;
    let node = crate::support::Node::start(&[
        "--verify-states=false",
        "--mount",
        &format!("data={}", mount.path().display()),
    ])
    .await;
    let code = "var { DatabaseSync } = require('node:sqlite');
        var path = '/mnt/data/shop.db';
        var kept = kept ?? new DatabaseSync(path, {readOnly: true});
        require('fs').copyFileSync(path, 'copy.db');
        var fresh = [new DatabaseSync(path), new DatabaseSync('copy.db')];
        var counts = [kept, ...fresh].map((db) => db.prepare('select count(*) n from t').get().n);
        require('assert').throws(() => fresh[0].exec('delete from t'), /readonly/);
        fresh.forEach((db) => db.close());
        counts";
    for (rows, ending) in (1..).zip([
        "db.close()",
        "db.close()",
        "os._exit(0)",
        "os._exit(0)",
        "db.close()",
    ]) {
        python(&path, &format!("{INSERT}; {ending}")).await;
        let (_, reply) = node.exec(json!({"session": "s", "code": code})).await;
        assert_eq!(reply["result"], json!([rows, rows, rows]), "{reply}");
    }
    assert_eq!(std::fs::read_dir(&mount).expect("a listing").count(), 1);
}
