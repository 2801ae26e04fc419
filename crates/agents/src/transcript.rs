//! Derives the model's view of a conversation, and what remains to be done, from the stored events.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use models::{Image, Message, StopReason, ToolCall, ToolSpec, Usage};
use serde::{Deserialize, Serialize};

use super::events::{LogEntry, StoredEvent};
use super::stall::Stall;
use super::{Budget, images};

/// A low estimate of the bytes per token, for text that the provider has not counted yet.
const BYTES_PER_TOKEN: u64 = 3;
/// An estimate for an image that the provider has not counted yet.
const IMAGE_TOKENS: u64 = 1600;

/// A person's message.
#[derive(Debug)]
pub(super) struct UserMessage {
    pub text: String,
    images: Vec<Arc<Message>>,
    interrupts: bool,
}

impl UserMessage {
    fn parts(&self) -> impl Iterator<Item = Arc<Message>> {
        let text = Arc::new(Message::User {
            text: self.text.clone(),
        });
        std::iter::once(text).chain(self.images.iter().cloned())
    }
}

/// The state of a conversation after some of its events.
#[derive(Debug, Default)]
pub(super) struct Transcript {
    pub system: String,
    pub tools: Vec<ToolSpec>,
    /// What the model has seen or will see next, without the unread messages.
    pub messages: Vec<Arc<Message>>,
    /// The messages that have not reached the model. They follow the results of the pending calls.
    pub unread: VecDeque<UserMessage>,
    /// The texts of the other messages, which a compaction retains.
    pub read_texts: Vec<String>,
    /// The directories whose instructions are in `messages`.
    pub instructed: HashSet<String>,
    /// The size of the images of all events, in base64.
    pub stored_image_bytes: usize,
    messages_read: u64,
    /// Notes that must wait for the results of the pending calls.
    deferred_notes: Vec<String>,
    /// The number of events applied.
    pub events: u64,
    pub turn: u64,
    /// The task that took the latest turn.
    pub turn_task: String,
    /// The calls of the latest turn that have no result, and the number that have one.
    pub pending: VecDeque<ToolCall>,
    pub resolved: usize,
    /// Why the model stopped, if its turn is the last entry of `messages`.
    pub stop: Option<StopReason>,
    pub stall: Stall,
    pub last_text: String,
    /// The latest call that has a result, and how many identical calls in a row end with it.
    last_call: Option<(ToolCall, u32)>,
    /// The approximate size of the next request.
    pub context_tokens: u64,
    /// Whether the model has taken a turn since the last compaction.
    pub is_compactable: bool,
    pub budget: Budget,
    pub spent: Spending,
}

/// What has been used since the latest message.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Spending {
    turns: u64,
    tokens: u64,
    usd: f64,
}

impl Spending {
    pub fn of_call(usage: Usage, cost_usd: Option<f64>) -> Self {
        Self {
            turns: 1,
            tokens: usage.total_tokens(),
            usd: cost_usd.unwrap_or_default(),
        }
    }

    pub fn merge(&mut self, other: Self) {
        self.turns += other.turns;
        self.tokens = self.tokens.saturating_add(other.tokens);
        self.usd += other.usd;
    }
}

impl Transcript {
    pub fn apply(&mut self, event: StoredEvent) {
        self.events += 1;
        if let Some((usage, cost_usd)) = event.spending() {
            self.spent.merge(Spending::of_call(usage, cost_usd));
        }
        match event {
            StoredEvent::Start {
                system,
                tools,
                budget,
            } => (self.system, self.tools, self.budget) = (system, tools, budget),
            StoredEvent::Message {
                text,
                budget,
                images,
                interrupts,
                ..
            } => {
                self.budget = budget.unwrap_or_default().or(self.budget);
                self.spent = Spending::default();
                self.stall.replies = 0;
                self.last_call = None;
                self.grow(&text);
                let images = self.count_images(images);
                self.unread.push_back(UserMessage {
                    text,
                    images,
                    interrupts,
                });
            }
            StoredEvent::Turn {
                turn,
                messages_read,
                task,
                reply,
                omits_images,
                ..
            } => {
                for message in self.read_messages(messages_read) {
                    self.messages.extend(message.parts());
                    self.read_texts.push(message.text);
                }
                if omits_images {
                    images::omit_unseen(&mut self.messages, images::REJECTED);
                }
                (self.turn, self.turn_task) = (turn, task);
                self.pending = reply.message.tool_calls.iter().cloned().collect();
                self.resolved = 0;
                self.stall.record(&reply);
                self.last_text.clone_from(&reply.message.text);
                // Some compatible servers report no usage.
                match reply.usage.total_tokens() {
                    0 => self.grow(&reply.message.text),
                    tokens => self.context_tokens = tokens,
                }
                self.is_compactable = true;
                self.push(Message::Assistant(reply.message));
                self.stop = Some(reply.stop);
            }
            StoredEvent::ToolResult {
                result,
                messages_read,
                images,
                instructed,
                ..
            } => {
                let mut images = self.count_images(images);
                for answer in self.read_messages(messages_read.unwrap_or_default()) {
                    let question = self
                        .pending
                        .front()
                        .and_then(|call| call.input["question"].as_str());
                    let question = question.unwrap_or_default();
                    self.read_texts
                        .push(format!("[You asked: {question}]\n{}", answer.text));
                    images.extend(answer.images);
                }
                self.instructed.extend(instructed);
                let repeats = self.repeats();
                self.last_call = self.pending.pop_front().map(|call| (call, repeats + 1));
                self.resolved += 1;
                self.grow(&result.text);
                self.push(Message::Tool(result));
                self.messages.extend(images);
            }
            StoredEvent::Note { text } => {
                self.grow(&text);
                self.push(Message::User { text });
            }
            StoredEvent::Refresh { text, .. } => {
                self.grow(&text);
                self.deferred_notes.push(text);
            }
            StoredEvent::Compaction { text, retained, .. } => {
                self.messages.clear();
                (self.context_tokens, self.is_compactable) = (0, false);
                self.instructed.clear();
                if let Some(text) = retained {
                    self.grow(&text);
                    self.push(Message::User { text });
                }
                self.grow(&text);
                let text = super::prompt::after_compaction(&text);
                self.push(Message::User { text });
            }
        }
        if self.pending.is_empty() {
            for text in std::mem::take(&mut self.deferred_notes) {
                self.push(Message::User { text });
            }
        }
    }

