//! The steps (checkpoints) of a durable program, and forking and resuming from them.

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::ProgramFixture;
use crate::cluster::fleet::Fleet;
use crate::support::PATIENCE;

#[tokio::test]
async fn log_repeats_no_output_while_a_program_resumes_and_ends() {
    let scene = ProgramFixture::single_node().await;
    let code = "console.log('one'); await signal('go'); console.log('two')";
    for request in [json!({"code": code}), json!({"code": code, "session": "s"})]
        .iter()
        .cycle()
        .take(6)
    {
        let id = scene.create(request.clone()).await;
        scene.wait_until_parked(&id).await;
        let read_until_finished = async || loop {
            let log = scene.get(&format!("/api/tasks/{id}/log")).await;
            if log["status"] != "running" {
                assert_eq!(log["data"], "one\ntwo\n", "{log}");
                break;
            }
            assert!(
                log["data"] == "one\n" || log["data"] == "one\ntwo\n",
                "{log}"
            );
        };
        let readers = join_all((0..4).map(|_| read_until_finished()));
        let (finished, ()) = tokio::join!(
            timeout(PATIENCE, readers),
            scene.signal(&id, "go", Value::Null)
        );
        finished.expect("the task finishes");
    }
}

#[tokio::test]
async fn forks_modifies_and_resumes_a_step() {
    let scene = ProgramFixture::single_node().await;
    let id = scene.start_task("let total = 42; console.log('before'); require('fs').writeFileSync('large', 'x'.repeat(1e6));
        await sleep(300); console.log('between');
        const paid = await fetch(`${input}/keyed/pay${total}`, { method: 'POST' }); console.log('after');
        [await paid.text(), require('fs').readFileSync('large').length]").await;
    assert_eq!(scene.result(&id).await, json!(["pay42", 1_000_000]));
    assert_eq!(
        scene.wait_until_finished(&id).await["report"]["output"],
        "before\nbetween\nafter\n"
    );
    let steps = scene.get(&format!("/api/tasks/{id}/steps")).await;
    assert_eq!(
        [&steps["steps"][0]["output"], &steps["steps"][1]["output"]],
        ["before\n", "between\n"]
    );
    assert!(
        scene
            .command(&["task", "steps", &id])
            .await
            .contains("/keyed/pay42")
    );

    let fork = |step: u64| {
        scene.post(
            "/api/sessions",
            json!({"name": "look", "from": {"task": id, "step": step}}),
        )
    };
    assert_eq!(fork(9).await.0, 400);
    assert_eq!(fork(1).await.0, 201);
    // The program's timer is long overdue, but the program does not advance in the forked session.
    assert_eq!(scene.exec("look", "await sleep(20); total").await, 42);
    scene.exec("look", "total = 7").await;
    let resumed = scene.command(&["session", "resume", "look"]).await;
    assert_eq!(scene.result(&resumed).await, json!(["pay7", 1_000_000]));
    assert_eq!(
        scene.post("/api/sessions/look/resume", Value::Null).await.0,
        409
    );

    // A task resumed from a step makes that step's call again, with its own idempotency key.
    assert_eq!(scene.bank.times_performed("pay42"), 1);
    let (_, again) = scene
        .post(&format!("/api/tasks/{id}/steps/2/resume"), Value::Null)
        .await;
    scene
        .result(again["task_id"].as_str().expect("an id"))
        .await;
    assert_eq!(scene.bank.times_performed("pay42"), 2);
}

#[tokio::test]
async fn task_restarts_only_if_all_sent_calls_were_safe() {
    let scene = ProgramFixture::single_node().await;
    for (kind, times) in [("safe", 3), ("plain", 1)] {
        let code = format!(
            "await fetch(input + '/{kind}/{kind}', {{ method: 'POST' }}); await sleep(150); throw 1"
        );
        let id = scene
            .create(json!({"code": code, "retries": 2, "backoff_ms": 1}))
            .await;
        assert_eq!(scene.wait_until_finished(&id).await["status"], "failed");
        assert_eq!(scene.bank.times_performed(kind), times);
    }
}

#[tokio::test]
async fn preserves_buffered_and_streamed_bodies_across_steps() {
    let scene = ProgramFixture::single_node().await;
    let id = scene.start_task("const send = body => fetch(input + '/plain/x', { method: 'POST', body, duplex: 'half' });
        const large = 'y'.repeat(1e6);
        const replies = await Promise.all([send(large), send(new Blob([large]).stream()), fetch(input + '/plain/order')]);
        await sleep(300);
        await Promise.all(replies.map(async it => (await it.text()).length))").await;
    assert_eq!(scene.result(&id).await, json!([1_000_001, 1_000_001, 34]));
}

#[tokio::test]
async fn oversized_step_waits_in_process_and_sends_no_unsafe_call() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--delta-bytes-max", "2000000"]);
    let scene = ProgramFixture::start(fleet).await;
    let large = "const noise = Float64Array.from({ length: 1e6 }, Math.random);";
    let id = scene
        .start_task(&format!(
            "{large} await new Promise(done => setTimeout(done, 500, 7))"
        ))
        .await;
    assert_eq!(scene.result(&id).await, 7);
    let id = scene
        .start_task(&format!(
            "{large} await fetch(input + '/plain/x', {{ method: 'POST' }})"
        ))
        .await;
    assert_eq!(
        scene.wait_until_finished(&id).await["report"]["error"]["code"],
        "delta_limit"
    );
    assert_eq!(scene.bank.times_performed("x"), 0);
}

#[tokio::test]
async fn program_continues_after_old_steps_are_pruned() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--task-steps-kept", "3"]);
    let mut scene = ProgramFixture::start(fleet).await;
    let id = scene
        .start_task(
            "const fs = require('fs'); fs.writeFileSync('large', 'x'.repeat(1e6)); let n = 0;
        while (++n < 10) { console.log(n); await sleep(200) }
        console.log(n); await signal('go');
        [n, fs.readFileSync('large', 'utf8') === 'x'.repeat(1e6)]",
        )
        .await;
    scene.wait_for_signal_request(&id, "go").await;
    // A sleep that is almost over when the process becomes idle creates no step, so the count varies.
    let count = scene.wait_until_parked(&id).await["steps"]
        .as_u64()
        .expect("a number");
    assert!(count > 6, "{count}");
    let first = (count - 1) / 3 * 3 - 2;
    let page = scene.get(&format!("/api/tasks/{id}/steps")).await;
    let kept = page["steps"].as_array().expect("a list").iter();
    let kept: Vec<_> = kept.map(|it| it["step"].clone()).collect();
    assert_eq!(kept, Vec::from_iter(first..=count));
    let fork = |step: u64| json!({"name": "look", "from": {"task": id, "step": step}});
    let (status, refused) = scene.post("/api/sessions", fork(first - 1)).await;
    assert!(
        status == 400 && refused.to_string().contains(&format!("kept is {first}")),
        "{refused}"
    );

    scene.fleet.admin_ok(&["reclaim"]).await;
    scene.crash().await;
    assert_eq!(scene.post("/api/sessions", fork(first)).await.0, 201);
    assert!(scene.exec("look", "n").await.as_u64() >= Some(first));
    scene.signal(&id, "go", json!(1)).await;
    assert_eq!(scene.result(&id).await, json!([10, true]));
    let events = scene.timeline(&id, 1).await;
    assert!(events[0].ends_with("no longer retained"), "{events:?}");
    assert_eq!(events[events.len() - 1], "3 Received signal go: 1");
    let task = scene.wait_until_finished(&id).await;
    let output = task["report"]["output"].as_str().expect("a string");
    assert!(
        output.starts_with("[earlier output was deleted") && output.ends_with("\n9\n10\n"),
        "{output}"
    );
}

#[tokio::test]
async fn checkpoints_depend_on_behavior_not_source_text() {
    let scene = ProgramFixture::single_node().await;
    for (code, steps) in [
        ("await self['sle' + 'ep'](400)", json!(1)),
        (
            "await self['fet' + 'ch'](input + '/plain/pay', { method: 'POST' })",
            json!(1),
        ),
        ("'sleep, signal and fetch'", Value::Null),
    ] {
        let task = scene
            .wait_until_finished(&scene.start_task(code).await)
            .await;
        assert_eq!(task["status"], "succeeded", "{task}");
        assert_eq!(task["steps"], steps, "{code}");
    }
}
