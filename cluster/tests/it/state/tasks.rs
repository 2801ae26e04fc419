//! Tests of the task state transitions.

use cluster::command::Command;
use cluster::proto::command::Kind;
use cluster::proto::{self, TaskRecord, TaskState};
use cluster::types::{Entry, EntryPayload};

use super::generator::{LogGenerator, log_id};
use super::harness::StateHarness;

/// Number of initial entries, which set up live nodes 1 to 3, a tag, an engine and some blobs.
const PRELUDE: u64 = 13;
const AUTHOR: LogGenerator = LogGenerator { seed: 11 };

struct TaskFixture {
    stage: StateHarness,
    now_ms: u64,
    _directory: tempfile::TempDir,
}

impl TaskFixture {
    async fn new() -> Self {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let mut stage = StateHarness::open(directory.path()).expect("open the state");
        stage.apply(AUTHOR.entries(0..PRELUDE)).await;
        Self {
            stage,
            now_ms: 1_800_000_000_000,
            _directory: directory,
        }
    }

    /// Applies a command and returns its log index, which is the fence of an assignment.
    async fn apply(&mut self, kind: Kind) -> u64 {
        let index = self.stage.next();
        let command = proto::Command {
            time_ms: self.now_ms,
            kind: Some(kind),
            ..proto::Command::default()
        };
        let entry = Entry {
            log_id: log_id(index),
            payload: EntryPayload::Normal(Command::encode(&command)),
        };
        self.stage.apply(vec![entry]).await;
        index
    }

    async fn create(&mut self, id: &str, change: impl FnOnce(&mut proto::CreateTask)) {
        let mut create = proto::CreateTask {
            id: id.to_owned(),
            code: "1".to_owned(),
            run_at_ms: self.now_ms,
            attempts_max: 20,
            failures_max: 1,
            ..proto::CreateTask::default()
        };
        change(&mut create);
        self.apply(Kind::CreateTask(create)).await;
    }

    async fn assign(&mut self, id: &str, node: u64) -> u64 {
        let assign = proto::AssignTask {
            id: id.to_owned(),
            node,
            incarnation: 1,
            forgets_heap: true,
            tells_loss: true,
        };
        self.apply(Kind::AssignTask(assign)).await
    }

    async fn finish(
        &mut self,
        id: &str,
        fence: u64,
        change: impl FnOnce(&mut proto::FinishTask),
    ) -> u64 {
        let mut finish = proto::FinishTask {
            id: id.to_owned(),
            fence,
            ..proto::FinishTask::default()
        };
        change(&mut finish);
        self.apply(Kind::FinishTask(finish)).await
    }

    async fn get(&self, id: &str) -> Option<TaskRecord> {
        self.stage.reader.task(id).await.expect("read the state")
    }

    async fn state(&self, id: &str) -> Option<TaskState> {
        self.get(id).await.map(|task| task.state())
    }

    /// Returns the numbers of scheduled, queued, running and finished tasks.
    async fn counts(&self) -> [u64; 4] {
        let counts = self
            .stage
            .reader
            .task_counts()
            .await
            .expect("read the state");
        let counts = [
            counts.scheduled,
            counts.queued,
            counts.running,
            counts.ended,
        ];
        // The counters must match the indexes.
        for (state, count) in [
            (TaskState::Scheduled, counts[0]),
            (TaskState::Queued, counts[1]),
            (TaskState::Running, counts[2]),
        ] {
            let live = self
                .stage
                .reader
                .live_tasks(state, 1000)
                .await
                .expect("read the state");
            assert_eq!(live.len() as u64, count, "{state:?}");
        }
        let all = self
            .stage
            .reader
            .newest_tasks(None, 1000)
            .await
            .expect("read the state");
        assert_eq!(all.rows.len() as u64, counts.iter().sum::<u64>());
        counts
    }
}