    fn push(&mut self, message: Message) {
        self.messages.push(Arc::new(message));
        self.stop = None;
    }

    fn grow(&mut self, text: &str) {
        let tokens = text.len() as u64 / BYTES_PER_TOKEN;
        self.context_tokens = self.context_tokens.saturating_add(tokens);
    }

    fn count_images(&mut self, images: Vec<Image>) -> Vec<Arc<Message>> {
        self.context_tokens = self
            .context_tokens
            .saturating_add(IMAGE_TOKENS * images.len() as u64);
        self.stored_image_bytes += images.iter().map(|image| image.base64.len()).sum::<usize>();
        images
            .into_iter()
            .map(Message::Image)
            .map(Arc::new)
            .collect()
    }

    /// Whether the next request would have more images than providers accept.
    pub(crate) fn has_too_many_images(&self) -> bool {
        self.stored_image_bytes > 0
            && images::ImageLoad::of(&self.request()).exceeds(images::REQUEST_MAX)
    }

    /// Whether an unread message asks to stop the pending calls.
    pub fn is_interrupted(&self) -> bool {
        self.unread.iter().any(|message| message.interrupts)
    }

    /// Removes unread messages until `total` have been read.
    fn read_messages(&mut self, total: u64) -> Vec<UserMessage> {
        let count = (total.saturating_sub(self.messages_read) as usize).min(self.unread.len());
        self.messages_read += count as u64;
        self.unread.drain(..count).collect()
    }

    /// The number of messages, read or not.
    pub(crate) fn messages_total(&self) -> u64 {
        self.messages_read + self.unread.len() as u64
    }

    /// The conversation for the next turn.
    pub fn request(&self) -> Vec<Arc<Message>> {
        let unread = self.unread.iter().flat_map(UserMessage::parts);
        self.messages.iter().cloned().chain(unread).collect()
    }

    /// How many calls identical to the next pending one directly precede it.
    pub fn repeats(&self) -> u32 {
        match (&self.last_call, self.pending.front()) {
            (Some((last, count)), Some(next))
                if last.name == next.name && last.input == next.input =>
            {
                *count
            }
            _ => 0,
        }
    }

    /// Describes the limit of the budget that is reached, if any.
    pub(crate) fn exhausted_limit(&self, budget: Budget) -> Option<String> {
        let spent = &self.spent;
        let turns = budget.turns.filter(|max| spent.turns >= *max);
        let tokens = budget.tokens.filter(|max| spent.tokens >= *max);
        let usd = budget.usd.filter(|max| spent.usd >= *max);
        (turns.map(|max| format!("{max} turns")))
            .or(tokens.map(|max| format!("{max} tokens")))
            .or(usd.map(|max| format!("${max}")))
    }
}

/// Keeps the entries up to the results of `turn`, without the messages that the model had not read by then. The answer
/// to a question counts as unread, so that a fork can answer differently.
pub(super) fn truncate(mut entries: Vec<LogEntry>, turn: u64) -> Vec<LogEntry> {
    let (mut end, mut read) = (1, 0);
    for (index, entry) in entries.iter().enumerate() {
        match &entry.event {
            StoredEvent::Turn {
                turn: number,
                messages_read,
                ..
            } if *number <= turn => (end, read) = (index + 1, *messages_read),
            StoredEvent::Turn { .. } => break,
            StoredEvent::ToolResult {
                turn: number,
                messages_read,
                ..
            } => match messages_read {
                Some(_) if *number == turn => break,
                _ => end = index + 1,
            },
            _ => {}
        }
    }
    entries.truncate(end);
    let mut messages = 0;
    entries.retain(|entry| {
        let is_message = matches!(entry.event, StoredEvent::Message { .. });
        messages += u64::from(is_message);
        !is_message || messages <= read
    });
    entries
}

#[cfg(test)]
#[path = "transcript_test.rs"]
mod tests;
