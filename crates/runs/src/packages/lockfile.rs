//! The versions, hashes and paths in a workspace's `package-lock.json`.

use std::collections::{BTreeMap, HashMap};
use std::iter::successors;

use super::graph::PACKAGES_MAX;
use super::requirement::{Id, Requirement, Versions};

/// Maximum number of versions of one package that are compared with a range.
const VERSIONS_MAX: usize = PACKAGES_MAX;
/// Maximum length of a path that lookups start from.
const PATH_BYTES_MAX: usize = 4096;

/// A lock file as the worker reports it. Its size is bounded by the worker's request.
#[derive(Default)]
pub struct Lockfile {
    /// By package name: each version and its `integrity` field, which may be empty.
    hashes: HashMap<String, BTreeMap<Id, String>>,
    /// The package at each path, such as `node_modules/a/node_modules/b`. Engines before 0.3.0 report no paths.
    by_path: HashMap<String, Id>,
    /// The shortest path of each package.
    paths: BTreeMap<Id, String>,
}

/// The version that the lock file gives to an import.
pub struct PinnedRequirement {
    /// Accepts that version only.
    pub wanted: Requirement,
    /// The package's path in the lock file, where the lookup of its own dependencies starts.
    pub path: Option<String>,
}

impl Lockfile {
    /// Takes `integrity` fields by `name@version`, and `name@version` by path.
    pub fn new(hashes: BTreeMap<String, String>, paths: BTreeMap<String, String>) -> Self {
        let mut lockfile = Self::default();
        for (id, integrity) in hashes {
            let Some(id) = Id::parse(&id) else { continue };
            let versions = lockfile.hashes.entry(id.name.clone()).or_default();
            versions.insert(id, integrity);
        }
        for (path, id) in paths {
            let Some(id) = Id::parse(&id) else { continue };
            if lockfile
                .paths
                .get(&id)
                .is_none_or(|it| path.len() < it.len())
            {
                lockfile.paths.insert(id.clone(), path.clone());
            }
            lockfile.by_path.insert(path, id);
        }
        lockfile
    }

    /// The hashes that the archive of a package must match, if the lock file has any.
    pub fn integrity(&self, id: &Id) -> Option<&str> {
        let integrity = self.hashes.get(&id.name)?.get(id)?.trim();
        (!integrity.is_empty()).then_some(integrity)
    }

    /// The path of a package that was chosen without one.
    pub fn path_of(&self, id: &Id) -> Option<String> {
        self.paths.get(id).cloned()
    }

    /// The package that Node would load as `name` from `directory` after `npm ci`, if it satisfies `wanted`. As in npm,
    /// any version satisfies a tag.
    pub fn nearest(
        &self,
        directory: &str,
        name: &str,
        wanted: &Requirement,
    ) -> Option<PinnedRequirement> {
        if directory.len() > PATH_BYTES_MAX {
            return None;
        }
        let parents = successors(Some(directory), |it| Some(it.rsplit_once('/')?.0));
        let (path, id) = parents
            .map(|parent| format!("{parent}/node_modules/{name}"))
            .chain([format!("node_modules/{name}")])
            .find_map(|path| self.by_path.get_key_value(&path))?;
        let is_tag = matches!(wanted.versions, Versions::Tag);
        if id.name != wanted.name || !(is_tag || wanted.accepts(&id.version)) {
            return None;
        }
        Some(PinnedRequirement {
            wanted: exactly(id)?,
            path: Some(path.clone()),
        })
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
    Requirement::parse(&id.name, &id.version.to_string()).ok()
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
            let found = lockfile.nearest(directory, name, &wanted);
            let version = found.map(|it| it.wanted.text);
            assert_eq!(version.as_deref(), expected, "{directory} {name}@{range}");
        }
        let highest = lockfile.highest(Requirement::parse("leaf", "^1.1").unwrap());
        assert_eq!(highest.wanted.text, "1.5.0");
    }
}
