//! OpenAI's Responses API, used without server-side state.

use std::num::NonZeroU32;

use serde_json::Value;

use super::json::{Json, object};
use super::turns::{Part, Turn, non_blank, turns, with_result_images};
use super::{
    Block, Content, Decoder, Progress, Size, cut_off, items, openai_usage, parse_arguments, reply,
    text,
};
use crate::{Delta, Model, ModelError, OnDelta, Reply, Request, StopReason, ToolCall, failure};

pub(super) fn request<'a>(model: &'a Model, request: &Request<'a>) -> Json<'a> {
    let tools = request.tools.iter().map(|tool| {
        object! {
            "type": "function",
            "name": tool.name.as_str(),
            "description": tool.description.as_str(),
            "parameters": &tool.input_schema,
            // Strict mode would make every optional field required.
            "strict": false,
        }
    });
    let has_tools = !request.tools.is_empty();
    object! {
        "model": model.id(),
        "stream": true,
        // By default, the provider retains the conversation.
        "store": false,
        "include": model.thinks().then(|| vec![Json::Text("reasoning.encrypted_content")]),
        "reasoning": model.options.effort.as_deref().map(|it| object! {"effort": it}),
        "max_output_tokens": model.options.output_tokens.map(NonZeroU32::get),
        "prompt_cache_key": non_blank(request.conversation_id),
        "instructions": non_blank(request.system),
        "tools": has_tools.then(|| tools.collect::<Json>()),
        "tool_choice": (has_tools && request.text_only).then_some("none"),
        "input": turns(model, request.messages).into_iter().flat_map(input_items).collect::<Json>(),
    }
}

fn input_items(turn: Turn<'_>) -> Vec<Json<'_>> {
    match turn {
        Turn::User { results, parts } => {
            let parts = with_result_images(&results, parts);
            let results = results.into_iter().map(|result| {
                object! {"type": "function_call_output", "call_id": result.id, "output": result.text}
            });
            let parts = parts.into_iter().map(|part| match part {
                Part::Text(text) => object! {"role": "user", "content": text},
                Part::Image(image) => object! {
                    "role": "user",
                    "content": vec![object! {"type": "input_image", "image_url": image.data_url(), "detail": "auto"}],
                },
            });
            results.chain(parts).collect()
        }
        Turn::Native(items) => items.iter().map(Json::Raw).collect(),
        Turn::Foreign { text, calls } => {
            let text = text.map(|text| object! {"role": "assistant", "content": text});
            let calls = calls.into_iter().map(|call| {
                object! {
                    "type": "function_call",
                    "name": call.name(),
                    "arguments": call.input_text(),
                    "call_id": call.id,
                }
            });
            text.into_iter().chain(calls).collect()
        }
    }
}

#[derive(Default)]
pub(super) struct ResponsesDecoder {
    /// The items as their `done` events had them, which is where the encrypted reasoning is complete.
    output: Vec<Value>,
    /// The response in the final event.
    response: Option<Value>,
}

impl Decoder for ResponsesDecoder {
    fn measure(&self, size: &mut Size) {
        // The final response repeats the items.
        let repeated = self.response.as_ref().filter(|_| self.output.is_empty());
        for item in self.output.iter().chain(repeated) {
            size.add_value(item);
        }
    }

    fn event(&mut self, event: &Value, on_delta: &mut OnDelta<'_>) -> Result<Progress, ModelError> {
        match text(event, "type") {
            "response.output_text.delta" | "response.refusal.delta" => {
                on_delta(Delta::Text(text(event, "delta")));
            }
            "response.reasoning_summary_text.delta" | "response.reasoning_text.delta" => {
                on_delta(Delta::Thinking(text(event, "delta")));
            }
            "response.output_item.done" => self.output.push(event["item"].clone()),
            "response.completed" | "response.incomplete" | "response.failed" => {
                self.response = Some(event["response"].clone());
                return Ok(Progress::Finished);
            }
            _ => {}
        }
        Ok(Progress::Streaming)
    }

    fn finish(self: Box<Self>, model: &Model) -> Result<Reply, ModelError> {
        let response = self.response.ok_or_else(cut_off)?;
        if response["status"] == "failed" {
            return Err(failure::from_event(model, &response));
        }
        // Some compatible servers send the items only in the final event.
        let output = match self.output.is_empty() {
            true => items(&response["output"]).to_vec(),
            false => self.output,
        };
        let mut parts = output.iter().flat_map(|item| items(&item["content"]));
        let reason = text(&response["incomplete_details"], "reason");
        let stop = match reason {
            "content_filter" => StopReason::Refusal,
            _ if response["status"] == "incomplete" => StopReason::OutputLimit,
            _ if parts.any(|part| part["type"] == "refusal") => StopReason::Refusal,
            _ => StopReason::EndTurn,
        };
        let usage = &response["usage"];
        let usage = openai_usage(
            &usage["input_tokens"],
            &usage["input_tokens_details"],
            &usage["output_tokens"],
            &usage["total_tokens"],
        );
        reply(
            model,
            output.into_iter().map(block).collect(),
            stop,
            &[reason],
            usage,
        )
    }
}

fn block(native: Value) -> Block {
    let content = match text(&native, "type") {
        "message" => {
            let parts = items(&native["content"]).iter();
            Content::Text(
                parts
                    .flat_map(|it| [text(it, "text"), text(it, "refusal")])
                    .collect(),
            )
        }
        "reasoning" => Content::Thinking,
        "function_call" => Content::Call(ToolCall {
            id: text(&native, "call_id").to_owned(),
            name: text(&native, "name").to_owned(),
            input: parse_arguments(text(&native, "arguments")),
        }),
        _ => Content::Other,
    };
    Block { native, content }
}
