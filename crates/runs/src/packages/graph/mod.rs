//! Dependency resolution: determines which versions an import needs beyond those that the session already has.

mod copies;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use common::caller::Owner;
use futures::{FutureExt as _, StreamExt as _, stream};
use nodejs_semver::Version;
use serde::Deserialize;

use super::catalog::{DependencyKind, Release};
use super::error::Error;
use super::lockfile::PinnedRequirement;
use super::overrides::Scope;
use super::project::Project;
use super::registry::{RUN_DOWNLOADS_MAX, Registry};
use super::requirement::{Id, Requirement, Versions};

/// Maximum number of packages that one run may install.
pub const PACKAGES_MAX: usize = 1000;
/// Maximum number of dependency edges examined per import, including those that add no package.
const EDGES_MAX: usize = 20 * PACKAGES_MAX;

/// The packages that a session has, as reported by its worker. A false report can only make the worker receive fewer
/// packages, never different ones.
pub struct SessionPackageSet {
    pub installed: BTreeSet<Id>,
    /// Packages that the code imported directly or that are peer dependencies. These should have only one version.
    pub shared: BTreeSet<Id>,
    /// The version ranges in the workspace's package.json.
    pub declared: BTreeMap<String, String>,
    pub project: Arc<Project>,
    /// How each installed package was resolved, by id. Without it, any copy of a version will do.
    pub resolutions: Option<BTreeMap<String, Resolution>>,
}

/// The fields of an installed package's entry that tell whether it suits a project.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Resolution {
    integrity: String,
    dependencies: BTreeMap<String, String>,
    peers: BTreeSet<String>,
    /// A package that was carried from an older engine has none.
    ranges: BTreeMap<String, String>,
}

/// What code imports.
pub struct Import<'a> {
    /// The name and range before any override.
    pub declared: (&'a str, &'a str),
    pub pinned: PinnedRequirement,
    /// The importer's scope.
    pub scope: Scope,
    /// What the same import got before the project changed.
    pub earlier: Option<Id>,
}

/// A package that is to be installed.
pub struct Member {
    pub release: Release,
    /// The resolved package and dependency kind for each imported name.
    pub dependencies: BTreeMap<String, (Id, DependencyKind)>,
    /// Optional dependencies that were skipped because they contain native code.
    pub native: Vec<String>,
    /// The first package that depended on this one.
    user: Option<Id>,
    place: Place,
}

/// Everything that decides what a package's dependencies are.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Place {
    /// The package's path in the lock file.
    lock_path: Option<String>,
    scope: Scope,
}

/// A dependency on a package that was chosen for another place.
struct Reuse {
    edge: Edge,
    to: Id,
    place: Place,
}

#[derive(Clone)]
struct Edge {
    from: Id,
    name: String,
    range: String,
    need: DependencyKind,
}

struct Graph<'a> {
    registry: &'a Registry,
    owner: &'a Owner,
    present: &'a SessionPackageSet,
    members: BTreeMap<Id, Member>,
    /// Members with an unavailable dependency. They fail the import unless they are optional.
    broken: BTreeMap<Id, Error>,
    open: Vec<Edge>,
    reuses: Vec<Reuse>,
    /// The packages that are known to suit a place.
    suitable: HashSet<(Id, Place)>,
    comparisons: usize,
}

/// Resolves an import. Returns the chosen version and all packages that have to be installed for it.
pub async fn resolve(
    registry: &Registry,
    owner: &Owner,
    import: Import<'_>,
    present: &SessionPackageSet,
) -> Result<(Id, BTreeMap<Id, Member>), Error> {
    let mut graph = Graph {
        registry,
        owner,
        present,
        members: BTreeMap::new(),
        broken: BTreeMap::new(),
        open: Vec::new(),
        reuses: Vec::new(),
        suitable: HashSet::new(),
        comparisons: 0,
    };
    let root = graph.add_root(import).await?;
    let mut edges = 0;
    loop {
        edges += graph.open.len();
        if edges > EDGES_MAX || graph.members.len() > PACKAGES_MAX {
            return Err(Error::Many { max: PACKAGES_MAX });
        }
        if !graph.open.is_empty() {
            graph.resolve_open_edges().await?;
        } else if !graph.replace_unsuitable().await? {
            break;
        }
    }
    let members = prune(&root, graph.members, graph.broken)?;
    Ok((root, members))
}

