//! Shell commands that run in a bubblewrap sandbox on a checkout of a session's files.
//!
//! * [`checkout`]: the directories in which commands see the files.
//! * `sandbox`: confines a command, enforces its limits and gives it a network proxy.

pub mod checkout;
pub mod pnpm;
mod sandbox;

pub use sandbox::*;
