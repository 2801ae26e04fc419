//! Streams that the stand-in does not produce.

use serde_json::json;

use super::*;
use crate::{ModelError, Reply, StopReason};

pub(super) fn decode(models: &Models, name: &str, events: &[Value]) -> Result<Reply, ModelError> {
    let model = models.resolve(Some(name)).unwrap();
    let mut decoder = model.provider.protocol.decoder();
    for event in events {
        decoder.event(event, &mut |_| {})?;
    }
    decoder.finish(&model)
}

pub(super) fn offline() -> Models {
    models_at("http://127.0.0.1:1", KEY, json!({}))
}

/// One turn with text and a tool call for each protocol. Each has a field that no client knows.
fn examples() -> [Vec<Value>; 4] {
    let block = |block: Value| json!({"type": "content_block_start", "content_block": block});
    let delta = |index: u8, delta: Value| json!({"type": "content_block_delta", "index": index, "delta": delta});
    let item = |item: Value| json!({"type": "response.output_item.done", "item": item});
    let call =
        json!({"index": 0, "id": "c", "function": {"name": "f", "arguments": "{}"}, "novel": 7});
    let parts = json!([{"text": "a"}, {"functionCall": {"name": "f"}, "novel": 7}]);
    [
        vec![
            block(json!({"type": "text", "text": "", "novel": 7})),
            delta(0, json!({"type": "text_delta", "text": "a"})),
            block(json!({"type": "tool_use", "id": "c", "name": "f", "input": {}})),
            delta(1, json!({"type": "input_json_delta", "partial_json": "{}"})),
            json!({"type": "message_delta", "delta": {"stop_reason": "tool_use"}, "usage": {"output_tokens": 1}}),
            json!({"type": "message_stop"}),
        ],
        vec![
            json!({"candidates": [{"content": {"parts": parts}, "finishReason": "STOP"}], "usageMetadata": {"promptTokenCount": 1}}),
        ],
        vec![
            item(json!({"type": "message", "content": [{"type": "output_text", "text": "a"}]})),
            item(
                json!({"type": "function_call", "call_id": "c", "name": "f", "arguments": "{}", "novel": 7}),
            ),
            json!({"type": "response.completed", "response": {"status": "completed", "usage": {"input_tokens": 1}}}),
        ],
        vec![
            json!({"choices": [{"delta": {"content": "a", "tool_calls": [call]}, "finish_reason": "stop"}]}),
        ],
    ]
}

#[test]
fn a_stream_of_many_small_values_is_refused_before_it_fills_the_memory() {
    use crate::protocol::Size;

    let objects = vec![json!({"a": 0}); 10_000];
    let arguments = json!(objects).to_string();
    let events = [
        json!({"type": "content_block_start", "content_block": {"input": objects}}),
        json!({"candidates": [{"content": {"parts": objects}}]}),
        json!({"type": "response.output_item.done", "item": {"arguments": arguments}}),
        json!({"choices": [{"delta": {"tool_calls": [{"index": 0, "function": {"arguments": arguments}}]}}]}),
    ];
    for (name, event) in NAMES.into_iter().zip(events) {
        let mut decoder = offline()
            .resolve(Some(name))
            .unwrap()
            .provider
            .protocol
            .decoder();
        decoder.event(&event, &mut |_| {}).unwrap();
        assert!(Size::check_retained(&*decoder).is_ok(), "{name}");
        for _ in 0..10 {
            decoder.event(&event, &mut |_| {}).unwrap();
        }
        let error = Size::check_retained(&*decoder).unwrap_err();
        assert!(error.to_string().contains("JSON values"), "{name}: {error}");
        let one_event = format!("[{}0]", "0,".repeat(300_000));
        assert!(Size::default().admit(&one_event, &*decoder).is_err());
    }
}

