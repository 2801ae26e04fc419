//! The tasks that have not ended, in memory: whose turn it is next, and which life of a node has the others.
//!
//! Made of the records as they are applied, and anew with a state. What the log decides does not rest on it: it spares
//! the leader and the nodes a search through all tasks at each change of one.
//!
//! The tasks of a session stand in a line of their own, of which only the first can begin, and only while none of them
//! runs. So neither they nor those that look for work pay for how many there are.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prost::Message as _;

use super::store::{Store, StoreError};
use super::table::{self, Table};
use crate::proto::{TaskRecord, TaskState};

/// A life of a node: its id, and its incarnation.
pub(crate) type Life = (u64, u64);

/// The place of a task among all that wait: they get numbers as they come.
type Turn = u64;

/// A task whose turn it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NextTask {
    /// Its id.
    pub id: Arc<str>,
    /// The session that it runs in.
    pub session: Option<Arc<str>>,
    turn: Turn,
}

/// Those whose turn it is now.
#[derive(Debug, Default)]
pub(crate) struct NextTasks {
    /// In the order of their turns.
    pub tasks: Vec<NextTask>,
    /// When another one is due, in milliseconds since 1970.
    pub next_ms: Option<u64>,
}

/// All of them.
#[derive(Default)]
pub(super) struct WaitingTasks(Mutex<Tasks>);

#[derive(Default)]
struct Tasks {
    known: HashMap<Arc<str>, Known>,
    /// Those whose time has not come, by that.
    later: BTreeSet<(u64, Arc<str>)>,
    /// Those of no session that wait.
    free: BTreeMap<Turn, Arc<str>>,
    /// The first of each line that moves.
    firsts: BTreeMap<Turn, Arc<str>>,
    lines: HashMap<Arc<str>, Line>,
    /// With the fences that they were given with.
    running: HashMap<Life, HashMap<Arc<str>, u64>>,
    turns: Turn,
}

struct Known {
    session: Option<Arc<str>>,
    /// None before its time.
    turn: Option<Turn>,
    /// Not before this time, in milliseconds since 1970.
    due_ms: u64,
    failures: u32,
    /// Who runs it.
    life: Option<Life>,
}

/// The tasks of a session.
#[derive(Default)]
struct Line {
    waiting: BTreeMap<Turn, Arc<str>>,
    running: usize,
    /// Which of them stands among the firsts.
    first: Option<Turn>,
}

impl WaitingTasks {
    /// Those of a state. It reads all that have not ended.
    pub fn of(store: &Store) -> Result<Self, StoreError> {
        let mut ids = Vec::new();
        // Programs that wait come last, and cost no memory.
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

    /// Begins anew.
    pub fn replace(&self, other: Self) {
        *self.lock() = other.0.into_inner().unwrap_or_else(PoisonError::into_inner);
    }

    /// Takes in what rows of tasks are now.
    pub fn change(&self, rows: &[(Bytes, Option<Bytes>)]) -> Result<(), StoreError> {
        let mut tasks = self.lock();
        for (key, row) in rows {
            let record = match row {
                Some(row) => TaskRecord::decode(&row[..])
                    .map_err(|source| StoreError::malformed(key, source))?,
                None => TaskRecord {
                    id: String::from_utf8_lossy(&key[1..]).into_owned(),
                    ..TaskRecord::default()
                },
            };
            tasks.put(&record);
        }
        Ok(())
    }

    /// Gives those their places whose time has come. To be asked on all nodes: whoever leads next has the same order.
    pub fn advance(&self, now_ms: u64) {
        let mut tasks = self.lock();
        while tasks.later.first().is_some_and(|(due, _)| *due <= now_ms) {
            let Some((_, id)) = tasks.later.pop_first() else {
                return;
            };
            tasks.queue(&id);
        }
    }

    /// Those whose turn it is at a time: so many at most of those in sessions, and of the others.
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

    /// How many tasks each life of a node has.
    pub fn running(&self) -> Vec<(Life, usize)> {
        let tasks = self.lock();
        let running = tasks.running.iter();
        running.map(|(life, given)| (*life, given.len())).collect()
    }

    /// The tasks that a life of a node has, with the fences that it was given them with.
    pub fn given(&self, life: Life) -> Vec<(Arc<str>, u64)> {
        let tasks = self.lock();
        let given = tasks.running.get(&life).into_iter().flatten();
        given.map(|(id, fence)| (Arc::clone(id), *fence)).collect()
    }
}

impl Tasks {
    fn put(&mut self, record: &TaskRecord) {
        let before = self.take(&record.id);
        let life = match record.state() {
            TaskState::Queued => None,
            TaskState::Running => Some((record.owner_node, record.owner_incarnation)),
            _ => return,
        };
        let id: Arc<str> = Arc::from(&record.id[..]);
        // A program has left its session.
        let session = (!record.session.is_empty() && record.program.is_none()).then(|| {
            let known = self.lines.get_key_value(&record.session[..]);
            known.map_or_else(
                || Arc::from(&record.session[..]),
                |(name, _)| Arc::clone(name),
            )
        });
        // One that comes back without an error of its own has the place that it had.
        let returns = before.filter(|before| before.failures == record.failures);
        let turn = returns.and_then(|before| before.turn);
        let known = Known {
            session: session.clone(),
            turn,
            due_ms: record.run_at_ms,
            failures: record.failures,
            life,
        };
        self.known.insert(Arc::clone(&id), known);
        let Some(life) = life else {
            // What is to run at once does so whatever the clock says of the node that took it.
            let at_once = record.attempts == 0 && record.run_at_ms <= record.created_ms;
            match turn {
                None if !at_once => {
                    self.later.insert((record.run_at_ms, id));
                }
                _ => self.queue(&id),
            }
            return;
        };
        let given = self.running.entry(life).or_default();
        given.insert(id, record.fence);
        if let Some(session) = session {
            self.lines.entry(Arc::clone(&session)).or_default().running += 1;
            self.move_up(&session);
        }
    }

