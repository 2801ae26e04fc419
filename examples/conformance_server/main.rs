//! The node's MCP endpoint with the tools, prompts and resources that the conformance suite calls.
//!
//! The suite requires servers to offer fixtures with specific names. They are defined here so that releases do not
//! include them. The workers, service, handler and transport are the node's real ones.
//!
//! ```sh
//! cargo run --example conformance_server -- 8123
//! conformance server --url http://127.0.0.1:8123/mcp --requirements 2026-07-28
//! ```

mod fixtures;
mod input;
mod node;
mod prompts;
mod resources;
mod tasks;
mod tools;

use std::{net::Ipv4Addr, sync::Arc};

use anyhow::Context;
use common::config::{Config, Machine, Settings};
use fixtures::{Fixtures, Shared};
use mcp_v8::{
    api,
    mcp::{self, McpHandler, transport},
};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let port = match std::env::args().nth(1) {
        Some(port) => port.parse().context("the argument must be a port number")?,
        None => 0,
    };
    // The suite leaves tasks running that take a minute each, so allow many concurrent runs.
    let settings = Settings {
        runs_max: Some(64),
        ..Settings::default()
    };
    let config = Arc::new(Config::new(settings, &Machine::read())?);
    let directory = tempfile::tempdir()?;
    let (services, _runner) = node::start(config, directory.path()).await?;
    let options = mcp::transport_options(&services);
    let handler = McpHandler::new(services.clone());
    let shared = Arc::new(Shared::new(handler.clone()));
    let make = move || Fixtures::new(handler.clone(), Arc::clone(&shared));
    let routes = transport::streamable_router(make, options);
    let router = api::protect(routes, &services, None);

    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    println!("listening on http://{}/mcp", listener.local_addr()?);
    axum::serve(listener, router).await?;
    Ok(())
}
