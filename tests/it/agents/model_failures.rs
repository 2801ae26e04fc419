//! What an agent does with replies and errors that do not advance its work.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::{start_node, text};
use crate::support::stand_in::StandIn;

type Response = (StatusCode, String);

fn stream(delta: Value, reason: Option<&str>, tokens: u64) -> Response {
    let chunk = json!({"choices": [{"delta": delta, "finish_reason": reason}], "usage": {"prompt_tokens": tokens}});
    (StatusCode::OK, format!("data: {chunk}\n\ndata: [DONE]\n\n"))
}

fn reply(content: &str, reason: Option<&str>) -> Response {
    stream(json!({"content": content}), reason, 4096)
}

fn error(status: StatusCode, code: &str) -> Response {
    (
        status,
        json!({"error": {"code": code, "message": "the cause"}}).to_string(),
    )
}

#[tokio::test]
async fn unusable_replies_and_lasting_errors_end_with_their_reason() {
    let queue = Arc::new(Mutex::new(Vec::<Response>::new()));
    let served = Arc::clone(&queue);
    let router = Router::new().fallback(move |headers: HeaderMap, _body: String| {
        assert_eq!(headers["x-team"], "blue");
        let (status, body) = served.lock().unwrap().remove(0);
        std::future::ready((status, [("content-type", "text/event-stream")], body))
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    let config = tempfile::NamedTempFile::new().unwrap();
    let settings = format!(
        "[models]\nretries = 0\n[models.chat]\nbase-url = 'http://{address}'\nheaders.x-team = 'blue'"
    );
    std::fs::write(&config, settings).unwrap();
    let others = StandIn::start(json!({})).await;
    let (_node, api) = start_node(&others, &["--config", config.path().to_str().unwrap()]).await;
    let start = async |responses: Vec<Response>| {
        assert_eq!(
            std::mem::replace(&mut *queue.lock().unwrap(), responses),
            []
        );
        api.start(json!({"prompt": "go", "model": "chat/m"})).await
    };

    let empty = reply(" ", Some("stop"));
    let answer = reply("Whole.", None);
    let malformed = error(StatusCode::BAD_REQUEST, "tool_use_failed");
    let full = stream(json!({"content": "Long"}), Some("length"), 32_000);
    let rejected = error(StatusCode::BAD_REQUEST, "order");
    for (responses, status, expected) in [
        (
            vec![empty.clone(), malformed.clone(), answer.clone()],
            "idle",
            "Whole.",
        ),
        (vec![empty; 3], "failed", "was empty"),
        (
            vec![malformed; 3],
            "failed",
            "malformed tool call (the cause)",
        ),
        (
            vec![reply("", Some("length")); 3],
            "failed",
            "4096 tokens of an assumed context window of 32768",
        ),
        (
            vec![reply("", Some("content_filter"))],
            "failed",
            "refused to answer (content_filter)",
        ),
        (
            vec![full, rejected, reply("Summary", None), answer.clone()],
            "idle",
            "Whole.",
        ),
    ] {
        let agent = api.stopped(&start(responses).await, status).await;
        let outcome = agent.get("answer").unwrap_or(&agent["error"]);
        assert!(text(outcome).contains(expected), "{agent}");
        assert_eq!(agent["warnings"][0]["code"], "model_window_unknown");
    }

    let mut responses = vec![error(StatusCode::INTERNAL_SERVER_ERROR, "unknown"); 6];
    responses[0] = reply("Half", Some("insufficient_system_resource"));
    let agent = start(responses).await;
    // Each message ends the wait for the next attempt.
    while api.get(&format!("{agent}?wait=50")).await["status"] == "waiting" {
        api.send(&agent, "again").await;
    }
    let failed = api.stopped(&agent, "failed").await;
    assert!(
        text(&failed["error"]).contains("the cause; 6 calls"),
        "{failed}"
    );
    queue.lock().unwrap().push(answer);
    api.send(&agent, "it is fixed").await;
    assert_eq!(api.stopped(&agent, "idle").await["answer"], "Whole.");
}
