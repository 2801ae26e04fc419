//! The resources of a node that runs hold.

use serde_json::{Value, json};

use super::Rivals;
use super::in_flight::start_node;
use crate::access::person::Person;
use crate::packages::registry::{MockResponse, Registry};
use crate::support::wait_until;
use crate::support::web_server::WebServer;

pub const SLEEP: &str = "await new Promise(done => setTimeout(done, 200_000))";

/// Starts a run without waiting for it, and returns the path of its execution.
pub async fn submit(person: &Person, mut body: Value) -> String {
    body["timeout_ms"] = json!(250_000);
    let request = person
        .request("POST /api/exec")
        .header("prefer", "respond-async");
    let response = request.json(&body).send().await.expect("a response");
    let reply: Value = response.json().await.expect("JSON");
    let location = reply["location"].as_str();
    location.unwrap_or_else(|| panic!("{reply}")).to_owned()
}

async fn exec(person: &Person, code: &str) -> Value {
    person
        .succeeds("POST /api/exec", json!({"code": code}))
        .await
}

pub async fn run_slots_and_request_memory() {
    // A run that may not wait keeps its slot, like one that computes.
    let server = start_node(64, &["--runs-max=2", "--runs-waiting-max=0"]).await;
    let greedy = server.person("greedy", &[]).await;
    let root = server.person("root", &["--role", "admin"]).await;
    let load = async || {
        let health = root.get("/health?verbose").await;
        ["running", "queued"].map(|name| health["executions"][name].as_u64().expect("a count"))
    };
    let first = submit(&greedy, json!({"code": SLEEP})).await;
    submit(&greedy, json!({"code": SLEEP})).await;
    assert_eq!(load().await, [2, 0], "the only team gets every slot");

    let modest = server.person("modest", &[]).await;
    greedy
        .succeeds(&format!("POST {first}/cancel"), Value::Null)
        .await;
    wait_until("the slot to be free", async || load().await == [1, 0]).await;
    // These use up the budget of 64 MiB.
    let input = "x".repeat((16 << 20) - 100);
    let body = bytes::Bytes::from(format!(r#"{{"code": "1", "input": "{input}"}}"#));
    for _ in 0..4 {
        let request = greedy
            .request("POST /api/exec")
            .header("prefer", "respond-async")
            .header("content-type", "application/json");
        assert_eq!(
            request
                .body(body.clone())
                .send()
                .await
                .expect("a response")
                .status(),
            202
        );
    }
    assert_eq!(load().await, [1, 4]);
    let padded = format!("7 {}", "/".repeat(300_000));
    // The owner's next large request waits for memory, and never reaches the queue.
    tokio::select! {
        biased;
        reply = exec(&greedy, &padded) => panic!("{reply}"),
        reply = exec(&modest, &padded) => assert_eq!(reply["result"], 7),
    }
    wait_until("the run to free its slot", async || load().await == [1, 4]).await;

    for _ in 0..2 {
        submit(&modest, json!({"code": SLEEP})).await;
    }
    assert_eq!(
        load().await,
        [2, 5],
        "`--runs-max` bounds all owners together"
    );
}

pub async fn run_queue() {
    let rivals = Rivals::start(&["--runs-max=1", "--queue-max=1", "--runs-waiting-max=0"]).await;
    let Rivals { greedy, modest, .. } = &rivals;
    let running = submit(greedy, json!({"code": SLEEP})).await;
    submit(greedy, json!({"code": SLEEP})).await;
    assert_eq!(
        greedy
            .refused("POST /api/exec", json!({"code": "1"}))
            .await
            .1,
        "queue_full"
    );

    let queued = submit(modest, json!({"code": "1"})).await;
    greedy
        .succeeds(&format!("POST {running}/cancel"), Value::Null)
        .await;
    wait_until("the freed slot to go to `modest`", async || {
        modest.get(&queued).await["status"] == "completed"
    })
    .await;
}

pub async fn waiting_runs() {
    let web = WebServer::start().await;
    let rivals = Rivals::start(&[
        "--runs-max=1",
        "--runs-waiting-max=2",
        "--allow-net",
        &web.host(),
    ])
    .await;
    let code = format!("await fetch('{}')", web.url("/held"));
    for (earlier, person) in (0..).zip([&rivals.greedy, &rivals.greedy, &rivals.modest]) {
        submit(
            person,
            json!({"code": code, "session": format!("s{earlier}")}),
        )
        .await;
        wait_until("the run to wait", async || web.held() > earlier).await;
    }
    // The only slot is free if the waiting run of `modest` could release it too.
    let next = submit(&rivals.modest, json!({"code": "1"})).await;
    wait_until("the next run", async || {
        rivals.modest.get(&next).await["status"] == "completed"
    })
    .await;

    // If this run held the slot while it waited for a run permit, the waiting runs could never resume and free one.
    let last = submit(&rivals.greedy, json!({"code": "1", "session": "last"})).await;
    wait_until(
        "a session run beside the waiting runs of both owners",
        async || rivals.greedy.get(&last).await["status"] == "completed",
    )
    .await;
}

pub async fn outbound_calls() {
    let web = WebServer::start().await;
    let rivals = Rivals::start(&["--net-calls-max=4", "--allow-net", &web.host()]).await;
    let code = format!(
        "await Promise.all([1, 2, 3, 4].map(() => fetch('{}')))",
        web.url("/held")
    );
    submit(&rivals.greedy, json!({"code": code})).await;
    wait_until("four open calls", async || web.held() == 4).await;

    let code = format!("(await fetch('{}')).status", web.url("/json"));
    let refused = exec(&rivals.greedy, &code).await.to_string();
    assert!(refused.contains("--net-calls-max"), "{refused}");
    assert_eq!(exec(&rivals.modest, &code).await["result"], 200);
}

pub async fn package_downloads() {
    let registry = Registry::start().await;
    registry.publish_plain("small@1.0.0");
    let flags = [
        "--allow-packages=*",
        "--runs-max=4",
        "--npm-timeout-secs=200",
        "--npm-registry",
        &registry.url,
    ];
    let rivals = Rivals::start(&flags).await;
    let mut imports = Vec::new();
    for root in ["a", "b"] {
        let mut manifest = json!({});
        for name in (0..8).map(|number| format!("{root}{number}")) {
            registry.set_response(&format!("/{name}"), MockResponse::Never);
            manifest["dependencies"][name] = json!("1");
        }
        registry.publish(&format!("{root}@1.0.0"), manifest, &[]);
        imports.push(
            submit(
                &rivals.greedy,
                json!({"code": format!("import 'npm:{root}'")}),
            )
            .await,
        );
    }
    let mut requests = 0;
    wait_until("16 stalled downloads", async || {
        requests += registry.requests().len();
        requests == 2 + 16
    })
    .await;

    rivals.modest.runs("s", "import 'npm:small'").await;
    for import in imports {
        assert_eq!(rivals.greedy.get(&import).await["status"], "running");
    }
}

pub async fn retained_executions() {
    let rivals = Rivals::start(&["--executions-max=4", "--queue-max=1", "--runs-max=2"]).await;
    let Rivals { greedy, modest, .. } = &rivals;
    let lookup = |reply: Value| {
        format!(
            "GET /api/executions/{}",
            reply["execution_id"].as_str().expect("an id")
        )
    };
    let retained = lookup(exec(modest, "1").await);
    let evicted = lookup(exec(greedy, "1").await);
    for key in ["a", "b", "c", "d", "e"] {
        greedy
            .succeeds(
                "POST /api/exec",
                json!({"code": "1", "idempotency_key": key}),
            )
            .await;
    }
    assert_eq!(greedy.refused(&evicted, Value::Null).await.0, 404);
    modest.succeeds(&retained, Value::Null).await;
}
