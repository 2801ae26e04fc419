//! No route to a restricted session's data or name lifts its allowlists.

use serde_json::{Value, json};

use crate::access::person::Person;
use crate::support::web_server::WebServer;
use crate::support::{Node, wait_until};

const PROBE: &str = "await fetch(input, {method: 'POST'}).then(() => 'sent', e => e.cause.code)";
const DENIED: &str = "network_denied";

struct Fixture {
    web: WebServer,
    client: Person,
    _node: Node,
}

impl Fixture {
    /// Starts a node with the session `closed`, and returns that session's heap too.
    async fn start() -> (Self, Value) {
        let (web, node) = super::start_web_and_node(&["--verify-states=false"]).await;
        let fixture = Self {
            web,
            client: Person::at(node.url("")),
            _node: node,
        };
        fixture
            .create(json!({"name": "closed", "allow_net": []}))
            .await;
        let run = fixture.client.runs("closed", "var secret = 42").await;
        (fixture, run["heap"].clone())
    }

    async fn create(&self, body: Value) -> Value {
        self.client.succeeds("POST /api/sessions", body).await
    }

    async fn delete(&self, session: &str) {
        let what = format!("DELETE /api/sessions/{session}");
        self.client.succeeds(&what, Value::Null).await;
    }

    fn probe_request(&self, mut fields: Value) -> Value {
        fields["code"] = json!(PROBE);
        fields["input"] = json!(self.web.url("/leak"));
        fields
    }

    /// Runs code that tries to send a request.
    async fn probe(&self, fields: Value) -> Value {
        let request = self.probe_request(fields);
        self.client.succeeds("POST /api/exec", request).await
    }

    async fn assert_denied(&self, fields: Value) -> Value {
        let reply = self.probe(fields.clone()).await;
        assert_eq!(reply["result"], DENIED, "{fields}: {reply}");
        reply
    }

    async fn task(&self, request: Value) -> String {
        let task = self.client.succeeds("POST /api/tasks", request).await;
        format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"))
    }

    async fn end_of(&self, task: &str) -> Value {
        self.client.get(&format!("{task}?wait=60")).await
    }

