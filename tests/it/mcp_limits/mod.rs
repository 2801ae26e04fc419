//! Tests of large MCP messages and replies, on all transports.

mod client;
mod large_values;
mod replies;
