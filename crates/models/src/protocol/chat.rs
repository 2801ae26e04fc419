//! Chat Completions, with tolerance for the ways in which local and compatible servers depart from it.

use std::num::NonZeroU32;

use serde_json::{Map, Value, json};

use super::chat_message::PartialMessage;
use super::json::{Json, object};
use super::turns::{Part, Turn, non_blank, turns, with_result_images};
use super::{
    Decoder, Progress, REPLY_BYTES_MAX, Size, cut_off, items, local_id, openai_usage,
    parse_arguments, stop_detail, text, too_large,
};
use crate::{
    AssistantMessage, Model, ModelError, NativeTurn, OnDelta, RawJson, Reply, Request, StopReason,
    ToolCall, Usage,
};

const CALLS_MAX: usize = 1024;

pub(super) fn request<'a>(model: &'a Model, request: &Request<'a>) -> Json<'a> {
    let tools = request.tools.iter().map(|tool| {
        let function = object! {
            "name": tool.name.as_str(),
            "description": tool.description.as_str(),
            "parameters": &tool.input_schema,
        };
        object! {"type": "function", "function": function}
    });
    let has_tools = !request.tools.is_empty();
    let system = non_blank(request.system).map(|it| object! {"role": "system", "content": it});
    let conversation = turns(model, request.messages)
        .into_iter()
        .flat_map(|turn| messages(model, turn));
    let output_tokens = model.options.output_tokens.map(NonZeroU32::get);
    object! {
        "model": model.id(),
        "stream": true,
        "stream_options": object! {"include_usage": true},
        // More servers understand this field than its successor, which OpenAI's reasoning models require.
        "max_tokens": output_tokens.filter(|_| !model.is_openai_reasoner()),
        "max_completion_tokens": output_tokens.filter(|_| model.is_openai_reasoner()),
        "reasoning_effort": model.options.effort.as_deref(),
        "tools": has_tools.then(|| tools.collect::<Json>()),
        "tool_choice": (has_tools && request.text_only).then_some("none"),
        "messages": system.into_iter().chain(conversation).collect::<Json>(),
    }
}

/// A string unless there is an image, because some servers accept no list.
fn user_content(parts: Vec<Part<'_>>) -> Json<'_> {
    let texts = parts.iter().map(|part| match part {
        Part::Text(text) => Some(*text),
        Part::Image(_) => None,
    });
    if let Some(texts) = texts.collect::<Option<Vec<_>>>() {
        return texts.join("\n\n").into();
    }
    let parts = parts.into_iter().map(|part| match part {
        Part::Text(text) => object! {"type": "text", "text": text},
        Part::Image(image) => {
            object! {"type": "image_url", "image_url": object! {"url": image.data_url()}}
        }
    });
    parts.collect()
}

fn messages<'a>(model: &Model, turn: Turn<'a>) -> Vec<Json<'a>> {
    match turn {
        Turn::User { results, parts } => {
            let parts = with_result_images(&results, parts);
            // Mistral's templates reject a user message directly after a tool result.
            let separator = (!results.is_empty() && !parts.is_empty() && model.is_mistral())
                .then(|| object! {"role": "assistant", "content": "I have the results."});
            let results = results.into_iter().map(|result| {
                object! {"role": "tool", "tool_call_id": result.id, "content": result.text}
            });
            // Many chat templates reject consecutive user messages.
            let text = (!parts.is_empty())
                .then(|| object! {"role": "user", "content": user_content(parts)});
            results.chain(separator).chain(text).collect()
        }
        Turn::Native(messages) => messages.iter().map(Json::Raw).collect(),
        Turn::Foreign { text, calls } => {
            let has_calls = !calls.is_empty();
            let calls = calls.into_iter().map(|call| {
                let function = object! {"name": call.name(), "arguments": call.input_text()};
                object! {"id": call.id, "type": "function", "function": function}
            });
            vec![object! {
                "role": "assistant",
                "content": text.unwrap_or_default(),
                "tool_calls": has_calls.then(|| calls.collect::<Json>()),
            }]
        }
    }
}

#[derive(Default)]
pub(super) struct ChatDecoder {
    message: PartialMessage,
    calls: Vec<PartialCall>,
    finish_reason: Option<String>,
    usage: Usage,
}

#[derive(Default)]
struct PartialCall {
    index: Option<u64>,
    id: String,
    name: String,
    arguments: String,
    /// Unknown fields, such as `extra_content` with Google's thought signature.
    extra: Map<String, Value>,
}

