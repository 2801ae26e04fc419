//! How many files, sockets and processes the node can hold open.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A warm session takes 16, a connection one. Systems begin with 1,024 for the sake of programs that use `select`.
const ENOUGH: u64 = 64 << 10;

/// Takes as many as it may, up to what a node can use.
pub(super) fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(ENOUGH, |maximum| maximum.min(ENOUGH));
    if current.is_none_or(|current| current >= wanted) {
        return;
    }
    let raised = Rlimit {
        current: Some(wanted),
        maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, current, wanted, "the limit of open files stays as it is");
    }
}
