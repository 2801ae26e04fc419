//! The provider-neutral conversation.
//!
//! A conversation is a list of [`Message`]s that may only grow. Providers sign their thinking together with everything
//! before it, so the system prompt, the tools and earlier messages must stay the same from call to call. To shorten a
//! conversation, start a new one with a summary.
//!
//! These types are stored, so their serialized form must stay readable.

use std::ops::AddAssign;
use std::sync::Arc;

use common::util::reserved_key;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// One entry of a conversation.
///
/// Between two assistant messages, user messages and tool results may come in any order. A tool call that has no result
/// is sent with an error result, so every prefix of a conversation is valid.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "role", rename_all = "snake_case")]
pub enum Message {
    /// Text from the user, or from the agent loop on the user's side.
    User {
        /// The text.
        text: String,
    },
    /// One turn of the model.
    Assistant(AssistantMessage),
    /// The result of one tool call of the preceding assistant message.
    Tool(ToolResult),
    /// An image that belongs to the preceding user message or tool result.
    Image(Image),
}

/// An image for the model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// `image/png`, `image/jpeg`, `image/gif` or `image/webp`.
    pub media_type: String,
    /// The file's bytes in base64.
    pub base64: String,
}

impl Image {
    pub(crate) fn data_url(&self) -> String {
        format!("data:{};base64,{}", self.media_type, self.base64)
    }
}

/// One turn of the model.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AssistantMessage {
    /// The visible text, without thinking.
    pub text: String,
    /// The tools that the model wants to call, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tool_calls: Vec<ToolCall>,
    /// The turn as the provider sent it. Another model gets only the text and the tool calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub native: Option<NativeTurn>,
}

/// A turn in its provider's format, including thinking, signatures and unknown fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NativeTurn {
    /// The full name of the model that produced the turn.
    pub model: String,
    /// Content blocks, parts or output items, depending on the protocol.
    pub blocks: Vec<RawJson>,
}

/// The model's request to call a tool.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ToolCall {
    /// Identifies the call within its assistant message. Some servers reuse ids in later turns.
    pub id: String,
    /// The tool's name, which may be one that does not exist.
    pub name: String,
    /// The arguments: an object, or the model's text as a string if that text is not a JSON object.
    pub input: Value,
}

/// The result of a tool call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolResult {
    /// The [`ToolCall::id`].
    pub call_id: String,
    /// The output or the error message.
    pub text: String,
    /// Whether the call failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_error: bool,
}

/// A tool that the model may call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ToolSpec {
    /// The name: letters, digits, `_` and `-`.
    pub name: String,
    /// What the tool does, written for the model.
    pub description: String,
    /// The JSON Schema of the arguments.
    pub input_schema: Value,
}

/// The input of a model call.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The system prompt.
    pub system: &'a str,
    /// The tools.
    pub tools: &'a [ToolSpec],
    /// The conversation, which starts with a user message.
    pub messages: &'a [Arc<Message>],
    /// Identifies the conversation for prompt caching and traces, in at most 64 bytes.
    pub conversation_id: &'a str,
    /// Forbids tool calls in this turn, as for a summary, without changing the list of tools.
    pub text_only: bool,
}

/// The output of a model call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reply {
    /// The message to append to the conversation.
    pub message: AssistantMessage,
    /// Why the model stopped.
    pub stop: StopReason,
    /// The provider's own reason for an incomplete turn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_detail: Option<String>,
    /// The tokens of this call.
    pub usage: Usage,
}

/// Why the model stopped. The message has tool calls exactly if the reason is `ToolUse`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StopReason {
    /// The model has ended its turn, which may be empty.
    EndTurn,
    /// The model waits for the results of its tool calls.
    ToolUse,
    /// The provider paused a long turn, or interrupted one, whose message is then empty. Append the message and call again.
    Paused,
    /// The output limit was reached. Append the message, and a user message that asks the model to continue.
    OutputLimit,
    /// The provider discarded a malformed tool call. Append the message, and a user message that says so.
    MalformedCall,
    /// The model or a content filter refused to answer.
    Refusal,
}

/// Progress of a model call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delta<'a> {
    /// More visible text.
    Text(&'a str),
    /// More thinking, or its summary.
    Thinking(&'a str),
    /// The attempt failed and will be repeated. Discard the deltas so far.
    Retry,
}

/// Token counts. The four fields do not overlap.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema,
)]
#[serde(default)]
#[schema(as = TokenUsage)]
#[schemars(rename = "TokenUsage")]
pub struct Usage {
    /// Input tokens that were neither read from the prompt cache nor written to it.
    pub input_tokens: u64,
    /// Input tokens that were read from the prompt cache.
    pub cache_read_tokens: u64,
    /// Input tokens that were written to the prompt cache.
    pub cache_write_tokens: u64,
    /// Output tokens, including thinking.
    pub output_tokens: u64,
}

impl Usage {
    /// All input tokens.
    pub fn prompt_tokens(&self) -> u64 {
        self.input_tokens
            .saturating_add(self.cache_read_tokens)
            .saturating_add(self.cache_write_tokens)
    }

    /// All tokens. For a single call, this is the size of the conversation including the reply.
    pub fn total_tokens(&self) -> u64 {
        self.prompt_tokens().saturating_add(self.output_tokens)
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, other: Self) {
        for (sum, tokens) in [
            (&mut self.input_tokens, other.input_tokens),
            (&mut self.cache_read_tokens, other.cache_read_tokens),
            (&mut self.cache_write_tokens, other.cache_write_tokens),
            (&mut self.output_tokens, other.output_tokens),
        ] {
            *sum = sum.saturating_add(tokens);
        }
    }
}

/// JSON text that is copied into requests without being parsed again.
///
/// It is serialized as a string, so that no store or intermediate parser can reorder its keys or round its numbers.
#[derive(Clone, Debug)]
pub struct RawJson(Box<RawValue>);

impl RawJson {
    pub(crate) fn new(value: &Value) -> Self {
        Self(reserved_key::stored_raw_value(value.to_string()).expect("a value prints as JSON"))
    }

    pub(crate) fn as_raw(&self) -> &RawValue {
        &self.0
    }

    /// The JSON text.
    pub fn get(&self) -> &str {
        self.0.get()
    }
}

impl PartialEq for RawJson {
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl Serialize for RawJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.get())
    }
}

impl<'de> Deserialize<'de> for RawJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        reserved_key::stored_raw_value(String::deserialize(deserializer)?)
            .map(Self)
            .map_err(serde::de::Error::custom)
    }
}
