//! Serves one MCP client over a byte stream, such as standard input and output.

use std::pin::pin;

use common::byte_budget::ByteBudget;
use common::caller::Caller;
use rmcp::ServerHandler;
use rmcp::model::CustomNotification;
use rmcp::service::{ServerInitializeError, serve_server_with_ct};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use super::connection::Connection;
use super::line_reader::LineReader;
use super::lines::LineTransport;

/// The notification with which a stopping node asks the client to send further requests to another node.
pub const STOPPING: &str = "notifications/mcp-v8/stopping";

/// An MCP connection over a stream failed.
#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    /// The client did not initialize the connection as the protocol requires.
    #[error("the client did not initialize the MCP connection on standard input")]
    Opening(#[source] Box<ServerInitializeError>),
    /// The task that serves the connection panicked or was aborted.
    #[error("the MCP connection on the standard streams failed")]
    Broken(#[source] JoinError),
}

/// Serves one client, one message per line, until it closes the stream or `shutdown` fires. When `stopping` fires,
/// the client is sent [`STOPPING`] so that it can switch to another node.
pub async fn serve_on_stream<H: ServerHandler>(
    handler: H,
    stream: impl AsyncRead + AsyncWrite + Send + 'static,
    (budget, line_bytes_max): (ByteBudget, usize),
    stopping: &CancellationToken,
    shutdown: &CancellationToken,
) -> Result<(), StreamError> {
    // Use a child token, because the SDK cancels the token when the connection ends.
    let shutdown = shutdown.child_token();
    let (reader, writer) = tokio::io::split(stream);
    let connection = Connection::new(budget, Caller::anonymous_admin().owner);
    let lines = LineTransport::new(LineReader::new(reader, line_bytes_max), writer, connection);
    // Boxed: the future is large, and its type would exceed the compiler's recursion limit.
    let opened = Box::pin(serve_server_with_ct(handler, lines, shutdown)).await;
    let running = match opened {
        Ok(running) => running,
        // It is not an error if the client disconnects before sending anything.
        Err(ServerInitializeError::ConnectionClosed(_) | ServerInitializeError::Cancelled) => {
            return Ok(());
        }
        Err(error) => return Err(StreamError::Opening(Box::new(error))),
    };
    let peer = running.peer().clone();
    let mut ended = pin!(running.waiting());
    let ended = tokio::select! {
        ended = &mut ended => ended,
        () = stopping.cancelled() => {
            let farewell = CustomNotification::new(STOPPING, None);
            // If the send fails, the client has already disconnected.
            let _ = peer.send_notification(farewell.into()).await;
            ended.await
        }
    };
    ended.map(drop).map_err(StreamError::Broken)
}
