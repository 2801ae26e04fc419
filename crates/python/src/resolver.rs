//! Chooses one wheel for each requested package and each dependency, by a depth-first search with backjumping.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use base::erased::boxed;
use common::caller::Owner;
use common::config::PythonRequirement;
use pep440_rs::Version;
use serde::Deserialize;
use url::Url;

use super::demands::{self, Choice, Demand, DemandKind};
use super::distribution::Wheel;
use super::error::Error;
use super::index::WheelLink;
use super::lock_file::LockFile;
use super::sources::{Candidate, Sources, WheelFile};

const STEPS_MAX: usize = 2000;
/// How many of the index's versions are tried for one package.
const VERSIONS_MAX: usize = 24;
/// The glue depends on the private structures of Pyodide's build of this package.
const NUMPY: &str = "numpy";

/// The inputs of one resolution.
pub struct Resolver<'a> {
    pub sources: &'a Sources,
    pub owner: &'a Owner,
    pub lock: &'a LockFile,
    /// The wheels of templates, which need no download.
    pub stored: &'a [Wheel],
    /// `None` while the node resolves the operator's list.
    pub session: Option<SessionConstraints<'a>>,
}

/// What restricts an installation by code.
pub struct SessionConstraints<'a> {
    /// The versions that the heap has. They cannot be replaced.
    pub installed: &'a BTreeMap<String, String>,
    /// The wheels that the operator's list selects. They cannot be replaced either.
    pub listed: &'a [Wheel],
    /// The dependencies of listed packages, which code may also request.
    pub implied: &'a BTreeSet<String>,
    /// The code's own limits on versions, which add no package.
    pub constraints: &'a [PythonRequirement],
    pub options: &'a InstallOptions,
}

/// The options of `pip install` that affect which wheels are chosen.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct InstallOptions {
    /// `--hash`: the SHA-256 hashes that a package's wheel may have, by name.
    hashes: BTreeMap<String, BTreeSet<String>>,
    /// Whether every new package must be in `hashes`.
    requires_hashes: bool,
    /// `--no-deps`.
    omits_dependencies: bool,
    /// `--pre`.
    allows_prereleases: bool,
    /// `--upgrade`.
    pub upgrades: bool,
}

#[derive(Default)]
struct Search {
    /// `None` stands for an optional package that is unavailable.
    chosen: BTreeMap<String, Option<Choice>>,
    decisions: Vec<Decision>,
    /// The packages that are chosen last, because a later demand has ruled out their first choice.
    postponed: BTreeSet<String>,
    /// The outcome of each download, by hash.
    files: BTreeMap<String, Result<Arc<WheelFile>, Error>>,
}

/// A package, and the versions that are left to try.
struct Decision {
    name: String,
    demands: Vec<Demand>,
    candidates: VecDeque<Candidate>,
    /// The index is asked only when the other candidates have failed.
    may_ask_index: bool,
    may_omit: bool,
    /// The earlier decisions that may have caused this one's failures.
    culprits: BTreeSet<String>,
    /// The failure of the preferred version, which tells the user most.
    first_error: Option<Error>,
}

