//! The interfaces through which a run's workspace obtains packages, from the services `packages` and `python`.

use std::sync::Arc;

use bytes::Bytes;
use common::caller::Owner;
use futures::future::BoxFuture;
use serde_json::Value;

use super::{Failure, Workspace};

/// Provides packages to the runs of a node.
pub trait PackageSource: Send + Sync {
    /// Creates the package state of a new run.
    fn for_run(&self, owner: &Owner) -> Box<dyn RunPackages>;

    /// The memory for the files of all packages, in bytes.
    fn memory_bytes_max(&self) -> u64;

    /// Drops the cached packages that no run uses.
    fn release_caches(&self);
}

/// Provides the Python interpreter and its wheels.
pub trait PythonSource: Send + Sync {
    /// Answers a worker's request, and adds the packs that the answer names to `workspace`.
    fn answer<'a>(
        &'a self,
        request: &'a str,
        workspace: &'a Workspace,
    ) -> BoxFuture<'a, Result<Value, Failure>>;
}

/// Answers one run's requests for packages.
pub trait RunPackages: Send + Sync {
    /// Installs the requested package into `workspace`. A replayed run gets the recorded answer.
    fn install<'a>(
        &'a self,
        request: &'a str,
        workspace: &'a Workspace,
        is_replayed: bool,
    ) -> BoxFuture<'a, Result<Value, Failure>>;

    /// Returns the prepared bundle for an import, or empty bytes if there is none.
    fn prepared(&self, request: String, workspace: &Arc<Workspace>) -> Bytes;
}
