//! The table of replicated commands: whether each waits for the bucket and works on a low disk, and which new
//! feature it needs.

use base::chat_names::is_person;

use super::level::Feature::{self, *};
use super::task_pause;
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
    /// The newest feature that the command or one of its fields uses, if the previous release lacks it.
    pub feature: Option<Feature>,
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
        let (archiving, low_disk, feature) = match kind {
            // Members. A restore ends all old nodes, and the cluster must manage them while the bucket is down.
            Kind::RegisterNode(_)               => (NoWait, Allow,  None),
            Kind::NodeUp(_)                     => (NoWait, Allow,  None),
            Kind::NodeDown(_)                   => (NoWait, Allow,  None),
            Kind::SetNodeDraining(_)            => (NoWait, Allow,  None),
            Kind::RemoveNode(_)                 => (NoWait, Allow,  None),
            // Administration. These rows are small and bounded, and an operator needs them during an incident.
            Kind::SetSetting(setting)           => (Wait,   Allow,  used(holds_tasks(setting), RestoredTasks)),
            Kind::PutKey(_)                     => (Wait,   Allow,  None),
            Kind::DeleteKey(_)                  => (Wait,   Allow,  None),
            Kind::PutServerLogin(_)             => (Wait,   Allow,  None),
            Kind::SetEngineState(_)             => (Wait,   Allow,  None),
            Kind::PutEngine(_)                  => (Wait,   Refuse, None),
            Kind::RecordMigrationObstacle(_)    => (NoWait, Refuse, None),
            Kind::SetMovePolicy(_)              => (Wait,   Allow,  None),
            Kind::DeferMove(_)                  => (NoWait, Refuse, None),
            Kind::ClearMoveNotice(_)            => (NoWait, Refuse, None),
            Kind::HandOver(transfer)            => (Wait,   Refuse, used(is_person(&transfer.owner), ChatOwners)),
            // Erasure. A restored cluster repeats the steps that the archive lacks.
            Kind::BeginErasure(_)               => (Wait,   Allow,  None),
            Kind::EraseRows(_)                  => (NoWait, Allow,  None),
            Kind::AdvanceErasure(_)             => (NoWait, Allow,  None),
            Kind::ConfirmErasure(_)             => (NoWait, Allow,  None),
            // Tags and templates.
            Kind::PutTag(_)                     => (Wait,   Refuse, None),
            Kind::DeleteTag(_)                  => (Wait,   Allow,  None),
            Kind::PutTemplate(_)                => (Wait,   Refuse, None),
            Kind::DeleteTemplate(_)             => (Wait,   Allow,  None),
            // Sessions.
            Kind::CreateSession(_)              => (Wait,   Refuse, None),
            Kind::CommitHeap(commit)            => (Wait,   Refuse, commit_feature(commit)),
            Kind::MoveSession(command)          => (Wait,   Refuse, move_feature(command)),
            Kind::RenameSession(rename)         => (Wait,   Refuse, used(rename.closes_name, HeapAllowlists)),
            Kind::DeleteSession(delete)         => (Wait,   Allow,  used(delete.closes_name, HeapAllowlists)),
            Kind::RestrictHeap(_)               => (Wait,   Refuse, Some(HeapAllowlists)),
            Kind::PurgeHeaps(_)                 => (Wait,   Allow,  None),
            Kind::AddContributors(_)            => (Wait,   Refuse, None),
            // A stateless run needs its marker, and keeps working on a low disk.
            Kind::MarkRun(_)                    => (Wait,   Allow,  None),
            // Tasks.
            Kind::CreateTask(_)                 => (Wait,   Refuse, None),
            Kind::TaskCallsOut(_)               => (Wait,   Refuse, None),
            Kind::TaskStep(step)                => (Wait,   Refuse, step_feature(step)),
            Kind::TellTask(_)                   => (Wait,   Refuse, None),
            Kind::WakeTask(_)                   => (NoWait, Refuse, Some(ConnectionWakes)),
            Kind::DecideApproval(_)             => (Wait,   Refuse, None),
            Kind::ClaimClientCalls(_)           => (Wait,   Refuse, None),
            Kind::AnswerClientCall(_)           => (Wait,   Refuse, None),
            Kind::TriggerSchedule(_)            => (Wait,   Refuse, None),
            Kind::PauseSchedule(_)              => (Wait,   Allow,  None),
            Kind::FinishTask(_)                 => (Wait,   Allow,  None),
            Kind::CancelTask(_)                 => (Wait,   Allow,  None),
            Kind::DeleteTask(_)                 => (Wait,   Allow,  None),
            // Agents.
            Kind::CreateAgent(_)                => (Wait,   Refuse, None),
            Kind::MessageAgent(_)               => (Wait,   Refuse, None),
            Kind::AdvanceAgent(_)               => (Wait,   Refuse, None),
            Kind::RecordApply(_)                => (Wait,   Refuse, None),
            Kind::RefreshAgent(_)               => (Wait,   Refuse, None),
            Kind::CancelAgent(_)                => (Wait,   Allow,  None),
            Kind::DeleteAgent(_)                => (Wait,   Allow,  None),
            // Preparations. The archive is a prefix of the log, so the later command that waits covers them.
            Kind::PutBlob(put) if put.for_trim  => (NoWait, Allow,  None),
            Kind::PutBlob(_)                    => (NoWait, Refuse, None),
            Kind::PutPackage(_)                 => (NoWait, Refuse, None),
            Kind::ClaimSession(_)               => (NoWait, Refuse, None),
            Kind::MarkTemplateHeap(_)           => (NoWait, Refuse, None),
            Kind::ReserveWorkspace(_)           => (NoWait, Refuse, None),
            // A backup holds a pin, and must be possible on a low disk.
            Kind::PinImport(_)                  => (NoWait, Allow,  None),
            // Background work, which the cluster repeats if it is lost.
            Kind::AssignTask(_)                 => (NoWait, Refuse, None),
            Kind::FireTask(_)                   => (NoWait, Refuse, None),
            Kind::RewindSchedule(_)             => (NoWait, Allow,  None),
            Kind::PutImage(put) if put.for_trim => (NoWait, Allow,  None),
            Kind::PutImage(_)                   => (NoWait, Refuse, None),
            Kind::PackHistory(_)                => (NoWait, Refuse, None),
            Kind::DetachRuns(_)                 => (NoWait, Allow,  None),
            Kind::TrimHistory(_)                => (NoWait, Allow,  None),
            Kind::DiscardWorkspace(_)           => (NoWait, Allow,  None),
            Kind::AcknowledgeNotifications(_)   => (NoWait, Allow,  None),
            Kind::DeleteBlob(_)                 => (NoWait, Allow,  None),
            Kind::DiscardBlobs(_)               => (NoWait, Allow,  None),
            Kind::FenceBlobs(_)                 => (NoWait, Allow,  None),
            Kind::ReleaseBlobHold(_)            => (NoWait, Allow,  None),
            Kind::ExpireTasks(_)                => (NoWait, Allow,  None),
            Kind::ExpireIdempotencyKeys(_)      => (NoWait, Allow,  None),
            Kind::CollectGarbage(_)             => (NoWait, Allow,  None),
        };
        Self {
            archiving,
            low_disk,
            feature,
        }
    }
}

fn used(is_used: bool, feature: Feature) -> Option<Feature> {
    is_used.then_some(feature)
}

fn holds_tasks(setting: &proto::SetSetting) -> bool {
    setting.name == task_pause::HOLD_SETTING && !setting.value.is_empty()
}

fn commit_feature(commit: &proto::CommitHeap) -> Option<Feature> {
    let of_step = commit.step.as_deref().and_then(step_feature);
    used(commit.restrictions.is_some(), HeapAllowlists).or(of_step)
}

fn move_feature(command: &proto::MoveSession) -> Option<Feature> {
    used(command.restrictions.is_some(), HeapAllowlists)
        .or(used(command.spares_waiting_tasks, WaitingTaskGuards))
}

fn step_feature(step: &proto::TaskStep) -> Option<Feature> {
    used(step.session_fence() > 0, WaitingTaskGuards)
}
