//! The webhooks of approvals and agents with a failing receiver, and during kills. `tests/interop/models` checks their signatures.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use axum::http::StatusCode;
use serde_json::{Value, json};

use super::super::person::Person;
use super::nodes::configure;
use super::{create, parked, text};
use crate::cluster::fleet::Fleet;
use crate::support::stand_in::StandIn;
use crate::support::web_server::WebServer;
use crate::support::{Node, program, wait_until};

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

/// Waits for `count` events with different ids, and returns them.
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

/// Answers 404 to the first agent's first event and 500 to the first approval, until `is_repaired` is set.
#[derive(Default)]
struct Receiver {
    is_repaired: AtomicBool,
    refused: Mutex<Vec<Value>>,
    accepted: Mutex<Vec<Value>>,
}

impl Receiver {
    fn receive(&self, body: &str) -> StatusCode {
        let event: Value = serde_json::from_str(body).expect("JSON");
        let mut refused = self.refused.lock().expect("not poisoned");
        let first = refused.iter().find(|other| other["type"] == event["type"]);
        if self.is_repaired.load(Ordering::SeqCst) || first.is_some_and(|first| *first != event) {
            self.accepted.lock().expect("not poisoned").push(event);
            return StatusCode::NO_CONTENT;
        }
        let status = if event["agent"].is_null() {
            StatusCode::INTERNAL_SERVER_ERROR
        } else {
            StatusCode::NOT_FOUND
        };
        refused.push(event);
        status
    }

    async fn wait_for(events: &Mutex<Vec<Value>>, count: usize) -> Vec<Value> {
        wait_until("the webhook's events", async || {
            events.lock().expect("not poisoned").len() >= count
        })
        .await;
        events.lock().expect("not poisoned").clone()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_event_is_retried_and_delays_only_its_own_agent() {
    let receiver = Arc::new(Receiver::default());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let host = listener.local_addr().expect("an address");
    let shared = Arc::clone(&receiver);
    let receive = move |body: String| std::future::ready(shared.receive(&body));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(receive)).into_future());
    let model = StandIn::start(json!({})).await;
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("config.toml");
    let config = format!(
        "directory-path = {:?}
        agents.webhook = 'http://{host}/'
        tools.webhook = 'http://{host}/'
        net.bank = {{ hosts = ['{host}'], approve = true }}",
        directory.path().join("data")
    );
    std::fs::write(&file, config).expect("write the configuration");
    let start = async || {
        let mut command = program();
        command
            .args(["--http-port=0", "--config"])
            .arg(&file)
            .envs(model.env());
        Node::spawn(command, 1).await
    };
    let wait_for_problems = async |person: &Person, count: usize| {
        wait_until("the problems to change", async || {
            let health = person.get("/health?verbose").await;
            health["problems"]
                .to_string()
                .matches("webhook_fails")
                .count()
                == count
        })
        .await;
    };
    let node = start().await;
    let person = Person::at(node.url(""));
    let first = answer(&person).await;
    Receiver::wait_for(&receiver.refused, 1).await;
    let path = format!("/api/agents/{}", text(&first["agent"]["agent_id"]));
    person
        .succeeds(&format!("POST {path}/messages"), json!({"text": "again"}))
        .await;
    let second =
        json!({"type": "agent.idle", "agent": person.get(&format!("{path}?wait=50")).await});
    let other = answer(&person).await;
    assert_eq!(Receiver::wait_for(&receiver.accepted, 1).await, [other]);

    let pay = json!({"code": format!("await fetch('http://{host}/pay')")});
    let refused_task = create(&person, pay.clone()).await;
    wait_for_problems(&person, 2).await;
    let task = create(&person, pay).await;
    assert_eq!(
        Receiver::wait_for(&receiver.accepted, 2).await[1]["task_id"],
        task
    );
    // The dispatcher stores its progress before it starts further attempts.
    let approval_attempts = || {
        receiver
            .refused
            .lock()
            .expect("not poisoned")
            .iter()
            .filter(|event| event["agent"].is_null())
            .count()
    };
    let attempts = approval_attempts();
    wait_until("two more retries", async || {
        approval_attempts() >= attempts + 2
    })
    .await;

    node.signal(rustix::process::Signal::KILL);
    node.wait_for_exit().await;
    let node = start().await;
    let person = Person::at(node.url(""));
    wait_for_problems(&person, 2).await;
    receiver.is_repaired.store(true, Ordering::SeqCst);
    Receiver::wait_for(&receiver.accepted, 5).await;
    wait_for_problems(&person, 0).await;
    let later = receiver.accepted.lock().expect("not poisoned").split_off(2);
    let (approvals, agents): (Vec<_>, Vec<_>) = later
        .into_iter()
        .partition(|event| event["agent"].is_null());
    assert_eq!(agents, [first, second]);
    assert_eq!(approvals.len(), 1, "{approvals:?}");
    assert_eq!(approvals[0]["task_id"], refused_task);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_survive_kills() {
    let model = StandIn::start(json!({})).await;
    let agents = WebServer::start().await;
    let approvals = WebServer::start().await;
    let bank = WebServer::start().await;
    let mut fleet = Fleet::three_nodes_unstarted();
    // The third node has no model, no webhook for agents and no approval rule.
    let shared = format!(
        "verify-states = false\ntools.webhook = '{}'\nnet.bank.hosts = ['{}']",
        approvals.url("/"),
        bank.host()
    );
    configure(&mut fleet, 2, &shared);
    let config = format!(
        "{shared}\nnet.bank.approve = true\nagents.webhook = '{}'",
        agents.url("/held")
    );
    for index in 0..2 {
        fleet.members[index].environment.extend(model.env());
        configure(&mut fleet, index, &config);
    }
    fleet.start_all().await;
    let person = Person::at(fleet.members[0].url(""));
    let mut expected = vec![answer(&person).await, answer(&person).await];
    let deleted = text(&expected[1]["agent"]["agent_id"]);
    person
        .succeeds(&format!("DELETE /api/agents/{deleted}"), Value::Null)
        .await;
    // The agents' receiver does not answer, which must not delay the approvals.
    events(&agents, 2).await;
    let pay = json!({"code": format!("await fetch('{}')", bank.url("/"))});
    let tasks = futures::future::join_all((0..6).map(|_| create(&person, pay.clone()))).await;
    for task in &tasks {
        parked(&person, task, 1).await;
    }
    assert!(bank.requests().is_empty());
    events(&approvals, tasks.len()).await;
    fleet.assert_same_state().await;

    (0..3).for_each(|index| fleet.kill(index));
    let later = WebServer::start().await;
    let config = config.replace(&agents.url("/held"), &later.url("/"));
    (0..2).for_each(|index| configure(&mut fleet, index, &config));
    fleet.launch(2);
    fleet.start(1).await;
    events(&later, 2).await;
    // The second node is now the sender, so the first must take over from it.
    fleet.start(0).await;
    fleet.kill(1);
    fleet.leader().await;
    expected.push(answer(&person).await);
    let received = events(&later, 3).await;
    assert!(
        expected.iter().all(|event| received.contains(event)),
        "{received:?}"
    );
}
