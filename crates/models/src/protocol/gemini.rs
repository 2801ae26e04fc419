//! Google's `generateContent`. Prompt caching is implicit.

use std::num::NonZeroU32;

use bytes::Bytes;
use serde_json::{Map, Value, json};

use super::json::{Json, object};
use super::turns::{Part, Turn, non_blank, turns, with_result_images};
use super::{
    Block, Content, Decoder, LOCAL_ID_PREFIX, Progress, Size, append, count, cut_off, items,
    local_id, reply, text,
};
use crate::{Delta, Model, ModelError, OnDelta, Reply, Request, StopReason, ToolCall, Usage};

/// The signature that Google documents for calls that another model made.
const FOREIGN_SIGNATURE: &str = "skip_thought_signature_validator";

pub(super) fn request<'a>(model: &'a Model, request: &Request<'a>) -> Json<'a> {
    let declarations = request.tools.iter().map(|tool| {
        object! {
            "name": tool.name.as_str(),
            "description": tool.description.as_str(),
            "parametersJsonSchema": &tool.input_schema,
        }
    });
    let has_tools = !request.tools.is_empty();
    let thinking = object! {
        "includeThoughts": true,
        "thinkingLevel": model.options.effort.as_deref().map(str::to_uppercase),
    };
    object! {
        "systemInstruction": non_blank(request.system).map(|it| object! {"parts": vec![text_part(it)]}),
        "tools": has_tools.then(|| vec![object! {"functionDeclarations": declarations.collect::<Json>()}]),
        "toolConfig": (has_tools && request.text_only)
            .then(|| object! {"functionCallingConfig": object! {"mode": "NONE"}}),
        "generationConfig": object! {
            "maxOutputTokens": model.options.output_tokens.map(NonZeroU32::get),
            "thinkingConfig": model.thinks().then_some(thinking),
        },
        "contents": turns(model, request.messages).into_iter().flat_map(contents).collect::<Json>(),
    }
}

fn text_part(text: &str) -> Json<'_> {
    object! {"text": text}
}

