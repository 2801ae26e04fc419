//! The state machine rejects the decisions of a task's contributors.

use cluster::command::Command;
use cluster::proto::command::Kind;
use cluster::proto::{self, Contributors, LetterKind};
use cluster::state::{LEVEL_MIN, open_approvals};
use cluster::types::{Entry, EntryPayload};

use super::commands::{
    approval_step, assign, branch, commit_step, create, decide, id, inbox_message,
};
use super::generator::{AGENT_ASSIGNED, LogGenerator, log_id};
use super::harness::StateHarness;

const TASK: u64 = 40;

pub fn imported(heap: u64, parent: u64, importer: &str) -> Kind {
    Kind::CommitHeap(proto::CommitHeap {
        contributors: Some(Contributors::of(importer)),
        ..branch(heap, parent)
    })
}

pub fn add(heap: u64, principal: &str) -> Kind {
    Kind::AddContributors(proto::AddContributors {
        heap_id: id(heap),
        contributors: Some(Contributors::of(principal)),
    })
}

pub fn decision(task: u64, index: u64, call: u32) -> Kind {
    Kind::DecideApproval(proto::DecideApproval {
        excludes_contributors: true,
        ..decide(task, index, call)
    })
}

/// Applies a command and returns its log index.
async fn apply(state: &mut StateHarness, level: u32, principal: &str, kind: Kind) -> u64 {
    let index = state.next();
    let command = proto::Command {
        principal: principal.to_owned(),
        level,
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contributors_survive_an_old_history_and_a_cut() {
    let directory = tempfile::tempdir().unwrap();
    let state = &mut StateHarness::open(directory.path()).unwrap();
    state
        .apply(LogGenerator { seed: 7 }.entries(0..AGENT_ASSIGNED))
        .await;
    let run = |heap, parent| {
        Kind::CommitHeap(proto::CommitHeap {
            engine_id: id(1),
            ..branch(heap, parent)
        })
    };
    apply(state, 0, "earliest", run(40, 0)).await;
    for heap in 41..=60 {
        apply(state, 0, "author", run(heap, heap - 1)).await;
    }
    let old = state.reader.commit(&id(60)).await.unwrap().unwrap();
    assert_eq!(old.contributors, None);
    apply(state, LEVEL_MIN, "author", add(60, "replayed")).await;
    apply(state, LEVEL_MIN, "stranger", add(60, "approver")).await;
    apply(state, 0, "author", Kind::CreateTask(create(TASK))).await;
    let fence = apply(state, 0, "", Kind::AssignTask(assign(TASK, 2, 1))).await;
    let first = commit_step(approval_step(TASK, fence, &[]), 61, 60);
    apply(state, LEVEL_MIN, "author", first).await;
    let cut = proto::TaskStep {
        follows: id(61),
        ..approval_step(TASK, fence, &[1])
    };
    let requested = apply(state, LEVEL_MIN, "author", commit_step(cut, 62, 0)).await;
    let signal = inbox_message(TASK, 0, LetterKind::Signal, 0);
    apply(state, LEVEL_MIN, "sender", signal).await;
    for principal in ["author", "earliest", "replayed", "sender", "approver"] {
        apply(state, LEVEL_MIN, principal, decision(TASK, requested, 1)).await;
        let task = state.reader.task("task-40").await.unwrap().unwrap();
        let is_open = open_approvals(&task).next().is_some();
        assert_eq!(is_open, principal != "approver", "{principal}");
    }
}
