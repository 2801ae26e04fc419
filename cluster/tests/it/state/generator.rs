//! Generates test logs: a fixed prelude that puts rows in every table, followed by seeded random commands.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use cluster::command::Command;
use cluster::proto::command::Kind;
use cluster::proto::{self, EngineState, Origin};
use cluster::types::{Entry, EntryPayload, LeaderId, LogId, Member, Membership};

use super::client_calls;
use super::commands::{
    approval_step, assign, branch, cancel, claim, commit, commit_step, create, create_scheduled,
    create_session, decide, failure, finish, fire, hash, id, inbox_message, package, pin_import,
    record_apply, register, step, up,
};
use super::levels::level_of;
use super::{agents, connection_writes, contributors, history, templates};
use crate::rng::SeededRng;

/// The log indexes at which the prelude claims a session and assigns tasks. They serve as fences.
const CLAIMED: u64 = 13;
const ASSIGNED: u64 = 17;
const ASSIGNED_AGAIN: u64 = 40;
const TO_BE_RETRIED: u64 = 48;
const PROGRAM_ASSIGNED: u64 = 59;
pub const APPROVALS_ASSIGNED: u64 = 68;
pub const AGENT_ASSIGNED: u64 = 73;
const AGENT_REASSIGNED: u64 = 88;
pub const HISTORY_SESSION_CREATED: u64 = 103;
/// The id of a task that is owned by `eve` instead of `admin`.
const EVE_TASK_ID: &str = "task-of-eve";
/// Number of recent proposals that remain unsettled and may be resent.
const UNSETTLED_WINDOW: u64 = 8;

/// A deterministic log generator: the same seed gives the same log.
#[derive(Clone, Copy, Debug)]
pub struct LogGenerator {
    pub seed: u64,
}

impl LogGenerator {
    /// Returns the entry at `index`.
    pub fn entry(self, index: u64) -> Entry {
        let payload = match index {
            0 => EntryPayload::Membership(membership()),
            _ => match self.command(index) {
                Some(command) => EntryPayload::Normal(Command::encode(&command)),
                None => EntryPayload::Blank,
            },
        };
        Entry {
            log_id: log_id(index),
            payload,
        }
    }

    pub fn entries(self, range: std::ops::Range<u64>) -> Vec<Entry> {
        range.map(|index| self.entry(index)).collect()
    }

