//! Dependency resolution: determines which versions an import needs beyond those that the session already has.

use std::collections::{BTreeMap, BTreeSet};

use common::caller::Owner;
use futures::{FutureExt as _, StreamExt as _, stream};

use super::catalog::{DependencyKind, Release};
use super::error::Error;
use super::lockfile::{Lockfile, PinnedRequirement};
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
    /// The workspace's package-lock.json.
    pub lockfile: Lockfile,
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
    /// The package's path in the lock file.
    lock_path: Option<String>,
}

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
}

/// Resolves an import. Returns the chosen version and all packages that have to be installed for it.
pub async fn resolve(
    registry: &Registry,
    owner: &Owner,
    PinnedRequirement { wanted, path }: PinnedRequirement,
    present: &SessionPackageSet,
) -> Result<(Id, BTreeMap<Id, Member>), Error> {
    // A bare name must not resolve to an old version that is only installed as another package's dependency.
    let has_range = !matches!(wanted.versions, Versions::Any);
    let installed = wanted.best_of(&present.installed).filter(|_| has_range);
    if let Some(id) = wanted.best_of(&present.shared).or(installed) {
        return Ok((id.clone(), BTreeMap::new()));
    }
    let mut graph = Graph {
        registry,
        owner,
        present,
        members: BTreeMap::new(),
        broken: BTreeMap::new(),
        open: Vec::new(),
    };
    let (root, release) = registry.choose(owner, &wanted).await?;
    graph.add(&root, release, None, path);
    let mut edges = 0;
    while !graph.open.is_empty() {
        edges += graph.open.len();
        if edges > EDGES_MAX {
            return Err(Error::Many { max: PACKAGES_MAX });
        }
        graph.resolve_open_edges().await?;
    }
    let members = prune(&root, graph.members, graph.broken)?;
    Ok((root, members))
}

impl Graph<'_> {
    fn add(&mut self, id: &Id, release: Release, user: Option<Id>, lock_path: Option<String>) {
        if self.present.installed.contains(id) || self.members.contains_key(id) {
            return;
        }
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
            lock_path: lock_path.or_else(|| self.present.lockfile.path_of(id)),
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
        let mut requested = Vec::new();
        for edge in edges {
            match self.requirement(&edge) {
                Err(error) => self.record_unavailable(edge, error)?,
                Ok(pinned) => match self.find_existing(&edge, &pinned.wanted) {
                    Some(id) => self.link(edge, id),
                    None => requested.push(
                        async move { (edge, registry.choose(owner, &pinned.wanted).await, pinned) }
                            .boxed(),
                    ),
                },
            }
            tokio::task::consume_budget().await;
        }
        let mut answers = stream::iter(requested).buffered(RUN_DOWNLOADS_MAX).boxed();
        while let Some((edge, chosen, PinnedRequirement { wanted, path })) = answers.next().await {
            match (self.find_existing(&edge, &wanted), chosen) {
                (Some(id), _) => self.link(edge, id),
                (None, Err(error)) => self.record_unavailable(edge, error)?,
                (None, Ok((_, release)))
                    if edge.need == DependencyKind::Optional && release.is_native() =>
                {
                    self.members
                        .entry(edge.from)
                        .and_modify(|it| it.native.push(edge.name));
                }
                (None, Ok((id, release))) => {
                    self.add(&id, release, Some(edge.from.clone()), path);
                    self.link(edge, id);
                }
            }
            if self.members.len() > PACKAGES_MAX {
                return Err(Error::Many { max: PACKAGES_MAX });
            }
        }
        Ok(())
    }

    /// Returns an edge's requirement. A peer's range is narrowed to the one in package.json if the two overlap.
    fn requirement(&self, edge: &Edge) -> Result<PinnedRequirement, Error> {
        let mut wanted = Requirement::parse(&edge.name, &edge.range)?;
        if edge.need == DependencyKind::Peer
            && let Some(declared) = self.present.declared.get(&edge.name)
            && let Ok(Requirement {
                name,
                versions: Versions::Range(declared),
                ..
            }) = Requirement::parse(&edge.name, declared)
            && name == wanted.name
        {
            let both = match &wanted.versions {
                Versions::Any => Some(declared),
                Versions::Range(own) => own.intersect(&declared).map(Box::new),
                Versions::Tag => None,
            };
            if let Some(both) = both {
                wanted.text = both.to_string();
                wanted.versions = Versions::Range(both);
            }
        }
        // A peer dependency must have a single copy, whatever the lock file says.
        let is_peer = edge.need == DependencyKind::Peer;
        if is_peer && self.in_use(edge, &wanted).is_some() {
            return Ok(PinnedRequirement { wanted, path: None });
        }
        let lockfile = &self.present.lockfile;
        let directory = self
            .members
            .get(&edge.from)
            .and_then(|it| it.lock_path.as_deref());
        let nearest = directory.and_then(|it| lockfile.nearest(it, &edge.name, &wanted));
        Ok(match nearest {
            Some(pinned) => pinned,
            None if is_peer && self.find_existing(edge, &wanted).is_some() => {
                PinnedRequirement { wanted, path: None }
            }
            None => lockfile.highest(wanted),
        })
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
