//! Parses and validates the request of a `signal()` call.

use cluster::proto::TaskAsk;
use common::util::bounded::Extent;
use common::util::{json_text, reserved_key};
use serde::Deserialize;
use serde_json::Value;

const QUESTION_BYTES_MAX: usize = 4096;
const SCHEMA_BYTES_MAX: usize = 4096;

/// The JSON request that the engine sends.
#[derive(Deserialize)]
struct SignalRequest {
    name: String,
    question: Option<String>,
    schema: Option<Value>,
    until_ms: u64,
}

#[derive(Deserialize)]
struct SignalName {
    #[serde(rename = "name")]
    _name: String,
}

/// Parses the request of a `signal()` call, or returns why it is invalid.
pub(super) fn read(call: u32, request: &str) -> Result<TaskAsk, String> {
    let too_large = || {
        format!(
            "a question is limited to {QUESTION_BYTES_MAX} bytes, and a schema to {SCHEMA_BYTES_MAX}"
        )
    };
    // Each value takes two bytes or more, so such a schema is refused before it becomes a tree.
    if Extent::of(request.as_bytes()).values > SCHEMA_BYTES_MAX {
        return Err(too_large());
    }
    // A new request with the reserved key is refused before this, but an earlier release may have stored one.
    let parsed: SignalRequest =
        json_text::parse(&reserved_key::replace(request)).map_err(|error| error.to_string())?;
    if !base::names::is_name(&parsed.name) {
        return Err("a signal name must be 1 to 256 bytes without control characters".to_owned());
    }
    // Without the replacement, which would give two signals the same name, only a well-formed name can be parsed.
    if serde_json::from_str::<SignalName>(request).is_err() {
        return Err("a signal name must not contain half of a surrogate pair".to_owned());
    }
    let schema = parsed
        .schema
        .map(|schema| schema.to_string())
        .unwrap_or_default();
    let question = parsed.question.unwrap_or_default();
    if question.len() > QUESTION_BYTES_MAX || schema.len() > SCHEMA_BYTES_MAX {
        return Err(too_large());
    }
    Ok(TaskAsk {
        call,
        name: parsed.name,
        question,
        schema,
        until_ms: parsed.until_ms,
        index: 0,
    })
}

/// Checks that a wait's schema can be used.
pub(super) fn check_schema(schema: &str) -> Result<(), String> {
    super::schema::check(schema)
}
