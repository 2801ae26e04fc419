//! Tests for the audit log's format, rotation and handling of slow or full disks.

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::time::Instant;

use rustix::fs::{CWD, FileType, Mode, mknodat};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::caller::{Identity, Principal, RequestId, Role};
use crate::error_code::ErrorCode;

const TIMEOUT: Duration = Duration::from_secs(30);

fn audit(file: &Path, with_code: bool) -> Audit {
    let file = file.to_owned();
    let audit = Audit::open(&AuditConfig {
        file,
        with_code,
        is_strict: false,
    })
    .expect("it opens");
    audit.with_node("n1")
}

/// Builds an entry whose session name is `number`, so that its line can be identified.
fn entry(number: u64) -> Entry {
    let identity = Identity {
        principal: Principal::of_record("laptop"),
        owner: "zoë".parse().expect("a name"),
        role: Role::User,
    };
    Entry {
        request_id: RequestId::new(),
        who: Some(AuditActor {
            identity,
            proof: "key",
        }),
        peer: Some("127.0.0.1:5000".parse().expect("an address")),
        forwarded_for: None,
        protocol: Protocol::Http,
        action: "exec".to_owned(),
        target: Target {
            session: Some(number.to_string()),
            ..Target::default()
        },
        outcome: Outcome::Allowed { status: 200 },
        duration: Duration::from_micros(1234),
        code: None,
    }
}

fn lines(file: &Path) -> Vec<Value> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let lines = text.lines().map(serde_json::from_str);
    lines.collect::<Result<_, _>>().expect("each line is JSON")
}

/// Logs entries numbered from 1 until `came` returns true. Returns the next unused number.
async fn record_until(audit: &Audit, came: impl Fn() -> bool) -> u64 {
    let started = Instant::now();
    let mut tick = tokio::time::interval(Duration::from_millis(5));
    let mut next = 1;
    while !came() {
        assert!(started.elapsed() < TIMEOUT, "the log file was not reopened");
        tick.tick().await;
        audit.record(entry(next));
        next += 1;
    }
    next
}

fn numbers(lines: &[Value]) -> Vec<u64> {
    let number = |line: &Value| line["target"]["session"].as_str()?.parse().ok();
    lines.iter().filter_map(number).collect()
}

#[tokio::test]
async fn line_contains_all_fields() {
    let directory = TempDir::new().expect("a directory");
    let file = directory.path().join("audit.jsonl");
    let audit = audit(&file, false);
    let allowed = entry(7);
    let id = allowed.request_id.to_string();
    audit.record(allowed);
    audit.record(Entry {
        who: None,
        forwarded_for: Some("198.51.100.7".to_owned()),
        target: Target::default(),
        outcome: Outcome::Denied {
            code: ErrorCode::Unauthorized,
        },
        ..entry(8)
    });
    audit.close().await;
    let lines = lines(&file);
    let time = lines[0]["time"].as_str().expect("a time");
    assert!(time.ends_with('Z') && time.len() == "1970-01-01T00:00:00.000Z".len());
    let expected = json!({
        "time": time, "node": "n1", "request_id": id, "principal": "laptop", "owner": "zoë", "role": "user",
        "proof": "key", "peer": "127.0.0.1:5000", "protocol": "http", "action": "exec",
        "target": {"session": "7"}, "outcome": "allowed", "status": 200, "duration_ms": 1.234,
    });
    assert_eq!(lines[0], expected);
    let denied = lines[1].as_object().expect("an object");
    assert_eq!(denied["outcome"], "denied");
    assert_eq!(denied["error"], "unauthorized");
    assert_eq!(denied["forwarded_for"], "198.51.100.7");
    for field in ["principal", "owner", "role", "proof", "target", "status"] {
        assert!(!denied.contains_key(field), "{field}: {denied:?}");
    }
    let mode = file
        .metadata()
        .expect("the file exists")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600, "only the owner may access the file");
}

