//! Node faults under concurrent reads and writes through all nodes. No acknowledged write is lost, no write takes
//! effect twice, the history is linearizable (see `linear`), and writes resume soon afterwards. A test also fails if
//! its fault missed the target.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::fleet::Fleet;
use super::history::History;
use super::linear;
use super::load::Load;
use super::wire::Link;
use crate::support::{PATIENCE, assert_within, program, run, skip, wait_until};

/// How long clients run before, during and after a fault.
const LOAD_PHASE: Duration = Duration::from_secs(1);

/// Minimum number of acknowledged writes in a history.
const WRITES_MIN: u64 = 50;

/// Lets the clients run for `time`.
async fn run_load_for(load: &Load, time: Duration) {
    let until = load.now() + time;
    wait_until("the clients to work", async || load.now() >= until).await;
}

/// Ends a scenario: checks that all nodes serve requests, the history is linearizable and all states are equal.
async fn verify_recovery(fleet: &Fleet, load: Load) -> History {
    for index in 0..fleet.members.len() {
        fleet.ready(index).await;
    }
    for index in 0..fleet.members.len() {
        wait_until("writes through each node", async || {
            fleet.put(index, "settled", json!(index)).await.status() == 200
        })
        .await;
    }
    // A history with few writes proves nothing, and a slow machine needs longer to produce enough.
    wait_until("the clients to write", async || {
        load.acknowledged() > WRITES_MIN
    })
    .await;
    let history = load.end().await;
    if let Some(fault) = linear::find_violation(&history) {
        panic!("{fault}");
    }
    fleet.assert_same_state().await;
    history
}

/// Waits until the cluster reports all nodes as alive.
async fn wait_until_all_alive(fleet: &Fleet) {
    wait_until("all nodes to be alive", async || {
        let status = fleet.status().await;
        let members = status["members"].as_array().cloned().unwrap_or_default();
        !members.is_empty() && members.iter().all(|member| member["alive"] == true)
    })
    .await;
}

/// Returns whether `admin members`, sent to the nodes in `asked`, reports the node `name` as down.
async fn is_down(fleet: &Fleet, asked: &[usize], name: &str) -> bool {
    let endpoints: Vec<_> = asked
        .iter()
        .map(|index| fleet.members[*index].endpoint())
        .collect();
    let mut command = program();
    command.args(["admin", "--timeout-secs", "5"]);
    command.args(["--endpoints", &endpoints.join(",")]);
    let told = run(command.args(["-o", "json", "members"])).await;
    let told: Value = serde_json::from_str(&told.out).unwrap_or_default();
    let members = told["members"].as_array().cloned().unwrap_or_default();
    let down = |it: &Value| it["name"] == name && it["alive"] == false;
    members.iter().any(down)
}

