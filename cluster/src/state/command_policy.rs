//! The table of replicated commands: whether each waits for the bucket and works on a low disk, and its feature level.

use super::level::*;
use super::task_pause;
use crate::architecture::Architecture;
use crate::proto;
use crate::proto::command::Kind;

/// Whether the leader archives a command before it replies, under `--s3-durability commit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Archiving {
    /// A caller or an external system relies on the command.
    Wait,
    /// Nobody outside the cluster would notice its loss.
    NoWait,
}

/// What a leader with a low disk does with a command. A full disk refuses all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LowDisk {
    /// The command frees space, stops work, or keeps the cluster safe.
    Allow,
    /// The command adds data.
    Refuse,
}

/// The conditions under which a command is proposed, appended and acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandPolicy {
    /// Whether the reply waits for the bucket.
    pub archiving: Archiving,
    /// Whether a low disk accepts the command.
    pub low_disk: LowDisk,
    /// The highest feature level that any of its fields requires, or 0. A command for an owner other than `admin` also
    /// requires [`OWNERS`].
    pub level: u32,
}

impl CommandPolicy {
    /// Looks up a command. The table has no wildcard, so that a new command does not compile until it is classified.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub fn of(kind: &Kind) -> Self {
        use Archiving::{NoWait, Wait};
        use LowDisk::{Allow, Refuse};

