//! Tests of the state transitions of agents, and builders for their commands.

use cluster::command::Command;
use cluster::proto::command::Kind;
use cluster::proto::{self, AgentRecord, AgentState, TaskState};
use cluster::state::Table;
use cluster::types::{Entry, EntryPayload};

use super::commands::{assign, cancel, claim, commit, create, create_session, hash, id, up};
use super::generator::{AGENT_ASSIGNED, LogGenerator, log_id};
use super::harness::StateHarness;

/// The number of the agent's workspace, and of the task of its loop.
pub const NUMBER: u64 = 9;
const AGENT: &str = "agent";

fn task(number: u64) -> proto::CreateTask {
    proto::CreateTask {
        idempotency_key: String::new(),
        ..create(number)
    }
}

pub fn message() -> proto::MessageAgent {
    proto::MessageAgent {
        id: AGENT.to_owned(),
        event: Some(proto::AgentEvent {
            data: b"message".to_vec(),
            blob: Vec::new(),
        }),
        task: Some(task(NUMBER)),
        ..proto::MessageAgent::default()
    }
}

pub fn create_agent() -> Kind {
    Kind::CreateAgent(proto::CreateAgent {
        id: AGENT.to_owned(),
        session_id: id(NUMBER),
        base_heap: id(1),
        settings: b"settings".to_vec(),
        summary: b"summary".to_vec(),
        history_blob: hash(0),
        history_events: 1,
        contributors: None,
        message: Some(message()),
        idempotency_key: "key".to_owned(),
        request_digest: hash(0),
    })
}

pub fn advance(checkpoint: u64, state: AgentState) -> proto::AdvanceAgent {
    proto::AdvanceAgent {
        id: AGENT.to_owned(),
        fence: AGENT_ASSIGNED,
        checkpoint,
        event: (state == AgentState::Running).then(|| proto::AgentEvent {
            data: Vec::new(),
            blob: hash(0),
        }),
        summary: b"summary".to_vec(),
        state: state.into(),
        events_read: checkpoint + 1,
        wake_ms: u64::MAX,
        tool_task: None,
        losses_max: 16,
        shares_task_quota: false,
        notifies: false,
    }
}

pub fn cancel_agent() -> Kind {
    Kind::CancelAgent(proto::CancelAgent {
        id: AGENT.to_owned(),
    })
}

pub fn delete_agent(id: &str) -> Kind {
    Kind::DeleteAgent(proto::DeleteAgent {
        id: id.to_owned(),
        deletes_tasks: false,
    })
}

/// A state whose agent has two events, and whose loop has just been assigned.
struct Fixture(
    StateHarness,
    #[expect(dead_code, reason = "a guard")] tempfile::TempDir,
);

impl Fixture {
    async fn new() -> Self {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let mut state = StateHarness::open(directory.path()).expect("open the state");
        let entries = LogGenerator { seed: 7 }.entries(0..AGENT_ASSIGNED + 1);
        state.apply(entries).await;
        Self(state, directory)
    }

    /// Applies a command and returns its log index.
    async fn apply(&mut self, kind: Kind) -> u64 {
        let index = self.0.next();
        let command = proto::Command {
            time_ms: 1_800_000_000_000,
            kind: Some(kind),
            ..proto::Command::default()
        };
        let payload = EntryPayload::Normal(Command::encode(&command));
        let log_id = log_id(index);
        self.0.apply(vec![Entry { log_id, payload }]).await;
        index
    }

    async fn advance(&mut self, command: proto::AdvanceAgent) -> AgentRecord {
        self.apply(Kind::AdvanceAgent(command)).await;
        self.agent().await
    }

    async fn agent(&self) -> AgentRecord {
        let agent = self.0.reader.agent(AGENT).await.expect("read the state");
        agent.expect("the agent exists")
    }

    async fn task(&self, id: &str) -> Option<proto::TaskRecord> {
        self.0.reader.task(id).await.expect("read the state")
    }

