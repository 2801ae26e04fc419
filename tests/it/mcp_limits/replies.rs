//! Large replies take memory in proportion to their bytes, and only a few of them exist at once.

use serde_json::{Value, json};

use super::client::{Client, Transport};
use crate::support::large_values::Shape;
use crate::support::{CostProbe, wait_until};

const FILE_BYTES: usize = 4 << 20;
const UNREAD_REQUESTS: usize = 60;
/// The smallest budget, its debt, and the copies of the replies that are being built.
const SHARE_BYTES_MAX: usize = 160 << 20;

/// Starts a node with the smallest budget and a file of text, and returns the `params` that read it.
async fn client_with_file(transport: Transport) -> (Client, Value) {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("config.toml");
    std::fs::write(&config, "[memory]\nin-flight-mb = 32\n").expect("a file");
    let variables = [("MCP_V8_CONFIG", config.display().to_string())];
    let mut client = Client::start(transport, &variables).await;
    let code =
        format!("(await import('node:fs')).writeFileSync('a.txt', 'x'.repeat({FILE_BYTES}))");
    client
        .call("run_js", json!({ "code": code, "session": "a" }))
        .await;
    (client, json!({ "uri": "workspace://a/a.txt" }))
}

fn is_the_file(answer: &Value) -> bool {
    let text = answer["result"]["contents"][0]["text"].as_str();
    text.is_some_and(|text| text.len() == FILE_BYTES)
}

#[tokio::test]
async fn a_list_of_large_tags_is_not_expanded() {
    let value: Value = Shape::Objects.json(64_000, 0).parse().expect("JSON");
    for transport in Transport::ALL {
        let mut client = Client::start(transport, &[]).await;
        for number in 0..140 {
            let tag = json!({ "name": format!("{number:03}"), "value": value });
            client.call("tag_put", tag).await;
        }
        let probe = CostProbe::start(client.pid());
        let first = client.call("tag_list", json!({ "limit": 1000 })).await;
        let cost = probe.cost();
        assert!(cost.fits_memory_of(8 << 20), "{transport:?}: {cost:?}");
        let rest = client
            .call("tag_list", json!({ "cursor": first["next_cursor"] }))
            .await;
        let pages = [&first, &rest].map(|page| page["tags"].as_array().expect("tags"));
        assert_eq!(pages.map(Vec::len), [132, 8], "{transport:?}");
        assert!(pages.into_iter().flatten().all(|tag| tag["value"] == value));
    }
}

#[tokio::test]
async fn a_resumed_stream_has_the_large_parts_of_its_reply() {
    let mut client = Client::start(Transport::Http, &[]).await;
    let value = json!(vec!["é\n"; 8000]);
    client
        .call("tag_put", json!({ "name": "a", "value": value }))
        .await;
    let params = json!({ "name": "tag_get", "arguments": { "name": "a" } });
    let (_, request) = client.request("tools/call", &params);
    let read = async |request: reqwest::RequestBuilder| {
        let request = request.header("accept", "application/json, text/event-stream");
        let request = request.header("mcp-protocol-version", "2025-11-25");
        let response = request.header("mcp-session-id", "a").send().await;
        response.expect("a response").text().await.expect("a body")
    };
    let post = client.node().post_request("/mcp").body(request);
    let first = read(post.header("content-type", "application/json")).await;
    let opening = first.lines().find_map(|line| line.strip_prefix("id: "));
    let get = client.node().get_request("/mcp");
    let resumed = read(get.header("last-event-id", opening.expect("an id"))).await;
    for events in [first, resumed] {
        let data = events
            .lines()
            .rev()
            .find_map(|line| line.strip_prefix("data: "));
        let answer: Value = data.expect("an event").parse().expect("JSON");
        assert!(answer["result"]["structuredContent"]["value"] == value);
    }
}

#[tokio::test]
async fn a_batch_holds_one_file_at_a_time() {
    let (mut client, params) = client_with_file(Transport::Http).await;
    let requests: Vec<_> = (0..12)
        .map(|_| client.request("resources/read", &params))
        .collect();
    let (ids, requests): (Vec<_>, Vec<_>) = requests.into_iter().unzip();
    let probe = CostProbe::start(client.pid());
    let answers = client.exchange(format!("[{}]", requests.join(","))).await;
    let cost = probe.cost();
    assert!(cost.fits_memory_of(FILE_BYTES), "{cost:?}");
    let answers = answers.as_array().expect("a list");
    assert_eq!(answers.len(), ids.len());
    for (answer, id) in answers.iter().zip(ids) {
        assert!(answer["id"] == id && is_the_file(answer), "{id}");
    }
}

/// The client sends all its requests before it reads. Each gets the file or a refusal.
#[tokio::test]
async fn unread_replies_on_stdio_hold_only_their_share() {
    let (mut client, params) = client_with_file(Transport::Stdio).await;
    let probe = CostProbe::start(client.pid());
    let mut ids = Vec::new();
    for _ in 0..UNREAD_REQUESTS {
        let (id, request) = client.request("resources/read", &params);
        client.send(request.into()).await;
        ids.push(id);
    }
    wait_until("replies to pile up", async || {
        probe.cost().peak_bytes > 4 * FILE_BYTES
    })
    .await;
    let mut served = 0;
    while !ids.is_empty() {
        let answer = client.receive().await;
        let place = ids.iter().position(|id| answer["id"] == *id);
        ids.swap_remove(place.expect("an open request"));
        served += usize::from(is_the_file(&answer));
        assert!(is_the_file(&answer) || answer["error"]["data"]["code"] == "queue_full");
    }
    let cost = probe.cost();
    assert!(served >= 5, "{served}");
    assert!(cost.peak_bytes < SHARE_BYTES_MAX, "{cost:?}");
    assert!(is_the_file(&client.ask("resources/read", &params).await));
}

#[tokio::test]
async fn an_unread_stream_holds_only_its_share_and_is_closed() {
    let (mut client, params) = client_with_file(Transport::Sse).await;
    let probe = CostProbe::start(client.pid());
    for _ in 0..UNREAD_REQUESTS {
        let (_, request) = client.request("resources/read", &params);
        client.send(request.into()).await;
    }
    wait_until("the stream to be closed", async || {
        let (_, ping) = client.request("ping", &"{}");
        let refusal = client.send(ping.into()).await.unwrap_or_default();
        refusal.to_string().contains("unknown sessionId")
    })
    .await;
    let cost = probe.cost();
    assert!(cost.peak_bytes < SHARE_BYTES_MAX, "{cost:?}");
}
