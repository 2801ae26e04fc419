//! Tests of the record that a durable program has written to a TCP connection since its last step.

use cluster::proto;
use cluster::proto::command::Kind;
use cluster::state::CONNECTIONS_CALL;

use super::commands::{approval_step, commit_step};
use super::generator::{APPROVALS_ASSIGNED, LogGenerator};
use super::harness::StateHarness;

/// Task 7 is about to write to a connection.
pub fn write_to(connection: &str, fence: u64) -> Kind {
    Kind::TaskCallsOut(proto::TaskCallsOut {
        id: "task-7".to_owned(),
        fence,
        connection: connection.to_owned(),
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_is_listed_once_and_until_the_next_step() {
    const FENCE: u64 = APPROVALS_ASSIGNED;
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).expect("open the state");
    state
        .apply(LogGenerator { seed: 7 }.entries(0..FENCE + 1))
        .await;
    let step = || approval_step(7, FENCE, &[]);
    for (kind, expected) in [
        // Without a step, there is nothing to resume from.
        (write_to("TCP a:1", FENCE), &[][..]),
        (commit_step(step(), 21, 0), &[]),
        (write_to("TCP a:1", FENCE + 1), &[]),
        (write_to(&"a".repeat(301), FENCE), &[]),
        (write_to("TCP a:1", FENCE), &["TCP a:1"]),
        (write_to("TCP a:1", FENCE), &["TCP a:1"]),
        (write_to("TCP b:1", FENCE), &["TCP a:1", "TCP b:1"]),
        (Kind::TaskStep(step()), &[]),
    ] {
        let command = proto::Command {
            time_ms: 1_800_000_000_000,
            level: 13,
            kind: Some(kind),
            ..proto::Command::default()
        };
        state.apply_command(&command).await;
        let task = state.reader.task("task-7").await.unwrap().unwrap();
        let calls = task.program.iter().flat_map(|program| &program.under_way);
        let listed: Vec<_> = calls
            .filter(|call| call.call == CONNECTIONS_CALL)
            .map(|call| call.what.as_str())
            .collect();
        assert_eq!(listed, expected, "{command:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_program_that_waits_with_the_fence_is_woken() {
    const FENCE: u64 = APPROVALS_ASSIGNED;
    const TIME_MS: u64 = 1_800_000_000_000;
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).expect("open the state");
    state
        .apply(LogGenerator { seed: 7 }.entries(0..FENCE + 1))
        .await;
    let step = |wake_ms| proto::TaskStep {
        wake_ms,
        ..approval_step(7, FENCE, &[])
    };
    let wake = |fence| {
        Kind::WakeTask(proto::WakeTask {
            id: "task-7".to_owned(),
            fence,
        })
    };
    for (kind, is_woken) in [
        (commit_step(step(None), 21, 0), false),
        (wake(FENCE), false),
        (Kind::TaskStep(step(Some(u64::MAX))), false),
        (wake(FENCE + 1), false),
        (wake(FENCE), true),
    ] {
        let command = proto::Command {
            time_ms: TIME_MS,
            level: 14,
            kind: Some(kind),
            ..proto::Command::default()
        };
        state.apply_command(&command).await;
        let task = state.reader.task("task-7").await.unwrap().unwrap();
        let woken_fence = task.program.as_ref().unwrap().woken_fence;
        assert_eq!(woken_fence == FENCE, is_woken, "{command:?}");
        assert!(!is_woken || task.run_at_ms <= TIME_MS, "{task:?}");
    }
}