    /// Whether the workspace accepts a commit with this idempotency key.
    async fn accepts(&mut self, key: &str, heap: u64) -> bool {
        self.apply(Kind::ClaimSession(claim(NUMBER, 2))).await;
        let session = self.0.reader.session(&id(NUMBER)).await;
        let session = session.expect("read the state").expect("it exists");
        let command = proto::CommitHeap {
            session_id: session.id,
            parent: session.heap_id,
            idempotency_key: key.to_owned(),
            ..commit(session.fence, heap, 0)
        };
        self.apply(Kind::CommitHeap(command)).await;
        let commit = self.0.reader.commit(&id(heap)).await;
        commit.expect("read the state").is_some()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkpoints_are_fenced_and_no_message_is_missed() {
    let mut state = Fixture::new().await;
    let stale = proto::AdvanceAgent {
        fence: 1,
        ..advance(1, AgentState::Running)
    };
    assert_eq!(state.advance(stale).await.events, 2);
    for _ in 0..2 {
        assert_eq!(
            state.advance(advance(1, AgentState::Running)).await.events,
            3
        );
    }
    state.apply(Kind::MessageAgent(message())).await;
    let early = state.advance(advance(2, AgentState::Idle)).await;
    assert_eq!(early.state(), AgentState::Running);
    let caught_up = proto::AdvanceAgent {
        events_read: 4,
        ..advance(2, AgentState::Idle)
    };
    assert_eq!(state.advance(caught_up).await.state(), AgentState::Idle);
    assert_eq!(state.task("task-9").await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_workspace_accepts_either_the_agent_or_others() {
    let mut state = Fixture::new().await;
    assert!(!state.accepts("mine", 25).await && state.accepts("agent:1", 26).await);
    state.apply(cancel(NUMBER, 0)).await;
    assert_eq!(state.agent().await.state(), AgentState::Cancelled);
    assert!(!state.accepts("agent:2", 27).await && state.accepts("mine", 28).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tool_task_ends_with_its_agent() {
    let mut state = Fixture::new().await;
    let tool_task = Some(proto::CreateTask {
        id: "agent.1".to_owned(),
        session: "session-9".to_owned(),
        ..task(0)
    });
    let starts = proto::AdvanceAgent {
        event: None,
        tool_task,
        ..advance(1, AgentState::Running)
    };
    assert_eq!(state.advance(starts).await.tool_task, "agent.1");
    // The tool task is not waiting, so nothing would wake the agent.
    let refused = state.advance(advance(2, AgentState::Suspended)).await;
    assert_eq!(refused.state(), AgentState::Running);
    state.apply(cancel_agent()).await;
    let tool = state.task("agent.1").await.unwrap();
    assert_eq!(tool.state(), TaskState::Cancelled);
    assert_eq!(state.task("task-9").await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_wakes_a_suspended_agent() {
    let mut state = Fixture::new().await;
    let suspended = state.advance(advance(1, AgentState::Suspended)).await;
    assert_eq!(suspended.state(), AgentState::Suspended);
    state.apply(Kind::MessageAgent(message())).await;
    assert!(state.task("task-9").await.unwrap().run_at_ms < u64::MAX);
    let fence = state.apply(Kind::AssignTask(assign(NUMBER, 2, 1))).await;
    let resumed = proto::AdvanceAgent {
        fence,
        ..advance(2, AgentState::Running)
    };
    assert_eq!(state.advance(resumed).await.events, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_apply_is_recorded_once_and_released_with_its_agent() {
    let mut state = Fixture::new().await;
    let reader = state.0.reader.clone();
    let references = async || reader.blob(&hash(0)).await.unwrap().unwrap().references;
    let record = |number, blob| {
        let id = AGENT.to_owned();
        Kind::RecordApply(proto::RecordApply { id, number, blob })
    };
    let mut bytes = Vec::new();
    record(1, vec![7]).encode(&mut bytes);
    assert_eq!(bytes, b"\xc2\x07\x0c\x0a\x05agent\x10\x01\x1a\x01\x07");

    let before = references().await;
    for (number, recorded) in [(1, 1), (1, 1), (3, 1), (2, 2), (1, 2)] {
        state.apply(record(number, hash(0))).await;
        assert_eq!(state.agent().await.applies, recorded);
        assert_eq!(references().await, before + 1);
    }
    state.apply(delete_agent(AGENT)).await;
    assert_eq!(references().await, before - 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_releases_everything_in_batches() {
    let mut state = Fixture::new().await;
    let reader = state.0.reader.clone();
    let references = async || {
        let blob = reader.blob(&hash(0)).await.unwrap().unwrap();
        let heap = reader.commit(&id(1)).await.unwrap().unwrap();
        (blob.references, heap.references)
    };
    let (blob, heap) = references().await;
    for checkpoint in 1..=300 {
        state
            .advance(advance(checkpoint, AgentState::Running))
            .await;
    }
    state.apply(delete_agent(AGENT)).await;
    assert_eq!(state.agent().await.state(), AgentState::Deleting);
    state.apply(delete_agent(AGENT)).await;
    // The heap was held by the workspace, the base, the history and the first message.
    assert_eq!(references().await, (blob - 1, heap - 4));
    assert_eq!(reader.session(&id(NUMBER)).await.unwrap(), None);
    for table in [Table::Agents, Table::AgentEvents, Table::NewestAgents] {
        let rows = reader.counts().get(&table.number()).copied();
        assert_eq!(rows.unwrap_or(0), 0, "{table:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_removes_the_tool_tasks_in_batches() {
    let mut state = Fixture::new().await;
    for checkpoint in 1..=300 {
        let tool_task = Some(proto::CreateTask {
            id: format!("agent.{checkpoint}"),
            session: "session-9".to_owned(),
            live_max: 0,
            ..task(0)
        });
        let starts = proto::AdvanceAgent {
            event: None,
            tool_task,
            shares_task_quota: true,
            ..advance(checkpoint, AgentState::Running)
        };
        assert_eq!(state.advance(starts).await.checkpoints, checkpoint);
    }
    let delete = Kind::DeleteAgent(proto::DeleteAgent {
        id: AGENT.to_owned(),
        deletes_tasks: true,
    });
    state.apply(delete.clone()).await;
    assert_eq!(state.agent().await.state(), AgentState::Deleting);
    state.apply(delete).await;
    assert_eq!(state.0.reader.agent(AGENT).await.unwrap(), None);
    let tasks = state.0.reader.tasks(None, 1000).await.unwrap().rows;
    assert!(tasks.iter().all(|task| task.agent.is_empty()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reserved_workspace_ends_with_its_node_unless_it_has_an_agent() {
    let mut state = Fixture::new().await;
    let reader = state.0.reader.clone();
    let exists = async |number| reader.session(&id(number)).await.unwrap().is_some();
    let reserve = |number: u64| {
        Kind::ReserveWorkspace(proto::ReserveWorkspace {
            name: format!("session-{number}"),
            node: 2,
            incarnation: 1,
        })
    };
    let discard = |number: u64| {
        Kind::DiscardWorkspace(proto::DiscardWorkspace {
            name: format!("session-{number}"),
        })
    };
    let mut bytes = Vec::new();
    reserve(1).encode(&mut bytes);
    discard(1).encode(&mut bytes);
    assert_eq!(
        bytes,
        b"\xca\x06\x0f\x0a\x09session-1\x10\x02\x18\x01\xd2\x06\x0b\x0a\x09session-1"
    );

    for number in [20, 21] {
        state.apply(reserve(number)).await;
        state
            .apply(Kind::CreateSession(create_session(number, 1)))
            .await;
    }
    for command in [discard(20), discard(NUMBER), up(1, 9)] {
        state.apply(command).await;
    }
    assert!(!exists(20).await && exists(21).await);
    state.apply(up(2, 2)).await;
    assert!(!exists(21).await && exists(NUMBER).await);
}

fn refresh(number: u64, if_heap: Vec<u8>, heap_id: Vec<u8>) -> Kind {
    Kind::RefreshAgent(proto::RefreshAgent {
        history: Some(proto::RecordApply {
            id: AGENT.to_owned(),
            number,
            blob: Vec::new(),
        }),
        if_heap,
        base_heap: heap_id.clone(),
        heap_id,
        event: Some(proto::AgentEvent {
            data: vec![9],
            blob: Vec::new(),
        }),
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refresh_moves_the_workspace_and_the_base_together() {
    let mut bytes = Vec::new();
    refresh(1, vec![7], vec![8]).encode(&mut bytes);
    assert_eq!(
        bytes,
        b"\xca\x07\x19\x0a\x09\x0a\x05agent\x10\x01\x12\x01\x07\x1a\x01\x08\x22\x01\x08\x2a\x03\x0a\x01\x09"
    );

    let mut state = Fixture::new().await;
    state.apply(refresh(1, id(1), Vec::new())).await;
    assert_eq!(state.agent().await.applies, 0, "the agent is running");
    state.apply(cancel_agent()).await;
    let before = state.agent().await;
    for stale in [
        refresh(2, id(1), Vec::new()),
        refresh(1, id(2), Vec::new()),
        refresh(1, id(1), id(99)),
    ] {
        state.apply(stale).await;
        assert_eq!(state.agent().await, before);
    }
    state.apply(refresh(1, id(1), Vec::new())).await;
    let after = state.agent().await;
    let session = state.0.reader.session(&id(NUMBER)).await.unwrap().unwrap();
    assert!(after.base_heap.is_empty() && session.heap_id.is_empty());
    assert_eq!((after.applies, after.events), (1, before.events + 1));
}
