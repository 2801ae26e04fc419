//! Python requests that are refused before they need a runtime.

use serde_json::json;

use crate::access::person::Person;
use crate::support::Node;

/// The code is valid in both languages, so a node that ran it as JavaScript would succeed.
async fn assert_python_is_refused(client: &Person) {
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
            "python_off",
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
    assert_python_is_refused(&client).await;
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
