//! Tests of the approval state transitions.

use cluster::command::Command;
use cluster::proto::command::Kind;
use cluster::proto::{self, TaskState};
use cluster::types::{Entry, EntryPayload};

use super::commands::{approval_step, cancel, decide, hash};
use super::generator::{APPROVALS_ASSIGNED, LogGenerator, log_id};
use super::harness::StateHarness;

/// The log index at which the prelude requests approvals for calls 1 and 2 of task 7. The next entry approves call 1.
const REQUESTED: u64 = APPROVALS_ASSIGNED + 1;

async fn after_prelude(directory: &tempfile::TempDir) -> StateHarness {
    let mut state = StateHarness::open(directory.path()).expect("open the state");
    let entries = LogGenerator { seed: 7 }.entries(0..REQUESTED + 2);
    state.apply(entries).await;
    state
}

/// Applies a command and returns its log index.
async fn apply(state: &mut StateHarness, kind: Kind) -> u64 {
    let index = state.next();
    let command = proto::Command {
        principal: "approver".to_owned(),
        time_ms: 1_800_000_000_000,
        kind: Some(kind),
        ..proto::Command::default()
    };
    let entry = Entry {
        log_id: log_id(index),
        payload: EntryPayload::Normal(Command::encode(&command)),
    };
    state.apply(vec![entry]).await;
    index
}

async fn open(state: &StateHarness) -> Vec<(u64, u32)> {
    let page = state.reader.open_approvals(None, 100).await;
    let rows = page.expect("read the state").rows;
    rows.iter().map(|it| (it.index, it.call)).collect()
}

async fn task(state: &StateHarness) -> proto::TaskRecord {
    let task = state.reader.task("task-7").await.expect("read the state");
    task.expect("the prelude creates the task")
}

fn step(calls: &[u32]) -> proto::TaskStep {
    approval_step(7, APPROVALS_ASSIGNED, calls)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_decision_is_final_and_applies_to_one_request() {
    let directory = tempfile::tempdir().unwrap();
    let state = &mut after_prelude(&directory).await;
    assert_eq!(open(state).await, [(REQUESTED, 2)]);
    assert_eq!(task(state).await.requires, ["commands", "mcp:a"]);
    let reversal = proto::DecideApproval {
        approve: false,
        ..decide(7, REQUESTED, 1)
    };
    apply(state, Kind::DecideApproval(reversal)).await;
    apply(state, Kind::DecideApproval(decide(7, REQUESTED + 1, 2))).await;
    let mut with_decision = step(&[1, 2]);
    with_decision.approvals[1].decision = Some(proto::ApprovalDecision::default());
    apply(state, Kind::TaskStep(with_decision)).await;
    assert_eq!(open(state).await, [(REQUESTED, 2)]);
    let program = task(state).await.program.unwrap();
    assert!(program.approvals[0].decision.as_ref().unwrap().approved);

    let mut changed = step(&[1]);
    changed.approvals[0].digest = hash(1);
    let requested_again = apply(state, Kind::TaskStep(changed)).await;
    assert_eq!(open(state).await, [(requested_again, 1)]);
    let used = task(state).await.program.unwrap().used_approvals;
    assert_eq!((used.len(), used[0].index), (1, REQUESTED));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_decision_wakes_the_program_and_its_end_closes_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let state = &mut after_prelude(&directory).await;
    let parks = proto::TaskStep {
        wake_ms: Some(u64::MAX),
        news_seen: task(state).await.program.unwrap().news,
        ..step(&[2, 3])
    };
    let third = apply(state, Kind::TaskStep(parks)).await;
    assert_eq!(task(state).await.run_at_ms, u64::MAX);
    apply(state, Kind::DecideApproval(decide(7, REQUESTED, 2))).await;
    let woken = task(state).await;
    assert_eq!(
        (woken.state(), woken.run_at_ms),
        (TaskState::Waiting, woken.changed_ms)
    );
    assert_eq!(open(state).await, [(third, 3)]);
    apply(state, cancel(7, 0)).await;
    apply(state, Kind::DecideApproval(decide(7, third, 3))).await;
    assert!(open(state).await.is_empty());
    assert!(
        task(state).await.program.unwrap().approvals[1]
            .decision
            .is_none()
    );
}
