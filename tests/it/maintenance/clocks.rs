//! Nodes whose system clocks are wrong.

use common::util::clock::now_ms;

use super::*;
use crate::support::clock::skewed_clock;

const DAY_SECS: i64 = 86_400;
const MINUTE_MS: u64 = 60_000;

/// Puts a node's clock ahead. After a call before the node's start, later calls take effect at once.
pub fn set_skew(fleet: &mut Fleet, index: usize, secs: i64) {
    let member = &mut fleet.members[index];
    let file = member.directory.with_extension("skew");
    let draft = member.directory.with_extension("draft");
    std::fs::write(&draft, secs.to_string()).expect("write the skew");
    std::fs::rename(&draft, &file).expect("replace the skew");
    member.environment = vec![
        ("LD_PRELOAD", skewed_clock()),
        ("SKEW_FILE", file.display().to_string()),
    ];
}

async fn start(mut fleet: Fleet) -> Fleet {
    for index in 0..fleet.members.len() {
        set_skew(&mut fleet, index, 0);
    }
    fleet.start_all().await;
    fleet
}

/// Creates a schedule for every second.
async fn create_schedule(fleet: &Fleet) -> Value {
    post(
        fleet,
        0,
        "/api/tasks",
        json!({"code": "1", "cron": "* * * * * *"}),
    )
    .await
}

/// Waits until the schedule has fired twice more by the true time. The leader checks for expired data meanwhile.
async fn wait_for_schedule(fleet: &Fleet, index: usize, schedule: &Value) {
    let soon = now_ms()..now_ms() + 2 * MINUTE_MS;
    wait_until("the schedule to fire", async || {
        let times = fired_times(fleet, index, schedule).await;
        times
            .iter()
            .filter(|time_ms| soon.contains(time_ms))
            .count()
            >= 2
    })
    .await;
}

