//! Counts a large reply in the budget, from before it is built until it has been sent.

use std::mem;

use common::byte_budget::{ByteBudget, Hold, OverBudget};
use common::caller::Owner;
use common::offload;
use rmcp::model::{
    CallToolResult, ContentBlock, DetailedTask, ReadResourceResult, ResourceContents, TaskPayload,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::error::error_data;
use super::transport::{Exchange, Part, ReplyParts};
use super::{raw_json, replies};

/// What a reply reserves if its size is known only after it has been read. It bounds how many are built at once.
pub(super) const UNKNOWN_REPLY_BYTES: usize = 4 << 20;
/// The shortest string that bypasses the SDK. The texts of a run's reply are shorter.
const PART_BYTES_MIN: usize = 48 << 10;

/// The room of one request's reply.
pub(super) struct ReplyRoom {
    budget: ByteBudget,
    owner: Owner,
    reserved: Hold,
    parts: ReplyParts,
    request_ended: CancellationToken,
}

/// A large value in a reply.
enum Slot<'a> {
    Text(&'a mut String),
    RawJson(&'a mut Value),
}

impl ReplyRoom {
    pub fn new(budget: &ByteBudget, owner: &Owner, context: &RequestContext<RoleServer>) -> Self {
        Self {
            budget: budget.clone(),
            owner: owner.clone(),
            reserved: Hold::default(),
            parts: Exchange::of(context).reply_parts.clone(),
            request_ended: context.ct.clone(),
        }
    }

    /// Waits for room for a reply of about `bytes`.
    pub async fn reserve(&mut self, bytes: usize) -> Result<(), OverBudget> {
        self.reserved = self.budget.hold(&self.owner, bytes).await?;
        Ok(())
    }

    /// Like [`Self::reserve`], for a resource. Binary contents grow by a third.
    pub async fn reserve_resource(&mut self, bytes: usize) -> Result<(), ErrorData> {
        let reserved = self.reserve(bytes + bytes / 3).await;
        reserved.map_err(|over| error_data(&over))
    }

    /// Waits for room for a resource of about `bytes`, and renders it on another thread if it is large.
    pub async fn render<T: Send + 'static>(
        &mut self,
        bytes: usize,
        render: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ErrorData> {
        self.reserve_resource(bytes).await?;
        Ok(offload::run(&self.owner, bytes, render).await)
    }

    /// Hands the large values of a resource to the transport.
    pub fn send_resource(self, result: &mut ReadResourceResult) {
        let mut slots = Vec::new();
        for contents in &mut result.contents {
            if let ResourceContents::TextResourceContents { text, .. }
            | ResourceContents::BlobResourceContents { blob: text, .. } = contents
            {
                Slot::add_text(&mut slots, text);
            }
        }
        self.send(slots);
    }

    /// Hands the large values of a task's result to the transport. Fails if too many replies are unread.
    pub fn send_task(self, task: &mut DetailedTask) -> Result<(), OverBudget> {
        let mut slots = Vec::new();
        if let TaskPayload::Completed { result } = &mut task.payload {
            for value in result.values_mut() {
                Slot::add_value(&mut slots, value);
            }
        }
        self.check_unread(&slots)?;
        self.send(slots);
        Ok(())
    }

    /// Hands the large values of a tool's result to the transport. If too many replies are unread, a call that only
    /// reads fails. Any other has had its effects, and so loses only its images.
    pub fn send_result(
        self,
        result: &mut CallToolResult,
        is_read_only: bool,
    ) -> Result<(), OverBudget> {
        let checked = self.check_unread(&Slot::of_result(result));
        if let Err(over) = checked {
            if is_read_only {
                return Err(over);
            }
            leave_out_images(result);
        }
        self.send(Slot::of_result(result));
        Ok(())
    }

    /// Calls that were admitted before their client stopped reading would otherwise add replies without a bound.
    fn check_unread(&self, slots: &[Slot<'_>]) -> Result<(), OverBudget> {
        if self.budget.is_overdrawn(&self.owner) && self.reserved.bytes() == 0 {
            let bytes = slots.iter().map(Slot::bytes).sum();
            drop(self.budget.try_hold(&self.owner, bytes)?);
        }
        Ok(())
    }

    fn send(self, slots: Vec<Slot<'_>>) {
        if slots.is_empty() {
            return;
        }
        let bytes: usize = slots.iter().map(Slot::bytes).sum();
        self.reserved.shrink_to(bytes);
        let excess_bytes = bytes.saturating_sub(self.reserved.bytes());
        let holds = [self.reserved, self.budget.charge(&self.owner, excess_bytes)];
        let store = |text, is_json| {
            self.parts.add(Part {
                text,
                is_json,
                _holds: holds.clone(),
                request_ended: self.request_ended.clone(),
            })
        };
        for slot in slots {
            match slot {
                Slot::Text(text) => *text = store(mem::take(text), false),
                Slot::RawJson(value) => {
                    let json = raw_json::unwrap(value.take()).expect("the slot has raw JSON");
                    *value = store(json, true).into();
                }
            }
        }
    }
}

fn leave_out_images(result: &mut CallToolResult) {
    let count = result.content.len();
    result
        .content
        .retain(|block| !matches!(block, ContentBlock::Image(_)));
    if result.content.len() < count {
        let note = "The images are left out, because too many of your earlier replies are unread. The call itself \
                    was not affected, and the execution still has them.";
        replies::append_text(result, note);
        replies::add_notes(result, [note]);
    }
}

impl<'a> Slot<'a> {
    fn of_result(result: &'a mut CallToolResult) -> Vec<Self> {
        let mut slots = Vec::new();
        for block in &mut result.content {
            match block {
                ContentBlock::Text(block) => Self::add_text(&mut slots, &mut block.text),
                ContentBlock::Image(block) => Self::add_text(&mut slots, &mut block.data),
                _ => {}
            }
        }
        if let Some(body) = &mut result.structured_content {
            Self::add_value(&mut slots, body);
        }
        slots
    }

    fn add_text(slots: &mut Vec<Self>, text: &'a mut String) {
        if text.len() >= PART_BYTES_MIN {
            slots.push(Self::Text(text));
        }
    }

    fn add_value(slots: &mut Vec<Self>, value: &'a mut Value) {
        if raw_json::text(value).is_some() {
            slots.push(Self::RawJson(value));
            return;
        }
        match value {
            Value::String(text) => Self::add_text(slots, text),
            Value::Array(items) => {
                for item in items {
                    Self::add_value(slots, item);
                }
            }
            Value::Object(members) => {
                for member in members.values_mut() {
                    Self::add_value(slots, member);
                }
            }
            _ => {}
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::RawJson(value) => raw_json::text(value).map_or(0, str::len),
        }
    }
}
