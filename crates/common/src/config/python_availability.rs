//! Finds the default packages that a node without a package index cannot supply.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Deserialize;

use super::python_package_name;

/// The packages that a `runtime` directory can supply.
#[derive(Deserialize)]
pub(super) struct LocalPackages {
    packages: BTreeMap<String, LockedPackage>,
}

#[derive(Deserialize)]
struct LockedPackage {
    file_name: String,
    depends: Vec<String>,
}

impl LocalPackages {
    /// Returns `None` without a readable lock file, which the set-up of Python reports.
    pub fn read(runtime: &Path, has_wheels_url: bool) -> Option<Self> {
        let json = std::fs::read(runtime.join("pyodide-lock.json")).ok()?;
        let mut local: Self = serde_json::from_slice(&json).ok()?;
        local
            .packages
            .retain(|_, package| has_wheels_url || runtime.join(&package.file_name).is_file());
        Some(local)
    }

    /// Whether the package and all its dependencies are present.
    pub fn can_supply(&self, name: &str) -> bool {
        let mut visited = BTreeSet::new();
        let mut pending = vec![name.to_owned()];
        while let Some(name) = pending.pop() {
            let Some(package) = self.packages.get(&name) else {
                return false;
            };
            if visited.insert(name) {
                let dependencies = package.depends.iter();
                pending.extend(dependencies.filter_map(|name| python_package_name(name)));
            }
        }
        true
    }
}
