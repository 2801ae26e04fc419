//! In-memory scheduling index of unfinished tasks: which run next, and which node incarnation runs the others.
//!
//! The index is updated as records are applied, and rebuilt when a state is opened or installed. `apply` never depends
//! on it. It only saves the leader and the other nodes from scanning all tasks whenever one changes.
//!
//! Each owner has its own queues, so one backlog does not hide the tasks of other owners. An owner's tasks are divided
//! further into [`Lane`]s.
//!
//! Each session has its own queue. Only the head of that queue can start, and only while no task of the session is
//! running. A long session queue therefore adds no cost to updates or to the search for runnable tasks.

mod ready;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prost::Message as _;

pub(crate) use self::ready::Lane;
use self::ready::{ReadyKey, ReadyTasks};
use super::store::{Store, StoreError};
use super::table::{self, Table};
use crate::proto::{TaskRecord, TaskState};

/// How long a durable program may run before its next step lets the session's other tasks start.
const SESSION_HOLD_MS_MAX: u64 = 30_000;

/// A node id and one of its incarnations.
pub(crate) type NodeIncarnation = (u64, u64);

/// The number of task slots that each owner occupies.
pub(crate) type SlotsByOwner = HashMap<Arc<str>, usize>;

/// Returns each owner's part of a batch of tasks.
pub(crate) fn batch_share(batch: usize, owners: usize) -> usize {
    const SHARE_MIN: usize = 8;
    (batch / owners.max(1)).max(SHARE_MIN)
}

/// A task's position in the global queue order, assigned on arrival. Negative positions precede all arrivals.
pub(crate) type QueuePosition = i64;

/// A task that is ready to be assigned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NextTask {
    /// The task id.
    pub id: Arc<str>,
    /// The session that the task runs in, if any.
    pub session: Option<Arc<str>>,
    /// The task's owner.
    pub owner: Arc<str>,
    /// False for an agent's loop and for a task past its deadline, which quotas on runs do not delay.
    pub needs_run: bool,
    /// The lane that the task waits in.
    pub lane: Lane,
    /// The task's position in its lane.
    pub position: QueuePosition,
}

/// The tasks that are ready to be assigned now.
#[derive(Debug, Default)]
pub(crate) struct NextTasks {
    /// The tasks, ordered by lane and position.
    pub tasks: Vec<NextTask>,
    /// When the next task becomes due, in Unix milliseconds.
    pub next_ms: Option<u64>,
}

/// The index of all queued and running tasks.
#[derive(Default)]
pub(super) struct TaskQueue(Mutex<Tasks>);

#[derive(Default)]
struct Tasks {
    known: HashMap<Arc<str>, TrackedTask>,
    /// Tasks that are not due yet, ordered by due time.
    later: BTreeSet<(u64, Arc<str>)>,
    ready: ReadyTasks,
    lines: HashMap<Arc<str>, SessionQueue>,
    /// The sessions that durable programs hold, by task. A rebuilt index lacks the suspended ones, and the next task then
    /// waits on its node instead.
    held_sessions: HashMap<String, Arc<str>>,
    /// Running tasks and their fences, by node incarnation.
    running: HashMap<NodeIncarnation, HashMap<Arc<str>, u64>>,
    turns: QueuePosition,
}

struct TrackedTask {
    owner: Arc<str>,
    /// The task's deadline, or 0 for an agent's loop. From then on, an assignment starts no run.
    needs_run_until_ms: Option<u64>,
    session: Option<Arc<str>>,
    /// The position in the session's queue. `None` until the task first becomes due.
    turn: Option<QueuePosition>,
    lane: Lane,
    /// The position in the lane. It is valid once `turn` is set, and differs from that only for a returned task.
    position: QueuePosition,
    /// Earliest start time, in Unix milliseconds.
    due_ms: u64,
    failures: u32,
    /// The node incarnation that is running the task.
    life: Option<NodeIncarnation>,
    /// False for an agent's loop, which mostly waits.
    takes_slot: bool,
}

impl TrackedTask {
    fn ready_key(&self) -> ReadyKey {
        ReadyKey {
            owner: Arc::clone(&self.owner),
            lane: self.lane,
            has_session: self.session.is_some(),
            position: self.position,
            needs_run_until_ms: self.needs_run_until_ms,
        }
    }

    fn to_next_task(&self, id: &Arc<str>, now_ms: u64) -> NextTask {
        NextTask {
            id: Arc::clone(id),
            session: self.session.clone(),
            owner: Arc::clone(&self.owner),
            needs_run: self
                .needs_run_until_ms
                .is_none_or(|time_ms| time_ms > now_ms),
            lane: self.lane,
            position: self.position,
        }
    }
}

