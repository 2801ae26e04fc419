//! Shell commands that run in a bubblewrap sandbox on a checkout of a session's files.
//!
//! * [`checkout`]: the directories in which commands see the files.
//! * [`git`]: the settings and ignore rules of repositories. [`protection`]: the files of a mount that code may not use.
//! * `sandbox`: confines a command, enforces its limits and gives it a network proxy.

pub mod checkout;
pub mod git;
pub mod pnpm;
pub mod protection;
mod sandbox;

pub use sandbox::*;
