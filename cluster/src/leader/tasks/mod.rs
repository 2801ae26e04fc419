//! Task scheduling. A task goes to the least loaded node with a free slot. The tasks of a session go, one at a time, to
//! the node that runs the session.
//!
//! `scheduler` decides whose task is next, and `candidates` which one. `timers` finds due schedules and programs, `sweep`
//! finds the tasks behind blocked ones, and this file chooses the node.

mod candidates;
mod scheduler;
mod sweep;
mod timers;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::names::Name;

pub(crate) use self::scheduler::Scheduler;
use self::timers::DueTask;
use super::{Liveness, schedules};
use crate::architecture::Architecture;
use crate::node::DiskLevel;
use crate::proto::command::Kind;
use crate::proto::{
    AssignTask, CancelTask, FinishTask, FireTask, NodeRecord, TaskFailure, TaskRecord, TaskState,
};
use crate::schedule::Schedule;
use crate::state::{
    CONNECTIONS_CALL, NextTask, NodeIncarnation, SlotsByOwner, StateReader, StoreError,
};

/// Maximum number of tasks of each kind (such as with or without a session) assigned before the state is read again.
const ASSIGN_BATCH_MAX: usize = 256;
/// How long a due program waits for a slot on the node that runs its MCP servers. It may delay other programs meanwhile.
const SERVER_NODE_WAIT_MS: u64 = 10_000;

/// The result of one scheduling pass.
#[derive(Debug, Default)]
pub(crate) struct Assignments {
    /// The commands to propose.
    pub commands: Vec<Kind>,
    /// When the next task becomes due, in milliseconds since the Unix epoch.
    pub next_ms: Option<u64>,
    /// Whether the owner whose task is being assigned has waited long enough for an extra slot.
    may_use_extra_slot: bool,
    /// The live nodes without a recent report, as after an election. Each soon reports, or is declared down.
    unreported: Vec<NodeIncarnation>,
}

/// A node that tasks can be assigned to.
#[derive(Clone, Debug)]
struct CandidateNode {
    life: NodeIncarnation,
    architecture: Option<Architecture>,
    slots: u32,
    /// The number of tasks assigned to the node.
    tasks: u32,
    /// The same tasks by owner.
    owners: SlotsByOwner,
    /// The number of its runs that are not tasks.
    others: u32,
    /// Whether the node's disk is full, so that it cannot run tasks that store state.
    is_full: bool,
    /// The names of the secrets configured on the node.
    secrets: Arc<[String]>,
    /// The optional features that the node offers.
    capabilities: Arc<[String]>,
}

/// How much of what a task needs is missing on a node. The fields are in order of importance, and less is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Shortfall {
    architecture: bool,
    required: usize,
    secrets: usize,
    preferred: usize,
}

/// A constraint on where a task may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Placement {
    /// On any node.
    Anywhere,
    /// On any node with enough disk space to store the task's state.
    Kept,
    /// Only on the node that runs the task's session or servers. The task waits while that node has no free slot.
    There(NodeIncarnation),
}

impl CandidateNode {
    fn has_free_slot(&self) -> bool {
        self.tasks < self.slots
    }

    /// Whether `owner` may exceed the node's slots: by one task, if it has none there, and up to twice the slots.
    fn has_extra_slot(&self, owner: &str) -> bool {
        self.tasks < self.slots.saturating_mul(2) && !self.owners.contains_key(owner)
    }

    /// The node's runs per slot, in thousandths.
    fn load(&self) -> u64 {
        u64::from(self.tasks + self.others) * 1000 / u64::from(self.slots.max(1))
    }

    /// Whether the node takes tasks that store state, now or once it has a free slot.
    fn is_able(&self) -> bool {
        self.slots > 0 && !self.is_full
    }

    fn shortfall(&self, task: &TaskRecord, architecture: Option<Architecture>) -> Shortfall {
        let missing = |needed: &[String], present: &[String]| {
            needed.iter().filter(|it| !present.contains(it)).count()
        };
        let secrets = task.program.as_ref().map_or(&[][..], |it| &it.secrets);
        Shortfall {
            architecture: architecture.is_some() && architecture != self.architecture,
            required: missing(&task.requires, &self.capabilities),
            secrets: missing(secrets, &self.secrets),
            preferred: missing(&task.prefers, &self.capabilities),
        }
    }

    fn accepts(&self, placement: Placement) -> bool {
        match placement {
            Placement::Anywhere => true,
            Placement::Kept => !self.is_full,
            Placement::There(incarnation) => self.life == incarnation,
        }
    }
}

impl Assignments {
    fn has_slot(&self, node: &CandidateNode, owner: &str) -> bool {
        node.has_free_slot() || (self.may_use_extra_slot && node.has_extra_slot(owner))
    }

