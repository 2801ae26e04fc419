//! A majority that is well connected serves, whatever the links of the other nodes do.

use std::time::Duration;

use serde_json::json;

use super::fleet::Fleet;
use super::partitions::{INCREMENT, fleet_with, heal, others, run, text, wires};
use super::wire::Link;
use crate::support::wait_until;

/// Three nodes with the default timings, whose leases outlast the test.
async fn fleet() -> Fleet {
    fleet_with(
        "--heartbeat-ms 100 --election-ms-min 300 --election-ms-max 600 --node-lease-secs 300",
    )
    .await
}

fn slow(delay_ms: u64) -> Link {
    Link::Slow(Duration::from_millis(delay_ms))
}

async fn await_successor(fleet: &Fleet, old: usize) {
    wait_until("another leader", async || fleet.leader().await != old).await;
}

async fn await_status(fleet: &Fleet, exit_code: i32, phrases: &[&str]) {
    wait_until(&format!("admin status to say {phrases:?}"), async || {
        let status = fleet.admin(&["status"]).await;
        status.code == Some(exit_code) && phrases.iter().all(|phrase| status.out.contains(phrase))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_distant_leader_hands_over() {
    let fleet = fleet().await;
    let leader = fleet.leader().await;
    wires(&fleet).set(leader, slow(50));
    await_successor(&fleet, leader).await;
    for (count, node) in (1..).zip(others(leader)) {
        let key = count.to_string();
        assert_eq!(run(&fleet, node, &key, INCREMENT).await, count);
    }
    assert_eq!(run(&fleet, leader, "distant", INCREMENT).await, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_late_or_lost_replies_is_replaced() {
    let fleet = fleet().await;
    for (count, link) in (1..).zip([slow(400), slow(750), slow(1500), slow(4000), Link::Cut]) {
        println!("{link:?}");
        let leader = fleet.leader().await;
        let before = run(
            &fleet,
            leader,
            &format!("before-{count}"),
            "globalThis.n ?? 0",
        )
        .await;
        assert_eq!(before, count - 1);
        for follower in others(leader) {
            wires(&fleet).set_direction(follower, leader, link);
        }
        await_successor(&fleet, leader).await;
        let key = count.to_string();
        assert_eq!(run(&fleet, others(leader)[0], &key, INCREMENT).await, count);
        heal(&fleet).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_very_distant_follower_releases_its_sessions() {
    let fleet = fleet().await;
    let owner = fleet.follower().await;
    assert_eq!(run(&fleet, owner, "first", INCREMENT).await, 1);
    wires(&fleet).set(owner, slow(375));
    wait_until("/readyz to fail", async || {
        text(&fleet, owner, "/readyz").await == (503, "isolated\n".to_owned())
    })
    .await;
    assert_eq!(run(&fleet, others(owner)[0], "second", INCREMENT).await, 2);
    let (_, session) = fleet.get(others(owner)[0], "/api/sessions/s").await;
    assert_ne!(session["node"], json!(fleet.members[owner].name));
    await_status(&fleet, 1, &["a round trip takes", "--heartbeat-ms"]).await;
    heal(&fleet).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_names_the_settings_if_all_links_are_slow() {
    let fleet = fleet().await;
    let slow_down_all = |delay_ms| (0..3).for_each(|node| wires(&fleet).set(node, slow(delay_ms)));
    slow_down_all(50);
    await_status(&fleet, 0, &["to reach a majority", "--heartbeat-ms"]).await;
    for node in 0..3 {
        let key = node.to_string();
        assert_eq!(run(&fleet, node, &key, INCREMENT).await, node + 1);
    }
    for delay_ms in [200, 500] {
        slow_down_all(delay_ms);
        await_status(&fleet, 1, &["less than 300 ms", "--heartbeat-ms"]).await;
    }
    heal(&fleet).await;
    assert_eq!(run(&fleet, 0, "healed", INCREMENT).await, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_manuals_timings_serve_across_continents() {
    let fleet = fleet_with(
        "--heartbeat-ms 400 --election-ms-min 1500 --election-ms-max 3000 --node-lease-secs 10",
    )
    .await;
    for node in 0..3 {
        wires(&fleet).set(node, slow(150));
    }
    for node in 0..3 {
        let key = node.to_string();
        assert_eq!(run(&fleet, node, &key, INCREMENT).await, node + 1);
    }
    await_status(&fleet, 0, &[]).await;
}
