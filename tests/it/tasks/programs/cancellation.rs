//! A cancellation lets all clean-up code finish, and no other code have side effects.

use serde_json::{Value, json};

use super::ProgramFixture;
use crate::access::released::binary;
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

/// Starts code that can call `post(name)`. The bank counts that request as `{case}-{name}`.
async fn start_waiting(fixture: &ProgramFixture, case: &str, code: &str) -> String {
    let post = format!(
        "const post = (name) => fetch(`${{input}}/plain/{case}-${{name}}`, {{ method: 'POST' }});"
    );
    let id = fixture.start_task(&format!("{post}\n{code}")).await;
    fixture.wait_until_parked(&id).await;
    id
}

/// Cancels a task, and returns its report.
async fn cancel(fixture: &ProgramFixture, id: &str) -> Value {
    let path = format!("/api/tasks/{id}/cancel");
    assert_eq!(fixture.post(&path, Value::Null).await.0, 200);
    let mut task = fixture.wait_until_finished(id).await;
    assert_eq!(task["status"], "cancelled", "{task}");
    task["report"].take()
}

#[tokio::test]
async fn the_run_of_a_cancelled_task_is_cancelled_and_is_not_repeated() {
    let fixture = ProgramFixture::single_node().await;
    for (session, cleanup, status, code) in [
        (None, "", "cancelled", "cancelled"),
        (Some("s"), "", "cancelled", "cancelled"),
        (None, "null.undo", "failed", "script_error"),
        (Some("t"), "null.undo", "failed", "script_error"),
    ] {
        let program = format!("try {{ await signal('go') }} finally {{ {cleanup} }}");
        let id = fixture
            .create(json!({"code": program, "session": session}))
            .await;
        fixture.wait_until_parked(&id).await;
        let report = cancel(&fixture, &id).await;
        assert_eq!(report["error"]["code"], code, "{report}");
        let task = fixture.get(&format!("/api/tasks/{id}")).await;
        assert!(!task.to_string().contains("`finally`"), "{task}");

        let listed = fixture.get("/api/executions").await;
        let all = listed["executions"].as_array().expect("a list").iter();
        let runs: Vec<_> = all.filter(|run| run["task_id"] == id).collect();
        // One execution has parked the program, and the newer one has ended it.
        assert_eq!(runs.len(), 2, "{listed}");
        let run_id = runs[0]["execution_id"].as_str().expect("an id");
        let path = format!("/api/executions/{run_id}?wait=10");
        let run = fixture.get(&path).await;
        let end = [&run["status"], &run["error"]["code"]];
        assert_eq!(end, [status, code], "{run}");
        assert!(!run.to_string().contains("`finally`"), "{run}");
        let named = [&run, runs[0], runs[1]].map(|run| run["session"].as_str());
        assert_eq!(named, [session; 3], "{listed}");
        let hint = run["error"]["hint"].as_str().unwrap_or_default();
        assert!(!hint.contains("before the error is kept"), "{run}");
        let is_discarded = hint.contains("nothing that this run changed is kept");
        assert_eq!(is_discarded, session.is_some(), "{run}");
        let path = format!("/api/executions?status={status}");
        let listed = fixture.get(&path).await;
        assert_eq!(listed["executions"][0]["execution_id"], run_id, "{listed}");
    }
}

#[tokio::test]
async fn combinators_pass_a_cancellation_on() {
    let fixture = ProgramFixture::single_node().await;
    let waits = [
        "Promise.allSettled([signal('finance'), signal('legal')])",
        "Promise.all([Promise.allSettled([1, sleep('1d')])])",
        "(class extends Promise {}).allSettled([signal('finance')])",
        "Promise.allSettled([post('hold'), signal('legal')])",
        "Promise.any([signal('finance'), sleep('1d')])",
        "Promise.race([signal('finance'), sleep('1d')])",
    ];
    for (case, wait) in waits.into_iter().enumerate() {
        let code = format!(
            "try {{ await {wait}; await post('pay') }}
            catch (error) {{ try {{ throw error }} finally {{ await Promise.allSettled([post(error.name)]); await post('undo') }} }}"
        );
        let id = start_waiting(&fixture, &case.to_string(), &code).await;
        let report = cancel(&fixture, &id).await;
        let counts = ["pay", "AbortError", "undo"]
            .map(|name| fixture.bank.times_performed(&format!("{case}-{name}")));
        assert_eq!(counts, [0, 1, 1], "{wait}: {report}");
        assert!(!report.to_string().contains("not sent"), "{wait}: {report}");
    }
}

