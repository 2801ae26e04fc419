//! Pyodide's lock file, which lists the packages that were built for its version.

use std::collections::{BTreeMap, BTreeSet};

use common::config::python_package_name;
use serde::Deserialize;

use super::error::Error;
use super::index::Platform;

pub const LOCK_FILE: &str = "pyodide-lock.json";

#[derive(Deserialize)]
pub struct LockFile {
    pub info: Platform,
    /// By normalized name.
    pub packages: BTreeMap<String, LockedPackage>,
}

#[derive(Clone, Deserialize)]
pub struct LockedPackage {
    pub version: String,
    pub file_name: String,
    pub sha256: String,
    pub install_dir: String,
    pub imports: Vec<String>,
    pub depends: Vec<String>,
}

impl LockFile {
    /// Leaves out the packages whose file name or version is not safe in a path.
    pub fn parse(json: &[u8]) -> Result<Self, Error> {
        let mut lock: Self =
            serde_json::from_slice(json).map_err(|_| Error::InvalidRuntime { file: LOCK_FILE })?;
        lock.packages
            .retain(|_, package| is_plain(&package.file_name) && is_plain(&package.version));
        Ok(lock)
    }

    /// Returns the name of a package that has this top-level module.
    pub fn provider_of(&self, module: &str) -> Option<&str> {
        let has_module = |import: &String| import.split('.').next() == Some(module);
        let mut packages = self.packages.iter();
        let found = packages.find(|(_, package)| package.imports.iter().any(has_module));
        found.map(|(name, _)| name.as_str())
    }

    /// Returns these names and those of all their locked dependencies.
    pub fn with_dependencies(&self, mut pending: Vec<String>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        while let Some(name) = pending.pop() {
            let package = self.packages.get(&name);
            if names.insert(name) {
                let dependencies = package.iter().flat_map(|package| &package.depends);
                pending.extend(dependencies.filter_map(|name| python_package_name(name)));
            }
        }
        names
    }
}

fn is_plain(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.+!".contains(&byte))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ignores_files_outside_the_directory() {
        let package = |file: &str| json!({"version": "1", "file_name": file, "sha256": "", "install_dir": "site", "imports": [], "depends": []});
        let json = json!({
            "info": {"python": "3.14.0", "abi_version": "2026_0"},
            "packages": {"a": package("a.whl"), "b": package("../b.whl"), "c": package("https://c.example/c.whl")},
        });
        let lock = LockFile::parse(json.to_string().as_bytes()).unwrap();
        assert_eq!(lock.packages.into_keys().collect::<Vec<_>>(), ["a"]);
    }
}
