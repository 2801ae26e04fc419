//! The webhooks of approvals and agents during kills and an upgrade. `tests/interop/models` checks their signatures.

use serde_json::{Value, json};

use super::super::person::Person;
use super::super::released::binary;
use super::nodes::configure;
use super::{create, parked, text};
use crate::cluster::fleet::Fleet;
use crate::support::stand_in::StandIn;
use crate::support::wait_until;
use crate::support::web_server::WebServer;

/// Runs an agent until it answers, and returns the event that its webhook must get.
async fn answer(person: &Person) -> Value {
    let agent = person
        .succeeds("POST /api/agents", json!({"prompt": "hello"}))
        .await;
    let agent = person
        .get(&format!("/api/agents/{}?wait=50", text(&agent["agent_id"])))
        .await;
    assert_eq!(agent["status"], "idle", "{agent}");
    json!({"type": "agent.idle", "agent": agent})
}

/// Waits for `count` events with different ids, and returns them in the order of their first arrival.
async fn events(receiver: &WebServer, count: usize) -> Vec<Value> {
    let mut requests = Vec::new();
    wait_until("the webhook's events", async || {
        let mut ids = std::collections::HashSet::new();
        requests = receiver.requests();
        requests
            .retain(|request| ids.insert(text(&request["headers"]["idempotency-key"]).to_owned()));
        requests.len() >= count
    })
    .await;
    let bodies = requests.iter().map(|request| text(&request["body"]));
    bodies
        .map(|body| serde_json::from_str(body).expect("JSON"))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_flow_in_a_mixed_cluster_and_then_survive_kills() {
    let Some(released) = binary(3) else { return };
    let model = StandIn::start(json!({})).await;
    let early = WebServer::start().await;
    let agents = WebServer::start().await;
    let approvals = WebServer::start().await;
    let bank = WebServer::start().await;
    let config = |agents_url: String| {
        format!(
            "verify-states = false
            agents = {{ webhook = '{agents_url}', budget-turns-max = 9, readers.shop = [] }}
            tools.webhook = '{}'
            net.bank = {{ hosts = ['{}'], approve = true }}",
            approvals.url("/"),
            bank.host()
        )
    };
    let mut fleet = Fleet::three_nodes_unstarted();
    let current = std::mem::replace(&mut fleet.members[2].program, released);
    // The third node has no model, no webhook for agents and no approval rule.
    let third = format!(
        "tools.webhook = '{}'\nnet.bank.hosts = ['{}']",
        approvals.url("/"),
        bank.host()
    );
    configure(&mut fleet, 2, &third);
    for index in 0..2 {
        fleet.members[index].environment.extend(model.env());
        configure(&mut fleet, index, &config(early.url("/")));
    }
    fleet.start_all().await;
    let person = Person::at(fleet.members[0].url(""));
    let warning =
        "n3 runs 0.3.0 or earlier, which ignores [agents.readers] and the caps on agents' budgets";
    let status = fleet.admin(&["status"]).await;
    assert!(status.out.contains(warning), "{status:?}");
    let expected = answer(&person).await;
    assert_eq!(events(&early, 1).await, [expected]);
    let pay = json!({"code": format!("await fetch('{}')", bank.url("/"))});
    let tasks = futures::future::join_all((0..6).map(|_| create(&person, pay.clone()))).await;
    for task in &tasks {
        parked(&person, task, 1).await;
    }
    assert!(bank.requests().is_empty());
    events(&approvals, tasks.len()).await;
    fleet.assert_same_state().await;

    (0..3).for_each(|index| fleet.kill(index));
    fleet.members[2].program = current;
    (0..2).for_each(|index| configure(&mut fleet, index, &config(agents.url("/held"))));
    fleet.start_all().await;
    wait_until("the warning to end", async || {
        let status = fleet.admin(&["status"]).await.out;
        status.contains("n3") && !status.contains(warning)
    })
    .await;
    let expected = [
        answer(&person).await,
        answer(&person).await,
        answer(&person).await,
    ];
    let deleted = text(&expected[1]["agent"]["agent_id"]);
    person
        .succeeds(&format!("DELETE /api/agents/{deleted}"), Value::Null)
        .await;
    // The agents' receiver does not answer, which must not delay the approvals.
    assert_eq!(events(&agents, 1).await, expected[..1]);
    create(&person, pay).await;
    events(&approvals, tasks.len() + 1).await;

    (0..3).for_each(|index| fleet.kill(index));
    agents.release();
    fleet.launch(2);
    fleet.start(1).await;
    assert_eq!(events(&agents, 3).await, expected);
    // The second node is now the sender, so the first must take over from it.
    fleet.start(0).await;
    fleet.kill(1);
    fleet.leader().await;
    let last = answer(&person).await;
    assert_eq!(events(&agents, 4).await[3], last);
}
