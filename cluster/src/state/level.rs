//! Feature levels, which keep nodes of different versions from applying a command differently.

use crate::proto::command::Kind;
use crate::proto::{self};

/// The highest feature level that this binary can apply. Any change to how commands are applied, even a single new
/// field, needs a new level. A command carries its level and is proposed only once all members have reported support
/// for it. A node that receives a command above its own level stops instead of diverging.
pub const LEVEL: u32 = 12;

/// First level at which a session can move to another engine.
pub(super) const ENGINE_MOVES: u32 = 2;

/// First level at which nodes route sessions and tasks by architecture.
pub(crate) const ARCHITECTURES: u32 = 9;

/// First level at which a retried task releases the heap created by its previous attempt.
pub(crate) const HEAP_RELEASE_LEVEL: u32 = 3;
/// First level at which a task records why its attempts failed, and an attempt that never started is not counted.
pub const ATTEMPT_HISTORY_LEVEL: u32 = 4;

/// First level at which the heaps that sessions were moved away from are recorded.
pub const PREVIOUS_HEAPS_LEVEL: u32 = 4;

/// First level with network access: sessions have host allowlists, and a task that has made an external call is not
/// retried.
pub const EGRESS_LEVEL: u32 = 5;

/// First level with resource owners and API keys.
pub const OWNERS: u32 = 6;

/// First level at which commits and packages reference packs (blobs of file contents).
pub const PACKS: u32 = 7;

/// First level with durable programs: a task can take steps, wait without a node, and receive signals.
pub const PROGRAMS: u32 = 7;

/// First level at which a session claim can declare that a recent claim has lapsed.
pub const LAPSED_CLAIMS_LEVEL: u32 = 7;

/// First level at which a call can wait for an approval, and a task can have files and require capabilities.
pub const APPROVALS: u32 = 8;

/// First level at which sessions and tasks have tool allowlists.
pub const TOOLS: u32 = 8;

/// First level at which runs can be shell commands.
pub const COMMANDS: u32 = 8;
/// First level with agents.
pub const AGENTS: u32 = 8;

/// First level with templates.
pub const TEMPLATES: u32 = 9;

/// First level at which nodes lock a project while they change it, and enforce its owners and the caps on budgets.
pub const PROJECT_GUARDS: u32 = 10;

/// First level at which agents reserve their workspaces and mark their tool calls, and at which the tasks of those
/// calls share their agent's quota and lifetime.
pub const AGENT_RESOURCES: u32 = 10;

/// First level at which nodes hand runs over to less loaded nodes.
pub const HANDOVERS: u32 = 10;

/// First level with the session option `persist_tmp`, file requests for `/tmp`, and the options of `bash` runs.
pub const COMMAND_OPTIONS: u32 = 10;

/// First level with logins to other MCP servers.
pub const SERVER_LOGINS: u32 = 10;

/// First level at which sessions have labels, idle timeouts and idempotent creation, a reset counts as a use, and a run
/// can require a session's id.
pub const SESSION_IDENTITY: u32 = 10;

/// First level with compute nodes.
pub(crate) const COMPUTE_NODES: u32 = 10;

/// First level at which an import pins its heaps and blobs.
pub const IMPORT_PINS: u32 = 10;

/// The level at which members apply the run options in an agent's settings.
pub const AGENT_RUN_OPTIONS: u32 = 10;

/// The level at which members read the images, interrupts and retained messages in an agent's events.
pub const AGENT_INPUTS: u32 = 10;

/// The level from which every node keeps a workspace's copies of ignored files out of diffs and applies.
pub const PROJECT_ENVIRONMENTS: u32 = 10;

/// First level at which heaps, tasks and agents record their contributors, who cannot decide approvals.
pub const CONTRIBUTORS: u32 = 10;

/// First level at which a task records that it was transferred to another owner.
pub const TRANSFERRED_TASKS: u32 = 10;

/// First level at which the events of the agents' webhook are replicated.
pub const AGENT_NOTIFICATIONS: u32 = 10;

/// First level at which histories are packed and trimmed, and at which one command can collect a chain of heaps.
pub const HISTORY_PACKS: u32 = 10;

/// First level at which a schedule can be paused and triggered.
pub(crate) const SCHEDULE_CONTROL: u32 = 10;

/// First level at which a schedule is recomputed when the time goes back.
pub(super) const SCHEDULE_REWINDS: u32 = 11;

/// First level at which a leader obeys the cluster-wide pause of tasks.
pub(super) const TASK_PAUSE: u32 = 11;

/// First level at which a request can declare tools that its client runs.
pub const CLIENT_TOOLS: u32 = 10;

/// First level at which a run with an idempotency key commits a marker before its first side effect.
pub const RUN_MARKERS: u32 = 11;

/// First level at which a commit's entry also records the commit's blobs.
pub const COMMIT_BLOBS: u32 = 11;

/// First level at which buffered signals count towards their owner's stored bytes.
pub(super) const SIGNAL_CHARGES: u32 = 11;

/// First level at which a full table still admits an owner who has few of its rows, and schedules obey the task limits.
pub const OWNER_SHARES: u32 = 11;

/// First level at which an owner can purge deleted data, and unreferenced blobs are counted per owner.
pub const PURGES: u32 = 11;

/// First level at which an operator can erase an owner, a session or a task.
pub const ERASURES: u32 = 11;

/// First level at which a run or a task can be Python.
pub const PYTHON: u32 = 11;

/// First level at which a node routes the answer to an MCP form to the node that showed it.
pub const MCP_FORMS: u32 = 12;

/// First level at which a session lists its unfinished durable programs, and they can hold it.
pub const SESSION_HOLDS: u32 = 12;

/// First level at which a trim frees file contents and the heaps of keys and finished tasks, also on a low disk.
pub const COMPLETE_TRIMS: u32 = 12;

/// First level at which an erasure records that the bucket retains old versions.
pub const VERSIONED_BUCKETS: u32 = 12;

/// First level at which a session records why it was not migrated.
pub const MIGRATION_OBSTACLES: u32 = 12;

/// First level at which nodes read compressed packs and records, and a history pack can replace the blobs of deltas.
pub const COMPRESSED_PACKS: u32 = 12;

/// First level at which an engine can be suspended.
pub(super) const ENGINE_SUSPENSION: u32 = 11;

/// Returns the levels at which a command records more than it does at its required level, highest first. The command
/// carries the first one that all members support.
pub(crate) fn preferred_levels(kind: &Kind, principal: &str, owner: &str) -> &'static [u32] {
    match kind {
        Kind::HandOver(proto::HandOver {
            what: Some(proto::hand_over::What::TaskId(_)),
            ..
        }) => &[TRANSFERRED_TASKS],
        Kind::MoveSession(_) => &[SESSION_IDENTITY],
        Kind::PutBlob(_) if !owner.is_empty() => &[PURGES],
        _ if principal.is_empty() => &[],
        Kind::TellTask(_) => &[SIGNAL_CHARGES, CONTRIBUTORS],
        Kind::CommitHeap(_) => &[CONTRIBUTORS],
        Kind::CreateAgent(_) | Kind::MessageAgent(_) => &[OWNER_SHARES, CONTRIBUTORS],
        Kind::CreateTask(_)
        | Kind::TriggerSchedule(_)
        | Kind::AdvanceAgent(_)
        | Kind::ReserveWorkspace(_) => &[OWNER_SHARES],
        _ => &[],
    }
}
