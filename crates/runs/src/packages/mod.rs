//! Installs npm packages from registries.
//!
//! A worker requests a name and a version range, and receives everything that it is missing: the resolved versions and
//! the packs with their files. These then belong to the session: the package lock is in its heap, and its commit
//! references the packs.
//!
//! * `install`: handles one run's requests; `graph`: resolves dependencies.
//! * `requirement`: version requirements; `catalog`: the versions that a registry offers.
//! * `registry`, with `cache`, `client`, `integrity` and `unpack`: fetches packages.
//! * `files`: a package's packs; `shared`: stores packages for all nodes.
//! * `downloader`: fetches the node's own files, for Python.
//! * `project`, with `lockfile`, `lock_formats`, `overrides` and `yaml`: what the importer's project prescribes.
//! * `credentials`: tokens for `client`; `reason`: why a registry blocked a package.
//! * `prepared`: caches resolved and compiled imports; `list`: lists a session's packages for callers.

mod cache;
mod catalog;
mod client;
mod credentials;
mod downloader;
mod error;
mod files;
mod graph;
mod install;
mod integrity;
mod list;
mod lock_formats;
mod lockfile;
mod overrides;
mod prepared;
mod project;
mod reason;
mod registry;
mod requirement;
mod shared;
mod unpack;
mod yaml;

use std::sync::Arc;

use base::jobs::Jobs;
use bytes::Bytes;
use cluster::node::Cluster;
use common::caller::Owner;
use common::config::Config;
use common::offload;
use common::util::lenient::Lenient;
use egress::Egress;
use futures::future::BoxFuture;
use serde_json::Value;
use stored_data::blobs::Blobs;
use supervisor::{RunLimits, Workers};

pub use self::cache::Cache;
pub use self::downloader::Downloader;
pub use self::error::Error as DownloadError;
pub use self::files::PackageFiles;
use self::install::Installs;
pub use self::list::{LockedPackage, list};
use self::prepared::PreparedImports;
use self::registry::Registry;
pub use self::shared::SharedId;
pub use self::shared::SharedPackages;
use crate::workspace::{Failure, PackageSource, RunPackages, Workspace};

/// The package service for a node's runs. Cheap to clone.
#[derive(Clone)]
pub struct Packages {
    registry: Option<Arc<Registry>>,
    prepared: Option<Arc<PreparedImports>>,
    memory_bytes_max: u64,
}

impl Packages {
    /// Creates the service for the packages that `config` allows. `node` is `None` when running without a node. No
    /// registry is contacted until code imports a package.
    pub fn new(config: &Config, egress: &Egress, node: Option<(Cluster, Blobs)>) -> Self {
        let registry = config.packages.as_ref().map(|packages| {
            let bytes_max = packages.kept_bytes_max;
            let shared =
                node.map(|(cluster, blobs)| SharedPackages::start(cluster, blobs, bytes_max));
            let net = egress.net().clone();
            Arc::new(Registry::new(packages, &config.net, net, shared))
        });
        let python = config.run.python.as_ref().map(|python| &python.downloads);
        let limits = config.packages.as_ref().or(python);
        Self {
            memory_bytes_max: limits.map_or(0, |limits| limits.cache_bytes_max / 2),
            registry,
            prepared: None,
        }
    }

    /// Enables prepared imports, built by runs with `limits`. This only helps a process that executes several runs.
    #[must_use]
    pub fn prepared_by(mut self, jobs: &Jobs, workers: Workers, limits: RunLimits) -> Self {
        let bytes_max = self
            .registry
            .as_ref()
            .map(|it| it.config.cache_bytes_max / 4);
        self.prepared = bytes_max
            .filter(|it| *it > 0)
            .map(|it| Arc::new(PreparedImports::start(jobs, workers, limits, it)));
        self
    }
}

impl PackageSource for Packages {
    fn memory_bytes_max(&self) -> u64 {
        self.memory_bytes_max
    }

    fn release_caches(&self) {
        if let Some(registry) = &self.registry {
            registry.release_caches();
        }
        if let Some(prepared) = &self.prepared {
            prepared.release_cache();
        }
    }

    fn for_run(&self, owner: &Owner) -> Box<dyn RunPackages> {
        Box::new(PackagesOfRun {
            packages: self.clone(),
            installs: Installs::new(owner.clone()),
        })
    }
}

struct PackagesOfRun {
    packages: Packages,
    installs: Installs,
}

impl RunPackages for PackagesOfRun {
    fn install<'a>(
        &'a self,
        request: &'a str,
        workspace: &'a Workspace,
        is_replayed: bool,
    ) -> BoxFuture<'a, Result<Value, Failure>> {
        Box::pin(async move {
            let json = request.to_owned();
            let parsed = offload::run(self.installs.owner(), json.len(), move || {
                serde_json::from_str(&json).map(|Lenient(request)| request)
            });
            let request = parsed
                .await
                .map_err(|error| Failure::new("EINVAL", error))?;
            let reply = self
                .installs
                .answer(&self.packages, workspace, request, is_replayed);
            Ok(reply.await)
        })
    }

    fn prepared(&self, request: String, workspace: &Arc<Workspace>) -> Bytes {
        let prepared = self.packages.prepared.as_ref();
        prepared.map_or_else(Bytes::new, |it| it.get(request, workspace))
    }
}
