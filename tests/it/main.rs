//! End-to-end tests of the built binary. Each test starts its own server and uses real requests and processes. A few
//! tests also call the crate's public API directly.

mod access;
mod agent_clients;
mod api;
mod bash;
mod cluster;
mod command_line;
mod command_sandbox;
mod configuration;
mod deploy;
mod exec;
mod hostile;
mod http;
mod http_bad_input;
mod http_follow;
mod images;
mod isolation;
mod language;
mod language_errors;
mod limits;
mod mcp;
mod mcp_servers;
mod module_files;
mod modules;
mod net;
mod node_modules;
mod packages;
mod processes;
mod sandbox;
mod server;
mod sessions;
mod stop;
mod streams;
mod support;
mod tasks;
mod tool_calls;
