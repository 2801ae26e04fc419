//! A durable program disposes of its top-level resources, or warns that it could not.

use serde_json::json;

use super::ProgramFixture;
use crate::cluster::fleet::Fleet;

/// Declares a resource whose disposal waits for the signal `release` and then sends the request `name`.
fn resource(name: &str) -> String {
    format!(
        "await using lease = {{ async [Symbol.asyncDispose]() {{
            await signal('release'); await fetch(input + '/plain/{name}', {{ method: 'POST' }}) }} }};"
    )
}

#[tokio::test]
async fn disposal_survives_a_crash_and_keeps_the_result() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--while-waiting=overtake"]);
    let mut fixture = ProgramFixture::start(fleet).await;
    let code = format!(
        "{} [await signal('go') as number, NaN]",
        resource("released")
    );
    let id = fixture.create(json!({"code": code, "session": "s"})).await;
    fixture.wait_until_parked(&id).await;
    // Another run in the session must not dispose of the task's resources.
    assert_eq!(fixture.exec("s", "using other = null; 1").await, 1);
    fixture.signal(&id, "go", json!(7)).await;
    fixture.wait_for_signal_request(&id, "release").await;
    fixture.crash().await;
    fixture.signal(&id, "release", json!(0)).await;
    let report = &fixture.wait_until_finished(&id).await["report"];
    assert_eq!(report["result"], json!([7, null]), "{report}");
    assert!(
        report["warnings"].to_string().contains("result[1] (NaN)"),
        "{report}"
    );
    assert_eq!(fixture.bank.times_performed("released"), 1);
}

#[tokio::test]
async fn cancellation_disposes_or_warns() {
    let fixture = ProgramFixture::single_node().await;
    for (name, wait, warns) in [
        ("sleep", "sleep('1d')", false),
        (
            "timer",
            "new Promise((resolve) => setTimeout(resolve, 1e8))",
            true,
        ),
        ("module", "require('timers/promises').setTimeout(1e8)", true),
    ] {
        let id = fixture
            .start_task(&format!("{} await {wait}", resource(name)))
            .await;
        fixture.wait_until_parked(&id).await;
        fixture.command(&["task", "cancel", &id]).await;
        fixture.wait_for_signal_request(&id, "release").await;
        fixture.signal(&id, "release", json!(0)).await;
        let task = fixture.wait_until_finished(&id).await;
        assert_eq!(task["report"]["error"]["name"], "AbortError", "{task}");
        assert_eq!(task.to_string().contains("was skipped"), warns, "{task}");
        assert_eq!(fixture.bank.times_performed(name), 1);
    }

    let code = format!("{} await sleep('1d')", resource("never"));
    let overdue = fixture
        .create(json!({"code": code, "deadline": "1s"}))
        .await;
    let forced = fixture.start_task(&code).await;
    fixture.wait_until_parked(&forced).await;
    fixture
        .command(&["task", "cancel", &forced, "--force"])
        .await;
    for id in [overdue, forced] {
        let task = fixture.wait_until_finished(&id).await;
        assert!(
            task["warnings"].to_string().contains("was skipped"),
            "{task}"
        );
    }
}