#[test]
fn sends_unknown_fields_back_only_to_their_model() {
    let models = offline();
    for (name, mut events) in NAMES.into_iter().zip(examples()) {
        events.insert(0, json!({"type": "novel_event"}));
        let reply = decode(&models, name, &events).unwrap();
        assert_eq!(
            (reply.stop, &*reply.message.text),
            (StopReason::ToolUse, "a"),
            "{name}"
        );
        let messages = [user("go"), Arc::new(Message::Assistant(reply.message))];
        for other in [name.to_owned(), format!("{name}2")] {
            let model = models.resolve(Some(&other)).unwrap();
            let body = model
                .provider
                .protocol
                .encode(&model, &request(&[], &messages));
            assert_eq!(
                String::from_utf8_lossy(&body).contains(r#""novel":7"#),
                other == name,
                "{other}"
            );
        }
    }
}

#[test]
fn chat_tolerates_calls_without_index_or_id() {
    let chunk = |call: Value| json!({"choices": [{"delta": {"tool_calls": [call]}}]});
    let events = [
        chunk(json!({"function": {"name": "a", "arguments": "{\"n\""}})),
        chunk(json!({"function": {"arguments": ":1}"}})),
        chunk(json!({"function": {"name": "b", "arguments": {"n": 2}}})),
        chunk(json!({"index": 0, "id": "x", "function": {"name": "c", "arguments": ""}})),
        chunk(json!({"index": 0, "id": "y", "function": {"name": "d", "arguments": "{oops"}})),
        json!({"choices": [{"finish_reason": "stop"}]}),
    ];
    let message = decode(&offline(), "chat/m", &events).unwrap().message;
    let calls: Value = message
        .tool_calls
        .iter()
        .map(|it| json!([it.id, it.name, it.input]))
        .collect();
    assert_eq!(
        calls,
        json!([["local_0", "a", {"n": 1}], ["local_1", "b", {"n": 2}], ["x", "c", {}], ["y", "d", "{oops"]])
    );
    assert!(!message.native.unwrap().blocks[0].get().contains("oops"));
}

#[test]
fn refuses_an_oversized_reply() {
    let text = "a".repeat(4 << 20);
    let event =
        json!({"candidates": [{"content": {"parts": [{"text": text}]}, "finishReason": "STOP"}]});
    assert_eq!(
        decode(&offline(), "gemini/m", &[event]).unwrap_err().kind(),
        "invalid_response"
    );
}

#[test]
fn damaged_events_give_an_error_or_a_reply_that_can_be_sent_back() {
    fn damage(value: &mut Value, random: &mut impl FnMut() -> u64) {
        let junk = [
            json!(null),
            json!(u64::MAX),
            json!(-1),
            json!(""),
            json!("x"),
            json!([1]),
            json!({}),
        ];
        match value {
            _ if random().is_multiple_of(12) => {
                *value = junk[random() as usize % junk.len()].clone()
            }
            Value::Array(items) => items.iter_mut().for_each(|it| damage(it, random)),
            Value::Object(fields) => fields.values_mut().for_each(|it| damage(it, random)),
            _ => {}
        }
    }
    let models = offline();
    for seed in 1..=300_u64 {
        let mut state = seed;
        let mut random = || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            state >> 33
        };
        for (name, mut events) in NAMES.into_iter().zip(examples()) {
            events.iter_mut().for_each(|it| damage(it, &mut random));
            let Ok(reply) = decode(&models, name, &events) else {
                continue;
            };
            let has_calls = !reply.message.tool_calls.is_empty();
            assert_eq!(
                has_calls,
                reply.stop == StopReason::ToolUse,
                "seed {seed}, {name}"
            );
            let messages = [user("go"), Arc::new(Message::Assistant(reply.message))];
            let model = models.resolve(Some(name)).unwrap();
            let body = model
                .provider
                .protocol
                .encode(&model, &request(&[], &messages));
            assert!(
                serde_json::from_slice::<Value>(&body).is_ok(),
                "seed {seed}, {name}"
            );
        }
    }
}
