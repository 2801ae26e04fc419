//! The course of a conversation: messages, questions, budgets, faults of the provider, forks and event streams.

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;
use reqwest::{Client, Response};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use super::{Api, MODEL, call, path_of, requests, start_node, text};
use crate::support::stand_in::StandIn;
use crate::support::{PATIENCE, wait_until};

fn js(code: &str) -> Value {
    call("run_js", json!({"code": code}))
}

fn write(path: &str, content: &str) -> Value {
    call("write", json!({"file_path": path, "content": content}))
}

/// Pairs the futures of some calls with the names of their functions.
macro_rules! named {
    ($($name:ident($($argument:expr),*),)*) => {
        [$((stringify!($name), $name($($argument),*).boxed_local())),*]
    };
}

/// The scenarios share one node. Each runs even if an earlier one has failed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conversations_take_their_course() {
    let model = StandIn::start(json!({})).await;
    let (hook, mut notifications) = receiver().await;
    let (bank, mut payments) = receiver().await;
    let config = tempfile::NamedTempFile::new().unwrap();
    let text = format!(
        "agents.webhook = 'http://{hook}/'
        net.hook = {{ hosts = ['{hook}'], private = true }}
        net.bank = {{ hosts = ['{bank}'], private = true, approve = true }}"
    );
    std::fs::write(&config, text).unwrap();
    let (_node, api) = start_node(&model, &["--config", config.path().to_str().unwrap()]).await;
    let pay = js(&format!(
        "(await fetch('http://{bank}/', {{method: 'POST', body: '5'}})).status"
    ));
    model.control("/scripts", json!({"pay": [pay]})).await;
    let scenarios = named![
        every_protocol_runs_parallel_calls(&api, &model),
        a_running_agent_holds_its_workspace_and_takes_messages(&api, &model),
        the_budget_stops_repeated_calls(&api, &model),
        provider_faults_suspend_compact_or_fail(&api, &model),
        a_fork_goes_back_and_outlives_its_original(&api, &model),
        bad_requests_leave_nothing_behind(&api),
        // These take steps, which wait until the node has stored its engine in the background.
        a_question_waits_for_its_answer(&api, &model),
        cancelling_stops_the_tool_call(&api, &model),
        unusable_summaries_are_counted(&api, &model),
        the_report_omits_skipped_commands(&api, &model),
        an_approval_suspends_the_agent(&api, &mut notifications),
    ];
    let mut failed = Vec::new();
    for (name, scenario) in scenarios {
        println!("scenario {name}");
        if AssertUnwindSafe(scenario).catch_unwind().await.is_err() {
            failed.push(name);
            model.control("/release", json!({})).await;
        }
    }
    assert!(failed.is_empty(), "failed scenarios: {failed:?}");
    assert_eq!((payments.recv().await, payments.len()), (Some(json!(5)), 0));
}

/// Starts a server, and returns its address and the JSON bodies that it receives.
async fn receiver() -> (SocketAddr, mpsc::Receiver<Value>) {
    let (sender, bodies) = mpsc::channel(100);
    let receive = move |body: String| {
        let _ = sender.try_send(serde_json::from_str(&body).expect("JSON"));
        std::future::ready("")
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(receive)).into_future());
    (address, bodies)
}

async fn an_approval_suspends_the_agent(api: &Api, notifications: &mut mpsc::Receiver<Value>) {
    let agent = api.start(json!({"prompt": "pay"})).await;
    let mut next_notification = async || loop {
        let body = tokio::time::timeout(PATIENCE, notifications.recv()).await;
        let body = body.ok().flatten().expect("the webhook is called");
        if path_of(&body["agent"]) == agent {
            return body;
        }
    };
    let waiting = next_notification().await["agent"]["waiting"].take();
    assert_eq!(waiting["reason"], "approval");
    let approval = api.get("/api/approvals").await["approvals"][0].take();
    let (task, id) = (text(&waiting["task_id"]), text(&approval["approval_id"]));
    let decide = format!("POST /api/tasks/{task}/approvals/{id}");
    api.json(&decide, json!({"approve": true})).await;
    assert_eq!(next_notification().await["type"], "agent.idle");
    assert_eq!(api.texts(&agent, "tool_result").await, ["200"]);
}