    /// Puts one that waits into its line, at the place that it had or behind all others.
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
                self.move_up(&session);
            }
        }
    }

    fn take(&mut self, id: &str) -> Option<Known> {
        let (id, known) = self.known.remove_entry(id)?;
        if let Some(life) = known.life
            && let Some(given) = self.running.get_mut(&life)
        {
            given.remove(&id);
            if given.is_empty() {
                self.running.remove(&life);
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
                self.move_up(session);
            }
        }
        Some(known)
    }

    /// Brings the first of a session's line to where it is found.
    fn move_up(&mut self, session: &Arc<str>) {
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

    struct Told(WaitingTasks);

    impl Told {
        fn put(&self, id: &str, session: &str, change: impl FnOnce(&mut TaskRecord)) {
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
            self.0.change(&[(table::task(id), row)]).expect("it is one");
        }

        fn next(&self, now_ms: u64) -> Vec<String> {
            let next = self.0.next(now_ms, 100).tasks;
            next.iter().map(|task| task.id.to_string()).collect()
        }
    }

    fn runs(record: &mut TaskRecord) {
        record.state = TaskState::Running.into();
        (record.owner_node, record.owner_incarnation) = (1, 7);
        (record.attempts, record.fence) = (1, 9);
    }

    #[test]
    fn the_tasks_of_a_session_come_one_after_the_other_and_hold_nobody_up() {
        let told = Told(WaitingTasks::default());
        for id in ["c", "b", "a"] {
            told.put(id, "s", |_| {});
        }
        told.put("free", "", |_| {});
        told.put("other", "t", |_| {});
        assert_eq!(told.next(100), ["c", "free", "other"]);
        told.put("c", "s", runs);
        assert_eq!(told.next(100), ["free", "other"]);
        assert_eq!(told.0.running(), [((1, 7), 1)]);
        assert_eq!(told.0.given((1, 7)), [("c".into(), 9)]);
        // Its node is lost, or had no room: it is still the first, and the others wait until it is due again.
        let again = |record: &mut TaskRecord| (record.attempts, record.run_at_ms) = (1, 600);
        told.put("c", "s", again);
        assert_eq!(told.next(100), ["free", "other"]);
        assert_eq!(told.0.next(100, 100).next_ms, Some(600));
        assert_eq!(told.next(600), ["c", "free", "other"]);
        // After an error it queues up anew.
        told.put("c", "s", runs);
        let failed = |record: &mut TaskRecord| {
            (record.attempts, record.failures, record.run_at_ms) = (2, 1, 700);
        };
        told.put("c", "s", failed);
        assert_eq!(told.next(700), ["b", "free", "other"]);
        for id in ["b", "free", "other", "a", "c"] {
            let row = (table::task(id), None);
            told.0.change(&[row]).expect("nothing is read");
        }
        assert!(told.next(1000).is_empty());
        let tasks = told.0.lock();
        assert!(tasks.known.is_empty() && tasks.lines.is_empty() && tasks.running.is_empty());
        assert!(tasks.free.is_empty() && tasks.firsts.is_empty() && tasks.later.is_empty());
    }

    #[test]
    fn a_node_is_told_of_all_that_it_has() {
        let told = Told(WaitingTasks::default());
        for number in 0..1200 {
            told.put(&number.to_string(), &number.to_string(), runs);
        }
        assert_eq!(told.0.given((1, 7)).len(), 1200);
        assert_eq!(told.0.running(), [((1, 7), 1200)]);
    }

    #[test]
    fn what_is_to_run_at_once_does_so_whatever_the_clock_says_that_it_came_with() {
        let told = Told(WaitingTasks::default());
        let at =
            |ms| move |record: &mut TaskRecord| (record.run_at_ms, record.created_ms) = (ms, ms);
        told.put("later", "", |record| record.run_at_ms = 500);
        told.put("ahead", "s", at(9000));
        told.put("behind", "s", at(50));
        assert_eq!(told.next(100), ["ahead"]);
        assert_eq!(told.0.next(499, 100).next_ms, Some(500));
        assert_eq!(told.next(500), ["ahead", "later"]);
    }
}
