//! The table of replicated commands: whether each waits for the bucket and works on a low disk, and its feature level.

use base::chat_names::is_person;

use super::level::Feature::{self, *};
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
    /// requires [`Feature::Owners`].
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
            Kind::RegisterNode(node)          => (NoWait, Allow,  used(node.compute, ComputeNodes)),
            Kind::NodeUp(node)                => (NoWait, Allow,  node_up_level(node)),
            Kind::NodeDown(_)                 => (NoWait, Allow,  0),
            Kind::SetNodeDraining(_)          => (NoWait, Allow,  0),
            Kind::RemoveNode(_)               => (NoWait, Allow,  0),
            // Administration. These rows are small and bounded, and an operator needs them during an incident.
            Kind::SetSetting(setting)         => (Wait,   Allow,  setting_level(setting)),
            Kind::PutKey(_)                   => (Wait,   Allow,  Owners.level()),
            Kind::DeleteKey(_)                => (Wait,   Allow,  Owners.level()),
            Kind::PutServerLogin(_)           => (Wait,   Allow,  ServerLogins.level()),
            Kind::SetEngineState(set)         => (Wait,   Allow,  used(set.suspended.is_some(), EngineSuspension)),
            Kind::PutEngine(_)                => (Wait,   Refuse, 0),
            Kind::RecordMigrationObstacle(_)  => (NoWait, Refuse, MigrationObstacles.level()),
            Kind::SetMovePolicy(_)            => (Wait,   Allow,  MovePolicies.level()),
            Kind::DeferMove(_)                => (NoWait, Refuse, MovePolicies.level()),
            Kind::ClearMoveNotice(_)          => (NoWait, Refuse, MovePolicies.level()),
            Kind::HandOver(transfer)          => (Wait,   Refuse, Owners.level().max(used(is_person(&transfer.owner), ChatOwners))),
            // Erasure. A restored cluster repeats the steps that the archive lacks.
            Kind::BeginErasure(_)             => (Wait,   Allow,  Erasures.level()),
            Kind::EraseRows(_)                => (NoWait, Allow,  Erasures.level()),
            Kind::AdvanceErasure(_)           => (NoWait, Allow,  Erasures.level()),
            Kind::ConfirmErasure(confirm)     => (NoWait, Allow,  Erasures.level().max(used(confirm.bucket_is_versioned, VersionedBuckets))),
            // Tags and templates.
            Kind::PutTag(_)                   => (Wait,   Refuse, 0),
            Kind::DeleteTag(_)                => (Wait,   Allow,  0),
            Kind::PutTemplate(_)              => (Wait,   Refuse, Templates.level()),
            Kind::DeleteTemplate(_)           => (Wait,   Allow,  Templates.level()),
            // Sessions.
            Kind::CreateSession(create)       => (Wait,   Refuse, create_session_level(create)),
            Kind::CommitHeap(commit)          => (Wait,   Refuse, commit_level(commit)),
            Kind::MoveSession(command)        => (Wait,   Refuse, move_level(command)),
            Kind::RenameSession(rename)       => (Wait,   Refuse, used(rename.keeps_left, PreviousHeaps).max(used(rename.closes_name, HeapAllowlists))),
            Kind::DeleteSession(delete)       => (Wait,   Allow,  used(delete.keeps_left, PreviousHeaps).max(used(delete.closes_name, HeapAllowlists))),
            Kind::RestrictHeap(_)             => (Wait,   Refuse, HeapAllowlists.level()),
            Kind::PurgeHeaps(_)               => (Wait,   Allow,  Purges.level()),
            Kind::AddContributors(_)          => (Wait,   Refuse, Contributors.level()),
            // A stateless run needs its marker, and keeps working on a low disk.
            Kind::MarkRun(_)                  => (Wait,   Allow,  RunMarkers.level()),
            // Tasks.
            Kind::CreateTask(create)          => (Wait,   Refuse, create_task_level(create)),
            Kind::TaskCallsOut(command)       => (Wait,   Refuse, Egress.level().max(used(!command.connection.is_empty(), ConnectionWrites))),
            Kind::TaskStep(step)              => (Wait,   Refuse, step_level(step)),
            Kind::TellTask(_)                 => (Wait,   Refuse, Programs.level()),
            Kind::WakeTask(_)                 => (NoWait, Refuse, ConnectionWakes.level()),
            Kind::DecideApproval(decide)      => (Wait,   Refuse, approval_level(decide)),
            Kind::ClaimClientCalls(_)         => (Wait,   Refuse, ClientTools.level()),
            Kind::AnswerClientCall(_)         => (Wait,   Refuse, ClientTools.level()),
            Kind::TriggerSchedule(_)          => (Wait,   Refuse, ScheduleControl.level()),
            Kind::PauseSchedule(_)            => (Wait,   Allow,  ScheduleControl.level()),
            Kind::FinishTask(finish)          => (Wait,   Allow,  finish_level(finish)),
            Kind::CancelTask(cancel)          => (Wait,   Allow,  cancel_level(cancel)),
            Kind::DeleteTask(delete)          => (Wait,   Allow,  used(delete.if_changed_ms.is_some(), OwnerShares)),
            // Agents.
            Kind::CreateAgent(create)         => (Wait,   Refuse, Agents.level().max(used(create.contributors.is_some(), Contributors))),
            Kind::MessageAgent(_)             => (Wait,   Refuse, Agents.level()),
            Kind::AdvanceAgent(advance)       => (Wait,   Refuse, advance_level(advance)),
            Kind::RecordApply(_)              => (Wait,   Refuse, ProjectGuards.level()),
            Kind::RefreshAgent(_)             => (Wait,   Refuse, ProjectGuards.level()),
            Kind::CancelAgent(_)              => (Wait,   Allow,  Agents.level()),
            Kind::DeleteAgent(delete)         => (Wait,   Allow,  Agents.level().max(used(delete.deletes_tasks, AgentResources))),
            // Preparations. The archive is a prefix of the log, so the later command that waits covers them.
            Kind::PutBlob(put) if put.for_trim => (NoWait, Allow, CompleteTrims.level()),
            Kind::PutBlob(put)                => (NoWait, Refuse, used(put.is_compressed_pack, CompressedPacks)),
            Kind::PutPackage(_)               => (NoWait, Refuse, Packs.level()),
            Kind::ClaimSession(claim)         => (NoWait, Refuse, used(claim.lapsed_fence > 0, LapsedClaims)),
            Kind::MarkTemplateHeap(_)         => (NoWait, Refuse, Templates.level()),
            Kind::ReserveWorkspace(_)         => (NoWait, Refuse, AgentResources.level()),
            // A backup holds a pin, and must be possible on a low disk.
            Kind::PinImport(_)                => (NoWait, Allow,  ImportPins.level()),
            // Background work, which the cluster repeats if it is lost.
            Kind::AssignTask(assign)          => (NoWait, Refuse, assign_level(assign)),
            Kind::FireTask(fire)              => (NoWait, Refuse, used(fire.live_max > 0 || !fire.skip_code.is_empty(), OwnerShares)),
            Kind::RewindSchedule(_)           => (NoWait, Allow,  ScheduleRewinds.level()),
            Kind::PutImage(put) if put.for_trim => (NoWait, Allow, CompleteTrims.level()),
            Kind::PutImage(image)             => (NoWait, Refuse, used(!image.base_heap.is_empty(), Templates)),
            Kind::PackHistory(pack)           => (NoWait, Refuse, HistoryPacks.level().max(used(!pack.absorbed_deltas.is_empty(), CompressedPacks))),
            Kind::DetachRuns(_)               => (NoWait, Allow,  CompleteTrims.level()),
            Kind::TrimHistory(_)              => (NoWait, Allow,  HistoryPacks.level()),
            Kind::DiscardWorkspace(_)         => (NoWait, Allow,  AgentResources.level()),
            Kind::AcknowledgeNotifications(_) => (NoWait, Allow,  AgentNotifications.level()),
            Kind::DeleteBlob(_)               => (NoWait, Allow,  0),
            Kind::DiscardBlobs(_)             => (NoWait, Allow,  Purges.level()),
            Kind::FenceBlobs(_)               => (NoWait, Allow,  Purges.level()),
            Kind::ReleaseBlobHold(_)          => (NoWait, Allow,  Purges.level()),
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
fn used(is_used: bool, feature: Feature) -> u32 {
    if is_used { feature.level() } else { 0 }
}

