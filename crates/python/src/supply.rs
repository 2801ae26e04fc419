//! A node's distribution: assembles it from the operator's list, and extends it with the packages that code requests.

use std::collections::BTreeMap;

use base::erased::{boxed, spawn_blocking};
use common::caller::Caller;
use common::config::{PYODIDE_VERSION, PythonRequirement, python_package_name};
use runs::workspace::{SpooledPack, Workspace};
use serde::Deserialize;
use tokio::sync::OnceCell;

use super::demands::{Demand, DemandKind};
use super::distribution::{Archive, Distribution, UnstoredPacks, Wheel};
use super::error::Error;
use super::lock_file::{LOCK_FILE, LockFile};
use super::resolver::{InstallOptions, Resolver, SessionConstraints};
use super::sources::Sources;
use super::{glue_files, runtime};

/// The time zone database behind `zoneinfo`. It need not be listed.
pub const TIME_ZONE_PACKAGE: &str = "tzdata";

/// A distribution that runs can load.
pub struct Supply {
    pub distribution: Distribution,
    unstored: UnstoredPacks,
    /// A stored distribution's lock file is read on first use.
    lock: OnceCell<LockFile>,
}

/// What code wants to install. Engines before 0.8.0 set only `requirements` or `module`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Wanted {
    requirements: Vec<String>,
    /// Asks for the package that has this top-level module instead.
    module: Option<String>,
    /// Limits on the versions of packages, if they are needed.
    constraints: Vec<String>,
    /// The versions of Python that the code is for.
    python: String,
    options: InstallOptions,
}

impl Supply {
    pub fn of_template(distribution: Distribution) -> Self {
        Self {
            distribution,
            unstored: UnstoredPacks::new(),
            lock: OnceCell::new(),
        }
    }

    /// For a template whose packs are not stored as blobs.
    pub fn of_local_template(distribution: Distribution, packs: &[SpooledPack]) -> Self {
        Self {
            unstored: packs.iter().map(|pack| (pack.id, pack.clone())).collect(),
            ..Self::of_template(distribution)
        }
    }

    /// Obtains Pyodide and the preloaded packages, and prefers the files of `templates` to downloads.
    #[boxed]
    pub async fn assemble(
        sources: &Sources,
        mut templates: Vec<Distribution>,
    ) -> Result<Self, Error> {
        templates.retain(|distribution| distribution.pyodide == PYODIDE_VERSION);
        let files =
            runtime::files(sources, templates.first().map(|newest| &newest.runtime)).await?;
        let lock = LockFile::parse(&files[LOCK_FILE])?;
        let mut listed = sources.config.packages.preloaded.clone();
        listed.sort_by(|one, other| one.name.cmp(&other.name));
        let mut roots = requested(listed);
        roots.push(Demand::root(
            PythonRequirement::any_version(TIME_ZONE_PACKAGE),
            DemandKind::Optional,
        ));
        let stored: Vec<_> = templates
            .into_iter()
            .flat_map(|distribution| distribution.wheels)
            .collect();
        let resolver = Resolver {
            sources,
            owner: &Caller::anonymous_admin().owner,
            lock: &lock,
            stored: &stored,
            session: None,
        };
        let choices = resolver.resolve(&roots).await?;
        let (runtime, runtime_packs) =
            spawn_blocking(|| Archive::pack(format!("python+pyodide@{PYODIDE_VERSION}"), files))
                .await?;
        let (glue, glue_packs) =
            spawn_blocking(|| Archive::pack(glue_files::id(), glue_files::files())).await?;
        let wheel_packs = choices
            .iter()
            .flat_map(|choice| choice.file.files.packs.clone());
        let packs = wheel_packs.chain(runtime_packs).chain(glue_packs);
        Ok(Self {
            unstored: packs.map(|pack| (pack.id, pack)).collect(),
            distribution: Distribution {
                pyodide: PYODIDE_VERSION.to_owned(),
                runtime,
                glue,
                wheels: choices.into_iter().map(|choice| choice.wheel).collect(),
            },
            lock: lock.into(),
        })
    }

