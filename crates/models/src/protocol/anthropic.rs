//! Anthropic's Messages API.

use serde_json::{Map, Value};

use super::json::{Json, object};
use super::turns::{Part, Turn, non_blank, turns};
use super::{
    Block, Content, Decoder, Progress, Size, append, cut_off, parse_arguments, reply, text,
};
use crate::{Delta, Model, ModelError, OnDelta, Reply, Request, StopReason, ToolCall, Usage};

pub(super) fn request<'a>(model: &'a Model, request: &Request<'a>) -> Json<'a> {
    let cached = || object! {"type": "ephemeral"};
    let tools = request.tools.iter().map(|tool| {
        object! {
            "name": tool.name.as_str(),
            "description": tool.description.as_str(),
            "input_schema": &tool.input_schema,
            "eager_input_streaming": model.streams_tool_input().then_some(true),
        }
    });
    let has_tools = !request.tools.is_empty();
    // This breakpoint lets conversations share the tools and the system prompt.
    let system = non_blank(request.system)
        .map(|text| vec![object! {"type": "text", "text": text, "cache_control": cached()}]);
    object! {
        "model": model.id(),
        "max_tokens": model.output_tokens(),
        "stream": true,
        // This breakpoint moves with the end of the conversation.
        "cache_control": cached(),
        "thinking": model.thinks().then(|| object! {"type": "adaptive"}),
        "output_config": model.options.effort.as_deref().map(|it| object! {"effort": it}),
        "system": system,
        "tools": has_tools.then(|| tools.collect::<Json>()),
        "tool_choice": (has_tools && request.text_only).then(|| object! {"type": "none"}),
        "messages": turns(model, request.messages).into_iter().map(message).collect::<Json>(),
    }
}