#[tokio::test]
async fn result_requires_current_fence() {
    let mut tasks = TaskFixture::new().await;
    tasks.create("a", |_| {}).await;
    assert_eq!(tasks.counts().await, [0, 1, 0, 0]);
    let first = tasks.assign("a", 1).await;
    assert_eq!(tasks.counts().await, [0, 0, 1, 0]);
    // The task cannot be reassigned while its node is alive.
    tasks.assign("a", 2).await;
    assert_eq!(tasks.get("a").await.unwrap().fence, first);
    let down = proto::NodeDown {
        node: 1,
        incarnation: 1,
    };
    tasks.apply(Kind::NodeDown(down)).await;
    let second = tasks.assign("a", 2).await;
    assert_eq!(tasks.get("a").await.unwrap().fence, second);
    // A late result from the first node is rejected.
    tasks.finish("a", first, |it| it.succeeded = true).await;
    assert_eq!(tasks.state("a").await, Some(TaskState::Running));
    let end = |it: &mut proto::FinishTask| {
        it.succeeded = true;
        it.report = b"2".to_vec();
    };
    tasks.finish("a", second, end).await;
    tasks
        .finish("a", second, |it| it.report = b"3".to_vec())
        .await;
    let ended = tasks.get("a").await.unwrap();
    assert_eq!(
        (ended.state(), &ended.report[..]),
        (TaskState::Succeeded, &b"2"[..])
    );
    assert_eq!(tasks.counts().await, [0, 0, 0, 1]);
}

#[tokio::test]
async fn errors_are_counted_and_lost_attempts_are_not() {
    let mut tasks = TaskFixture::new().await;
    let retried = |it: &mut proto::CreateTask| {
        it.failures_max = 3;
        it.backoff_ms = 100;
        it.backoff_ms_max = 150;
    };
    tasks.create("a", retried).await;
    for pause in [100, 150] {
        let fence = tasks.assign("a", 1).await;
        tasks.finish("a", fence, |_| {}).await;
        let task = tasks.get("a").await.unwrap();
        assert_eq!(task.state(), TaskState::Queued);
        assert_eq!(task.run_at_ms, tasks.now_ms + pause);
        let fence = tasks.assign("a", 1).await;
        tasks.finish("a", fence, |it| it.lost = true).await;
        assert_eq!(tasks.state("a").await, Some(TaskState::Queued));
    }
    let fence = tasks.assign("a", 1).await;
    tasks.finish("a", fence, |_| {}).await;
    assert_eq!(tasks.state("a").await, Some(TaskState::Failed));
    // A task that is lost repeatedly is dead once its attempts run out.
    tasks.create("b", |it| it.attempts_max = 2).await;
    for end in [TaskState::Queued, TaskState::Dead] {
        let fence = tasks.assign("b", 1).await;
        tasks.finish("b", fence, |it| it.lost = true).await;
        assert_eq!(tasks.state("b").await, Some(end));
    }
    // A permanent failure is not retried.
    tasks.create("c", |it| it.failures_max = 9).await;
    let fence = tasks.assign("c", 1).await;
    tasks.finish("c", fence, |it| it.last = true).await;
    assert_eq!(tasks.state("c").await, Some(TaskState::Failed));
    assert_eq!(tasks.counts().await, [0, 0, 0, 3]);
}

fn failure(message: &str, unbegun: bool) -> Option<proto::TaskFailure> {
    Some(proto::TaskFailure {
        code: "code".to_owned(),
        message: message.to_owned(),
        unbegun,
    })
}

/// The effects of an external call are unknown, so the task is not retried after a failure or the loss of its node.
#[tokio::test]
async fn task_is_not_retried_after_external_call() {
    let mut tasks = TaskFixture::new().await;
    for (id, lost, end) in [
        ("a", false, TaskState::Failed),
        ("b", true, TaskState::Dead),
    ] {
        tasks.create(id, |it| it.failures_max = 5).await;
        let fence = tasks.assign(id, 1).await;
        let calls = |fence| {
            let id = id.to_owned();
            Kind::TaskCallsOut(proto::TaskCallsOut {
                id,
                fence,
                connection: String::new(),
            })
        };
        // A command with the wrong fence is rejected.
        tasks.apply(calls(fence + 1)).await;
        assert!(!tasks.get(id).await.expect("the task exists").called_out);
        tasks.apply(calls(fence)).await;
        tasks.apply(calls(fence)).await;
        tasks.finish(id, fence, |it| it.lost = lost).await;
        assert_eq!(tasks.state(id).await, Some(end), "{id}");
    }
}

