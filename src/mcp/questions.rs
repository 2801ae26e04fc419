//! Presents a task's questions as MCP elicitation forms, and reads the responses.

use cluster::proto::TaskAsk;
use common::util::bounded::check_before_parsing;
use common::util::json_text;
use rmcp::model::InputRequest;
use runs::run::program::OUTCOME_SIGNAL;
use serde_json::{Value, json};
use tasks::Signal;

/// Where the answer is in a form response. Form fields can only hold primitive values.
enum AnswerLocation {
    /// The question's schema is a valid form, so the whole response is the answer.
    Whole,
    /// The answer is the form's `value` field.
    Field,
    /// The answer is JSON text in the form's `value` field.
    Json,
}

fn form(ask: &TaskAsk) -> (AnswerLocation, InputRequest) {
    let request = |schema: &Value| {
        let params = json!({"mode": "form", "message": ask.question, "requestedSchema": schema});
        serde_json::from_value(json!({"method": "elicitation/create", "params": params})).ok()
    };
    let field = |schema: &Value| {
        request(&json!({"type": "object", "properties": {"value": schema}, "required": ["value"]}))
    };
    let schema = serde_json::from_str(&ask.schema).unwrap_or_else(|_| json!({"type": "string"}));
    let as_json = || {
        let text = json!({"type": "string", "description": format!("JSON that matches the schema {schema}")});
        (
            AnswerLocation::Json,
            field(&text).expect("a string is a valid form field"),
        )
    };
    let whole = request(&schema).map(|it| (AnswerLocation::Whole, it));
    whole
        .or_else(|| Some((AnswerLocation::Field, field(&schema)?)))
        .unwrap_or_else(as_json)
}

/// Builds the elicitation request that the client shows to its user.
pub(super) fn request(ask: &TaskAsk) -> InputRequest {
    form(ask).1
}

/// Reads a client's response: `Some(Some(_))` is an answer, `Some(None)` a refusal; `None` leaves the question open.
pub(super) fn answer(ask: &TaskAsk, response: &Value) -> Option<Option<Value>> {
    let content = &response["content"];
    match (response["action"].as_str()?, form(ask).0, &content["value"]) {
        // A question about a call's unknown outcome cannot be declined, because that would not settle the outcome.
        ("decline", ..) if ask.name != OUTCOME_SIGNAL => Some(None),
        ("accept", AnswerLocation::Whole, _) => Some(Some(content.clone())),
        ("accept", AnswerLocation::Json, said @ Value::String(text)) => {
            // As a string, a text that is too large is refused like any other signal.
            let fits = check_before_parsing(text, Signal::BYTES_MAX).is_ok();
            let parsed = fits.then(|| json_text::parse(text).ok()).flatten();
            Some(Some(parsed.unwrap_or_else(|| said.clone())))
        }
        ("accept", _, value) => Some(Some(value.clone())),
        _ => None,
    }
}
