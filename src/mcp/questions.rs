//! The questions of a task as forms, which is how MCP asks a person.

use cluster::proto::TaskAsk;
use rmcp::model::InputRequest;
use serde_json::{Value, json};

use crate::service::run::program::OUTCOME;

/// Where in a form an answer stands. A form has only fields of plain values.
enum Shape {
    /// The schema is that of a form.
    Whole,
    /// In its field `value`.
    Field,
    /// There, as JSON in a text.
    Json,
}

fn form(ask: &TaskAsk) -> (Shape, InputRequest) {
    let request = |schema: &Value| {
        let params = json!({"mode": "form", "message": ask.question, "requestedSchema": schema});
        serde_json::from_value(json!({"method": "elicitation/create", "params": params})).ok()
    };
    let field = |schema: &Value| {
        request(&json!({"type": "object", "properties": {"value": schema}, "required": ["value"]}))
    };
    let schema = serde_json::from_str(&ask.schema).unwrap_or_else(|_| json!({"type": "string"}));
    let as_json = || {
        let text = json!({"type": "string", "description": format!("JSON that fits {schema}")});
        (Shape::Json, field(&text).expect("a form has texts"))
    };
    let whole = request(&schema).map(|it| (Shape::Whole, it));
    whole
        .or_else(|| Some((Shape::Field, field(&schema)?)))
        .unwrap_or_else(as_json)
}

/// What a client shows.
pub(super) fn request(ask: &TaskAsk) -> InputRequest {
    form(ask).1
}

/// What a client has said: a value, or that the person declines. None leaves the question open.
pub(super) fn answer(ask: &TaskAsk, response: &Value) -> Option<Option<Value>> {
    let content = &response["content"];
    match (response["action"].as_str()?, form(ask).0, &content["value"]) {
        // To decline says nothing of what has become of a call.
        ("decline", ..) if ask.name != OUTCOME => Some(None),
        ("accept", Shape::Whole, _) => Some(Some(content.clone())),
        ("accept", Shape::Json, said @ Value::String(text)) => Some(Some(
            serde_json::from_str(text).unwrap_or_else(|_| said.clone()),
        )),
        ("accept", _, value) => Some(Some(value.clone())),
        _ => None,
    }
}
