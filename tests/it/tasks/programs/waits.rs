//! Sleeps and signals, and the events that end them.

use std::time::Duration;

use serde_json::{Value, json};

use super::ProgramFixture;
use crate::cluster::fleet::Fleet;
use crate::support::s3_server::{BUCKET, S3Server};
use crate::support::wait_until;

#[tokio::test]
async fn sleeping_programs_use_no_processes_or_extra_attempts() {
    let scene = ProgramFixture::single_node().await;
    let id = scene.start_task("const t = Date.now(); await sleep('300ms'); await scheduler.wait(200); await sleep(new Date(Date.now() + 200)); Date.now() - t").await;
    assert!(scene.result(&id).await.as_u64() >= Some(699));
    assert_eq!(scene.wait_until_finished(&id).await["attempts"], 1);
    let before = scene.processes(0).len();
    for code in [
        "await sleep('3d')",
        "await new Promise(done => setTimeout(done, 2 ** 32))",
        "await require('timers/promises').setTimeout(2 ** 32)",
    ]
    .repeat(3)
    {
        let task = scene.wait_until_parked(&scene.start_task(code).await).await;
        assert!(task["waiting"]["until"].is_string(), "{task}");
    }
    wait_until("their processes to end", async || {
        scene.processes(0).len() <= before
    })
    .await;
}

#[tokio::test]
async fn answer_must_match_schema_and_question() {
    let scene = ProgramFixture::single_node().await;
    let id = scene.start_task("const ask = question => signal('ok', { question, schema: { type: 'boolean' } }); [await ask('A?'), await ask('B?')]").await;
    let first = scene.wait_for_signal_request(&id, "ok").await;
    let for_first = format!("ok?question={}", first["id"].as_str().expect("an id"));
    let (status, problem) = scene.try_signal(&id, "ok", json!("yes")).await;
    assert!(
        status == 400 && problem.to_string().contains("boolean"),
        "{problem}"
    );
    scene.signal(&id, &for_first, json!(true)).await;
    scene
        .wait_for_task(&id, |it| it["waiting"]["signals"][0]["question"] == "B?")
        .await;
    assert_eq!(scene.try_signal(&id, &for_first, json!(true)).await.0, 409);
    assert!(scene.command(&["task", "show", &id]).await.contains("B?"));
    scene.command(&["task", "signal", &id, "ok", "false"]).await;
    assert_eq!(scene.result(&id).await, json!([true, false]));
    assert_eq!(scene.try_signal(&id, "ok", json!(true)).await.0, 409);
}

#[tokio::test]
async fn commands_describe_a_signal_and_a_fork() {
    let scene = ProgramFixture::single_node().await;
    let id = scene.start_task("await signal('go')").await;
    scene.wait_until_parked(&id).await;
    scene
        .command(&["task", "fork", &format!("{id}@1"), "copy"])
        .await;
    let fork = scene.command(&["session", "list", "copy"]).await;
    assert!(fork.ends_with("can start on any node"), "{fork}");

    let url = scene.fleet.members[0].url("");
    let arguments = ["task", "signal", &id, "typo", "--url", &url];
    let sent = super::run(super::program().args(arguments)).await;
    let confirmation =
        format!("the signal \"typo\" was delivered to task {id}; it waits for \"go\"");
    assert!(sent.err.contains(&confirmation), "{sent:?}");
    assert_eq!(sent.out.trim(), scene.command(&["task", "show", &id]).await);

    scene.command(&["task", "cancel", &id]).await;
    let shown = scene.command(&["task", "show", &id]).await;
    assert!(shown.contains("1 started, 0 failed"), "{shown}");
    assert!(shown.contains("is cancelled (cancelled)"), "{shown}");
    let timeline = scene.command(&["task", "timeline", &id]).await;
    assert!(!timeline.contains("failed"), "{timeline}");

    // Neither an early signal nor an awaited one is remarkable.
    let id = scene
        .start_task("await sleep('1d'); await signal('go')")
        .await;
    let other = scene.start_task("await signal('go')").await;
    scene.wait_until_parked(&other).await;
    for id in [id, other] {
        let arguments = ["task", "signal", &id, "go", "--url", &url];
        let sent = super::run(super::program().args(arguments)).await;
        assert!(sent.err.trim_end().ends_with(&id), "{sent:?}");
    }
}

#[tokio::test]
async fn early_and_large_signals_arrive_in_order() {
    let scene = ProgramFixture::single_node().await;
    let id = scene.start_task("await signal('go'); (await Promise.all([signal('n'), signal('n'), signal('n')])).map(it => it.length)").await;
    scene.signal(&id, "n", json!("x")).await;
    scene.signal(&id, "n", json!("x".repeat(50_000))).await;
    assert_eq!(
        scene
            .try_signal(&id, "n", json!("x".repeat(70_000)))
            .await
            .0
            / 100,
        4
    );
    scene.signal(&id, "go", Value::Null).await;
    scene.wait_for_signal_request(&id, "n").await;
    scene.signal(&id, "n", json!("xyz")).await;
    assert_eq!(scene.result(&id).await, json!([1, 50_000, 3]));
}

