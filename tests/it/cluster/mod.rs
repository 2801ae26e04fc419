//! Multi-node tests with real processes on the loopback interface and real faults.

mod backup;
mod backup_losses;
mod backup_schedule;
mod blob_copies;
pub mod blob_fixtures;
mod bootstrap;
mod certificates;
pub mod disk;
mod engine_storage;
pub mod faults;
pub mod fleet;
mod forwarding;
mod history;
mod inspection;
mod linear;
mod load;
mod lost_blobs;
mod old_copy;
mod operations;
mod partitions;
mod placement;
mod recover;
mod scaling;
mod slow_links;
mod tags;
mod traces;
pub mod wire;
