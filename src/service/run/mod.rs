//! Executions on this node: a bounded queue in front of the workers, a bounded registry behind them.
//!
//! [`Runs`] is the handle. What is kept of an execution is in `record`, its console output in
//! `output`; `admission` decides who runs, `registry` what is remembered and for how long.

mod accept;
mod admission;
mod calls_out;
mod drive;
mod error;
mod events;
mod execution;
mod execution_error;
#[cfg(test)]
mod golden_test;
mod id;
mod key;
mod limits;
mod outcome;
mod output;
mod parse;
pub mod program;
mod record;
mod registry;
mod reply;
mod runs;
mod seat;
mod slips;
mod stateful;
mod types;

pub use error::Error;
pub use execution::{Asked, Execution};
pub use execution_error::{ExecutionError, NOT_REPEATED, in_short};
pub use id::{ExecutionId, MalformedId};
pub use limits::default_limits;
pub use outcome::is_hopeless;
pub use output::{OutputPage, OutputQuery, prefix as level_prefix};
pub use reply::{Given, StoredReply};
pub use runs::Runs;
pub use types::*;
