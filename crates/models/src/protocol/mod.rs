//! The four protocols. Each has a request encoder and a stream decoder, and does no I/O.

mod anthropic;
mod chat;
mod chat_message;
mod gemini;
mod json;
mod responses;
mod size;
mod turns;

use std::fmt::Display;

use bytes::Bytes;
use common::util::json_text;
use serde_json::Value;
use url::Url;

pub(crate) use self::size::Size;
use crate::{
    AssistantMessage, Model, ModelError, NativeTurn, OnDelta, RawJson, Reply, Request, StopReason,
    ToolCall, Usage,
};

/// Starts the ids that this crate assigns to tool calls.
const LOCAL_ID_PREFIX: &str = "local_";
/// Maximum size of a reply, which is stored and then sent with every later request.
const REPLY_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// Anthropic's Messages API.
    Anthropic,
    /// Google's `generateContent`.
    Gemini,
    /// OpenAI's Responses API.
    Responses,
    /// Chat Completions, as local and compatible servers implement it.
    Chat,
}

impl Protocol {
    /// In the order of declaration, which is also the order of preference for the default model.
    pub const ALL: [Self; 4] = [Self::Anthropic, Self::Gemini, Self::Responses, Self::Chat];

    /// The prefix of model names, without its slash.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Anthropic => "anthropic",
            Self::Gemini => "gemini",
            Self::Responses => "openai",
            Self::Chat => "chat",
        }
    }

    /// Appends the endpoint to a base URL, as the provider's SDK does.
    pub fn url(self, base: &Url, model_id: &str) -> Url {
        let endpoint = match self {
            Self::Anthropic => "v1/messages",
            // Only `v1beta` has all models and their aliases.
            Self::Gemini => &format!("v1beta/models/{model_id}:streamGenerateContent"),
            Self::Responses => "responses",
            Self::Chat => "chat/completions",
        };
        let mut url = base.clone();
        url.set_path(&format!("{}/{endpoint}", base.path().trim_end_matches('/')));
        if self == Self::Gemini {
            url.query_pairs_mut().append_pair("alt", "sse");
        }
        url
    }

    pub fn headers(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Anthropic => &[("anthropic-version", "2026-10-21")],
            _ => &[],
        }
    }

    pub fn encode(self, model: &Model, request: &Request<'_>) -> Bytes {
        let mut body = match self {
            Self::Anthropic => anthropic::request(model, request),
            Self::Gemini => gemini::request(model, request),
            Self::Responses => responses::request(model, request),
            Self::Chat => chat::request(model, request),
        };
        body.merge(&model.options.extra_body);
        serde_json::to_vec(&body)
            .expect("JSON is serializable")
            .into()
    }

    pub fn decoder(self) -> Box<dyn Decoder> {
        match self {
            Self::Anthropic => Box::<anthropic::MessagesDecoder>::default(),
            Self::Gemini => Box::<gemini::GeminiDecoder>::default(),
            Self::Responses => Box::<responses::ResponsesDecoder>::default(),
            Self::Chat => Box::<chat::ChatDecoder>::default(),
        }
    }
}

