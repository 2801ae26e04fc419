//! Computes what a set of chosen wheels requires.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use common::config::PythonRequirement;

use super::distribution::{Archive, Wheel};
use super::error::Error;
use super::index::Platform;
use super::lock_file::LockFile;
use super::sources::{Candidate, WheelFile};

/// A requirement and where it comes from.
#[derive(Clone)]
pub struct Demand {
    pub requirement: PythonRequirement,
    /// The package that has the requirement, or `None` for the request itself.
    pub dependent: Option<String>,
    pub kind: DemandKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DemandKind {
    /// The request or one of its extras names the package, so the operator's list must allow it.
    Requested,
    Dependency,
    /// The package is left out if it is unavailable.
    Optional,
}

/// The wheel that is chosen for a package.
pub struct Choice {
    pub wheel: Wheel,
    pub file: Arc<WheelFile>,
    is_locked: bool,
}

impl Demand {
    pub fn root(requirement: PythonRequirement, kind: DemandKind) -> Self {
        Self {
            requirement,
            dependent: None,
            kind,
        }
    }
}

impl Choice {
    pub fn new(name: &str, candidate: Candidate, file: Arc<WheelFile>, lock: &LockFile) -> Self {
        let locked = lock
            .packages
            .get(name)
            .filter(|locked| locked.sha256 == candidate.sha256);
        let id = format!("wheel+{name}@{}", candidate.version);
        let wheel = Wheel {
            name: name.to_owned(),
            version: candidate.version,
            file_name: candidate.file_name,
            sha256: candidate.sha256,
            install_dir: locked
                .map_or("site", |locked| &locked.install_dir)
                .to_owned(),
            imports: locked
                .map_or(&file.metadata.imports, |locked| &locked.imports)
                .clone(),
            depends: Vec::new(),
            requires: locked
                .map_or(&file.metadata.requires, |locked| &locked.depends)
                .clone(),
            archive: Archive::new(id, &file.sha256, &file.files),
        };
        Self {
            wheel,
            file,
            is_locked: locked.is_some(),
        }
    }

    fn demands(
        &self,
        lines: &[String],
        platform: &Platform,
        extra: &str,
        kind: DemandKind,
    ) -> Result<Vec<Demand>, Error> {
        let name = &self.wheel.name;
        let requirements =
            platform
                .requirements(lines, extra)
                .map_err(|text| Error::Requirement {
                    origin: name.clone(),
                    text: text.clone(),
                })?;
        let demand = |requirement| Demand {
            requirement,
            dependent: Some(name.clone()),
            kind,
        };
        Ok(requirements.into_iter().map(demand).collect())
    }

    /// The lock file omits some of a wheel's own requirements, by mistake or because they cannot work in WebAssembly.
    /// Its versions were tested together, so they override the wheel's ranges.
    fn base_demands(&self, lock: &LockFile) -> Result<Vec<Demand>, Error> {
        let mut demands =
            self.demands(&self.wheel.requires, &lock.info, "", DemandKind::Dependency)?;
        if self.is_locked {
            let declared = self.demands(
                &self.file.metadata.requires,
                &lock.info,
                "",
                DemandKind::Optional,
            );
            for mut demand in declared.unwrap_or_default() {
                let name = &demand.requirement.name;
                if lock
                    .packages
                    .get(name)
                    .is_some_and(|locked| !demand.requirement.accepts(&locked.version))
                {
                    demand.requirement = PythonRequirement::any_version(name);
                }
                demands.push(demand);
            }
        }
        Ok(demands)
    }

    fn extra_demands(
        &self,
        platform: &Platform,
        extra: &str,
        kind: DemandKind,
    ) -> Result<Vec<Demand>, Error> {
        let lines = &self.file.metadata.requires;
        let base = self.demands(lines, platform, "", kind)?;
        let mut demands = self.demands(lines, platform, extra, kind)?;
        demands.retain(|demand| {
            base.iter()
                .all(|other| other.requirement != demand.requirement)
        });
        Ok(demands)
    }
}

/// Returns the roots, followed by the demands of the chosen wheels in breadth-first order. An error comes with the name
/// of the package whose metadata is invalid.
pub fn collect(
    roots: &[Demand],
    chosen: &BTreeMap<String, Option<Choice>>,
    lock: &LockFile,
) -> Result<Vec<Demand>, (String, Error)> {
    let mut demands = roots.to_vec();
    let mut expanded = BTreeSet::new();
    let mut position = 0;
    while let Some(Demand {
        requirement, kind, ..
    }) = demands.get(position).cloned()
    {
        position += 1;
        let Some(Some(choice)) = chosen.get(&requirement.name) else {
            continue;
        };
        let name = &choice.wheel.name;
        let blame = |error| (name.clone(), error);
        if expanded.insert((name, String::new())) {
            demands.extend(choice.base_demands(lock).map_err(blame)?);
        }
        for extra in requirement.extras {
            if expanded.insert((name, extra.clone())) {
                demands.extend(
                    choice
                        .extra_demands(&lock.info, &extra, kind)
                        .map_err(blame)?,
                );
            }
        }
    }
    Ok(demands)
}