    fn command(self, index: u64) -> Option<proto::Command> {
        static PRELUDE: LazyLock<Vec<Kind>> = LazyLock::new(prelude);
        let place = usize::try_from(index - 1).expect("the index fits in a usize");
        let mut draws = SeededRng::new(self.seed ^ index.wrapping_mul(0x9e37_79b9));
        let kind = match PRELUDE.get(place).cloned() {
            Some(kind) => kind,
            None if draws.once_in(40) => return None,
            None => random_command(&mut draws),
        };
        let owner = match &kind {
            Kind::CreateTask(task) if task.id == EVE_TASK_ID => "eve",
            _ => "",
        };
        let level = match &kind {
            _ if level_of(&kind) == 14 => 14,
            Kind::TaskCallsOut(command) if !command.connection.is_empty() => 13,
            Kind::ClaimClientCalls(_) | Kind::AnswerClientCall(_) => 10,
            Kind::TaskStep(step) if !step.client_calls.is_empty() => 10,
            Kind::PinImport(_)
            | Kind::ReserveWorkspace(_)
            | Kind::DiscardWorkspace(_)
            | Kind::PackHistory(_)
            | Kind::TrimHistory(_)
            | Kind::DetachRuns(_)
            | Kind::PauseSchedule(_)
            | Kind::TriggerSchedule(_)
            | Kind::RecordApply(_)
            | Kind::AddContributors(_)
            | Kind::AcknowledgeNotifications(_)
            | Kind::HandOver(_) => 10,
            Kind::CommitHeap(commit)
                if commit.contributors.is_some() || commit.trimmed_runs > 0 =>
            {
                10
            }
            Kind::CreateTask(task) if task.contributors.is_some() => 10,
            Kind::AdvanceAgent(advance) if advance.notifies => 10,
            Kind::DecideApproval(decision) if decision.excludes_contributors => 10,
            Kind::PutTemplate(_) | Kind::DeleteTemplate(_) | Kind::MarkTemplateHeap(_) => 9,
            Kind::PutImage(image) if !image.base_heap.is_empty() => 9,
            Kind::DecideApproval(_) => 8,
            Kind::CreateAgent(_)
            | Kind::MessageAgent(_)
            | Kind::AdvanceAgent(_)
            | Kind::CancelAgent(_)
            | Kind::DeleteAgent(_) => 8,
            Kind::CreateTask(task) if !task.requires.is_empty() => 8,
            Kind::CommitHeap(commit) if commit.step.iter().any(|it| !it.approvals.is_empty()) => 8,
            Kind::TaskStep(_) | Kind::TellTask(_) | Kind::PutPackage(_) => 7,
            Kind::CommitHeap(commit) if commit.step.is_some() => 7,
            Kind::ClaimSession(claim) if claim.lapsed_fence > 0 => 7,
            Kind::CancelTask(cancel) if cancel.grace_ms > 0 => 7,
            _ if !owner.is_empty() => 6,
            Kind::PutKey(_) => 6,
            Kind::MoveSession(proto::MoveSession { keeps_left, .. })
            | Kind::DeleteSession(proto::DeleteSession { keeps_left, .. })
            | Kind::RenameSession(proto::RenameSession { keeps_left, .. })
                if *keeps_left =>
            {
                4
            }
            Kind::AssignTask(assigned) if assigned.tells_loss => 4,
            Kind::FinishTask(finished) if finished.failure.is_some() => 4,
            Kind::AssignTask(assigned) if assigned.forgets_heap => 3,
            Kind::MoveSession(moved) if !moved.engine_id.is_empty() => 2,
            _ => 0,
        };
        Some(proto::Command {
            principal: ["", "somebody"][draws.below(2) as usize].to_owned(),
            time_ms: 1_700_000_000_000 + index * 10 + draws.below(5000),
            origin: (index > 7).then(|| Origin {
                node: 1 + index % 3,
                incarnation: 1,
                // Occasionally reuse a sequence number, to simulate a resent proposal.
                sequence: index - draws.below(2),
                settled_below: index.saturating_sub(UNSETTLED_WINDOW).max(1),
            }),
            level,
            owner: owner.to_owned(),
            quota: None,
            kind: Some(kind),
        })
    }
}

pub fn log_id(index: u64) -> LogId {
    LogId {
        leader_id: LeaderId {
            term: 1,
            node_id: 1,
        },
        index,
    }
}

fn membership() -> Membership {
    let member = |node: u64| Member {
        name: format!("n{node}"),
        address: format!("h:{node}"),
    };
    let members: BTreeMap<_, _> = (1..=3).map(|node| (node, member(node))).collect();
    let voters: BTreeSet<u64> = members.keys().copied().collect();
    Membership::new(vec![voters], members).expect("the voters are members")
}

