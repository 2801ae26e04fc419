use serde_json::{Value, json};

use super::*;

/// Parses events from literal JSON, which also pins the stored format.
fn events(list: Value) -> Vec<StoredEvent> {
    serde_json::from_value(list).unwrap()
}

fn turn(turn: u64, messages_read: u64, tool: &str) -> Value {
    json!({"turn": {"turn": turn, "messages_read": messages_read, "task": "t", "cost_usd": 0.5, "reply": {
        "message": {"text": format!("turn {turn}"), "tool_calls": [{"id": "c", "name": tool, "input": {}}]},
        "stop": "tool_use", "usage": {"input_tokens": 90, "output_tokens": 10},
    }}})
}

fn result(turn: u64, messages_read: Option<u64>) -> Value {
    json!({"tool_result": {"turn": turn, "name": "read", "messages_read": messages_read,
        "result": {"call_id": "c", "text": format!("result {turn}")}}})
}

fn conversation() -> Vec<StoredEvent> {
    events(json!([
        {"start": {"system": "s", "tools": [], "budget": {"turns": 2}}},
        {"message": {"text": "first"}},
        {"message": {"text": "during the call"}},
        turn(1, 1, "read"),
        result(1, None),
        turn(2, 2, "ask_user"),
        {"message": {"text": "answer", "budget": {"usd": 0.5}}},
        result(2, Some(3)),
        {"note": {"text": "note"}},
        turn(3, 3, "ask_user"),
    ]))
}

fn replay(events: impl IntoIterator<Item = StoredEvent>) -> Transcript {
    let mut transcript = Transcript::default();
    events.into_iter().for_each(|it| transcript.apply(it));
    transcript
}

fn texts(transcript: &Transcript) -> Vec<String> {
    let text = |message: Arc<Message>| match &*message {
        Message::User { text } => text.clone(),
        Message::Assistant(turn) => turn.text.clone(),
        Message::Image(image) => image.media_type.clone(),
        Message::Tool(result) => result.text.clone(),
    };
    transcript.request().into_iter().map(text).collect()
}

#[test]
fn a_message_follows_the_results_of_the_turn_that_missed_it() {
    let transcript = replay(conversation());
    let expected = "first,turn 1,result 1,during the call,turn 2,result 2,note,turn 3";
    assert_eq!(texts(&transcript).join(","), expected);
    assert_eq!((transcript.repeats(), transcript.pending.len()), (1, 1));
}

#[test]
fn each_message_renews_the_budget() {
    let limit_after = |count| {
        let transcript = replay(conversation().into_iter().take(count));
        transcript.exhausted_limit(transcript.budget)
    };
    assert_eq!(limit_after(5), None);
    assert_eq!(limit_after(6).as_deref(), Some("2 turns"));
    assert_eq!(limit_after(7), None);
    assert_eq!(limit_after(10).as_deref(), Some("$0.5"));
}

#[test]
fn compaction_replaces_everything_but_unread_messages() {
    let compaction = events(json!([{"compaction": {"text": "gist", "usage": {}}}]));
    let transcript = replay(conversation().into_iter().take(5).chain(compaction));
    let texts = texts(&transcript);
    assert!(texts[0].contains("gist") && texts[1..] == ["during the call"]);
    assert!(!transcript.is_compactable && transcript.context_tokens < 100);
}

#[test]
fn a_fork_keeps_only_what_its_turn_had_seen() {
    let fork = |turn| {
        let entries = conversation().into_iter().map(|event| LogEntry {
            time_ms: 0,
            heap: None,
            event,
        });
        let kept = truncate(entries.collect(), turn);
        replay(kept.into_iter().map(|it| it.event))
    };
    assert!(texts(&fork(0)).is_empty() && fork(0).system == "s");
    assert_eq!(texts(&fork(1)), ["first", "turn 1", "result 1"]);
    assert_eq!(texts(&fork(2)).last().unwrap(), "turn 2");
    assert_eq!(fork(2).pending[0].name, "ask_user");
    assert_eq!(texts(&fork(3)), texts(&replay(conversation())));
}
