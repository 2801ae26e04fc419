//! Feature levels, which keep nodes of different versions from applying a command differently.
//!
//! Only the features that the previous release lacks are gated. After a release, raise [`LEVEL_MIN`] to its level, and
//! delete its features with their gates and fallbacks. A comparison in `apply` stays, against a constant, because old
//! entries must replay to the same state.

use base::chat_names::is_person;
use base::names::Writer;

use super::CommandPolicy;
use crate::proto::command::Kind;
use crate::proto::{self};

/// The highest feature level that this binary can apply. Any change to how commands are applied, even a single new
/// field, needs a new level. A command carries its level and is proposed only once all members have reported support
/// for it. A node that receives a command above its own level stops instead of diverging.
pub const LEVEL: u32 = 14;

/// The level of the previous release, which is the oldest one that this binary can share a cluster with.
pub const LEVEL_MIN: u32 = 13;
/// The release that has [`LEVEL_MIN`].
pub(crate) const PREVIOUS_RELEASE: &str = "0.7.0";

/// From this level on, commands record contributors, resets and the transfers of tasks, and collect chains of heaps.
pub(super) const LEVEL_10: u32 = 10;
/// From this level on, commands charge signals and garbage to their owner, and a full table has a reserve.
pub(super) const LEVEL_11: u32 = 11;

/// A change to what nodes exchange or apply, which needs the support of all members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// A leader holds back the tasks that were unfinished in a restored state.
    RestoredTasks,
    /// Heaps have allowlists, a reset narrows a session's, and a run does not recreate a restricted session.
    HeapAllowlists,
    /// Resets, takeovers and agents are ordered against a program's first step.
    WaitingTaskGuards,
    /// An execution's event stream between nodes carries unfinished lines.
    PartialOutput,
    /// Each person in Open WebUI is an owner, whose usage and erasure are part of those of the key's owner.
    ChatOwners,
    /// Input on a TCP connection wakes the program that waits with it, on the same node.
    ConnectionWakes,
}

impl Feature {
    /// The first level that has the feature. A released feature never changes its level.
    pub const fn level(self) -> u32 {
        match self {
            Self::RestoredTasks
            | Self::HeapAllowlists
            | Self::WaitingTaskGuards
            | Self::PartialOutput
            | Self::ChatOwners
            | Self::ConnectionWakes => 14,
        }
    }
}

/// The level that a command carries, unless it has a preferred feature.
pub fn command_level(kind: &Kind, writer: Writer<'_>) -> u32 {
    let for_person = is_person(writer.owner).then_some(Feature::ChatOwners);
    let features = CommandPolicy::of(kind)
        .feature
        .into_iter()
        .chain(for_person);
    let required = features.map(Feature::level).max();
    required.unwrap_or_else(|| plain_level(kind, writer))
}

/// The level of a command without a new feature. `apply` takes some levels as options, which two groups must leave off.
fn plain_level(kind: &Kind, writer: Writer<'_>) -> u32 {
    match kind {
        // These release the blobs of any owner. From level 11, the blobs would become the garbage of the command's
        // owner, and escape their own owner's limit on garbage.
        Kind::CollectGarbage(_)
        | Kind::ExpireTasks(_)
        | Kind::ExpireIdempotencyKeys(_)
        | Kind::TaskStep(_)
        | Kind::FinishTask(_)
        | Kind::CancelTask(_)
            if writer.owner.is_empty() =>
        {
            LEVEL_11 - 1
        }
        // From level 10, each run of an anonymous session would read 16 ancestors in search of contributors.
        Kind::CommitHeap(commit)
            if writer.principal.is_empty()
                && commit.contributors.is_none()
                && commit.step.is_none()
                && commit.finish_task.is_none()
                && commit.blobs.is_empty() =>
        {
            LEVEL_10 - 1
        }
        _ => LEVEL_MIN,
    }
}

/// The feature with which a command records more. The command carries its level if all members support it.
pub(crate) fn preferred_feature(kind: &Kind) -> Option<Feature> {
    // A transfer, an erasure and an agent's deletion close a name only in a state of this level.
    let may_close_name = match kind {
        Kind::HandOver(transfer) => {
            matches!(transfer.what, Some(proto::hand_over::What::SessionId(_)))
        }
        Kind::CreateSession(create) => {
            !create.allow_net.is_empty() || !create.allow_tools.is_empty()
        }
        _ => false,
    };
    may_close_name.then_some(Feature::HeapAllowlists)
}
