//! Tests against the stand-in server in `tests/harness/model_server`, and of the parts that need no server.

mod calls;
mod configuration;
mod decoding;
mod providers;
mod replay;

use std::sync::Arc;

use common::config::ModelsConfig;
use common::net::http_client::HttpClient;
use common::net::proxy::Proxies;
use serde_json::Value;

use crate::{Message, Models, Request, StartError, ToolSpec};

const KEY: &str = "stand-in-key";
const NAMES: [&str; 4] = ["anthropic/m", "gemini/m", "openai/m", "chat/m"];

fn try_models(config: Value, variables: &[(&str, &str)]) -> Result<Models, StartError> {
    let config: ModelsConfig = serde_json::from_value(config).unwrap();
    let http = HttpClient::new(Proxies::default(), Vec::new());
    Models::with_environment(&config, http, &|name| {
        let found = variables.iter().find(|(key, _)| *key == name);
        found.map(|(_, value)| (*value).to_owned())
    })
}

/// All four providers at one address.
fn models_at(url: &str, key: &str, config: Value) -> Models {
    let variables = [
        ("ANTHROPIC_API_KEY", key),
        ("GEMINI_API_KEY", key),
        ("OPENAI_API_KEY", key),
        ("ANTHROPIC_BASE_URL", url),
        ("GOOGLE_GEMINI_BASE_URL", &format!("{url}/")),
        ("OPENAI_BASE_URL", &format!("{url}/v1")),
    ];
    try_models(config, &variables).unwrap()
}

fn user(text: &str) -> Arc<Message> {
    let text = text.to_owned();
    Arc::new(Message::User { text })
}

fn request<'a>(tools: &'a [ToolSpec], messages: &'a [Arc<Message>]) -> Request<'a> {
    Request {
        system: "Be brief.",
        tools,
        messages,
        conversation_id: "test",
        text_only: false,
    }
}
