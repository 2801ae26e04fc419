//! Forms and resumed streams on `/mcp` before protocol version 2026-07-28, with each request on another node.

use futures::StreamExt as _;
use futures::stream::BoxStream;
use reqwest::{RequestBuilder, Response};
use serde_json::{Value, json};
use sse_stream::{Sse, SseStream};

use super::{ApprovalScene, approve, text};
use crate::access::member_of;
use crate::access::person::Person;
use crate::cluster::fleet::Fleet;
use crate::support::PATIENCE;
use crate::support::web_server::WebServer;

/// The headers of an initialized client.
struct Connection {
    version: &'static str,
    id: String,
}

impl Connection {
    async fn open(person: &Person, version: &'static str, elicitation: Value) -> Self {
        let params = json!({
            "protocolVersion": version,
            "capabilities": {"elicitation": elicitation},
            "clientInfo": {"name": "test", "version": "1"},
        });
        let mut connection = Self {
            version,
            id: String::new(),
        };
        let response = connection
            .post(
                person,
                json!({"id": 0, "method": "initialize", "params": params}),
            )
            .await;
        connection.id = response.headers()["mcp-session-id"]
            .to_str()
            .expect("text")
            .to_owned();
        connection
    }

    async fn send(&self, request: RequestBuilder) -> Response {
        let request = request
            .header("accept", "application/json, text/event-stream")
            .header("mcp-protocol-version", self.version)
            .header("mcp-session-id", &self.id);
        request.timeout(PATIENCE).send().await.expect("a response")
    }

    async fn post(&self, person: &Person, mut message: Value) -> Response {
        message["jsonrpc"] = "2.0".into();
        self.send(person.request("POST /mcp").json(&message)).await
    }

    async fn pay(&self, person: &Person, web: &WebServer) -> Events {
        let code = format!(
            "await fetch('{}', {{ method: 'POST' }}); 'paid'",
            web.url("/pay")
        );
        let params = json!({"name": "run_js", "arguments": {"code": code}});
        Events::of(
            self.post(
                person,
                json!({"id": "a.1", "method": "tools/call", "params": params}),
            )
            .await,
        )
    }

    async fn answer(&self, person: &Person, form: &Value, approve: bool) {
        assert_eq!(form["method"], "elicitation/create", "{form}");
        let result = json!({"action": "accept", "content": {"approve": approve}});
        assert_eq!(
            self.post(person, json!({"id": form["id"], "result": result}))
                .await
                .status(),
            202
        );
    }

    async fn cancel(&self, person: &Person) {
        self.post(
            person,
            json!({"method": "notifications/cancelled", "params": {"requestId": "a.1"}}),
        )
        .await;
    }

    async fn resume(&self, person: &Person, event_id: &str) -> Response {
        self.send(person.request("GET /mcp").header("last-event-id", event_id))
            .await
    }
}

