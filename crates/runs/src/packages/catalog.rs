//! A registry's metadata for a package: its versions and their dependencies.

use std::collections::BTreeMap;

use nodejs_semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::error::Error;
use super::requirement::{Id, Requirement, Versions};
use super::yaml::fields;

/// The approximate memory of a version or a tag, apart from its text.
const ENTRY_BYTES: usize = 128;

/// All versions of a package.
pub struct Catalog {
    tags: BTreeMap<String, String>,
    /// Each [`Release`] as JSON, which is more compact than the parsed form. Unused fields are dropped.
    versions: BTreeMap<Version, Box<str>>,
    pub fetched: Instant,
}

/// The metadata of one version.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Release {
    pub dist: Dist,
    #[serde(skip_serializing_if = "Value::is_null")]
    dependencies: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    optional_dependencies: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    peer_dependencies: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    peer_dependencies_meta: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    bundle_dependencies: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    bundled_dependencies: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    deprecated: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    os: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    cpu: Value,
}

/// The URL and expected hashes of a version's archive.
#[derive(Default, Deserialize, Serialize)]
pub struct Dist {
    pub tarball: String,
    pub integrity: Option<String>,
    pub shasum: Option<String>,
}

/// The kind of a dependency.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DependencyKind {
    Plain,
    Optional,
    /// A peer dependency, which must be the same copy that the package's dependents use.
    Peer,
}

impl Catalog {
    pub fn parse(json: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct RawCatalog<'a> {
            #[serde(default, rename = "dist-tags")]
            tags: BTreeMap<String, Value>,
            #[serde(default, borrow)]
            versions: BTreeMap<String, &'a RawValue>,
        }
        let raw: RawCatalog<'_> = serde_json::from_slice(json).ok()?;
        // Old versions have inconsistent formats, so skip any that cannot be parsed.
        let versions = raw.versions.into_iter().filter_map(|(version, json)| {
            let release: Release = serde_json::from_str(json.get()).ok()?;
            let compact = serde_json::to_string(&release).ok()?;
            Some((Version::parse(version).ok()?, compact.into()))
        });
        let tags = raw.tags.into_iter();
        Some(Self {
            tags: tags
                .filter_map(|(tag, it)| Some((tag, it.as_str()?.to_owned())))
                .collect(),
            versions: versions.collect(),
            fetched: Instant::now(),
        })
    }

    /// The approximate size in memory.
    pub fn bytes(&self) -> u64 {
        let tags = self
            .tags
            .iter()
            .map(|(tag, version)| tag.len() + version.len());
        let versions = self.versions.values().map(|json| json.len());
        tags.chain(versions)
            .map(|it| (it + ENTRY_BYTES) as u64)
            .sum()
    }

    /// Chooses a version as npm does: `latest` if it matches, else the highest. Deprecated versions are a last resort.
    pub fn choose(&self, wanted: &Requirement) -> Result<(Id, Release), Error> {
        let tagged = |tag: &str| {
            let version = Version::parse(self.tags.get(tag)?).ok()?;
            self.versions.get_key_value(&version)
        };
        let first = match wanted.versions {
            Versions::Tag => tagged(&wanted.text),
            _ => tagged("latest").filter(|(version, _)| wanted.accepts(version)),
        };
        let is_any = matches!(wanted.versions, Versions::Any);
        let others = self.versions.iter().rev();
        let others = others.filter(|(it, _)| wanted.accepts(it) && !(is_any && it.is_prerelease()));
        let mut all = first
            .into_iter()
            .chain(others)
            .filter_map(|(version, json)| {
                let id = Id {
                    name: wanted.name.clone(),
                    version: version.clone(),
                    copy: 0,
                };
                Some((id, serde_json::from_str::<Release>(json).ok()?))
            });
        let current = all.clone().find(|(_, release)| !release.is_deprecated());
        current.or_else(|| all.next()).ok_or_else(|| {
            let newest = self.versions.keys().rev().take(5).map(Version::to_string);
            Error::NoVersion {
                name: wanted.name.clone(),
                range: wanted.text.clone(),
                newest: newest
                    .reduce(|a, b| format!("{a}, {b}"))
                    .unwrap_or_else(|| "none".to_owned()),
            }
        })
    }
}

impl Release {
    /// Returns the dependencies to install, as the range and kind for each imported name.
    pub fn needs(&self) -> BTreeMap<&str, (&str, DependencyKind)> {
        let mut needs = BTreeMap::new();
        // A name may appear in several tables, and the last one wins.
        for (table, need) in [
            (&self.peer_dependencies, DependencyKind::Peer),
            (&self.dependencies, DependencyKind::Plain),
            (&self.optional_dependencies, DependencyKind::Optional),
        ] {
            for (name, range) in table.as_object().into_iter().flatten() {
                let is_left_out = match need {
                    DependencyKind::Peer => self.peer_dependencies_meta[name]["optional"] == true,
                    DependencyKind::Plain | DependencyKind::Optional => self.bundles(name),
                };
                if !is_left_out {
                    needs.insert(name.as_str(), (range.as_str().unwrap_or_default(), need));
                }
            }
        }
        needs
    }

    /// Adds the entries of a project's `packageExtensions` that the release does not have itself.
    pub fn extend(&mut self, extension: &Value) {
        for (key, table) in [
            ("dependencies", &mut self.dependencies),
            ("optionalDependencies", &mut self.optional_dependencies),
            ("peerDependencies", &mut self.peer_dependencies),
            ("peerDependenciesMeta", &mut self.peer_dependencies_meta),
        ] {
            let entries = fields(&extension[key]).chain(fields(table));
            let merged = entries.map(|(name, entry)| (name.clone(), entry.clone()));
            *table = Value::Object(merged.collect());
        }
    }

    /// Returns whether the release is restricted to certain operating systems or CPUs, as native packages are.
    pub fn is_native(&self) -> bool {
        let mut named = [&self.os, &self.cpu]
            .into_iter()
            .filter_map(Value::as_array)
            .flatten();
        named.any(|it| {
            it.as_str()
                .is_some_and(|it| !it.starts_with('!') && it != "any")
        })
    }

    /// Returns whether a dependency is bundled in the release's own archive.
    fn bundles(&self, name: &str) -> bool {
        let has = |list: &Value| {
            *list == true
                || list
                    .as_array()
                    .is_some_and(|list| list.iter().any(|it| it == name))
        };
        has(&self.bundle_dependencies) || has(&self.bundled_dependencies)
    }

    fn is_deprecated(&self) -> bool {
        self.deprecated == true || self.deprecated.as_str().is_some_and(|why| !why.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unused_fields_are_not_cached() {
        let release = json!({
            "dist": {"tarball": "a.tgz"}, "dependencies": {"b": "1"}, "readme": "x".repeat(100_000),
        });
        let list = json!({"versions": {"1.0.0": release, "2.0.0": "malformed"}});
        let catalog = Catalog::parse(list.to_string().as_bytes()).unwrap();
        assert!(catalog.bytes() < 300, "{}", catalog.bytes());
        let (id, release) = catalog
            .choose(&Requirement::parse("a", "").unwrap())
            .unwrap();
        assert_eq!(id.to_string(), "a@1.0.0");
        assert_eq!(release.needs()["b"].0, "1");
    }
}