/// The properties of a running task that the scheduler and the runners depend on.
#[derive(PartialEq, Eq)]
struct Assignment {
    incarnation: NodeIncarnation,
    fence: u64,
    occupies_session: bool,
}

/// The task queue of one session.
#[derive(Default)]
struct SessionQueue {
    waiting: BTreeMap<QueuePosition, Arc<str>>,
    running: usize,
    /// The head's entry in `Tasks::ready`.
    first: Option<ReadyKey>,
}

impl TaskQueue {
    /// Builds the index by reading the unfinished tasks from the store.
    pub fn load(store: &Store) -> Result<Self, StoreError> {
        let mut ids = Vec::new();
        // Waiting durable programs sort last and are excluded, so they use no memory.
        let (from, to) = (
            Table::LiveTasks.key(&[]),
            Table::LiveTasks.key(&[&[TaskState::Waiting as u8]]),
        );
        store.scan(&from, &to, |key, _| {
            ids.extend(table::live_task_id(&key).map(table::task));
            true
        })?;
        let all = Self::default();
        for key in ids {
            let record = store.get(&key)?;
            all.change(&[(key, record)])?;
        }
        Ok(all)
    }

    fn lock(&self) -> MutexGuard<'_, Tasks> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the whole index with `other`.
    pub fn replace(&self, other: Self) {
        *self.lock() = other.0.into_inner().unwrap_or_else(PoisonError::into_inner);
    }

    /// Updates the index from changed task rows. A `None` value means that the task was deleted. Returns whether any
    /// of the changes may affect scheduling.
    pub fn change(&self, rows: &[(Bytes, Option<Bytes>)]) -> Result<bool, StoreError> {
        let mut tasks = self.lock();
        let mut affects_scheduling = false;
        for (key, row) in rows {
            let record = match row {
                Some(row) => TaskRecord::decode(&row[..])
                    .map_err(|source| StoreError::malformed(key, source))?,
                None => TaskRecord {
                    id: String::from_utf8_lossy(&key[1..]).into_owned(),
                    ..TaskRecord::default()
                },
            };
            let before = tasks.assignment(&record.id);
            tasks.put(&record);
            affects_scheduling |= before.is_none() || before != tasks.assignment(&record.id);
        }
        Ok(affects_scheduling)
    }

    /// Enqueues the tasks that have become due. Call this on every node, so that the next leader has the same order.
    pub fn advance(&self, now_ms: u64) {
        let mut tasks = self.lock();
        while tasks.later.first().is_some_and(|(due, _)| *due <= now_ms) {
            let Some((_, id)) = tasks.later.pop_first() else {
                return;
            };
            tasks.queue(&id);
        }
    }

    /// Returns the tasks that are ready at `now_ms`: each owner's share of `limit` from each of its queues.
    pub fn next(&self, now_ms: u64, limit: usize) -> NextTasks {
        self.advance(now_ms);
        let tasks = self.lock();
        let mut next_ms = tasks.later.first().map_or(u64::MAX, |(due, _)| *due);
        let mut next = Vec::new();
        let limit = batch_share(limit, tasks.ready.0.len());
        let mut to_due_task = |id: &Arc<str>| {
            let task = &tasks.known[id];
            if task.due_ms > now_ms {
                next_ms = next_ms.min(task.due_ms);
                return None;
            }
            Some(task.to_next_task(id, now_ms))
        };
        for owner in tasks.ready.0.values() {
            for queue in owner.queues.values() {
                next.extend(queue.values().filter_map(&mut to_due_task).take(limit));
            }
            let without_run = owner.by_deadline.range(..=(now_ms, QueuePosition::MAX));
            next.extend(
                without_run
                    .filter_map(|(_, id)| to_due_task(id))
                    .take(limit),
            );
        }
        next.sort_unstable_by_key(|task| (task.lane, task.position));
        next.dedup_by_key(|task| task.position);
        NextTasks {
            tasks: next,
            next_ms: Some(next_ms).filter(|next| *next < u64::MAX),
        }
    }