#[tokio::test]
async fn the_first_rejection_does_not_cut_off_other_cleanup() {
    let fixture = ProgramFixture::single_node().await;
    let hold = "const hold = async () => {
        try { await signal('go') } finally { await post('first'); await sleep(10); await post('second') } };";
    for (case, code) in [
        ("all", "await Promise.all([sleep('1d'), hold()])"),
        ("unhandled", "const later = sleep('1d'); await hold()"),
        ("background", "hold(); await sleep('1d')"),
    ] {
        let id = start_waiting(&fixture, case, &format!("{hold} {code}; await post('pay')")).await;
        let report = cancel(&fixture, &id).await;
        let counts = ["pay", "first", "second"]
            .map(|name| fixture.bank.times_performed(&format!("{case}-{name}")));
        assert_eq!(counts, [0, 1, 1], "{case}: {report}");
        assert_eq!(report["error"]["name"], "AbortError", "{case}: {report}");
    }
}

/// Cancels each program while it waits, and expects that it sends `undo` this often and `pay` never. Returns the reports.
async fn assert_only_cleanup_is_sent(
    fixture: &ProgramFixture,
    programs: &[&str],
    undo_count: u32,
) -> Vec<Value> {
    let mut reports = Vec::new();
    for (case, code) in programs.iter().enumerate() {
        let id = start_waiting(fixture, &case.to_string(), code).await;
        let report = cancel(fixture, &id).await;
        let counts =
            ["pay", "undo"].map(|name| fixture.bank.times_performed(&format!("{case}-{name}")));
        assert_eq!(counts, [0, undo_count], "{code}: {report}");
        reports.push(report);
    }
    reports
}

#[tokio::test]
async fn a_caught_cancellation_has_no_side_effects() {
    let fixture = ProgramFixture::single_node().await;
    let programs = [
        "try { await signal('veto', { timeout: '1d' }) } catch { await post('pay') }",
        "try { await signal('a') } catch (error: unknown) { console.error(error) } await post('pay')",
        "await sleep('1d').catch(() => post('pay'))",
        "await new Promise((done) => signal('a').finally(done).catch(() => {})); await post('pay')",
        "const wait = async () => { try { await signal('a') } finally { return } }; await wait(); await post('pay')",
        "try { await signal('a') } catch {} finally { await sleep(1); await null } await post('pay')",
        "try { await signal('a') } catch {} finally { await null } await (async () => { await sleep(1); await post('pay') })()",
        "try { await signal('a') } catch {} await new Promise((done) => setTimeout(() => done(post('pay'))))",
        "let later; try { await signal('a') } catch {} finally { later = () => post('pay') } await later()",
        "const other = signal('b').catch(() => sleep(5)).then(() => post('pay'));
        try { await signal('a') } finally { await other }",
        "let go; const other = (async () => { await new Promise((done) => go = done); await post('pay') })();
        try { await signal('a') } finally { go(); await other }",
        "try { await using it = { async [Symbol.asyncDispose]() { await sleep(1) } }; await signal('a') } catch {} await post('pay')",
        "try { await signal('a') } catch { await ({ [Symbol.asyncDispose]: () => post('pay') })[Symbol.asyncDispose]() }",
        "const storage = new (require('async_hooks').AsyncLocalStorage)();
        try { await signal('a') } catch {} finally { await storage.run(1, sleep, 1) } await post('pay')",
    ];
    let reports = assert_only_cleanup_is_sent(&fixture, &programs, 0).await;
    for (case, report) in reports.iter().enumerate() {
        let named = format!(
            "were not sent: POST {}/plain/{case}-pay",
            fixture.bank.url()
        );
        assert!(report["warnings"].to_string().contains(&named), "{report}");
    }
}

