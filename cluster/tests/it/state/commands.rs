//! Builders for test commands, each parameterized by a few numbers.

use cluster::proto;
use cluster::proto::command::Kind;

pub fn hash(number: u64) -> Vec<u8> {
    vec![number as u8 + 1; 32]
}

pub fn id(number: u64) -> Vec<u8> {
    vec![number as u8 + 1; 16]
}

pub fn register(node: u64) -> Kind {
    Kind::RegisterNode(proto::RegisterNode {
        name: format!("n{node}"),
        address: format!("h:{node}"),
        directory_id: id(node),
        node: (node <= 3).then_some(node),
        compute: false,
    })
}

pub fn up(node: u64, incarnation: u64) -> Kind {
    Kind::NodeUp(proto::NodeUp {
        node,
        incarnation,
        address: format!("h:{node}"),
        version: "0.1.0".to_owned(),
        cpu_baseline: "x86-64-v2".to_owned(),
        engine_id: id(0),
        http_address: format!("h:8{node}"),
        level: 0,
    })
}

pub fn claim(session: u64, node: u64) -> proto::ClaimSession {
    proto::ClaimSession {
        name: format!("session-{session}"),
        node,
        incarnation: 1,
        engine_id: id(0),
        session_id: id(session),
        lapsed_fence: 0,
    }
}

pub fn commit(fence: u64, heap: u64, parent: u64) -> proto::CommitHeap {
    proto::CommitHeap {
        session_id: id(0),
        fence,
        heap_id: id(heap),
        parent: if parent == 0 { Vec::new() } else { id(parent) },
        engine_id: id(0),
        delta: b"delta".to_vec(),
        delta_blob: Vec::new(),
        reply: b"{}".to_vec(),
        code: "1 + 2".to_owned(),
        language: "javascript".to_owned(),
        idempotency_key: format!("heap-{heap}"),
        request_digest: hash(heap),
        record_blob: Vec::new(),
        finish_task: None,
        packs: Vec::new(),
        step: None,
        contributors: None,
        trimmed_runs: 0,
        blobs: Vec::new(),
        is_dependent: false,
        migrated_session_id: Vec::new(),
        restrictions: None,
    }
}

/// Builds a commit without a session, whose delta and record are stored in blobs.
pub fn branch(heap: u64, parent: u64) -> proto::CommitHeap {
    proto::CommitHeap {
        session_id: Vec::new(),
        delta: Vec::new(),
        delta_blob: hash(0),
        reply: Vec::new(),
        code: String::new(),
        record_blob: hash(0),
        ..commit(0, heap, parent)
    }
}

pub fn create_session(session: u64, heap: u64) -> proto::CreateSession {
    proto::CreateSession {
        session_id: id(session),
        name: format!("session-{session}"),
        heap_id: if heap == 0 { Vec::new() } else { id(heap) },
        engine_id: id(0),
        ..proto::CreateSession::default()
    }
}

pub fn create(task: u64) -> proto::CreateTask {
    proto::CreateTask {
        id: format!("task-{task}"),
        code: "1".to_owned(),
        session: String::new(),
        input: b"null".to_vec(),
        run_at_ms: 5 + task,
        attempts_max: 3,
        idempotency_key: format!("task-{task}"),
        request_digest: hash(task),
        ..proto::CreateTask::default()
    }
}

/// Builds a schedule whose first occurrence is at `1000 + task`.
pub fn create_scheduled(task: u64) -> proto::CreateTask {
    proto::CreateTask {
        run_at_ms: 1000 + task,
        options: b"{}".to_vec(),
        labels: [("team".to_owned(), "a".to_owned())].into(),
        failures_max: 2,
        backoff_ms: 100,
        backoff_ms_max: 1000,
        live_max: 1000,
        cron: "* * * * *".to_owned(),
        time_zone: "Europe/Berlin".to_owned(),
        late_ms_max: 5000,
        ..create(task)
    }
}

pub fn fire(task: u64, due_ms: u64) -> proto::FireTask {
    proto::FireTask {
        id: format!("task-{task}"),
        due_ms,
        next_ms: due_ms + 1,
        task_id: format!("task-{task}.{due_ms}"),
        ..proto::FireTask::default()
    }
}

