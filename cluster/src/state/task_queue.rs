//! In-memory scheduling index of unfinished tasks: which run next, and which node incarnation runs the others.
//!
//! The index is updated as records are applied, and rebuilt when a state is opened or installed. `apply` never depends
//! on it. It only saves the leader and the other nodes from scanning all tasks whenever one changes.
//!
//! Each session has its own queue. Only the head of that queue can start, and only while no task of the session is
//! running. A long session queue therefore adds no cost to updates or to the search for runnable tasks.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prost::Message as _;

use super::store::{Store, StoreError};
use super::table::{self, Table};
use crate::proto::{TaskRecord, TaskState};

/// How long a durable program may run before its next step lets the session's other tasks start.
const SESSION_HOLD_MS_MAX: u64 = 30_000;

/// A node id and one of its incarnations.
pub(crate) type NodeIncarnation = (u64, u64);

/// A task's position in the global queue order, assigned on arrival. Negative positions precede all arrivals.
type QueuePosition = i64;

/// A task that is ready to be assigned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NextTask {
    /// The task id.
    pub id: Arc<str>,
    /// The session that the task runs in, if any.
    pub session: Option<Arc<str>>,
    turn: QueuePosition,
}

/// The tasks that are ready to be assigned now.
#[derive(Debug, Default)]
pub(crate) struct NextTasks {
    /// The tasks, in queue order.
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
    /// Queued tasks without a session.
    free: BTreeMap<QueuePosition, Arc<str>>,
    /// The head of each session queue that has no running task.
    firsts: BTreeMap<QueuePosition, Arc<str>>,
    lines: HashMap<Arc<str>, SessionQueue>,
    /// Running tasks and their fences, by node incarnation.
    running: HashMap<NodeIncarnation, HashMap<Arc<str>, u64>>,
    turns: QueuePosition,
}

struct TrackedTask {
    session: Option<Arc<str>>,
    /// `None` until the task first becomes due.
    turn: Option<QueuePosition>,
    /// Earliest start time, in Unix milliseconds.
    due_ms: u64,
    failures: u32,
    /// The node incarnation that is running the task.
    life: Option<NodeIncarnation>,
    /// False for an agent's loop, which mostly waits.
    takes_slot: bool,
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
    /// The position under which this queue is listed in `Tasks::firsts`.
    first: Option<QueuePosition>,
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

    /// Returns the tasks that are ready at `now_ms`: at most `limit` with a session and `limit` without one.
    pub fn next(&self, now_ms: u64, limit: usize) -> NextTasks {
        self.advance(now_ms);
        let tasks = self.lock();
        let mut next_ms = tasks.later.first().map_or(u64::MAX, |(due, _)| *due);
        let mut next = Vec::new();
        for line in [&tasks.free, &tasks.firsts] {
            let due = line.iter().filter(|(_, id)| {
                let due_ms = tasks.known[*id].due_ms;
                if due_ms > now_ms {
                    next_ms = next_ms.min(due_ms);
                }
                due_ms <= now_ms
            });
            next.extend(due.take(limit).map(|(turn, id)| NextTask {
                id: Arc::clone(id),
                session: tasks.known[id].session.clone(),
                turn: *turn,
            }));
        }
        next.sort_unstable_by_key(|task| task.turn);
        NextTasks {
            tasks: next,
            next_ms: Some(next_ms).filter(|next| *next < u64::MAX),
        }
    }

