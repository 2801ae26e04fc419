//! The MCP transports: Streamable HTTP, the legacy HTTP+SSE transport and the standard streams.
//!
//! They are generic over the handler, so the conformance server in `examples/` runs its own handler on the same code.

mod accept;
mod batch;
mod calls;
mod envelope;
mod event_id;
mod forms;
mod http;
mod keep_alive;
mod large_replies;
mod lines;
mod resumption;
mod sse;
mod stdio;
mod subscription;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use runs::client_calls::ClientCalls;
use tokio_util::sync::CancellationToken;

pub(super) use self::envelope::{Envelope, cancelled_id, error_reply};
pub(super) use self::forms::{FormChannel, supports_forms};
pub use self::http::streamable_router;
pub use self::sse::{legacy_sse_router, receive_forwarded_messages};
pub use self::stdio::{STOPPING, StreamError, serve_on_stream};
pub use self::subscription::UNREAD_FILTER;
pub(super) use self::subscription::keep_task_ids;

/// Settings and state shared by the HTTP transports.
#[derive(Clone)]
pub struct TransportOptions {
    /// Maximum size of a request body, in bytes.
    pub body_bytes_max: usize,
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
            quiet: Duration::from_millis(1500),
            keep_alive: Duration::from_secs(10),
            sse_sessions_max: 4096,
            calls: ClientCalls::default(),
            shutdown: CancellationToken::new(),
            is_leaving: Arc::new(|| false),
        }
    }
}
