//! Admin commands that inspect a cluster or a stopped node's log, repair blobs and compact the state.

use std::path::PathBuf;

use serde_json::{Value, json};

use super::fleet::Fleet;
use crate::sessions::exec_with_retries;
use crate::support::{program, run, wait_until};

const LARGE: &str = "var big = Array.from({length: 30_000}, (_, i) => 'x' + i * 7919); big.length";

async fn admin_json(fleet: &Fleet, arguments: &[&str]) -> Value {
    let told = fleet.admin_ok(&[&["-o", "json"], arguments].concat()).await;
    serde_json::from_str(&told).expect("JSON")
}

async fn run_large(fleet: &Fleet) {
    let body = json!({"code": LARGE, "session": "s"});
    assert_eq!(exec_with_retries(fleet, 0, &body).await["result"], 30_000);
}

/// Returns the paths of a node's blob files.
fn blobs(fleet: &Fleet, index: usize) -> Vec<PathBuf> {
    let directory = fleet.members[index].directory.join("blobs");
    let folders = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let folders = folders.filter(|entry| entry.file_name().len() == 2);
    let files = folders.flat_map(|entry| std::fs::read_dir(entry.path()).into_iter().flatten());
    files.flatten().map(|file| file.path()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_shows_contents_and_log() {
    let mut fleet = Fleet::start_three_nodes().await;
    run_large(&fleet).await;
    assert_eq!(
        fleet
            .put(1, "secret-name", json!("secret-value"))
            .await
            .status(),
        200
    );
    let request = fleet.client.post(fleet.members[2].url("/api/tasks"));
    let task = json!({"code": "1", "delay_ms": 3_600_000});
    assert_eq!(
        request
            .json(&task)
            .send()
            .await
            .expect("a response")
            .status(),
        201
    );

    let contents = admin_json(&fleet, &["contents"]).await;
    for (of, count) in [
        ("sessions", 1),
        ("heaps", 1),
        ("tags", 1),
        ("loose_heaps", 0),
    ] {
        assert_eq!(contents[of], count, "{of}: {contents}");
    }
    assert_eq!(contents["tasks"]["queued"], 1, "{contents}");
    let warm = contents["warm"].as_array().expect("a list");
    let warm = warm.iter().filter_map(|node| node["sessions"].as_u64());
    assert_eq!(
        (warm.clone().count(), warm.sum::<u64>()),
        (3, 1),
        "{contents}"
    );
    let table = fleet.admin_ok(&["contents"]).await;
    assert!(table.contains("0 scheduled, 1 queued"), "{table}");

    // A stopped node's log shows who issued which command. Values are printed only with `--values`.
    fleet.kill(0);
    let directory = fleet.members[0].directory.display().to_string();
    let log = async |flags: &[&str]| {
        let mut command = program();
        let printed = run(command
            .args(["admin", "-o", "json", "log", &directory])
            .args(flags))
        .await;
        assert_eq!(printed.code, Some(0), "{}", printed.err);
        printed.out
    };
    let all = log(&[]).await;
    let lines = all
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let puts: Vec<_> = lines.filter(|line| line["command"] == "PutTag").collect();
    assert_eq!(puts.len(), 1, "{all}");
    assert!(!all.contains("secret"), "{all}");
    let index = puts[0]["index"].to_string();
    let one = log(&["--from", &index, "--to", &index, "--values"]).await;
    assert!(one.contains("secret-name"), "{one}");
    let mut command = program();
    let nothing = run(command.args(["admin", "log", "/nowhere"])).await;
    assert_eq!(nothing.code, Some(1), "{}", nothing.err);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn detects_and_repairs_missing_and_damaged_blobs() {
    let fleet = Fleet::start_three_nodes().await;
    run_large(&fleet).await;
    let holder = (0..3).find(|index| !blobs(&fleet, *index).is_empty());
    let holder = holder.expect("a majority stores the blob");
    let name = fleet.members[holder].name.clone();
    let row = |blobs: &Value| {
        let nodes = blobs["nodes"].as_array().expect("a list");
        let found = nodes.iter().find(|node| node["node"] == name.as_str());
        found.expect("the node is a member").clone()
    };
    let before = admin_json(&fleet, &["blobs"]).await;
    assert_eq!(before["too_few"], 0, "{before}");
    assert_eq!(row(&before)["missing"], 0, "{before}");
    for file in blobs(&fleet, holder) {
        let mut bytes = std::fs::read(&file).expect("the file exists");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(&file, bytes).expect("the file can be written");
    }
    // A listing only looks at file names. `blobs check` reads the contents and fetches damaged blobs again.
    let checked = admin_json(&fleet, &["blobs", "check"]).await;
    let checked = row(&checked);
    assert!(checked["damaged"].as_u64() >= Some(1), "{checked}");
    assert_eq!(checked["missing"], 0, "{checked}");
    assert!(
        checked["last_check"]["fetched"].as_u64() >= Some(1),
        "{checked}"
    );
    for file in blobs(&fleet, holder) {
        std::fs::remove_file(file).expect("the file can be removed");
    }
    let lacking = fleet.admin(&["-o", "json", "blobs"]).await;
    assert_eq!(lacking.code, Some(1), "{}", lacking.out);
    admin_json(&fleet, &["blobs", "check"]).await;
    assert_eq!(row(&admin_json(&fleet, &["blobs"]).await)["missing"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compacts_state_during_writes() {
    let fleet = Fleet::start_three_nodes().await;
    let large = json!("x".repeat(60_000));
    for round in 0..100 {
        fleet
            .put(round % 3, &format!("tag-{round}"), large.clone())
            .await;
    }
    for round in 0..100 {
        let url = fleet.members[round % 3].url(&format!("/api/tags/tag-{round}"));
        fleet.client.delete(url).send().await.expect("a response");
    }
    for member in &fleet.members {
        let compact = ["compact", &member.name];
        let (compacted, written) = tokio::join!(
            admin_json(&fleet, &compact),
            fleet.put(0, "during", json!(1))
        );
        assert_eq!(written.status(), 200);
        let size = |field: &str| compacted[field].as_u64().expect("a number");
        assert!(size("after_bytes") <= size("before_bytes"), "{compacted}");
    }
    wait_until("all nodes to have the same state", async || {
        fleet.admin(&["hash"]).await.code == Some(0)
    })
    .await;
    fleet.assert_same_state().await;
    assert_eq!(fleet.get(2, "/api/tags/during").await.1["value"], 1);
}
