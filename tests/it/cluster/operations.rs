//! Cluster operations through `mcp-v8 admin`: leadership, membership, draining and diagnosis.

use serde_json::{Value, json};

use super::fleet::Fleet;
use crate::support::{reserve_port, wait_until};

async fn members(fleet: &Fleet) -> Vec<Value> {
    let told = fleet.admin_ok(&["-o", "json", "members"]).await;
    let told: Value = serde_json::from_str(&told).expect("JSON");
    told["members"].as_array().expect("a list").clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfers_leadership_and_demotes_and_promotes_members() {
    let fleet = Fleet::start_three_nodes().await;
    let leader = fleet.leader().await;
    let to = fleet.members[(leader + 1) % 3].name.clone();
    fleet.admin_ok(&["transfer-leader", &to]).await;
    assert_eq!(fleet.members[fleet.leader().await].name, to);
    // The leader can be demoted too; another node then takes over.
    fleet.admin_ok(&["members", "demote", &to]).await;
    let row = members(&fleet)
        .await
        .into_iter()
        .find(|it| it["name"] == to.as_str());
    assert_eq!(row.expect("the node is a member")["role"], "learner");
    fleet.admin_ok(&["members", "promote", &to]).await;
    let row = members(&fleet)
        .await
        .into_iter()
        .find(|it| it["name"] == to.as_str());
    assert_eq!(row.expect("the node is a member")["role"], "voter");
    let unknown = fleet.admin(&["members", "demote", "nobody"]).await;
    assert_eq!(unknown.code, Some(1));
    assert!(unknown.err.contains("nobody"), "{}", unknown.err);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_changes_that_would_lose_quorum() {
    let mut fleet = Fleet::start_three_nodes().await;
    let dead = fleet.follower().await;
    let leader = fleet.leader().await;
    let other = fleet.members[(0..3)
        .find(|it| *it != dead && *it != leader)
        .expect("the cluster has three nodes")]
    .name
    .clone();
    let request = fleet.client.post(fleet.members[dead].url("/api/exec"));
    let ran = request.json(&json!({"code": "1"})).send().await;
    let ran: Value = ran.expect("a response").json().await.expect("JSON");
    let ran = ran["execution_id"].as_str().expect("an id").to_owned();
    fleet.kill(dead);
    let name = fleet.members[dead].name.clone();
    let refused = fleet.admin(&["members", "demote", &other]).await;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.err.contains("force"), "{refused:?}");
    // The transfer is rejected even while the cluster still considers the node alive.
    let refused = fleet.admin(&["transfer-leader", &name]).await;
    assert_eq!(refused.code, Some(1), "{} {}", refused.out, refused.err);
    assert!(refused.err.contains("is down"), "{}", refused.err);
    wait_until("the node's incarnation to end", async || {
        members(&fleet)
            .await
            .iter()
            .any(|it| it["name"] == name.as_str() && it["alive"] == false)
    })
    .await;
    let refused = fleet.admin(&["members", "remove", &other]).await;
    assert_eq!(refused.code, Some(1), "{} {}", refused.out, refused.err);
    assert!(refused.err.contains("force"), "{}", refused.err);
    // The dead node can be removed, because the remaining nodes are reachable.
    fleet.admin_ok(&["members", "remove", &name]).await;
    assert_eq!(members(&fleet).await.len(), 2);
    assert_eq!(fleet.put(leader, "x", json!(1)).await.status(), 200);
    // An execution of the removed node is reported as lost, not as unknown.
    let (status, problem) = fleet.get(leader, &format!("/api/executions/{ran}")).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (410, &json!("execution_lost"))
    );
    // A removed node that restarts learns of its removal and exits.
    fleet.launch(dead);
    let status = fleet.wait_for_exit(dead).await;
    assert!(!status.success());
    let log = fleet.members[dead].log();
    assert!(log.contains("removed from the cluster"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drained_node_rejects_work_and_gives_up_leadership() {
    let mut fleet = Fleet::start_three_nodes().await;
    let drained = fleet.leader().await;
    let name = fleet.members[drained].name.clone();
    // An execution that is only waiting holds no run slot, but the drain must still wait for it.
    let waits = json!({"code": "await new Promise(done => setTimeout(done, 3000, 7))"});
    let request = fleet.client.post(fleet.members[drained].url("/api/exec"));
    let begun = request
        .header("prefer", "respond-async, wait=1")
        .json(&waits)
        .send();
    let begun: Value = begun.await.expect("a response").json().await.expect("JSON");
    fleet.admin_ok(&["drain", &name]).await;
    let location = format!(
        "/api/executions/{}",
        begun["execution_id"].as_str().expect("an id")
    );
    let ended = fleet
        .client
        .get(fleet.members[drained].url(&location))
        .send();
    let ended: Value = ended.await.expect("a response").json().await.expect("JSON");
    assert_eq!(ended["result"], 7, "{ended}");
    assert_ne!(fleet.leader().await, drained);
    let exec = async |fleet: &Fleet, index: usize| {
        let request = fleet.client.post(fleet.members[index].url("/api/exec"));
        let reply = request
            .json(&json!({"code": "1"}))
            .send()
            .await
            .expect("a response");
        (
            reply.status().as_u16(),
            reply.json::<Value>().await.expect("JSON"),
        )
    };
    let (status, problem) = exec(&fleet, drained).await;
    assert_eq!((status, &problem["code"]), (503, &json!("draining")));
    assert_eq!(exec(&fleet, (drained + 1) % 3).await.0, 200);
    // The node stays drained after a restart, and its health route, its log and `admin status` all report that.
    assert!(fleet.stop(drained).await.success());
    fleet.launch(drained);
    wait_until("the node to report draining", async || {
        let health = fleet.client.get(fleet.members[drained].url("/health"));
        let Ok(reply) = health.send().await else {
            return false;
        };
        reply.json::<Value>().await.expect("JSON")["status"] == "draining"
    })
    .await;
    let said = format!("{name} is drained");
    let log = fleet.members[drained].log();
    assert!(log.matches(&said).count() >= 2, "{log}");
    let told = fleet.admin(&["status"]).await;
    assert_eq!(told.code, Some(1), "{}", told.out);
    assert!(told.out.contains(&said), "{}", told.out);
    let row = members(&fleet)
        .await
        .into_iter()
        .find(|it| it["name"] == name.as_str());
    assert_eq!(row.expect("the node is a member")["state"], "draining");
    fleet.admin_ok(&["undrain", &name]).await;
    fleet.ready(drained).await;
    assert_eq!(exec(&fleet, drained).await.0, 200);
    fleet.admin_ok(&["status"]).await;
}

/// Without a quorum nothing can be committed. `/readyz` reports that to load balancers, the metrics report it to
/// alerts, and `admin status` names the missing nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_quorum_is_diagnosed() {
    let mut fleet = Fleet::start_three_nodes().await;
    // The surviving follower is not notified; it must detect the loss by itself.
    let left = fleet.follower().await;
    let gone: Vec<_> = (0..3).filter(|index| *index != left).collect();
    let names: Vec<_> = gone
        .iter()
        .map(|it| fleet.members[*it].name.clone())
        .collect();
    for index in &gone {
        fleet.kill(*index);
    }
    let ready = async || {
        let reply = fleet.client.get(fleet.members[left].url("/readyz"));
        reply
            .send()
            .await
            .expect("a response")
            .text()
            .await
            .expect("text")
    };
    wait_until("the node to report no leader", async || {
        ready().await.trim() == "no_leader"
    })
    .await;
    let metrics = fleet.client.get(fleet.members[left].url("/metrics"));
    let metrics = metrics.send().await.expect("a response").text().await;
    let metrics = metrics.expect("text");
    assert!(
        metrics.contains("\nmcp_v8_cluster_has_leader 0\n"),
        "{metrics}"
    );
    let log = fleet.members[left].log();
    assert!(log.contains("no leader: "), "{log}");
    let told = fleet.admin(&["status"]).await;
    assert_eq!(told.code, Some(1), "{}", told.out);
    for part in [
        "leader none",
        "no quorum",
        "1 of 3 voters answer and 2 are needed",
        &format!("{} (", names[0]),
        &format!("{} (", names[1]),
    ] {
        assert!(told.out.contains(part), "{part}: {}", told.out);
    }
    let listed = fleet.admin(&["members"]).await;
    assert_eq!(listed.code, Some(1), "{}", listed.out);
    assert_eq!(listed.out.matches("no answer").count(), 2, "{}", listed.out);
    let write = fleet.put(left, "x", json!(1)).await;
    assert!([503, 504].contains(&write.status().as_u16()), "{write:?}");
    let refused = fleet
        .admin(&["transfer-leader", "--timeout-secs", "2"])
        .await;
    assert_eq!(refused.code, Some(3), "{} {}", refused.out, refused.err);
    assert!(!refused.err.contains("endpoint"), "{refused:?}");
    let blobs = fleet.admin(&["blobs"]).await;
    assert_eq!(
        blobs.out.matches("the node is down").count(),
        2,
        "{blobs:?}"
    );
    // Stateless runs still work.
    let request = fleet.client.post(fleet.members[left].url("/api/exec"));
    let reply = request
        .json(&json!({"code": "1"}))
        .send()
        .await
        .expect("a response");
    assert_eq!(reply.status(), 200);
    fleet.start(gone[0]).await;
    fleet.leader().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_accepts_writes_during_rolling_restart() {
    let mut fleet = Fleet::start_three_nodes().await;
    for index in 0..3 {
        assert!(fleet.stop(index).await.success());
        let other = (index + 1) % 3;
        wait_until("the remaining nodes to accept writes", async || {
            fleet.put(other, "restart", json!(index)).await.status() == 200
        })
        .await;
        fleet.start(index).await;
    }
    fleet.assert_same_state().await;
}

#[tokio::test]
async fn admin_exits_with_3_when_no_endpoint_responds() {
    let endpoint = format!("127.0.0.1:{}", reserve_port());
    let mut command = crate::support::program();
    command.args([
        "admin",
        "--timeout-secs",
        "1",
        "--endpoints",
        &endpoint,
        "status",
    ]);
    let ended = crate::support::run(&mut command).await;
    assert_eq!(ended.code, Some(3), "{}", ended.err);
    assert!(ended.err.contains(&endpoint), "{}", ended.err);
}
