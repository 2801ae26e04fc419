//! Tests that a recent claim protects a session from takeover, unless the claim is declared lapsed.

use cluster::command::Command;
use cluster::proto::{self, command::Kind};
use cluster::state::LEVEL_MIN;
use cluster::types::{Entry, EntryPayload};

use super::commands::{claim, id};
use super::generator::{LogGenerator, log_id};
use super::harness::StateHarness;

/// A time later than that of any generated entry.
const BEGUN_MS: u64 = 1_800_000_000_000;

/// Applies a claim, and returns the session's resulting node and fence.
async fn apply_claim(
    stage: &mut StateHarness,
    node: u64,
    after_ms: u64,
    lapsed_fence: u64,
) -> (u64, u64) {
    let command = proto::Command {
        time_ms: BEGUN_MS + after_ms,
        level: LEVEL_MIN,
        kind: Some(Kind::ClaimSession(proto::ClaimSession {
            lapsed_fence,
            ..claim(0, node)
        })),
        ..proto::Command::default()
    };
    let entry = Entry {
        log_id: log_id(stage.next()),
        payload: EntryPayload::Normal(Command::encode(&command)),
    };
    stage.apply(vec![entry]).await;
    let record = stage.reader.session(&id(0)).await.expect("read the state");
    let record = record.expect("the first claim creates the session");
    (record.owner_node, record.fence)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_claim_of_a_lapsed_fence_wins() {
    let directory = tempfile::tempdir().unwrap();
    let mut stage = StateHarness::open(directory.path()).unwrap();
    // Set up three live nodes and an engine.
    stage.apply(LogGenerator { seed: 1 }.entries(0..13)).await;
    assert_eq!(apply_claim(&mut stage, 1, 0, 0).await, (1, 13));
    assert_eq!(apply_claim(&mut stage, 2, 10, 0).await, (1, 13));
    assert_eq!(apply_claim(&mut stage, 2, 20, 13).await, (2, 15));
    assert_eq!(apply_claim(&mut stage, 3, 30, 13).await, (2, 15));
    assert_eq!(apply_claim(&mut stage, 3, 2019, 0).await, (2, 15));
    assert_eq!(apply_claim(&mut stage, 3, 2020, 0).await, (3, 18));
}
