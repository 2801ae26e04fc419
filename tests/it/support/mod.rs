//! Shared test helpers: a running node, mock servers, and polling for a condition.

pub mod clock;
mod confinement;
mod cost;
pub mod large_values;
mod log;
mod node;
mod ports;
mod processes;
mod requests;
pub mod s3_server;
mod shared_file;
mod skip;
pub mod stand_in;
mod wait;
pub mod web_server;

pub use confinement::can_run_commands;
pub use cost::{Cost, CostProbe};
pub use log::{NodeLog, print_log};
pub use node::{Node, ProcessOutput, program, run};
pub use ports::reserve_port;
pub use processes::{ZYGOTES, children, process, signal};
pub use requests::problem;
pub use shared_file::shared_file;
pub use skip::skip;
pub use wait::{PATIENCE, assert_within, wait_until};

/// Returns how often a test repeats its work: `soak` if `SOAK` is set, as in the suite `long-rust`, and otherwise `usual`.
pub fn repetitions(usual: usize, soak: usize) -> usize {
    if std::env::var_os("SOAK").is_some() {
        soak
    } else {
        usual
    }
}
