//! The stored events of a conversation. Their JSON is a public format: later versions must be able to read it.

use cluster::proto::{self, AgentRecord};
use cluster::state::AGENT_EVENT_BYTES_MAX;
use common::caller::Caller;
use common::util::clock::rfc3339;
use models::{Image, Reply, ToolResult, ToolSpec, Usage};
use serde::{Deserialize, Serialize};
use sessions::HeapId;
use storage::BlobId;
use stored_data::internal_error::RecordKey;

use super::record::{decode, encode};
use super::{AgentEvent, AgentEventKind, AgentToolCall, Agents, Budget, Error};

/// One event. A message is stored when it arrives but reaches the model later, so the events that consume messages
/// record how many had been read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StoredEvent {
    /// The first event. Providers sign the system prompt and the tools, so they never change.
    Start {
        system: String,
        tools: Vec<ToolSpec>,
        budget: Budget,
    },
    Message {
        text: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        budget: Option<Budget>,
        /// Missing without authentication, and in the messages of 0.3.0.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sender: Option<String>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        images: Vec<Image>,
        /// Whether the message stops the running call.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        interrupts: bool,
    },
    Turn {
        turn: u64,
        /// The number of messages that the model has seen, including those of earlier turns.
        messages_read: u64,
        /// The only task that may run the turn's tool calls.
        task: String,
        reply: Reply,
        /// Whether the provider accepted the request only without the images since the previous turn.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        omits_images: bool,
        cost_usd: Option<f64>,
    },
    ToolResult {
        turn: u64,
        name: String,
        result: ToolResult,
        /// Set if the result consists of messages that answer a question.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        messages_read: Option<u64>,
        /// Whether the call was rejected before it could start.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_skipped: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        images: Vec<Image>,
        /// The directories whose instructions the result includes.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        instructed: Vec<String>,
    },
    Note {
        text: String,
    },
    /// The workspace received the project's later edits.
    Refresh {
        text: String,
        /// The base of the diff until then, for forks.
        previous_base: Option<HeapId>,
    },
    Compaction {
        text: String,
        /// The message that precedes the summary, and repeats the user's messages.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        retained: Option<String>,
        usage: Usage,
        cost_usd: Option<f64>,
    },
}

impl StoredEvent {
    /// A message from `caller`.
    pub fn message(
        caller: &Caller,
        text: String,
        images: Vec<Image>,
        budget: Option<Budget>,
        interrupts: bool,
    ) -> Self {
        let sender = (!caller.principal.is_empty()).then(|| caller.principal.to_string());
        Self::Message {
            text,
            budget,
            sender,
            images,
            interrupts,
        }
    }

    /// The tokens and cost, if the event is the result of a model call.
    pub fn spending(&self) -> Option<(Usage, Option<f64>)> {
        match self {
            Self::Turn {
                reply, cost_usd, ..
            } => Some((reply.usage, *cost_usd)),
            Self::Compaction {
                usage, cost_usd, ..
            } => Some((*usage, *cost_usd)),
            _ => None,
        }
    }
}

/// An event with the time and the workspace's heap at which it was stored. A history blob is an array of these.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct LogEntry {
    pub time_ms: u64,
    pub heap: Option<HeapId>,
    pub event: StoredEvent,
}

