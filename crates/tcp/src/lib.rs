//! Outbound TCP: connections that code opens through its node, and that outlive a run. `DESIGN.md` has the rules.
//!
//! Code belongs here if it handles a connection's bytes. `runs::run::connections` decides for whom connections are kept.
//!
//! * `target`: finds the server that code means, checks the rules and connects.
//! * `link`: the tokio task that owns a socket; `tls`: handshakes on it.
//! * `connection`: what the heap has seen of a link, and whether a write is unanswered.
//! * `answers`: finds the end of an answer of PostgreSQL or Redis.
//! * `messages`: the farewells and heartbeats of clients, which are no writes.
//! * `table`: the connections of one execution; `control`: its blocking calls; `relay`: its host calls.
//! * `ack_pacer`: spares the worker one wake-up for each query.
//! * `login`: logs in to PostgreSQL, MySQL and Redis for the code.
//! * `warnings`: what callers are told about lost connections and unanswered writes.

mod ack_pacer;
mod answers;
mod connection;
mod control;
mod link;
pub mod login;
mod messages;
mod relay;
mod table;
mod target;
mod tls;
mod warnings;

pub use control::is_resumption;
pub use relay::is_attachment;
pub use table::{BeforeWrite, ConnectionTable, KeptConnections};
pub use target::{Target, describe, destination_of};

use std::sync::{Mutex, MutexGuard, PoisonError};

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