impl Resolver<'_> {
    /// Returns the wheels that `roots` need, other than the installed ones.
    #[boxed]
    pub async fn resolve(&self, roots: &[Demand]) -> Result<Vec<Choice>, Error> {
        let mut search = Search::default();
        for _ in 0..STEPS_MAX {
            // With cached wheels, nothing else in this loop yields.
            tokio::task::yield_now().await;
            match demands::collect(roots, &search.chosen, self.lock) {
                Err((name, error)) => search.backjump([name].into(), error)?,
                Ok(demands) => {
                    let demands = self.constrained(demands);
                    self.check_allowed(&demands)?;
                    self.check_hashed(&demands)?;
                    if let Some((demand, error)) = self.violation(&search, &demands) {
                        search.revise(demand, error)?;
                    } else if let Some(name) = self.next_package(&search, &demands) {
                        search.decisions.push(self.decision(name, &demands));
                    } else {
                        return Ok(self.finish(search, &demands));
                    }
                }
            }
            self.advance(&mut search).await?;
        }
        Err(Error::TooComplex { max: STEPS_MAX })
    }

    /// Returns demands for the newest versions that the index has for `roots`.
    #[boxed]
    pub async fn newest_versions(&self, roots: &[Demand]) -> Result<Vec<Demand>, Error> {
        let demands = self.constrained(roots.to_vec());
        let names: BTreeSet<_> = roots.iter().map(|root| &root.requirement.name).collect();
        let mut newest = Vec::new();
        for name in names {
            if name == NUMPY || !self.is_allowed(name) {
                continue;
            }
            let mut own = demands.clone();
            own.retain(|demand| demand.requirement.name == *name);
            if let Some((links, _)) = self.links(name, &own).await?
                && let Some(link) = links.first()
            {
                let requirement = PythonRequirement::parse(&format!("{name}>={}", link.version));
                newest.extend(requirement.map(|it| Demand::root(it, DemandKind::Requested)));
            }
        }
        Ok(newest)
    }

    fn options(&self) -> Option<&InstallOptions> {
        Some(self.session.as_ref()?.options)
    }

    /// Applies `--no-deps`, and adds the constraints on the packages that remain.
    fn constrained(&self, mut demands: Vec<Demand>) -> Vec<Demand> {
        let Some(session) = &self.session else {
            return demands;
        };
        if session.options.omits_dependencies {
            demands.retain(|demand| demand.dependent.is_none());
        }
        for constraint in session.constraints {
            let matching = demands
                .iter()
                .filter(|demand| demand.requirement.name == constraint.name);
            // A constraint must not make an optional package necessary.
            if let Some(demand) = matching.min_by_key(|demand| demand.kind == DemandKind::Optional)
            {
                let kind = demand.kind;
                demands.push(Demand::root(constraint.clone(), kind));
            }
        }
        demands
    }

    /// As in pip, a package that is already installed needs no hash.
    fn check_hashed(&self, demands: &[Demand]) -> Result<(), Error> {
        let Some(options) = self.options().filter(|options| options.requires_hashes) else {
            return Ok(());
        };
        let unhashed = demands.iter().find(|demand| {
            let name = &demand.requirement.name;
            !options.hashes.contains_key(name) && self.installed(name).is_none()
        });
        unhashed.map_or(Ok(()), |demand| {
            Err(Error::HashMissing {
                wanted: self.describe(std::slice::from_ref(demand)),
            })
        })
    }

    /// Returns the error for a wheel that `--hash` rules out.
    fn hash_mismatch(&self, name: &str, candidate: &Candidate) -> Option<Error> {
        let hashes = self.options()?.hashes.get(name)?;
        let is_ruled_out = !hashes.contains(&candidate.sha256) && self.installed(name).is_none();
        is_ruled_out.then(|| Error::HashMismatch {
            file: candidate.file_name.clone(),
            sha256: candidate.sha256.clone(),
        })
    }

    fn is_allowed(&self, name: &str) -> bool {
        self.session.as_ref().is_none_or(|session| {
            self.sources.config.packages.allows(name) || session.implied.contains(name)
        })
    }

    fn check_allowed(&self, demands: &[Demand]) -> Result<(), Error> {
        for demand in demands
            .iter()
            .filter(|demand| demand.kind == DemandKind::Requested)
        {
            let name = &demand.requirement.name;
            // The worker reports what is installed, so that must not justify a download.
            if self.needs_wheel(demand) && !self.is_allowed(name) {
                return Err(Error::Denied { name: name.clone() });
            }
        }
        Ok(())
    }

    fn installed(&self, name: &str) -> Option<&String> {
        self.session.as_ref()?.installed.get(name)
    }

    /// The wheel of an installed package is needed only to read its extras.
    fn needs_wheel(&self, demand: &Demand) -> bool {
        self.installed(&demand.requirement.name).is_none() || !demand.requirement.extras.is_empty()
    }

    /// Returns the only version that a package may have, and the reason.
    fn fixed_version(&self, name: &str) -> Option<(&String, &'static str)> {
        if let Some(version) = self.installed(name) {
            return Some((version, "this session already has"));
        }
        if let Some(session) = &self.session
            && let Some(wheel) = session.listed.iter().find(|wheel| wheel.name == name)
        {
            return Some((&wheel.version, "the operator's list selects"));
        }
        let locked = self.lock.packages.get(name).filter(|_| name == NUMPY)?;
        Some((&locked.version, "is the only one that mcp-v8 supports"))
    }

    /// Finds a demand that a fixed version or a choice does not meet.
    fn violation<'d>(&self, search: &Search, demands: &'d [Demand]) -> Option<(&'d Demand, Error)> {
        let mut required = demands
            .iter()
            .filter(|demand| demand.kind != DemandKind::Optional);
        required.find_map(|demand| {
            let name = &demand.requirement.name;
            let wanted = || self.describe(std::slice::from_ref(demand));
            let (version, reason) = match (search.chosen.get(name), self.fixed_version(name)) {
                (Some(None), _) => return Some((demand, Error::NoWheel { wanted: wanted() })),
                (_, Some(fixed)) => fixed,
                (choice, None) => (&choice?.as_ref()?.wheel.version, "other packages need"),
            };
            let conflict = || Error::Conflict {
                wanted: wanted(),
                version: version.clone(),
                reason,
            };
            (!demand.requirement.accepts(version)).then(|| (demand, conflict()))
        })
    }

    fn next_package<'d>(&self, search: &Search, demands: &'d [Demand]) -> Option<&'d str> {
        demands
            .iter()
            .filter(|demand| {
                self.needs_wheel(demand) && !search.chosen.contains_key(&demand.requirement.name)
            })
            .min_by_key(|demand| {
                (
                    demand.kind == DemandKind::Optional,
                    search.postponed.contains(&demand.requirement.name),
                )
            })
            .map(|demand| demand.requirement.name.as_str())
    }

    fn decision(&self, name: &str, all_demands: &[Demand]) -> Decision {
        let mut demands = all_demands.to_vec();
        demands.retain(|demand| demand.requirement.name == name);
        let may_omit = demands
            .iter()
            .all(|demand| demand.kind == DemandKind::Optional);
        demands.retain(|demand| may_omit || demand.kind != DemandKind::Optional);
        let candidate = |version: &String, file_name: &String, sha256: &String| Candidate {
            version: version.clone(),
            file_name: file_name.clone(),
            sha256: sha256.clone(),
            url: None,
        };
        let stored = self.stored.iter().filter(|wheel| wheel.name == name);
        let mut candidates: VecDeque<_> = stored
            .map(|wheel| candidate(&wheel.version, &wheel.file_name, &wheel.sha256))
            .collect();
        // Pyodide's own build comes first, because it may have patches for WebAssembly. A stored copy of its version
        // makes a remote source unnecessary.
        if let Some(locked) = self.lock.packages.get(name) {
            let is_stored = candidates
                .front()
                .is_some_and(|stored| stored.version == locked.version);
            if !is_stored || self.sources.config.wheels_url.is_none() {
                candidates.push_front(candidate(
                    &locked.version,
                    &locked.file_name,
                    &locked.sha256,
                ));
            }
        }
        candidates.retain(|candidate| self.accepts(name, &demands, &candidate.version));
        Decision {
            name: name.to_owned(),
            culprits: demands
                .iter()
                .filter_map(|demand| demand.dependent.clone())
                .collect(),
            demands,
            candidates,
            may_ask_index: name != NUMPY,
            may_omit,
            first_error: None,
        }
    }

    fn accepts(&self, name: &str, demands: &[Demand], version: &str) -> bool {
        demands
            .iter()
            .all(|demand| demand.requirement.accepts(version))
            && self
                .fixed_version(name)
                .is_none_or(|(fixed, _)| fixed == version)
    }

    /// Makes the next choice for the latest decision, or for an earlier one if it has none left.
    async fn advance(&self, search: &mut Search) -> Result<(), Error> {
        // The stored templates lack an optional package too, and rebuilding them must not need its source.
        let is_rebuild = self.session.is_none() && !self.stored.is_empty();
        while let Some(mut decision) = search.decisions.pop() {
            let choice = match self.next_choice(&mut decision, search).await {
                Err(Error::Download(_)) if decision.may_omit && is_rebuild => None,
                choice => choice?,
            };
            if choice.is_some() || std::mem::take(&mut decision.may_omit) {
                search.chosen.insert(decision.name.clone(), choice);
                search.decisions.push(decision);
                break;
            }
            let wanted = self.describe(&decision.demands);
            let error = match decision.first_error {
                Some(error) => error,
                None if self.sources.config.index.is_some() => Error::NoWheel { wanted },
                None => Error::NoIndex { wanted },
            };
            if error.is_absence() {
                // An incomplete mirror must not silently select old versions of the dependents.
                for earlier in &mut search.decisions {
                    if decision.culprits.contains(&earlier.name) {
                        earlier.candidates.clear();
                        earlier.may_ask_index = false;
                        earlier.first_error = None;
                    }
                }
            }
            search.backjump(decision.culprits, error)?;
        }
        Ok(())
    }

    async fn next_choice(
        &self,
        decision: &mut Decision,
        search: &mut Search,
    ) -> Result<Option<Choice>, Error> {
        loop {
            if decision.candidates.is_empty() && std::mem::take(&mut decision.may_ask_index) {
                decision.candidates = self.index_candidates(decision).await?;
            }
            let Some(candidate) = decision.candidates.pop_front() else {
                return Ok(None);
            };
            if let Some(error) = self.hash_mismatch(&decision.name, &candidate) {
                decision.first_error = Some(error);
                decision.may_omit = false;
                continue;
            }
            match self.file(&candidate, search).await {
                Err(error) if error.is_absence() => decision.first_error.get_or_insert(error),
                file => {
                    return Ok(Some(Choice::new(
                        &decision.name,
                        candidate,
                        file?,
                        self.lock,
                    )));
                }
            };
        }
    }

    /// Returns the index's wheels that meet the demands, the best first, and the URL that their addresses start from.
    async fn links(
        &self,
        name: &str,
        demands: &[Demand],
    ) -> Result<Option<(Vec<WheelLink>, Url)>, Error> {
        let Some(page) = self.sources.page(self.owner, name, &self.lock.info).await? else {
            return Ok(None);
        };
        let requirements = || demands.iter().map(|demand| &demand.requirement);
        let is_pinned = requirements().any(PythonRequirement::is_pinned);
        let mut links = page.links.clone();
        links.retain(|link| {
            (is_pinned || !link.is_yanked) && requirements().all(|it| it.accepts(&link.version))
        });
        if self
            .options()
            .is_some_and(|options| options.allows_prereleases)
        {
            links.sort_by_cached_key(|link| Reverse(link.version.parse::<Version>().ok()));
        }
        Ok(Some((links, page.url.clone())))
    }

    async fn index_candidates(
        &self,
        Decision { name, demands, .. }: &Decision,
    ) -> Result<VecDeque<Candidate>, Error> {
        let Some((mut links, url)) = self.links(name, demands).await? else {
            return Ok(VecDeque::new());
        };
        links.retain(|link| self.accepts(name, demands, &link.version));
        if let Some(locked) = self.lock.packages.get(name) {
            links.sort_by_key(|link| link.version != locked.version);
        }
        let candidates = links.into_iter().filter_map(|link| {
            Some(Candidate {
                url: Some(url.join(&link.address).ok()?),
                version: link.version,
                file_name: link.file_name,
                sha256: link.sha256,
            })
        });
        Ok(candidates.take(VERSIONS_MAX).collect())
    }

    async fn file(
        &self,
        candidate: &Candidate,
        search: &mut Search,
    ) -> Result<Arc<WheelFile>, Error> {
        // The index may have the very file that Pyodide's source lacks.
        let known = search.files.get(&candidate.sha256);
        if let Some(known) = known.filter(|known| known.is_ok() || candidate.url.is_none()) {
            return known.clone();
        }
        let file = self.sources.wheel(self.owner, candidate, self.stored).await;
        search.files.insert(candidate.sha256.clone(), file.clone());
        let bytes: u64 = search
            .files
            .values()
            .flatten()
            .map(|file| file.files.bytes)
            .sum();
        let bytes_max = self.sources.config.downloads.bytes_max;
        if bytes > bytes_max {
            return Err(Error::TooLarge {
                mb: bytes_max >> 20,
            });
        }
        file
    }

    fn describe(&self, demands: &[Demand]) -> String {
        let root = self.session.is_none().then_some("the package list");
        let describe = |demand: &Demand| match demand.dependent.as_deref().or(root) {
            Some(origin) => format!("{} (required by {origin})", demand.requirement),
            None => demand.requirement.to_string(),
        };
        let parts: Vec<_> = demands.iter().map(describe).collect();
        format!("{:.400}", parts.join(" and "))
    }

    fn finish(&self, mut search: Search, demands: &[Demand]) -> Vec<Choice> {
        for Demand {
            requirement,
            dependent,
            ..
        } in demands
        {
            let name = &requirement.name;
            if matches!(search.chosen.get(name), Some(None)) {
                tracing::warn!(
                    package = name,
                    dependent,
                    "an optional Python package is unavailable; add it to the sources if code needs it"
                );
            } else if let Some(Some(choice)) = dependent
                .as_ref()
                .and_then(|dependent| search.chosen.get_mut(dependent))
                && choice.wheel.name != *name
                && !choice.wheel.depends.contains(name)
            {
                choice.wheel.depends.push(name.clone());
            }
        }
        let choices = search.chosen.into_values().flatten();
        choices
            .filter(|choice| self.installed(&choice.wheel.name).is_none())
            .collect()
    }
}

impl Search {
    /// Handles an unmet demand. Starting again in another order keeps the newest version of the dependent.
    fn revise(&mut self, demand: &Demand, error: Error) -> Result<(), Error> {
        let name = &demand.requirement.name;
        if self.chosen.contains_key(name) && self.postponed.insert(name.clone()) {
            self.chosen.clear();
            self.decisions.clear();
            return Ok(());
        }
        self.backjump(
            demand.dependent.iter().chain([name]).cloned().collect(),
            error,
        )
    }

    /// Undoes all choices back to the latest of `culprits`. Fails with `error` if there is none.
    fn backjump(&mut self, mut culprits: BTreeSet<String>, error: Error) -> Result<(), Error> {
        while let Some(decision) = self.decisions.last_mut() {
            self.chosen.remove(&decision.name);
            if culprits.remove(&decision.name) {
                decision.culprits.extend(culprits);
                // The index has replaced a missing file, so its absence is not the cause.
                if decision.first_error.as_ref().is_none_or(Error::is_absence) {
                    decision.first_error = Some(error);
                }
                return Ok(());
            }
            self.decisions.pop();
        }
        Err(error)
    }
}