    /// Returns the first `limit` of an owner's ready tasks whose positions follow `after`, in that order.
    pub fn next_after(
        &self,
        owner: &str,
        after: Option<QueuePosition>,
        now_ms: u64,
        limit: usize,
    ) -> Vec<NextTask> {
        let tasks = self.lock();
        let from = after.map_or(QueuePosition::MIN, |position| position + 1);
        let owner = tasks.ready.0.get(owner).into_iter();
        let mut next = Vec::new();
        for queue in owner.flat_map(|owner| owner.queues.values()) {
            let due = queue.range(from..).filter_map(|(_, id)| {
                let task = &tasks.known[id];
                (task.due_ms <= now_ms).then(|| task.to_next_task(id, now_ms))
            });
            next.extend(due.take(limit));
        }
        next.sort_unstable_by_key(|task| task.position);
        next.truncate(limit);
        next
    }

    /// Returns the occupied task slots of each node incarnation that has running tasks.
    pub fn running(&self) -> HashMap<NodeIncarnation, SlotsByOwner> {
        let tasks = self.lock();
        let mut running: HashMap<NodeIncarnation, SlotsByOwner> = HashMap::new();
        for (incarnation, assigned) in &tasks.running {
            let slots = running.entry(*incarnation).or_default();
            for task in assigned
                .keys()
                .map(|id| &tasks.known[id])
                .filter(|task| task.takes_slot)
            {
                *slots.entry(Arc::clone(&task.owner)).or_default() += 1;
            }
        }
        running
    }

    /// Returns a task's fence, if the task is running.
    pub fn fence(&self, id: &str) -> Option<u64> {
        self.lock()
            .assignment(id)
            .map(|assignment| assignment.fence)
    }

    /// Returns the tasks assigned to a node incarnation, with their fences.
    pub fn assigned_to(&self, incarnation: NodeIncarnation) -> Vec<(Arc<str>, u64)> {
        let tasks = self.lock();
        let given = tasks.running.get(&incarnation).into_iter().flatten();
        given.map(|(id, fence)| (Arc::clone(id), *fence)).collect()
    }
}

/// Whether a task takes part in its session's queue. A durable program runs in a fork, whose changes would not enter the
/// session if the next task moved it. So that task waits, unless the program is suspended or runs for long.
fn occupies_session(record: &TaskRecord) -> bool {
    let may_end_soon = record.state() == TaskState::Running
        && !record.is_agent_loop()
        && record.changed_ms.saturating_sub(record.started_ms) < SESSION_HOLD_MS_MAX;
    !record.session.is_empty() && (record.program.is_none() || may_end_soon)
}

impl Tasks {
    /// Returns a task's assignment, or `None` if the task is not running.
    fn assignment(&self, id: &str) -> Option<Assignment> {
        let task = self.known.get(id)?;
        let incarnation = task.life?;
        Some(Assignment {
            incarnation,
            fence: *self.running.get(&incarnation)?.get(id)?,
            occupies_session: task.session.is_some() || self.held_sessions.contains_key(id),
        })
    }

    /// Counts a program as running in its session for as long as it holds it.
    fn update_hold(&mut self, record: &TaskRecord) {
        if let Some(session) = self.held_sessions.remove(&record.id) {
            self.lines
                .entry(Arc::clone(&session))
                .and_modify(|line| line.running -= 1);
            self.update_session_head(&session);
        }
        // A queued program is between two nodes, and does not wait in its session's queue.
        if record.holds_session(record.changed_ms) {
            let session: Arc<str> = Arc::from(&record.session[..]);
            self.lines.entry(Arc::clone(&session)).or_default().running += 1;
            self.update_session_head(&session);
            self.held_sessions.insert(record.id.clone(), session);
        }
    }

