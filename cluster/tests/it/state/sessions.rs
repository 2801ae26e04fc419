//! Tests the options and the idempotency key of `CreateSession`, and the record of a failed migration.

use cluster::proto::{self, command::Kind};
use prost::Message as _;

use super::commands::{create_session, id};
use super::generator::LogGenerator;
use super::golden::hex;
use super::harness::StateHarness;
use super::levels::level_of;

const START_MS: u64 = 1_800_000_000_000;

fn with_options(session: u64) -> proto::CreateSession {
    proto::CreateSession {
        persist_tmp: Some(false),
        labels: [("a".to_owned(), "b".to_owned())].into(),
        idle_secs: 60,
        idempotency_key: "k".to_owned(),
        request_digest: vec![7],
        ..create_session(session, 0)
    }
}

async fn apply(state: &mut StateHarness, kind: Kind, after_ms: u64) {
    let command = proto::Command {
        time_ms: START_MS + after_ms,
        level: level_of(&kind),
        kind: Some(kind),
        ..proto::Command::default()
    };
    state.apply_command(&command).await;
}

#[test]
fn session_options_have_golden_bytes() {
    let command = proto::CreateSession {
        session_id: Vec::new(),
        name: String::new(),
        engine_id: Vec::new(),
        ..with_options(0)
    };
    assert_eq!(
        hex(&command.encode_to_vec()),
        "380042060a0161120162483c52016b5a0107"
    );
    let record = proto::SessionRecord {
        persist_tmp: Some(true),
        labels: command.labels,
        idle_secs: 60,
        reset_ms: 5,
        ..proto::SessionRecord::default()
    };
    assert_eq!(
        hex(&record.encode_to_vec()),
        "70017a060a016112016280013c880105"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_creates_one_session_and_a_reset_delays_its_expiry() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    // Set up three live nodes and an engine.
    state.apply(LogGenerator { seed: 1 }.entries(0..13)).await;
    for command in [with_options(1), with_options(2), create_session(3, 0)] {
        apply(&mut state, Kind::CreateSession(command), 0).await;
    }
    let reader = state.reader.clone();
    assert_eq!(reader.session(&id(2)).await.unwrap(), None);
    let expired = async |after_ms: u64| {
        let sessions = cluster::state::SessionScan::expired(START_MS + after_ms)
            .next(&reader)
            .await
            .map(Option::unwrap_or_default);
        sessions.unwrap().len()
    };
    assert_eq!((expired(60_000).await, expired(60_001).await), (0, 1));
    let reset = proto::MoveSession {
        session_id: id(1),
        ..proto::MoveSession::default()
    };
    apply(&mut state, Kind::MoveSession(reset), 30_000).await;
    assert_eq!((expired(90_000).await, expired(90_001).await), (0, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_obstacle_lasts_until_the_session_moves() {
    let obstacle = |session_id, if_reset_ms| {
        Kind::RecordMigrationObstacle(proto::RecordMigrationObstacle {
            session_id,
            if_reset_ms,
            reason: "r".to_owned(),
        })
    };
    let mut bytes = Vec::new();
    obstacle(vec![1], 2).encode(&mut bytes);
    assert_eq!(hex(&bytes), "e212080a010110021a0172");

    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    state.apply(LogGenerator { seed: 1 }.entries(0..13)).await;
    let reset = proto::MoveSession {
        session_id: id(1),
        ..proto::MoveSession::default()
    };
    for (command, expected) in [
        (Kind::CreateSession(create_session(1, 0)), ""),
        (obstacle(id(1), 0), "r"),
        (Kind::MoveSession(reset), ""),
        (obstacle(id(1), 0), ""),
        (obstacle(id(1), START_MS), "r"),
    ] {
        apply(&mut state, command, 0).await;
        let session = state.reader.session(&id(1)).await.unwrap().unwrap();
        assert_eq!(session.migration_obstacle, expected);
    }
}

#[test]
fn allowlists_have_golden_bytes() {
    let no_hosts = || proto::Restrictions {
        allow_net: vec![proto::HostList::default()],
        allow_tools: Vec::new(),
    };
    let restrict = Kind::RestrictHeap(proto::RestrictHeap {
        heap_id: vec![7],
        restrictions: Some(no_hosts()),
    });
    let commit = Kind::CommitHeap(proto::CommitHeap {
        restrictions: Some(Box::new(no_hosts())),
        ..proto::CommitHeap::default()
    });
    let reset = Kind::MoveSession(proto::MoveSession {
        restrictions: Some(no_hosts()),
        ..proto::MoveSession::default()
    });
    let delete = Kind::DeleteSession(proto::DeleteSession {
        closes_name: true,
        ..proto::DeleteSession::default()
    });
    let rename = Kind::RenameSession(proto::RenameSession {
        closes_name: true,
        ..proto::RenameSession::default()
    });
    for (kind, bytes) in [
        (restrict, "9a04070a010712020a00"),
        (commit, "ea0305ea02020a00"),
        (reset, "8a04043a020a00"),
        (delete, "f203022001"),
        (rename, "9204022801"),
    ] {
        assert_eq!(level_of(&kind), 14);
        let mut encoded = Vec::new();
        kind.encode(&mut encoded);
        assert_eq!(hex(&encoded), bytes);
    }
}