struct Events(BoxStream<'static, Sse>);

impl Events {
    fn of(response: Response) -> Self {
        assert_eq!(response.status(), 200);
        Self(
            SseStream::new(reqwest::Body::from(response))
                .map(|event| event.expect("an event"))
                .boxed(),
        )
    }

    /// The next request or response, with its event id.
    async fn next(&mut self) -> (Value, String) {
        loop {
            let event = self.0.next().await.expect("the stream continues");
            let message: Value =
                serde_json::from_str(&event.data.unwrap_or_default()).unwrap_or_default();
            if message.get("id").is_some() {
                return (message, event.id.unwrap_or_default());
            }
        }
    }

    async fn assert_reply_has(&mut self, part: &str) -> String {
        let (reply, event_id) = self.next().await;
        assert_eq!(reply["id"], "a.1", "{reply}");
        assert!(
            text(&reply["result"]["content"][0]["text"]).contains(part),
            "{reply}"
        );
        event_id
    }
}

fn fleet_with_forms(web: &WebServer) -> Fleet {
    let mut fleet = Fleet::three_nodes_unstarted();
    let host = web.host();
    fleet.configure(&format!("auth = ['keys']\ntools.approve-in-client = true\nnet.pay = {{ hosts = ['{host}'], approve = true }}"));
    fleet
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_caller_resumes_answers_and_cancels_through_any_node() {
    let web = WebServer::start().await;
    let mut fleet = fleet_with_forms(&web);
    fleet.start_all().await;
    let on_each_node =
        |person: Person| [0, 1, 2].map(|index| person.moved_to(fleet.members[index].url("")));
    let alice = on_each_node(member_of(&fleet, &["alice"]).await);
    let bob = on_each_node(member_of(&fleet, &["bob"]).await);
    for (index, version) in ["2024-11-05", "2025-03-26", "2025-06-18", "2025-11-25"]
        .into_iter()
        .enumerate()
    {
        let connection = Connection::open(&alice[2], version, json!({})).await;
        let (form, event_id) = connection.pay(&alice[0], &web).await.next().await;
        for bob in &bob[..2] {
            connection.answer(bob, &form, false).await;
            connection.cancel(bob).await;
            Events::of(connection.resume(bob, &event_id).await)
                .assert_reply_has("outcome_unknown")
                .await;
        }
        let mut resumed = Events::of(connection.resume(&alice[1], &event_id).await);
        connection.answer(&alice[2], &form, true).await;
        let last_id = resumed.assert_reply_has("paid").await;
        connection.answer(&alice[1], &form, true).await;
        Events::of(connection.resume(&alice[2], &event_id).await)
            .assert_reply_has("paid")
            .await;
        assert_eq!(connection.resume(&alice[1], &last_id).await.status(), 405);
        assert_eq!(web.requests().len(), index + 1);
    }
    let connection = Connection::open(&alice[0], "2025-11-25", json!({})).await;
    let (_, event_id) = connection.pay(&alice[0], &web).await.next().await;
    let mut resumed = Events::of(connection.resume(&alice[1], &event_id).await);
    fleet.kill(0);
    resumed.assert_reply_has("outcome_unknown").await;
    for id in [&event_id, &format!("99{event_id}")] {
        Events::of(connection.resume(&alice[2], id).await)
            .assert_reply_has("outcome_unknown")
            .await;
    }
    assert_eq!(connection.resume(&alice[2], "7").await.status(), 400);
    assert_eq!(
        connection
            .resume(&Person::at(fleet.members[2].url("")), &event_id)
            .await
            .status(),
        401
    );
    assert_eq!(web.requests().len(), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_form_ends_with_its_approval_or_its_call() {
    let scene = ApprovalScene::start("approve-in-client = true").await;
    let author = &scene.author;
    let connection = Connection::open(author, "2025-11-25", json!({"form": {}})).await;
    let mut events = connection.pay(author, &scene.web).await;
    events.next().await;
    approve(
        &scene.approver,
        &scene.approver.get("/api/approvals").await["approvals"][0],
    )
    .await;
    events.assert_reply_has("paid").await;

    let mut events = connection.pay(author, &scene.web).await;
    let (_, event_id) = events.next().await;
    connection.cancel(author).await;
    assert!(events.0.next().await.is_none());
    assert_eq!(connection.resume(author, &event_id).await.status(), 405);

    for elicitation in [Value::Null, json!({"url": {}})] {
        let connection = Connection::open(author, "2025-11-25", elicitation).await;
        connection
            .pay(author, &scene.web)
            .await
            .assert_reply_has("Waiting")
            .await;
    }
    assert_eq!(scene.received("/pay").len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_id_cannot_turn_forms_on() {
    let scene = ApprovalScene::start("").await;
    let connection = Connection::open(&scene.author, "2025-11-25", json!({})).await;
    connection
        .pay(&scene.author, &scene.web)
        .await
        .assert_reply_has("Waiting")
        .await;
}