    fn put(&mut self, record: &TaskRecord) {
        self.update_hold(record);
        let before = self.take(&record.id);
        let life = match record.state() {
            TaskState::Queued => None,
            TaskState::Running => Some((record.owner_node, record.owner_incarnation)),
            _ => return,
        };
        let id: Arc<str> = Arc::from(&record.id[..]);
        let session = occupies_session(record).then(|| {
            let known = self.lines.get_key_value(&record.session[..]);
            known.map_or_else(
                || Arc::from(&record.session[..]),
                |(name, _)| Arc::clone(name),
            )
        });
        // A task that is requeued without having failed keeps its position in its session's queue.
        let returns = before.filter(|before| before.failures == record.failures);
        let was_running = returns.as_ref().is_some_and(|before| before.life.is_some());
        let mut turn = returns.as_ref().and_then(|before| before.turn);
        // A rebuilt index does not know that position, but a task that was assigned must have been at the head.
        if turn.is_none() && (was_running || (record.fence > 0 && record.failures == 0)) {
            self.turns += 1;
            turn = Some(-self.turns);
        }
        // A task submitted for immediate execution is due now, even if the submitting node's clock was ahead.
        let at_once = record.attempts == 0 && record.run_at_ms <= record.created_ms;
        // Only the ids of a schedule's tasks contain a dot.
        let is_new = at_once && !record.id.contains('.');
        let (lane, position) = match returns {
            Some(before) if !was_running && before.turn.is_some() => (before.lane, before.position),
            _ if turn.is_some() => {
                self.turns += 1;
                (Lane::Returned, self.turns)
            }
            _ if is_new => (Lane::New, 0),
            _ => (Lane::Timed, 0),
        };
        let known = TrackedTask {
            owner: Arc::from(&record.owner[..]),
            needs_run_until_ms: if record.is_agent_loop() {
                Some(0)
            } else {
                (record.ends_ms > 0).then_some(record.ends_ms)
            },
            session: session.clone(),
            turn,
            lane,
            position,
            due_ms: record.run_at_ms,
            failures: record.failures,
            life,
            takes_slot: !record.is_agent_loop(),
        };
        self.known.insert(Arc::clone(&id), known);
        let Some(life) = life else {
            match turn {
                None if !at_once => {
                    self.later.insert((record.run_at_ms, id));
                }
                None => {
                    self.queue_due_before(record.created_ms);
                    self.queue(&id);
                }
                Some(_) => self.queue(&id),
            }
            return;
        };
        let given = self.running.entry(life).or_default();
        given.insert(id, record.fence);
        if let Some(session) = session {
            self.lines.entry(Arc::clone(&session)).or_default().running += 1;
            self.update_session_head(&session);
        }
    }

    /// Enqueues the tasks that became due before a new one arrived, which `advance` does not do while the index is
    /// rebuilt or the log is replayed. They keep their due times, because `time_ms` is from another node's clock.
    fn queue_due_before(&mut self, time_ms: u64) {
        while self
            .later
            .first()
            .is_some_and(|(due_ms, _)| *due_ms <= time_ms)
        {
            let Some((due_ms, id)) = self.later.pop_first() else {
                return;
            };
            self.queue(&id);
            if let Some(task) = self.known.get_mut(&id) {
                task.due_ms = due_ms;
            }
        }
    }

    /// Enqueues a task at its previous position, or at the back if it had none.
    fn queue(&mut self, id: &Arc<str>) {
        let Some(known) = self.known.get_mut(id) else {
            return;
        };
        let turn = *known.turn.get_or_insert_with(|| {
            known.due_ms = 0;
            self.turns += 1;
            known.position = self.turns;
            self.turns
        });
        match known.session.clone() {
            None => {
                self.ready.insert(id, &known.ready_key());
            }
            Some(session) => {
                let line = self.lines.entry(Arc::clone(&session)).or_default();
                line.waiting.insert(turn, Arc::clone(id));
                self.update_session_head(&session);
            }
        }
    }

    fn take(&mut self, id: &str) -> Option<TrackedTask> {
        let (id, known) = self.known.remove_entry(id)?;
        if let Some(incarnation) = known.life
            && let Some(given) = self.running.get_mut(&incarnation)
        {
            given.remove(&id);
            if given.is_empty() {
                self.running.remove(&incarnation);
            }
        }
        if known.life.is_none() && known.turn.is_none() {
            self.later.remove(&(known.due_ms, id));
            return Some(known);
        }
        let waits = known.turn.filter(|_| known.life.is_none());
        match (&known.session, waits) {
            (None, Some(_)) => {
                self.ready.remove(&known.ready_key());
            }
            (None, None) => {}
            (Some(session), waits) => {
                if let Some(line) = self.lines.get_mut(session) {
                    match waits {
                        Some(turn) => drop(line.waiting.remove(&turn)),
                        None => line.running -= 1,
                    }
                }
                self.update_session_head(session);
            }
        }
        Some(known)
    }

    /// Updates a session's entry in `ready`, and drops the session's queue once it is idle and empty.
    fn update_session_head(&mut self, session: &Arc<str>) {
        let Some(line) = self.lines.get_mut(session) else {
            return;
        };
        let first = line.waiting.values().next().filter(|_| line.running == 0);
        let first = first.and_then(|id| Some((id, self.known.get(id)?)));
        let position = first.map(|(_, task)| task.position);
        if line.first.as_ref().map(|key| key.position) != position {
            if let Some(before) = line.first.take() {
                self.ready.remove(&before);
            }
            if let Some((id, task)) = first {
                let key = task.ready_key();
                self.ready.insert(id, &key);
                line.first = Some(key);
            }
        }
        if line.running == 0 && line.waiting.is_empty() {
            self.lines.remove(session);
        }
    }
}

#[cfg(test)]
mod tests;
