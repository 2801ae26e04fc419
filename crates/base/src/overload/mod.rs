//! Admission by the expected wait. See `DESIGN.md`.
//!
//! * `backlog`: counts each owner's requests in one queue, and refuses those that would wait too long.
//! * `drain_rate`: measures how fast a crowded queue moves.
//! * `refusals`: this process's record of refusals, for metrics and diagnoses.

mod backlog;
mod drain_rate;
mod refusals;

pub use self::backlog::{Backlog, Entry, Load, Refusal, Stage};
pub use self::refusals::{Queue, count_refusal, is_overloaded, refusals, since_last_refusal};

#[cfg(test)]
mod tests;