#[tokio::test]
async fn logs_code_only_if_enabled_and_truncates_text() {
    let directory = TempDir::new().expect("a directory");
    let file = directory.path().join("audit.jsonl");
    // The limit falls inside a multi-byte character, which must be dropped entirely.
    let source = format!("{}ü and more", "x".repeat(4095));
    for with_code in [false, true] {
        let audit = audit(&file, with_code);
        let code = audit.code(&source);
        let action = "ü".repeat(10_000);
        audit.record(Entry {
            code,
            action,
            ..entry(1)
        });
        audit.close().await;
    }
    let lines = lines(&file);
    assert_eq!(lines.len(), 2, "reopening appends to the file");
    assert!(lines[0].get("code").is_none());
    assert_eq!(lines[1]["code"], source[..4095]);
    assert_eq!(lines[1]["action"].as_str().map(str::len), Some(512));
}

/// Like `logrotate`, renames the file without notifying the writer. Later lines must go to a new file.
#[tokio::test]
async fn reopens_file_after_rotation() {
    let directory = TempDir::new().expect("a directory");
    let file = directory.path().join("audit.jsonl");
    let moved = directory.path().join("audit.jsonl.1");
    let audit = audit(&file, false);
    audit.record(entry(0));
    fs::rename(&file, &moved).expect("the file is created on open");
    let last = record_until(&audit, || file.exists()).await;
    audit.record(entry(last));
    audit.close().await;
    let all = [lines(&moved), lines(&file)];
    assert_eq!(numbers(&all[1]).last(), Some(&last));
    let all = all.concat();
    assert!(numbers(&all).is_sorted(), "each line once, and in order");
    assert_eq!(all.len() as u64, last + 1);
}

/// Simulates a stalled disk with a pipe that is not being read.
#[tokio::test]
async fn slow_disk_loses_no_entries() {
    const ENTRIES: u64 = 20_000;
    let directory = TempDir::new().expect("a directory");
    let pipe = directory.path().join("pipe");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("a pipe");
    // Opening one end of a FIFO blocks until the other end is open, so hold both ends open first.
    let both = OpenOptions::new().read(true).write(true).open(&pipe);
    let both = both.expect("it opens");
    let reader = BufReader::new(File::open(&pipe).expect("it opens"));
    let audit = audit(&pipe, false);
    drop(both);
    for number in 0..ENTRIES {
        audit.record(entry(number));
    }
    let mut waiting = std::pin::pin!(audit.wait_for_room());
    assert!(futures::FutureExt::now_or_never(&mut waiting).is_none());
    let read = std::thread::spawn(move || {
        let lines = reader.lines().map(|line| line.expect("text"));
        let lines = lines.map(|line| serde_json::from_str(&line).expect("JSON"));
        lines.collect::<Vec<Value>>()
    });
    assert_eq!(waiting.await, Ok(()));
    audit.close().await;
    let lines = read.join().expect("no panic");
    assert_eq!(numbers(&lines), Vec::from_iter(0..ENTRIES));
}

#[tokio::test]
async fn keeps_entries_while_the_disk_is_full() {
    let directory = TempDir::new().expect("a directory");
    let (file, other) = (directory.path().join("log"), directory.path().join("other"));
    symlink("/dev/full", &file).expect("a link");
    let audit = audit(&file, false);
    audit.record(entry(0));
    symlink(&other, directory.path().join("next")).expect("a link");
    fs::rename(directory.path().join("next"), &file).expect("it is replaced");
    let told = record_until(&audit, || other.exists()).await;
    audit.close().await;
    let lines = lines(&other);
    assert_eq!(numbers(&lines), Vec::from_iter(0..told));
}

#[test]
fn open_fails_for_unwritable_file() {
    let directory = TempDir::new().expect("a directory");
    let file = directory.path().join("not there").join("audit.jsonl");
    let opened = Audit::open(&AuditConfig {
        file,
        with_code: false,
        is_strict: false,
    });
    let error = opened.err().expect("there is no such directory");
    assert_eq!(error.kind(), io::ErrorKind::NotFound);
}
