//! Counts the requests and replies of a client that has one stream for all of them: on `/sse` and on stdio.
//!
//! The SDK starts a task for each request and each reply, so only the budget bounds what a client leaves unread.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use common::byte_budget::{ByteBudget, FREE_BYTES_MAX, Hold, OverBudget};
use common::caller::Owner;
use rmcp::model::{ClientJsonRpcMessage, ErrorData, ServerJsonRpcMessage};

use super::envelope::not_a_message;
use super::exchange::Exchange;
use super::intake::Message;
use super::reply_parts::{Chunks, ReplyParts};
use crate::mcp::error::error_data;

/// How many requests and replies a connection can have before the small ones are counted too.
const FREE_MESSAGES_MAX: usize = 64;
/// What each further one counts at least. It stands for the message's task.
const MESSAGE_OVERHEAD_BYTES: usize = 2 * FREE_BYTES_MAX;

/// The accounts of one connection. Clones share them.
#[derive(Clone)]
pub(super) struct Connection {
    budget: ByteBudget,
    pub owner: Owner,
    pub reply_parts: ReplyParts,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// Each running request and each unsent message has a clone.
    tickets: Arc<()>,
    /// The SDK keeps the client's `initialize` request.
    handshake: Mutex<[Hold; 2]>,
}

/// Why a message was not passed on.
pub(super) enum Rejection {
    NotAMessage,
    Overloaded(OverBudget),
}

struct UnsentMessage {
    bytes: Vec<u8>,
    _hold: Hold,
    _ticket: Arc<()>,
}

impl AsRef<[u8]> for UnsentMessage {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Connection {
    pub fn new(budget: ByteBudget, owner: Owner) -> Self {
        Self {
            budget,
            owner,
            reply_parts: ReplyParts::default(),
            shared: Arc::default(),
        }
    }

    /// Waits for room for a line that has been read.
    pub async fn hold(&self, bytes: usize) -> Result<Hold, OverBudget> {
        self.budget.hold(&self.owner, bytes).await
    }

    /// Converts a message for the SDK. A request first waits for room; cancellations and answers free some.
    pub async fn accept(
        &self,
        mut message: Message,
        request_bytes: Hold,
    ) -> Result<ClientJsonRpcMessage, Rejection> {
        let mut exchange = None;
        if message.method.is_some() && message.id.is_some() {
            let opened = self.open(&mut message, request_bytes).await;
            exchange = Some(opened.map_err(Rejection::Overloaded)?);
        }
        let Ok(mut parsed) = serde_json::from_slice::<ClientJsonRpcMessage>(&message.json) else {
            return Err(Rejection::NotAMessage);
        };
        if let Some(exchange) = exchange {
            parsed.insert_extension(exchange);
        }
        Ok(parsed)
    }

    async fn open(&self, message: &mut Message, bytes: Hold) -> Result<Exchange, OverBudget> {
        let (share, overhead_bytes) = ((&self.budget, &self.owner), self.overhead_bytes());
        let mut exchange =
            Exchange::open(share, message, bytes, overhead_bytes, &self.reply_parts).await?;
        exchange._ticket = Some(Arc::clone(&self.shared.tickets));
        if message.method.as_deref() == Some("initialize") {
            let holds = [exchange.request_bytes.clone(), exchange.extra_bytes.clone()];
            let handshake = self.shared.handshake.lock();
            *handshake.unwrap_or_else(PoisonError::into_inner) = holds;
        }
        Ok(exchange)
    }

    /// Encodes a message between `before` and `after`. It is counted until the last of its chunks is dropped.
    pub fn encode(&self, before: &str, message: &ServerJsonRpcMessage, after: &str) -> Chunks {
        let mut bytes = Vec::from(before);
        serde_json::to_writer(&mut bytes, message).expect("a message is serializable");
        bytes.extend(after.as_bytes());
        let counted_bytes = bytes.len() + self.overhead_bytes();
        self.reply_parts.splice(Bytes::from_owner(UnsentMessage {
            bytes,
            _hold: self.budget.charge(&self.owner, counted_bytes),
            _ticket: Arc::clone(&self.shared.tickets),
        }))
    }

    fn overhead_bytes(&self) -> usize {
        let is_busy = Arc::strong_count(&self.shared.tickets) > FREE_MESSAGES_MAX;
        usize::from(is_busy) * MESSAGE_OVERHEAD_BYTES
    }
}

impl Rejection {
    pub fn error(&self) -> ErrorData {
        match self {
            Self::NotAMessage => not_a_message(),
            Self::Overloaded(over) => error_data(over),
        }
    }
}
