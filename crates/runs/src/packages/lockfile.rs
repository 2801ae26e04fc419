//! The versions, hashes and places in a project's lock file, whichever package manager wrote it.

use std::collections::{BTreeMap, HashMap};
use std::iter::successors;

use super::graph::PACKAGES_MAX;
use super::requirement::{Id, Requirement};

pub const NPM_LOCK_FILE: &str = "package-lock.json";
/// Maximum number of versions of one package that are compared with a range.
const VERSIONS_MAX: usize = PACKAGES_MAX;
/// Maximum length of a path that lookups start from.
pub const PATH_BYTES_MAX: usize = 4096;
/// Maximum memory of the entries, which can be many times the size of the file.
const BYTES_MAX: usize = 128 << 20;
/// The approximate memory of an entry, apart from its keys.
const ENTRY_BYTES: usize = 512;

/// A lock file as the worker reports it.
pub struct Lockfile {
    /// The file's name.
    pub file: &'static str,
    /// By package name: each version and its `integrity` field, which may be empty.
    hashes: HashMap<String, BTreeMap<Id, String>>,
    /// The package at each path, such as `node_modules/a/node_modules/b`, and the path that its own dependencies are
    /// below. Engines before 0.3.0 report no paths.
    by_path: HashMap<String, (Id, String)>,
    /// The shortest path of each package.
    paths: BTreeMap<Id, String>,
    /// Yarn has no paths, and locks each `name@range` instead.
    by_descriptor: HashMap<String, Id>,
    bytes: usize,
}

/// The version that the lock file gives to an import.
pub struct PinnedRequirement {
    /// Accepts that version only.
    pub wanted: Requirement,
    /// The package's path in the lock file, where the lookup of its own dependencies starts.
    pub path: Option<String>,
}

/// An `integrity` field that an archive must match.
#[derive(Clone, Copy)]
pub struct LockedHash<'a> {
    /// The name of the lock file.
    pub file: &'static str,
    pub integrity: &'a str,
}

impl Default for Lockfile {
    fn default() -> Self {
        Self {
            file: NPM_LOCK_FILE,
            hashes: HashMap::new(),
            by_path: HashMap::new(),
            paths: BTreeMap::new(),
            by_descriptor: HashMap::new(),
            bytes: 0,
        }
    }
}

impl Lockfile {
    /// Takes `integrity` fields by `name@version`, and `name@version` by path.
    pub fn new(hashes: BTreeMap<String, String>, paths: BTreeMap<String, String>) -> Self {
        let mut lockfile = Self::default();
        for (id, integrity) in hashes {
            let Some(id) = Id::parse(&id) else { continue };
            lockfile.add_version(&id, &integrity);
        }
        for (path, id) in paths {
            let Some(id) = Id::parse(&id) else { continue };
            lockfile.add_path(path.clone(), id, path);
        }
        lockfile
    }

    /// Whether entries were left out, because they exceed the limit on memory.
    pub fn is_truncated(&self) -> bool {
        self.bytes > BYTES_MAX
    }

    fn reserve(&mut self, key_bytes: usize) -> bool {
        self.bytes += key_bytes + ENTRY_BYTES;
        !self.is_truncated()
    }

    /// Adds a version. Its first hash that is not empty counts.
    pub fn add_version(&mut self, id: &Id, integrity: &str) {
        if !self.reserve(integrity.len()) {
            return;
        }
        let versions = self.hashes.entry(id.name.clone()).or_default();
        let known = versions.entry(id.clone()).or_default();
        if known.is_empty() {
            known.push_str(integrity.trim());
        }
    }

    /// Puts a package at `path`. Its own dependencies are below `own_path`.
    pub fn add_path(&mut self, path: String, id: Id, own_path: String) {
        if !self.reserve(path.len() + 2 * own_path.len()) {
            return;
        }
        let known = self.paths.get(&id);
        if known.is_none_or(|known| own_path.len() < known.len()) {
            self.paths.insert(id.clone(), own_path.clone());
        }
        self.by_path.insert(path, (id, own_path));
    }

    /// Gives a package to all that declare `name` with `range`.
    pub fn add_descriptor(&mut self, name: &str, range: &str, id: Id) {
        if self.reserve(name.len() + range.len()) {
            self.by_descriptor.insert(descriptor(name, range), id);
        }
    }

