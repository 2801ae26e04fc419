//! Tests that maintenance does work in proportion to what has changed, as the node's log reports it.

use futures::future::join_all;
use serde_json::json;

use crate::access::person::Person;
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

async fn start_node() -> (Fleet, Person) {
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--verify-states=false"]);
    fleet.environment = vec![("RUST_LOG", "info,mcp_v8_sessions::trim=debug".to_owned())];
    fleet.start_all().await;
    let client = Person::at(fleet.members[0].url(""));
    (fleet, client)
}

/// The numbers that follow `field=` in the lines of the log that contain `message`.
fn logged_numbers(fleet: &Fleet, message: &str, field: &str) -> Vec<usize> {
    let log = fleet.members[0].log();
    let lines = log.lines().filter(|line| line.contains(message));
    let values =
        lines.filter_map(|line| line.split_once(&format!("{field}="))?.1.split(' ').next());
    values.filter_map(|value| value.parse().ok()).collect()
}

#[tokio::test]
async fn the_history_limit_surveys_only_what_has_changed_or_aged() {
    const IDLE_SESSIONS: usize = 800;
    let (mut fleet, client) = start_node().await;
    for batch in Vec::from_iter(0..IDLE_SESSIONS).chunks(40) {
        let names = batch
            .iter()
            .map(|number| json!({"name": format!("idle-{number}")}));
        join_all(names.map(|body| client.succeeds("POST /api/sessions", body))).await;
    }
    for code in ["var n = 1", "n++", "n++"] {
        client.runs("old", code).await;
    }
    client
        .succeeds(
            "POST /api/sessions",
            json!({"name": "old-fork", "from": "old"}),
        )
        .await;
    client.runs("old", "n++").await;
    fleet.kill(0);
    fleet.configure("[history]\ntrim-interval-secs = 2\nruns-max = 4\nage-secs-max = 12");
    fleet.start_all().await;
    let client = Person::at(fleet.members[0].url(""));
    let surveyed = || logged_numbers(&fleet, "surveyed the histories", "sessions");
    let wait_for_runs = async |session: &str, first_number: u64| {
        wait_until(
            &format!("{session} to start at run {first_number}"),
            async || {
                let log = client.get(&format!("/api/sessions/{session}/log")).await;
                let oldest = log["commits"].as_array().and_then(|commits| commits.last());
                oldest.and_then(|commit| commit["number"].as_u64()) >= Some(first_number)
            },
        )
        .await;
    };
    wait_until("the first round", async || !surveyed().is_empty()).await;
    assert_eq!(surveyed()[0], IDLE_SESSIONS + 2);

    for _ in 0..6 {
        client.runs("used", "1").await;
    }
    wait_for_runs("used", 3).await;
    // The fork needs run 3, so both histories start there.
    wait_for_runs("old-fork", 3).await;
    wait_for_runs("old", 3).await;
    wait_until("a round with nothing to do", async || {
        surveyed().last() < Some(&25)
    })
    .await;
    let rounds = surveyed();
    assert!(
        16 * rounds.len() < IDLE_SESSIONS,
        "the sweep must not have reached them: {rounds:?}"
    );
}

#[tokio::test]
async fn erasures_that_are_requested_together_share_a_rewrite() {
    let (fleet, client) = start_node().await;
    let names: Vec<_> = (0..8).map(|number| format!("s{number}")).collect();
    for name in &names {
        client.runs(name, "var n = 1").await;
    }
    let erase = async |name: &String| fleet.admin_ok(&["erase", "session", name, "--yes"]).await;
    join_all(names.iter().map(erase)).await;
    let rewrites = logged_numbers(&fleet, "rewrote the state for erasures", "erasures");
    assert_eq!(rewrites.iter().sum::<usize>(), names.len(), "{rewrites:?}");
    // On a busy machine, one command may start late.
    assert!(rewrites.len() <= 2, "{rewrites:?}");
}
