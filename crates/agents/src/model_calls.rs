//! The model calls of an agent: turns and compactions. Each checks the budget first.

use std::sync::Arc;

use models::{Delta, Message, Model, ModelError, Reply, Request, StopReason};

use super::events::StoredEvent;
use super::host::LoopHost;
use super::{AgentDelta, DeltaKind, images, prompt};

/// How often the excerpt of an oversized conversation is halved before compaction fails.
const HALVINGS_MAX: u32 = 6;

/// Why a model call gave no result.
#[derive(Debug)]
pub(super) struct Failure {
    pub kind: FailureKind,
    pub message: String,
    /// The delay that the provider asks for, or 0.
    pub retry_after_ms: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum FailureKind {
    Budget,
    Overload,
    Context,
    Rejected,
    Fatal,
}

impl From<ModelError> for Failure {
    fn from(error: ModelError) -> Self {
        let kind = match &error {
            ModelError::SpendLimit { .. } => FailureKind::Budget,
            ModelError::ContextExceeded { .. } => FailureKind::Context,
            ModelError::Rejected { .. } => FailureKind::Rejected,
            error if error.is_transient() => FailureKind::Overload,
            _ => FailureKind::Fatal,
        };
        let retry_after = error.retry_after().unwrap_or_default();
        Self {
            kind,
            message: error.to_string(),
            retry_after_ms: u32::try_from(retry_after.as_millis())
                .unwrap_or(u32::MAX)
                .into(),
        }
    }
}

impl Failure {
    fn new(kind: FailureKind, message: String) -> Self {
        Self {
            kind,
            message,
            retry_after_ms: 0,
        }
    }
}

/// Whether a reply is complete enough to replace the conversation.
fn is_summary(reply: &Reply) -> bool {
    reply.stop == StopReason::EndTurn && !reply.message.text.trim().is_empty()
}

impl LoopHost {
    pub fn model(&self) -> Result<Model, ModelError> {
        let models = &self.agents.0.models;
        let mut model = models.resolve(Some(&self.settings.model))?;
        if !self.settings.streams_tool_input {
            model.buffer_tool_input();
        }
        Ok(model)
    }

    pub async fn take_turn(&mut self) -> Result<StoredEvent, Failure> {
        let mut messages = self.transcript.request();
        let mut called = self.call(&messages, false).await;
        // One damaged image would otherwise fail every later request of the conversation.
        let is_final = called.as_ref().is_err_and(|failure| {
            matches!(failure.kind, FailureKind::Rejected | FailureKind::Fatal)
                || (failure.kind == FailureKind::Context && !self.transcript.is_compactable)
        });
        let omits_images = is_final && images::omit_unseen(&mut messages, images::REJECTED);
        if omits_images {
            let reason = called.err().map(|failure| failure.message);
            tracing::warn!(
                agent_id = self.record.id,
                reason,
                "repeating a model call without its new images"
            );
            called = self.call(&messages, false).await;
        }
        let (reply, cost_usd) = called?;
        let transcript = &self.transcript;
        Ok(StoredEvent::Turn {
            turn: transcript.turn + 1,
            messages_read: transcript.messages_total(),
            task: self.task_id().to_owned(),
            omits_images,
            reply,
            cost_usd,
        })
    }

    /// Asks for a summary. The whole conversation is tried first, because the provider has it in its cache.
    pub async fn compact(&mut self) -> Result<StoredEvent, Failure> {
        let user = |text| Arc::new(Message::User { text });
        let mut messages = self.transcript.messages.clone();
        images::omit_unseen(&mut messages, images::POSTPONED);
        // About a tenth of the window, at three or four bytes for each token.
        let retained_bytes = (self.model()?.context_tokens() / 3) as usize;
        let retained = prompt::retained_messages(&self.transcript.read_texts, retained_bytes);
        let text = prompt::plain_text(&messages);
        messages.push(user(prompt::SUMMARIZE.to_owned()));
        let mut cause = None;
        for halvings in 1..=HALVINGS_MAX + 1 {
            match self.call(&messages, true).await {
                Ok((reply, cost_usd)) if is_summary(&reply) => {
                    return Ok(StoredEvent::Compaction {
                        text: reply.message.text,
                        retained: Some(retained),
                        usage: reply.usage,
                        cost_usd,
                    });
                }
                Ok((reply, cost_usd)) => {
                    self.count_discarded(reply.usage, cost_usd);
                    cause = reply.stop_detail;
                    if halvings > 1 {
                        break;
                    }
                    // Some servers call a tool regardless. They get one more try, without a conversation to continue.
                    messages = vec![user(prompt::summarize_excerpt(&text, text.len() / 2))];
                }
                Err(failure) if failure.kind == FailureKind::Context => {
                    let excerpt = prompt::summarize_excerpt(&text, text.len() >> halvings);
                    messages = vec![user(excerpt)];
                    cause = Some(failure.message);
                }
                // The server may reject the order of the roles, or report a full window in words that are not known.
                Err(failure) if failure.kind == FailureKind::Rejected && halvings == 1 => {
                    messages = vec![user(prompt::summarize_excerpt(&text, text.len() / 2))];
                }
                Err(failure) => return Err(failure),
            }
        }
        let cause = cause.map_or_else(String::new, |cause| format!(" ({cause})"));
        let message = format!(
            "the conversation is too long for the model, which did not summarize it{cause}; fork the agent at an \
             earlier turn"
        );
        Err(Failure::new(FailureKind::Fatal, message))
    }

    async fn call(
        &mut self,
        messages: &[Arc<Message>],
        text_only: bool,
    ) -> Result<(Reply, Option<f64>), Failure> {
        let transcript = &self.transcript;
        if let Some(limit) = transcript.exhausted_limit(self.agents.capped(transcript.budget)) {
            let message = format!("the budget of {limit} is used up; send a message to continue");
            return Err(Failure::new(FailureKind::Budget, message));
        }
        let model = self.model()?;
        self.agents
            .check_caps(None, &model)
            .map_err(|error| Failure::new(FailureKind::Budget, error.to_string()))?;
        let request = Request {
            system: &transcript.system,
            tools: &transcript.tools,
            messages,
            conversation_id: &self.record.id,
            text_only,
        };
        let inner = &self.agents.0;
        let mut has_output = false;
        let mut publish = |delta: Delta<'_>| {
            has_output |= delta != Delta::Retry;
            let (kind, text) = match delta {
                _ if text_only => return,
                Delta::Text(text) => (DeltaKind::Text, text),
                Delta::Thinking(text) => (DeltaKind::Thinking, text),
                Delta::Retry => (DeltaKind::Retry, ""),
            };
            let delta = || AgentDelta {
                turn: transcript.turn + 1,
                kind,
                text: text.to_owned(),
            };
            (inner.deltas).publish(&self.record.id, transcript.events, delta);
        };
        let call = inner.models.call(&model, request, &mut publish);
        let result = Box::pin(call).await;
        if let Err(error) = &result
            && (has_output || matches!(error, ModelError::Internal { .. }))
        {
            self.summary.suspect_failures = self.summary.suspect_failures.saturating_add(1);
        }
        let reply = result?;
        let cost_usd = model.cost_usd(&reply.usage);
        // The reply is paid for even if it is unusable or a quota refuses its event.
        self.summary.add_usage(reply.usage, cost_usd);
        Ok((reply, cost_usd))
    }
}