impl LogEntry {
    /// The caller's view of the entry, or `None` for one that is internal.
    pub fn render(self, seq: u64) -> Option<AgentEvent> {
        let kind = match self.event {
            StoredEvent::Start { .. } => return None,
            StoredEvent::Message {
                text,
                sender,
                images,
                ..
            } => AgentEventKind::Message {
                text,
                sender,
                image_types: images.into_iter().map(|image| image.media_type).collect(),
            },
            StoredEvent::Note { text } | StoredEvent::Refresh { text, .. } => {
                AgentEventKind::Note { text }
            }
            StoredEvent::Compaction { text, .. } => AgentEventKind::Compaction { text },
            StoredEvent::Turn { turn, reply, .. } => {
                let calls = reply.message.tool_calls.into_iter();
                let calls = calls.map(|call| AgentToolCall {
                    id: call.id,
                    name: call.name,
                    input: call.input,
                });
                AgentEventKind::Turn {
                    turn,
                    text: reply.message.text,
                    tool_calls: calls.collect(),
                    usage: reply.usage,
                }
            }
            StoredEvent::ToolResult {
                turn, name, result, ..
            } => AgentEventKind::ToolResult {
                turn,
                call_id: result.call_id,
                name,
                text: result.text,
                is_error: result.is_error,
            },
        };
        Some(AgentEvent {
            seq,
            time: rfc3339(self.time_ms),
            heap: self.heap.map(|heap| heap.to_string()),
            kind,
        })
    }
}

/// The senders of a conversation's messages, if any are known.
pub(super) fn senders(history: &[LogEntry]) -> Option<proto::Contributors> {
    let mut senders = proto::Contributors::default();
    for entry in history {
        if let StoredEvent::Message {
            sender: Some(sender),
            ..
        } = &entry.event
        {
            senders.add(sender);
        }
    }
    (!senders.is_empty()).then_some(senders)
}

impl Agents {
    /// Encodes an event for a command. The caller must hold a [`stored_data::blobs::ReferenceGuard`] until that is committed.
    pub(super) async fn store_event(
        &self,
        caller: &Caller,
        event: &StoredEvent,
    ) -> Result<proto::AgentEvent, Error> {
        let data = encode(event);
        if data.len() <= AGENT_EVENT_BYTES_MAX {
            return Ok(proto::AgentEvent {
                data,
                blob: Vec::new(),
            });
        }
        // A refusal would lose a model's response or a tool's result.
        let blobs = &self.0.parts.blobs;
        let blob = blobs
            .put_result_for(&caller.owner, data.into(), caller.deadline())
            .await?;
        Ok(proto::AgentEvent {
            data: Vec::new(),
            blob: blob.0.to_vec(),
        })
    }

    pub(super) async fn put_blob(&self, caller: &Caller, bytes: Vec<u8>) -> Result<Vec<u8>, Error> {
        let put = self
            .0
            .parts
            .blobs
            .put_for(&caller.owner, bytes.into(), caller.deadline());
        Ok(put.await?.0.to_vec())
    }

    pub(super) async fn blob(&self, hash: &[u8]) -> Result<bytes::Bytes, Error> {
        let id = BlobId(RecordKey::Blob(hash).id("id", hash)?);
        Ok(Box::pin(self.0.parts.blobs.get(id)).await?)
    }

    /// Reads at most `limit` of the entries after number `after`, from this node's state.
    pub(super) async fn entries(
        &self,
        record: &AgentRecord,
        after: u64,
        limit: usize,
    ) -> Result<Vec<LogEntry>, Error> {
        let mut entries = Vec::new();
        if after < record.history_events {
            let history: Vec<LogEntry> = decode(
                &record.id,
                "history_blob",
                &self.blob(&record.history_blob).await?,
            )?;
            entries.extend(history.into_iter().skip(after as usize).take(limit));
        }
        let numbers = after.max(record.history_events).saturating_add(1)..=record.events;
        for number in numbers.take(limit - entries.len()) {
            let row = self.state().agent_event(&record.id, number).await?;
            // The agent is being deleted.
            let row = row.ok_or_else(|| Error::NotFound {
                id: record.id.clone(),
            })?;
            let stored = row.event.unwrap_or_default();
            entries.push(LogEntry {
                time_ms: row.time_ms,
                heap: HeapId::from_bytes(&row.heap_id),
                event: match stored.blob.is_empty() {
                    true => decode(&record.id, "event", &stored.data)?,
                    false => decode(&record.id, "event", &self.blob(&stored.blob).await?)?,
                },
            });
        }
        Ok(entries)
    }
}
