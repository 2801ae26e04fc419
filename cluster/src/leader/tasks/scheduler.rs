//! Decides whose task is assigned next.
//!
//! A free slot goes to the owner who occupies the fewest, and among equals to the one who has waited longest. Running
//! tasks are never preempted, so an owner who gets no slot for a second may use an extra one.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::candidates::{Candidate, Candidates, LaneRotation};
use super::sweep::Sweep;
use super::timers::{DueTask, Timers};
use super::{ASSIGN_BATCH_MAX, Assignments, CandidateNode, candidate_nodes, unreported_nodes};
use crate::leader::Liveness;
use crate::proto::{Quota, TaskState};
use crate::state::{
    Lane, NextTasks, QueuePosition, RestoreHold, SlotsByOwner, StateReader, StoreError, batch_share,
};

/// How long an owner waits for a free slot before it may use an extra one.
const EXTRA_SLOT_DELAY: Duration = Duration::from_secs(1);
/// The pause between two passes while a sweep has more to read.
const SWEEP_PAUSE_MS: u64 = 10;

/// What the leader remembers between scheduling passes.
#[derive(Default)]
pub(crate) struct Scheduler {
    schedules: Timers,
    /// The first due schedule of the previous pass.
    first_schedule: Option<DueTask>,
    programs: Timers,
    /// The last lost task that the previous pass read.
    last_lost: Option<Arc<str>>,
    /// The owners with due tasks.
    owners: HashMap<Arc<str>, WaitingOwner>,
    /// Held tasks stay in their queues, and the sweeps reach the tasks behind them.
    hold: Option<RestoreHold>,
}

struct WaitingOwner {
    /// When the owner last got a free slot, or began to wait.
    since: Instant,
    rotation: LaneRotation,
    sweep: Sweep<QueuePosition>,
}

type CandidatesByOwner = HashMap<Arc<str>, Candidates>;

/// The queues in which a pass has found no node for a task.
#[derive(Default)]
struct BlockedQueues {
    programs: bool,
    owners: HashSet<Arc<str>>,
}

