//! `mcp-v8` runs JavaScript and TypeScript for AI agents and other HTTP clients.
//!
//! This crate holds the front ends. The layers below them are in `crates/`.
//!
//! * `cli` reads the command line and the configuration, and starts a `server`.
//! * `server` is the only module that wires the components together.
//! * `api` (HTTP), `mcp` and `grpc` parse a request, make one call to a service, and render the response.
//!   The JSON types that `api` and `mcp` share are in the `wire` crate.
//!
//! ARCHITECTURE.md maps the crates and follows a request through them.

pub mod api;
pub mod cli;
#[cfg(test)]
mod documentation;
pub mod grpc;
pub mod mcp;
pub mod server;
pub mod telemetry;