fn setting_level(setting: &proto::SetSetting) -> u32 {
    let holds_tasks = setting.name == task_pause::HOLD_SETTING && !setting.value.is_empty();
    used(setting.name == task_pause::SETTING, TaskPause).max(used(holds_tasks, RestoredTasks))
}

fn node_up_level(node: &proto::NodeUp) -> u32 {
    Architecture::of_baseline(&node.cpu_baseline).required_level()
}

fn create_session_level(create: &proto::CreateSession) -> u32 {
    let has_identity =
        !create.labels.is_empty() || create.idle_secs > 0 || !create.idempotency_key.is_empty();
    used(has_identity, SessionIdentity)
        .max(used(create.persist_tmp.is_some(), CommandOptions))
        .max(used(!create.allow_tools.is_empty(), Tools))
        .max(used(!create.allow_net.is_empty(), Egress))
}

fn commit_level(commit: &proto::CommitHeap) -> u32 {
    let has_compressed_blob = commit.blobs.iter().any(|blob| blob.is_compressed_pack);
    used(commit.trimmed_runs > 0, HistoryPacks)
        .max(used(commit.contributors.is_some(), Contributors))
        .max(used(!commit.blobs.is_empty(), CommitBlobs))
        .max(used(has_compressed_blob, CompressedPacks))
        .max(used(commit.restrictions.is_some(), HeapAllowlists))
        .max(used(commit.is_dependent, Purges))
        .max(used(!commit.migrated_session_id.is_empty(), Purges))
        .max(used(!commit.packs.is_empty(), Packs))
        .max(commit.step.as_deref().map_or(0, step_level))
        .max(commit.finish_task.as_ref().map_or(0, finish_level))
}