/// Asks the registry for a version, unless the project wants something that the node cannot do.
async fn choose(
    registry: &Registry,
    owner: &Owner,
    project: &Project,
    wanted: &Requirement,
) -> Result<(Id, Release), Error> {
    project.check_source(wanted, &registry.config)?;
    let (id, mut release) = match registry.choose(owner, wanted).await {
        Err(error) if wanted.is_override && error.is_absence() => {
            return Err(Error::UnmetOverride {
                source: Box::new(error),
            });
        }
        chosen => chosen?,
    };
    project.check_unpatched(&id)?;
    project.extend(&id, &mut release);
    Ok((id, release))
}

impl Graph<'_> {
    async fn add_root(&mut self, import: Import<'_>) -> Result<Id, Error> {
        let present = self.present;
        let PinnedRequirement { wanted, path } = import.pinned;
        // A bare name must not resolve to an old version that is only installed as another package's dependency.
        let has_range = !matches!(wanted.versions, Versions::Any);
        let installed = wanted.best_of(&present.installed).filter(|_| has_range);
        let earlier = import.earlier.filter(|id| wanted.admits(id));
        let existing = earlier.or_else(|| wanted.best_of(&present.shared).or(installed).cloned());
        let (id, release) = match existing {
            Some(id) => (id, None),
            None => {
                let chosen = choose(self.registry, self.owner, &present.project, &wanted);
                let (id, release) = chosen.await?;
                (id, Some(release))
            }
        };
        let place = self.place_of(&import.scope, import.declared, &id, path);
        match release.filter(|_| !self.has(&id)) {
            Some(release) => {
                self.add(&id, release, None, place);
                Ok(id)
            }
            None => self.suitable_copy(&id, None, &place).await,
        }
    }

    fn has(&self, id: &Id) -> bool {
        self.present.installed.contains(id) || self.members.contains_key(id)
    }

    /// Returns the place of `id`, as a dependency that a package in `scope` declares.
    fn place_of(
        &self,
        scope: &Scope,
        (name, range): (&str, &str),
        id: &Id,
        lock_path: Option<String>,
    ) -> Place {
        let project = &self.present.project;
        Place {
            lock_path: lock_path.or_else(|| project.lockfile.path_of(id)),
            scope: project
                .overrides
                .enter(scope, name, range, Some(&id.version)),
        }
    }

    fn add(&mut self, id: &Id, release: Release, user: Option<Id>, place: Place) {
        self.open.extend(
            release
                .needs()
                .into_iter()
                .map(|(name, (range, need))| Edge {
                    from: id.clone(),
                    name: name.to_owned(),
                    range: range.to_owned(),
                    need,
                }),
        );
        let member = Member {
            release,
            dependencies: BTreeMap::new(),
            native: Vec::new(),
            user,
            place,
        };
        self.members.insert(id.clone(), member);
    }

    /// Resolves the open edges. Lookups run concurrently but are applied in order, so that the result does not depend
    /// on which response arrives first.
    async fn resolve_open_edges(&mut self) -> Result<(), Error> {
        let mut edges = std::mem::take(&mut self.open);
        edges.sort_by_key(|edge| edge.need);
        let registry = self.registry;
        let owner = self.owner;
        let present = self.present;
        let mut requested = Vec::new();
        for edge in edges {
            match self.requirement(&edge) {
                Err(error) => self.record_unavailable(edge, error)?,
                Ok(None) => {}
                Ok(Some(pinned)) => match self.find_existing(&edge, &pinned.wanted) {
                    Some(id) => self.reuse(edge, id, pinned),
                    None => requested.push(
                        async move {
                            let chosen =
                                choose(registry, owner, &present.project, &pinned.wanted).await;
                            (edge, chosen, pinned)
                        }
                        .boxed(),
                    ),
                },
            }
            tokio::task::consume_budget().await;
        }
        let mut answers = stream::iter(requested).buffered(RUN_DOWNLOADS_MAX).boxed();
        while let Some((edge, chosen, pinned)) = answers.next().await {
            match (self.find_existing(&edge, &pinned.wanted), chosen) {
                (Some(id), _) => self.reuse(edge, id, pinned),
                (None, Err(error)) => self.record_unavailable(edge, error)?,
                (None, Ok((_, release)))
                    if edge.need == DependencyKind::Optional && release.is_native() =>
                {
                    self.members
                        .entry(edge.from)
                        .and_modify(|it| it.native.push(edge.name));
                }
                (None, Ok((id, _))) if self.has(&id) => self.reuse(edge, id, pinned),
                (None, Ok((id, release))) => {
                    let place = self.place_at(&edge, &id, pinned.path);
                    self.add(&id, release, Some(edge.from.clone()), place);
                    self.link(edge, id);
                }
            }
            if self.members.len() > PACKAGES_MAX {
                return Err(Error::Many { max: PACKAGES_MAX });
            }
        }
        Ok(())
    }

    fn place_at(&self, edge: &Edge, id: &Id, lock_path: Option<String>) -> Place {
        let scope = &self.members[&edge.from].place.scope;
        self.place_of(scope, (&edge.name, &edge.range), id, lock_path)
    }

    fn reuse(&mut self, edge: Edge, to: Id, pinned: PinnedRequirement) {
        let is_single_copy =
            edge.need == DependencyKind::Peer && self.in_use(&edge, &pinned.wanted).is_some();
        if self.present.resolutions.is_some() && !is_single_copy {
            let place = self.place_at(&edge, &to, pinned.path);
            self.reuses.push(Reuse {
                edge: edge.clone(),
                to: to.clone(),
                place,
            });
        }
        self.link(edge, to);
    }

    /// Returns an edge's requirement, or `None` if an override removes it. A peer's range is narrowed to the one in
    /// package.json if the two overlap.
    fn requirement(&self, edge: &Edge) -> Result<Option<PinnedRequirement>, Error> {
        let project = &self.present.project;
        let place = &self.members[&edge.from].place;
        let is_peer = edge.need == DependencyKind::Peer;
        let own = (edge.name.as_str(), edge.range.as_str());
        let Some(mut wanted) = project.requirement(&place.scope, own, is_peer)? else {
            return Ok(None);
        };
        // Code writes the overrides, so an alias there must not get around the operator's list.
        let unchanged = Requirement::parse(&edge.name, &edge.range);
        if wanted.name != unchanged.map_or_else(|_| edge.name.clone(), |own| own.name) {
            self.registry.check_allowed(&wanted.name)?;
        }
        let declared = self.present.declared.get(&edge.name).filter(|_| is_peer);
        let declared = declared
            .and_then(|range| {
                let own = (edge.name.as_str(), range.as_str());
                project.requirement(&Scope::default(), own, false).ok()?
            })
            .filter(|declared| declared.name == wanted.name);
        if let Some(Versions::Range(declared)) = declared.as_ref().map(|it| &it.versions) {
            let both = match &wanted.versions {
                Versions::Any => Some(declared.clone()),
                Versions::Range(own) => own.intersect(declared).map(Box::new),
                Versions::Tag => None,
            };
            if let Some(both) = both {
                wanted.text = both.to_string();
                wanted.versions = Versions::Range(both);
            }
        }
        // A peer dependency must have a single copy, whatever the lock file says.
        if is_peer && self.in_use(edge, &wanted).is_some() {
            return Ok(Some(PinnedRequirement { wanted, path: None }));
        }
        let lockfile = &project.lockfile;
        // Yarn locks no peers, because they are the packages that the project itself declares.
        let of_project = declared
            .and_then(|declared| lockfile.nearest(None, &edge.name, &declared))
            .filter(|pinned| {
                Version::parse(&pinned.wanted.text).is_ok_and(|version| wanted.accepts(&version))
            });
        let nearest = of_project
            .or_else(|| lockfile.nearest(place.lock_path.as_deref(), &edge.name, &wanted));
        Ok(Some(match nearest {
            Some(pinned) => pinned,
            None if is_peer && self.find_existing(edge, &wanted).is_some() => {
                PinnedRequirement { wanted, path: None }
            }
            None => lockfile.highest(wanted),
        }))
    }

    /// Returns a matching version that is already installed or selected.
    fn find_existing(&self, edge: &Edge, wanted: &Requirement) -> Option<Id> {
        self.in_use(edge, wanted).or_else(|| {
            let all = self.present.installed.iter().chain(self.members.keys());
            wanted.best_of(all).cloned()
        })
    }

    /// Returns a matching version that the session's code uses. A peer prefers the version of its nearest dependent.
    fn in_use(&self, edge: &Edge, wanted: &Requirement) -> Option<Id> {
        let user_of = |id: &Id| {
            self.members
                .get_key_value(self.members.get(id)?.user.as_ref()?)
        };
        let first = user_of(&edge.from).filter(|_| edge.need == DependencyKind::Peer);
        let of_user = std::iter::successors(first, |(id, _)| user_of(id)).find_map(|(id, user)| {
            let its = user.dependencies.get(&edge.name).map(|(id, _)| id);
            wanted.best_of(its.into_iter().chain([id]))
        });
        of_user
            .or_else(|| wanted.best_of(&self.present.shared))
            .cloned()
    }

    fn link(&mut self, edge: Edge, to: Id) {
        if let Some(member) = self.members.get_mut(&edge.from) {
            member.dependencies.insert(edge.name, (to, edge.need));
        }
    }

    /// Records an unavailable dependency. A temporary registry failure fails the import even for an optional package,
    /// because the session's package lock would make the omission permanent.
    fn record_unavailable(&mut self, edge: Edge, error: Error) -> Result<(), Error> {
        let error = Error::Dependency {
            by: edge.from.to_string(),
            name: edge.name,
            source: Box::new(error),
        };
        if !error.is_absence() {
            return Err(error);
        }
        if edge.need != DependencyKind::Optional {
            self.broken.entry(edge.from).or_insert(error);
        }
        Ok(())
    }
}

/// Removes broken optional members and the packages that only they need. Fails if the root itself is broken.
pub fn prune(
    root: &Id,
    mut members: BTreeMap<Id, Member>,
    mut failures: BTreeMap<Id, Error>,
) -> Result<BTreeMap<Id, Member>, Error> {
    let mut spreading: Vec<_> = failures.clone().into_iter().collect();
    while let Some((broken, error)) = spreading.pop() {
        for (id, member) in &members {
            let mut needs = member.dependencies.values();
            if needs.any(|(it, need)| *it == broken && *need != DependencyKind::Optional)
                && !failures.contains_key(id)
            {
                failures.insert(id.clone(), error.clone());
                spreading.push((id.clone(), error.clone()));
            }
        }
    }
    if let Some(error) = failures.remove(root) {
        return Err(error);
    }
    let mut needed = BTreeMap::new();
    let mut next = vec![root.clone()];
    while let Some(id) = next.pop() {
        if let Some(mut member) = members.remove(&id) {
            member
                .dependencies
                .retain(|_, (id, _)| !failures.contains_key(id));
            next.extend(member.dependencies.values().map(|(id, _)| id.clone()));
            needed.insert(id, member);
        }
    }
    Ok(needed)
}
