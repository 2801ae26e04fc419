//! Interprets a provider's error, which arrives as an HTTP status or as an event in a stream.

use std::time::{Duration, SystemTime};

use common::util::json_text;
use hyper::HeaderMap;
use serde_json::Value;

use crate::protocol::Protocol;
use crate::{Model, ModelError};

const MESSAGE_CHARS_MAX: usize = 1000;
const RETRY_AFTER_MAX: Duration = Duration::from_secs(86_400);

const SPEND_CODES: [&str; 8] = [
    "billing_error",
    "billing_hard_limit_reached",
    "billing_not_active",
    "credit_balance_exhausted",
    "insufficient_quota",
    "linked_organization_billing_unavailable",
    "organization_usage_limit_exceeded",
    "usage_limit_exceeded",
];
/// Providers have a code with this text for each kind of account, key and contract.
const SPEND_CODE_PART: &str = "spend_limit";
const CONTEXT_CODES: [&str; 2] = ["context_length_exceeded", "exceed_context_size_error"];
// Many providers report these conditions as a plain 400 or 500, so only the text identifies them.
const SPEND_PHRASES: [&str; 2] = ["credit balance is too low", "api usage limits"];
const CONTEXT_PHRASES: [&str; 12] = [
    "context length",
    "context limit",
    "context size",
    "context window",
    "exceeds the maximum number of tokens",
    "input is too long",
    "input length",
    "length of the messages",
    "model token limit",
    "prompt is too long",
    "prompt length",
    "prompt too long",
];
const MALFORMED_CALL_PHRASES: [&str; 4] = [
    "parsing tool call",
    "parse tool call",
    "failed to parse input at pos",
    "xml syntax error",
];
/// llama.cpp answers 500 if it was started without a feature that the request needs.
const UNSUPPORTED_PHRASES: [&str; 2] = ["requires --", "is not supported"];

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
    let numeric = ["code", "status_code"]
        .into_iter()
        .find_map(|key| u16::try_from(error[key].as_u64()?).ok());
    let named = codes(error).find_map(status_of_code);
    let status = numeric.or(named).unwrap_or(500);
    classify(model, status, &HeaderMap::new(), error)
}

/// The status that an error would have had before the stream began. Unknown codes have none, and count as 500.
fn status_of_code(code: &str) -> Option<u16> {
    match code {
        "authentication_error" => Some(401),
        "permission_error" => Some(403),
        "rate_limit_error" | "rate_limit_exceeded" => Some(429),
        "overloaded_error"
        | "server_is_overloaded"
        | "server_overloaded"
        | "slow_down"
        | "flex_unavailable" => Some(503),
        "not_found_error" | "model_not_found" | "resource_not_found" => Some(404),
        "request_too_large" => Some(413),
        "content_filter" | "data_residency_mismatch" => Some(400),
        _ if code.starts_with("invalid_") || code.starts_with("unsupported_") => Some(400),
        _ if code.contains("policy") || code.split('_').any(|word| word == "image") => Some(400),
        _ => None,
    }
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

/// Makes a provider's text fit for storing and showing.
pub(crate) fn quote(model: &Model, text: &str) -> String {
    model
        .provider
        .redact(text)
        .chars()
        .take(MESSAGE_CHARS_MAX)
        .collect()
}

fn message_of(error: &Value, status: u16) -> String {
    match error["message"].as_str().or(error.as_str()) {
        Some("") if codes(error).next().is_none() => format!("status {status} without a message"),
        Some("") | None => error.to_string(),
        Some(text) => text.to_owned(),
    }
}

/// The error of the provider behind OpenRouter, or null.
fn upstream_error(error: &Value) -> Value {
    let raw = &error["metadata"]["raw"];
    let parsed: Option<Value> = raw.as_str().and_then(|text| json_text::parse(text).ok());
    error_object(parsed.as_ref().unwrap_or(raw)).clone()
}

/// Google reports a model that the account's plan lacks as an exceeded quota of 0.
fn has_zero_quota(message: &str) -> bool {
    message.split("limit: ").skip(1).any(|rest| {
        let number = rest.split([',', ' ', '\n']).next();
        matches!(number, Some("0" | "0."))
    })
}

fn classify(model: &Model, status: u16, headers: &HeaderMap, error: &Value) -> ModelError {
    let provider = &model.provider;
    let upstream = upstream_error(error);
    let mut text = message_of(error, status);
    if !upstream.is_null() {
        text = format!("{text}: {}", message_of(&upstream, status));
    }
    let message = quote(model, &text);
    let all_codes = || codes(error).chain(codes(&upstream));
    let has_code = |wanted: &[&str]| all_codes().any(|code| wanted.contains(&code));
    let lowercase = text.to_lowercase();
    let has_phrase = |wanted: &[&str]| {
        matches!(status, 400 | 422 | 500) && wanted.iter().any(|phrase| lowercase.contains(phrase))
    };

    // This comes first, because the message quotes the model's output, which can contain any phrase.
    if has_code(&["tool_use_failed", "output_parse_failed"]) || has_phrase(&MALFORMED_CALL_PHRASES)
    {
        return ModelError::MalformedCall { message };
    }
    let is_outside_plan = status == 429 && has_zero_quota(&lowercase);
    let has_spend_code =
        has_code(&SPEND_CODES) || all_codes().any(|code| code.contains(SPEND_CODE_PART));
    if status == 402 || is_outside_plan || has_spend_code || has_phrase(&SPEND_PHRASES) {
        return ModelError::SpendLimit { message };
    }
    // Waiting does not help a request that alone exceeds the tokens per minute.
    let is_too_large = status == 413 || (status == 429 && lowercase.contains("request too large"));
    if is_too_large || has_code(&CONTEXT_CODES) || has_phrase(&CONTEXT_PHRASES) {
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
        _ if status == 501 || has_phrase(&UNSUPPORTED_PHRASES) => false,
        (_, Protocol::Gemini) => matches!(status, 408 | 429 | 499 | 500 | 502..=504 | 529),
        _ => matches!(status, 408 | 409 | 429 | 500..),
    };
    match retry_after(headers, error) {
        _ if !is_transient => ModelError::Rejected { status, message },
        None if status == 500 => ModelError::Internal { message },
        retry_after => ModelError::Overloaded {
            message,
            retry_after,
        },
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