fn move_level(command: &proto::MoveSession) -> u32 {
    used(command.keeps_left, PreviousHeaps)
        .max(used(!command.engine_id.is_empty(), EngineMoves))
        .max(used(!command.notice.is_empty(), MovePolicies))
        .max(used(command.restrictions.is_some(), HeapAllowlists))
        .max(used(command.spares_waiting_tasks, WaitingTaskGuards))
}

fn create_task_level(create: &proto::CreateTask) -> u32 {
    let has_requirements =
        create.has_files || !create.requires.is_empty() || !create.prefers.is_empty();
    used(create.contributors.is_some(), Contributors)
        .max(used(has_requirements, Approvals))
        .max(used(
            create.deadline_ms > 0 || create.skips_overlap,
            Programs,
        ))
}

fn assign_level(assign: &proto::AssignTask) -> u32 {
    used(assign.tells_loss, AttemptHistory).max(used(assign.forgets_heap, HeapRelease))
}

fn step_level(step: &proto::TaskStep) -> u32 {
    Programs
        .level()
        .max(used(!step.approvals.is_empty(), Approvals))
        .max(used(!step.requires.is_empty(), Approvals))
        .max(used(!step.client_calls.is_empty(), ClientTools))
        .max(used(step.session_hold.is_some(), SessionHolds))
        .max(used(step.session_fence() > 0, WaitingTaskGuards))
}

fn approval_level(decide: &proto::DecideApproval) -> u32 {
    Approvals
        .level()
        .max(used(decide.excludes_contributors, Contributors))
}

fn finish_level(finish: &proto::FinishTask) -> u32 {
    used(finish.failure.is_some(), AttemptHistory)
}

fn cancel_level(cancel: &proto::CancelTask) -> u32 {
    used(cancel.grace_ms > 0 || !cancel.report.is_empty(), Programs)
}

fn advance_level(advance: &proto::AdvanceAgent) -> u32 {
    Agents
        .level()
        .max(used(advance.notifies, AgentNotifications))
        .max(used(advance.shares_task_quota, AgentResources))
}