#[tokio::test]
async fn history_records_attempts_but_not_refusals() {
    let mut tasks = TaskFixture::new().await;
    let patient = |it: &mut proto::CreateTask| {
        it.attempts_max = 4;
        it.failures_max = 9;
        it.backoff_ms = 70;
    };
    tasks.create("a", patient).await;
    let told = |task: &TaskRecord| -> Vec<(u32, String)> {
        let attempts = task.failed_attempts.iter();
        attempts.map(|it| (it.number, it.message.clone())).collect()
    };
    // Refusals for lack of capacity never count as attempts, however many there are.
    for round in 0..30 {
        let fence = tasks.assign("a", 1).await;
        let refused = |it: &mut proto::FinishTask| {
            (it.lost, it.retry_at_ms) = (true, round);
            it.failure = failure("full", true);
        };
        tasks.finish("a", fence, refused).await;
        // A duplicate has no further effect.
        tasks.finish("a", fence, refused).await;
        let task = tasks.get("a").await.unwrap();
        assert_eq!((task.state(), task.run_at_ms), (TaskState::Queued, round));
        assert_eq!((task.attempts, task.started_ms), (0, 0));
        assert!(task.failed_attempts.is_empty());
    }
    let fence = tasks.assign("a", 1).await;
    let lost = |it: &mut proto::FinishTask| {
        (it.lost, it.retry_at_ms) = (true, 5);
        it.failure = failure("stopped", false);
    };
    tasks.finish("a", fence, lost).await;
    assert_eq!(
        tasks.get("a").await.unwrap().run_at_ms,
        5,
        "the failure backoff must not apply to a lost attempt"
    );
    let fence = tasks.assign("a", 1).await;
    let failed = |it: &mut proto::FinishTask| it.failure = failure("thrown", false);
    tasks.finish("a", fence, failed).await;
    let task = tasks.get("a").await.unwrap();
    assert_eq!(task.run_at_ms, tasks.now_ms + 70);
    tasks.assign("a", 1).await;
    let down = proto::NodeDown {
        node: 1,
        incarnation: 1,
    };
    tasks.apply(Kind::NodeDown(down)).await;
    let fence = tasks.assign("a", 2).await;
    tasks.finish("a", fence, lost).await;
    let task = tasks.get("a").await.unwrap();
    assert_eq!((task.state(), task.attempts), (TaskState::Dead, 4));
    let ends = ["stopped", "thrown", "its node was lost", "stopped"];
    let ends: Vec<_> = (1..).zip(ends.map(str::to_owned)).collect();
    assert_eq!(told(&task), ends);
    // Only the last ten attempts are retained, and an oversized failure message is rejected.
    tasks
        .create("b", |it| (it.attempts_max, it.failures_max) = (99, 99))
        .await;
    for number in 0..12 {
        let fence = tasks.assign("b", 2).await;
        let failed = |it: &mut proto::FinishTask| it.failure = failure(&"x".repeat(257), false);
        tasks.finish("b", fence, failed).await;
        assert_eq!(tasks.state("b").await, Some(TaskState::Running));
        let failed = |it: &mut proto::FinishTask| it.failure = failure(&number.to_string(), false);
        tasks.finish("b", fence, failed).await;
    }
    let task = tasks.get("b").await.unwrap();
    let last: Vec<_> = (2..12).map(|it: u32| (it + 1, it.to_string())).collect();
    assert_eq!(told(&task), last);
}

#[tokio::test]
async fn each_occurrence_creates_one_task() {
    let mut tasks = TaskFixture::new().await;
    let hourly = |it: &mut proto::CreateTask| {
        it.cron = "0 * * * *".to_owned();
        it.run_at_ms = 1000;
        it.labels.insert("team".to_owned(), "a".to_owned());
    };
    tasks.create("s", hourly).await;
    assert_eq!(tasks.counts().await, [1, 0, 0, 0]);
    let fire = |due_ms, next_ms, id: &str| {
        Kind::FireTask(proto::FireTask {
            id: "s".to_owned(),
            due_ms,
            next_ms,
            task_id: id.to_owned(),
            ..proto::FireTask::default()
        })
    };
    // Two successive leaders fire the same occurrence.
    tasks.apply(fire(1000, 2000, "s.1000")).await;
    tasks.apply(fire(1000, 2000, "s.1000-again")).await;
    assert_eq!(tasks.counts().await, [1, 1, 0, 0]);
    let made = tasks.get("s.1000").await.unwrap();
    assert_eq!((&made.parent[..], &made.cron[..]), ("s", ""));
    assert_eq!(made.labels["team"], "a");
    // A skipped occurrence creates no task.
    tasks.apply(fire(2000, 3000, "")).await;
    assert_eq!(tasks.get("s").await.unwrap().run_at_ms, 3000);
    let cancel = proto::CancelTask {
        id: "s".to_owned(),
        ..Default::default()
    };
    tasks.apply(Kind::CancelTask(cancel)).await;
    tasks.apply(fire(3000, 4000, "s.3000")).await;
    assert_eq!(tasks.counts().await, [0, 1, 0, 1]);
}