async fn every_protocol_runs_parallel_calls(api: &Api, model: &StandIn) {
    let calls = json!([
        {"name": "write", "input": {"file_path": "a", "content": "hello"}},
        {"name": "nothing", "input": {}},
        {"name": "read", "input": {"file_path": "a"}},
    ]);
    let steps = json!([{"thinking": "Hm.", "calls": calls}, {"text": "Read {result}"}]);
    model.control("/scripts", json!({"parallel": steps})).await;
    for name in [MODEL, "gemini/any", "openai/any", "chat/any"] {
        let agent = api
            .start(json!({"prompt": "parallel", "model": name}))
            .await;
        let idle = api.stopped(&agent, "idle").await;
        assert!(text(&idle["answer"]).contains("hello"), "{idle}");
        assert!(idle["turns"] == 2 && idle["task_id"].is_null(), "{idle}");
    }
    assert_eq!(api.get("/api/tasks").await["tasks"], json!([]));
    let page = api.get("/api/agents?limit=3&status=idle").await;
    assert_eq!(page["agents"][0]["model"], "chat/any");
    let rest = format!("/api/agents?cursor={}", text(&page["next_cursor"]));
    assert_eq!(api.get(&rest).await["agents"][0]["model"], MODEL);
}

/// Reads an event stream until it has sent `wanted`, and returns what was read.
pub(super) async fn read_until(stream: &mut Response, wanted: &str) -> String {
    let mut read = String::new();
    while !read.contains(wanted) {
        let chunk = stream.chunk().await.expect("the stream continues");
        read += &String::from_utf8_lossy(&chunk.unwrap_or_else(|| panic!("it ended: {read}")));
    }
    read
}

pub(super) async fn follow(api: &Api, agent: &str, last_id: &str) -> Response {
    let request = Client::new().get(format!("{}{agent}/events", api.0));
    let request = request.header("last-event-id", last_id).timeout(PATIENCE);
    request.send().await.expect("the node responds")
}

