//! Replicated state and membership, which make many nodes act as one service.
//!
//! * `node` is the handle that higher layers use to start a node, write, read, change members and shut down.
//! * `membership` forms or joins a cluster, and adds and removes members.
//! * `raft` adapts openraft to our network; `types` is the only file that uses its generics.
//! * `log` stores the log, the vote and the committed index in files; `state` stores the result of `apply` in sled.
//! * `archive` exports the state and the log, and restores a new cluster from them.
//! * `peers` has the authenticated channels between nodes; `leader` has the work that only the leader does.
//! * `runtimes` keeps Raft apart from the work of users.
//! * `majority` decides whether enough voters agree.
//! * `architecture` derives the CPU architecture of nodes and engines.
//! * `schedule` computes the times of recurring tasks.
//!
//! The crate knows nothing of V8, HTTP, MCP or blob stores. DESIGN.md describes the write and read paths.

pub mod architecture;
pub mod archive;
pub mod command;
pub mod leader;
pub mod log;
pub mod majority;
pub mod membership;
pub mod node;
mod own_names;
pub mod peers;
pub mod proto;
pub mod raft;
mod runtimes;
pub mod schedule;
pub mod state;
pub mod types;
