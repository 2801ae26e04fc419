//! Tests of the history limit, and of what it spares.

use serde_json::{Value, json};

use super::engines::admin;
use super::packing::{kill, log, node_with};
use super::transfer::{export, import};
use super::{get, post, result_text, run};
use crate::access::person::Person;
use crate::support::{Node, program, run as run_program, wait_until};
use crate::templates;

const EAGER: &str = "pack-after-secs = 1\ntrim-interval-secs = 1";
const INCREMENT: &str = "globalThis.n = (globalThis.n ?? 0) + 1";
const WRITE_FILE: &str = "(await import('node:fs')).writeFileSync('data', Buffer.alloc(3e6, 7))";
const READ_FILE: &str = "(await import('node:fs')).readFileSync('data').at(-1) + ':' + n";

/// Runs increments and returns their heaps.
async fn increment(node: &Node, session: &str, count: usize) -> Vec<Value> {
    let mut heaps = Vec::new();
    for _ in 0..count {
        heaps.push(run(node, session, INCREMENT).await["heap"].take());
    }
    heaps
}

async fn wait_for_length(node: &Node, session: &str, runs: usize) {
    wait_until(&format!("{session} to have {runs} runs"), async || {
        let (_, log) = get(node, &format!("/api/sessions/{session}/log")).await;
        log["commits"].as_array().map(Vec::len) == Some(runs)
    })
    .await;
}

#[tokio::test]
async fn limit_spares_what_others_need() {
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("node");
    let node = node_with(&directory, "").await;
    let client = Person::at(node.url(""));

    let tagged = increment(&node, "main", 1).await.remove(0);
    client
        .succeeds("PUT /api/tags/early", json!({"heap": tagged}))
        .await;
    let released = run(&node, "main", WRITE_FILE).await["heap"].take();
    increment(&node, "main", 3).await;
    let fork = json!({"name": "fork", "from": "main", "commit": 4});
    client.succeeds("POST /api/sessions", fork).await;
    let main_log = log(&node, "main").await;

    let keyed = json!({"session": "keyed", "code": INCREMENT, "idempotency_key": "k"});
    increment(&node, "keyed", 1).await;
    let (_, first_reply) = node.exec(keyed.clone()).await;
    increment(&node, "keyed", 3).await;

    let source = increment(&node, "source", 3).await.remove(2);
    client
        .succeeds("PUT /api/templates/captured", json!({"heap": source}))
        .await;
    templates::put(&client, "base", "globalThis.n = 100").await;
    client
        .succeeds(
            "POST /api/sessions",
            json!({"name": "templated", "template": "base"}),
        )
        .await;
    increment(&node, "templated", 4).await;
    assert!(
        super::delete(&node, "/api/templates/base")
            .await
            .is_success()
    );

    increment(&node, "program", 3).await;
    let code = "for (let i = 0; i < 3; i++) { console.log('step', i); await signal('go') }";
    let task = client
        .succeeds(
            "POST /api/tasks",
            json!({"session": "program", "code": code}),
        )
        .await;
    let task = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
    for step in 0..3 {
        wait_until("a step", async || {
            let (_, listed) = get(&node, &format!("{task}/steps")).await;
            listed["steps"].as_array().map(Vec::len) > Some(step)
        })
        .await;
        client
            .succeeds(&format!("POST {task}/signals/go"), json!(step))
            .await;
    }
    wait_until("the task", async || {
        get(&node, &task).await.1["status"] == "succeeded"
    })
    .await;
    let steps = get(&node, &format!("{task}/steps")).await;
    assert!(
        steps.1["steps"].as_array().map(Vec::len) > Some(2),
        "{steps:?}"
    );
    kill(node).await;

    // Sessions are trimmed in the order of their names.
    let node = node_with(&directory, &format!("{EAGER}\nruns-max = 2")).await;
    wait_for_length(&node, "templated", 2).await;
    assert_eq!(admin(&directory, &["reclaim"]).await.0, Some(0));
    assert_eq!(
        log(&node, "main").await,
        main_log[..3],
        "the fork needs run 3"
    );
    assert_eq!(log(&node, "fork").await, main_log[1..3]);
    assert_eq!(log(&node, "keyed").await.len(), 2);
    assert_eq!(log(&node, "source").await.len(), 3);
    assert_ne!(
        log(&node, "program").await.pop().expect("a run")["number"],
        1
    );
    assert_eq!(get(&node, &format!("{task}/steps")).await, steps);
    let (_, replayed) = node.exec(keyed).await;
    for field in ["heap", "parent", "result"] {
        assert_eq!(replayed[field], first_reply[field], "{replayed}");
    }
    assert_eq!(
        node.exec(json!({"heap": tagged, "code": "n"})).await.1["result"],
        1
    );
    assert_eq!(
        node.exec(json!({"heap": released, "code": "n"})).await.0,
        404
    );
    let (status, refused) = post(&node, "/api/sessions/main/reset", json!({"commit": 2})).await;
    assert!(
        status == 404 && refused.to_string().contains("before run 3"),
        "{refused}"
    );

    let other = node_with(&root.path().join("other"), "").await;
    for (session, code, expected) in [("main", READ_FILE, "'7:4'"), ("templated", "n", "104")] {
        let (status, imported) = import(&other, session, export(&node, session, "").await).await;
        assert!(status == 201 && imported["commits"] == 5, "{imported}");
        for node in [&node, &other] {
            let migrate = [
                "session",
                "migrate",
                session,
                "--force",
                "--url",
                &node.url(""),
            ];
            let refused = run_program(program().args(migrate)).await;
            assert!(
                refused.code != Some(0) && refused.err.contains("trimmed"),
                "{refused:?}"
            );
            assert_eq!(result_text(node, session, code).await, expected);
        }
    }
    kill(node).await;

    // A limit by age trims the histories again, and always retains the latest run.
    let node = node_with(&directory, &format!("{EAGER}\nage-secs-max = 1")).await;
    for session in ["fork", "main", "templated"] {
        wait_for_length(&node, session, 1).await;
    }
    assert_eq!(admin(&directory, &["reclaim"]).await.0, Some(0));
    assert_eq!(result_text(&node, "main", READ_FILE).await, "'7:4'");
    assert_eq!(result_text(&node, "templated", "n").await, "104");
}