    /// Whether an assembled distribution has a wheel whose version the lock file does not fix.
    pub fn has_index_wheels(&self) -> bool {
        let is_locked = |wheel: &Wheel| {
            let locked = self
                .lock
                .get()
                .and_then(|lock| lock.packages.get(&wheel.name));
            locked.is_some_and(|locked| locked.sha256 == wheel.sha256)
        };
        !self.distribution.wheels.iter().all(is_locked)
    }

    /// Makes an archive of the distribution readable by a run, and part of its commit.
    pub fn grant(&self, archive: &Archive, workspace: &Workspace) {
        for (id, _) in &archive.packs {
            match self.unstored.get(id) {
                Some(pack) => workspace.supply_pack(pack.clone()),
                None => workspace.refer_to_pack(*id),
            }
        }
    }

    /// Obtains the wheels that a heap with the `installed` versions lacks, and gives them to its run.
    #[boxed]
    pub async fn extend(
        &self,
        sources: &Sources,
        wanted: &Wanted,
        installed: &BTreeMap<String, String>,
        workspace: &Workspace,
    ) -> Result<Vec<Wheel>, Error> {
        let lock = self
            .lock
            .get_or_try_init(|| self.read_lock(sources))
            .await?;
        let wheels = &self.distribution.wheels;
        let stored = [&wheels[..], &sources.preloaded_wheels.borrow()].concat();
        let listed = wheels.iter().map(|wheel| wheel.name.clone());
        let implied = lock.with_dependencies(
            listed
                .chain(sources.config.packages.on_demand_entries())
                .collect(),
        );
        wanted.check_python(lock)?;
        let constraints = parse_all(&wanted.constraints)?;
        let resolver = Resolver {
            sources,
            owner: &workspace.owner,
            lock,
            stored: &stored,
            session: Some(SessionConstraints {
                installed,
                listed: wheels,
                implied: &implied,
                constraints: &constraints,
                options: &wanted.options,
            }),
        };
        let mut roots = requested(wanted.requirements(lock)?);
        if wanted.options.upgrades {
            let newest = resolver.newest_versions(&roots).await?;
            roots.extend(newest);
        }
        let choices = resolver.resolve(&roots).await?;
        if let Some(module) = &wanted.module
            && !choices
                .iter()
                .any(|choice| choice.file.metadata.imports.contains(module))
        {
            return Err(Error::NoModule {
                name: roots[0].requirement.name.clone(),
                module: module.clone(),
            });
        }
        for choice in &choices {
            sources.share(&choice.file);
            for pack in &choice.file.files.packs {
                workspace.supply_pack(pack.clone());
            }
        }
        Ok(choices.into_iter().map(|choice| choice.wheel).collect())
    }

    async fn read_lock(&self, sources: &Sources) -> Result<LockFile, Error> {
        let files = runtime::files(sources, Some(&self.distribution.runtime)).await?;
        LockFile::parse(&files[LOCK_FILE])
    }
}

impl Wanted {
    fn requirements(&self, lock: &LockFile) -> Result<Vec<PythonRequirement>, Error> {
        let Some(module) = &self.module else {
            return parse_all(&self.requirements);
        };
        let name = python_package_name(lock.provider_of(module).unwrap_or(module));
        let name = name.ok_or_else(|| Error::Denied {
            name: module.clone(),
        })?;
        Ok(vec![PythonRequirement::any_version(&name)])
    }

    fn check_python(&self, lock: &LockFile) -> Result<(), Error> {
        let wanted = parse_all(&[format!("python {}", self.python)])?.remove(0);
        if wanted.accepts(&lock.info.python) {
            return Ok(());
        }
        Err(Error::Conflict {
            wanted: wanted.to_string(),
            version: lock.info.python.clone(),
            reason: "this session runs",
        })
    }
}

fn parse_all(lines: &[String]) -> Result<Vec<PythonRequirement>, Error> {
    let parse = |line: &String| {
        PythonRequirement::parse(line).ok_or_else(|| Error::Requirement {
            origin: "the request".to_owned(),
            text: line.clone(),
        })
    };
    lines.iter().map(parse).collect()
}

fn requested(requirements: Vec<PythonRequirement>) -> Vec<Demand> {
    let demand = |requirement| Demand::root(requirement, DemandKind::Requested);
    requirements.into_iter().map(demand).collect()
}
