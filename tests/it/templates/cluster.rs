//! Templates in a cluster: replication and node failures.

use serde_json::json;

use super::{UNVERIFIED, put, result_from};
use crate::access::person::Person;
use crate::cluster::fleet::Fleet;
use crate::packages::registry::Registry;
use crate::sessions::exec_with_retries;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_serves_a_template_before_and_after_a_failure() {
    let registry = Registry::start().await;
    registry.publish_plain("lib@1.0.0");
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        member.flags.extend(
            [
                UNVERIFIED,
                "--allow-packages",
                "*",
                "--npm-registry",
                &registry.url,
            ]
            .map(str::to_owned),
        );
    }
    fleet.start_all().await;
    let clients = [0, 1, 2].map(|at| Person::at(fleet.members[at].url("")));
    let leader = fleet.leader().await;
    let setup = |factor: usize| {
        format!(
            "import lib from 'lib'; const table = Array.from({{length: 20_000}}, (_, id) => ({{id, value: id * {factor}}}))"
        )
    };
    let query = "[lib.id, table[1000].value]";
    put(&clients[leader], "data", &setup(2)).await;
    for client in &clients {
        assert_eq!(
            result_from(client, "data", query).await,
            json!(["lib@1.0.0", 2000])
        );
    }

    // The other nodes must know the replacement, and load it without the node that built it.
    put(&clients[leader], "data", &setup(3)).await;
    fleet.kill(leader);
    let expected = json!(["lib@1.0.0", 3000]);
    for at in [(leader + 1) % 3, (leader + 2) % 3] {
        assert_eq!(result_from(&clients[at], "data", query).await, expected);
        let request = json!({"code": query, "template": "data", "session": "s"});
        assert_eq!(
            exec_with_retries(&fleet, at, &request).await["result"],
            expected
        );
    }
}