async fn highest_term(fleet: &Fleet) -> u64 {
    let status = fleet.status().await;
    let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
    nodes
        .iter()
        .filter_map(|node| node["term"].as_u64())
        .max()
        .unwrap_or(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_killed_leader() {
    let mut fleet = Fleet::start_three_nodes().await;
    let load = Load::start(&fleet);
    run_load_for(&load, LOAD_PHASE).await;
    let (leader, term) = (fleet.leader().await, highest_term(&fleet).await);
    let from = load.now();
    fleet.kill(leader);
    let next = fleet.leader().await;
    assert_ne!(next, leader, "the fault missed the leader");
    run_load_for(&load, LOAD_PHASE).await;
    fleet.start(leader).await;
    let to = load.now();
    let history = verify_recovery(&fleet, load).await;
    assert!(highest_term(&fleet).await > term, "no election took place");
    println!(
        "longest time without a write: {:?}",
        history.longest_write_gap(from, to)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaces_leader_with_closed_port_before_lease_expires() {
    // The read lease lasts 3 s, and the full leader lease lasts 20 s from the last heartbeat.
    const TIMES: &str =
        "--heartbeat-ms 1000 --election-ms-min 3000 --election-ms-max 20000 --node-lease-secs 60";
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        member.flags.extend(TIMES.split(' ').map(str::to_owned));
    }
    fleet.start_all().await;
    let leader = fleet.leader().await;
    // A follower gives up on a leader only after it has heard from it.
    assert_eq!(fleet.put(leader, "before", json!(1)).await.status(), 200);
    fleet.assert_same_state().await;
    let begun = std::time::Instant::now();
    fleet.kill(leader);
    let other = (leader + 1) % 3;
    wait_until("the other nodes to elect a leader", async || {
        fleet.put(other, "after", json!(1)).await.status() == 200
    })
    .await;
    let took = begun.elapsed();
    assert!(took < Duration::from_secs(18), "{took:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_killed_follower() {
    let mut fleet = Fleet::start_three_nodes().await;
    let load = Load::start(&fleet);
    run_load_for(&load, LOAD_PHASE).await;
    let (follower, leader) = (fleet.follower().await, fleet.leader().await);
    fleet.kill(follower);
    run_load_for(&load, LOAD_PHASE).await;
    assert_eq!(
        fleet.leader().await,
        leader,
        "the remaining nodes must keep the same leader"
    );
    fleet.start(follower).await;
    verify_recovery(&fleet, load).await;
}

/// A frozen leader resumes to find queued reads and old follower acknowledgements. These acknowledgements do not prove
/// that it still leads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deposed_frozen_leader_serves_no_stale_reads() {
    const READS: usize = 32;
    let fleet = Fleet::start_three_nodes().await;
    for round in 0..rounds() {
        let load = Load::start(&fleet);
        run_load_for(&load, LOAD_PHASE).await;
        let leader = fleet.leader().await;
        assert_eq!(fleet.put(leader, "round", json!("old")).await.status(), 200);
        fleet.members[leader].signal(Signal::STOP);
        wait_until("a write without the frozen leader", async || {
            let written = fleet.put((leader + 1) % 3, "round", json!(round)).await;
            written.status() == 200
        })
        .await;
        let reads = (0..READS).map(|_| fleet.get(leader, "/api/tags/round"));
        let wake = async {
            // One more write gives the reads time to reach the frozen leader's socket.
            let written = fleet.put((leader + 1) % 3, "round", json!(round)).await;
            assert_eq!(written.status(), 200);
            fleet.members[leader].signal(Signal::CONT);
        };
        let (replies, ()) = tokio::join!(futures::future::join_all(reads), wake);
        for (status, reply) in replies {
            assert!(status != 200 || reply["value"] == round, "{reply}");
        }
        verify_recovery(&fleet, load).await;
    }
}

/// Number of rounds to run: 1, unless the environment variable `FAULTS_ROUNDS` is set.
fn rounds() -> u64 {
    std::env::var("FAULTS_ROUNDS").map_or(1, |text| text.parse().expect("a number"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_leader_frozen_for_ten_seconds() {
    let fleet = Fleet::start_three_nodes().await;
    let load = Load::start(&fleet);
    run_load_for(&load, LOAD_PHASE).await;
    let leader = fleet.leader().await;
    let name = fleet.members[leader].name.clone();
    fleet.members[leader].signal(Signal::STOP);
    let others: Vec<_> = (0..3).filter(|index| *index != leader).collect();
    let frozen_at = load.now();
    // `admin status` gives the frozen node only two seconds to respond. The bound below allows for a busy machine.
    let told = fleet.admin(&["status"]).await;
    assert_eq!(told.code, Some(1), "{}", told.out);
    assert!(told.out.contains(&name), "{}", told.out);
    let asked = load.now() - frozen_at;
    assert!(
        asked < Duration::from_secs(10),
        "admin status took {asked:?}"
    );
    // The other nodes end its incarnation and elect a new leader.
    wait_until("the cluster to mark the node as down", async || {
        is_down(&fleet, &others[..1], &name).await
            && load.now() >= frozen_at + Duration::from_secs(10)
    })
    .await;
    fleet.members[leader].signal(Signal::CONT);
    wait_until_all_alive(&fleet).await;
    assert_ne!(fleet.leader().await, leader, "the fault missed the leader");
    verify_recovery(&fleet, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_isolated_leader() {
    let mut fleet = Fleet::three_proxied_nodes_unstarted().await;
    fleet.has_production_timing = true;
    fleet.add_flags(&["--node-lease-secs", "3"]);
    fleet.start_all().await;
    let load = Load::start(&fleet);
    run_load_for(&load, LOAD_PHASE).await;
    let leader = fleet.leader().await;
    let wires = fleet.wires.as_ref().expect("the fleet has proxies");
    wires.set(leader, Link::Cut);
    let others: Vec<_> = (0..3).filter(|index| *index != leader).collect();
    wait_until("the other nodes to elect a leader", async || {
        fleet.put(others[0], "elected", json!(1)).await.status() == 200
    })
    .await;
    // The isolated leader cannot commit anything.
    let alone = fleet.put(leader, "alone", json!(1)).await.status().as_u16();
    assert!([503, 504].contains(&alone), "{alone}");
    // Its incarnation ends, and `admin members` reports that even when the isolated node is the first endpoint.
    let (name, asked) = (&fleet.members[leader].name, [leader, others[0], others[1]]);
    wait_until("the other nodes to mark it as down", async || {
        is_down(&fleet, &asked, name).await
    })
    .await;
    wires.heal();
    wait_until_all_alive(&fleet).await;
    verify_recovery(&fleet, load).await;
    let (status, elected) = fleet.get(leader, "/api/tags/elected").await;
    assert_eq!((status.as_u16(), &elected["value"]), (200, &json!(1)));
    // The isolated leader heard from no peer for longer than the lease, but must not declare its peers dead.
    let log = fleet.members[leader].log();
    assert!(!log.contains("marking it down"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_slow_and_lossy_links() {
    let fleet = Fleet::start_three_proxied_nodes().await;
    let load = Load::start(&fleet);
    run_load_for(&load, LOAD_PHASE).await;
    let wires = fleet.wires.as_ref().expect("the fleet has proxies");
    let from = load.now();
    for node in 0..3 {
        wires.set(node, Link::Lossy);
    }
    run_load_for(&load, 4 * LOAD_PHASE).await;
    let to = load.now();
    wires.heal();
    let history = verify_recovery(&fleet, load).await;
    let slow = history
        .0
        .iter()
        .filter(|call| (from..to).contains(&call.start));
    let slowest = slow.filter_map(|call| Some(call.end? - call.start)).max();
    assert!(
        slowest > Some(Duration::from_millis(40)),
        "the links were not slow: {slowest:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_killing_all_nodes_at_once() {
    let mut fleet = Fleet::start_three_nodes().await;
    let load = Load::start(&fleet);
    run_load_for(&load, LOAD_PHASE).await;
    for index in 0..3 {
        fleet.kill(index);
    }
    fleet.start_all().await;
    run_load_for(&load, LOAD_PHASE).await;
    verify_recovery(&fleet, load).await;
}

/// Wipes the volume of the first node, which formed the cluster. The node must not form a second cluster. It logs the
/// recovery command, and after that command it rejoins with all data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaces_node_with_lost_disk() {
    let mut fleet = Fleet::start_three_nodes().await;
    let load = Load::start(&fleet);
    run_load_for(&load, LOAD_PHASE).await;
    fleet.kill(0);
    std::fs::remove_dir_all(&fleet.members[0].directory).expect("the directory can be removed");
    fleet.launch(0);
    let status = fleet.wait_for_exit(0).await;
    assert!(!status.success());
    let log = fleet.members[0].log();
    assert!(log.contains("mcp-v8 admin members replace n1"), "{log}");

    fleet.leader().await;
    let told = fleet.admin(&["members", "replace", "n1"]).await;
    if told.code != Some(0) {
        // The node's lease has not expired yet.
        assert!(
            told.err.contains("appears to be running"),
            "{} {}",
            told.out,
            told.err
        );
        wait_until("the node's incarnation to end", async || {
            fleet.admin(&["members", "replace", "n1"]).await.code == Some(0)
        })
        .await;
    }
    std::fs::remove_dir_all(&fleet.members[0].directory).ok();
    fleet.start(0).await;
    fleet.admin_ok(&["members", "wait", "n1"]).await;
    verify_recovery(&fleet, load).await;
}

/// A node with disk monitoring disabled stops on a full disk instead of losing data. The other nodes keep working, and
/// the node rejoins once it has free space.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_stops_on_unmonitored_full_disk_and_rejoins() {
    let mut fleet = Fleet::start_three_nodes().await;
    let victim = fleet.follower().await;
    let directory = fleet.members[victim].directory.clone();
    fleet.stop(victim).await;
    let unwatched = ["--disk-free-min-mb", "0"].map(str::to_owned);
    fleet.members[victim].flags.extend(unwatched);
    // Give the node its own file system, slightly larger than its data. Mounting needs privileges that may be missing.
    let kept = directory.with_extension("kept");
    std::fs::rename(&directory, &kept).expect("the directory can be renamed");
    std::fs::create_dir(&directory).expect("the directory can be created");
    let mounted = std::process::Command::new("mount")
        .args(["-t", "tmpfs", "-o", "size=24m", "tmpfs"])
        .arg(&directory)
        .status();
    if !mounted.is_ok_and(|status| status.success()) {
        return skip("mounting a tmpfs needs root");
    }
    let _unmount = Unmount(directory.clone());
    copy_sparse(&kept, &directory);
    fleet.start(victim).await;
    // Another file takes most of the remaining space.
    let free = rustix::fs::statvfs(&directory).expect("the tmpfs is mounted");
    let most = (free.f_bavail * free.f_frsize).saturating_sub(2 << 20);
    let filler = std::fs::File::create(directory.join("filler")).expect("the file can be written");
    let flags = rustix::fs::FallocateFlags::empty();
    rustix::fs::fallocate(&filler, flags, 0, most.max(1)).expect("the space can be allocated");
    let load = Load::start(&fleet);
    let leader = fleet.leader().await;
    let large = "x".repeat(60_000);
    // Write until the disk is full.
    let mut count = 0;
    assert_within("the disk to be full", 2 * PATIENCE, async || {
        count += 1;
        fleet
            .put(leader, &format!("large-{}", count % 400), json!(large))
            .await;
        fleet.members[victim].log().contains("cannot continue") || !fleet.is_ready(victim).await
    })
    .await;
    let status = fleet.wait_for_exit(victim).await;
    assert!(!status.success(), "a node with a full disk has to stop");
    let resized = std::process::Command::new("mount")
        .args(["-o", "remount,size=512m"])
        .arg(&directory)
        .status();
    assert!(resized.expect("mount runs").success());
    fleet.start(victim).await;
    verify_recovery(&fleet, load).await;
    fleet.kill(victim);
}

pub struct Unmount(pub std::path::PathBuf);

impl Drop for Unmount {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount")
            .arg("-l")
            .arg(&self.0)
            .status();
    }
}

/// Copies a directory as sparse files, so that the log's preallocated space is not allocated in the copy.
pub fn copy_sparse(from: &std::path::Path, to: &std::path::Path) {
    let copied = std::process::Command::new("cp")
        .args(["-a", "--sparse=always"])
        .arg(from.join("."))
        .arg(to)
        .status();
    assert!(copied.expect("cp runs").success());
}

/// A node that joins after the log was purged receives a snapshot and ends up with the leader's state hash.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_after_the_log_was_purged() {
    let mut fleet = Fleet::start_three_nodes().await;
    let load = Load::start(&fleet);
    run_load_for(&load, LOAD_PHASE).await;
    for name in ["n1", "n2", "n3"] {
        fleet.admin_ok(&["snapshot", name]).await;
        fleet.admin_ok(&["purge", name]).await;
    }
    let leader = fleet.members[fleet.leader().await].endpoint();
    let joined = fleet.add("n4", &["--join", &leader]);
    fleet.start(joined).await;
    fleet.admin_ok(&["members", "wait", "n4"]).await;
    let status = fleet.status().await;
    let nodes = status["nodes"].as_array().expect("a list");
    let of_new = nodes
        .iter()
        .find(|node| node["name"] == "n4")
        .expect("the new node is listed");
    assert!(
        of_new["purged_index"].as_u64() > Some(0),
        "the new node received the log instead of a snapshot: {of_new}"
    );
    verify_recovery(&fleet, load).await;
}
