//! Runs code: admits a request, sends it to the right node, and serves its files, packages, tools and commands.
//!
//! Code belongs here if a run needs it between its request and its response. State that remains afterwards belongs in
//! `sessions`, and anything that decides when to run in `tasks`.
//!
//! * `run`: the executions on this node, including durable programs and shell commands.
//! * `executions`: access to any node's executions, routing to a session's node, and handovers to less loaded nodes.
//! * `workspace`: the node's side of a run's file system; `packages`: npm packages, provided as files.
//! * `files`: the file API of sessions, where a write is a run; `diff`: differences between texts or file trees.
//! * `ports`: the processes that a session keeps, and connections to their ports, through any node.
//! * `templates`: creates, shares and rebuilds templates.
//! * `carry`: copies a heap's files and variables into this node's engine.
//! * `tools`: tool calls from code; `client_tools`: the tools that a request declares and its client runs.
//! * `client_calls`: cancellations, forms and resumed streams of MCP calls through any node.
//! * `client_grants`: the mounts, hosts and packages of each stdio client.
//! * `capability`: the optional features of a node that a run may need.
//! * `metrics`: Prometheus metrics; `readiness`: the state behind `/readyz`; `gzip`: compression of archives.

pub mod capability;
pub mod carry;
pub mod client_calls;
pub mod client_grants;
pub mod client_tools;
pub mod diff;
pub mod executions;
pub mod files;
pub mod gzip;
pub mod metrics;
pub mod packages;
pub mod ports;
pub mod readiness;
pub mod run;
pub mod templates;
pub mod tools;
pub mod workspace;
