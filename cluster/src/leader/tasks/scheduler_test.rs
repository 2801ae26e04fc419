//! Tests that the scheduler reaches every task, with a real state and simulated nodes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::{ASSIGN_BATCH_MAX, Scheduler};
use crate::command::Command;
use crate::leader::{Liveness, Load};
use crate::proto::command::Kind;
use crate::proto::reply::Outcome;
use crate::proto::{self, AssignTask, CreateTask, NodeDown, NodeUp, RegisterNode};
use crate::state::{LEVEL, StateMachine, StateOptions, StateReader};
use crate::types::{Entry, EntryPayload, LeaderId, LogId};

const NOW_MS: u64 = 1_800_000_000_000;
/// More tasks than two batches hold.
const MANY: usize = 2 * ASSIGN_BATCH_MAX + 100;
/// A sweep needs a pass for each batch, and two to notice the blockage.
const PASSES_MAX: usize = 8;

struct Fixture {
    machine: StateMachine,
    state: StateReader,
    scheduler: Scheduler,
    liveness: Liveness,
    _directory: tempfile::TempDir,
}

impl Fixture {
    /// Node 1 has one slot and the capability `rare`. Node 2 has one slot, and node 3 has none.
    async fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (machine, state) = StateMachine::open(StateOptions::new(directory.path())).unwrap();
        let fixture = Self {
            machine,
            state,
            scheduler: Scheduler::default(),
            liveness: Liveness::new(Duration::from_secs(3600)),
            _directory: directory,
        };
        for (node, task_slots, capability) in [(1, 1, "rare"), (2, 1, "other"), (3, 0, "other")] {
            let register = RegisterNode {
                name: format!("n{node}"),
                directory_id: vec![node as u8; 16],
                ..RegisterNode::default()
            };
            fixture.apply(Kind::RegisterNode(register)).await;
            let up = NodeUp {
                node,
                incarnation: 1,
                level: LEVEL,
                ..NodeUp::default()
            };
            fixture.apply(Kind::NodeUp(up)).await;
            let load = Load {
                task_slots,
                capabilities: [capability.to_owned()].into(),
                ..Load::default()
            };
            fixture
                .liveness
                .report(node, 1, load, Vec::new(), Instant::now());
        }
        fixture
    }

    async fn apply(&self, kind: Kind) {
        let command = proto::Command {
            time_ms: NOW_MS,
            level: LEVEL,
            kind: Some(kind),
            ..proto::Command::default()
        };
        let entry = Entry {
            log_id: LogId {
                leader_id: LeaderId {
                    term: 1,
                    node_id: 1,
                },
                index: self.state.applied().map_or(0, |last| last.index + 1),
            },
            payload: EntryPayload::Normal(Command::encode(&command)),
        };
        let replies = self.machine.apply_batch(vec![entry]).await.unwrap();
        let outcome = &replies[0].outcome;
        assert!(
            !matches!(outcome, Some(Outcome::Refused(_))),
            "{command:?}: {outcome:?}"
        );
    }

    async fn create(&self, id: &str, change: impl FnOnce(&mut CreateTask)) {
        let mut task = CreateTask {
            id: id.to_owned(),
            code: "1".to_owned(),
            run_at_ms: NOW_MS,
            attempts_max: 3,
            live_max: u64::MAX,
            ..CreateTask::default()
        };
        change(&mut task);
        self.apply(Kind::CreateTask(task)).await;
    }

    async fn assign(&self, id: &str, node: u64) {
        self.apply(Kind::AssignTask(AssignTask {
            id: id.to_owned(),
            node,
            incarnation: 1,
            ..AssignTask::default()
        }))
        .await;
    }

    /// Returns the tasks that several passes would assign or fire. No command is applied.
    async fn reached(&mut self) -> BTreeSet<String> {
        let mut ids = BTreeSet::new();
        for _ in 0..PASSES_MAX {
            let pass = self
                .scheduler
                .pass(&self.state, &self.liveness, &|_| None, NOW_MS);
            for command in Box::pin(pass).await.unwrap().commands {
                match command {
                    Kind::AssignTask(assign) => ids.insert(assign.id),
                    Kind::FireTask(fire) => ids.insert(fire.id),
                    other => panic!("unexpected command: {other:?}"),
                };
            }
        }
        ids
    }
}

fn require_rare(task: &mut CreateTask) {
    task.requires = vec!["rare".to_owned()];
}

#[tokio::test]
async fn tasks_that_wait_for_a_busy_node_hide_no_others() {
    let mut fixture = Fixture::new().await;
    for number in 0..MANY {
        fixture.create(&format!("t{number}"), require_rare).await;
    }
    fixture.assign("t0", 1).await;
    fixture.create("free", |_| {}).await;
    assert_eq!(fixture.reached().await, ["free".to_owned()].into());
}

#[tokio::test]
async fn lost_tasks_that_wait_for_a_busy_node_hide_no_others() {
    let mut fixture = Fixture::new().await;
    for number in 0..=2 * MANY {
        let id = format!("t{number}");
        fixture.create(&id, require_rare).await;
        fixture.assign(&id, if number == 0 { 1 } else { 3 }).await;
    }
    fixture.create("unconstrained", |_| {}).await;
    fixture.assign("unconstrained", 3).await;
    let down = NodeDown {
        node: 3,
        incarnation: 1,
    };
    fixture.apply(Kind::NodeDown(down)).await;
    assert!(fixture.reached().await.contains("unconstrained"));
}

#[tokio::test]
async fn schedules_whose_commands_fail_hide_no_others() {
    let mut fixture = Fixture::new().await;
    for number in 0..MANY {
        let every_minute = |task: &mut CreateTask| task.cron = "* * * * *".to_owned();
        fixture.create(&format!("s{number}"), every_minute).await;
    }
    assert_eq!(fixture.reached().await.len(), MANY);
}