    /// The hashes that the archive of a package must match, if the lock file has any.
    pub fn integrity(&self, id: &Id) -> Option<LockedHash<'_>> {
        let integrity = self.hashes.get(&id.name)?.get(&id.with_copy(0))?;
        (!integrity.is_empty()).then_some(LockedHash {
            file: self.file,
            integrity,
        })
    }

    /// The path of a package that was chosen without one.
    pub fn path_of(&self, id: &Id) -> Option<String> {
        self.paths.get(&id.with_copy(0)).cloned()
    }

    /// The package that Node would load as `name` from `directory` after an installation, if `wanted` admits it.
    pub fn nearest(
        &self,
        directory: Option<&str>,
        name: &str,
        wanted: &Requirement,
    ) -> Option<PinnedRequirement> {
        let range = match wanted.name == name {
            true => wanted.text.clone(),
            false => format!("{}@{}", wanted.name, wanted.text),
        };
        let (id, path) = match self.by_descriptor.get(&descriptor(name, &range)) {
            Some(id) => (id, None),
            None => {
                let directory = directory.filter(|path| path.len() <= PATH_BYTES_MAX)?;
                let parents = successors(Some(directory), |it| Some(it.rsplit_once('/')?.0));
                let (id, path) = parents
                    .map(|parent| format!("{parent}/node_modules/{name}"))
                    .chain([format!("node_modules/{name}")])
                    .find_map(|path| self.by_path.get(&path))?;
                (id, Some(path.clone()))
            }
        };
        let wanted = exactly(id).filter(|_| wanted.admits(id))?;
        Some(PinnedRequirement { wanted, path })
    }

    /// The highest version anywhere in the lock file that satisfies `wanted`; otherwise `wanted` unchanged.
    pub fn highest(&self, wanted: Requirement) -> PinnedRequirement {
        let versions = self.hashes.get(&wanted.name).into_iter();
        let ids = versions.flat_map(|it| it.keys().rev().take(VERSIONS_MAX));
        let exact = wanted.best_of(ids).and_then(exactly);
        PinnedRequirement {
            wanted: exact.unwrap_or(wanted),
            path: None,
        }
    }
}

fn exactly(id: &Id) -> Option<Requirement> {
    Requirement::exactly(id).ok()
}

/// Yarn 2 and later write `npm:` before every range, and Yarn 1 only before an alias.
fn descriptor(name: &str, range: &str) -> String {
    let range = range.trim().trim_start_matches("npm:");
    format!("{name}@{}", range.trim_end_matches('@'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_path_wins_if_it_satisfies_the_range() {
        let paths = [
            ("node_modules/leaf", "leaf@1.0.0"),
            ("node_modules/alias", "leaf@1.2.0"),
            ("node_modules/@s/a/node_modules/leaf", "leaf@1.5.0"),
        ];
        let lockfile = Lockfile::new(
            paths.map(|(_, id)| (id.to_owned(), String::new())).into(),
            paths
                .map(|(path, id)| (path.to_owned(), id.to_owned()))
                .into(),
        );
        for (directory, name, range, expected) in [
            ("", "leaf", "^1", Some("1.0.0")),
            ("", "leaf", "latest", Some("1.0.0")),
            ("", "leaf", "^1.1", None),
            ("", "alias", "npm:leaf@1", Some("1.2.0")),
            ("", "alias", "1", None),
            ("node_modules/b", "leaf", "^1", Some("1.0.0")),
            ("node_modules/@s/a", "leaf", "^1", Some("1.5.0")),
            (
                "node_modules/@s/a/node_modules/b",
                "leaf",
                "",
                Some("1.5.0"),
            ),
        ] {
            let wanted = Requirement::parse(name, range).unwrap();
            let found = lockfile.nearest(Some(directory), name, &wanted);
            let version = found.map(|it| it.wanted.text);
            assert_eq!(version.as_deref(), expected, "{directory} {name}@{range}");
        }
        let highest = lockfile.highest(Requirement::parse("leaf", "^1.1").unwrap());
        assert_eq!(highest.wanted.text, "1.5.0");
    }
}
