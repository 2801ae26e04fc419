//! Tests of the order of queued tasks.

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
    assert_eq!(fixture.0.running()[&(1, 7)][""], 1);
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
    assert!(tasks.ready.0.is_empty() && tasks.later.is_empty());
}

#[test]
fn lists_all_tasks_assigned_to_a_node() {
    let fixture = QueueFixture(TaskQueue::default());
    for number in 0..1200 {
        fixture.put(&number.to_string(), &number.to_string(), mark_running);
    }
    assert_eq!(fixture.0.assigned_to((1, 7)).len(), 1200);
    assert_eq!(fixture.0.running()[&(1, 7)][""], 1200);
}

#[test]
fn backlog_hides_neither_other_owners_nor_overdue_tasks() {
    let fixture = QueueFixture(TaskQueue::default());
    for number in 0..500 {
        fixture.put(&number.to_string(), "", |_| {});
    }
    fixture.put("overdue", "", |record| record.ends_ms = 200);
    fixture.put("other", "", |record| record.owner = "other".to_owned());
    assert_eq!(fixture.next(100)[49..], ["49", "other"]);
    assert_eq!(fixture.next(200)[49..], ["49", "overdue", "other"]);
}

#[test]
fn immediate_tasks_ignore_clock_skew() {
    let fixture = QueueFixture(TaskQueue::default());
    let at = |ms| move |record: &mut TaskRecord| (record.run_at_ms, record.created_ms) = (ms, ms);
    fixture.put("later", "", |record| record.run_at_ms = 500);
    fixture.put("ahead", "s", at(9000));
    fixture.put("behind", "s", at(50));
    assert_eq!(fixture.next(100), ["ahead"]);
    assert_eq!(fixture.0.next(499, 100).next_ms, Some(500));
    assert_eq!(fixture.next(500), ["later", "ahead"]);
}

#[test]
fn a_burst_in_one_lane_hides_no_other_lane() {
    let fixture = QueueFixture(TaskQueue::default());
    for number in 0..500 {
        let id = format!("delayed-{number}");
        fixture.put(&id, "", |record| record.run_at_ms = 200);
        fixture.put(&format!("schedule-{number}.1000"), "", |_| {});
    }
    fixture.0.advance(200);
    fixture.put("new", "", |_| {});
    assert_eq!(fixture.next(200)[99..], ["schedule-99.1000", "new"]);
}

#[test]
fn returned_tasks_take_turns() {
    let fixture = QueueFixture(TaskQueue::default());
    let try_and_return = |id, session| {
        fixture.put(id, session, mark_running);
        fixture.put(id, session, |record| record.fence = 9);
    };
    for (id, session) in [("a", "s"), ("b", ""), ("behind a", "s")] {
        fixture.put(id, session, |_| {});
    }
    try_and_return("a", "s");
    try_and_return("b", "");
    assert_eq!(fixture.next(100), ["a", "b"]);
    try_and_return("a", "s");
    assert_eq!(fixture.next(100), ["b", "a"]);
}
