//! Arranges a conversation in the alternating turns that all protocols require.

use std::sync::Arc;

use serde_json::Value;

use super::json::Json;
use crate::{AssistantMessage, Message, Model, RawJson, ToolCall};

const NO_RESULT: &str = "The call was not completed.";
/// Replaces empty text, which providers reject.
const EMPTY: &str = "(empty)";

pub(super) enum Turn<'a> {
    /// A result for each call of the previous turn, in the order of the calls, and then the user's texts.
    User {
        results: Vec<CallResult<'a>>,
        texts: Vec<&'a str>,
    },
    /// A turn of the same model, which is sent back unchanged.
    Native(&'a [RawJson]),
    /// A turn of another model.
    Foreign {
        text: Option<&'a str>,
        calls: Vec<Call<'a>>,
    },
}

#[derive(Clone)]
pub(super) struct Call<'a> {
    /// The id to send. Calls of another model get new ids, because providers restrict their syntax.
    pub id: String,
    pub call: &'a ToolCall,
}

pub(super) struct CallResult<'a> {
    pub id: String,
    pub name: &'a str,
    pub text: &'a str,
    pub is_error: bool,
}

impl<'a> Call<'a> {
    pub fn name(&self) -> &'a str {
        &self.call.name
    }

    /// The arguments, which providers accept only as an object.
    pub fn input(&self) -> Json<'a> {
        match &self.call.input {
            input @ Value::Object(_) => Json::Borrowed(input),
            _ => Json::Object(Vec::new()),
        }
    }

    pub fn input_text(&self) -> String {
        serde_json::to_string(&self.input()).expect("JSON is serializable")
    }
}

/// Each turn depends only on the messages up to the next assistant message, so appending never changes a signed prefix.
pub(super) fn turns<'a>(model: &Model, messages: &'a [Arc<Message>]) -> Vec<Turn<'a>> {
    let mut turns = Vec::new();
    let mut calls = Vec::new();
    let mut start = 0;
    for (index, message) in messages.iter().enumerate() {
        let Message::Assistant(message) = &**message else {
            continue;
        };
        if message.is_empty() {
            continue;
        }
        turns.extend(user_turn(&calls, &messages[start..index]));
        start = index + 1;
        let native = message.native.as_ref().filter(|it| it.model == model.name);
        calls = (message.tool_calls.iter().enumerate())
            .map(|(position, call)| match native {
                Some(_) => Call {
                    id: call.id.clone(),
                    call,
                },
                None => Call {
                    id: super::local_id(format_args!("{index}_{position}")),
                    call,
                },
            })
            .collect();
        turns.push(match native {
            Some(native) => Turn::Native(&native.blocks),
            None => Turn::Foreign {
                text: non_blank(&message.text),
                calls: calls.clone(),
            },
        });
    }
    turns.extend(user_turn(&calls, &messages[start..]));
    turns
}

fn user_turn<'a>(calls: &[Call<'a>], messages: &'a [Arc<Message>]) -> Option<Turn<'a>> {
    let results = calls.iter().map(|call| {
        let result = messages.iter().find_map(|message| match &**message {
            Message::Tool(result) if result.call_id == call.call.id => Some(result),
            _ => None,
        });
        CallResult {
            id: call.id.clone(),
            name: call.name(),
            text: result.map_or(NO_RESULT, |it| non_blank(&it.text).unwrap_or(EMPTY)),
            is_error: result.is_none_or(|it| it.is_error),
        }
    });
    let texts = messages.iter().filter_map(|message| match &**message {
        Message::User { text } => Some(non_blank(text).unwrap_or(EMPTY)),
        _ => None,
    });
    let (results, texts): (Vec<_>, Vec<_>) = (results.collect(), texts.collect());
    (!results.is_empty() || !texts.is_empty()).then_some(Turn::User { results, texts })
}

pub(super) fn non_blank(text: &str) -> Option<&str> {
    (!text.trim_start().is_empty()).then_some(text)
}

impl AssistantMessage {
    /// Whether the turn has neither text nor calls. Providers reject such a turn, so it is not sent.
    pub fn is_empty(&self) -> bool {
        non_blank(&self.text).is_none() && self.tool_calls.is_empty()
    }
}
