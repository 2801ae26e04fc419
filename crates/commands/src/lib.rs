//! Shell commands that run in a bubblewrap sandbox on a checkout of a session's files.
//!
//! * `sandbox`: confines a command, enforces its limits and gives it a network proxy.

mod sandbox;

pub use sandbox::*;