#[tokio::test]
async fn cleanup_and_what_it_calls_have_side_effects() {
    let fixture = ProgramFixture::single_node().await;
    let in_finally = [
        "'é😀'; await post('first'); await sleep(150); await post('undo')",
        "const undo = async (name: string) => { await post('first'); await sleep(1); await post(name) }; await undo('undo')",
        "await Promise.all([post('first').then(() => post('undo'))])",
        "setTimeout(() => setImmediate(() => process.nextTick(() => queueMicrotask(() => post('undo'))))); await sleep(50)",
        "await { then: (done) => post('undo').then(done) }",
        "try { await signal('b', { timeout: 1 }) } catch { await post('undo') }",
        "await new Promise((done) => require('http').request(new URL('/plain/6-undo', input), { method: 'POST' }, done).end())",
    ]
    .map(|cleanup| {
        format!("try {{ await signal('a') }} catch {{}} finally {{ {cleanup} }} await post('pay')")
    });
    let others = [
        "await signal('a').finally(async () => { await sleep(1); await post('undo') }).catch(() => post('pay'))",
        "const release = async () => { await sleep(1); await post('undo') };
        try { await using a = { [Symbol.asyncDispose]: release }, b = { [Symbol.asyncDispose]: () => sleep(1) }; await signal('a') }
        catch { await post('pay') }",
        "let sent; try { using a = { [Symbol.dispose]: () => sent = post('undo') }; await signal('a') } catch {} await sent; await post('pay')",
        "try { await using stack = new AsyncDisposableStack(); stack.defer(() => post('undo')); stack.defer(() => sleep(1)); await signal('a') }
        catch { await post('pay') }",
        "await using a = { [Symbol.asyncDispose]: () => post('undo') }; await signal('a').catch(() => post('pay'))",
        "async function* held() { try { yield } finally { await post('undo') } }
        try { for await (const _ of held()) await signal('a') } catch { await post('pay') }",
        "require('fs').writeFileSync('a.mjs', 'export const hold = async (undo) => { try { await signal(`a`) } finally { await undo() } }');
        await (await import('./a.mjs')).hold(() => post('undo')).catch(() => post('pay'))",
        "require('fs').writeFileSync('a.cjs', 'exports.hold = async (undo) => { try { await signal(`a`) } finally { await undo() } }');
        await require('./a.cjs').hold(() => post('undo')).catch(() => post('pay'))",
        "require('fs').mkdirSync('node_modules/a', { recursive: true });
        require('fs').writeFileSync('node_modules/a/index.js', `
          exports.hold = async (undo) => { try { await signal('a') } finally { await sleep(1); await undo() } };
          exports.sync = (send) => { try {} finally { return send() } };
          exports.later = async (send) => { try { await null } finally { await send() } };
          exports.chained = (send) => Promise.resolve().finally(send)`);
        const { hold, ...others } = require('./node_modules/a');
        try { await hold(() => post('undo')) } catch { await Promise.allSettled(Object.values(others).map((it) => it(() => post('pay')))) }",
    ];
    let programs: Vec<&str> = in_finally
        .iter()
        .map(String::as_str)
        .chain(others)
        .collect();
    assert_only_cleanup_is_sent(&fixture, &programs, 1).await;
}

#[tokio::test]
async fn a_package_does_not_start_its_next_job_as_cleanup() {
    let fixture = ProgramFixture::single_node().await;
    let programs = [
        "try { await job() } finally { next() }",
        "try { await job() } finally { queueMicrotask(() => next()) }",
        "try { await job() } finally { await sleep(1); setTimeout(next) }",
        "await job().finally(() => { next() })",
    ]
    .map(|body| {
        format!(
            "require('fs').mkdirSync('node_modules/queue', {{ recursive: true }});
            require('fs').writeFileSync('node_modules/queue/index.js', `module.exports = (jobs) => {{
              const run = async (job) => {{ {body} }};
              const next = () => jobs.length > 0 && run(jobs.shift()).catch(() => {{}});
              next();
            }}`);
            await new Promise((done) => require('./node_modules/queue')([
              async () => {{ try {{ await signal('a') }} finally {{ await post('undo') }} }},
              async () => {{ await null; await post('pay').then(done, done) }},
            ]))"
        )
    });
    let programs = programs.each_ref().map(String::as_str);
    for report in assert_only_cleanup_is_sent(&fixture, &programs, 1).await {
        assert!(report["warnings"].to_string().contains("-pay"), "{report}");
    }
}

