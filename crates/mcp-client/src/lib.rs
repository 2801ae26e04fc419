//! Connections to other MCP servers, whose tools code can call. `DESIGN.md` explains the mechanisms.
//!
//! * `servers`: [`McpServers`], the entry point; `catalog`: tools and callers; `error`: failures.
//! * `pool`: one slot for each server and owner, with limits, backoff and idle timeouts.
//! * `connection`: the handshake, tool lists and calls of one connection; `events`: what its server does unasked.
//! * `process` and `http`: the two transports.
//! * `server`: the state that a server's connections share; `status` and `metrics`: reports for operators.

mod catalog;
mod connection;
mod error;
mod events;
mod http;
pub mod index;
mod metrics;
mod pool;
mod process;
mod server;
mod servers;
mod status;

pub use catalog::{Catalog, Tool, ToolCaller};
pub use error::{Error, ErrorKind};
pub use metrics::McpMetrics;
pub use servers::McpServers;
pub use status::{ServerState, ServerStatus};
