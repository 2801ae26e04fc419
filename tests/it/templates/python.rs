//! Python requests that are refused before they need a runtime.

use serde_json::json;

use crate::access::person::Person;
use crate::access::released;
use crate::cluster::fleet::Fleet;
use crate::support::Node;

/// The code is valid in both languages, so a node that ran it as JavaScript would succeed.
async fn assert_python_is_refused(client: &Person, expected: &str) {
    for (route, mut body) in [
        ("POST /api/exec", json!({})),
        ("POST /api/exec", json!({"session": "s"})),
        ("POST /api/tasks", json!({"session": "s"})),
        ("POST /api/tasks", json!({"cron": "0 0 * * *"})),
        ("PUT /api/templates/t", json!({})),
    ] {
        body["code"] = json!("1");
        body["language"] = json!("python");
        assert_eq!(
            client.refused(route, body.clone()).await.1,
            expected,
            "{route} {body}"
        );
    }
    client
        .succeeds("POST /api/sessions", json!({"name": "s"}))
        .await;
}

#[tokio::test]
async fn python_is_off_by_default() {
    let node = Node::start(&[]).await;
    let client = Person::at(node.url(""));
    assert_python_is_refused(&client, "python_off").await;
    let request = json!({"code": "answer", "template": "python"});
    let (status, problem) = client.ask("POST /api/exec", request.clone()).await;
    assert_eq!(status, 409);
    assert!(problem.to_string().contains("--python"), "{problem}");

    super::put(&client, "python", "const answer = 42").await;
    assert_eq!(
        client.succeeds("POST /api/exec", request).await["result"],
        42
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn python_waits_for_older_members() {
    let Some(older) = released::binary(4) else {
        return;
    };
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.members[2].program = older;
    // With `runtime`, the node downloads nothing. It does not read the directory before the upgrade is complete.
    let table = format!("[python]\nruntime = {:?}", fleet.path("runtime"));
    let config = fleet.path("python.toml");
    std::fs::write(&config, table).unwrap();
    fleet.members[0].flags.push(format!("--config={config}"));
    fleet.start_all().await;
    assert_python_is_refused(&Person::at(fleet.members[0].url("")), "older_member").await;
}
