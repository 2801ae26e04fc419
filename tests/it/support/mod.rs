//! Shared test helpers: a running node, mock servers, and polling for a condition.

pub mod clock;
mod confinement;
mod node;
pub mod s3_server;
mod skip;
pub mod stand_in;
pub mod web_server;

use std::time::Duration;

pub use confinement::can_run_commands;
pub use node::{Node, ProcessOutput, program, run};
pub use skip::skip;

/// Timeout for any event that a test expects to happen.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Returns how often a test repeats its work: `soak` if `SOAK` is set, as in `make soak`, and otherwise `usual`.
pub fn repetitions(usual: usize, soak: usize) -> usize {
    if std::env::var_os("SOAK").is_some() {
        soak
    } else {
        usual
    }
}

/// Polls until the condition holds; panics after [`PATIENCE`].
pub async fn wait_until(what: &str, holds: impl AsyncFnMut() -> bool) {
    crate::server::wait_until(what, PATIENCE, holds).await;
}
