//! Tests of exporting sessions to files and importing them into another cluster.

use std::os::unix::fs::PermissionsExt as _;

use cluster::proto::session_file_record::Record;
use cluster::proto::{SessionFileEnd, SessionFileRecord};
use common::util::record_file::{Decoder, Encoder};
use reqwest::{Client, StatusCode};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::engines::admin;
use super::{delete, get, node_in, post, result_text, run};
use crate::support::{Node, program, run as run_program, wait_until};

pub async fn export(node: &Node, session: &str, query: &str) -> Vec<u8> {
    let reply = node
        .get(&format!("/api/sessions/{session}/export{query}"))
        .await;
    assert_eq!(reply.status(), StatusCode::OK);
    reply.bytes().await.expect("a complete file").to_vec()
}

pub async fn import(node: &Node, session: &str, file: Vec<u8>) -> (StatusCode, Value) {
    let request = Client::new().post(node.url(&format!("/api/sessions/{session}/import")));
    let reply = request.body(file).send().await.expect("a response");
    (reply.status(), reply.json().await.expect("JSON"))
}

/// Removes an export's first commit and recomputes all hashes, so that only the deltas reveal the gap.
fn without_its_first_commit(file: &[u8]) -> Vec<u8> {
    const MAGIC: [u8; 8] = *b"mcpv8ses";
    let mut decoder = Decoder::new(MAGIC, file.len());
    decoder.push(file);
    let mut encoder = Encoder::new(MAGIC);
    let (mut engine, mut parent, mut is_first) = (Vec::new(), vec![0; 32], true);
    let mut forged = Vec::new();
    while let Some(read) = decoder
        .read::<SessionFileRecord>()
        .expect("a complete file")
    {
        let mut record = read.record.expect("a known record type");
        match &mut record {
            Record::Header(header) => {
                header.commits -= 1;
                engine.clone_from(&header.engine_id);
            }
            Record::Commit(_) if std::mem::take(&mut is_first) => continue,
            Record::Commit(commit) => {
                let mut name = Sha256::new();
                name.update(b"mcp-v8 heap 1");
                name.update(&engine);
                name.update(&parent);
                for part in [
                    &commit.delta[..],
                    &commit.reply,
                    commit.code.as_bytes(),
                    commit.language.as_bytes(),
                    commit.principal.as_bytes(),
                ] {
                    name.update(Sha256::digest(part));
                }
                parent = name.finalize().to_vec();
                commit.heap_id.clone_from(&parent);
            }
            Record::End(end) => {
                *end = SessionFileEnd {
                    sha256: encoder.sha256(),
                }
            }
            Record::Engine(_)
            | Record::Pack(_)
            | Record::Restrictions(_)
            | Record::TrimmedRuns(_) => {}
        }
        let record = Some(record);
        forged.extend_from_slice(&encoder.record(&SessionFileRecord { record }));
    }
    forged
}

