//! Timelines, and the commands that run a task again and control a schedule.

use serde_json::{Value, json};

use super::ProgramFixture;
use crate::access::released::binary;
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

const REFUND: &str = "interface Order { total: number }
    const order: Order = await (await fetch(input + '/plain/order?token=hidden')).json();
    await sleep(200);
    await signal('amount', { question: `Refund ${order.total}?` });
    await post('/keyed/lost-refund');
    await fetch(input + '/plain/receipt', { method: 'POST' });
    throw new Error('no printer')";

impl ProgramFixture {
    /// Reads all pages of a timeline, and returns the line and summary of each event.
    pub(super) async fn timeline(&self, id: &str, limit: usize) -> Vec<String> {
        let mut events: Vec<Value> = Vec::new();
        let mut cursor = String::new();
        loop {
            let page = self
                .get(&format!("/api/tasks/{id}/timeline?limit={limit}{cursor}"))
                .await;
            events.splice(..0, page["events"].as_array().expect("events").clone());
            match page["next_cursor"].as_str() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => break,
            }
        }
        let describe = |event: &Value| {
            let summary = event["summary"].as_str().expect("a summary");
            format!(
                "{} {}",
                event["line"],
                summary.replace(&self.bank.url(), "")
            )
        };
        events.iter().map(describe).collect()
    }

    async fn count_tasks(&self, query: &str) -> usize {
        let page = self.get(&format!("/api/tasks?{query}")).await;
        page["tasks"].as_array().expect("tasks").len()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timeline_has_each_event_once_across_a_crash() {
    let mut scene = ProgramFixture::single_node().await;
    scene
        .exec(
            "shop",
            "const post = (path) => fetch(input + path, { method: 'POST' })",
        )
        .await;
    let id = scene
        .create(json!({"code": REFUND, "session": "shop", "name": "Große Rückgabe"}))
        .await;
    let task = scene
        .wait_for_task(&id, |task| task["waiting"]["signals"].is_array())
        .await;
    assert_eq!(task["waiting"]["line"], 4);
    for (query, count) in [
        ("waiting=true", 1),
        ("waiting=false", 0),
        ("search=R%C3%9CCK+printer", 1),
        ("search=printer+absent", 0),
    ] {
        assert_eq!(scene.count_tasks(query).await, count, "{query}");
    }
    let rerun = format!("/api/tasks/{id}/rerun");
    assert_eq!(scene.post(&rerun, json!({})).await.0, 409);
    scene.signal(&id, "amount", json!(20)).await;
    wait_until("the refund", async || {
        scene.bank.times_performed("lost-refund") == 1
    })
    .await;
    scene.crash().await;
    assert_eq!(scene.wait_until_finished(&id).await["called_out"], true);

    let mut events = scene.timeline(&id, 100).await;
    assert_eq!(
        events[..6],
        [
            "2 GET /plain/order, 200",
            "3 Slept 200 ms",
            "4 Answered: 20",
            "5 POST /keyed/lost-refund, 200 (sent again after its response was lost)",
            "null Attempt 1 failed: its node was lost",
            "6 POST /plain/receipt, 200",
        ]
    );
    assert!(
        events.len() == 7 && events[6].contains("no printer"),
        "{events:?}"
    );
    let mut paged = scene.timeline(&id, 1).await;
    paged.sort();
    events.sort();
    assert_eq!(paged, events);
    let printed = scene.command(&["task", "timeline", &id]).await;
    assert!(
        printed.contains("line 4    Refund 42? Answered: 20"),
        "{printed}"
    );

    assert_eq!(scene.post(&rerun, json!({})).await.1["code"], "task_state");
    let again = scene.command(&["task", "rerun", "--force", &id]).await;
    let task = scene.wait_until_parked(&again).await;
    assert_eq!(task["name"], "Große Rückgabe");
    scene.wait_for_signal_request(&again, "amount").await;
    scene.command(&["task", "cancel", "--force", &again]).await;
    assert_eq!(scene.timeline(&again, 100).await[2], "4 Not answered");

    let unclaimed = scene
        .create(json!({"code": "await tools.pay({})", "tools": [{"name": "pay"}]}))
        .await;
    scene.wait_until_parked(&unclaimed).await;
    let events = scene.timeline(&unclaimed, 100).await;
    assert_eq!(events, ["1 tool pay, not sent yet"]);
    scene
        .command(&["task", "cancel", "--force", &unclaimed])
        .await;
    let events = scene.timeline(&unclaimed, 100).await;
    assert_eq!(events[0], "1 tool pay, not sent");

    let busy = scene
        .start_task("await Promise.all(Array.from({ length: 250 }, () => sleep(0)))")
        .await;
    scene.wait_until_finished(&busy).await;
    let events = scene.timeline(&busy, 100).await;
    assert!(
        events.len() == 201 && events[200].ends_with("at least 50"),
        "{events:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_schedule_runs_only_when_triggered() {
    let scene = ProgramFixture::single_node().await;
    let id = scene
        .command(&[
            "task",
            "create",
            "6 * 7",
            "--cron",
            "* * * * * *",
            "--name",
            "Tick",
        ])
        .await;
    scene
        .wait_for_task(&id, |task| task["runs"].is_array())
        .await;
    let shown = scene.command(&["task", "pause", &id]).await;
    assert!(shown.contains("(UTC), paused"), "{shown}");
    let children = format!("parent={id}&limit=1000");
    let count = scene.count_tasks(&children).await;
    // An occurrence passes while this task is delayed.
    let delayed = scene.create(json!({"code": "1", "delay_ms": 1200})).await;
    scene.wait_until_finished(&delayed).await;
    let triggered = scene.command(&["task", "trigger", &id]).await;
    assert_eq!(scene.wait_until_finished(&triggered).await["name"], "Tick");
    assert_eq!(scene.count_tasks(&children).await, count + 1);

    let newest = scene.get("/api/tasks?group_schedules=true&limit=1").await;
    assert_eq!(newest["tasks"][0]["task_id"], delayed);
    let cursor = newest["next_cursor"].as_str().expect("a cursor");
    let rest = format!("group_schedules=true&cursor={cursor}");
    assert_eq!(scene.count_tasks(&rest).await, 1);
    let grouped = "group_schedules=true&search=tick";
    assert_eq!(scene.count_tasks(grouped).await, 1);
    let page = scene.get(&format!("/api/tasks?{grouped}")).await;
    let runs = &page["tasks"][0]["runs"];
    assert_eq!(runs[0]["task_id"], triggered);
    assert_eq!(runs[0]["result_text"], "42");
    assert!(runs[1].is_object(), "{runs}");

    scene.command(&["task", "resume", &id]).await;
    scene
        .wait_for_task(&id, |task| task["runs"][0]["task_id"] != triggered)
        .await;
    scene.command(&["task", "cancel", &id]).await;
    for action in ["pause", "resume", "trigger"] {
        for task in [&id, &delayed] {
            let (_, problem) = scene
                .post(&format!("/api/tasks/{task}/{action}"), json!({}))
                .await;
            assert_eq!(problem["code"], "task_state", "{action}");
        }
    }
    let exclusive = scene
        .create(json!({"code": "await sleep('1h')", "cron": "0 0 29 2 *", "overlap": "skip"}))
        .await;
    for status in [201, 409] {
        assert_eq!(
            scene
                .post(&format!("/api/tasks/{exclusive}/trigger"), json!({}))
                .await
                .0,
            status
        );
    }
    for name in [String::new(), "a\nb".to_owned(), "x".repeat(129)] {
        let (_, problem) = scene
            .post("/api/tasks", json!({"code": "1", "name": name}))
            .await;
        assert_eq!(problem["code"], "invalid_request");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timeline_continues_from_the_steps_of_an_earlier_release() {
    let Some(released) = binary(3) else {
        return;
    };
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--verify-states=false"]);
    let current = std::mem::replace(&mut fleet.members[0].program, released);
    let mut scene = ProgramFixture::start(fleet).await;
    let code = "await fetch(input + '/plain/before', { method: 'POST' });
        await signal('go');
        await fetch(input + '/plain/after', { method: 'POST' })";
    let id = scene.start_task(code).await;
    scene.wait_until_parked(&id).await;
    scene.fleet.members[0].program = current;
    scene.crash().await;
    scene.signal(&id, "go", json!(1)).await;
    scene.wait_until_finished(&id).await;
    let mut events = scene.timeline(&id, 100).await;
    events.sort();
    let before = format!("null POST {}, 200", scene.bank.host());
    assert_eq!(
        events,
        [
            "null POST /plain/after, 200",
            before.as_str(),
            "null Received signal go: 1"
        ]
    );
}