fn user_block(part: Part<'_>) -> Json<'_> {
    match part {
        Part::Text(text) => object! {"type": "text", "text": text},
        Part::Image(image) => object! {
            "type": "image",
            "source": object! {"type": "base64", "media_type": image.media_type.as_str(), "data": image.base64.as_str()},
        },
    }
}

fn message(turn: Turn<'_>) -> Json<'_> {
    let text_block = |text| object! {"type": "text", "text": Json::Text(text)};
    let (role, content): (_, Json) = match turn {
        Turn::User { results, parts } => {
            let results = results.into_iter().map(|result| {
                let content: Json = if result.images.is_empty() {
                    Json::Text(result.text)
                } else {
                    std::iter::once(Part::Text(result.text))
                        .chain(result.images)
                        .map(user_block)
                        .collect()
                };
                object! {
                    "type": "tool_result",
                    "tool_use_id": result.id,
                    "content": content,
                    "is_error": result.is_error.then_some(true),
                }
            });
            (
                "user",
                results.chain(parts.into_iter().map(user_block)).collect(),
            )
        }
        Turn::Native(blocks) => ("assistant", blocks.iter().map(Json::Raw).collect()),
        Turn::Foreign { text, calls } => {
            let calls = calls.into_iter().map(|call| {
                object! {"type": "tool_use", "name": call.name(), "input": call.input(), "id": call.id}
            });
            (
                "assistant",
                text.map(text_block).into_iter().chain(calls).collect(),
            )
        }
    };
    object! {"role": role, "content": content}
}

#[derive(Default)]
pub(super) struct MessagesDecoder {
    blocks: Vec<PartialBlock>,
    stop_reason: String,
    stop_details: Value,
    usage: Usage,
    is_complete: bool,
}

struct PartialBlock {
    fields: Map<String, Value>,
    input_json: String,
}

impl MessagesDecoder {
    /// Usage is cumulative, and a later event repeats only some of the fields.
    fn update_usage(&mut self, usage: &Value) {
        for (tokens, key) in [
            (&mut self.usage.input_tokens, "input_tokens"),
            (&mut self.usage.cache_read_tokens, "cache_read_input_tokens"),
            (
                &mut self.usage.cache_write_tokens,
                "cache_creation_input_tokens",
            ),
            (&mut self.usage.output_tokens, "output_tokens"),
        ] {
            *tokens = usage[key].as_u64().unwrap_or(*tokens);
        }
    }
}

impl Decoder for MessagesDecoder {
    fn measure(&self, size: &mut Size) {
        for block in &self.blocks {
            size.add_fields(&block.fields);
            size.add_text(&block.input_json);
        }
    }

    fn event(&mut self, event: &Value, on_delta: &mut OnDelta<'_>) -> Result<Progress, ModelError> {
        match text(event, "type") {
            "message_start" => self.update_usage(&event["message"]["usage"]),
            "content_block_start" => self.blocks.push(PartialBlock {
                fields: event["content_block"]
                    .as_object()
                    .cloned()
                    .unwrap_or_default(),
                input_json: String::new(),
            }),
            "content_block_delta" => {
                let index = event["index"]
                    .as_u64()
                    .and_then(|it| usize::try_from(it).ok());
                let block = index.and_then(|index| self.blocks.get_mut(index));
                let block = block.ok_or_else(|| {
                    ModelError::invalid_response("a delta refers to a block that has not started")
                })?;
                block.apply(&event["delta"], on_delta);
            }
            "message_delta" => {
                self.update_usage(&event["usage"]);
                if let Some(reason) = event["delta"]["stop_reason"].as_str() {
                    reason.clone_into(&mut self.stop_reason);
                    self.stop_details = event["delta"]["stop_details"].clone();
                }
            }
            "message_stop" => {
                self.is_complete = true;
                return Ok(Progress::Finished);
            }
            _ => {}
        }
        Ok(Progress::Streaming)
    }

    fn finish(self: Box<Self>, model: &Model) -> Result<Reply, ModelError> {
        if !self.is_complete {
            return Err(cut_off());
        }
        let stop = match self.stop_reason.as_str() {
            "pause_turn" => StopReason::Paused,
            // If the window is full, the usage shows it, and the caller compacts before it continues.
            "max_tokens" | "model_context_window_exceeded" => StopReason::OutputLimit,
            "schema_enforcement_failed" => StopReason::MalformedCall,
            "refusal" => StopReason::Refusal,
            _ => StopReason::EndTurn,
        };
        let blocks = self.blocks.into_iter().map(PartialBlock::finish);
        let reasons = [
            text(&self.stop_details, "category"),
            text(&self.stop_details, "explanation"),
        ];
        reply(model, blocks.collect(), stop, &reasons, self.usage)
    }
}

impl PartialBlock {
    fn apply(&mut self, delta: &Value, on_delta: &mut OnDelta<'_>) {
        match text(delta, "type") {
            "text_delta" => {
                append(&mut self.fields, "text", text(delta, "text"));
                on_delta(Delta::Text(text(delta, "text")));
            }
            "thinking_delta" => {
                append(&mut self.fields, "thinking", text(delta, "thinking"));
                on_delta(Delta::Thinking(text(delta, "thinking")));
            }
            "signature_delta" => {
                self.fields
                    .insert("signature".to_owned(), delta["signature"].clone());
            }
            "input_json_delta" => self.input_json.push_str(text(delta, "partial_json")),
            _ => {}
        }
    }

    fn finish(self) -> Block {
        let mut native = Value::Object(self.fields);
        let mut input = native["input"].clone();
        if !self.input_json.is_empty() {
            input = parse_arguments(&self.input_json);
            if input.is_object() {
                native["input"] = input.clone();
            }
        }
        let content = match text(&native, "type") {
            // The API sends empty text blocks, but does not accept them.
            "text" if non_blank(text(&native, "text")).is_none() => {
                Content::Blank(text(&native, "text").to_owned())
            }
            "text" => Content::Text(text(&native, "text").to_owned()),
            "thinking" | "redacted_thinking" => Content::Thinking,
            "tool_use" => Content::Call(ToolCall {
                id: text(&native, "id").to_owned(),
                name: text(&native, "name").to_owned(),
                input,
            }),
            _ => Content::Other,
        };
        Block { native, content }
    }
}