impl Scheduler {
    /// Computes the task commands that are due at `now_ms`.
    pub async fn pass(
        &mut self,
        state: &StateReader,
        liveness: &Liveness,
        quota_of: &(dyn Fn(&str) -> Option<Quota> + Sync),
        now_ms: u64,
    ) -> Result<Assignments, StoreError> {
        let mut due = Assignments::default();
        self.hold = state.restore_hold().await?;
        self.fire_schedules(state, now_ms, &mut due).await?;
        let running = state.running_tasks();
        let records = state.known_nodes();
        let mut nodes = candidate_nodes(&records, &running, liveness, Instant::now());
        due.unreported = unreported_nodes(&records, &nodes);
        let mut occupied = SlotsByOwner::new();
        let mut lost = Vec::new();
        for ((node, incarnation), slots) in running {
            if state
                .known_node(node)
                .is_some_and(|node| node.alive && node.incarnation == incarnation)
            {
                for (owner, count) in slots {
                    *occupied.entry(owner).or_default() += count;
                }
            } else {
                let assigned = state.assigned_tasks(node, incarnation);
                lost.extend(assigned.into_iter().map(|(id, _)| id));
            }
        }
        let mut candidates = CandidatesByOwner::new();
        let mut add = |owner, candidate| candidates.entry(owner).or_default().push(candidate);
        for id in self.next_lost(lost) {
            match state.task(&id).await? {
                Some(task) if self.hold.is_some_and(|hold| hold.covers(&task)) => {}
                Some(task) if task.attempts < task.attempts_max => {
                    add(task.owner.as_str().into(), Candidate::Lost(Box::new(task)));
                }
                Some(task) => due.fail_lost(&task),
                None => {}
            }
        }
        for task in self.due_programs(state, now_ms, &nodes).await? {
            add(Arc::clone(&task.owner), Candidate::Suspended(task));
        }
        let queued = self.queued_tasks(state, now_ms, &nodes);
        for task in queued.tasks {
            add(Arc::clone(&task.owner), Candidate::Queued(task));
        }
        due.next_ms = [
            self.schedules.next_ms,
            self.programs.next_ms,
            queued.next_ms,
        ]
        .into_iter()
        .flatten()
        .min();

        let mut blocked = BlockedQueues::default();
        let mut order = self.rank(&candidates, &occupied);
        while let Some(Reverse((mut slots, since, owner))) = order.pop() {
            due.may_use_extra_slot = since.elapsed() >= EXTRA_SLOT_DELAY;
            if !nodes.iter().any(|node| due.has_slot(node, &owner)) {
                continue;
            }
            let slots_max = match quota_of(&owner).and_then(|quota| quota.stored_bytes) {
                // A task's report is never refused, so a backlog could otherwise store without limit.
                Some(bytes_max) if state.owner(&owner).await?.stored_bytes > bytes_max => 0,
                _ => liveness.sharing.slots_max(&owner),
            };
            let tasks = candidates.entry(Arc::clone(&owner)).or_default();
            let Some(candidate) = tasks.pop(&self.owners[&owner].rotation, slots, slots_max) else {
                continue;
            };
            let lane = candidate.lane();
            let commands_before = due.commands.len();
            let free_before = free_slots(&nodes);
            self.assign(state, now_ms, candidate, &mut due, &mut nodes)
                .await?;
            let is_assigned = due.commands.len() > commands_before;
            slots += usize::from(is_assigned);
            let waiting = self.owners.get_mut(&owner).expect("the owner is ranked");
            match lane {
                None => {}
                Some(lane) if is_assigned => waiting.rotation.record_assignment(lane),
                Some(Lane::Resumed) => blocked.programs = true,
                Some(_) => {
                    blocked.owners.insert(Arc::clone(&owner));
                }
            }
            if free_slots(&nodes) < free_before {
                waiting.since = Instant::now();
            }
            order.push(Reverse((slots, waiting.since, owner)));
        }
        // While a slot is free, the loop tries every candidate.
        if free_slots(&nodes) > 0 && self.advance_sweeps(&blocked) {
            due.note_next_due(now_ms + SWEEP_PAUSE_MS);
        }
        if !due.commands.is_empty() && state.are_tasks_paused().await? {
            return Ok(Assignments::default());
        }
        Ok(due)
    }

    /// Chooses a batch of lost tasks. It follows the previous one, whose tasks may not have found a node.
    fn next_lost(&mut self, mut ids: Vec<Arc<str>>) -> Vec<Arc<str>> {
        ids.sort_unstable();
        let start = ids.partition_point(|id| Some(id) <= self.last_lost.as_ref());
        ids.rotate_left(start);
        ids.truncate(ASSIGN_BATCH_MAX);
        self.last_lost = ids.last().cloned();
        ids
    }

    /// Returns the front of every queue, and the next batch of each active sweep.
    fn queued_tasks(
        &mut self,
        state: &StateReader,
        now_ms: u64,
        nodes: &[CandidateNode],
    ) -> NextTasks {
        let mut queued = state.next_tasks(now_ms, ASSIGN_BATCH_MAX);
        let owners = self.owners.iter_mut();
        let sweeping: Vec<_> = owners
            .filter(|(_, waiting)| waiting.sweep.is_active())
            .collect();
        if sweeping.is_empty() || free_slots(nodes) == 0 {
            return queued;
        }
        let limit = batch_share(ASSIGN_BATCH_MAX, sweeping.len());
        for (owner, WaitingOwner { sweep, .. }) in sweeping {
            let batch = state.next_tasks_after(owner, sweep.after(), now_ms, limit);
            sweep.record_batch(batch.last().map(|task| task.position), batch.len(), limit);
            queued.tasks.extend(batch);
        }
        let tasks = &mut queued.tasks;
        tasks.sort_by_key(|task| task.position);
        // A session's head can change between the two reads, and only one of its tasks may be assigned.
        let mut sessions = HashSet::new();
        tasks.retain(|task| {
            task.session
                .clone()
                .is_none_or(|name| sessions.insert(name))
        });
        tasks.dedup_by_key(|task| task.position);
        queued
    }

