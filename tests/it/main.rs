//! The built program as its users meet it: a server of its own for each test, real requests, real
//! processes. Nothing here reaches into the crate.

mod access;
mod api;
mod cluster;
mod command_line;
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
