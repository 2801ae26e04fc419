//! Packages from registries.
//!
//! A worker asks for a name and a range, and is told all that it lacks for them: versions, and packs with their files.
//! From then on those are the session's: the lock is in its heap, and its commit names the packs.
//!
//! * `install`: one run's questions; `graph`: which versions; `wanted`, `catalog`: what is asked for, and what there is.
//! * `registry`, with `cache`, `client`, `integrity` and `unpack`: how they are had; `shared`: kept for all nodes.
//! * `list`: a session's lock, for who is outside of it.

mod cache;
mod catalog;
mod client;
mod error;
mod graph;
mod install;
mod integrity;
mod list;
mod registry;
mod shared;
mod unpack;
mod wanted;

use std::sync::Arc;

use cluster::node::Cluster;

pub use self::install::{Asked, Installs};
pub use self::list::{Locked, list};
use self::registry::Registry;
use self::shared::Shared;
use crate::config::Config;
use crate::outside::Gate;
use crate::service::blobs::Blobs;

/// The packages that a node's runs can have. Cheap to clone.
#[derive(Clone)]
pub struct Packages(Option<Arc<Registry>>);

impl Packages {
    /// Those that a configuration allows, in a node or in a program that is none. No registry is asked before code imports
    /// something.
    pub fn new(config: &Config, gate: &Gate, node: Option<(Cluster, Blobs)>) -> Self {
        Self(config.packages.as_ref().map(|packages| {
            let bytes_max = packages.kept_bytes_max;
            let shared = node.map(|(cluster, blobs)| Shared::start(cluster, blobs, bytes_max));
            let net = gate.net().clone();
            Arc::new(Registry::new(packages, &config.net, net, shared))
        }))
    }
}
