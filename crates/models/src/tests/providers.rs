//! The ways in which particular providers depart from their protocol.

use hyper::HeaderMap;
use serde_json::json;

use super::decoding::{decode, offline};
use super::*;
use crate::{Reply, StopReason, failure};

fn chat(deltas: &[Value]) -> Reply {
    let chunks = deltas
        .iter()
        .map(|delta| json!({"choices": [{"delta": delta}]}));
    let events: Vec<_> = chunks
        .chain([json!({"choices": [{"finish_reason": "stop"}]})])
        .collect();
    decode(&offline(), "chat/m", &events).unwrap()
}

fn native(reply: &Reply) -> Value {
    serde_json::from_str(reply.message.native.as_ref().unwrap().blocks[0].get()).unwrap()
}

fn body(models: &Models, name: &str, messages: &[Arc<Message>]) -> Value {
    let model = models.resolve(Some(name)).unwrap();
    let tools = [ToolSpec {
        name: "f".to_owned(),
        description: String::new(),
        input_schema: json!({}),
    }];
    serde_json::from_slice(
        &model
            .provider
            .protocol
            .encode(&model, &request(&tools, messages)),
    )
    .unwrap()
}

#[test]
fn reasoning_blocks_are_whole_wherever_the_stream_splits_them() {
    let signed = |text: &str, signature: &str| json!({"type": "reasoning.text", "index": 0, "text": text, "signature": signature});
    let encrypted = |data: &str| json!({"type": "reasoning.encrypted", "index": 0, "data": data});
    for position in 0..=5 {
        let (head, tail) = "think".split_at(position);
        let fragments = [
            signed(head, ""),
            signed(tail, ""),
            signed("", "s"),
            signed("more", "t"),
            encrypted("a"),
            encrypted("b"),
        ];
        let reply = chat(
            &fragments.map(|fragment| json!({"content": "x", "reasoning_details": [fragment]})),
        );
        assert_eq!(
            native(&reply)["reasoning_details"],
            json!([
                signed("think", "s"),
                signed("more", "t"),
                encrypted("a"),
                encrypted("b")
            ])
        );
    }
}

#[test]
fn chat_reads_parts_and_returns_only_known_fields() {
    let thought = json!({"type": "thinking", "thinking": [{"type": "text", "text": "hm"}]});
    let reply = chat(&[
        json!({"content": [thought], "channel": "analysis", "index": 0}),
        json!({"content": [{"type": "text", "text": "a"}], "token_id": 7}),
        json!({"content": "b"}),
    ]);
    assert_eq!(reply.message.text, "ab");
    assert_eq!(
        native(&reply),
        json!({"role": "assistant", "content": [thought, {"type": "text", "text": "ab"}]})
    );
}

#[test]
fn counts_reasoning_tokens_once() {
    for completion in [2, 32] {
        let usage =
            json!({"prompt_tokens": 10, "completion_tokens": completion, "total_tokens": 42});
        for mut event in [json!({"usage": usage}), json!({"x_groq": {"usage": usage}})] {
            event["choices"] = json!([{"finish_reason": "stop"}]);
            let usage = decode(&offline(), "chat/m", &[event]).unwrap().usage;
            assert_eq!((usage.input_tokens, usage.output_tokens), (10, 32));
        }
    }
}

#[test]
fn an_interruption_is_no_answer_and_a_refusal_has_its_reason() {
    let models = offline();
    let event = json!({"choices": [{"delta": {"content": "Half"}, "finish_reason": "insufficient_system_resource"}]});
    let error = decode(&models, "chat/m", &[event]).unwrap_err();
    assert!(error.is_transient() && error.to_string().contains("insufficient_system_resource"));

    let gemini = |reason: &str| {
        vec![
            json!({"candidates": [{"content": {"parts": [{"text": "Half"}]}, "finishReason": reason}]}),
        ]
    };
    let delta =
        json!({"stop_reason": "refusal", "stop_details": {"category": "c", "explanation": "why"}});
    let claude = vec![
        json!({"type": "message_delta", "delta": delta}),
        json!({"type": "message_stop"}),
    ];
    let blocked = vec![json!({"promptFeedback": {"blockReason": "OTHER"}})];
    for (name, events, stop, detail) in [
        ("gemini/m", gemini("OTHER"), StopReason::Paused, "OTHER"),
        (
            "gemini/m",
            gemini("RECITATION"),
            StopReason::Refusal,
            "RECITATION",
        ),
        (
            "gemini/m",
            blocked,
            StopReason::Refusal,
            "PROMPT_BLOCKED: OTHER",
        ),
        ("anthropic/m", claude, StopReason::Refusal, "c: why"),
    ] {
        let reply = decode(&models, name, &events).unwrap();
        assert_eq!(
            (reply.stop, reply.stop_detail.as_deref()),
            (stop, Some(detail))
        );
        assert!(stop != StopReason::Paused || reply.message.is_empty());
    }
}

