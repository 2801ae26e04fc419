//! Arranges a conversation in the alternating turns that all protocols require.

use std::sync::Arc;

use serde_json::Value;

use super::json::Json;
use crate::{AssistantMessage, Image, Message, Model, RawJson, ToolCall};

const NO_RESULT: &str = "The call was not completed.";
/// Replaces empty text, which providers reject.
const EMPTY: &str = "(empty)";
const NO_VISION: &str = "[An image is omitted, because this model does not accept it.]";
const RESULT_IMAGES: &str = "The images of the tool results above, in order:";

pub(super) enum Turn<'a> {
    /// A result for each call of the previous turn, in the order of the calls, and then the user's content.
    User {
        results: Vec<CallResult<'a>>,
        parts: Vec<Part<'a>>,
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
    pub images: Vec<Part<'a>>,
}

/// A part of the user's content.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    Text(&'a str),
    Image(&'a Image),
}

/// Puts the results' images before the user's content, for the protocols in which not every server accepts an image in
/// a tool result.
pub(super) fn with_result_images<'a>(
    results: &[CallResult<'a>],
    parts: Vec<Part<'a>>,
) -> Vec<Part<'a>> {
    let mut all: Vec<_> = results
        .iter()
        .flat_map(|result| result.images.iter().copied())
        .collect();
    if !all.is_empty() {
        all.insert(0, Part::Text(RESULT_IMAGES));
    }
    all.extend(parts);
    all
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
        turns.extend(user_turn(model, &calls, &messages[start..index]));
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
    turns.extend(user_turn(model, &calls, &messages[start..]));
    turns
}

fn user_turn<'a>(
    model: &Model,
    calls: &[Call<'a>],
    messages: &'a [Arc<Message>],
) -> Option<Turn<'a>> {
    let results = calls.iter().map(|call| {
        let found = messages
            .iter()
            .enumerate()
            .find_map(|(index, message)| match &**message {
                Message::Tool(result) if result.call_id == call.call.id => Some((index, result)),
                _ => None,
            });
        CallResult {
            id: call.id.clone(),
            name: call.name(),
            text: found.map_or(NO_RESULT, |(_, result)| {
                non_blank(&result.text).unwrap_or(EMPTY)
            }),
            is_error: found.is_none_or(|(_, result)| result.is_error),
            images: found.map_or_else(Vec::new, |(index, _)| {
                leading_images(model, &messages[index + 1..])
            }),
        }
    });
    let results: Vec<_> = results.collect();
    let mut parts = Vec::new();
    for (index, message) in messages.iter().enumerate() {
        if let Message::User { text } = &**message {
            parts.push(Part::Text(non_blank(text).unwrap_or(EMPTY)));
            parts.extend(leading_images(model, &messages[index + 1..]));
        }
    }
    (!results.is_empty() || !parts.is_empty()).then_some(Turn::User { results, parts })
}

fn leading_images<'a>(model: &Model, messages: &'a [Arc<Message>]) -> Vec<Part<'a>> {
    let images = messages.iter().map_while(|message| match &**message {
        Message::Image(image) if model.accepts_image(&image.media_type) => Some(Part::Image(image)),
        Message::Image(_) => Some(Part::Text(NO_VISION)),
        _ => None,
    });
    images.collect()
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