/// Returns commands of every kind, in a valid order. The first one is at log index 1.
pub fn prelude() -> Vec<Kind> {
    let engine = || id(0);
    let mut commands = vec![
        register(1),
        register(2),
        register(3),
        up(1, 1),
        up(2, 1),
        up(3, 1),
        Kind::SetSetting(proto::SetSetting {
            name: "setting".to_owned(),
            value: "value".to_owned(),
        }),
        Kind::PutTag(proto::PutTag {
            name: "tag".to_owned(),
            value: b"{\"a\":1}".to_vec(),
            if_version: Some(0),
            heap_id: Vec::new(),
        }),
        Kind::PutEngine(proto::PutEngine {
            id: engine(),
            v8_version: "15.2".to_owned(),
            cpu_baseline: "x86-64-v2".to_owned(),
            ..proto::PutEngine::default()
        }),
        Kind::SetEngineState(proto::SetEngineState {
            id: engine(),
            state: EngineState::Allowed.into(),
            suspended: None,
        }),
        Kind::PutBlob(proto::PutBlob {
            hash: hash(0),
            size: 100,
            holders: vec![1, 2],
            in_bucket: false,
            only: false,
            fence_index: 0,
            for_trim: false,
            is_compressed_pack: false,
        }),
        Kind::PutBlob(proto::PutBlob {
            hash: hash(1),
            size: 200,
            holders: Vec::new(),
            in_bucket: true,
            only: false,
            fence_index: 0,
            for_trim: false,
            is_compressed_pack: false,
        }),
        Kind::ClaimSession(claim(0, 1)),
        Kind::CommitHeap(commit(CLAIMED, 1, 0)),
        Kind::PutImage(proto::PutImage {
            heap_id: id(1),
            blob: hash(0),
            size: 100,
            engine_id: engine(),
            base_heap: Vec::new(),
            for_trim: false,
        }),
        Kind::CreateTask(create(0)),
        Kind::AssignTask(assign(0, 2, 1)),
        Kind::FinishTask(finish(0, ASSIGNED)),
        Kind::CreateTask(create(1)),
        Kind::CancelTask(proto::CancelTask {
            id: "task-1".to_owned(),
            ..Default::default()
        }),
        Kind::DeleteTask(proto::DeleteTask {
            id: "task-1".to_owned(),
            if_changed_ms: None,
        }),
        Kind::CreateTask(create(2)),
        Kind::DeleteTag(proto::DeleteTag {
            name: "none".to_owned(),
            if_version: None,
        }),
        Kind::DeleteBlob(proto::DeleteBlob { hash: hash(1) }),
        Kind::SetNodeDraining(proto::SetNodeDraining {
            node: 3,
            draining: true,
        }),
        Kind::NodeDown(proto::NodeDown {
            node: 3,
            incarnation: 1,
        }),
        Kind::ExpireIdempotencyKeys(proto::ExpireIdempotencyKeys {
            before_ms: 1,
            limit: 10,
        }),
        register(4),
        Kind::RemoveNode(proto::RemoveNode { node: 4 }),
        Kind::ClaimSession(claim(1, 1)),
        Kind::DeleteSession(proto::DeleteSession {
            session_id: id(1),
            if_heap: None,
            keeps_left: false,
            closes_name: false,
        }),
        Kind::CreateSession(create_session(2, 1)),
        Kind::MoveSession(proto::MoveSession {
            session_id: id(2),
            heap_id: Vec::new(),
            if_heap: Some(id(1)),
            engine_id: Vec::new(),
            keeps_left: false,
            ..proto::MoveSession::default()
        }),
        Kind::RenameSession(proto::RenameSession {
            session_id: id(2),
            name: "session-2b".to_owned(),
            replace: false,
            keeps_left: false,
            closes_name: false,
        }),
        Kind::CommitHeap(branch(2, 1)),
        Kind::PutBlob(proto::PutBlob {
            hash: hash(2),
            size: 300,
            holders: vec![1, 2],
            in_bucket: false,
            only: false,
            fence_index: 0,
            for_trim: false,
            is_compressed_pack: false,
        }),
        Kind::CollectGarbage(proto::CollectGarbage {
            heaps_before_ms: 1,
            blobs_before_ms: 1,
            limit: 10,
        }),
        Kind::CreateTask(create_scheduled(3)),
        Kind::FireTask(fire(3, 1003)),
        Kind::AssignTask(proto::AssignTask {
            id: "task-3.1003".to_owned(),
            ..assign(0, 2, 1)
        }),
        Kind::CommitHeap(proto::CommitHeap {
            finish_task: Some(proto::FinishTask {
                id: "task-3.1003".to_owned(),
                fence: ASSIGNED_AGAIN,
                succeeded: true,
                ..proto::FinishTask::default()
            }),
            ..commit(CLAIMED, 3, 1)
        }),
        Kind::ExpireTasks(proto::ExpireTasks {
            before_ms: 1,
            keep_max: 1,
            limit: 10,
        }),
        Kind::PutTag(proto::PutTag {
            name: "heap".to_owned(),
            value: b"null".to_vec(),
            if_version: None,
            heap_id: id(3),
        }),
        Kind::CreateTask(proto::CreateTask {
            parent_heap: id(3),
            ..create(4)
        }),
        Kind::PutEngine(proto::PutEngine {
            id: id(1),
            v8_version: "15.3".to_owned(),
            cpu_baseline: "x86-64-v2".to_owned(),
            ..proto::PutEngine::default()
        }),
        Kind::CommitHeap(proto::CommitHeap {
            session_id: Vec::new(),
            engine_id: id(1),
            ..commit(0, 4, 0)
        }),
        Kind::MoveSession(proto::MoveSession {
            session_id: id(2),
            heap_id: id(4),
            if_heap: Some(Vec::new()),
            engine_id: id(1),
            keeps_left: false,
            ..proto::MoveSession::default()
        }),
        Kind::AssignTask(assign(4, 2, 1)),
        Kind::CommitHeap(proto::CommitHeap {
            finish_task: Some(proto::FinishTask {
                id: "task-4".to_owned(),
                fence: TO_BE_RETRIED,
                ..proto::FinishTask::default()
            }),
            ..branch(5, 3)
        }),
        Kind::AssignTask(proto::AssignTask {
            forgets_heap: true,
            ..assign(4, 2, 1)
        }),
        Kind::CreateSession(create_session(3, 3)),
        Kind::MoveSession(proto::MoveSession {
            session_id: id(3),
            heap_id: id(1),
            if_heap: None,
            engine_id: Vec::new(),
            keeps_left: true,
            ..proto::MoveSession::default()
        }),
        Kind::CreateSession(create_session(4, 3)),
        Kind::RenameSession(proto::RenameSession {
            session_id: id(4),
            name: "session-3".to_owned(),
            replace: true,
            keeps_left: true,
            closes_name: false,
        }),
        Kind::DeleteSession(proto::DeleteSession {
            session_id: id(4),
            if_heap: None,
            keeps_left: true,
            closes_name: false,
        }),
        Kind::PutKey(proto::PutKey {
            name: "key".to_owned(),
            hash: hash(3),
            owner: "eve".to_owned(),
            role: proto::KeyRole::User.into(),
            expires_ms: 0,
        }),
        Kind::CreateTask(proto::CreateTask {
            id: EVE_TASK_ID.to_owned(),
            ..create(5)
        }),
        Kind::CreateTask(create(6)),
        Kind::AssignTask(assign(6, 2, 1)),
        commit_step(step(6, PROGRAM_ASSIGNED, None), 20, 0),
        inbox_message(6, PROGRAM_ASSIGNED, proto::LetterKind::Reply, 2),
        inbox_message(6, 0, proto::LetterKind::Signal, 0),
        Kind::TaskStep(step(6, PROGRAM_ASSIGNED, None)),
        cancel(6, 60_000),
        package(0, 0, 1 << 20),
        Kind::ClaimSession(proto::ClaimSession {
            lapsed_fence: CLAIMED,
            ..claim(0, 2)
        }),
        Kind::CreateTask(proto::CreateTask {
            requires: vec!["commands".to_owned()],
            prefers: vec!["mcp:a".to_owned()],
            has_files: true,
            ..create(7)
        }),
        Kind::AssignTask(assign(7, 2, 1)),
        commit_step(approval_step(7, APPROVALS_ASSIGNED, &[1, 2]), 21, 0),
        Kind::DecideApproval(decide(7, APPROVALS_ASSIGNED + 1, 1)),
        Kind::CreateSession(create_session(agents::NUMBER, 1)),
        agents::create_agent(),
        Kind::AssignTask(assign(agents::NUMBER, 2, 1)),
        Kind::AdvanceAgent(agents::advance(1, proto::AgentState::Running)),
        agents::cancel_agent(),
        Kind::MessageAgent(agents::message()),
        agents::delete_agent("none"),
        Kind::CommitHeap(branch(25, 0)),
        Kind::PutTemplate(proto::PutTemplate {
            if_version: Some(0),
            ..templates::put("template-0", 25)
        }),
        Kind::CommitHeap(branch(26, 25)),
        templates::image(26, 25),
        templates::mark(26, 7),
        Kind::PutTemplate(templates::put("template-1", 26)),
        templates::delete("template-1"),
        pin_import(0, &[26, 30], false),
        pin_import(0, &[], true),
        record_apply(1, 0),
        Kind::AssignTask(assign(agents::NUMBER, 2, 1)),
        notifying_checkpoint(2, proto::AgentState::Running),
        notifying_checkpoint(3, proto::AgentState::Failed),
        Kind::AcknowledgeNotifications(proto::AcknowledgeNotifications { last: 1 }),
        contributors::imported(30, 3, "importer"),
        contributors::add(30, "author"),
        Kind::CreateTask(create(20)),
        Kind::HandOver(proto::HandOver {
            what: Some(proto::hand_over::What::TaskId("task-20".to_owned())),
            owner: "eve".to_owned(),
        }),
        contributors::decision(7, APPROVALS_ASSIGNED + 1, 1),
        Kind::ReserveWorkspace(proto::ReserveWorkspace {
            name: "session-31".to_owned(),
            node: 2,
            incarnation: 1,
        }),
        Kind::CreateSession(create_session(31, 0)),
        Kind::DiscardWorkspace(proto::DiscardWorkspace {
            name: "session-31".to_owned(),
        }),
    ];
    commands.extend(history::prelude_commands());
    commands.extend([
        Kind::CreateTask(proto::CreateTask {
            contributors: Some(proto::Contributors::of("author")),
            ..create_scheduled(60)
        }),
        pause_schedule(60, 0),
        trigger_schedule(60),
        pause_schedule(60, 2000),
    ]);
    let offered = commands.len() as u64 + 1;
    commands.extend([
        Kind::TaskStep(client_calls::offer(1)),
        client_calls::claim("a", 2),
        client_calls::answer("a", offered),
        connection_writes::write_to("TCP db:5432", APPROVALS_ASSIGNED),
    ]);
    commands
}