    /// Returns the number of occupied task slots of each node incarnation that has running tasks.
    pub fn running(&self) -> Vec<(NodeIncarnation, usize)> {
        let tasks = self.lock();
        let running = tasks.running.iter();
        let takes_slot = |id: &&Arc<str>| tasks.known[*id].takes_slot;
        running
            .map(|(incarnation, given)| (*incarnation, given.keys().filter(takes_slot).count()))
            .collect()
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
            occupies_session: task.session.is_some(),
        })
    }

    fn put(&mut self, record: &TaskRecord) {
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
        // A task that is requeued without having failed keeps its position.
        let returns = before.filter(|before| before.failures == record.failures);
        let was_running = returns.as_ref().is_some_and(|before| before.life.is_some());
        let mut turn = returns.and_then(|before| before.turn);
        // A rebuilt index does not know that position, but a task that was assigned must have been at the head.
        if turn.is_none() && (was_running || (record.fence > 0 && record.failures == 0)) {
            self.turns += 1;
            turn = Some(-self.turns);
        }
        let known = TrackedTask {
            session: session.clone(),
            turn,
            due_ms: record.run_at_ms,
            failures: record.failures,
            life,
            takes_slot: !record.is_agent_loop(),
        };
        self.known.insert(Arc::clone(&id), known);
        let Some(life) = life else {
            // A task submitted for immediate execution is due now, even if the submitting node's clock was ahead.
            let at_once = record.attempts == 0 && record.run_at_ms <= record.created_ms;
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
            self.turns
        });
        match known.session.clone() {
            None => {
                self.free.insert(turn, Arc::clone(id));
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
            (None, Some(turn)) => {
                self.free.remove(&turn);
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

    /// Updates a session's entry in `firsts`, and drops the session's queue once it is idle and empty.
    fn update_session_head(&mut self, session: &Arc<str>) {
        let Some(line) = self.lines.get_mut(session) else {
            return;
        };
        let first = line.waiting.first_key_value().filter(|_| line.running == 0);
        let turn = first.map(|(turn, _)| *turn);
        if line.first != turn {
            if let Some(before) = line.first {
                self.firsts.remove(&before);
            }
            if let Some((turn, id)) = first {
                self.firsts.insert(*turn, Arc::clone(id));
            }
            line.first = turn;
        }
        if line.running == 0 && line.waiting.is_empty() {
            self.lines.remove(session);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct QueueFixture(TaskQueue);

    impl QueueFixture {
        fn put(&self, id: &str, session: &str, change: impl FnOnce(&mut TaskRecord)) -> bool {
            let mut record = TaskRecord {
                id: id.to_owned(),
                session: session.to_owned(),
                state: TaskState::Queued.into(),
                run_at_ms: 100,
                created_ms: 100,
                ..TaskRecord::default()
            };
            change(&mut record);
            let row = Some(record.encode_to_vec().into());
            self.0
                .change(&[(table::task(id), row)])
                .expect("the record is valid")
        }

        fn next(&self, now_ms: u64) -> Vec<String> {
            let next = self.0.next(now_ms, 100).tasks;
            next.iter().map(|task| task.id.to_string()).collect()
        }
    }

    fn mark_running(record: &mut TaskRecord) {
        record.state = TaskState::Running.into();
        (record.owner_node, record.owner_incarnation) = (1, 7);
        (record.attempts, record.fence) = (1, 9);
    }

    #[test]
    fn running_program_delays_its_sessions_tasks_for_a_limited_time() {
        let fixture = QueueFixture(TaskQueue::default());
        let step = |state: TaskState, changed_ms| {
            fixture.put("program", "session", |record| {
                mark_running(record);
                record.state = state.into();
                record.program.get_or_insert_default().steps = 1;
                record.changed_ms = changed_ms;
            })
        };
        step(TaskState::Running, 1);
        fixture.put("next", "session", |_| {});
        assert!(fixture.next(1000).is_empty());
        assert!(step(TaskState::Waiting, 2));
        assert_eq!(fixture.next(1000), ["next"]);
        step(TaskState::Running, SESSION_HOLD_MS_MAX - 1);
        assert!(fixture.next(1000).is_empty());
        assert!(step(TaskState::Running, SESSION_HOLD_MS_MAX));
        assert_eq!(fixture.next(1000), ["next"]);
    }

    #[test]
    fn only_progress_of_a_running_task_leaves_scheduling_unaffected() {
        let fixture = QueueFixture(TaskQueue::default());
        let step = |steps, fence| {
            fixture.put("a", "session", |record| {
                mark_running(record);
                record.program.get_or_insert_default().steps = steps;
                record.fence = fence;
                record.changed_ms = SESSION_HOLD_MS_MAX;
            })
        };
        let wait_until = |run_at_ms| {
            fixture.put("a", "session", |record| {
                (record.state, record.run_at_ms) = (TaskState::Waiting.into(), run_at_ms);
            })
        };
        assert!(fixture.put("a", "session", |_| {}));
        assert!(fixture.put("a", "session", mark_running));
        assert!(step(1, 9), "a late step frees the session");
        assert!(!step(2, 9));
        assert!(step(2, 10), "the task was assigned to the same node again");
        assert!(wait_until(u64::MAX));
        assert!(wait_until(200), "a signal made the task due");
    }

    #[test]
    fn session_tasks_run_in_order_without_blocking_others() {
        let fixture = QueueFixture(TaskQueue::default());
        for id in ["c", "b", "a"] {
            fixture.put(id, "s", |_| {});
        }
        fixture.put("free", "", |_| {});
        fixture.put("other", "t", |_| {});
        assert_eq!(fixture.next(100), ["c", "free", "other"]);
        fixture.put("c", "s", mark_running);
        assert_eq!(fixture.next(100), ["free", "other"]);
        assert_eq!(fixture.0.running(), [((1, 7), 1)]);
        assert_eq!(fixture.0.assigned_to((1, 7)), [("c".into(), 9)]);
        // Its node was lost or was full: the task stays at the head, and blocks the session until it is due again.
        let again = |record: &mut TaskRecord| (record.attempts, record.run_at_ms) = (1, 600);
        fixture.put("c", "s", again);
        assert_eq!(fixture.next(100), ["free", "other"]);
        assert_eq!(fixture.0.next(100, 100).next_ms, Some(600));
        assert_eq!(fixture.next(600), ["c", "free", "other"]);
        // After a failure, the task moves to the back of the queue.
        fixture.put("c", "s", mark_running);
        let failed = |record: &mut TaskRecord| {
            (record.attempts, record.failures, record.run_at_ms) = (2, 1, 700);
        };
        fixture.put("c", "s", failed);
        assert_eq!(fixture.next(700), ["b", "free", "other"]);
        for id in ["b", "free", "other", "a", "c"] {
            let row = (table::task(id), None);
            fixture
                .0
                .change(&[row])
                .expect("a deletion decodes nothing");
        }
        assert!(fixture.next(1000).is_empty());
        let tasks = fixture.0.lock();
        assert!(tasks.known.is_empty() && tasks.lines.is_empty() && tasks.running.is_empty());
        assert!(tasks.free.is_empty() && tasks.firsts.is_empty() && tasks.later.is_empty());
    }

    #[test]
    fn lists_all_tasks_assigned_to_a_node() {
        let fixture = QueueFixture(TaskQueue::default());
        for number in 0..1200 {
            fixture.put(&number.to_string(), &number.to_string(), mark_running);
        }
        assert_eq!(fixture.0.assigned_to((1, 7)).len(), 1200);
        assert_eq!(fixture.0.running(), [((1, 7), 1200)]);
    }

    #[test]
    fn immediate_tasks_ignore_clock_skew() {
        let fixture = QueueFixture(TaskQueue::default());
        let at =
            |ms| move |record: &mut TaskRecord| (record.run_at_ms, record.created_ms) = (ms, ms);
        fixture.put("later", "", |record| record.run_at_ms = 500);
        fixture.put("ahead", "s", at(9000));
        fixture.put("behind", "s", at(50));
        assert_eq!(fixture.next(100), ["ahead"]);
        assert_eq!(fixture.0.next(499, 100).next_ms, Some(500));
        assert_eq!(fixture.next(500), ["later", "ahead"]);
    }
}