/// Assembles a reply from the events of a stream. Unknown events are ignored.
pub(crate) trait Decoder: Send {
    fn event(&mut self, event: &Value, on_delta: &mut OnDelta<'_>) -> Result<Progress, ModelError>;

    /// Adds everything that grows with the stream to `size`.
    fn measure(&self, size: &mut Size);

    /// Notes that the stream has ended with `[DONE]`.
    fn done(&mut self) {}

    /// Whether the reply has ended at the output limit although the stream continues.
    fn has_reached_output_limit(&self) -> bool {
        false
    }

    /// The request for the next part of the reply, if the provider delivers it in parts.
    fn continuation(&mut self, _first_request: &[u8]) -> Option<Bytes> {
        None
    }

    /// Returns the reply after the stream has ended.
    fn finish(self: Box<Self>, model: &Model) -> Result<Reply, ModelError>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Streaming,
    Finished,
}

/// A part of a turn in the provider's format, with its meaning.
struct Block {
    native: Value,
    content: Content,
}

enum Content {
    Text(String),
    /// White space that separates other text, but is not sent back.
    Blank(String),
    Thinking,
    Call(ToolCall),
    Other,
}

/// Builds the reply. `stop` is `EndTurn` for a complete turn, whether or not it has tool calls.
fn reply(
    model: &Model,
    mut blocks: Vec<Block>,
    stop: StopReason,
    reasons: &[&str],
    usage: Usage,
) -> Result<Reply, ModelError> {
    // The calls of an incomplete turn must not run. Only a suffix is removed, because signatures cover what precedes them.
    let first_call = blocks
        .iter()
        .position(|it| matches!(it.content, Content::Call(_)));
    let stop = match (stop, first_call) {
        (StopReason::EndTurn | StopReason::Paused, Some(_)) => StopReason::ToolUse,
        (stop, first_call) => {
            blocks.truncate(first_call.unwrap_or(blocks.len()));
            stop
        }
    };
    // Providers reject a turn that ends with thinking.
    while blocks
        .pop_if(|it| matches!(it.content, Content::Thinking | Content::Blank(_)))
        .is_some()
    {}

    let mut message = AssistantMessage::default();
    let mut native = Vec::new();
    for block in blocks {
        if !matches!(block.content, Content::Blank(_)) {
            native.push(RawJson::new(&block.native));
        }
        match block.content {
            Content::Text(text) | Content::Blank(text) => message.text.push_str(&text),
            Content::Call(call) => message.tool_calls.push(call),
            Content::Thinking | Content::Other => {}
        }
    }
    if native.iter().map(|it| it.get().len()).sum::<usize>() > REPLY_BYTES_MAX {
        return Err(too_large());
    }
    message.native = (!message.is_empty()).then(|| NativeTurn {
        model: model.name.clone(),
        blocks: native,
    });
    Ok(Reply {
        message,
        stop,
        stop_detail: stop_detail(stop, reasons),
        usage,
    })
}

/// Joins the provider's reasons for an incomplete turn.
fn stop_detail(stop: StopReason, reasons: &[&str]) -> Option<String> {
    let reasons: Vec<_> = reasons
        .iter()
        .copied()
        .filter_map(turns::non_blank)
        .collect();
    let is_complete = matches!(stop, StopReason::EndTurn | StopReason::ToolUse);
    (!is_complete && !reasons.is_empty()).then(|| reasons.join(": "))
}

fn too_large() -> ModelError {
    ModelError::invalid_response(format!("the reply has more than {REPLY_BYTES_MAX} bytes"))
}

fn cut_off() -> ModelError {
    ModelError::connection("the stream ended before the reply was complete")
}

fn local_id(suffix: impl Display) -> String {
    format!("{LOCAL_ID_PREFIX}{suffix}")
}

/// Parses a call's arguments. Text that is not a JSON object is kept as a string, so that the model can be told.
fn parse_arguments(text: &str) -> Value {
    match json_text::parse(turns::non_blank(text).unwrap_or("{}")) {
        Ok(object @ Value::Object(_)) => object,
        // Groq sends this for a call without arguments.
        Ok(Value::Null) => serde_json::json!({}),
        _ => text.into(),
    }
}

/// A string field, or the empty string.
fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}

/// The elements of an array, or none.
fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn count(number: &Value) -> u64 {
    number.as_u64().unwrap_or_default()
}

/// Appends to a string field of an object, and creates the field if necessary.
fn append(object: &mut serde_json::Map<String, Value>, key: &str, more: &str) {
    match object.get_mut(key) {
        Some(Value::String(text)) => text.push_str(more),
        _ => drop(object.insert(key.to_owned(), more.into())),
    }
}

/// OpenAI's two protocols count cached tokens as part of the input.
fn openai_usage(input: &Value, input_details: &Value, output: &Value, total: &Value) -> Usage {
    let cache_read_tokens = count(&input_details["cached_tokens"]);
    let cache_write_tokens = count(&input_details["cache_write_tokens"]);
    Usage {
        input_tokens: count(input)
            .saturating_sub(cache_read_tokens)
            .saturating_sub(cache_write_tokens),
        cache_read_tokens,
        cache_write_tokens,
        // xAI and Google count reasoning only in the total.
        output_tokens: count(output).max(count(total).saturating_sub(count(input))),
    }
}