async fn assert_writes_have_true_time(fleet: &Fleet, index: usize) {
    assert_eq!(fleet.put(index, "clock", json!(1)).await.status(), 200);
    let (_, tag) = fleet.get(index, "/api/tags/clock").await;
    let written_ms = cluster::schedule::time_ms(tag["changed_at"].as_str().expect("a time"));
    assert!(
        written_ms.expect("RFC 3339").abs_diff(now_ms()) < MINUTE_MS,
        "{tag}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_wrong_clock_of_three_changes_nothing() {
    let mut fleet = start(Fleet::three_nodes_unstarted()).await;
    let schedule = create_schedule(&fleet).await;
    let leader = fleet.leader().await;
    for (index, secs) in [
        (leader, 8 * DAY_SECS),
        (leader, -8 * DAY_SECS),
        ((leader + 1) % 3, -120),
    ] {
        set_skew(&mut fleet, index, secs);
        assert_writes_have_true_time(&fleet, index).await;
        let problem = wait_for_problem(&fleet, "clock_offset").await;
        assert!(problem.contains(&fleet.members[index].name), "{problem}");
        wait_for_metric(&fleet, index, "cluster_clock_offset_seconds", |offset| {
            (offset - secs as f64).abs() < 2.0
        })
        .await;
        wait_for_schedule(&fleet, index, &schedule).await;
        fleet.ready(index).await;
        set_skew(&mut fleet, index, 0);
        wait_until_healthy(&fleet).await;
    }
    let times = fired_times(&fleet, 0, &schedule).await;
    assert!(
        times
            .iter()
            .all(|time_ms| time_ms.abs_diff(now_ms()) < 10 * MINUTE_MS),
        "{times:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_in_use_on_a_node_that_is_behind_does_not_expire() {
    let mut fleet = start(Fleet::three_nodes_unstarted()).await;
    let follower = fleet.follower().await;
    set_skew(&mut fleet, follower, -120);
    for name in ["active", "idle"] {
        post(
            &fleet,
            follower,
            "/api/sessions",
            json!({"name": name, "idle_secs": 10}),
        )
        .await;
    }
    let mut count = 0;
    wait_until("the idle session to expire", async || {
        // A pause lets the leader see the session as unused.
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        let has_expired = fleet.get(follower, "/api/sessions/idle").await.0 == 404;
        let body = json!({"session": "active", "code": "globalThis.n = (globalThis.n ?? 0) + 1"});
        count += 1;
        assert_eq!(
            post(&fleet, follower, "/api/exec", body).await["result"],
            count
        );
        has_expired
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_voters_that_disagree_keep_the_agreed_time_and_stay_ready() {
    let mut fleet = start(Fleet::three_nodes_unstarted()).await;
    let schedule = create_schedule(&fleet).await;
    fleet.kill(2);
    fleet.kill(1);
    set_skew(&mut fleet, 1, 8 * DAY_SECS);
    fleet.start(1).await;
    assert_writes_have_true_time(&fleet, 1).await;
    fleet.admin_ok(&["transfer-leader", "n2"]).await;
    wait_for_schedule(&fleet, 1, &schedule).await;
    assert!(
        wait_for_problem(&fleet, "clock_offset")
            .await
            .contains("n2 is 8 days ahead")
    );
    assert!(fleet.is_ready(0).await && fleet.is_ready(1).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_reads_the_clusters_time() {
    let mut fleet = Fleet::three_nodes_unstarted();
    // The library does not affect the static worker, so the true clock must be the one in the minority.
    set_skew(&mut fleet, 0, DAY_SECS);
    set_skew(&mut fleet, 1, DAY_SECS);
    fleet.start_all().await;
    wait_for_metric(&fleet, 2, "cluster_clock_offset_seconds", |offset| {
        offset < -86_000.0
    })
    .await;
    for session in [None, Some("s"), Some("s")] {
        let run = post(
            &fleet,
            2,
            "/api/exec",
            json!({"code": "Date.now()", "session": session}),
        )
        .await;
        let time_ms = run["result"].as_u64().expect("a time");
        assert!(time_ms.abs_diff(now_ms() + 86_400_000) < MINUTE_MS, "{run}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_jump_of_the_only_clock_deletes_nothing_and_schedules_recover() {
    let mut fleet = single_node();
    fleet.add_flags(&["--heap-ttl-secs", "1"]);
    let mut fleet = start(fleet).await;
    let schedule = create_schedule(&fleet).await;
    wait_for_schedule(&fleet, 0, &schedule).await;
    let earlier = fired_times(&fleet, 0, &schedule).await;
    set_skew(&mut fleet, 0, 8 * DAY_SECS);
    wait_until("the schedule to follow the clock", async || {
        let times = fired_times(&fleet, 0, &schedule).await;
        times
            .iter()
            .filter(|time_ms| **time_ms > now_ms() + MINUTE_MS)
            .count()
            >= 3
    })
    .await;
    set_skew(&mut fleet, 0, 0);
    wait_for_schedule(&fleet, 0, &schedule).await;
    // Finished tasks expire after seven days.
    let retained = fired_times(&fleet, 0, &schedule).await;
    assert!(earlier.iter().all(|time_ms| retained.contains(time_ms)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_that_goes_back_and_returns_fires_no_past_occurrence() {
    let mut fleet = start(single_node()).await;
    // 29 February is too rare to pass during the test.
    let schedule = post(
        &fleet,
        0,
        "/api/tasks",
        json!({"code": "1", "cron": "0 0 29 2 *"}),
    )
    .await;
    let path = format!(
        "/api/tasks/{}",
        schedule["task_id"].as_str().expect("an id")
    );
    for (secs, is_original) in [(-3650 * DAY_SECS, false), (0, true)] {
        set_skew(&mut fleet, 0, secs);
        wait_until("the next time to change", async || {
            (fleet.get(0, &path).await.1["run_at"] == schedule["run_at"]) == is_original
        })
        .await;
    }
    assert!(fired_times(&fleet, 0, &schedule).await.is_empty());
}
