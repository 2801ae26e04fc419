//! Tests that corrupt data on disk is detected and reported, and never executed.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::engines::admin;
use super::{node_in, post, result_text, run};
use crate::support::{Node, program, wait_until};

fn blobs(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory.join("blobs"))
        .expect("blobs")
        .flatten()
    {
        let name = entry.file_name();
        if name.len() == 2 {
            found.extend(
                fs::read_dir(entry.path())
                    .expect("read")
                    .flatten()
                    .map(|it| it.path()),
            );
        }
    }
    found
}

fn cut(file: &Path) {
    let bytes = fs::read(file).expect("read");
    fs::write(file, &bytes[..bytes.len() / 2]).expect("write the file");
}

fn flip_a_bit(file: &Path) {
    let mut bytes = fs::read(file).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(file, bytes).expect("write the file");
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_commit_is_reported_and_earlier_heaps_open() {
    for damage in ["flipped", "cut", "gone"] {
        let directory = tempfile::tempdir().expect("a directory");
        let node = node_in(directory.path(), &[]).await;
        run(&node, "s", "let n = 1; n").await;
        let code = "n = 2; const big = Array.from({length: 50_000}, (_, i) => ({i})); n";
        let lost = run(&node, "s", code).await["heap"].clone();
        run(&node, "s", "n = 3").await;
        node.signal(Signal::KILL);
        node.wait_for_exit().await;
        let found = blobs(directory.path());
        assert_eq!(found.len(), 1, "only the large delta is stored as a blob");
        match damage {
            "gone" => fs::remove_file(&found[0]).expect("the removal succeeds"),
            "cut" => cut(&found[0]),
            _ => flip_a_bit(&found[0]),
        }
        let node = node_in(directory.path(), &[]).await;
        let (status, problem) = node.exec(json!({"code": "n", "session": "s"})).await;
        assert_eq!(
            (status.as_u16(), &problem["code"]),
            (500, &json!("heap_damaged")),
            "{damage}: {problem}"
        );
        let detail = problem["detail"].as_str().expect("a string");
        assert!(
            detail.contains(lost.as_str().expect("a heap")),
            "{damage}: {detail}"
        );
        let (status, _) = post(&node, "/api/sessions/s/reset", json!({"commit": 1})).await;
        assert_eq!(status, 200, "{damage}");
        assert_eq!(result_text(&node, "s", "n").await, "1", "{damage}");
    }
}

/// Returns the numeric `field` of every JSON log line that has the given message.
fn logged(log: &str, message: &str, field: &str) -> Vec<u64> {
    let lines = log
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok());
    let lines = lines.filter(|line: &Value| line["message"] == message);
    lines.filter_map(|line| line[field].as_u64()).collect()
}

/// If the newest image is corrupt, the restore uses the previous one. If all are corrupt, it uses only the deltas.
#[tokio::test(flavor = "multi_thread")]
async fn corrupt_image_falls_back_to_deltas() {
    for (damage, count) in [(flip_a_bit as fn(&Path), 1), (cut, 2)] {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path();
        let start = async || {
            let mut command = program();
            command.args(["--http-port", "0", "--log-format", "json"]);
            command.arg("--directory-path").arg(path);
            command.env("RUST_LOG", "mcp_v8_sessions=debug");
            Node::spawn(command, 1).await
        };
        let node = start().await;
        // Add an extra commit first: an image of a single commit can equal its delta and so share its blob.
        run(
            &node,
            "s",
            "var noise0 = crypto.getRandomValues(new Uint8Array(65536))",
        )
        .await;
        // Each run's delta is larger than the last image, which triggers a new image.
        for (number, parts) in [(1, 136), (2, 160)] {
            let noise = format!(
                "var noise{number} = Array.from({{length: {parts}}}, \
                 () => crypto.getRandomValues(new Uint8Array(65536)))"
            );
            run(&node, "s", &noise).await;
            wait_until("an image", async || {
                admin(path, &["contents"]).await.1["images"] == number
            })
            .await;
        }
        let sum = "[noise1, noise2].flat().reduce((sum, part) => part.reduce((a, b) => (a * 31 + b) % 1e9, sum), 0)";
        let first = result_text(&node, "s", sum).await;
        node.signal(Signal::TERM);
        let (_, log) = node.wait_for_exit().await;
        let sizes = logged(&log, "stored an image", "bytes");
        assert_eq!(sizes.len(), 2, "{log}");
        for size in sizes.iter().rev().take(count) {
            let files = blobs(path);
            let is_it = |file: &&PathBuf| fs::metadata(file).is_ok_and(|it| it.len() == *size);
            damage(files.iter().find(is_it).expect("the image"));
        }

        let node = start().await;
        assert_eq!(result_text(&node, "s", sum).await, first);
        node.signal(Signal::TERM);
        let (_, log) = node.wait_for_exit().await;
        // One delta for the `sum` run, plus those the lost images covered: one for the second image, two for the first.
        let deltas = 1 + [1, 2][..count].iter().sum::<u64>();
        let read = logged(&log, "opened a session process", "deltas");
        assert_eq!(read, [deltas], "{log}");
    }
}