fn restrictions(host: u64) -> proto::Restrictions {
    proto::Restrictions {
        allow_net: vec![proto::HostList {
            hosts: vec![format!("host-{host}")],
        }],
        allow_tools: Vec::new(),
    }
}

fn pause_schedule(task: u64, resume_at_ms: u64) -> Kind {
    Kind::PauseSchedule(proto::PauseSchedule {
        id: format!("task-{task}"),
        resume_at_ms,
        recent_runs_ms: vec![1000],
    })
}

fn trigger_schedule(task: u64) -> Kind {
    Kind::TriggerSchedule(proto::TriggerSchedule {
        id: format!("task-{task}"),
        idempotency_key: "now".to_owned(),
        live_max: 1000,
        waiting_max: 1000,
    })
}

fn notifying_checkpoint(checkpoint: u64, state: proto::AgentState) -> Kind {
    Kind::AdvanceAgent(proto::AdvanceAgent {
        fence: AGENT_REASSIGNED,
        notifies: true,
        ..agents::advance(checkpoint, state)
    })
}

/// Returns a random command. It may be accepted or rejected; the tests only check that all replicas agree.
fn random_command(draws: &mut SeededRng) -> Kind {
    let node = 1 + draws.below(4);
    let incarnation = 1 + draws.below(3);
    let few = draws.below(6);
    let tag = format!("tag-{}", draws.below(40));
    let if_version = draws.once_in(4).then(|| draws.below(200));
    match draws.below(50) {
        40.. => history::random_command(draws),
        0 if draws.once_in(2) => Kind::RestrictHeap(proto::RestrictHeap {
            heap_id: id(draws.below(31)),
            restrictions: Some(restrictions(few)),
        }),
        4 if draws.once_in(2) => Kind::WakeTask(proto::WakeTask {
            id: format!("task-{}", 6 + few % 2),
            fence: [PROGRAM_ASSIGNED, APPROVALS_ASSIGNED][draws.below(2) as usize],
        }),
        16 if draws.once_in(2) => Kind::TaskStep(proto::TaskStep {
            wake_ms: Some(u64::MAX),
            ..approval_step(7, APPROVALS_ASSIGNED, &[1, 2])
        }),
        0 => register(node),
        1 => up(node, incarnation),
        2 => Kind::NodeDown(proto::NodeDown { node, incarnation }),
        3 => Kind::SetNodeDraining(proto::SetNodeDraining {
            node,
            draining: draws.once_in(2),
        }),
        4 => Kind::RemoveNode(proto::RemoveNode { node: 4 + few }),
        5 => Kind::SetSetting(proto::SetSetting {
            name: format!("setting-{few}"),
            value: ["", "x"][draws.below(2) as usize].to_owned(),
        }),
        6 if draws.once_in(2) => match draws.below(3) {
            0 => templates::delete(&format!("template-{few}")),
            _ => Kind::PutTemplate(templates::put(&format!("template-{few}"), draws.below(27))),
        },
        6 => Kind::DeleteTag(proto::DeleteTag {
            name: tag,
            if_version,
        }),
        7 => Kind::PutBlob(proto::PutBlob {
            hash: hash(few),
            size: few,
            holders: vec![node, 1],
            in_bucket: draws.once_in(2),
            only: draws.once_in(4),
            fence_index: 0,
            for_trim: false,
            is_compressed_pack: false,
        }),
        8 if draws.once_in(3) => match draws.below(8) {
            0 => agents::delete_agent("agent"),
            1 | 2 => agents::cancel_agent(),
            _ => Kind::MessageAgent(agents::message()),
        },
        8 if draws.once_in(2) => package(draws.below(4), few, draws.below(200_000)),
        8 => Kind::DeleteBlob(proto::DeleteBlob { hash: hash(few) }),
        9 => Kind::ClaimSession(claim(few, node)),
        10 => Kind::CommitHeap(commit(draws.below(100), 1 + few, draws.below(7))),
        11 => Kind::DeleteSession(proto::DeleteSession {
            session_id: id(few),
            if_heap: draws.once_in(2).then(|| id(1 + draws.below(7))),
            keeps_left: draws.once_in(2),
            closes_name: draws.once_in(2),
        }),
        12 => Kind::CreateTask(proto::CreateTask {
            parent_heap: match draws.once_in(2) {
                true => id(1 + draws.below(7)),
                false => Vec::new(),
            },
            ..create(few)
        }),
        27 => Kind::CommitHeap(proto::CommitHeap {
            finish_task: Some(finish(few, draws.below(100))),
            ..branch(1 + draws.below(20), draws.below(7))
        }),
        13 => Kind::AssignTask(proto::AssignTask {
            forgets_heap: true,
            ..assign(few, node, incarnation)
        }),
        14 => Kind::FinishTask(finish(few, draws.below(100))),
        15 => Kind::CancelTask(proto::CancelTask {
            id: format!("task-{few}"),
            ..Default::default()
        }),
        16 => Kind::DeleteTask(proto::DeleteTask {
            id: format!("task-{few}"),
            if_changed_ms: None,
        }),
        17 => Kind::ExpireIdempotencyKeys(proto::ExpireIdempotencyKeys {
            before_ms: 1_700_000_000_000 + draws.below(4000),
            limit: 3,
        }),
        18 => Kind::CreateSession(proto::CreateSession {
            allow_net: match draws.once_in(2) {
                true => restrictions(few).allow_net,
                false => Vec::new(),
            },
            ..create_session(few, draws.below(7))
        }),
        19 => Kind::MoveSession(proto::MoveSession {
            session_id: id(few),
            heap_id: id(1 + draws.below(6)),
            if_heap: draws.once_in(2).then(|| id(1 + draws.below(6))),
            engine_id: match draws.once_in(2) {
                true => id(draws.below(3)),
                false => Vec::new(),
            },
            keeps_left: draws.once_in(2),
            notice: String::new(),
            restrictions: draws.once_in(4).then(|| restrictions(few)),
            spares_waiting_tasks: draws.once_in(2),
        }),
        20 => Kind::RenameSession(proto::RenameSession {
            session_id: id(few),
            name: format!("session-{}", draws.below(8)),
            replace: draws.once_in(2),
            keeps_left: draws.once_in(2),
            closes_name: draws.once_in(2),
        }),
        22 => Kind::CollectGarbage(proto::CollectGarbage {
            heaps_before_ms: 1_700_000_000_000 + draws.below(4000),
            blobs_before_ms: 1_700_000_000_000 + draws.below(4000),
            limit: 3,
        }),
        21 => Kind::CommitHeap(branch(1 + few, draws.below(7))),
        23 => Kind::CreateTask(create_scheduled(few)),
        24 if draws.once_in(4) => pause_schedule(few, draws.below(2) * (1000 + few)),
        24 if draws.once_in(4) => trigger_schedule(few),
        24 => Kind::FireTask(fire(few, 1000 + few + draws.below(3))),
        25 => Kind::ExpireTasks(proto::ExpireTasks {
            before_ms: 1_700_000_000_000 + draws.below(4000),
            keep_max: draws.below(3),
            limit: 2,
        }),
        28 => {
            let step = step(6, PROGRAM_ASSIGNED, draws.once_in(4).then_some(few));
            match draws.once_in(3) {
                true => {
                    let follows = id(20 + draws.below(4));
                    commit_step(proto::TaskStep { follows, ..step }, 23 + few % 2, 0)
                }
                false => commit_step(step, 21 + few % 2, 20 + few % 2),
            }
        }
        29 if draws.once_in(4) => client_calls::claim(&tag, draws.below(3) as u32),
        29 => inbox_message(1 + few, 0, proto::LetterKind::Signal, draws.below(2) as u32),
        30 => cancel(1 + few, draws.below(2)),
        31 => pin_import(few % 2, &[draws.below(31), 1 + few], draws.once_in(2)),
        32 => record_apply(1 + draws.below(4), few),
        33 => match draws.below(4) {
            0 => Kind::AcknowledgeNotifications(proto::AcknowledgeNotifications { last: few }),
            1 => contributors::add(draws.below(31), &tag),
            2 => contributors::decision(7, APPROVALS_ASSIGNED + 1, 2),
            _ => contributors::imported(1 + draws.below(20), few, &tag),
        },
        26 => Kind::FinishTask(proto::FinishTask {
            succeeded: draws.once_in(2),
            last: draws.once_in(2),
            lost: draws.once_in(2),
            failure: draws.once_in(2).then(|| failure(draws.once_in(2))),
            report: Vec::new(),
            report_blob: hash(draws.below(3)),
            ..finish(few, draws.below(100))
        }),
        _ => {
            let length = match draws.below(20) {
                0 => draws.below(60_000),
                _ => 1 + draws.below(400),
            };
            Kind::PutTag(proto::PutTag {
                name: tag,
                value: draws.bytes(length as usize),
                if_version,
                heap_id: match draws.once_in(2) {
                    true => id(1 + draws.below(7)),
                    false => Vec::new(),
                },
            })
        }
    }
}