    async fn assert_name_closed(&self, session: &str) {
        let request = self.probe_request(json!({"session": session}));
        let upload = format!("PUT /api/sessions/{session}/files/a.json");
        for (what, body) in [
            ("POST /api/exec", request.clone()),
            ("POST /api/tasks", request),
            (upload.as_str(), json!(1)),
        ] {
            let refusal = self.client.refused(what, body).await;
            assert_eq!(refusal, (404, "session_not_found".to_owned()), "{what}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heaps_carry_the_allowlists_of_their_session() {
    let (fixture, heap) = Fixture::start().await;
    let client = &fixture.client;
    let wider = json!({"heap": heap, "allow_net": [fixture.web.host()]});
    let branch = fixture.assert_denied(wider).await;
    fixture.assert_denied(json!({"heap": branch["heap"]})).await;

    let fork = fixture.create(json!({"name": "fork", "heap": heap})).await;
    assert_eq!(fork["allow_net"], json!([[]]), "{fork}");
    fixture.assert_denied(json!({"session": "fork"})).await;

    // A reset narrows the session for good, but not the heaps that it had before.
    let open = client.runs("open", "1").await["heap"].clone();
    for target in [&heap, &open] {
        let reset = json!({"heap": target});
        let session = client
            .succeeds("POST /api/sessions/open/reset", reset)
            .await;
        let is_warned = session["warnings"].to_string().contains("allow_net");
        assert_eq!(is_warned, *target == heap, "{session}");
        fixture.assert_denied(json!({"session": "open"})).await;
    }

    let mut request = fixture.probe_request(json!({"heap": heap}));
    request["code"] = json!(format!("await sleep('1200ms'); {PROBE}"));
    let ended = fixture.end_of(&fixture.task(request).await).await;
    assert_eq!(ended["report"]["result"], DENIED, "{ended}");
    assert!(ended["heap"].is_string(), "{ended}");
    fixture.assert_denied(json!({"heap": ended["heap"]})).await;

    let template = json!({"heap": heap});
    client.succeeds("PUT /api/templates/t", template).await;
    fixture.assert_denied(json!({"template": "t"})).await;
    let from_template = json!({"template": "t", "session": "from-template"});
    fixture.assert_denied(from_template).await;
    assert_eq!(fixture.web.requests().len(), 0);

    assert_eq!(fixture.probe(json!({"heap": open})).await["result"], "sent");
    // A request's own list does not stay with the heap.
    let once = json!({"heap": open, "allow_net": []});
    let once = fixture.assert_denied(once).await;
    let after = fixture.probe(json!({"heap": once["heap"]})).await;
    assert_eq!(after["result"], "sent");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imported_heaps_carry_their_allowlists() {
    let (source, heap) = Fixture::start().await;
    source.client.runs("closed", "secret++").await;
    let export = source.client.request("GET /api/sessions/closed/export");
    let export = export.send().await.expect("a response");
    let file = export.bytes().await.expect("a file");

    let (target, _) = Fixture::start().await;
    let import = target.client.request("POST /api/sessions/copy/import");
    let import = import.header("content-type", "application/octet-stream");
    let imported = import.body(file).send().await.expect("a response");
    assert!(imported.status().is_success(), "{imported:?}");
    target.delete("copy").await;
    target.assert_denied(json!({"heap": heap})).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restricted_name_needs_an_explicit_creation() {
    let (fixture, heap) = Fixture::start().await;
    let client = &fixture.client;
    fixture.delete("closed").await;
    fixture.assert_name_closed("closed").await;
    fixture
        .create(json!({"name": "closed", "heap": heap}))
        .await;
    fixture.assert_denied(json!({"session": "closed"})).await;

    let rename = json!({"name": "renamed"});
    client
        .succeeds("POST /api/sessions/closed/rename", rename)
        .await;
    fixture.assert_name_closed("closed").await;

    // This fork's only heap is that of an unrestricted session.
    let open = client.runs("open", "1").await["heap"].clone();
    let fork = json!({"name": "fork", "from": "open", "allow_tools": []});
    fixture.create(fork).await;
    fixture.delete("fork").await;
    let undone = fixture.create(json!({"name": "fork", "heap": open})).await;
    assert_eq!(undone["allow_tools"], json!([[]]), "{undone}");

    let idle = json!({"name": "idle", "allow_net": [], "idle_secs": 1});
    fixture.create(idle).await;
    wait_until("the session to expire", async || {
        client.ask("GET /api/sessions/idle", Value::Null).await.0 == 404
    })
    .await;
    let default = json!({"code": "var ready = true"});
    client.succeeds("PUT /api/templates/default", default).await;
    fixture.assert_name_closed("idle").await;
    assert_eq!(fixture.web.requests().len(), 0);

    fixture.create(json!({"name": "closed"})).await;
    fixture.delete("closed").await;
    let recreated = fixture.probe(json!({"session": "closed"})).await;
    assert_eq!(recreated["result"], "sent");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_schedule_never_runs_without_its_sessions_allowlists() {
    let (fixture, _) = Fixture::start().await;
    let schedule = async |session: &str| {
        let request = json!({"session": session, "cron": "0 0 29 2 *"});
        fixture.task(fixture.probe_request(request)).await
    };
    let trigger = async |schedule: &str| {
        let what = format!("POST {schedule}/trigger");
        let task = fixture.client.succeeds(&what, json!({})).await;
        let id = task["task_id"].as_str().expect("an id");
        fixture.end_of(&format!("/api/tasks/{id}")).await["report"].clone()
    };
    let bound = schedule("closed").await;
    let replaced = schedule("closed").await;
    let earlier = schedule("later").await;
    fixture
        .create(json!({"name": "later", "allow_net": []}))
        .await;
    for (session, schedule) in [("closed", &bound), ("later", &earlier)] {
        assert_eq!(trigger(schedule).await["result"], DENIED);
        fixture.delete(session).await;
        let report = trigger(schedule).await;
        assert_eq!(report["error"]["code"], "session_not_found", "{report}");
        assert!(report.to_string().contains("create the"), "{report}");
    }
    let ended = fixture.client.get(&bound).await;
    assert_eq!(ended["status"], "failed", "{ended}");
    assert_eq!(ended["report"]["error"]["code"], "session_not_found");
    // This schedule is not bound to an id, and continues in the next session of the name.
    fixture
        .create(json!({"name": "later", "allow_net": []}))
        .await;
    assert_eq!(trigger(&earlier).await["result"], DENIED);
    fixture.create(json!({"name": "closed"})).await;
    let report = trigger(&replaced).await;
    assert_eq!(report["error"]["code"], "session_not_found", "{report}");
    assert_eq!(fixture.web.requests().len(), 0);
}