#[tokio::test]
async fn limits_live_tasks_and_expires_oldest_first() {
    let mut tasks = TaskFixture::new().await;
    for number in 0..5 {
        tasks
            .create(&format!("t{number}"), |it| it.live_max = 3)
            .await;
    }
    assert_eq!(tasks.counts().await, [0, 3, 0, 0]);
    for number in 0..3 {
        tasks.now_ms += 1000;
        let id = format!("t{number}");
        let fence = tasks.assign(&id, 1).await;
        tasks.finish(&id, fence, |it| it.succeeded = true).await;
    }
    let expire = |before_ms, keep_max| {
        Kind::ExpireTasks(proto::ExpireTasks {
            before_ms,
            keep_max,
            limit: 100,
        })
    };
    tasks.apply(expire(tasks.now_ms - 1500, 100)).await;
    assert_eq!(tasks.counts().await, [0, 0, 0, 2]);
    assert_eq!(tasks.state("t0").await, None);
    tasks.apply(expire(0, 1)).await;
    assert_eq!(tasks.state("t1").await, None);
    assert_eq!(tasks.state("t2").await, Some(TaskState::Succeeded));
    // Tasks are listed newest first, one page at a time.
    for number in 0..5 {
        tasks.now_ms += 1;
        tasks.create(&format!("n{number}"), |_| {}).await;
    }
    let page = tasks.stage.reader.newest_tasks(None, 2).await.unwrap();
    let ids: Vec<_> = page.rows.iter().map(|task| &task.id[..]).collect();
    assert_eq!((ids, page.more), (vec!["n4", "n3"], true));
    let last = &page.rows[1];
    let after = Some((last.created_ms, &last.id[..]));
    let page = tasks.stage.reader.newest_tasks(after, 9).await.unwrap();
    let ids: Vec<_> = page.rows.iter().map(|task| &task.id[..]).collect();
    assert_eq!((ids, page.more), (vec!["n2", "n1", "n0", "t2"], false));
}

#[tokio::test]
async fn commit_and_task_finish_are_atomic() {
    let mut tasks = TaskFixture::new().await;
    tasks
        .stage
        .apply(AUTHOR.entries(PRELUDE..PRELUDE + 1))
        .await;
    let session = tasks
        .stage
        .reader
        .session_by_name(&base::names::Name::from_stored("session-0"))
        .await;
    let session = session.unwrap().expect("the prelude claims the session");
    tasks.create("a", |_| {}).await;
    let old = tasks.assign("a", 2).await;
    tasks.finish("a", old, |it| it.lost = true).await;
    let fence = tasks.assign("a", 1).await;
    let commit = |task_fence, heap: u8| {
        Kind::CommitHeap(proto::CommitHeap {
            session_id: session.id.clone(),
            fence: session.fence,
            heap_id: vec![heap; 32],
            engine_id: session.engine_id.clone(),
            delta: b"d".to_vec(),
            reply: b"{\"n\":1}".to_vec(),
            code: "n".to_owned(),
            finish_task: Some(proto::FinishTask {
                id: "a".to_owned(),
                fence: task_fence,
                succeeded: true,
                ..proto::FinishTask::default()
            }),
            ..proto::CommitHeap::default()
        })
    };
    // The task has been reassigned, so a commit with the old fence must not move the session.
    tasks.apply(commit(old, 7)).await;
    let now = |tasks: &TaskFixture| {
        let (reader, id) = (tasks.stage.reader.clone(), session.id.clone());
        async move { reader.session(&id).await.unwrap().unwrap().heap_id }
    };
    assert!(now(&tasks).await.is_empty());
    assert!(tasks.stage.reader.commit(&[7; 32]).await.unwrap().is_none());
    tasks.apply(commit(fence, 8)).await;
    assert_eq!(now(&tasks).await, [8; 32]);
    let task = tasks.get("a").await.unwrap();
    assert_eq!(task.state(), TaskState::Succeeded);
    assert_eq!(
        (&task.report[..], task.heap_id),
        (&b"{\"n\":1}"[..], vec![8; 32])
    );
}

