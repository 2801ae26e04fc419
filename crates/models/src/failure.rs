//! Interprets a provider's error, which arrives as an HTTP status or as an event in a stream.

use std::time::{Duration, SystemTime};

use common::util::json_text;
use hyper::HeaderMap;
use serde_json::Value;

use crate::protocol::Protocol;
use crate::{Model, ModelError};

const MESSAGE_CHARS_MAX: usize = 1000;
const RETRY_AFTER_MAX: Duration = Duration::from_secs(86_400);

const SPEND_CODES: [&str; 4] = [
    "billing_error",
    "billing_hard_limit_reached",
    "enforced_spend_limit_reached",
    "insufficient_quota",
];
const CONTEXT_CODES: [&str; 2] = ["context_length_exceeded", "exceed_context_size_error"];
// Anthropic, Google and vLLM report these conditions as a plain 400, so only the text identifies them.
const SPEND_PHRASES: [&str; 2] = ["credit balance is too low", "api usage limits"];
const CONTEXT_PHRASES: [&str; 4] = [
    "prompt is too long",
    "exceed context limit",
    "exceeds the maximum number of tokens",
    "maximum context length",
];

/// Interprets a response whose status is not a success.
pub(crate) fn from_response(
    model: &Model,
    status: u16,
    headers: &HeaderMap,
    body: &[u8],
) -> ModelError {
    let text = String::from_utf8_lossy(body);
    let body = json_text::parse(&text).unwrap_or_else(|_| Value::from(text.trim()));
    classify(model, status, headers, error_object(&body))
}

/// Interprets an error that arrived in a stream, after the status 200.
pub(crate) fn from_event(model: &Model, event: &Value) -> ModelError {
    let error = error_object(event);
    let numeric = error["code"].as_u64().and_then(|it| it.try_into().ok());
    let named = codes(error).find_map(|code| match code {
        "authentication_error" => Some(401),
        "permission_error" => Some(403),
        "rate_limit_error" | "rate_limit_exceeded" => Some(429),
        "not_found_error" => Some(404),
        _ if code.starts_with("invalid_") || code.contains("policy") => Some(400),
        _ => None,
    });
    let status = numeric.or(named).unwrap_or(500);
    classify(model, status, &HeaderMap::new(), error)
}

/// Unwraps `{"error": …}`, which Google may in turn wrap in an array.
fn error_object(body: &Value) -> &Value {
    let body = body.get(0).unwrap_or(body);
    body.get("error").unwrap_or(body)
}

/// The machine-readable codes of an error, wherever a provider puts them.
fn codes(error: &Value) -> impl Iterator<Item = &str> {
    let reasons = details(error).map(|detail| &detail["reason"]);
    [
        &error["code"],
        &error["type"],
        &error["details"]["error_code"],
    ]
    .into_iter()
    .chain(reasons)
    .filter_map(Value::as_str)
}

fn details(error: &Value) -> impl Iterator<Item = &Value> {
    error["details"].as_array().into_iter().flatten()
}

fn classify(model: &Model, status: u16, headers: &HeaderMap, error: &Value) -> ModelError {
    let provider = &model.provider;
    let text = match error["message"].as_str().or(error.as_str()) {
        Some("") => format!("status {status} without a message"),
        Some(text) => text.to_owned(),
        None => error.to_string(),
    };
    let message: String = provider
        .redact(&text)
        .chars()
        .take(MESSAGE_CHARS_MAX)
        .collect();
    let has_code = |wanted: &[&str]| codes(error).any(|code| wanted.contains(&code));
    let lowercase = message.to_lowercase();
    let has_phrase =
        |wanted: &[&str]| status == 400 && wanted.iter().any(|it| lowercase.contains(it));

    if status == 402 || has_code(&SPEND_CODES) || has_phrase(&SPEND_PHRASES) {
        return ModelError::SpendLimit { message };
    }
    if status == 413 || has_code(&CONTEXT_CODES) || has_phrase(&CONTEXT_PHRASES) {
        return ModelError::ContextExceeded { message };
    }
    if matches!(status, 401 | 403) || has_code(&["API_KEY_INVALID"]) {
        let variable = provider.key_variable.clone();
        return match provider.has_key() {
            true => ModelError::KeyRefused { variable, message },
            false => ModelError::MissingKey {
                model: model.name.clone(),
                variable,
            },
        };
    }
    let is_transient = match (header(headers, "x-should-retry"), provider.protocol) {
        (Some("true"), _) => true,
        (Some("false"), _) => false,
        (_, Protocol::Gemini) => matches!(status, 408 | 429 | 500 | 502..=504 | 529),
        _ => matches!(status, 408 | 409 | 429 | 500..),
    };
    match is_transient {
        true => ModelError::Overloaded {
            message,
            retry_after: retry_after(headers, error),
        },
        false => ModelError::Rejected { status, message },
    }
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

fn retry_after(headers: &HeaderMap, error: &Value) -> Option<Duration> {
    let seconds = |text: &str| Duration::try_from_secs_f64(text.parse().ok()?).ok();
    let until = |text: &str| {
        let time = httpdate::parse_http_date(text).ok()?;
        time.duration_since(SystemTime::now()).ok()
    };
    let in_body = |detail: &Value| seconds(detail["retryDelay"].as_str()?.strip_suffix('s')?);
    let delay = header(headers, "retry-after-ms")
        .and_then(|text| Some(seconds(text)? / 1000))
        .or_else(|| header(headers, "retry-after").and_then(|it| seconds(it).or_else(|| until(it))))
        .or_else(|| details(error).find_map(in_body))?;
    Some(delay.min(RETRY_AFTER_MAX))
}
