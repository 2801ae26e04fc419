//! Counts the replies that have neither an answer nor a tool call, so that the loop does not repeat them without end.

use models::{Reply, StopReason};

/// After this many unusable replies in a row, the agent fails.
const REPLIES_MAX: u32 = 3;

/// The unusable replies at the end of a conversation.
#[derive(Clone, Debug, Default)]
pub(super) struct Stall {
    /// The number since the latest usable reply or message.
    pub replies: u32,
    /// The provider's reason for the end of the latest reply.
    detail: Option<String>,
    /// The size of the conversation with that reply.
    tokens: u64,
}

impl Stall {
    pub fn record(&mut self, reply: &Reply) {
        let is_unusable = reply.message.is_empty() || reply.stop == StopReason::MalformedCall;
        self.replies = if is_unusable { self.replies + 1 } else { 0 };
        self.tokens = reply.usage.total_tokens();
        self.detail.clone_from(&reply.stop_detail);
        if reply.stop == StopReason::Refusal && !reply.message.is_empty() {
            self.detail
                .get_or_insert_with(|| reply.message.text.clone());
        }
    }

    pub fn is_exhausted(&self) -> bool {
        self.replies >= REPLIES_MAX
    }

    /// Appends the provider's reason to `text`.
    pub fn explain(&self, text: &str) -> String {
        match &self.detail {
            Some(detail) => format!("{text} ({detail})"),
            None => text.to_owned(),
        }
    }

    /// The agent's error.
    pub fn error(&self, stop: StopReason, window_tokens: u64) -> String {
        let Self {
            replies, tokens, ..
        } = self;
        let problem = match stop {
            StopReason::OutputLimit => {
                return format!(
                    "the model reached a length limit without any output {replies} times in a row, last at {tokens} \
                     tokens of an assumed context window of {window_tokens}: enlarge the server's window (for Ollama, \
                     OLLAMA_CONTEXT_LENGTH), or set `context-tokens` and `output-tokens` in [models.options]"
                );
            }
            StopReason::MalformedCall => "had a malformed tool call",
            StopReason::Paused => "was interrupted",
            _ => "was empty",
        };
        let text = self.explain(&format!(
            "the model gave {replies} unusable replies in a row, and the last {problem}"
        ));
        format!("{text}; send a message to try again")
    }
}
