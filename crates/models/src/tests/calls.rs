//! Calls over HTTP, for each protocol.

use std::process::Stdio;
use std::time::Duration;

use common::net::http_client::read_body;
use futures::future::join_all;
use prometheus::{Registry, TextEncoder};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::*;
use crate::{Delta, ModelError, Reply, StopReason, ToolResult};

struct StandIn {
    url: String,
    _process: Child,
}

impl StandIn {
    async fn start() -> Self {
        let program = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../tests/harness/model_server/standin.py"
        );
        let mut process = Command::new("python3")
            .args([program, "--until-stdin-closes"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let url = lines.next_line().await.unwrap().unwrap();
        Self {
            url,
            _process: process,
        }
    }

    async fn control(&self, path: &str, body: Value) -> Value {
        let request = hyper::Request::post(format!("{}{path}", self.url));
        let request = request.body(body.to_string().into()).unwrap();
        let http = HttpClient::new(Proxies::default(), Vec::new());
        let response = tokio::time::timeout(Duration::from_secs(120), http.send(request)).await;
        serde_json::from_slice(
            &read_body(response.unwrap().unwrap(), 1 << 26)
                .await
                .unwrap(),
        )
        .unwrap()
    }

    async fn script(&self, steps: Value) {
        self.control("/scripts", json!({"go": steps})).await;
    }
}

/// Returns the result, and the deltas in a compact notation.
async fn call(
    models: &Models,
    name: &str,
    messages: &[Arc<Message>],
) -> (Result<Reply, ModelError>, String) {
    let tools = [ToolSpec {
        name: "read".to_owned(),
        description: "Reads.".to_owned(),
        input_schema: json!({"type": "object"}),
    }];
    let mut deltas = String::new();
    let mut on_delta = |delta: Delta<'_>| match delta {
        Delta::Text(text) => deltas.push_str(text),
        Delta::Thinking(text) => deltas.push_str(&text.to_uppercase()),
        Delta::Retry => deltas = "retried: ".to_owned(),
    };
    let model = models.resolve(Some(name)).unwrap();
    let result = models
        .call(&model, request(&tools, messages), &mut on_delta)
        .await;
    (result, deltas)
}

/// Appends a reply as it would come back from storage.
fn append(messages: &mut Vec<Arc<Message>>, reply: Reply) {
    let stored = serde_json::to_value(Message::Assistant(reply.message)).unwrap();
    messages.push(serde_json::from_value(stored).unwrap());
}

#[tokio::test]
async fn continues_a_signed_conversation_with_parallel_calls() {
    let server = StandIn::start().await;
    let calls =
        json!([{"name": "read", "input": {"z": "ä\n\"", "a": 0.1}}, {"name": "glob", "input": {}}]);
    server.script(json!([{"thinking": "two files ", "text": "looking ✓", "calls": calls, "input_tokens": 100},
                         {"text": "got {result}", "input_tokens": 200}])).await;
    let models = models_at(&server.url, KEY, json!({}));
    for name in NAMES {
        let mut messages = vec![user("go")];
        let (reply, deltas) = call(&models, name, &messages).await;
        let reply = reply.unwrap();
        assert_eq!(deltas, "TWO FILES looking ✓", "{name}");
        assert_eq!(
            (reply.stop, &*reply.message.text),
            (StopReason::ToolUse, "looking ✓"),
            "{name}"
        );
        let received = reply
            .message
            .tool_calls
            .iter()
            .map(|it| json!({"name": it.name, "input": it.input}));
        assert_eq!(received.collect::<Value>(), calls, "{name}");

        // The user interrupts, and the first call never gets a result.
        let call_id = reply.message.tool_calls[1].id.clone();
        append(&mut messages, reply);
        messages.push(user("hurry"));
        messages.push(Arc::new(Message::Tool(ToolResult {
            call_id,
            text: "it".to_owned(),
            is_error: false,
        })));
        for other in NAMES {
            let reply = call(&models, other, &messages).await.0.expect(other);
            assert_eq!(
                (reply.stop, &*reply.message.text),
                (StopReason::EndTurn, "got it"),
                "{name} {other}"
            );
            let usage = reply.usage;
            assert_eq!(
                (
                    usage.input_tokens,
                    usage.cache_read_tokens,
                    usage.output_tokens
                ),
                (100, 100, 20),
                "{other}"
            );
            let mut longer = messages.clone();
            append(&mut longer, reply);
            longer.push(user("thanks"));
            call(&models, other, &longer).await.0.expect(other);
        }

        messages[0] = user("go elsewhere");
        let error = call(&models, name, &messages).await.0.unwrap_err();
        assert!(
            error.to_string().contains("prefix has changed"),
            "{name}: {error}"
        );
    }
}

#[tokio::test]
async fn incomplete_turns_have_no_calls_and_can_be_continued() {
    let server = StandIn::start().await;
    let models = models_at(&server.url, KEY, json!({}));
    for name in NAMES {
        for (stop, text, expected) in [
            ("length", "half", StopReason::OutputLimit),
            ("refusal", "", StopReason::Refusal),
        ] {
            server
                .script(json!([{"text": text, "stop": stop, "calls": [{"name": "read"}]}]))
                .await;
            let mut messages = vec![user("go")];
            let reply = call(&models, name, &messages).await.0.unwrap();
            assert_eq!(
                (reply.stop, &*reply.message.text),
                (expected, text),
                "{name}"
            );
            assert!(reply.message.tool_calls.is_empty(), "{name}");
            append(&mut messages, reply);
            messages.push(user("continue"));
            call(&models, name, &messages).await.0.expect(name);
        }
    }
    server
        .script(json!([{"text": "in two parts", "stop": "continuation"}]))
        .await;
    let reply = call(&models, "gemini/m", &[user("go")]).await.0.unwrap();
    assert_eq!(
        (reply.stop, &*reply.message.text),
        (StopReason::EndTurn, "in two parts")
    );
    assert_eq!(reply.usage.output_tokens, 40);
}

