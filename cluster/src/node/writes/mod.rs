//! The path of a write from this node to the leader and into the log.

pub(super) mod admission;
pub(super) mod attempt;
pub(super) mod policy;
pub(super) mod proposals;
pub(super) mod propose;
pub(super) mod stream;
