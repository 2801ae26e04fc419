//! The types and helpers that both `cluster` and `common` need, so that neither depends on the other.
//!
//! An edit here recompiles the whole node. A helper that `cluster` does not use belongs in `common`.
//!
//! * `ids`: the ids of clusters, data directories and nodes; `names`: the owner of a session or a tag.
//! * `chat_names`: the sessions and owners of Open WebUI's people.
//! * `clock`: the time that the voters agree on.
//! * `cluster_settings`: what the configuration validates for the cluster.
//! * `credentials`: what nodes present to each other; `tls`: certificates that are reloaded when they change.
//! * `files`: durable changes of the file system; `unix_socket`: sockets in directories with long paths.
//! * `erased`: spawning and boxing futures so that they are compiled once; `jobs`: the loops that live as long as
//!   the node.
//! * `overload`: refusing requests that would wait too long.
//! * `runtime_thread`: a thread for urgent work; `stalls`: how long a runtime keeps its tasks waiting.

pub mod chat_names;
pub mod clock;
pub mod cluster_settings;
pub mod credentials;
pub mod erased;
pub mod files;
pub mod ids;
pub mod jobs;
pub mod names;
pub mod overload;
pub mod runtime_thread;
pub mod stalls;
pub mod tls;
pub mod unix_socket;
