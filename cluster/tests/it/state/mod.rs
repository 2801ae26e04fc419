//! The state: what entries make of it is the same on all nodes, and never changes its form.

pub mod author;
mod claims;
mod commands;
mod golden;
mod levels;
mod owners;
mod packages;
mod references;
mod replicas;
mod snapshots;
pub mod stage;
mod tasks;
