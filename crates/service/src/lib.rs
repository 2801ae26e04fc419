//! Constructs a node's services and bundles them for the front ends, as [`Services`].
//!
//! A use case belongs here only if it spans the crates below. Each service has a handle that is cheap to clone.
//!
//! * `access`: authentication with API keys or an issuer's tokens.
//! * `erasure`: erases an owner, a session or a task from all nodes and the bucket; `cache_eraser`: from this node's
//!   executions, processes and caches.
//! * `migration`: moves sessions to this node's engine.
//! * `memory_advice`: says when the node has too little memory; `cache_relief`: empties caches then.
//! * `chats`: the sessions of Open WebUI's chats; `steps`: the code steps of Dify's workflows.
//! * `id_prefix`: expands abbreviated task and agent ids.

pub mod access;
pub mod cache_eraser;
pub mod cache_relief;
pub mod chats;
pub mod erasure;
pub mod id_prefix;
mod memory_advice;
pub mod migration;
mod services;
pub mod steps;

pub use services::Services;