    /// Returns whether a sweep has more to read.
    fn advance_sweeps(&mut self, blocked: &BlockedQueues) -> bool {
        let mut has_more = self.programs.sweep.advance(blocked.programs);
        for (owner, waiting) in &mut self.owners {
            has_more |= waiting.sweep.advance(blocked.owners.contains(owner));
        }
        has_more
    }

    /// Orders the owners who have candidates by their occupied slots, and then by how long they have waited.
    fn rank(
        &mut self,
        candidates: &CandidatesByOwner,
        occupied: &SlotsByOwner,
    ) -> BinaryHeap<Reverse<(usize, Instant, Arc<str>)>> {
        self.owners
            .retain(|owner, _| candidates.contains_key(owner));
        let mut order = BinaryHeap::new();
        for owner in candidates.keys() {
            let waiting = self
                .owners
                .entry(Arc::clone(owner))
                .or_insert_with(|| WaitingOwner {
                    since: Instant::now(),
                    rotation: LaneRotation::default(),
                    sweep: Sweep::default(),
                });
            let slots = occupied.get(owner).copied().unwrap_or(0);
            order.push(Reverse((slots, waiting.since, Arc::clone(owner))));
        }
        order
    }

    async fn fire_schedules(
        &mut self,
        state: &StateReader,
        now_ms: u64,
        due: &mut Assignments,
    ) -> Result<(), StoreError> {
        let kind = TaskState::Scheduled;
        let schedules = self
            .schedules
            .due(state, kind, now_ms, ASSIGN_BATCH_MAX)
            .await?;
        for schedule in &schedules {
            if self.schedules.confirm(state, kind, schedule).await?
                && !is_held(state, self.hold, &schedule.id).await?
            {
                due.fire(state, &schedule.id, now_ms).await?;
            }
        }
        // A schedule stays at the front only if it is held or its command has failed.
        let first = schedules.into_iter().next();
        let is_blocked = first.is_some() && first == self.first_schedule;
        self.schedules.sweep.advance(is_blocked);
        self.first_schedule = first;
        Ok(())
    }

    async fn due_programs(
        &mut self,
        state: &StateReader,
        now_ms: u64,
        nodes: &[CandidateNode],
    ) -> Result<Vec<DueTask>, StoreError> {
        if state.task_counts().await?.waiting == 0 {
            self.programs = Timers::default();
            return Ok(Vec::new());
        }
        let limit = free_slots(nodes).min(ASSIGN_BATCH_MAX);
        let due = self
            .programs
            .due(state, TaskState::Waiting, now_ms, limit)
            .await?;
        Ok(due.into_iter().collect())
    }

    async fn assign(
        &mut self,
        state: &StateReader,
        now_ms: u64,
        candidate: Candidate,
        due: &mut Assignments,
        nodes: &mut [CandidateNode],
    ) -> Result<(), StoreError> {
        match candidate {
            Candidate::Lost(task) => due.reassign_lost(state, &task, nodes).await,
            Candidate::Queued(task) => {
                if is_held(state, self.hold, &task.id).await? {
                    return Ok(());
                }
                due.start(state, task, nodes).await
            }
            Candidate::Suspended(task) => {
                if self
                    .programs
                    .confirm(state, TaskState::Waiting, &task)
                    .await?
                    && !is_held(state, self.hold, &task.id).await?
                {
                    due.wake(state, &task, now_ms, nodes).await?;
                }
                Ok(())
            }
        }
    }
}

async fn is_held(
    state: &StateReader,
    hold: Option<RestoreHold>,
    id: &str,
) -> Result<bool, StoreError> {
    let Some(hold) = hold else { return Ok(false) };
    Ok(state.task(id).await?.is_some_and(|task| hold.covers(&task)))
}

fn free_slots(nodes: &[CandidateNode]) -> usize {
    nodes
        .iter()
        .map(|node| node.slots.saturating_sub(node.tasks) as usize)
        .sum()
}
