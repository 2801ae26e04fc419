//! A bucket and a few operations on it, for the tests that remove and change its objects.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::process::Signal;
use serde_json::Value;
use stored_data::blobs::{Pack, PackEncoding};
use tempfile::TempDir;
use tokio::process::Command;

use super::bucket::{command, s3};
use super::engines::admin;
use super::{delete, result_text};
use crate::cluster::blob_fixtures::blob_path;
use crate::support::s3_server::{BUCKET, S3Server};
use crate::support::{Node, run as run_program};

const FILE_REPEATS: usize = 100_000;
pub const DAY: Duration = Duration::from_secs(86_400);

pub struct BucketFixture {
    pub server: S3Server,
    /// The directory that holds the bucket's objects.
    pub objects: PathBuf,
    scratch: TempDir,
    _served: TempDir,
}

impl BucketFixture {
    pub async fn new() -> Self {
        let (served, server) = s3().await;
        Self {
            server,
            objects: served.path().join(BUCKET),
            scratch: tempfile::tempdir().expect("a directory"),
            _served: served,
        }
    }

    /// A path outside the bucket, such as a node's data directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    /// The command of a node whose data directory is called `name`.
    pub fn command(&self, name: &str) -> Command {
        let mut command = command(&self.server, BUCKET, &self.path(name));
        command.args(["--s3-durability", "commit", "--verify-states=false"]);
        command
    }

    pub async fn start(&self, name: &str) -> Node {
        Node::spawn(self.command(name), 1).await
    }

    /// Asserts that a node with an empty directory exits, and names the remedy.
    pub async fn assert_refusal(&self, remedy: &str) {
        let ended = run_program(&mut self.command("refused")).await;
        assert!(
            ended.code == Some(3) && ended.err.contains(remedy),
            "{remedy}: {ended:?}"
        );
    }

    /// Runs an admin command that must succeed.
    pub async fn admin(&self, name: &str, arguments: &[&str]) -> Value {
        let (code, output, errors) = admin(&self.path(name), arguments).await;
        assert_eq!(code, Some(0), "{arguments:?}: {output} {errors}");
        output
    }

    /// Ends every blob's grace period, and runs a maintenance round. Returns its exit code and its report.
    pub async fn maintain(&self, name: &str) -> (Option<i32>, Value) {
        for key in self.keys("blobs/") {
            self.backdate(&key, DAY);
        }
        let (code, output, _) = admin(&self.path(name), &["blobs", "check"]).await;
        (code, output)
    }

    /// Deletes a session and the records of its blobs, which leaves their objects to maintenance.
    pub async fn discard(&self, name: &str, node: &Node, session: &str) {
        assert_eq!(delete(node, &format!("/api/sessions/{session}")).await, 204);
        self.admin(name, &["reclaim"]).await;
    }

    /// The sorted keys that contain `part`.
    pub fn keys(&self, part: &str) -> Vec<String> {
        let mut keys = Vec::new();
        let mut pending = vec![self.objects.clone()];
        while let Some(path) = pending.pop() {
            if let Ok(entries) = fs::read_dir(&path) {
                pending.extend(entries.flatten().map(|entry| entry.path()));
            } else {
                let key = path.strip_prefix(&self.objects).expect("inside the bucket");
                keys.push(key.display().to_string());
            }
        }
        keys.retain(|key| key.contains(part));
        keys.sort();
        keys
    }

    pub fn has(&self, key: &str) -> bool {
        self.objects.join(key).exists()
    }

    pub fn backdate(&self, key: &str, age: Duration) {
        File::open(self.objects.join(key))
            .and_then(|file| file.set_modified(SystemTime::now() - age))
            .expect("backdated");
    }

    /// Moves objects out of the bucket.
    pub fn take(&self, keys: &[String]) {
        for key in keys {
            move_file(&self.objects.join(key), &self.path("taken").join(key));
        }
    }

    /// Reverts [`Self::take`], and overwrites what has replaced the objects.
    pub fn put_back(&self, keys: &[String]) {
        for key in keys {
            move_file(&self.path("taken").join(key), &self.objects.join(key));
        }
    }

    pub fn claim(&self) -> Value {
        let json = fs::read(self.objects.join("claim.json")).expect("a claim");
        serde_json::from_slice(&json).expect("JSON")
    }
}

fn move_file(from: &Path, to: &Path) {
    fs::create_dir_all(to.parent().expect("a folder")).expect("created");
    fs::rename(from, to).expect("moved");
}

/// Replaces `to` with a copy of the directory `from`.
pub fn copy_directory(from: &Path, to: &Path) {
    if to.exists() {
        fs::remove_dir_all(to).expect("removed");
    }
    let mut copy = std::process::Command::new("cp");
    let status = copy
        .args(["-a", "--sparse=always"])
        .args([from, to])
        .status();
    assert!(status.expect("cp runs").success());
}

pub async fn stop(node: Node) {
    node.signal(Signal::TERM);
    let (code, log) = node.wait_for_exit().await;
    assert_eq!(code, Some(0), "{log}");
}

/// Creates a session with one file, and returns the key of a blob that only this session needs.
pub async fn create_session(node: &Node, name: &str) -> String {
    upload(node, name, &name.repeat(FILE_REPEATS)).await
}

/// Stores a file in a session, and returns the key of its blob.
pub async fn upload(node: &Node, session: &str, contents: &str) -> String {
    let url = node.url(&format!("/api/sessions/{session}/files/data"));
    let request = node.client.put(url).body(contents.to_owned());
    let reply = request.send().await.expect("a response");
    assert!(reply.status().is_success(), "{:?}", reply.text().await);
    let id = Pack::new(contents.as_bytes(), PackEncoding::Compressed).id();
    blob_path("", &id.to_string()).display().to_string()
}

pub async fn assert_session_intact(node: &Node, name: &str) {
    let code = "(await import('node:fs')).readFileSync('data').length";
    let expected = (name.len() * FILE_REPEATS).to_string();
    assert_eq!(result_text(node, name, code).await, expected);
}
