//! The integration tests of the cluster crate, built as one binary.

mod expiry;
mod forming;
mod node;
mod panics;
mod power_loss;
mod rng;
mod state;
mod suite;
mod threads;