#[tokio::test]
async fn only_a_wait_for_a_timer_counts_as_skipped_cleanup() {
    let fixture = ProgramFixture::single_node().await;
    for (start, is_skipped) in [
        ("setInterval(() => {}, 1e8)", false),
        ("setTimeout(() => post('pay'), 1e8)", false),
        (
            "await Promise.race([signal('b'), new Promise((done) => setTimeout(done, 1e8))])",
            false,
        ),
        (
            "(async () => { await new Promise((done) => setInterval(() => done(), 1e8)) })()",
            true,
        ),
    ] {
        let id = start_waiting(&fixture, "timer", &format!("{start}; await signal('a')")).await;
        let report = cancel(&fixture, &id).await;
        let warns = report["warnings"].to_string().contains("was skipped");
        assert_eq!(warns, is_skipped, "{start}: {report}");
    }
}

#[tokio::test]
async fn cleanup_of_an_earlier_run_survives_a_crash() {
    let mut fixture = ProgramFixture::single_node().await;
    let helpers = "const post = (name) => fetch(`${input}/plain/${name}`, { method: 'POST' });
        const undo = async () => { await signal('undo'); await post('undo') };
        const hold = async () => { try { await signal('go') } finally { await undo() } }; 1";
    fixture.exec("s", helpers).await;
    let code = "try { await hold() } catch { await post('pay') }";
    let id = fixture.create(json!({"code": code, "session": "s"})).await;
    fixture.wait_until_parked(&id).await;
    fixture.command(&["task", "cancel", &id]).await;
    fixture.wait_for_signal_request(&id, "undo").await;
    fixture.crash().await;
    fixture.signal(&id, "undo", json!(0)).await;
    let task = fixture.wait_until_finished(&id).await;
    let counts = ["pay", "undo"].map(|name| fixture.bank.times_performed(name));
    assert_eq!(counts, [0, 1], "{task}");
}

#[tokio::test]
async fn only_cleanup_writes_to_a_mount() {
    let mount = tempfile::tempdir().expect("a directory");
    let mut fleet = Fleet::new();
    fleet.add(
        "n1",
        &[&format!("--mount=data={}:rw", mount.path().display())],
    );
    let fixture = ProgramFixture::start(fleet).await;
    // The second program learns of its cancellation only from its writes.
    let waits = [
        "await signal('go')",
        "await fetch(`${input}/plain/step`, { method: 'POST' }); for (;;) fs.writeFileSync('/mnt/data/busy', '')",
    ];
    for (case, wait) in waits.into_iter().enumerate() {
        let code = format!(
            "const fs = require('fs');
            try {{ {wait} }} catch {{ fs.writeFileSync('/mnt/data/{case}-pay', '') }}
            finally {{ fs.writeFileSync('/mnt/data/{case}-undo', '') }}"
        );
        let id = fixture.start_task(&code).await;
        if case == 0 {
            fixture.wait_until_parked(&id).await;
        } else {
            wait_until("a write", async || mount.path().join("busy").exists()).await;
        }
        let report = cancel(&fixture, &id).await;
        let exist =
            ["pay", "undo"].map(|name| mount.path().join(format!("{case}-{name}")).exists());
        assert_eq!(exist, [false, true], "{report}");
        let warnings = report["warnings"].to_string();
        assert!(warnings.contains("not sent: WRITE /mnt/data"), "{report}");
    }
}

#[tokio::test]
async fn an_older_heap_has_no_side_effects_after_its_cancellation() {
    let Some(released) = binary(7) else { return };
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    let current = std::mem::replace(&mut fleet.members[0].program, released);
    let mut fixture = ProgramFixture::start(fleet).await;
    let code =
        "try { await signal('veto') } catch { await post('pay') } finally { await post('undo') }";
    let id = start_waiting(&fixture, "old", code).await;
    fixture.fleet.stop(0).await;
    fixture.fleet.members[0].program = current;
    fixture.fleet.start(0).await;

    let warnings = cancel(&fixture, &id).await["warnings"].to_string();
    for part in ["were not sent: POST", "old-pay", "old-undo", "older engine"] {
        assert!(warnings.contains(part), "{warnings}");
    }
    assert!(fixture.bank.performed_operations().is_empty());
}