/// The bytes of all blobs, once the garbage is gone.
async fn blob_bytes(directory: &std::path::Path) -> u64 {
    assert_eq!(admin(directory, &["reclaim"]).await.0, Some(0));
    let shards = std::fs::read_dir(directory.join("blobs"))
        .expect("the blobs")
        .flatten();
    let files =
        shards.flat_map(|shard| std::fs::read_dir(shard.path()).expect("a shard").flatten());
    files
        .filter_map(|file| Some(file.metadata().ok()?.len()))
        .sum()
}

#[tokio::test]
async fn storage_follows_the_live_data() {
    // The buffer is reused and cleared, because a heap holds dead buffers until its next full collection.
    const SETUP: &str = "import fs from 'node:fs'; import { randomBytes, randomFillSync } from 'node:crypto';
        const buffer = Buffer.alloc(2e6);
        const overwrite = () => { fs.writeFileSync('scratch', randomFillSync(buffer)); buffer.fill(0) };
        fs.writeFileSync('unlinked', Buffer.alloc(3e5, 1)); const descriptor = fs.openSync('unlinked')";
    const CHECK: &str = "[fs.readFileSync(descriptor)[9], fs.readFileSync('copy')[9], fs.readFileSync('scratch').length].join()";
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("node");
    let limit = format!("{EAGER}\nruns-max = 2");
    let node = node_with(&directory, &limit).await;
    let client = Person::at(node.url(""));
    run(&node, "s", SETUP).await;
    run(
        &node,
        "s",
        "fs.writeFileSync('original', Buffer.alloc(3e5, 2))",
    )
    .await;
    let early = run(
        &node,
        "s",
        "fs.copyFileSync('original', 'copy'); fs.rmSync('original'); fs.rmSync('unlinked')",
    )
    .await["heap"]
        .take();
    // A backup stores the engine at once. Otherwise its blobs could appear between two measurements.
    let backup = directory.with_extension("backup").display().to_string();
    assert_eq!(
        admin(&directory, &["backup", "save", &backup]).await.0,
        Some(0)
    );
    let mut requests = Vec::new();
    let mut tasks = Vec::new();
    // There is room for one version of the file, but not for two.
    let bytes_max = blob_bytes(&directory).await + 3_500_000;
    for round in 0..3 {
        for length in [1, 20_000] {
            let code = format!("overwrite(); randomBytes({length}).toString('hex')");
            let request = json!({"session": "s", "code": code, "idempotency_key": format!("{round}-{length}")});
            requests.push((node.exec(request.clone()).await.1, request));
        }
        for code in [
            "overwrite(); console.log('done')",
            "overwrite(); await sleep(1); console.log('done')",
        ] {
            let task = client
                .succeeds("POST /api/tasks", json!({"session": "s", "code": code}))
                .await;
            let task = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
            wait_until("the task", async || {
                client.get(&task).await["status"] == "succeeded"
            })
            .await;
            tasks.push((client.get(&task).await, task));
        }
        increment(&node, "s", 2).await;
        wait_for_length(&node, "s", 2).await;
        wait_until("the overwritten files to leave the disk", async || {
            blob_bytes(&directory).await < bytes_max
        })
        .await;
    }
    kill(node).await;

    let node = node_with(&directory, &limit).await;
    let client = Person::at(node.url(""));
    assert_eq!(node.exec(json!({"heap": early, "code": "1"})).await.0, 404);
    assert_eq!(result_text(&node, "s", CHECK).await, "'1,2,2000000'");
    for (first, request) in requests {
        let (_, replayed) = node.exec(request).await;
        assert!(
            ["heap", "result"]
                .iter()
                .all(|field| replayed[field] == first[field]),
            "{replayed}"
        );
    }
    for (first, task) in &tasks {
        assert_eq!(client.get(task).await, *first);
        assert_eq!(
            client.get(&format!("{task}/steps")).await["steps"],
            json!([])
        );
        client.get(&format!("{task}/timeline")).await;
    }
    assert_eq!(
        admin(&directory, &["erase", "session", "s", "--yes"])
            .await
            .0,
        Some(0)
    );
    assert_eq!(get(&node, &tasks[0].1).await.0, 404);
}

