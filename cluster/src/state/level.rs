//! Feature levels, which keep nodes of different versions from applying a command differently.

use crate::architecture::Architecture;
use crate::proto::command::Kind;
use crate::proto::{self};

/// The highest feature level that this binary can apply. Any change to how commands are applied, even a single new
/// field, needs a new level. A command carries its level and is proposed only once all members have reported support
/// for it. A node that receives a command above its own level stops instead of diverging.
pub const LEVEL: u32 = 10;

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
const SCHEDULE_CONTROL: u32 = 10;

/// First level at which a request can declare tools that its client runs.
pub const CLIENT_TOOLS: u32 = 10;

/// Returns the level at which a command records more than it does at its required level, or 0. The command carries
/// this level once all members support it.
pub(crate) fn preferred_level(kind: &Kind, principal: &str) -> u32 {
    match kind {
        Kind::HandOver(proto::HandOver {
            what: Some(proto::hand_over::What::TaskId(_)),
            ..
        }) => TRANSFERRED_TASKS,
        Kind::MoveSession(_) => SESSION_IDENTITY,
        _ if principal.is_empty() => 0,
        Kind::CommitHeap(_) | Kind::TellTask(_) | Kind::CreateAgent(_) | Kind::MessageAgent(_) => {
            CONTRIBUTORS
        }
        _ => 0,
    }
}

/// Returns the level that a command requires, or 0 for the base level. A command for an owner other than `admin` also
/// requires [`OWNERS`], which this function does not check.
pub(crate) fn level_of(kind: &Kind) -> u32 {
    match kind {
        Kind::ClaimClientCalls(_) | Kind::AnswerClientCall(_) => CLIENT_TOOLS,
        Kind::TaskStep(step) if !step.client_calls.is_empty() => CLIENT_TOOLS,
        Kind::CommitHeap(proto::CommitHeap {
            step: Some(step), ..
        }) if !step.client_calls.is_empty() => CLIENT_TOOLS,
        Kind::PackHistory(_) | Kind::TrimHistory(_) => HISTORY_PACKS,
        Kind::CommitHeap(command) if command.trimmed_runs > 0 => HISTORY_PACKS,
        Kind::PauseSchedule(_) | Kind::TriggerSchedule(_) => SCHEDULE_CONTROL,
        Kind::CreateTask(command) if command.contributors.is_some() => CONTRIBUTORS,
        Kind::AddContributors(_) => CONTRIBUTORS,
        Kind::CommitHeap(command) if command.contributors.is_some() => CONTRIBUTORS,
        Kind::CreateAgent(command) if command.contributors.is_some() => CONTRIBUTORS,
        Kind::DecideApproval(command) if command.excludes_contributors => CONTRIBUTORS,
        Kind::AcknowledgeNotifications(_) => AGENT_NOTIFICATIONS,
        Kind::AdvanceAgent(command) if command.notifies => AGENT_NOTIFICATIONS,
        Kind::PutTemplate(_) | Kind::DeleteTemplate(_) | Kind::MarkTemplateHeap(_) => TEMPLATES,
        Kind::PutImage(image) if !image.base_heap.is_empty() => TEMPLATES,
        Kind::DecideApproval(_) => APPROVALS,
        Kind::TaskStep(step) if has_approvals_or_requirements(step) => APPROVALS,
        Kind::CommitHeap(proto::CommitHeap {
            step: Some(step), ..
        }) if has_approvals_or_requirements(step) => APPROVALS,
        Kind::CreateTask(task)
            if task.has_files || !task.requires.is_empty() || !task.prefers.is_empty() =>
        {
            APPROVALS
        }
        Kind::CreateSession(command)
            if !command.labels.is_empty()
                || command.idle_secs > 0
                || !command.idempotency_key.is_empty() =>
        {
            SESSION_IDENTITY
        }
        Kind::CreateSession(command) if command.persist_tmp.is_some() => COMMAND_OPTIONS,
        Kind::CreateSession(command) if !command.allow_tools.is_empty() => TOOLS,
        Kind::TaskStep(_) | Kind::TellTask(_) => PROGRAMS,
        Kind::ReserveWorkspace(_) | Kind::DiscardWorkspace(_) => AGENT_RESOURCES,
        Kind::AdvanceAgent(command) if command.shares_task_quota => AGENT_RESOURCES,
        Kind::DeleteAgent(command) if command.deletes_tasks => AGENT_RESOURCES,
        Kind::CreateAgent(_)
        | Kind::MessageAgent(_)
        | Kind::AdvanceAgent(_)
        | Kind::CancelAgent(_)
        | Kind::DeleteAgent(_) => AGENTS,
        Kind::CommitHeap(command) if command.step.is_some() => PROGRAMS,
        Kind::CreateTask(command) if command.deadline_ms > 0 || command.skips_overlap => PROGRAMS,
        Kind::CancelTask(command) if command.grace_ms > 0 || !command.report.is_empty() => PROGRAMS,
        Kind::CommitHeap(command) if !command.packs.is_empty() => PACKS,
        Kind::PutServerLogin(_) => SERVER_LOGINS,
        Kind::PinImport(_) => IMPORT_PINS,
        Kind::RecordApply(_) | Kind::RefreshAgent(_) => PROJECT_GUARDS,
        Kind::PutPackage(_) => PACKS,
        Kind::ClaimSession(command) if command.lapsed_fence > 0 => LAPSED_CLAIMS_LEVEL,
        Kind::PutKey(_) | Kind::DeleteKey(_) | Kind::HandOver(_) => OWNERS,
        Kind::TaskCallsOut(_) => EGRESS_LEVEL,
        Kind::CreateSession(command) if !command.allow_net.is_empty() => EGRESS_LEVEL,
        Kind::MoveSession(proto::MoveSession { keeps_left, .. })
        | Kind::DeleteSession(proto::DeleteSession { keeps_left, .. })
        | Kind::RenameSession(proto::RenameSession { keeps_left, .. })
            if *keeps_left =>
        {
            PREVIOUS_HEAPS_LEVEL
        }
        Kind::MoveSession(command) if !command.engine_id.is_empty() => 2,
        Kind::AssignTask(command) if command.tells_loss => ATTEMPT_HISTORY_LEVEL,
        Kind::AssignTask(command) if command.forgets_heap => HEAP_RELEASE_LEVEL,
        Kind::FinishTask(command) if command.failure.is_some() => ATTEMPT_HISTORY_LEVEL,
        Kind::CommitHeap(command) if records_failed_attempt(command) => ATTEMPT_HISTORY_LEVEL,
        Kind::RegisterNode(node) if node.compute => COMPUTE_NODES,
        Kind::NodeUp(node) => Architecture::of_baseline(&node.cpu_baseline).required_level(),
        _ => 0,
    }
}

fn has_approvals_or_requirements(step: &proto::TaskStep) -> bool {
    !step.approvals.is_empty() || !step.requires.is_empty()
}

fn records_failed_attempt(command: &proto::CommitHeap) -> bool {
    let finish = command.finish_task.as_ref();
    finish.is_some_and(|finish| finish.failure.is_some())
}
