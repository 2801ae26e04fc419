//! The Model Context Protocol (MCP) front end: tools, resources and transports.
//!
//! [`McpHandler`] parses a request, makes one service call and renders the response. It is shared by all transports and
//! protocol versions; `transport` delivers the messages.

mod agent_resources;
mod approvals;
mod audit;
mod client_view;
mod console;
mod departure;
mod error;
mod file_links;
mod guide;
mod handler;
mod local_clients;
mod new_session;
mod questions;
mod raw_json;
mod relay;
mod replies;
mod reply_room;
mod resources;
mod revocation;
mod run_files;
mod run_js;
mod schemas;
mod shared;
mod task_updates;
mod tasks;
mod templates;
mod tools;
pub mod transport;
mod versions;
mod workspace;

use std::sync::Arc;

use axum::{Router, middleware};
use common::config::Config;
pub use handler::{McpHandler, caller_of};
pub use local_clients::{ClientSettings, LocalServer};
pub use relay::{Client, ClosedBy};
use rmcp::transport::io::{StdioReader, StdioWriter, stdio_pipes};
use service::Services;
use tokio_util::sync::CancellationToken;
use transport::{StreamError, TransportOptions};

use self::shared::Shared;

/// The names of all tools that a node may offer.
pub fn tool_names() -> Vec<String> {
    tools::names()
}

/// Builds the transport options from the node's services.
pub fn transport_options(services: &Services) -> TransportOptions {
    let executions = services.executions.clone();
    TransportOptions {
        is_leaving: Arc::new(move || executions.is_leaving_to_peers()),
        body_bytes_max: services.config.http.body_bytes_max,
        budget: services.in_flight.clone(),
        calls: services.executions.client_calls().clone(),
        shutdown: services.streams.clone(),
        ..TransportOptions::default()
    }
}

/// The `/mcp` route, which serves all protocol versions.
pub fn http_router(services: Services) -> Router {
    let options = transport_options(&services);
    let shared = Shared::new(services);
    let make = move || McpHandler::from_shared(Arc::clone(&shared));
    transport::streamable_router(make, options).route_layer(middleware::from_fn(replies::check_uri))
}

/// The `/sse` and `/message` routes of the legacy SSE transport.
pub fn sse_router(services: Services) -> Router {
    let options = transport_options(&services);
    let shared = Shared::new(services);
    let make = move || McpHandler::from_shared(Arc::clone(&shared));
    transport::legacy_sse_router(make, options).route_layer(middleware::from_fn(replies::check_uri))
}

/// The client on this process's stdin and stdout. Nothing else may write to stdout; logs go to stderr.
pub fn standard_client(config: &Config) -> StandardClient {
    let (input, output) = stdio_pipes();
    Client::new(input, output, line_bytes_max(config))
}

/// The longest message on stdio. A low limit for HTTP bodies guards against strangers, and so does not apply.
fn line_bytes_max(config: &Config) -> usize {
    config.http.body_bytes_max.max(16 << 20)
}

/// The client type that [`standard_client`] returns.
pub type StandardClient = Client<StdioReader, StdioWriter>;

/// Serves this process's stdio client until it disconnects.
pub async fn serve_client(
    services: Services,
    client: &mut StandardClient,
) -> Result<(), StreamError> {
    /// Buffer size in each direction of the in-memory pipe.
    const BUFFER_BYTES: usize = 64 << 10;
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    let never = CancellationToken::new();
    let served = LocalServer::of_own_client(services).serve(far, &never);
    let (_, served) = tokio::join!(client.relay_to_own_node(near), served);
    served
}