async fn a_running_agent_holds_its_workspace_and_takes_messages(api: &Api, model: &StandIn) {
    let mut held = write("a", "1");
    held["faults"] = json!(["hold"]);
    let calls = held["calls"].as_array_mut().expect("calls");
    calls.push(json!({"name": "glob", "input": {"pattern": "*"}}));
    let scripts = json!({"slowly": [held], "also this": [{"text": "Noted."}]});
    model.control("/scripts", scripts).await;
    let agent = api.start(json!({"prompt": "slowly"})).await;
    model.control("/held?wait=1", json!({})).await;
    let mut stream = follow(api, &agent, "0").await;
    read_until(&mut stream, r#""status":"running""#).await;

    let running = api.get(&agent).await;
    let (session, task) = (text(&running["session"]), text(&running["task_id"]));
    let run = json!({"code": "1", "session": session});
    for (line, body, refusal) in [
        ("POST /api/exec".to_owned(), run.clone(), "409 agent_state"),
        (
            format!("PUT /api/sessions/{session}/files/b"),
            json!(1),
            "409 agent_state",
        ),
        (
            format!("POST /api/sessions/{session}/reset"),
            json!({"commit": 0}),
            "409 agent_state",
        ),
        (
            format!("DELETE /api/sessions/{session}"),
            Value::Null,
            "409 agent_state",
        ),
        (
            format!("POST /api/tasks/{task}/signals/x"),
            json!(1),
            "409 task_state",
        ),
        (
            format!("POST /api/tasks/{task}/steps/1/resume"),
            Value::Null,
            "409 task_state",
        ),
        (
            "POST /api/sessions".to_owned(),
            json!({"name": "x", "from": {"task": task, "step": 1}}),
            "409 task_state",
        ),
    ] {
        assert_eq!(api.refusal(&line, body).await, refusal, "{line}");
    }
    let message = json!({"text": "also this", "idempotency_key": "once"});
    for _ in 0..2 {
        api.json(&format!("POST {agent}/messages"), message.clone())
            .await;
    }
    model.control("/release", json!({})).await;
    assert_eq!(api.stopped(&agent, "idle").await["answer"], "Noted.");
    assert_eq!(api.texts(&agent, "message").await, ["slowly", "also this"]);
    let results = api.texts(&agent, "tool_result").await;
    let skipped: Vec<_> = results.iter().map(|it| it.starts_with("Not run")).collect();
    assert_eq!(skipped, [false, true]);
    assert_eq!(api.json("POST /api/exec", run).await["result"], 1);

    let live = read_until(&mut stream, r#""status":"idle""#).await;
    let delta = live.find(r#"{"turn":2,"kind":"text""#).expect("a delta");
    assert!(live.find("event: tool_result") < Some(delta), "{live}");
    assert!(
        live.rfind("event: turn") > live.rfind("event: delta"),
        "{live}"
    );
    let resumed = read_until(&mut follow(api, &agent, "4").await, "event: status").await;
    let ids: Vec<_> = resumed.lines().filter(|it| it.starts_with("id:")).collect();
    assert_eq!(ids, ["id: 5", "id: 6", "id: 7"]);
}

async fn a_question_waits_for_its_answer(api: &Api, model: &StandIn) {
    let ask = call("ask_user", json!({"question": "Which colour?"}));
    let steps =
        json!([ask, js("await signal('size', {question: 'How big?'})"), {"text": "Size {result}"}]);
    model.control("/scripts", json!({"paint": steps})).await;
    let agent = api.start(json!({"prompt": "paint"})).await;
    let waiting = api.stopped(&agent, "waiting").await["waiting"].take();
    assert_eq!(
        waiting,
        json!({"reason": "question", "message": "Which colour?"})
    );
    api.send(&agent, "blue").await;
    // Code that waits for a person suspends the agent, as it does for an approval.
    let waiting = api.stopped(&agent, "waiting").await["waiting"].take();
    let signal = format!("POST /api/tasks/{}/signals/size", text(&waiting["task_id"]));
    api.json(&signal, json!(7)).await;
    wait_until("the answer", async || {
        api.get(&agent).await["status"] == "idle"
    })
    .await;
    assert_eq!(api.texts(&agent, "tool_result").await, ["blue", "7"]);
}

async fn the_budget_stops_repeated_calls(api: &Api, model: &StandIn) {
    let same = call("glob", json!({"pattern": "*"}));
    model
        .control("/scripts", json!({"forever": vec![same; 9]}))
        .await;
    let agent = api
        .start(json!({"prompt": "forever", "budget": {"turns": 3}}))
        .await;
    let waiting = api.stopped(&agent, "waiting").await;
    assert!(
        waiting["waiting"]["reason"] == "budget" && waiting["turns"] == 3,
        "{waiting}"
    );
    let results = api.texts(&agent, "tool_result").await;
    let noticed: Vec<_> = results
        .iter()
        .map(|it| it.contains("times in a row"))
        .collect();
    assert_eq!(noticed, [false, false, true]);
    let message = json!({"text": "continue", "budget": {"tokens": 1}});
    api.json(&format!("POST {agent}/messages"), message).await;
    assert_eq!(api.stopped(&agent, "waiting").await["turns"], 4);
}

async fn provider_faults_suspend_compact_or_fail(api: &Api, model: &StandIn) {
    let mut full = js("console.log('line\\n'.repeat(10000))");
    full["input_tokens"] = json!(100_000_000);
    let scripts = json!({
        "busy": [{"text": "At last.", "faults": ["rate_limit"]}],
        "broken": [{"faults": ["bad_request"]}],
        "lengthy": [full],
        "overflow": [write("a", "1"), {"faults": ["context"]}],
        "Write that summary now": [{"text": "the gist"}],
        "the gist": [call("grep", json!({"pattern": "line", "path": "/tmp/output"}))],
    });
    model.control("/scripts", scripts).await;
    let agent = api.start(json!({"prompt": "busy"})).await;
    assert_eq!(
        api.stopped(&agent, "waiting").await["waiting"]["reason"],
        "overload"
    );
    api.send(&agent, "try now").await;
    assert_eq!(api.stopped(&agent, "idle").await["answer"], "At last.");

    let agent = api.start(json!({"prompt": "broken"})).await;
    assert!(text(&api.stopped(&agent, "failed").await["error"]).contains("400"));

    for prompt in ["overflow", "lengthy"] {
        let budget = json!({"tokens": 1_000_000_000});
        let agent = api.start(json!({"prompt": prompt, "budget": budget})).await;
        api.stopped(&agent, "idle").await;
        assert_eq!(api.texts(&agent, "compaction").await, ["the gist"]);
        let last = requests(model, "the gist").await.pop().expect("a request");
        let messages = last["body"]["messages"].as_array().expect("messages");
        assert!(
            messages.len() == 3 && messages[0].to_string().contains(prompt),
            "{last}"
        );
        let results = api.texts(&agent, "tool_result").await;
        let is_saved = results.iter().all(|it| it.contains("turn-1-call-1.txt"));
        assert_eq!(is_saved, prompt == "lengthy");
    }
}

async fn cancelling_stops_the_tool_call(api: &Api, model: &StandIn) {
    let steps = json!([js("await sleep('1h'); globalThis.late = 1")]);
    let scripts = json!({"sleepy": steps, "instead": [js("typeof late")]});
    model.control("/scripts", scripts).await;
    let agent = api.start(json!({"prompt": "sleepy"})).await;
    let tasks = format!(
        "/api/tasks?session={}",
        text(&api.get(&agent).await["session"])
    );
    wait_until("the call", async || {
        api.get(&tasks).await["tasks"][0]["steps"] == 1
    })
    .await;
    let cancelled = api.json(&format!("POST {agent}/cancel"), Value::Null).await;
    assert_eq!(cancelled["status"], "cancelled");
    assert_eq!(api.get(&tasks).await["tasks"][0]["status"], "cancelled");
    api.send(&agent, "instead").await;
    api.stopped(&agent, "idle").await;
    let results = api.texts(&agent, "tool_result").await;
    assert!(
        results[0].starts_with("Interrupted") && results[1].contains("undefined"),
        "{results:?}"
    );
}

async fn a_fork_goes_back_and_outlives_its_original(api: &Api, model: &StandIn) {
    let set = |n| {
        js(&format!(
            "globalThis.n = {n}; require('fs').writeFileSync('n', '{n}\\n')"
        ))
    };
    let look = js("n + Number(require('fs').readFileSync('n'))");
    let scripts = json!({"count": [set(1), set(2), set(3)], "look": [look, {"text": "{result}"}]});
    model.control("/scripts", scripts).await;
    let original = api.start(json!({"prompt": "count"})).await;
    let before = api.stopped(&original, "idle").await;
    let fork =
        async |agent: &str, body| path_of(&api.json(&format!("POST {agent}/fork"), body).await);
    let second = fork(&original, json!({"turn": 2, "text": "look"})).await;
    assert_eq!(api.stopped(&second, "idle").await["answer"], "4");
    assert!(api.diff(&second).await.ends_with("+2\n"));
    assert!(api.diff(&original).await.ends_with("+3\n"));
    assert_eq!(api.get(&original).await, before);
    let beyond = format!("POST {original}/fork");
    assert_eq!(
        api.refusal(&beyond, json!({"turn": 5})).await,
        "400 invalid_request"
    );

    api.json(&format!("DELETE {original}"), Value::Null).await;
    let gone = api.refusal(&format!("GET {original}"), Value::Null).await;
    assert_eq!(gone, "404 agent_not_found");
    let workspace = format!("GET /api/sessions/{}", text(&before["session"]));
    assert_eq!(
        api.refusal(&workspace, Value::Null).await,
        "404 session_not_found"
    );
    let first = fork(&second, json!({"turn": 1})).await;
    api.send(&first, "look").await;
    assert_eq!(api.stopped(&first, "idle").await["answer"], "2");
    assert_eq!(api.diff(&fork(&first, json!({"turn": 0})).await).await, "");
}

async fn bad_requests_leave_nothing_behind(api: &Api) {
    let once = json!({"prompt": "x", "model": MODEL, "idempotency_key": "key"});
    assert_eq!(api.start(once.clone()).await, api.start(once).await);
    let count = async || {
        api.get("/api/sessions").await["sessions"]
            .as_array()
            .map(Vec::len)
    };
    let before = count().await;
    for (field, value, refusal) in [
        ("prompt", json!(" "), "400 invalid_request"),
        ("title", json!("a\nb"), "400 invalid_request"),
        ("model", json!("nobody/knows"), "400 invalid_request"),
        ("budget", json!({"turns": 0}), "400 invalid_request"),
        ("budget", json!({"usd": 1}), "400 invalid_request"),
        ("project", json!("shop"), "404 project_not_found"),
        ("session", json!("none"), "404 session_not_found"),
        ("idempotency_key", json!("key"), "422 idempotency_conflict"),
    ] {
        let mut request = json!({"prompt": "y", "model": MODEL});
        request[field] = value;
        assert_eq!(
            api.refusal("POST /api/agents", request).await,
            refusal,
            "{field}"
        );
    }
    assert_eq!(count().await, before);
}

async fn unusable_summaries_are_counted(api: &Api, model: &StandIn) {
    const TOKENS: u64 = 100_000_000;
    let mut full = write("a", "1");
    full["input_tokens"] = json!(TOKENS);
    let cut = json!({"text": "The gi", "stop": "length", "input_tokens": TOKENS});
    model
        .control(
            "/scripts",
            json!({"rambling": [full], "Write that summary now": [cut]}),
        )
        .await;
    for (turns, status, calls) in [(9, "failed", 3), (2, "waiting", 2)] {
        let budget = json!({"turns": turns, "tokens": 9 * TOKENS});
        let agent = api
            .start(json!({"prompt": "rambling", "budget": budget}))
            .await;
        let usage = api.stopped(&agent, status).await["usage"].take();
        let counts = usage.as_object().expect("the usage").values();
        assert_eq!(
            counts.filter_map(Value::as_u64).sum::<u64>() / TOKENS,
            calls,
            "{usage}"
        );
    }
}

async fn the_report_omits_skipped_commands(api: &Api, model: &StandIn) {
    let calls = json!([
        {"name": "glob", "input": {"pattern": "*"}},
        {"name": "bash", "input": {"command": "true"}},
    ]);
    model
        .control(
            "/scripts",
            json!({"hasty": [super::held(json!({"calls": calls}))]}),
        )
        .await;
    let agent = api.start(json!({"prompt": "hasty"})).await;
    model.control("/held?wait=1", json!({})).await;
    api.send(&agent, "stop").await;
    model.control("/release", json!({})).await;
    api.stopped(&agent, "idle").await;
    let report = api.get(&format!("{agent}/report")).await;
    assert!(
        report["tool_calls"] == 2 && report["commands"] == json!([]),
        "{report}"
    );
}
