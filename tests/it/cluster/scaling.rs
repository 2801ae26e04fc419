//! Automatic membership: compute nodes, the voter target, lost disks and changed addresses.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::fleet::Fleet;
use crate::support::{reserve_port, wait_until};

/// Waits until the leader has exactly these voters and learners, and returns its status.
async fn wait_for_members(fleet: &Fleet, voters: usize, learners: usize) -> Value {
    let mut status = Value::Null;
    let subject = format!("{voters} voters and {learners} learners");
    wait_until(&subject, async || {
        status = fleet.status().await;
        status["problems"] == json!([])
            && status["voters"] == voters
            && status["members"].as_array().map(Vec::len) == Some(voters + learners)
    })
    .await;
    status
}

fn id_of(status: &Value, name: &str) -> u64 {
    let members = status["members"].as_array().expect("a list of members");
    let member = members.iter().find(|member| member["name"] == name);
    member
        .and_then(|member| member["node"].as_u64())
        .expect("the node is a member")
}

fn lose_disk(fleet: &mut Fleet, index: usize) {
    fleet.kill(index);
    std::fs::remove_dir_all(&fleet.members[index].directory).expect("the directory can be removed");
}

async fn assert_start_fails(fleet: &mut Fleet, index: usize, message: &str) {
    fleet.launch(index);
    assert!(!fleet.wait_for_exit(index).await.success());
    assert!(fleet.members[index].log().contains(message), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compute_node_needs_no_operator() {
    let mut fleet = Fleet::new();
    fleet
        .environment
        .push(("MCP_V8_NODE_LEASE_SECS", "4".to_owned()));
    fleet.add("n1", &["--remove-after-secs", "3"]);
    let seed = fleet.members[0].endpoint();
    let compute = fleet.add("c1", &["--compute", "--join", &seed]);
    fleet.start_all().await;
    let first_id = id_of(&wait_for_members(&fleet, 1, 1).await, "c1");
    let promotion = fleet.admin(&["members", "promote", "c1"]).await;
    assert!(promotion.err.contains("never votes"), "{}", promotion.err);
    assert_eq!(fleet.put(compute, "before", json!(1)).await.status(), 200);
    let url = fleet.members[compute].url("/api/exec");
    let reply = fleet
        .client
        .post(url)
        .json(&json!({"code": "1"}))
        .send()
        .await;
    let execution: Value = reply.expect("a response").json().await.expect("JSON");
    let execution = execution["execution_id"].as_str().expect("an execution id");

    // The name is reused, but the id is not, so the old node's executions are reported as lost.
    lose_disk(&mut fleet, compute);
    fleet.start(compute).await;
    assert!(id_of(&wait_for_members(&fleet, 1, 1).await, "c1") > first_id);
    let (status, _) = fleet
        .get(compute, &format!("/api/executions/{execution}"))
        .await;
    assert_eq!(status, 410);

    // A node that was removed while it was alive exits, and its next start joins again.
    fleet.members[compute].signal(Signal::STOP);
    wait_until("the silent node's removal", async || {
        fleet.members[0].log().matches("c1 was removed").count() == 2
    })
    .await;
    fleet.members[compute].signal(Signal::CONT);
    assert!(!fleet.wait_for_exit(compute).await.success());
    fleet.start(compute).await;
    assert_eq!(fleet.get(compute, "/api/tags/before").await.1["value"], 1);

    assert!(fleet.stop(compute).await.success());
    assert!(fleet.members[compute].log().contains("left the cluster"));
    wait_for_members(&fleet, 1, 0).await;

    // A compute node takes over neither the name nor the directory of a voter.
    let namesake = fleet.add("n1", &["--compute", "--join", &seed]);
    assert_start_fails(&mut fleet, namesake, "another data directory").await;
    fleet.kill(0);
    fleet.members[0].flags = fleet.members[namesake].flags.clone();
    assert_start_fails(&mut fleet, 0, "--compute=false").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_a_voter_names_the_learner_that_can_replace_it() {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.environment.push(("MCP_V8_VOTERS", "3".to_owned()));
    let extra = fleet.add("n4", &[]);
    fleet.members[extra].flags = fleet.members[0].flags.clone();
    fleet.start_all().await;
    wait_for_members(&fleet, 3, 1).await;

    let removal = fleet.admin(&["members", "remove", "n3"]).await;
    assert_eq!(removal.code, Some(0), "{}", removal.err);
    assert!(removal.err.contains("promote n4"), "{}", removal.err);
    fleet.wait_for_exit(2).await;
    fleet.admin_ok(&["members", "promote", "n4"]).await;
    wait_until("three voters", async || {
        fleet.status().await["failures_tolerated"] == 1
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_configuration_forms_repairs_and_moves_a_cluster() {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.environment.push(("MCP_V8_VOTERS", "3".to_owned()));
    fleet
        .environment
        .push(("MCP_V8_REMOVE_AFTER_SECS", "3".to_owned()));
    let extra = fleet.add("n4", &[]);
    fleet.members[extra].flags = fleet.members[0].flags.clone();
    fleet.start_all().await;
    let before = wait_for_members(&fleet, 3, 1).await;
    assert_eq!(before["failures_tolerated"], 1);
    assert_eq!(fleet.put(extra, "before", json!(1)).await.status(), 200);

    // The founder returns empty. It forms no second cluster, and gets its vote back under a new id.
    lose_disk(&mut fleet, 0);
    assert_eq!(fleet.status().await["failures_tolerated"], 0);
    fleet.start(0).await;
    fleet.admin_ok(&["members", "wait", "n1"]).await;
    let after = wait_for_members(&fleet, 3, 1).await;
    assert!(id_of(&after, "n1") > id_of(&before, "n4"));
    assert_eq!(after["cluster_id"], before["cluster_id"]);

    // All addresses change at once, including that of the learner, which no configuration lists.
    let mut peers = Vec::new();
    for index in 0..=extra {
        fleet.kill(index);
        let member = &mut fleet.members[index];
        member.cluster = reserve_port();
        member.advertised = member.cluster;
        peers.push(format!("{}={}", member.name, member.endpoint()));
    }
    for member in &mut fleet.members {
        member.flags = vec!["--peers".to_owned(), peers[..extra].join(",")];
    }
    fleet.start_all().await;
    assert_eq!(fleet.get(extra, "/api/tags/before").await.1["value"], 1);
    fleet.assert_same_state().await;

    // Only the learner is removed for being down.
    fleet.kill(1);
    fleet.kill(extra);
    wait_until("the learner's removal", async || {
        fleet
            .members
            .iter()
            .any(|member| member.log().contains("n4 was removed"))
    })
    .await;
    assert_eq!(fleet.status().await["voters"], 3);
    assert_start_fails(&mut fleet, extra, "start it again").await;
    fleet.start(extra).await;
}