        #[rustfmt::skip]
        let (archiving, low_disk, level) = match kind {
            // Members. A restore ends all old nodes, and the cluster must manage them while the bucket is down.
            Kind::RegisterNode(node)          => (NoWait, Allow,  used(node.compute, COMPUTE_NODES)),
            Kind::NodeUp(node)                => (NoWait, Allow,  node_up_level(node)),
            Kind::NodeDown(_)                 => (NoWait, Allow,  0),
            Kind::SetNodeDraining(_)          => (NoWait, Allow,  0),
            Kind::RemoveNode(_)               => (NoWait, Allow,  0),
            // Administration. These rows are small and bounded, and an operator needs them during an incident.
            Kind::SetSetting(setting)         => (Wait,   Allow,  used(setting.name == task_pause::SETTING, TASK_PAUSE)),
            Kind::PutKey(_)                   => (Wait,   Allow,  OWNERS),
            Kind::DeleteKey(_)                => (Wait,   Allow,  OWNERS),
            Kind::PutServerLogin(_)           => (Wait,   Allow,  SERVER_LOGINS),
            Kind::SetEngineState(set)         => (Wait,   Allow,  used(set.suspended.is_some(), ENGINE_SUSPENSION)),
            Kind::PutEngine(_)                => (Wait,   Refuse, 0),
            Kind::RecordMigrationObstacle(_)  => (NoWait, Refuse, MIGRATION_OBSTACLES),
            Kind::HandOver(_)                 => (Wait,   Refuse, OWNERS),
            // Erasure. A restored cluster repeats the steps that the archive lacks.
            Kind::BeginErasure(_)             => (Wait,   Allow,  ERASURES),
            Kind::EraseRows(_)                => (NoWait, Allow,  ERASURES),
            Kind::AdvanceErasure(_)           => (NoWait, Allow,  ERASURES),
            Kind::ConfirmErasure(confirm)     => (NoWait, Allow,  ERASURES.max(used(confirm.bucket_is_versioned, VERSIONED_BUCKETS))),
            // Tags and templates.
            Kind::PutTag(_)                   => (Wait,   Refuse, 0),
            Kind::DeleteTag(_)                => (Wait,   Allow,  0),
            Kind::PutTemplate(_)              => (Wait,   Refuse, TEMPLATES),
            Kind::DeleteTemplate(_)           => (Wait,   Allow,  TEMPLATES),
            // Sessions.
            Kind::CreateSession(create)       => (Wait,   Refuse, create_session_level(create)),
            Kind::CommitHeap(commit)          => (Wait,   Refuse, commit_level(commit)),
            Kind::MoveSession(command)        => (Wait,   Refuse, move_level(command)),
            Kind::RenameSession(rename)       => (Wait,   Refuse, used(rename.keeps_left, PREVIOUS_HEAPS_LEVEL)),
            Kind::DeleteSession(delete)       => (Wait,   Allow,  used(delete.keeps_left, PREVIOUS_HEAPS_LEVEL)),
            Kind::PurgeHeaps(_)               => (Wait,   Allow,  PURGES),
            Kind::AddContributors(_)          => (Wait,   Refuse, CONTRIBUTORS),
            // A stateless run needs its marker, and keeps working on a low disk.
            Kind::MarkRun(_)                  => (Wait,   Allow,  RUN_MARKERS),
            // Tasks.
            Kind::CreateTask(create)          => (Wait,   Refuse, create_task_level(create)),
            Kind::TaskCallsOut(_)             => (Wait,   Refuse, EGRESS_LEVEL),
            Kind::TaskStep(step)              => (Wait,   Refuse, step_level(step)),
            Kind::TellTask(_)                 => (Wait,   Refuse, PROGRAMS),
            Kind::DecideApproval(decide)      => (Wait,   Refuse, approval_level(decide)),
            Kind::ClaimClientCalls(_)         => (Wait,   Refuse, CLIENT_TOOLS),
            Kind::AnswerClientCall(_)         => (Wait,   Refuse, CLIENT_TOOLS),
            Kind::TriggerSchedule(_)          => (Wait,   Refuse, SCHEDULE_CONTROL),
            Kind::PauseSchedule(_)            => (Wait,   Allow,  SCHEDULE_CONTROL),
            Kind::FinishTask(finish)          => (Wait,   Allow,  finish_level(finish)),
            Kind::CancelTask(cancel)          => (Wait,   Allow,  cancel_level(cancel)),
            Kind::DeleteTask(delete)          => (Wait,   Allow,  used(delete.if_changed_ms.is_some(), OWNER_SHARES)),
            // Agents.
            Kind::CreateAgent(create)         => (Wait,   Refuse, AGENTS.max(used(create.contributors.is_some(), CONTRIBUTORS))),
            Kind::MessageAgent(_)             => (Wait,   Refuse, AGENTS),
            Kind::AdvanceAgent(advance)       => (Wait,   Refuse, advance_level(advance)),
            Kind::RecordApply(_)              => (Wait,   Refuse, PROJECT_GUARDS),
            Kind::RefreshAgent(_)             => (Wait,   Refuse, PROJECT_GUARDS),
            Kind::CancelAgent(_)              => (Wait,   Allow,  AGENTS),
            Kind::DeleteAgent(delete)         => (Wait,   Allow,  AGENTS.max(used(delete.deletes_tasks, AGENT_RESOURCES))),
            // Preparations. The archive is a prefix of the log, so the later command that waits covers them.
            Kind::PutBlob(put) if put.for_trim => (NoWait, Allow, COMPLETE_TRIMS),
            Kind::PutBlob(put)                => (NoWait, Refuse, used(put.is_compressed_pack, COMPRESSED_PACKS)),
            Kind::PutPackage(_)               => (NoWait, Refuse, PACKS),
            Kind::ClaimSession(claim)         => (NoWait, Refuse, used(claim.lapsed_fence > 0, LAPSED_CLAIMS_LEVEL)),
            Kind::MarkTemplateHeap(_)         => (NoWait, Refuse, TEMPLATES),
            Kind::ReserveWorkspace(_)         => (NoWait, Refuse, AGENT_RESOURCES),
            // A backup holds a pin, and must be possible on a low disk.
            Kind::PinImport(_)                => (NoWait, Allow,  IMPORT_PINS),
            // Background work, which the cluster repeats if it is lost.
            Kind::AssignTask(assign)          => (NoWait, Refuse, assign_level(assign)),
            Kind::FireTask(fire)              => (NoWait, Refuse, used(fire.live_max > 0 || !fire.skip_code.is_empty(), OWNER_SHARES)),
            Kind::RewindSchedule(_)           => (NoWait, Allow,  SCHEDULE_REWINDS),
            Kind::PutImage(put) if put.for_trim => (NoWait, Allow, COMPLETE_TRIMS),
            Kind::PutImage(image)             => (NoWait, Refuse, used(!image.base_heap.is_empty(), TEMPLATES)),
            Kind::PackHistory(pack)           => (NoWait, Refuse, HISTORY_PACKS.max(used(!pack.absorbed_deltas.is_empty(), COMPRESSED_PACKS))),
            Kind::DetachRuns(_)               => (NoWait, Allow,  COMPLETE_TRIMS),
            Kind::TrimHistory(_)              => (NoWait, Allow,  HISTORY_PACKS),
            Kind::DiscardWorkspace(_)         => (NoWait, Allow,  AGENT_RESOURCES),
            Kind::AcknowledgeNotifications(_) => (NoWait, Allow,  AGENT_NOTIFICATIONS),
            Kind::DeleteBlob(_)               => (NoWait, Allow,  0),
            Kind::DiscardBlobs(_)             => (NoWait, Allow,  PURGES),
            Kind::FenceBlobs(_)               => (NoWait, Allow,  PURGES),
            Kind::ReleaseBlobHold(_)          => (NoWait, Allow,  PURGES),
            Kind::ExpireTasks(_)              => (NoWait, Allow,  0),
            Kind::ExpireIdempotencyKeys(_)    => (NoWait, Allow,  0),
            Kind::CollectGarbage(_)           => (NoWait, Allow,  0),
        };
        Self {
            archiving,
            low_disk,
            level,
        }
    }
}