#[tokio::test]
async fn retries_transient_faults() {
    let server = StandIn::start().await;
    let models = models_at(&server.url, KEY, json!({}));
    let registry = Registry::new();
    models.register_metrics(&registry).unwrap();
    let cases = NAMES
        .iter()
        .flat_map(|name| ["overload", "cut", "end", "stream_error"].map(|it| (name, it)));
    let (server, models) = (&server, &models);
    join_all(cases.map(|(name, fault)| async move {
        let phrase = format!("{name} {fault}");
        server
            .control(
                "/scripts",
                json!({&phrase: [{"text": "the whole answer", "faults": [fault]}]}),
            )
            .await;
        let (reply, deltas) = call(models, name, &[user(&phrase)]).await;
        assert_eq!(reply.expect(&phrase).message.text, "the whole answer");
        assert_eq!(deltas, "retried: the whole answer", "{phrase}");
    }))
    .await;
    let metrics = TextEncoder::new()
        .encode_to_string(&registry.gather())
        .unwrap();
    for line in [
        r#"mcp_v8_model_calls_total{outcome="ok",provider="gemini"} 4"#,
        r#"mcp_v8_model_retries_total{provider="chat"} 4"#,
        r#"mcp_v8_model_tokens_total{kind="output",provider="openai"} 80"#,
        "mcp_v8_model_open_calls 0",
    ] {
        assert!(metrics.contains(line), "{line} in {metrics}");
    }
}

#[tokio::test]
async fn reports_lasting_faults_by_kind() {
    let server = StandIn::start().await;
    let models = models_at(&server.url, KEY, json!({"retries": 1}));
    let refused = models_at(&server.url, "a-wrong-key", json!({}));
    let variables = [
        "ANTHROPIC_API_KEY",
        "GEMINI_API_KEY",
        "OPENAI_API_KEY",
        "OPENAI_API_KEY",
    ];
    for (name, variable) in NAMES.into_iter().zip(variables) {
        // A further request would succeed, so an error shows that none was sent.
        for (faults, kind) in [
            (json!(["overload", "overload"]), "overloaded"),
            (json!(["rate_limit"]), "overloaded"),
            (json!(["spend_limit"]), "spend_limit"),
            (json!(["context"]), "context_exceeded"),
            (json!(["bad_request"]), "rejected"),
        ] {
            server.script(json!([{"faults": faults}])).await;
            let error = call(&models, name, &[user("go")]).await.0.unwrap_err();
            assert_eq!(error.kind(), kind, "{name}: {error}");
            let is_an_hour = error.retry_after() == Some(Duration::from_secs(3600));
            assert_eq!(is_an_hour, faults[0] == "rate_limit", "{name}");
        }
        let (result, deltas) = call(&refused, name, &[user("go")]).await;
        let error = result.unwrap_err();
        assert_eq!((error.kind(), &*deltas), ("key_refused", ""), "{name}");
        let message = error.to_string();
        assert!(
            message.contains(variable) && !message.contains("a-wrong-key"),
            "{message}"
        );
    }
    let elsewhere = models_at(&format!("{}/elsewhere", server.url), KEY, json!({}));
    let error = call(&elsewhere, "chat/m", &[user("go")])
        .await
        .0
        .unwrap_err();
    assert!(
        matches!(error, ModelError::Rejected { status: 404, .. }),
        "{error}"
    );
}

#[tokio::test]
async fn limits_silence_and_total_time() {
    let server = StandIn::start().await;
    server
        .script(json!([{"text": "never", "hold": true}]))
        .await;
    let silence = models_at(&server.url, KEY, json!({"silence-secs": 1, "retries": 0}));
    let total = models_at(&server.url, KEY, json!({"call-secs": 1}));
    let messages = [user("go")];
    let ((silent, _), (slow, _)) = tokio::join!(
        call(&silence, NAMES[0], &messages),
        call(&total, NAMES[1], &messages)
    );
    assert_eq!(
        silent,
        Err(ModelError::connection("no data arrived for 1 s"))
    );
    assert_eq!(slow, Err(ModelError::TimedOut { limit_secs: 1 }));
}

#[tokio::test]
async fn holds_500_calls_open_at_once() {
    let server = StandIn::start().await;
    server.script(json!([{"text": "ok", "hold": true}])).await;
    let models = models_at(&server.url, KEY, json!({"retries": 0}));
    let messages = [user("go")];
    let calls = join_all((0..500).map(|index| call(&models, NAMES[index % 4], &messages)));
    let release = async {
        assert_eq!(server.control("/held?wait=500", json!({})).await, 500);
        server.control("/release", json!({})).await;
    };
    for (reply, _) in tokio::join!(calls, release).0 {
        assert_eq!(reply.unwrap().message.text, "ok");
    }
}