    /// Assigns a queued task.
    async fn start(
        &mut self,
        state: &StateReader,
        next: NextTask,
        takers: &mut [CandidateNode],
    ) -> Result<(), StoreError> {
        let Some(task) = state.task(&next.id).await? else {
            return Ok(());
        };
        let architecture = state.task_architecture(&task).await?;
        let mut placement = match task.session.is_empty()
            && task.parent_heap.is_empty()
            && task.program.is_none()
        {
            true => Placement::Anywhere,
            false => Placement::Kept,
        };
        if let Some(name) = next.session
            && let Some(session) = state.session_by_name(&Name::from_stored(&name)).await?
        {
            let owner = (session.owner_node, session.owner_incarnation);
            // If the session's node accepts no tasks, has a full disk or cannot run this task, assign the task
            // elsewhere. The assignee then forwards the run to that node or takes the session over.
            let stays = state.known_node(session.owner_node).is_some_and(|node| {
                node.incarnation == session.owner_incarnation && node.alive && !node.draining
            }) && takers
                .iter()
                .find(|taker| taker.life == owner)
                .is_none_or(|taker| {
                    let lacks = taker.shortfall(&task, architecture);
                    taker.is_able() && !lacks.architecture && lacks.required == 0
                });
            if stays {
                placement = Placement::There(owner);
            }
        }
        self.assign(&task, architecture, placement, takers);
        Ok(())
    }

    /// Reassigns a task whose node was lost. That node also ran the task's session, so the task is not pinned.
    async fn reassign_lost(
        &mut self,
        state: &StateReader,
        task: &TaskRecord,
        takers: &mut [CandidateNode],
    ) -> Result<(), StoreError> {
        let architecture = state.task_architecture(task).await?;
        self.assign(task, architecture, Placement::Kept, takers);
        Ok(())
    }

    /// Fails a task whose node was lost, and which has no attempts left.
    fn fail_lost(&mut self, task: &TaskRecord) {
        self.commands.push(Kind::FinishTask(FinishTask {
            id: task.id.clone(),
            fence: task.fence,
            lost: true,
            failure: Some(TaskFailure {
                code: "execution_lost".to_owned(),
                message: match task.called_out {
                    true => "its node was lost after it had called outside: it is not tried again",
                    false => "its node was lost",
                }
                .to_owned(),
                unbegun: false,
            }),
            ..FinishTask::default()
        }));
    }

    /// Assigns a durable program that is due to resume.
    async fn wake(
        &mut self,
        state: &StateReader,
        waiting: &DueTask,
        now_ms: u64,
        takers: &mut [CandidateNode],
    ) -> Result<(), StoreError> {
        // With one node, the record does not affect placement, so skip reading it.
        let has_servers = takers.iter().any(|taker| names_server(&taker.capabilities));
        let record = match takers.len() + self.unreported.len() <= 1 && !has_servers {
            true => None,
            false => state.task(&waiting.id).await?,
        };
        let task = record.unwrap_or_else(|| TaskRecord {
            id: waiting.id.to_string(),
            owner: waiting.owner.to_string(),
            ..TaskRecord::default()
        });
        let architecture = state.task_architecture(&task).await?;
        let give_up_ms = waiting.run_at_ms.saturating_add(SERVER_NODE_WAIT_MS);
        let previous = (task.owner_node, task.owner_incarnation);
        let placement = match self.unreported.contains(&previous) && has_state_on_node(&task) {
            true => Placement::There(previous),
            false => resume_placement(&task, architecture, takers, now_ms < give_up_ms),
        };
        if placement != Placement::Kept && now_ms < give_up_ms {
            self.note_next_due(give_up_ms);
        }
        self.assign(&task, architecture, placement, takers);
        Ok(())
    }

    /// Fires a schedule that is due.
    async fn fire(&mut self, state: &StateReader, id: &str, now_ms: u64) -> Result<(), StoreError> {
        if let Some(task) = state.task(id).await?
            && task.run_at_ms <= now_ms
        {
            let mut command = fire(&task, now_ms);
            if let Kind::FireTask(occurrence) = &mut command
                && schedules::has_passed(state, &task, &occurrence.task_id).await?
            {
                occurrence.task_id.clear();
            }
            self.commands.push(command);
        }
        Ok(())
    }

    fn note_next_due(&mut self, time_ms: u64) {
        let sooner = self.next_ms.is_none_or(|next| time_ms < next);
        if sooner {
            self.next_ms = Some(time_ms);
        }
    }