#[tokio::test]
async fn imports_valid_session_and_rejects_invalid_files() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let node_1 = node_in(first.path(), &[]).await;
    let node_2 = node_in(second.path(), &[]).await;
    run(
        &node_1,
        "s",
        "let n = 40; const add = (x) => n += x; 'made'",
    )
    .await;
    let big = "var big = Array.from({length: 20_000}, (_, i) => 'x' + i); big.length";
    run(&node_1, "s", big).await;
    run(&node_1, "s", "add(1)").await;
    let file = export(&node_1, "s", "").await;

    let (status, info) = import(&node_2, "t", file.clone()).await;
    assert_eq!(status, StatusCode::CREATED, "{info}");
    let (_, original) = get(&node_1, "/api/sessions/s").await;
    assert_eq!(info["heap"], original["heap"]);
    assert_eq!(info["commits"], 3);
    // The history is imported too, and the two sessions continue independently.
    let (_, log) = get(&node_2, "/api/sessions/t/log").await;
    let (_, original) = get(&node_1, "/api/sessions/s/log").await;
    assert_eq!(log["commits"][2]["code"], original["commits"][2]["code"]);
    assert_eq!(log["commits"][2]["result_text"], "'made'");
    assert_eq!(
        result_text(&node_2, "t", "add(1) + ':' + big[19_999]").await,
        "'42:x19999'"
    );
    assert_eq!(result_text(&node_1, "s", "add(10)").await, "51");
    // Importing again creates another copy, provided that the name is unused.
    let (status, _) = import(&node_2, "u", file.clone()).await;
    assert_eq!(status, StatusCode::CREATED);
    let (status, problem) = import(&node_2, "t", file.clone()).await;
    assert_eq!(
        (status, &problem["code"]),
        (StatusCode::CONFLICT, &json!("session_exists"))
    );

    for place in [0, 9, 40, 100, file.len() / 2, file.len() - 1] {
        let mut wrong = file.clone();
        wrong[place] ^= 1;
        let (status, problem) = import(&node_2, "wrong", wrong).await;
        // The status varies, because a flipped bit in the engine id refers to a different engine.
        assert!(status.is_client_error(), "{place}: {problem}");
    }
    let (status, problem) = import(&node_2, "cut", file[..file.len() - 1].to_vec()).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{problem}");
    let (status, problem) = import(&node_2, "empty", Vec::new()).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{problem}");
    // A session that could never be restored is rejected at import, not at first use.
    let detail = |problem: &Value| problem["detail"].as_str().expect("a string").to_owned();
    let (status, problem) = import(&node_2, "forged", without_its_first_commit(&file)).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{problem}");
    assert!(
        detail(&problem).contains("the delta applies to"),
        "{problem}"
    );
    let engine = info["engine"].as_str().expect("an id");
    let (code, _, told) = admin(second.path(), &["engines", "forbid", engine]).await;
    assert_eq!(code, Some(0), "{told}");
    let (status, problem) = import(&node_2, "closed", file).await;
    assert_eq!(
        (status, &problem["code"]),
        (StatusCode::CONFLICT, &json!("engine_unavailable"))
    );
    assert!(detail(&problem).contains("forbidden"), "{problem}");
    let (_, listed) = get(&node_2, "/api/sessions").await;
    assert_eq!(
        listed["sessions"].as_array().map(Vec::len),
        Some(2),
        "{listed}"
    );
}

#[tokio::test]
async fn export_carries_engine_to_other_version() {
    let [first, second, third] = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
    let node_1 = node_in(first.path(), &[]).await;
    run(&node_1, "s", "globalThis.n = 41").await;
    let engine = super::engines::other_engine();
    let flags = ["--engine-file", engine.to_str().expect("text")];
    let node_2 = node_in(second.path(), &flags).await;
    let without = export(&node_1, "s", "?engine=false").await;
    let (status, problem) = import(&node_2, "s", without).await;
    assert_eq!(
        (status, &problem["code"]),
        (StatusCode::CONFLICT, &json!("engine_unavailable"))
    );
    post(&node_1, "/api/sessions", json!({"name": "empty"})).await;
    let empty = export(&node_1, "empty", "").await;
    let (status, problem) = import(&node_2, "empty", empty).await;
    assert_eq!(
        (status, &problem["code"]),
        (StatusCode::CONFLICT, &json!("engine_unavailable"))
    );
    // An engine is executable code, so an API caller cannot install one. Only an administrator can.
    let with = export(&node_1, "s", "?engine=true").await;
    let (status, problem) = import(&node_2, "s", with.clone()).await;
    assert_eq!(
        (status, &problem["code"]),
        (StatusCode::CONFLICT, &json!("engine_unavailable"))
    );
    assert!(problem.to_string().contains("engines add"), "{problem}");
    let file = first.path().join("s.session");
    std::fs::write(&file, &with).expect("write the file");
    let add = ["engines", "add", file.to_str().expect("text")];
    let (code, _, told) = admin(second.path(), &add).await;
    assert_eq!(code, Some(0), "{told}");
    let (status, info) = import(&node_2, "s", with).await;
    assert_eq!(status, StatusCode::CREATED, "{info}");
    assert_eq!(result_text(&node_2, "s", "++n").await, "42");
    // The session can be exported again with its engine, although that is not the node's own engine.
    let again = export(&node_2, "s", "?engine=true").await;
    let node_3 = node_in(third.path(), &flags).await;
    let (code, _, told) = admin(third.path(), &add).await;
    assert_eq!(code, Some(0), "{told}");
    let (status, info) = import(&node_3, "s", again).await;
    assert_eq!(status, StatusCode::CREATED, "{info}");
    assert_eq!(result_text(&node_3, "s", "++n").await, "43");
}

