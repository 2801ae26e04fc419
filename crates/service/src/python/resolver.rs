//! Chooses one wheel for each listed package and each dependency.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

use common::config::PYODIDE_VERSION;
use common::erased::boxed;

use super::distribution::{Distribution, Wheel};
use super::error::Error;
use super::glue_files;
use super::index::Requirement;
use super::lock_file::LockFile;
use super::sources::Sources;

/// The time zone database behind `zoneinfo`. It need not be listed.
pub const TIME_ZONE_PACKAGE: &str = "tzdata";
/// Maximum number of requirements that are examined, in all passes together.
const REQUIREMENTS_MAX: usize = 20_000;
const LIST_ORIGIN: &str = "the package list";

struct Resolver<'a> {
    sources: &'a mut Sources,
    lock: LockFile,
    /// For each package, the specifiers that each dependent asks for. A pass inherits them from the earlier ones.
    constraints: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    examined_count: usize,
}

/// Obtains the distribution for the configured packages.
#[boxed]
pub async fn resolve(sources: &mut Sources) -> Result<Distribution, Error> {
    let (runtime, lock) = sources.runtime().await?;
    let glue = sources.pack(glue_files::id(), glue_files::files()).await?;
    let mut resolver = Resolver {
        sources,
        lock,
        constraints: BTreeMap::new(),
        examined_count: 0,
    };
    let mut entries = resolver.sources.config.packages.clone();
    entries.sort();
    if resolver.has_time_zones().await? {
        entries.push(TIME_ZONE_PACKAGE.to_owned());
    }
    loop {
        if let Some(wheels) = resolver.pass(&entries).await? {
            return Ok(Distribution {
                pyodide: PYODIDE_VERSION.to_owned(),
                runtime,
                glue,
                wheels,
            });
        }
    }
}

impl Resolver<'_> {
    /// A partial copy of Pyodide may lack the time zones, which the operator has not asked for.
    async fn has_time_zones(&mut self) -> Result<bool, Error> {
        let Some(locked) = self.lock.packages.get(TIME_ZONE_PACKAGE) else {
            return Ok(false);
        };
        let Err(error) = self.sources.locked_wheel(TIME_ZONE_PACKAGE, locked).await else {
            return Ok(true);
        };
        let is_absent = match &error {
            Error::LocalFile { kind, .. } => *kind == io::ErrorKind::NotFound,
            // The stored templates lack it too, and rebuilding them must not need the source.
            Error::Download(cause) => cause.is_absence() || self.sources.has_stored_distribution(),
            _ => false,
        };
        if !is_absent {
            return Err(error);
        }
        tracing::warn!(%error, "`zoneinfo` has no time zones; supply tzdata and add it to `packages` in [python]");
        Ok(false)
    }

    /// Walks the dependencies breadth first. Returns `None` if a constraint rules out an earlier choice.
    async fn pass(&mut self, entries: &[String]) -> Result<Option<Vec<Wheel>>, Error> {
        let mut queue = VecDeque::from(self.require(LIST_ORIGIN, entries, "")?);
        let mut chosen = BTreeMap::new();
        let mut expanded = BTreeSet::new();
        while let Some(requirement) = queue.pop_front() {
            let name = &requirement.name;
            let mut wheel = match chosen.remove(name) {
                Some(wheel) => wheel,
                None => self.choose(name).await?,
            };
            if !requirement.accepts(&wheel.version) {
                // The next pass chooses another version, whose requirements may differ.
                for dependents in self.constraints.values_mut() {
                    dependents.remove(name);
                }
                return Ok(None);
            }
            for extra in [String::new()].iter().chain(&requirement.extras) {
                if expanded.insert((name.clone(), extra.clone())) {
                    for dependency in self.require(name, &wheel.requires, extra)? {
                        if dependency.name != *name && !wheel.depends.contains(&dependency.name) {
                            wheel.depends.push(dependency.name.clone());
                        }
                        queue.push_back(dependency);
                    }
                }
            }
            chosen.insert(name.clone(), wheel);
        }
        Ok(Some(chosen.into_values().collect()))
    }

    /// Parses the requirements of `origin` and records their constraints.
    fn require(
        &mut self,
        origin: &str,
        lines: &[String],
        extra: &str,
    ) -> Result<Vec<Requirement>, Error> {
        self.examined_count += lines.len();
        if self.examined_count > REQUIREMENTS_MAX {
            return Err(Error::TooManyRequirements {
                max: REQUIREMENTS_MAX,
            });
        }
        let requirements =
            Requirement::applicable(lines, &self.lock.info, extra).map_err(|text| {
                Error::Requirement {
                    origin: origin.to_owned(),
                    text: text.clone(),
                }
            })?;
        for requirement in &requirements {
            let dependents = self
                .constraints
                .entry(requirement.name.clone())
                .or_default();
            let specifiers = dependents.entry(origin.to_owned()).or_default();
            if !requirement.specifiers.is_empty() {
                specifiers.insert(requirement.specifiers.clone());
            }
        }
        Ok(requirements)
    }

    /// Pyodide's own build comes first, because it may have patches for WebAssembly.
    async fn choose(&mut self, name: &str) -> Result<Wheel, Error> {
        let dependents = &self.constraints[name];
        let specifiers: Vec<_> = dependents.values().flatten().cloned().collect();
        let origins: Vec<_> = dependents.keys().cloned().collect();
        let wanted = Requirement {
            name: name.to_owned(),
            extras: Vec::new(),
            specifiers: specifiers.join(","),
        };
        let mut wheel = match self.lock.packages.get(name) {
            Some(locked) if wanted.accepts(&locked.version) => {
                self.sources.locked_wheel(name, locked).await?
            }
            _ => {
                let description = format!(
                    "{name}{:.200} (required by {:.200})",
                    wanted.specifiers,
                    origins.join(", ")
                );
                self.sources
                    .index_wheel(&wanted, description, &self.lock.info)
                    .await?
            }
        };
        // A stored wheel may have been resolved with other extras.
        wheel.depends.clear();
        Ok(wheel)
    }
}
