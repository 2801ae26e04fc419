//! Pyodide's lock file, which lists the packages that were built for its version.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::error::Error;
use super::index::Platform;

pub const LOCK_FILE: &str = "pyodide-lock.json";
/// Packages that import a dependency which the lock file omits.
const OMITTED_DEPENDENCIES: [(&str, &str); 1] = [("httpx", "idna")];

#[derive(Deserialize)]
pub struct LockFile {
    pub info: Platform,
    /// By normalized name.
    pub packages: BTreeMap<String, LockedPackage>,
}

#[derive(Deserialize)]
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
        for (name, dependency) in OMITTED_DEPENDENCIES {
            if let Some(package) = lock.packages.get_mut(name) {
                package.depends.push(dependency.to_owned());
            }
        }
        Ok(lock)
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
