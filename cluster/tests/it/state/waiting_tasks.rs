//! Tests that a program's first step is ordered against resets, takeovers and agents.

use cluster::proto::{self, SessionRecord, command::Kind};

use super::agents::{self, NUMBER};
use super::commands::{assign, branch, cancel, claim, create, create_session, id, step};
use super::generator::LogGenerator;
use super::golden::hex;
use super::harness::StateHarness;
use super::levels::level_of;

const TASK: u64 = 1;

/// A state with a session at heap 1, and a running task.
struct Fixture {
    state: StateHarness,
    task_fence: u64,
    _directory: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let mut state = StateHarness::open(directory.path()).expect("open the state");
        // Three live nodes, an engine, two blobs and heap 1.
        state.apply(LogGenerator { seed: 7 }.entries(0..15)).await;
        let mut fixture = Self {
            state,
            task_fence: 0,
            _directory: directory,
        };
        let session = Kind::CreateSession(create_session(NUMBER, 1));
        fixture.apply(session).await;
        fixture.apply(Kind::CreateTask(create(TASK))).await;
        fixture.task_fence = fixture.state.next();
        fixture.apply(Kind::AssignTask(assign(TASK, 1, 1))).await;
        fixture
    }

    async fn apply(&mut self, kind: Kind) -> SessionRecord {
        let command = proto::Command {
            time_ms: 1_800_000_000_000,
            level: level_of(&kind),
            kind: Some(kind),
            ..proto::Command::default()
        };
        self.state.apply_command(&command).await;
        self.session().await
    }

    async fn session(&self) -> SessionRecord {
        let session = self.state.reader.session(&id(NUMBER)).await;
        session.expect("read the state").expect("it exists")
    }

    /// Returns whether the step was accepted.
    async fn take_first_step(&mut self, session_fence: u64) -> bool {
        let step = proto::TaskStep {
            session_id: id(NUMBER),
            session_hold: Some(proto::SessionHold {
                until_ms: 0,
                session_fence,
            }),
            ..step(TASK, self.task_fence, Some(u64::MAX))
        };
        let commit = proto::CommitHeap {
            step: Some(Box::new(step)),
            ..branch(20, 1)
        };
        self.apply(Kind::CommitHeap(commit)).await;
        let task = self.state.reader.task("task-1").await;
        let task = task.expect("read the state").expect("it exists");
        task.program.is_some()
    }
}

fn reset(spares_waiting_tasks: bool) -> Kind {
    Kind::MoveSession(proto::MoveSession {
        session_id: id(NUMBER),
        spares_waiting_tasks,
        ..proto::MoveSession::default()
    })
}

#[test]
fn guards_have_golden_bytes() {
    let reset = Kind::MoveSession(proto::MoveSession {
        spares_waiting_tasks: true,
        ..proto::MoveSession::default()
    });
    let hold = proto::SessionHold {
        until_ms: 0,
        session_fence: 5,
    };
    let step = Kind::TaskStep(proto::TaskStep {
        session_hold: Some(hold),
        ..proto::TaskStep::default()
    });
    assert_eq!(level_of(&reset), 14);
    assert_eq!(level_of(&step), 14);
    let mut encoded = Vec::new();
    reset.encode(&mut encoded);
    assert_eq!(hex(&encoded), "8a04024001");
    assert_eq!(hex(&prost::Message::encode_to_vec(&hold)), "1005");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_and_a_first_step_exclude_each_other() {
    let mut fixture = Fixture::new().await;
    assert!(fixture.take_first_step(0).await);
    assert_eq!(fixture.apply(reset(true)).await.heap_id, id(1));
    assert!(fixture.apply(reset(false)).await.heap_id.is_empty());

    let mut fixture = Fixture::new().await;
    assert!(fixture.apply(reset(true)).await.heap_id.is_empty());
    assert!(!fixture.take_first_step(0).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_takeover_fences_a_first_step() {
    let mut fixture = Fixture::new().await;
    let before = fixture.session().await.fence;
    let after = fixture.apply(Kind::ClaimSession(claim(NUMBER, 2))).await;
    assert!(!fixture.take_first_step(before).await);
    assert!(fixture.take_first_step(after.fence).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_and_a_task_in_its_workspace_exclude_each_other() {
    let message = || Kind::MessageAgent(agents::message());
    let mut fixture = Fixture::new().await;
    let workspace = fixture.apply(agents::create_agent()).await;
    assert!(workspace.locked);
    assert!(!fixture.take_first_step(workspace.fence).await);

    assert!(!fixture.apply(agents::cancel_agent()).await.locked);
    assert!(fixture.take_first_step(workspace.fence).await);
    assert_eq!(fixture.session().await.waiting_tasks, ["task-1"]);
    assert!(!fixture.apply(message()).await.locked);
    fixture.apply(cancel(TASK, 0)).await;
    assert!(fixture.apply(message()).await.locked);
}