pub fn assign(task: u64, node: u64, incarnation: u64) -> proto::AssignTask {
    proto::AssignTask {
        id: format!("task-{task}"),
        node,
        incarnation,
        forgets_heap: false,
        tells_loss: false,
    }
}

pub fn finish(task: u64, fence: u64) -> proto::FinishTask {
    proto::FinishTask {
        id: format!("task-{task}"),
        fence,
        succeeded: true,
        report: b"{}".to_vec(),
        ..proto::FinishTask::default()
    }
}

pub fn failure(unbegun: bool) -> proto::TaskFailure {
    proto::TaskFailure {
        code: "queue_full".to_owned(),
        message: "no room".to_owned(),
        unbegun,
    }
}

/// Builds a step in which call 1 is a question and call 2 is in flight.
pub fn step(task: u64, fence: u64, wake_ms: Option<u64>) -> proto::TaskStep {
    let ask = proto::TaskAsk {
        call: 1,
        name: "go".to_owned(),
        question: "Go?".to_owned(),
        schema: "{}".to_owned(),
        until_ms: 9,
        index: 0,
    };
    proto::TaskStep {
        id: format!("task-{task}"),
        fence,
        asks: vec![ask],
        unread: vec![1, 2],
        under_way: vec![proto::TaskCall {
            call: 2,
            what: "POST".to_owned(),
        }],
        wake_ms,
        losses_max: 16,
        calls_out: true,
        ..proto::TaskStep::default()
    }
}

/// Builds a step in which each of `calls` needs an approval.
pub fn approval_step(task: u64, fence: u64, calls: &[u32]) -> proto::TaskStep {
    let approval = |call: &u32| proto::TaskApproval {
        call: *call,
        tool: "a.delete".to_owned(),
        arguments: "{}".to_owned(),
        digest: hash(0),
        ..proto::TaskApproval::default()
    };
    proto::TaskStep {
        id: format!("task-{task}"),
        fence,
        approvals: calls.iter().map(approval).collect(),
        requires: vec!["mcp:a".to_owned()],
        losses_max: 16,
        ..proto::TaskStep::default()
    }
}

pub fn decide(task: u64, index: u64, call: u32) -> proto::DecideApproval {
    proto::DecideApproval {
        id: format!("task-{task}"),
        index,
        call,
        approve: true,
        reason: "checked".to_owned(),
        outcome: String::new(),
        excludes_contributors: false,
    }
}

pub fn commit_step(step: proto::TaskStep, heap: u64, parent: u64) -> Kind {
    Kind::CommitHeap(proto::CommitHeap {
        engine_id: id(1),
        packs: vec![hash(0)],
        step: Some(Box::new(step)),
        ..branch(heap, parent)
    })
}

pub fn inbox_message(task: u64, fence: u64, kind: proto::LetterKind, call: u32) -> Kind {
    let letter = proto::TaskLetter {
        call,
        kind: kind.into(),
        name: "other".to_owned(),
        value: b"1".to_vec(),
        ..proto::TaskLetter::default()
    };
    Kind::TellTask(proto::TellTask {
        id: format!("task-{task}"),
        fence,
        letter: Some(letter),
        ..proto::TellTask::default()
    })
}

pub fn cancel(task: u64, grace_ms: u64) -> Kind {
    Kind::CancelTask(proto::CancelTask {
        id: format!("task-{task}"),
        grace_ms,
        report: Vec::new(),
    })
}

pub fn package(number: u64, pack: u64, all_bytes_max: u64) -> Kind {
    Kind::PutPackage(proto::PutPackage {
        id: hash(number),
        packs: vec![hash(pack)],
        index_end: 10,
        code_end: 20,
        all_bytes_max,
    })
}

pub fn pin_import(import: u64, heaps: &[u64], release: bool) -> Kind {
    Kind::PinImport(proto::PinImport {
        id: id(import),
        heaps: heaps.iter().copied().map(id).collect(),
        release,
        all_blobs: false,
    })
}

pub fn record_apply(number: u64, blob: u64) -> Kind {
    Kind::RecordApply(proto::RecordApply {
        id: "agent".to_owned(),
        number,
        blob: hash(blob),
    })
}