fn contents(turn: Turn<'_>) -> impl Iterator<Item = Json<'_>> {
    let (role, groups): (_, Vec<Vec<Json>>) = match turn {
        Turn::User { results, parts } => {
            let parts = with_result_images(&results, parts);
            let results = results.into_iter().map(|result| {
                let response = match result.is_error {
                    true => object! {"error": result.text},
                    false => object! {"output": result.text},
                };
                let id = Some(result.id).filter(|id| !id.starts_with(LOCAL_ID_PREFIX));
                object! {"functionResponse": object! {"id": id, "name": result.name, "response": response}}
            });
            // The content after function calls must consist of their responses alone.
            let parts = parts.into_iter().map(|part| match part {
                Part::Text(text) => text_part(text),
                Part::Image(image) => object! {
                    "inlineData": object! {"mimeType": image.media_type.as_str(), "data": image.base64.as_str()},
                },
            });
            ("user", vec![results.collect(), parts.collect()])
        }
        Turn::Native(parts) => ("model", vec![parts.iter().map(Json::Raw).collect()]),
        Turn::Foreign { text, calls } => {
            let calls = calls.into_iter().enumerate().map(|(index, call)| {
                object! {
                    "functionCall": object! {"name": call.name(), "args": call.input()},
                    "thoughtSignature": (index == 0).then_some(FOREIGN_SIGNATURE),
                }
            });
            (
                "model",
                vec![text.map(text_part).into_iter().chain(calls).collect()],
            )
        }
    };
    let groups = groups.into_iter().filter(|parts| !parts.is_empty());
    groups.map(move |parts| object! {"role": role, "parts": parts})
}

#[derive(Default)]
pub(super) struct GeminiDecoder {
    parts: Vec<Map<String, Value>>,
    finish_reason: Option<String>,
    finish_message: String,
    continuation_token: Option<String>,
    usage: Usage,
    /// The usage of the requests that the current one continues.
    earlier_usage: Usage,
}

impl GeminiDecoder {
    /// Joins consecutive chunks of text. A part with a signature must be returned as it came, so it is never joined.
    fn push(&mut self, part: &Map<String, Value>) {
        let is_plain = |part: &Map<String, Value>| {
            part.contains_key("text") && part.keys().all(|key| key == "text" || key == "thought")
        };
        let more = part.get("text").and_then(Value::as_str).unwrap_or_default();
        match self.parts.last_mut() {
            _ if is_plain(part) && more.is_empty() => {}
            Some(last)
                if is_plain(part)
                    && is_plain(last)
                    && last.get("thought") == part.get("thought") =>
            {
                append(last, "text", more);
            }
            _ => self.parts.push(part.clone()),
        }
    }
}

impl Decoder for GeminiDecoder {
    fn measure(&self, size: &mut Size) {
        for part in &self.parts {
            size.add_fields(part);
        }
    }

    fn event(&mut self, event: &Value, on_delta: &mut OnDelta<'_>) -> Result<Progress, ModelError> {
        let candidate = &event["candidates"][0];
        for part in items(&candidate["content"]["parts"]) {
            match text(part, "text") {
                "" => {}
                thought if part["thought"] == true => on_delta(Delta::Thinking(thought)),
                text => on_delta(Delta::Text(text)),
            }
            if let Some(part) = part.as_object() {
                self.push(part);
            }
        }
        if let Some(usage) = event.get("usageMetadata") {
            let cache_read_tokens = count(&usage["cachedContentTokenCount"]);
            self.usage = Usage {
                input_tokens: count(&usage["promptTokenCount"]).saturating_sub(cache_read_tokens),
                cache_read_tokens,
                cache_write_tokens: 0,
                output_tokens: count(&usage["candidatesTokenCount"])
                    .saturating_add(count(&usage["thoughtsTokenCount"])),
            };
        }
        if let Some(token) = candidate["continuationToken"].as_str() {
            self.continuation_token = Some(token.to_owned());
        }
        if let Some(reason) = candidate["finishReason"].as_str() {
            self.finish_reason = Some(reason.to_owned());
            text(candidate, "finishMessage").clone_into(&mut self.finish_message);
        } else if let Some(reason) = event["promptFeedback"]["blockReason"].as_str() {
            self.finish_reason = Some("PROMPT_BLOCKED".to_owned());
            reason.clone_into(&mut self.finish_message);
        }
        // The final usage may follow the finish reason.
        Ok(Progress::Streaming)
    }

    fn continuation(&mut self, first_request: &[u8]) -> Option<Bytes> {
        let token = self.continuation_token.take()?;
        self.finish_reason
            .take_if(|reason| reason == "CONTINUATION")?;
        self.earlier_usage += std::mem::take(&mut self.usage);
        let field = format!(",\"continuationToken\":{}}}", Value::from(token));
        Some(
            [first_request.strip_suffix(b"}")?, field.as_bytes()]
                .concat()
                .into(),
        )
    }

    fn finish(mut self: Box<Self>, model: &Model) -> Result<Reply, ModelError> {
        let reason = self.finish_reason.take().ok_or_else(cut_off)?;
        let stop = match reason.as_str() {
            "STOP" => StopReason::EndTurn,
            "OTHER" | "FINISH_REASON_UNSPECIFIED" => {
                // The turn was interrupted. Without its parts, the next call repeats it.
                self.parts.clear();
                StopReason::Paused
            }
            "MAX_TOKENS" | "CONTINUATION" => StopReason::OutputLimit,
            "MALFORMED_FUNCTION_CALL"
            | "MALFORMED_RESPONSE"
            | "UNEXPECTED_TOOL_CALL"
            | "TOO_MANY_TOOL_CALLS" => StopReason::MalformedCall,
            "MISSING_THOUGHT_SIGNATURE" => {
                return Err(ModelError::Rejected {
                    status: 400,
                    message: "a function call in the conversation has no thought signature"
                        .to_owned(),
                });
            }
            // All other reasons are content filters.
            _ => StopReason::Refusal,
        };
        self.usage += self.earlier_usage;
        let blocks = self.parts.into_iter().enumerate().map(block);
        reply(
            model,
            blocks.collect(),
            stop,
            &[reason.as_str(), self.finish_message.as_str()],
            self.usage,
        )
    }
}

fn block((index, part): (usize, Map<String, Value>)) -> Block {
    let native = Value::Object(part);
    let content = match native.get("functionCall") {
        Some(call) => Content::Call(ToolCall {
            id: non_blank(text(call, "id")).map_or_else(|| local_id(index), str::to_owned),
            name: text(call, "name").to_owned(),
            input: call.get("args").cloned().unwrap_or_else(|| json!({})),
        }),
        // Not `Thinking`, because Gemini accepts a thought at the end of a turn, and it may carry the signature.
        None if native["thought"] == true => Content::Other,
        None => Content::Text(text(&native, "text").to_owned()),
    };
    Block { native, content }
}