impl ChatDecoder {
    fn apply_call(&mut self, delta: &Value) -> Result<(), ModelError> {
        let (index, id) = (delta["index"].as_u64(), text(delta, "id"));
        let name = text(&delta["function"], "name");
        // Some servers omit the index, or give every call the same one. A new id or a second name then starts a call.
        let position = self.calls.iter().rposition(|call| call.index == index);
        let position = position.filter(|position| {
            let call = &self.calls[*position];
            match id {
                "" => index.is_some() || name.is_empty(),
                id => call.id.is_empty() || call.id == id,
            }
        });
        let position = position.unwrap_or(self.calls.len());
        if position == CALLS_MAX {
            return Err(too_large());
        }
        if position == self.calls.len() {
            self.calls.push(PartialCall {
                index,
                ..PartialCall::default()
            });
        }
        let call = &mut self.calls[position];
        for (field, value) in [(&mut call.id, id), (&mut call.name, name)] {
            if !value.is_empty() {
                value.clone_into(field);
            }
        }
        match &delta["function"]["arguments"] {
            Value::String(more) => call.arguments.push_str(more),
            object @ Value::Object(_) => call.arguments = object.to_string(),
            _ => {}
        }
        for (key, value) in delta.as_object().into_iter().flatten() {
            if !["index", "id", "type", "function"].contains(&key.as_str()) && !value.is_null() {
                call.extra.insert(key.clone(), value.clone());
            }
        }
        Ok(())
    }
}

impl Decoder for ChatDecoder {
    fn measure(&self, size: &mut Size) {
        self.message.measure(size);
        for call in &self.calls {
            size.add_fields(&call.extra);
            size.add_text(&call.arguments);
        }
    }

    fn event(&mut self, event: &Value, on_delta: &mut OnDelta<'_>) -> Result<Progress, ModelError> {
        let choice = &event["choices"][0];
        for (key, value) in choice["delta"].as_object().into_iter().flatten() {
            self.message.apply(key, value, on_delta);
        }
        for call in items(&choice["delta"]["tool_calls"]) {
            self.apply_call(call)?;
        }
        if let Some(reason) = non_blank(text(choice, "finish_reason")) {
            self.finish_reason = Some(reason.to_owned());
        }
        let usages = [&event["usage"], &event["x_groq"]["usage"], &choice["usage"]];
        if let Some(usage) = usages.into_iter().find(|usage| usage.is_object()) {
            self.usage = openai_usage(
                &usage["prompt_tokens"],
                &usage["prompt_tokens_details"],
                &usage["completion_tokens"],
                &usage["total_tokens"],
            );
        }
        // The usage follows the finish reason.
        Ok(Progress::Streaming)
    }

    fn done(&mut self) {
        // Some servers send no finish reason.
        self.finish_reason.get_or_insert_with(|| "stop".to_owned());
    }

    fn has_reached_output_limit(&self) -> bool {
        self.finish_reason.as_deref() == Some("length")
    }

    fn finish(self: Box<Self>, model: &Model) -> Result<Reply, ModelError> {
        let (visible, mut native) = self.message.finish();
        let reason = self.finish_reason.ok_or_else(cut_off)?;
        let stop = match reason.as_str() {
            "length" | "max_tokens" | "model_length" | "model_context_window_exceeded" => {
                StopReason::OutputLimit
            }
            "content_filter" | "sensitive" => StopReason::Refusal,
            "abort" | "aborted" | "error" | "insufficient_system_resource" | "network_error" => {
                let message = format!("the reply was interrupted with the reason `{reason}`");
                return Err(ModelError::Internal { message });
            }
            _ if native["refusal"].is_string() => StopReason::Refusal,
            // Some servers report `stop` despite tool calls.
            _ if !self.calls.is_empty() => StopReason::ToolUse,
            _ => StopReason::EndTurn,
        };
        let mut message = AssistantMessage {
            text: visible,
            ..AssistantMessage::default()
        };
        if stop == StopReason::ToolUse {
            let calls = self.calls.into_iter();
            native["tool_calls"] = calls.map(|it| it.finish(&mut message.tool_calls)).collect();
        }
        let native = RawJson::new(&native);
        if native.get().len() > REPLY_BYTES_MAX {
            return Err(too_large());
        }
        message.native = (!message.is_empty()).then(|| NativeTurn {
            model: model.name.clone(),
            blocks: vec![native],
        });
        Ok(Reply {
            message,
            stop,
            stop_detail: stop_detail(stop, &[reason.as_str()]).filter(|_| reason != "stop"),
            usage: self.usage,
        })
    }
}

impl PartialCall {
    /// Appends the call to `calls`, and returns the form in which it is sent back.
    fn finish(self, calls: &mut Vec<ToolCall>) -> Value {
        let id = match self.id.is_empty() || calls.iter().any(|call| call.id == self.id) {
            true => local_id(calls.len()),
            false => self.id,
        };
        let input = parse_arguments(&self.arguments);
        // Servers parse earlier arguments for their chat template, so malformed ones would fail every later request.
        let arguments = non_blank(&self.arguments)
            .filter(|_| input.as_object().is_some_and(|fields| !fields.is_empty()));
        let mut native = Value::Object(self.extra);
        native["id"] = id.as_str().into();
        native["type"] = "function".into();
        native["function"] = json!({"name": self.name, "arguments": arguments.unwrap_or("{}")});
        calls.push(ToolCall {
            id,
            name: self.name,
            input,
        });
        native
    }
}
