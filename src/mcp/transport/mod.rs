//! The MCP transports: Streamable HTTP, the legacy HTTP+SSE transport and the standard streams.
//!
//! They are generic over the handler, so the conformance server in `examples/` runs its own handler on the same code.

mod accept;
mod batch;
mod calls;
mod connection;
mod envelope;
mod event_id;
mod exchange;
mod forms;
mod http;
mod intake;
mod keep_alive;
mod large_replies;
mod line_reader;
mod lines;
mod outline;
mod reply_parts;
mod request_body;
mod resumption;
mod sse;
mod stdio;
mod subscription;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use common::byte_budget::ByteBudget;
use runs::client_calls::ClientCalls;
use tokio_util::sync::CancellationToken;

pub(super) use self::envelope::{cancelled_id, error_reply};
pub(super) use self::exchange::Exchange;
pub(super) use self::forms::{FormChannel, supports_forms};
pub use self::http::streamable_router;
pub(super) use self::intake::check_size;
pub(super) use self::line_reader::{Line, LineReader};
pub(super) use self::outline::Outline;
pub(super) use self::reply_parts::{Part, ReplyParts};
pub use self::sse::{legacy_sse_router, receive_forwarded_messages};
pub use self::stdio::{STOPPING, StreamError, serve_on_stream};
pub use self::subscription::UNREAD_FILTER;
pub(super) use self::subscription::keep_task_ids;

/// Settings and state shared by the HTTP transports.
#[derive(Clone)]
pub struct TransportOptions {
    /// Maximum size of a request body, in bytes.
    pub body_bytes_max: usize,
    /// The budget for requests and replies in flight.
    pub budget: ByteBudget,
    /// How long a tool call may stay silent before the response headers are sent early.
    pub quiet: Duration,
    /// Interval between the comments that keep a silent stream alive.
    pub keep_alive: Duration,
    /// Maximum number of one owner's open streams of the legacy SSE transport.
    pub sse_sessions_max: usize,
    /// The running calls that clients can cancel or resume.
    pub calls: ClientCalls,
    /// Ends every stream and call when the node shuts down.
    pub shutdown: CancellationToken,
    /// Whether the node is shutting down, and a load balancer should send new calls to another one.
    pub is_leaving: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Default for TransportOptions {
    fn default() -> Self {
        Self {
            body_bytes_max: 4 << 20,
            budget: ByteBudget::default(),
            quiet: Duration::from_millis(1500),
            keep_alive: Duration::from_secs(10),
            sse_sessions_max: 4096,
            calls: ClientCalls::default(),
            shutdown: CancellationToken::new(),
            is_leaving: Arc::new(|| false),
        }
    }
}
