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
    /// A session can move to another engine.
    EngineMoves,
    /// A retried task releases the heap created by its previous attempt.
    HeapRelease,
    /// A task records why its attempts failed, and an attempt that never started is not counted.
    AttemptHistory,
    /// The heaps that sessions were moved away from are recorded.
    PreviousHeaps,
    /// Network access: sessions have host allowlists, and a task that has made an external call is not retried.
    Egress,
    /// Resource owners and API keys.
    Owners,
    /// Commits and packages reference packs (blobs of file contents).
    Packs,
    /// Durable programs: a task can take steps, wait without a node, and receive signals.
    Programs,
    /// A session claim can declare that a recent claim has lapsed.
    LapsedClaims,
    /// A call can wait for an approval, and a task can have files and require capabilities.
    Approvals,
    /// Sessions and tasks have tool allowlists.
    Tools,
    /// Runs can be shell commands.
    Commands,
    /// Agents.
    Agents,
    /// Nodes route sessions and tasks by architecture.
    Architectures,
    /// Templates.
    Templates,
    /// Nodes lock a project while they change it, and enforce its owners and the caps on budgets.
    ProjectGuards,
    /// Agents reserve their workspaces and mark their tool calls, and at which the tasks of those calls share their
    /// agent's quota and lifetime.
    AgentResources,
    /// Nodes hand runs over to less loaded nodes.
    Handovers,
    /// The session option `persist_tmp`, file requests for `/tmp`, and the options of `bash` runs.
    CommandOptions,
    /// Logins to other MCP servers.
    ServerLogins,
    /// Sessions have labels, idle timeouts and idempotent creation, a reset counts as a use, and a run can require a
    /// session's id.
    SessionIdentity,
    /// Compute nodes.
    ComputeNodes,
    /// An import pins its heaps and blobs.
    ImportPins,
    /// Members apply the run options in an agent's settings.
    AgentRunOptions,
    /// Members read the images, interrupts and retained messages in an agent's events.
    AgentInputs,
    /// Every node keeps a workspace's copies of ignored files out of diffs and applies.
    ProjectEnvironments,
    /// Heaps, tasks and agents record their contributors, who cannot decide approvals.
    Contributors,
    /// A task records that it was transferred to another owner.
    TransferredTasks,
    /// The events of the agents' webhook are replicated.
    AgentNotifications,
    /// Histories are packed and trimmed, and at which one command can collect a chain of heaps.
    HistoryPacks,
    /// A schedule can be paused and triggered.
    ScheduleControl,
    /// A request can declare tools that its client runs.
    ClientTools,
    /// A schedule is recomputed when the time goes back.
    ScheduleRewinds,
    /// A leader obeys the cluster-wide pause of tasks.
    TaskPause,
    /// A run with an idempotency key commits a marker before its first side effect.
    RunMarkers,
    /// A commit's entry also records the commit's blobs.
    CommitBlobs,
    /// Buffered signals count towards their owner's stored bytes.
    SignalCharges,
    /// A full table still admits an owner who has few of its rows, and schedules obey the task limits.
    OwnerShares,
    /// An owner can purge deleted data, and unreferenced blobs are counted per owner.
    Purges,
    /// An operator can erase an owner, a session or a task.
    Erasures,
    /// A run or a task can be Python.
    Python,
    /// An engine can be suspended.
    EngineSuspension,
    /// A node routes the answer to an MCP form to the node that showed it.
    McpForms,
    /// A session lists its unfinished durable programs, and they can hold it.
    SessionHolds,
    /// A trim frees file contents and the heaps of keys and finished tasks, also on a low disk.
    CompleteTrims,
    /// An erasure records that the bucket retains old versions.
    VersionedBuckets,
    /// A session records why it was not migrated.
    MigrationObstacles,
    /// Nodes read compressed packs and records, and a history pack can replace the blobs of deltas.
    CompressedPacks,
    /// The processes of a `bash` run can outlive it, and any node forwards connections to their ports.
    KeptProcesses,
    /// A durable program records the TCP connections that it has written to since its last step.
    ConnectionWrites,
    /// JavaScript and Python runs can return standard output and standard error separately.
    ConsoleStreams,
    /// A request can move a file, and its commit records that change.
    FileMoves,
    /// The nodes move an engine's sessions by its policy, and record the outcome with each session.
    MovePolicies,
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
            _ => LEVEL_MIN,
        }
    }
}

/// The level that a command carries, unless it has a [`preferred_feature`].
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
