//! Any node serves requests for another node's execution, and reports the execution as lost when that node dies.

use futures::StreamExt as _;
use reqwest::StatusCode;
use serde_json::{Value, json};

use super::fleet::Fleet;
use crate::support::wait_until;

async fn submit(fleet: &Fleet, index: usize, code: &str) -> String {
    let request = fleet.client.post(fleet.members[index].url("/api/exec"));
    let request = request
        .header("prefer", "respond-async")
        .json(&json!({ "code": code }));
    let reply = request.send().await.expect("a response");
    assert_eq!(reply.status(), 202);
    let body: Value = reply.json().await.expect("JSON");
    body["execution_id"].as_str().expect("an id").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_serves_remote_execution() {
    let fleet = Fleet::start_three_nodes().await;
    let id = submit(
        &fleet,
        0,
        "console.log('one'); console.warn('two'); ({a: [1, null]})",
    )
    .await;
    let of_itself = fleet.get(0, &format!("/api/executions/{id}?wait=10")).await;
    for index in 1..3 {
        assert_eq!(
            fleet
                .get(index, &format!("/api/executions/{id}?wait=10"))
                .await,
            of_itself
        );
        let (status, output) = fleet
            .get(index, &format!("/api/executions/{id}/output"))
            .await;
        assert_eq!(status, StatusCode::OK);
        assert_eq!(output["data"], "one\n[WARN] two\n");
        let url = fleet.members[index].url(&format!("/api/executions/{id}/events"));
        let events = fleet.client.get(url).send().await.expect("a response");
        let events = events.text().await.expect("the event stream ends");
        assert_eq!(events.matches("event: line").count(), 2, "{events}");
        assert_eq!(events.matches("event: end").count(), 1, "{events}");
        let (_, list) = fleet.get(index, "/api/executions?node=n1").await;
        assert_eq!(list["executions"][0]["execution_id"], id.as_str());
    }
    // Every node gives the same pages, of the runs of all nodes.
    let mut expected = vec![id];
    for index in [1, 2, 2, 0, 1] {
        let id = submit(&fleet, index, "1").await;
        fleet
            .get(index, &format!("/api/executions/{id}?wait=10"))
            .await;
        expected.insert(0, id);
    }
    let (mut listed, mut cursor) = (Vec::new(), String::new());
    for index in (0..3).cycle() {
        let (_, page) = fleet
            .get(index, &format!("/api/executions?limit=2{cursor}"))
            .await;
        assert!(page["missing_nodes"].is_null(), "{page}");
        let executions = page["executions"].as_array().expect("a list").iter();
        listed.extend(executions.map(|execution| execution["execution_id"].clone()));
        match page["next_cursor"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => break,
        }
    }
    assert_eq!(listed, expected);
    let (status, problem) = fleet.get(0, "/api/executions?node=nobody").await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (404, &json!("node_not_found"))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_streams_and_cancels_remote_execution() {
    let fleet = Fleet::start_three_nodes().await;
    let id = submit(&fleet, 0, "console.log('on'); for (;;);").await;
    let url = fleet.members[1].url(&format!("/api/executions/{id}/events"));
    let events = fleet.client.get(url).send().await.expect("a response");
    let mut events = events.bytes_stream();
    let first = events.next().await.expect("an event").expect("bytes");
    assert!(first.starts_with(b"event: line"), "{first:?}");
    let cancel = fleet.members[2].url(&format!("/api/executions/{id}/cancel"));
    let cancelled = fleet.client.post(cancel).send().await.expect("a response");
    let cancelled: Value = cancelled.json().await.expect("JSON");
    assert_eq!(cancelled["status"], "cancelled");
    let mut rest = Vec::new();
    while let Some(bytes) = events.next().await {
        rest.extend(bytes.expect("bytes"));
    }
    assert!(String::from_utf8_lossy(&rest).contains("event: end"));

    // An MCP client cancels its call through a different node from the one that runs it.
    let post = |index: usize, body: Value| {
        let request = fleet.client.post(fleet.members[index].url("/mcp"));
        let request = request
            .header("mcp-session-id", "client")
            .header("mcp-protocol-version", "2025-11-25");
        request.json(&body).send()
    };
    let endless = json!({ "name": "run_js", "arguments": { "code": "for (;;);" } });
    let call = json!({ "jsonrpc": "2.0", "id": 9, "method": "tools/call", "params": endless });
    let called = tokio::spawn(post(0, call));
    let stands = async |status: &str| {
        let (_, list) = fleet.get(0, "/api/executions?limit=1").await;
        let newest = &list["executions"][0];
        newest["summary"] == "for (;;);" && newest["status"] == status
    };
    wait_until("the call to run", async || stands("running").await).await;
    let cancel = json!({
        "jsonrpc": "2.0", "method": "notifications/cancelled", "params": { "requestId": 9 }
    });
    assert_eq!(post(1, cancel).await.expect("a response").status(), 202);
    wait_until("the call to be cancelled", async || {
        stands("cancelled").await
    })
    .await;
    called
        .await
        .expect("the task does not panic")
        .expect("a response");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_execution_is_lost_with_its_node() {
    let mut fleet = Fleet::start_three_nodes().await;
    let id = submit(&fleet, 0, "7").await;
    let path = format!("/api/executions/{id}");
    fleet.get(0, &format!("{path}?wait=10")).await;
    fleet.kill(0);
    // Until its lease expires, the node may just be slow.
    let (status, problem) = fleet.get(1, &path).await;
    assert!(
        (status.as_u16() == 503 && problem["code"] == "node_unreachable") || status.as_u16() == 410,
        "{status} {problem}"
    );
    wait_until("the node's incarnation to end", async || {
        let (status, problem) = fleet.get(1, &path).await;
        status == StatusCode::GONE && problem["code"] == "execution_lost"
    })
    .await;
    // The node's next incarnation also reports the execution as lost.
    fleet.start(0).await;
    for index in 0..3 {
        let (status, problem) = fleet.get(index, &path).await;
        assert_eq!(
            (status.as_u16(), &problem["code"]),
            (410, &json!("execution_lost"))
        );
    }
    let unknown = "/api/executions/e9-19a2b3c4d5e-00112233445566778899";
    assert_eq!(fleet.get(1, unknown).await.0, StatusCode::NOT_FOUND);
}