#[test]
fn classifies_errors_by_their_cause() {
    let model = offline().resolve(Some("gemini/m")).unwrap();
    let nested = |raw: Value| json!({"message": "Provider returned error", "metadata": {"raw": raw.to_string()}});
    for (status, error, kind) in [
        (
            429,
            json!("Request too large for m on tokens per min"),
            "context_exceeded",
        ),
        (
            429,
            json!("Rate limit for this context window size reached"),
            "overloaded",
        ),
        (
            429,
            json!("Quota exceeded for metric: requests, limit: 0, model: m"),
            "spend_limit",
        ),
        (
            429,
            json!("Quota exceeded for metric: requests, limit: 0.5"),
            "overloaded",
        ),
        (
            500,
            json!({"code": "credit_balance_exhausted"}),
            "spend_limit",
        ),
        (
            429,
            json!({"code": "project_spend_limit_exceeded"}),
            "spend_limit",
        ),
        (500, json!("tools param requires --jinja flag"), "rejected"),
        (500, json!("context deadline exceeded"), "overloaded"),
        (499, json!("cancelled"), "overloaded"),
        (400, json!({"code": "tool_use_failed"}), "malformed_call"),
        (
            500,
            json!("error parsing tool call: raw='context length'"),
            "malformed_call",
        ),
        (
            500,
            json!("the prompt is greater than the context length"),
            "context_exceeded",
        ),
        (
            400,
            json!("Range of input length should be [1, 9]"),
            "context_exceeded",
        ),
        (
            400,
            nested(json!({"error": {"message": "prompt is too long"}})),
            "context_exceeded",
        ),
        (
            400,
            nested(json!({"error": {"code": "context_length_exceeded"}})),
            "context_exceeded",
        ),
    ] {
        let body = json!({"error": error}).to_string();
        let error = failure::from_response(&model, status, &HeaderMap::new(), body.as_bytes());
        assert_eq!(error.kind(), kind, "{body}");
    }
    let error = failure::from_event(&model, &nested(json!({"message": format!("no {KEY}")})));
    assert!(
        error
            .to_string()
            .ends_with("Provider returned error: no (key)"),
        "{error}"
    );
}

#[test]
fn adapts_requests_to_the_model() {
    let config = json!({"options": {
        "chat/o3": {"output-tokens": 9},
        "chat/gpt-oss:20b": {"output-tokens": 9, "extra-body": {"seed": 1, "stream_options": {"a": 2}}},
    }});
    let models = models_at("http://127.0.0.1:1", KEY, config);
    let call = chat(&[json!({"tool_calls": [{"id": "c", "function": {"name": "f"}}]})]);
    let messages = [
        user("go"),
        Arc::new(Message::Assistant(call.message)),
        user("and"),
    ];
    let hosted = body(&models, "chat/o3", &messages);
    assert!(hosted["max_completion_tokens"] == 9 && hosted["max_tokens"].is_null());
    let local = body(&models, "chat/gpt-oss:20b", &messages);
    assert!(local["max_tokens"] == 9 && local["seed"] == 1);
    assert_eq!(
        local["stream_options"],
        json!({"include_usage": true, "a": 2})
    );
    assert_eq!(local["messages"][4]["role"], "user");
    assert_eq!(
        body(&models, "chat/Devstral-2", &messages)["messages"][4]["role"],
        "assistant"
    );

    let direct = try_models(json!({}), &[("ANTHROPIC_AUTH_TOKEN", KEY)]).unwrap();
    assert_eq!(
        body(&direct, "claude", &messages)["tools"][0]["eager_input_streaming"],
        true
    );
    assert!(body(&models, "claude", &messages)["tools"][0]["eager_input_streaming"].is_null());
    assert!(
        try_models(
            json!({"options": {"chat/m": {"extra-body": {"stream": false}}}}),
            &[]
        )
        .is_err()
    );
}