/// The level of an optional feature, if the command uses it.
fn used(is_used: bool, level: u32) -> u32 {
    if is_used { level } else { 0 }
}

fn node_up_level(node: &proto::NodeUp) -> u32 {
    Architecture::of_baseline(&node.cpu_baseline).required_level()
}

fn create_session_level(create: &proto::CreateSession) -> u32 {
    let has_identity =
        !create.labels.is_empty() || create.idle_secs > 0 || !create.idempotency_key.is_empty();
    used(has_identity, SESSION_IDENTITY)
        .max(used(create.persist_tmp.is_some(), COMMAND_OPTIONS))
        .max(used(!create.allow_tools.is_empty(), TOOLS))
        .max(used(!create.allow_net.is_empty(), EGRESS_LEVEL))
}

fn commit_level(commit: &proto::CommitHeap) -> u32 {
    let has_compressed_blob = commit.blobs.iter().any(|blob| blob.is_compressed_pack);
    used(commit.trimmed_runs > 0, HISTORY_PACKS)
        .max(used(commit.contributors.is_some(), CONTRIBUTORS))
        .max(used(!commit.blobs.is_empty(), COMMIT_BLOBS))
        .max(used(has_compressed_blob, COMPRESSED_PACKS))
        .max(used(commit.is_dependent, PURGES))
        .max(used(!commit.migrated_session_id.is_empty(), PURGES))
        .max(used(!commit.packs.is_empty(), PACKS))
        .max(commit.step.as_deref().map_or(0, step_level))
        .max(commit.finish_task.as_ref().map_or(0, finish_level))
}

fn move_level(command: &proto::MoveSession) -> u32 {
    used(command.keeps_left, PREVIOUS_HEAPS_LEVEL)
        .max(used(!command.engine_id.is_empty(), ENGINE_MOVES))
}

fn create_task_level(create: &proto::CreateTask) -> u32 {
    let has_requirements =
        create.has_files || !create.requires.is_empty() || !create.prefers.is_empty();
    used(create.contributors.is_some(), CONTRIBUTORS)
        .max(used(has_requirements, APPROVALS))
        .max(used(
            create.deadline_ms > 0 || create.skips_overlap,
            PROGRAMS,
        ))
}

fn assign_level(assign: &proto::AssignTask) -> u32 {
    used(assign.tells_loss, ATTEMPT_HISTORY_LEVEL)
        .max(used(assign.forgets_heap, HEAP_RELEASE_LEVEL))
}

fn step_level(step: &proto::TaskStep) -> u32 {
    PROGRAMS
        .max(used(!step.approvals.is_empty(), APPROVALS))
        .max(used(!step.requires.is_empty(), APPROVALS))
        .max(used(!step.client_calls.is_empty(), CLIENT_TOOLS))
        .max(used(step.session_hold.is_some(), SESSION_HOLDS))
}

fn approval_level(decide: &proto::DecideApproval) -> u32 {
    APPROVALS.max(used(decide.excludes_contributors, CONTRIBUTORS))
}

fn finish_level(finish: &proto::FinishTask) -> u32 {
    used(finish.failure.is_some(), ATTEMPT_HISTORY_LEVEL)
}

fn cancel_level(cancel: &proto::CancelTask) -> u32 {
    used(cancel.grace_ms > 0 || !cancel.report.is_empty(), PROGRAMS)
}

fn advance_level(advance: &proto::AdvanceAgent) -> u32 {
    AGENTS
        .max(used(advance.notifies, AGENT_NOTIFICATIONS))
        .max(used(advance.shares_task_quota, AGENT_RESOURCES))
}
