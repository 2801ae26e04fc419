//! Helpers for the tests that damage, lose and recover blobs.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use stored_data::blobs::{Pack, PackEncoding};

use super::fleet::Fleet;
use crate::sessions::exec_with_retries;
use crate::support::{ProcessOutput, program, run, wait_until};

const FILE_REPEATS: usize = 100_000;

/// Configures three nodes that replace an emptied voter, and keep their leader on a loaded machine.
pub fn three_voters() -> Fleet {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.add_flags(&[
        "--voters",
        "3",
        "--election-ms-min",
        "1000",
        "--election-ms-max",
        "2500",
    ]);
    fleet
}

pub fn single_node() -> Fleet {
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    fleet
}

/// Creates a session with one file, and returns the id of a blob that only this session needs.
pub async fn create_session(fleet: &Fleet, name: &str) -> String {
    exec_with_retries(
        fleet,
        0,
        &json!({"code": "var answer = 42", "session": name}),
    )
    .await;
    let contents = name.repeat(FILE_REPEATS);
    let url = fleet.members[0].url(&format!("/api/sessions/{name}/files/data"));
    wait_until("the upload", async || {
        let reply = fleet.client.put(&url).body(contents.clone()).send().await;
        reply.is_ok_and(|reply| reply.status().is_success())
    })
    .await;
    Pack::new(contents.as_bytes(), PackEncoding::Compressed)
        .id()
        .to_string()
}

pub async fn assert_session_intact(fleet: &Fleet, name: &str) {
    let code = "[answer, (await import('node:fs')).readFileSync('data').length]";
    let reply = exec_with_retries(fleet, 0, &json!({"code": code, "session": name})).await;
    assert_eq!(
        reply["result"],
        json!([42, name.len() * FILE_REPEATS]),
        "{reply}"
    );
}

/// The path of a blob in a data directory or a directory of incremental backups.
pub fn blob_path(directory: impl AsRef<Path>, id: &str) -> PathBuf {
    directory.as_ref().join("blobs").join(&id[..2]).join(id)
}

pub fn flip_bit(directory: impl AsRef<Path>, id: &str) {
    let path = blob_path(directory, id);
    let mut bytes = std::fs::read(&path).expect("the blob exists");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).expect("the blob can be written");
}

pub async fn wait_for_intact_copy(directory: impl AsRef<Path>, id: &str) {
    let path = blob_path(directory, id);
    wait_until(&format!("an intact {}", path.display()), async || {
        std::fs::read(&path).is_ok_and(|bytes| storage::BlobId::of(&bytes).to_string() == id)
    })
    .await;
}

pub async fn wait_for_stored_engine(fleet: &Fleet) {
    wait_until("the engine to be stored", async || {
        fleet
            .admin(&["engines", "--json"])
            .await
            .out
            .contains("\"kept\": true")
    })
    .await;
}

/// Restarts a voter with an empty directory, and waits until it votes again.
pub async fn empty_voter(fleet: &mut Fleet, index: usize) {
    fleet.kill(index);
    std::fs::remove_dir_all(&fleet.members[index].directory).expect("the directory exists");
    fleet.start(index).await;
    wait_until("three voters", async || fleet.status().await["voters"] == 3).await;
}

/// Runs an admin command that needs no cluster.
pub async fn offline(arguments: &[&str]) -> ProcessOutput {
    run(program().args(["admin", "--json"]).args(arguments)).await
}

/// Asserts a command's exit code, and returns its JSON output.
#[track_caller]
pub fn expect_exit(code: i32, output: &ProcessOutput) -> Value {
    assert_eq!(output.code, Some(code), "{output:?}");
    serde_json::from_str(&output.out).unwrap_or_default()
}

pub fn data_directory(fleet: &Fleet, index: usize) -> &str {
    fleet.members[index].directory.to_str().expect("text")
}

/// Lists the paths in a directory that end with `suffix`, in order.
pub fn files(directory: &str, suffix: &str) -> Vec<String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries
        .map(|entry| entry.path().display().to_string())
        .collect();
    paths.retain(|path| path.ends_with(suffix));
    paths.sort();
    paths
}