#[test]
fn reads_headers_and_the_other_key_variables() {
    let config = json!({"anthropic": {"headers": {"B": "from-the-table"}}});
    let mut variables = [
        ("ANTHROPIC_AUTH_TOKEN", KEY),
        ("GOOGLE_API_KEY", KEY),
        ("OPENAI_API_KEY", KEY),
        ("ANTHROPIC_CUSTOM_HEADERS", "a: 1:2\n\nb: 3"),
    ];
    let models = try_models(config, &variables).unwrap();
    assert!(models.resolve(None).unwrap().name().starts_with("openai/"));
    assert!(
        models
            .resolve(Some("gemini"))
            .unwrap()
            .provider
            .headers()
            .unwrap()
            .is_empty()
    );
    let provider = models.resolve(Some("claude")).unwrap().provider;
    let headers = provider.headers().unwrap();
    assert!(headers["a"] == "1:2" && headers["b"] == "from-the-table");
    assert!(
        !format!("{provider:?} {}", provider.redact("from-the-table")).contains("from-the-table")
    );

    variables[3].1 = "no colon";
    let error = try_models(json!({}), &variables)
        .unwrap()
        .resolve(Some("claude"))
        .unwrap_err();
    assert!(error.to_string().starts_with("ANTHROPIC_CUSTOM_HEADERS"));
    for headers in [
        json!({"a b": "c"}),
        json!({"a": "b\nc"}),
        json!({"content-length": "1"}),
    ] {
        assert!(try_models(json!({"chat": {"headers": headers}}), &[]).is_err());
    }
}

#[test]
fn null_arguments_and_blank_blocks_are_read_but_not_sent_back() {
    let reply = chat(&[json!({"tool_calls": [{"function": {"name": "f", "arguments": "null"}}]})]);
    assert_eq!(reply.message.tool_calls[0].input, json!({}));
    assert_eq!(
        native(&reply)["tool_calls"][0]["function"]["arguments"],
        "{}"
    );

    let block = |text: &str| json!({"type": "content_block_start", "content_block": {"type": "text", "text": text}});
    let events = [
        block("a"),
        block(" "),
        block("b"),
        json!({"type": "message_stop"}),
    ];
    let message = decode(&offline(), "anthropic/m", &events).unwrap().message;
    assert_eq!(message.text, "a b");
    assert_eq!(message.native.unwrap().blocks.len(), 2);
}

/// The codes are those that the official Python packages of Anthropic and OpenAI list.
#[test]
fn permanent_errors_are_not_retried() {
    let model = offline().resolve(Some("openai/m")).unwrap();
    for code in [
        "api_key_spend_limit_exceeded",
        "billing_not_active",
        "contract_spend_limit_reached",
        "enforced_spend_limit_reached",
        "linked_organization_spend_limit_reached",
        "organization_spend_limit_exceeded",
        "organization_usage_limit_exceeded",
        "usage_limit_exceeded",
    ] {
        let detailed = json!({"type": "rate_limit_error", "details": {"error_code": code}});
        for error in [detailed, json!({"code": code})] {
            let event = json!({"error": error});
            let body = event.to_string();
            let refusal = failure::from_response(&model, 429, &HeaderMap::new(), body.as_bytes());
            assert_eq!(refusal.kind(), "spend_limit", "{body}");
            assert_eq!(failure::from_event(&model, &event), refusal, "{body}");
        }
    }
    let permanent = "bio_policy data_residency_mismatch empty_image_file failed_to_download_image \
        image_content_policy_violation image_file_not_found image_file_too_large image_parse_error image_too_large \
        image_too_small invalid_base64_image invalid_image invalid_image_format invalid_image_mode invalid_image_url \
        invalid_prompt misalignment_policy_violation resource_not_found unsupported_image_media_type";
    let transient = "api_error flex_unavailable rate_limit_exceeded request_timeout server_error server_overloaded \
        timeout_error vector_store_timeout";
    for (codes, kind) in [(permanent, "rejected"), (transient, "overloaded")] {
        for code in codes.split_whitespace() {
            let response = json!({"status": "failed", "error": {"code": code, "message": "no"}});
            let error = failure::from_event(&model, &response);
            assert_eq!(error.kind(), kind, "{code}");
        }
    }
}