#[tokio::test]
async fn cli_manages_sessions() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    let session = async |arguments: &[&str]| {
        let mut command = program();
        command.args(["session", "--url", &node.url("")]);
        run_program(command.args(arguments)).await
    };
    run(&node, "a/b", "var n = 1").await;
    run(&node, "a/b", "++n").await;
    let shown = session(&["show", "a/b", "--json"]).await;
    let shown: Value = serde_json::from_str(&shown.out).expect("JSON");
    assert_eq!(shown["commits"], 2);
    assert_eq!(
        session(&["fork", "a/b", "old", "--commit", "1"]).await.code,
        Some(0)
    );
    assert_eq!(result_text(&node, "old", "n").await, "1");
    let log = session(&["log", "a/b"]).await;
    assert!(log.out.contains("++n"), "{log:?}");
    let file = directory.path().join("a.session");
    let file = file.to_str().expect("text");
    assert_eq!(session(&["export", "a/b", file]).await.code, Some(0));
    let mode = std::fs::metadata(file)
        .expect("the file exists")
        .permissions();
    assert_eq!(
        mode.mode() & 0o077,
        0,
        "the export must be private to its owner"
    );
    assert_eq!(session(&["import", file, "copy"]).await.code, Some(0));
    assert_eq!(
        session(&["reset", "copy", "--commit", "1"]).await.code,
        Some(0)
    );
    let mut exec = program();
    exec.args(["exec", "--url", &node.url(""), "--session", "copy", "n"]);
    assert_eq!(run_program(&mut exec).await.out, "1\n");
    assert_eq!(session(&["rename", "copy", "other"]).await.code, Some(0));
    assert_eq!(session(&["delete", "other"]).await.code, Some(0));
    let listed = session(&["list", "a"]).await;
    assert_eq!(listed.out.lines().count(), 1, "{listed:?}");
    let missing = session(&["show", "nobody"]).await;
    assert_eq!(missing.code, Some(3), "{missing:?}");
    assert!(missing.err.contains("session_not_found"), "{missing:?}");
}

#[tokio::test]
async fn import_preserves_restrictions() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    for request in [
        json!({"name": "closed", "allow_net": [], "allow_tools": []}),
        json!({"name": "hosts", "allow_net": ["a.example", "b.example:8080"]}),
        json!({"name": "tools", "allow_tools": ["github.search_*"]}),
        json!({"name": "fork", "from": "hosts", "allow_net": ["a.example"]}),
    ] {
        let name = request["name"].as_str().expect("a name");
        let (status, original) = post(&node, "/api/sessions", request.clone()).await;
        assert_eq!(status, StatusCode::CREATED, "{original}");
        let lists = |session: &Value| json!([session["allow_net"], session["allow_tools"]]);
        assert_ne!(lists(&original), json!([null, null]));
        if name == "closed" {
            run(&node, name, "1").await;
        }
        let file = export(&node, name, "").await;
        let (_, copy) = import(&node, &format!("{name}-copy"), file).await;
        assert_eq!(lists(&copy), lists(&original), "{name}");
    }
}

#[tokio::test]
async fn collection_spares_an_import_in_progress() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &["--heap-ttl-secs", "1"]).await;
    let exists = async |heap: &Value| {
        // The name is taken, so the request only looks the heap up and never references it.
        let request = json!({"name": "taken", "heap": heap});
        post(&node, "/api/sessions", request).await.0 != StatusCode::NOT_FOUND
    };
    post(&node, "/api/sessions", json!({"name": "taken"})).await;
    let heap = run(&node, "s", "var n = 42").await["heap"].clone();
    let marker = run(&node, "marker", "1").await["heap"].clone();
    let file = export(&node, "s", "").await;
    delete(&node, "/api/sessions/s").await;
    wait_until("the original's collection", async || !exists(&heap).await).await;

    let address = node.url("").replace("http://", "");
    let mut stream = tokio::net::TcpStream::connect(&address)
        .await
        .expect("a connection");
    let head = format!(
        "POST /api/sessions/t/import HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        file.len()
    );
    let (most, last) = file.split_at(file.len() - 1);
    stream
        .write_all(&[head.as_bytes(), most].concat())
        .await
        .expect("a write");
    wait_until("the imported heap", async || exists(&heap).await).await;
    delete(&node, "/api/sessions/marker").await;
    wait_until("a later collection", async || !exists(&marker).await).await;
    stream.write_all(last).await.expect("a write");
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .await
        .expect("a response");
    assert!(response.starts_with("HTTP/1.1 201"), "{response}");
    assert_eq!(result_text(&node, "t", "n").await, "42");
}
