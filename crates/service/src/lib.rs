//! The service layer. Each service has its own folder and a handle that is cheap to clone.

pub mod access;
pub mod agents;
mod allowlists;
pub mod archive;
pub mod backup;
pub mod blobs;
mod capability;
pub mod client_calls;
mod cluster_code;
mod diff;
pub mod engines;
pub mod executions;
pub mod files;
mod forwarding;
mod gzip;
pub mod history_packs;
pub mod metrics;
mod names;
pub mod packages;
pub mod projects;
mod proposal;
pub mod quotas;
mod readiness;
pub mod run;
mod services;
pub mod sessions;
pub mod tags;
pub mod tasks;
pub mod templates;
pub mod tools;
pub mod webhook;
pub mod workspace;

pub use gzip::compress_gzip;
pub use quotas::over_quota::OverQuota;
pub use readiness::{NodeState, Readiness};
pub use services::Services;
