//! Types and helpers that every layer of the node uses: configuration, callers, the audit log and error codes.

pub mod audit;
pub mod byte_budget;
pub mod caller;
pub mod config;
pub mod error_code;
pub mod fair_queue;
pub mod fair_semaphore;
pub mod forwarding;
pub mod hint;
pub mod net;
pub mod offload;
pub mod old_engine;
pub mod removed;
pub mod util;
pub mod warnings;
