//! Erases an owner, a session or a task from every node and from the bucket. See `DESIGN.md`.

mod batching;
mod cleaner;
mod coordinator;
mod error;
mod requests;

pub use self::cleaner::start_cleaner;
pub use self::coordinator::start_coordinator;
pub use self::error::Error;
pub use self::requests::Erasures;
