//! Tests of the claims on client calls.

use cluster::proto::command::Kind;
use cluster::proto::{self, LetterKind};

use super::commands::{approval_step, cancel};
use super::generator::{APPROVALS_ASSIGNED, LogGenerator};
use super::harness::StateHarness;

const START_MS: u64 = 1_800_000_000_000;
const LEASE_MS: u64 = 1000;
/// The log index of the first command of a test.
const OFFERED: u64 = APPROVALS_ASSIGNED + 3;

/// A step of task 7 that offers call 11, and the safe call 12.
pub fn offer(attempt: u32) -> proto::TaskStep {
    let calls = [11, 12].map(|call| proto::TaskClientCall {
        call,
        tool: "orders".to_owned(),
        safe: call == 12,
        attempt,
        ..proto::TaskClientCall::default()
    });
    proto::TaskStep {
        client_calls: calls.into(),
        unread: vec![11, 12],
        ..approval_step(7, APPROVALS_ASSIGNED, &[1, 2])
    }
}

pub fn claim(claim: &str, limit: u32) -> Kind {
    Kind::ClaimClientCalls(proto::ClaimClientCalls {
        id: "task-7".to_owned(),
        claim: claim.to_owned(),
        limit,
        lease_ms: LEASE_MS,
        tools: vec!["orders".to_owned()],
    })
}

/// Answers call 11, which was offered at log index `index`.
pub fn answer(claim: &str, index: u64) -> Kind {
    Kind::AnswerClientCall(proto::AnswerClientCall {
        id: "task-7".to_owned(),
        claim: claim.to_owned(),
        index,
        letter: Some(proto::TaskLetter {
            call: 11,
            kind: LetterKind::Reply.into(),
            value: b"result".to_vec(),
            ..proto::TaskLetter::default()
        }),
    })
}

async fn with_offered_calls(directory: &tempfile::TempDir) -> StateHarness {
    let mut state = StateHarness::open(directory.path()).expect("open the state");
    state
        .apply(LogGenerator { seed: 7 }.entries(0..OFFERED))
        .await;
    apply(&mut state, 0, Kind::TaskStep(offer(1))).await;
    state
}

/// Applies a command and returns the task's record.
async fn apply(state: &mut StateHarness, after_ms: u64, kind: Kind) -> proto::TaskRecord {
    let command = proto::Command {
        time_ms: START_MS + after_ms,
        level: 10,
        kind: Some(kind),
        ..proto::Command::default()
    };
    state.apply_command(&command).await;
    let task = state.reader.task("task-7").await.expect("read the state");
    task.expect("the prelude creates the task")
}

/// Each call's claim and attempt.
fn claims(task: &proto::TaskRecord) -> Vec<(&str, u32)> {
    let calls = task
        .program
        .iter()
        .flat_map(|program| &program.client_calls);
    calls
        .map(|call| (call.claim.as_str(), call.attempt))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_new_attempt_frees_a_call_with_side_effects() {
    let directory = tempfile::tempdir().unwrap();
    let state = &mut with_offered_calls(&directory).await;
    for (after_ms, command, expected) in [
        (0, claim("a", 1), vec![("a", 1), ("", 1)]),
        (0, claim("a", 1), vec![("a", 1), ("", 1)]),
        (0, claim("b", 9), vec![("a", 1), ("b", 1)]),
        (LEASE_MS, claim("c", 9), vec![("a", 1), ("c", 2)]),
        (LEASE_MS, Kind::TaskStep(offer(2)), vec![("", 2), ("c", 2)]),
        (LEASE_MS, claim("d", 9), vec![("d", 2), ("c", 2)]),
        (LEASE_MS, Kind::TaskStep(offer(2)), vec![("d", 2), ("c", 2)]),
        (LEASE_MS, answer("a", OFFERED), vec![("d", 2), ("c", 2)]),
        (LEASE_MS, answer("d", OFFERED), vec![("c", 2)]),
        (LEASE_MS, Kind::TaskStep(offer(1)), vec![("c", 2)]),
        (LEASE_MS, cancel(7, 60_000), vec![("c", 2)]),
        (3 * LEASE_MS, claim("e", 9), vec![("c", 2)]),
    ] {
        let task = apply(state, after_ms, command.clone()).await;
        assert_eq!(claims(&task), expected, "{command:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_parked_program_wakes_when_a_claim_expires() {
    let directory = tempfile::tempdir().unwrap();
    let state = &mut with_offered_calls(&directory).await;
    let task = apply(state, 0, claim("a", 1)).await;
    assert!(task.called_out);
    let parks = proto::TaskStep {
        wake_ms: Some(START_MS + 1800),
        news_seen: task.program.unwrap().news,
        ..offer(1)
    };
    for (after_ms, command, wake_after_ms) in [
        (0, Kind::TaskStep(parks), LEASE_MS),
        (500, claim("a", 0), 1500),
        (900, claim("a", 0), 1800),
        (950, answer("a", OFFERED), 950),
        (960, claim("b", 1), 950),
    ] {
        let task = apply(state, after_ms, command).await;
        assert_eq!(task.run_at_ms - START_MS, wake_after_ms);
    }
}
