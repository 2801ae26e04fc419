//! Connections to other MCP servers, whose tools code can call. `DESIGN.md` explains the mechanisms.
//!
//! * `servers`: [`McpServers`], the entry point; `catalog` and `schema`: tools and callers; `error`: failures.
//! * `pool`: one slot for each server and owner, with limits, backoff and idle timeouts.
//! * `handshake` and `connection`: opening a connection, its tool lists and calls; `events`: what its server does unasked.
//! * `stdio` with `process`, and `http` with `event_stream` and `refusal`: the transports; `oauth`: logins and tokens.
//! * `incoming`, `listing` and `outgoing`: carry results, tool lists and arguments through rmcp as text.
//! * `directories` and `roots`: the directories that a server's process gets.
//! * `server`: the state that a server's connections share; `status` and `metrics`: reports for operators.

mod catalog;
mod connection;
mod directories;
mod error;
mod event_stream;
mod events;
mod handshake;
mod http;
mod incoming;
pub mod index;
mod listing;
mod metrics;
mod oauth;
mod outgoing;
mod pool;
mod process;
mod refusal;
mod roots;
mod schema;
mod server;
mod servers;
mod status;
mod stdio;

pub use catalog::{Catalog, Tool, ToolCaller};
pub use directories::ServerUser;
pub use error::{Error, ErrorKind};
pub use metrics::McpMetrics;
pub use oauth::{
    KeyError, LOGIN_KEY_VARIABLE, LoginProblem, LoginPrompt, LoginStatus, Logout, OAuthError,
};
pub use outgoing::Arguments;
pub use schema::{SCHEMA_BYTES_MAX, Schema};
pub use servers::McpServers;
pub use status::{ServerState, ServerStatus};
