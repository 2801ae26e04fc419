//! Data stored by the first release opens with authentication enabled, and belongs to `admin`.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempPath};

use super::AuthNode;
use crate::support::{reserve_port, shared_file};

/// Python script that extracts the archive's `n1` directory into a target directory.
const UNPACK: &str = "\
import sys, tarfile
with tarfile.open(sys.argv[1]) as tar:
    parts = [it.replace(name=it.name[3:]) for it in tar if it.name != 'n1']
    tar.extractall(sys.argv[2], parts, filter='fully_trusted')
";

/// Returns the directory of release fixtures next to the repository. A fresh checkout may lack it; the test is then
/// reported as skipped.
pub fn release_fixtures_dir() -> Option<PathBuf> {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../shared/formats/1");
    if stored.exists() {
        return Some(stored);
    }
    crate::support::skip(
        "the earlier releases in ../shared/formats are missing; see CONTRIBUTING.md",
    );
    None
}

/// Unpacks a file of a release to a temporary path. Only `released.py` knows how the files are packed.
fn unpack_release_file(fixtures: &Path, format: u32, name: &str) -> TempPath {
    let file = NamedTempFile::new_in(env!("CARGO_TARGET_TMPDIR")).expect("a temporary file");
    let path = file.into_temp_path();
    // The script creates a new file: one that this process had open for writing could fail to execute with ETXTBSY.
    std::fs::remove_file(&path).expect("the file exists");
    let status = Command::new("python3")
        .arg(fixtures.with_file_name("released.py"))
        .arg(format.to_string())
        .arg(name)
        .arg(&path)
        .status();
    assert!(
        status.expect("python3 runs").success(),
        "released.py cannot unpack {name} of format {format}; it needs zstd, which scripts/test installs"
    );
    path
}

/// Returns the released binary for a storage format, unpacked once and shared by all tests.
pub fn binary(format: u32) -> Option<PathBuf> {
    let fixtures = release_fixtures_dir()?;
    let name = format!("mcp-v8-format-{format}");
    Some(shared_file(&name, &fixtures, |path| {
        let unpacked = unpack_release_file(&fixtures, format, "mcp-v8");
        unpacked.persist(path).expect("the file can be renamed");
    }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_from_first_release_belongs_to_admin() {
    let Some(stored) = release_fixtures_dir() else {
        return;
    };
    let directory = tempfile::tempdir().expect("a directory");
    let archive = unpack_release_file(&stored, 1, "data.tar");
    let mut python = Command::new("python3");
    python.args(["-c", UNPACK]).arg(&archive);
    let unpacked = python.arg(directory.path()).status();
    assert!(unpacked.expect("python3 runs").success());
    let expected = std::fs::read(stored.join("expected.json")).expect("the file exists");
    let expected: Value = serde_json::from_slice(&expected).expect("JSON");

    let address = format!("127.0.0.1:{}", reserve_port());
    let server =
        AuthNode::start_in(directory, &["--node-id", "n1", "--cluster-addr", &address]).await;
    let root = server.person("root", &["--role", "admin"]).await;
    let alice = server.person("alice", &[]).await;
    let sessions = expected["sessions"].as_object().expect("sessions");
    for (name, world) in sessions {
        let session = root.get(&format!("/api/sessions/{name}")).await;
        assert!(session.get("belongs_to").is_none(), "{session}");
        let (status, _) = alice
            .refused(&format!("GET /api/sessions/{name}"), Value::Null)
            .await;
        assert_eq!(status, 404, "{name}");
        let branch = json!({"code": world["question"], "heap": world["heap"]});
        let (status, _) = alice.refused("POST /api/exec", branch).await;
        assert_eq!(status, 404, "{name}");
    }
    for path in [
        "/api/sessions",
        "/api/tags",
        "/api/tasks",
        "/api/executions",
    ] {
        let list = alice.get(path).await;
        let rows = list.as_object().expect("an object").values().next();
        assert_eq!(rows, Some(&json!([])), "{path}: {list}");
    }
    for (name, value) in expected["tags"].as_object().expect("tags") {
        let path = format!("/api/tags/{}", name.replace('/', "%2F"));
        assert_eq!(root.get(&path).await["value"], *value, "{name}");
    }
    for task in expected["tasks"].as_object().expect("tasks").keys() {
        root.get(&format!("/api/tasks/{task}")).await;
        let (status, _) = alice
            .refused(&format!("GET /api/tasks/{task}"), Value::Null)
            .await;
        assert_eq!(status, 404, "{task}");
    }

    // After `chown`, the new owner can use the session and the heaps in its history.
    let world = &sessions["demo"];
    let handed = root
        .succeeds("POST /api/sessions/demo/chown", json!({"owner": "alice"}))
        .await;
    assert_eq!(handed["belongs_to"], "alice", "{handed}");
    let question = world["question"].as_str().expect("code");
    assert_eq!(
        alice.runs("demo", question).await["result"],
        world["answer"]
    );
    let branch = json!({"code": question, "heap": world["heap"]});
    assert_eq!(
        alice.succeeds("POST /api/exec", branch).await["result"],
        world["answer"]
    );
}
