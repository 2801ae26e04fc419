//! A cancellation stops the code after a wait, and lets all clean-up code finish.

use serde_json::Value;

use super::ProgramFixture;
use crate::access::released::binary;
use crate::cluster::fleet::Fleet;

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
            catch (error) {{ await Promise.allSettled([post(error.name)]); await post('undo'); throw error }}"
        );
        let id = start_waiting(&fixture, &case.to_string(), &code).await;
        let report = cancel(&fixture, &id).await;
        let counts = ["pay", "AbortError", "undo"]
            .map(|name| fixture.bank.times_performed(&format!("{case}-{name}")));
        assert_eq!(counts, [0, 1, 1], "{wait}: {report}");
        assert!(!report.to_string().contains("caught"), "{wait}: {report}");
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

#[tokio::test]
async fn calls_after_a_caught_cancellation_are_reported() {
    let fixture = ProgramFixture::single_node().await;
    let code = "await sleep('1d').catch(() => {}); await post('after')";
    let id = start_waiting(&fixture, "caught", code).await;
    let warnings = cancel(&fixture, &id).await["warnings"].to_string();
    assert!(
        warnings.contains("caught its cancellation") && warnings.contains("POST"),
        "{warnings}"
    );
    for (case, code) in [
        "await new Promise(done => signal('a').finally(done)); await post('after')",
        "const b = signal('b'); await signal('a').catch(() => {}); await post('after'); await b",
        "await signal('a').catch(() => {}); await post('after'); throw new Error('later')",
        "await Promise.all([signal('a').catch(() => post('after')), signal('b')])",
    ]
    .into_iter()
    .enumerate()
    {
        let id = start_waiting(&fixture, &case.to_string(), code).await;
        let warnings = cancel(&fixture, &id).await["warnings"].to_string();
        assert!(
            warnings.contains("after the cancellation") && warnings.contains("POST"),
            "{code}: {warnings}"
        );
    }
}

#[tokio::test]
async fn an_older_heap_cannot_pay_after_its_cancellation() {
    let Some(released) = binary(6) else { return };
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    let current = std::mem::replace(&mut fleet.members[0].program, released);
    let mut fixture = ProgramFixture::start(fleet).await;
    let absorbs = "await Promise.allSettled([signal('finance')]); await post('pay')";
    let absorbing = start_waiting(&fixture, "absorbs", absorbs).await;
    let cleans = "try { await signal('finance') } finally { await post('undo') }";
    let cleaning = start_waiting(&fixture, "cleans", cleans).await;
    fixture.fleet.stop(0).await;
    fixture.fleet.members[0].program = current;
    fixture.fleet.start(0).await;

    let warnings = cancel(&fixture, &absorbing).await["warnings"].to_string();
    assert!(warnings.contains("were not sent: POST"), "{warnings}");
    assert_eq!(fixture.bank.times_performed("absorbs-pay"), 0);
    cancel(&fixture, &cleaning).await;
    assert_eq!(fixture.bank.times_performed("cleans-undo"), 1);
}