#[tokio::test]
async fn a_low_disk_is_trimmed_and_runs_nothing() {
    let web = crate::support::web_server::WebServer::start().await;
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("node");
    let node = node_with(&directory, "").await;
    run(&node, "s", WRITE_FILE).await;
    increment(&node, "s", 3).await;
    kill(node).await;

    let disk = rustix::fs::statvfs(&directory).expect("statvfs succeeds");
    let config = root.path().join("low.toml");
    let free_min_mb = (2 * disk.f_bavail * disk.f_frsize) >> 20;
    std::fs::write(
        &config,
        format!("disk-free-min-mb = {free_min_mb}\nhistory-runs-max = 1\n[history]\n{EAGER}"),
    )
    .expect("written");
    let node = super::node_in(
        &directory,
        &[
            "--config",
            config.to_str().expect("UTF-8"),
            "--allow-net",
            &web.host(),
        ],
    )
    .await;
    wait_for_length(&node, "s", 1).await;
    let heap = log(&node, "s").await[0]["heap"].take();
    let (status, reply) = node.exec(json!({"heap": heap, "code": format!("await fetch('{}', {{method: 'POST'}})", web.url("/pay"))})).await;
    assert!(status == 507 && web.requests().is_empty(), "{reply}");
}

#[tokio::test]
async fn changing_templates_hold_up_no_trim() {
    const SESSIONS: usize = 8;
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().join("node");
    let node = node_with(&directory, "").await;
    for number in 0..SESSIONS {
        increment(&node, &format!("s{number}"), 3).await;
    }
    let heaps = increment(&node, "source", 3).await;
    let client = Person::at(node.url(""));
    let template = json!({"heap": heaps[2]});
    client.succeeds("PUT /api/templates/t", template).await;
    kill(node).await;

    let config = root.path().join("limit.toml");
    let text = format!("verify-states = false\nhistory-runs-max = 1\n[history]\n{EAGER}");
    std::fs::write(&config, text).expect("written");
    let node = super::node_in(&directory, &["--config", config.to_str().expect("UTF-8")]).await;
    let client = Person::at(node.url(""));
    let changes = async {
        for version in 0_u64.. {
            let template = json!({"heap": heaps[2], "description": version.to_string()});
            client.succeeds("PUT /api/templates/t", template).await;
        }
    };
    let trims = async {
        for number in 0..SESSIONS {
            wait_for_length(&node, &format!("s{number}"), 1).await;
        }
    };
    tokio::select! {
        () = changes => unreachable!("the changes never end"),
        () = trims => {}
    }
    assert_eq!(log(&node, "source").await.len(), 3);
}
