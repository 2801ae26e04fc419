//! Packages from registries.
//!
//! A worker asks for a name and a range, and is told all that it lacks for them: versions, and packs with their files.
//! From then on those are the session's: the lock is in its heap, and its commit names the packs.
//!
//! * `install`: one run's questions; `graph`: which versions; `wanted`, `catalog`: what is asked for, and what there is.
//! * `registry`, with `cache`, `client`, `integrity` and `unpack`: how they are had.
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
mod unpack;
mod wanted;

use std::sync::Arc;

pub use self::install::{Asked, Installs};
pub use self::list::{Locked, list};
use self::registry::Registry;
use crate::config::Config;
use crate::outside::Gate;

/// The packages that a node's runs can have. Cheap to clone.
#[derive(Clone)]
pub struct Packages(Option<Arc<Registry>>);

impl Packages {
    /// Those that a configuration allows. No registry is asked before code imports something.
    pub fn new(config: &Config, gate: &Gate) -> Self {
        let registry =
            |packages| Arc::new(Registry::new(packages, &config.net, gate.net().clone()));
        Self(config.packages.as_ref().map(registry))
    }
}
