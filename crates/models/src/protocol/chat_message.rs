//! Assembles the text and the reasoning of a Chat Completions turn from its deltas.
//!
//! Servers stream fields that they reject in a request, so only known fields are kept.

use serde_json::{Map, Value, json};

use super::{Size, append, items, text};
use crate::{Delta, OnDelta};

/// The fields of a reasoning block whose text arrives in fragments.
const FRAGMENTED: [&str; 3] = ["text", "summary", "thinking"];

/// An assistant message without its tool calls.
#[derive(Default)]
pub(super) struct PartialMessage {
    fields: Map<String, Value>,
    /// Thinking that arrived as parts of `content`, as Mistral sends it.
    thinking: String,
}

impl PartialMessage {
    pub fn apply(&mut self, key: &str, value: &Value, on_delta: &mut OnDelta<'_>) {
        match (key, value) {
            _ if is_blank(value) => {}
            ("content" | "refusal", Value::String(more)) => {
                append(&mut self.fields, key, more);
                on_delta(Delta::Text(more));
            }
            ("content", Value::Array(parts)) => {
                for part in parts {
                    self.apply(key, &part["text"], on_delta);
                    for thought in items(&part["thinking"]) {
                        self.thinking.push_str(text(thought, "text"));
                        on_delta(Delta::Thinking(text(thought, "text")));
                    }
                }
            }
            ("reasoning_content" | "reasoning" | "reasoning_text", Value::String(more)) => {
                append(&mut self.fields, key, more);
                on_delta(Delta::Thinking(more));
            }
            ("reasoning_details" | "thinking_blocks", Value::Array(fragments)) => {
                for fragment in fragments {
                    if let Value::Array(blocks) = self.fields.entry(key).or_insert(json!([])) {
                        add_fragment(blocks, fragment);
                    }
                }
            }
            // These hold signatures.
            ("extra_content" | "reasoning_opaque" | "encrypted_content", _) => {
                self.fields.insert(key.to_owned(), value.clone());
            }
            _ => {}
        }
    }

    pub fn measure(&self, size: &mut Size) {
        size.add_fields(&self.fields);
        size.add_text(&self.thinking);
    }

    /// Returns the visible text, and the message in the form in which it is sent back.
    pub fn finish(self) -> (String, Value) {
        let mut native = Value::Object(self.fields);
        let content = text(&native, "content").to_owned();
        let visible = [content.as_str(), text(&native, "refusal")].concat();
        native["role"] = "assistant".into();
        native["content"] = if self.thinking.is_empty() {
            content.into()
        } else {
            let thinking =
                json!({"type": "thinking", "thinking": [{"type": "text", "text": self.thinking}]});
            let answer = (!content.is_empty()).then(|| json!({"type": "text", "text": content}));
            std::iter::once(thinking).chain(answer).collect()
        };
        (visible, native)
    }
}

fn is_blank(value: &Value) -> bool {
    value.is_null() || value.as_str() == Some("")
}

/// Joins the fragments of a reasoning block, because its signature covers the whole text.
fn add_fragment(blocks: &mut Vec<Value>, fragment: &Value) {
    let open = blocks.last_mut().filter(|block| continues(block, fragment));
    let Some(Value::Object(block)) = open else {
        blocks.push(fragment.clone());
        return;
    };
    for (key, value) in fragment.as_object().into_iter().flatten() {
        match value {
            _ if is_blank(value) => {}
            Value::String(more) if FRAGMENTED.contains(&key.as_str()) => append(block, key, more),
            _ => drop(block.insert(key.clone(), value.clone())),
        }
    }
}

/// Some servers give all blocks the same index. A signature ends a block, and encrypted data always arrives whole.
fn continues(block: &Value, fragment: &Value) -> bool {
    block["type"] == fragment["type"]
        && block["index"] == fragment["index"]
        && is_blank(&block["signature"])
        && is_blank(&block["data"])
}
