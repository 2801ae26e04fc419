//! Tests that owners neither share nor evict each other's idempotency keys.

use serde_json::json;

use super::AuthNode;
use crate::support::web_server::WebServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_evicts_only_its_own_results() {
    let web = WebServer::start().await;
    let node = AuthNode::start(&[
        "--executions-max=4",
        "--queue-max=1",
        "--runs-max=2",
        "--allow-net",
        &web.host(),
    ])
    .await;
    let ana = node.person("ana", &[]).await;
    let bob = node.person("bob", &[]).await;
    let code = format!(
        "await fetch('{}', {{method: 'POST'}}); Math.random()",
        web.url("/pay")
    );
    let payment = json!({"code": code, "idempotency_key": "k"});
    let original = bob.ask("POST /api/exec", payment.clone()).await;
    assert_eq!(ana.ask("POST /api/exec", payment.clone()).await.0, 200);
    for key in 0..5 {
        ana.ask(
            "POST /api/exec",
            json!({"code": "1", "idempotency_key": key.to_string()}),
        )
        .await;
    }
    assert_eq!(bob.ask("POST /api/exec", payment.clone()).await, original);
    assert_eq!(
        ana.ask("POST /api/exec", payment).await.1["code"],
        "run_interrupted"
    );
    assert_eq!(web.requests().len(), 2);
}
