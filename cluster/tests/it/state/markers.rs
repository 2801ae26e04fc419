//! Tests of the markers that runs commit before their first side effect.

use cluster::proto::{self, command::Kind};
use cluster::state::{KEY_TTL_MS, LEVEL_MIN};
use prost::Message as _;

use super::commands::{claim, id};
use super::generator::LogGenerator;
use super::golden::hex;
use super::harness::StateHarness;

const START_MS: u64 = 1_800_000_000_000;

fn mark(execution: &str, replaces: &str, session_node: u64) -> proto::MarkRun {
    proto::MarkRun {
        scope: id(0),
        idempotency_key: "k".to_owned(),
        request_digest: vec![7],
        marker: Some(proto::RunMarker {
            execution_id: execution.to_owned(),
            call: "c".to_owned(),
            timeout_ms: 10,
            key_ttl_ms: 90,
            is_repeat: false,
        }),
        replaces: replaces.to_owned(),
        session_node,
        session_incarnation: claim(0, session_node).incarnation,
        alias_scope: Vec::new(),
    }
}

/// Applies a command, and returns the execution that has the marker afterwards.
async fn apply(state: &mut StateHarness, after_ms: u64, kind: Kind) -> Option<String> {
    let command = proto::Command {
        time_ms: START_MS + after_ms,
        level: LEVEL_MIN,
        kind: Some(kind),
        ..proto::Command::default()
    };
    state.apply_command(&command).await;
    let record = state
        .reader
        .run_marker("", "", &id(0), "k")
        .await
        .expect("read the state");
    Some(record?.marker?.execution_id)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marker_is_fenced_exclusive_and_expires() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    state.apply(LogGenerator { seed: 1 }.entries(0..13)).await;
    let expire = |after_ms| {
        Kind::ExpireIdempotencyKeys(proto::ExpireIdempotencyKeys {
            before_ms: START_MS + after_ms - KEY_TTL_MS,
            limit: 10,
        })
    };
    for (after_ms, kind, holder) in [
        (0, Kind::MarkRun(mark("no session", "", 1)), None),
        (1, Kind::ClaimSession(claim(0, 1)), None),
        (2, Kind::MarkRun(mark("not the owner", "", 2)), None),
        (3, Kind::MarkRun(mark("", "", 1)), None),
        (4, Kind::MarkRun(mark("a", "", 1)), Some("a")),
        (5, Kind::MarkRun(mark("b", "", 1)), Some("a")),
        (50, Kind::MarkRun(mark("b", "a", 1)), Some("b")),
        (51, Kind::MarkRun(mark("c", "a", 1)), Some("b")),
        (150, expire(150), Some("b")),
        (151, expire(151), None),
    ] {
        assert_eq!(
            apply(&mut state, after_ms, kind).await.as_deref(),
            holder,
            "at {after_ms} ms"
        );
    }
}

#[test]
fn marker_encoding_is_stable() {
    let kind = Kind::MarkRun(proto::MarkRun {
        scope: vec![1],
        session_incarnation: 3,
        ..mark("b", "a", 2)
    });
    let command = proto::Command {
        kind: Some(kind),
        ..proto::Command::default()
    };
    assert_eq!(
        hex(&command.encode_to_vec()),
        "9a051c0a010112016b1a0107220a0a0162120163180a205a2a016130023803"
    );
}