#[tokio::test]
async fn first_event_wins_race_and_other_waits_end_with_program() {
    let scene = ProgramFixture::single_node().await;
    let id = scene
        .start_task(
            "[await signal('a', { timeout: 200 }).catch(it => it.name),
        await Promise.race([signal('b'), sleep(200).then(() => 'time')]),
        await sleep('1d', { signal: AbortSignal.timeout(200) }).catch(it => it.name),
        await Promise.race([signal('c'), sleep('1d')])]",
        )
        .await;
    scene.signal(&id, "c", json!(7)).await;
    assert_eq!(
        scene.result(&id).await,
        json!(["TimeoutError", "time", "TimeoutError", 7])
    );
}

#[tokio::test]
async fn reports_invalid_waits_immediately() {
    let scene = ProgramFixture::single_node().await;
    for (code, told) in [
        ("await sleep('3 fortnights')", "ms, s, m, h, d"),
        (
            "await sleep(150); await new Promise(() => {})",
            "never_settles",
        ),
        ("await signal('a', { schema: { type: 'bool' } })", "schema"),
        ("await sleep(150);\nnull.x", "\"line\":2"),
    ] {
        let task = scene
            .wait_until_finished(&scene.start_task(code).await)
            .await;
        assert!(
            task["report"]["error"].to_string().contains(told),
            "{code}: {task}"
        );
    }
    for code in ["await sleep('3d')", "await signal('a')"] {
        let (_, ran) = scene.post("/api/exec", json!({ "code": code })).await;
        assert!(
            ran["error"].to_string().contains("run the code as a task"),
            "{ran}"
        );
    }
    // Code that predates these globals can still declare its own variables with the same names.
    assert_eq!(
        scene
            .exec(
                "s",
                "const sleep = 1; let signal = 2; function scheduler() {} sleep + signal"
            )
            .await,
        3
    );
}

#[tokio::test]
async fn a_cancelled_program_cleans_up_unless_it_is_forced() {
    let scene = ProgramFixture::single_node().await;
    for (name, flags, times) in [("gently", &[][..], 1), ("forced", &["--force"], 0)] {
        let id = scene.start_task(&format!("try {{ await sleep('1d') }} finally {{ await fetch(input + '/plain/{name}', {{ method: 'POST' }}) }}")).await;
        scene.wait_until_parked(&id).await;
        scene
            .command(&[&["task", "cancel", &id], flags].concat())
            .await;
        assert_eq!(scene.wait_until_finished(&id).await["status"], "cancelled");
        assert_eq!(scene.bank.times_performed(name), times);
    }
}

#[tokio::test]
async fn a_deadline_ends_a_program_that_waits() {
    let scene = ProgramFixture::single_node().await;
    let id = scene
        .command(&[
            "task",
            "create",
            "await signal('never')",
            "--deadline",
            "1s",
        ])
        .await;
    assert_eq!(
        scene.wait_until_finished(&id).await["report"]["error"]["code"],
        "timeout"
    );
}

#[tokio::test]
async fn schedule_skips_due_time_while_previous_task_waits() {
    let scene = ProgramFixture::single_node().await;
    let every_second = |overlap| {
        scene.create(
            json!({"code": "await signal('go')", "cron": "* * * * * *", "overlap": overlap}),
        )
    };
    let (skips, allows) = (every_second("skip").await, every_second("allow").await);
    let made = |task: &Value| task["runs"].as_array().map_or(0, Vec::len);
    scene.wait_for_task(&allows, |it| made(it) >= 3).await;
    let task = scene.get(&format!("/api/tasks/{skips}")).await;
    assert_eq!(made(&task), 1, "{task}");
    scene
        .signal(
            task["runs"][0]["task_id"].as_str().expect("an id"),
            "go",
            Value::Null,
        )
        .await;
    scene.wait_for_task(&skips, |it| made(it) == 2).await;
}

#[tokio::test]
async fn session_adopts_task_state_unless_modified_meanwhile() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--while-waiting=overtake"]);
    let scene = ProgramFixture::start(fleet).await;
    for (session, meanwhile, after) in [("left", None, 11), ("used", Some("n += 100"), 101)] {
        scene.exec(session, "var n = 1").await;
        let id = scene
            .create(json!({"session": session, "code": "n += await signal('more')"}))
            .await;
        scene.wait_until_parked(&id).await;
        if let Some(code) = meanwhile {
            assert_eq!(scene.exec(session, code).await, 101);
        }
        scene.signal(&id, "more", json!(10)).await;
        assert_eq!(scene.result(&id).await, 11);
        assert_eq!(
            scene.wait_until_finished(&id).await["session_moved_on"] == true,
            meanwhile.is_some()
        );
        assert_eq!(scene.exec(session, "n").await, after);

        let id = scene
            .create(json!({"session": session, "code": "await signal('more'); null.fail"}))
            .await;
        scene.wait_until_parked(&id).await;
        if let Some(code) = meanwhile {
            scene.exec(session, code).await;
        }
        scene.signal(&id, "more", json!(10)).await;
        scene.wait_until_finished(&id).await;
        let listed = scene.get("/api/executions").await;
        let mut runs = listed["executions"].as_array().expect("a list").iter();
        let last = runs.find(|run| run["task_id"] == id).expect("a run");
        let run_id = last["execution_id"].as_str().expect("an id");
        let run = scene
            .get(&format!("/api/executions/{run_id}?wait=10"))
            .await;
        let expected = match meanwhile {
            Some(_) => "nothing that this run changed is kept",
            None => "before the error is kept",
        };
        assert!(run["error"].to_string().contains(expected), "{run}");
    }
}