    /// Assigns the task to the least loaded eligible node. The task is limited to the nodes with the smallest
    /// [`Shortfall`], and waits for a free slot on one of them.
    ///
    /// If no node has a required capability, the assignee returns the task unstarted, with the reason and a delay. Left
    /// unassigned, such tasks would stay at the head of the queue and block the others.
    fn assign(
        &mut self,
        task: &TaskRecord,
        architecture: Option<Architecture>,
        placement: Placement,
        takers: &mut [CandidateNode],
    ) {
        let able = takers.iter().filter(|it| it.is_able());
        let least = match placement {
            Placement::There(_) => None,
            _ => able.map(|it| it.shortfall(task, architecture)).min(),
        };
        // A program would continue without a secret that a node which has not reported yet may have.
        if !self.unreported.is_empty() && least.is_some_and(|least| least.secrets > 0) {
            return;
        }
        let fits = |taker: &&mut CandidateNode| {
            self.has_slot(taker, &task.owner)
                && taker.accepts(placement)
                && least.is_none_or(|least| taker.shortfall(task, architecture) <= least)
        };
        let free = takers.iter_mut().filter(fits);
        let Some(taker) =
            free.min_by_key(|taker| (!taker.has_free_slot(), taker.load(), taker.life))
        else {
            return;
        };
        taker.tasks += 1;
        *taker.owners.entry(task.owner.as_str().into()).or_default() += 1;
        let (node, incarnation) = taker.life;
        self.commands.push(Kind::AssignTask(AssignTask {
            id: task.id.clone(),
            node,
            incarnation,
            forgets_heap: !task.heap_id.is_empty(),
            tells_loss: task.state() == TaskState::Running,
        }));
    }
}

fn names_server(capabilities: &[String]) -> bool {
    capabilities.iter().any(|name| name.starts_with("mcp:"))
}

/// Whether the MCP servers of a program's previous node may hold its state or that of its session, or a connection
/// there has input for it or may owe it an answer.
fn has_state_on_node(task: &TaskRecord) -> bool {
    let uses_servers =
        names_server(&task.requires) || (!task.session.is_empty() && names_server(&task.prefers));
    let needs_connections = task.program.as_ref().is_some_and(|program| {
        let mut under_way = program.under_way.iter();
        program.woken_fence == task.fence || under_way.any(|call| call.call == CONNECTIONS_CALL)
    });
    uses_servers || needs_connections
}

/// A program returns to its previous node if it has state there.
fn resume_placement(
    task: &TaskRecord,
    architecture: Option<Architecture>,
    takers: &[CandidateNode],
    may_wait: bool,
) -> Placement {
    let has_state = has_state_on_node(task);
    let previous = (task.owner_node, task.owner_incarnation);
    let able = takers.iter().filter(|taker| has_state && taker.is_able());
    match able.min_by_key(|taker| (taker.shortfall(task, architecture), taker.life != previous)) {
        Some(best) if best.life == previous && (may_wait || best.has_free_slot()) => {
            Placement::There(previous)
        }
        _ => Placement::Kept,
    }
}

fn candidate_nodes(
    nodes: &[NodeRecord],
    running: &HashMap<NodeIncarnation, SlotsByOwner>,
    liveness: &Liveness,
    now: Instant,
) -> Vec<CandidateNode> {
    let taker = |node: &NodeRecord| {
        let load = liveness.load(node.id, node.incarnation, now)?;
        let life = (node.id, node.incarnation);
        let owners = running.get(&life).cloned().unwrap_or_default();
        let tasks = u32::try_from(owners.values().sum::<usize>()).unwrap_or(u32::MAX);
        Some(CandidateNode {
            life,
            architecture: node.architecture(),
            slots: load.task_slots,
            tasks,
            owners,
            others: load.runs.saturating_sub(tasks),
            is_full: load.disk == DiskLevel::Full,
            secrets: load.secrets,
            capabilities: load.capabilities,
        })
    };
    let live = nodes.iter().filter(|node| node.alive && !node.draining);
    live.filter_map(taker).collect()
}

fn unreported_nodes(nodes: &[NodeRecord], reported: &[CandidateNode]) -> Vec<NodeIncarnation> {
    let live = nodes.iter().filter(|node| node.alive && !node.draining);
    live.map(|node| (node.id, node.incarnation))
        .filter(|life| !reported.iter().any(|taker| taker.life == *life))
        .collect()
}

/// Builds the command that fires a cron task. If several scheduled times have passed, only the last one creates a task,
/// and only if it is no more than `late_ms_max` late (0 means no limit).
fn fire(task: &TaskRecord, now_ms: u64) -> Kind {
    let schedule = Schedule::parse(&task.cron, &task.time_zone);
    let next_ms = |after| schedule.as_ref().ok()?.next_ms(after);
    let Some(next) = next_ms(now_ms) else {
        // The schedule was validated at creation, so this happens only if another version has different rules.
        return Kind::CancelTask(CancelTask {
            id: task.id.clone(),
            ..CancelTask::default()
        });
    };
    let last = schedule.as_ref().ok().and_then(|it| it.last_ms(now_ms));
    let last = last.unwrap_or(task.run_at_ms).max(task.run_at_ms);
    let late = Duration::from_millis(now_ms.saturating_sub(last));
    let passes = task.late_ms_max > 0 && late > Duration::from_millis(task.late_ms_max);
    Kind::FireTask(FireTask {
        id: task.id.clone(),
        due_ms: task.run_at_ms,
        next_ms: next,
        task_id: match passes {
            true => String::new(),
            false => format!("{}.{last}", task.id),
        },
        ..FireTask::default()
    })
}

#[cfg(test)]
mod scheduler_test;
#[cfg(test)]
mod tests;