#[tokio::test]
async fn change_wakes_its_own_watchers_and_a_snapshot_wakes_all() {
    let (mut leader, mut follower) = (TaskFixture::new().await, TaskFixture::new().await);
    let watch = |fixture: &TaskFixture| -> Vec<_> {
        let ids = (0..100).map(|number| format!("t{number}"));
        ids.map(|id| fixture.stage.reader.watch_task(&id)).collect()
    };
    let woken = |watchers: &[tokio::sync::watch::Receiver<()>]| {
        let woken = watchers
            .iter()
            .filter(|it| it.has_changed().expect("the state is open"));
        woken.count()
    };
    let (on_leader, on_follower) = (watch(&leader), watch(&follower));
    leader.create("t0", |_| {}).await;
    assert_eq!(woken(&on_leader[..1]), 1);
    assert!(woken(&on_leader) < 5, "spurious notifications must be rare");

    let scheduling = follower.stage.reader.watch_scheduling();
    follower.stage.install(&leader.stage.snapshot().await).await;
    assert_eq!(woken(&on_follower), on_follower.len());
    assert_eq!(woken(&[scheduling]), 1);
}

#[tokio::test]
async fn pause_fences_an_occurrence_and_triggers_get_distinct_ids() {
    let mut tasks = TaskFixture::new().await;
    let hourly = |task: &mut proto::CreateTask| {
        task.cron = "0 * * * *".to_owned();
        task.run_at_ms = 1000;
    };
    tasks.create("task-1", hourly).await;
    let pause = |resume_at_ms| {
        Kind::PauseSchedule(proto::PauseSchedule {
            id: "task-1".to_owned(),
            resume_at_ms,
            recent_runs_ms: Vec::new(),
        })
    };
    tasks.apply(pause(0)).await;
    tasks
        .apply(Kind::FireTask(super::commands::fire(1, 1000)))
        .await;
    assert_eq!(tasks.counts().await, [1, 0, 0, 0]);
    for key in ["a", "a", "b", "over the limit"] {
        let trigger = proto::TriggerSchedule {
            id: "task-1".to_owned(),
            idempotency_key: key.to_owned(),
            live_max: 3,
            waiting_max: 0,
        };
        tasks.apply(Kind::TriggerSchedule(trigger)).await;
    }
    assert_eq!(tasks.counts().await, [1, 2, 0, 0]);
    // A repeated resume must not skip an occurrence.
    tasks.apply(pause(5000)).await;
    tasks.apply(pause(6000)).await;
    let schedule = tasks.get("task-1").await.unwrap();
    assert_eq!(schedule.run_at_ms, 5000);
    assert_eq!(
        schedule.recent_runs_ms,
        [tasks.now_ms + 3, tasks.now_ms + 1]
    );
}

#[tokio::test]
async fn rewind_needs_the_awaited_occurrence_and_records_the_passed_one() {
    let mut tasks = TaskFixture::new().await;
    let hourly = |task: &mut proto::CreateTask| {
        task.cron = "0 * * * *".to_owned();
        task.run_at_ms = 9;
    };
    tasks.create("t", hourly).await;
    let rewind = |due_ms, next_ms| {
        Kind::RewindSchedule(proto::RewindSchedule {
            id: "t".to_owned(),
            due_ms,
            next_ms,
            passed_ms: 8,
        })
    };
    for (due_ms, next_ms, expected_ms) in [(7, 2, 9), (9, 10, 9), (9, 2, 2), (9, 1, 2)] {
        tasks.apply(rewind(due_ms, next_ms)).await;
        assert_eq!(tasks.get("t").await.unwrap().run_at_ms, expected_ms);
    }
    assert_eq!(tasks.get("t").await.unwrap().recent_runs_ms, [8]);
    let mut bytes = Vec::new();
    rewind(9, 2).encode(&mut bytes);
    assert_eq!(super::golden::hex(&bytes), "c20e090a0174100918022008");
}

/// The leader chooses a surplus task before its deletion is applied, and the task may get a new result in between.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditional_deletion_spares_a_changed_task() {
    let mut fixture = TaskFixture::new().await;
    let created_ms = fixture.now_ms;
    fixture.create("task-1", |_| {}).await;
    fixture.now_ms += 10;
    let ended_ms = fixture.now_ms;
    fixture.apply(super::commands::cancel(1, 0)).await;
    for (changed_ms, remains) in [
        (0, true),
        (created_ms, true),
        (ended_ms + 1, true),
        (ended_ms, false),
    ] {
        let command = proto::Command {
            time_ms: ended_ms + 10,
            level: cluster::state::LEVEL_MIN,
            kind: Some(Kind::DeleteTask(proto::DeleteTask {
                id: "task-1".to_owned(),
                if_changed_ms: Some(changed_ms),
            })),
            ..proto::Command::default()
        };
        fixture.stage.apply_command(&command).await;
        let task = fixture
            .stage
            .reader
            .task("task-1")
            .await
            .expect("read the state");
        assert_eq!(task.is_some(), remains, "if_changed_ms: {changed_ms}");
    }
}