#[tokio::test]
async fn waiting_programs_have_a_separate_limit() {
    let mut fleet = crate::cluster::fleet::Fleet::new();
    fleet.add("n1", &["--tasks-live-max", "1", "--tasks-waiting-max", "2"]);
    let scene = ProgramFixture::start(fleet).await;
    let mut last = String::new();
    for _ in 0..2 {
        last = scene.start_task("await signal('go')").await;
        scene.wait_until_parked(&last).await;
    }
    let (status, refused) = scene.post("/api/tasks", json!({"code": "1"})).await;
    assert_eq!((status, &refused["code"]), (429, &json!("too_many_tasks")));
    scene.signal(&last, "go", json!(1)).await;
    scene.result(&last).await;
    scene.start_task("1").await;
}

#[tokio::test]
async fn early_wakeup_adds_no_step_and_timer_never_fires_early() {
    let scene = ProgramFixture::single_node().await;
    let far = scene
        .start_task("await sleep(new Date('2031-01-02T03:04:05.500Z'))")
        .await;
    let until = scene.wait_until_parked(&far).await["waiting"]["until"].take();
    let until = until.as_str().expect("a time");
    // The wake time is computed from two clocks that are read one after the other, so it is not exact.
    assert!(
        ("2031-01-02T03:04:05.499".."2031-01-02T03:04:09").contains(&until),
        "{until}"
    );
    let id = scene
        .start_task("const due = Date.now() + 1500; await sleep(new Date(due)); Date.now() >= due")
        .await;
    assert_eq!(scene.result(&id).await, true);
    assert_eq!(scene.wait_until_finished(&id).await["steps"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retried_signal_is_delivered_once() {
    let fixture = ProgramFixture::single_node().await;
    let code = "const ask = type => signal('a', { question: type, schema: { type } });
        [await ask('number'), await ask('string')]";
    let id = fixture.start_task(code).await;
    let url = fixture.fleet.members[0].url(&format!("/api/tasks/{id}/signals/a"));
    for question in ["number", "string"] {
        fixture
            .wait_for_task(&id, |task| {
                task["waiting"]["signals"][0]["question"] == question
            })
            .await;
        let request = fixture
            .fleet
            .client
            .post(&url)
            .header("Idempotency-Key", "k");
        let response = request.json(&1).send().await.expect("a response");
        assert_eq!(response.status(), 200, "{question}");
    }
    fixture.signal(&id, "a", json!("two")).await;
    assert_eq!(fixture.result(&id).await, json!([1, "two"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_decision_waits_for_the_bucket() {
    let objects = tempfile::tempdir().expect("a directory");
    let bucket = S3Server::start(objects.path()).await;
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--s3-bucket", BUCKET, "--s3-durability=commit"]);
    fleet.environment.extend(bucket.environment());
    let fixture = ProgramFixture::start(fleet).await;
    let tools = json!([{"name": "pay", "needs_approval": true}]);
    let id = fixture
        .create(json!({"code": "await tools.pay()", "tools": tools}))
        .await;
    let task = fixture.wait_until_parked(&id).await;
    let approval = task["waiting"]["approvals"][0]["approval_id"]
        .as_str()
        .expect("an id");
    let path = format!("/api/tasks/{id}/approvals/{approval}");
    let deny = || fixture.post(&path, json!({"approve": false}));

    bucket.hold(Some("/archive/"));
    let repeat = async {
        fixture
            .wait_for_task(&id, |task| task["waiting"]["approvals"][0].is_null())
            .await;
        let early = tokio::time::timeout(Duration::from_millis(700), deny()).await;
        assert!(early.is_err(), "acknowledged without the bucket: {early:?}");
        bucket.hold(None);
    };
    tokio::join!(deny(), repeat);
    assert_eq!(deny().await.0, 200);
}

#[tokio::test]
async fn a_waiting_program_warns_of_its_suspended_engine() {
    let fixture = ProgramFixture::single_node().await;
    let request = json!({"code": "await signal('go')", "session": "s"});
    let id = fixture.create(request).await;
    fixture.wait_until_parked(&id).await;
    let listed = fixture.fleet.admin_ok(&["-o", "json", "engines"]).await;
    let listed: Value = serde_json::from_str(&listed).expect("JSON");
    let engine = listed["engines"][0]["id"].as_str().expect("an id");
    let suspend = ["engines", "suspend", "--force", engine];
    fixture.fleet.admin_ok(&suspend).await;
    let task = fixture.get(&format!("/api/tasks/{id}")).await;
    let warnings = task["warnings"].to_string();
    assert!(warnings.contains("engines resume"), "{task}");
}
