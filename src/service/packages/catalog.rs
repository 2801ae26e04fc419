//! What a registry tells of a package: its versions, and what each needs.

use std::collections::BTreeMap;

use nodejs_semver::Version;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::error::Error;
use super::wanted::{Id, Versions, Wanted};

/// All versions of a package.
pub struct Catalog {
    tags: BTreeMap<String, Value>,
    /// Each is read when it is looked at: there may be thousands, and old ones have all sorts of shapes.
    versions: BTreeMap<Version, Box<RawValue>>,
    pub fetched: Instant,
}

/// One version.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Release {
    pub dist: Dist,
    dependencies: Value,
    optional_dependencies: Value,
    peer_dependencies: Value,
    peer_dependencies_meta: Value,
    bundle_dependencies: Value,
    bundled_dependencies: Value,
    deprecated: Value,
    os: Value,
    cpu: Value,
}

/// Where its archive is, and what that has to be.
#[derive(Default, Deserialize)]
pub struct Dist {
    pub tarball: String,
    pub integrity: Option<String>,
    pub shasum: Option<String>,
}

/// How a package needs another one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    Plain,
    Optional,
    /// The same one that those have who use it.
    Peer,
}

impl Catalog {
    pub fn parse(json: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Told {
            #[serde(default, rename = "dist-tags")]
            tags: BTreeMap<String, Value>,
            #[serde(default)]
            versions: BTreeMap<String, Box<RawValue>>,
        }
        let told: Told = serde_json::from_slice(json).ok()?;
        let versions = told.versions.into_iter();
        let versions =
            versions.filter_map(|(version, it)| Some((Version::parse(version).ok()?, it)));
        Some(Self {
            tags: told.tags,
            versions: versions.collect(),
            fetched: Instant::now(),
        })
    }

    /// As npm chooses: `latest` if that will do, else the highest; a deprecated one only for lack of others.
    pub fn choose(&self, wanted: &Wanted) -> Result<(Id, Release), Error> {
        let tagged = |tag: &str| {
            let version = Version::parse(self.tags.get(tag)?.as_str()?).ok()?;
            self.versions.get_key_value(&version)
        };
        let first = match wanted.versions {
            Versions::Tag => tagged(&wanted.text),
            _ => tagged("latest").filter(|(version, _)| wanted.takes(version)),
        };
        let is_any = matches!(wanted.versions, Versions::Any);
        let others = self.versions.iter().rev();
        let others = others.filter(|(it, _)| wanted.takes(it) && !(is_any && it.is_prerelease()));
        let mut all = first
            .into_iter()
            .chain(others)
            .filter_map(|(version, json)| {
                let id = Id {
                    name: wanted.name.clone(),
                    version: version.clone(),
                };
                Some((id, serde_json::from_str::<Release>(json.get()).ok()?))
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
    /// What is to be installed with it: ranges by the names that it imports.
    pub fn needs(&self) -> BTreeMap<&str, (&str, Need)> {
        let mut needs = BTreeMap::new();
        // A name may be in several of them, and the last counts.
        for (table, need) in [
            (&self.peer_dependencies, Need::Peer),
            (&self.dependencies, Need::Plain),
            (&self.optional_dependencies, Need::Optional),
        ] {
            for (name, range) in table.as_object().into_iter().flatten() {
                let is_left_out = match need {
                    Need::Peer => self.peer_dependencies_meta[name]["optional"] == true,
                    Need::Plain | Need::Optional => self.brings(name),
                };
                if !is_left_out {
                    needs.insert(name.as_str(), (range.as_str().unwrap_or_default(), need));
                }
            }
        }
        needs
    }

    /// Whether it is for certain systems or processors, as packages are that hold machine code.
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

    /// Whether a dependency is in its own archive.
    fn brings(&self, name: &str) -> bool {
        let has = |list: &Value| {
            *list == true
                || list
                    .as_array()
                    .is_some_and(|list| list.iter().any(|it| it == name))
        };
        has(&self.bundle_dependencies) || has(&self.bundled_dependencies)
    }

    fn is_deprecated(&self) -> bool {
        self.deprecated.as_str().is_some_and(|why| !why.is_empty())
    }
}
