//! Checks that a reused package has the dependencies that the project prescribes, and adds another copy if it does not.

use std::collections::HashSet;

use super::{EDGES_MAX, Edge, Graph, PACKAGES_MAX, Place, Reuse, choose};
use crate::packages::catalog::DependencyKind;
use crate::packages::error::Error;
use crate::packages::integrity::Integrity;
use crate::packages::registry::second_hash;
use crate::packages::requirement::{Id, Requirement};

/// Maximum number of steps per import in which reused packages are compared with the project.
const COMPARISONS_MAX: usize = 20 * EDGES_MAX;

impl Graph<'_> {
    /// Gives each dependent another copy of a reused package if the project prescribes other dependencies for it there.
    /// Returns whether anything changed, which may make further packages unsuitable.
    pub(super) async fn replace_unsuitable(&mut self) -> Result<bool, Error> {
        self.suitable.clear();
        let mut reuses = std::mem::take(&mut self.reuses);
        let mut has_changed = false;
        for Reuse { edge, to, place } in &mut reuses {
            let user = Some(edge.from.clone());
            let copy = self.suitable_copy(to, user, place).await?;
            if copy != *to {
                self.link(edge.clone(), copy.clone());
                *to = copy;
                has_changed = true;
            }
        }
        self.reuses = reuses;
        Ok(has_changed)
    }

    /// Returns `id` or another copy of its version that suits `place`, and adds one if there is none.
    pub(super) async fn suitable_copy(
        &mut self,
        id: &Id,
        user: Option<Id>,
        place: &Place,
    ) -> Result<Id, Error> {
        let present = self.present;
        if present.resolutions.is_none() || self.suits(id, place).await? {
            return Ok(id.clone());
        }
        for number in 0..u16::MAX {
            let copy = id.with_copy(number);
            if !self.has(&copy) {
                let wanted = Requirement::exactly(id)?;
                let chosen = choose(self.registry, self.owner, &present.project, &wanted);
                let (_, release) = chosen.await?;
                self.add(&copy, release, user, place.clone());
                return Ok(copy);
            }
            if copy != *id && self.suits(&copy, place).await? {
                return Ok(copy);
            }
        }
        Err(Error::Many { max: PACKAGES_MAX })
    }

    /// Whether a package and all below it have the dependencies that the project prescribes for `place`.
    async fn suits(&mut self, id: &Id, place: &Place) -> Result<bool, Error> {
        let present = self.present;
        let lockfile = &present.project.lockfile;
        let mut open = vec![(id.clone(), place.clone())];
        let mut seen = HashSet::new();
        while let Some(next) = open.pop() {
            self.comparisons += 1;
            if self.comparisons > COMPARISONS_MAX {
                return Err(Error::Many { max: PACKAGES_MAX });
            }
            let (id, place) = &next;
            let is_own_place = self.members.get(id).map(|member| &member.place) == Some(place);
            if is_own_place || self.suitable.contains(&next) || !seen.insert(next.clone()) {
                continue;
            }
            for (edge, to) in self.resolved_edges(id)? {
                tokio::task::consume_budget().await;
                let is_peer = edge.need == DependencyKind::Peer;
                let declared = (edge.name.as_str(), edge.range.as_str());
                let wanted = present.project.requirement(&place.scope, declared, is_peer);
                // Without its override, a dependency may have a form that only a new resolution can report.
                let Ok(Some(wanted)) = wanted else {
                    return Ok(false);
                };
                if is_peer {
                    let is_newer = |other: &Id| other.is_same_version(&to) && other.copy > to.copy;
                    if !wanted.admits(&to) || present.shared.iter().any(is_newer) {
                        return Ok(false);
                    }
                    continue;
                }
                let nearest = lockfile.nearest(place.lock_path.as_deref(), &edge.name, &wanted);
                let pinned = nearest.unwrap_or_else(|| lockfile.highest(wanted));
                if !pinned.wanted.admits(&to) {
                    return Ok(false);
                }
                let below = self.place_of(&place.scope, declared, &to, pinned.path);
                open.push((to, below));
            }
        }
        self.suitable.extend(seen);
        Ok(true)
    }

    /// Returns the dependencies that a package has. Fails if it is installed, but the project refuses its files.
    fn resolved_edges(&self, id: &Id) -> Result<Vec<(Edge, Id)>, Error> {
        let edge = |name: &str, range: &str, need| Edge {
            from: id.clone(),
            name: name.to_owned(),
            range: range.to_owned(),
            need,
        };
        if let Some(member) = self.members.get(id) {
            let needs = member.release.needs().into_iter();
            let resolved = needs.filter_map(|(name, (range, need))| {
                let (to, _) = member.dependencies.get(name)?;
                Some((edge(name, range, need), to.clone()))
            });
            return Ok(resolved.collect());
        }
        let project = &self.present.project;
        project.check_unpatched(id)?;
        let resolutions = self.present.resolutions.as_ref();
        let Some(installed) = resolutions.and_then(|all| all.get(&id.to_string())) else {
            return Ok(Vec::new());
        };
        if let Some(locked) = project.lockfile.integrity(id)
            && let Some(reported) = Integrity::parse(&installed.integrity)
        {
            second_hash(id, locked, &reported)?;
        }
        let resolved = installed.ranges.iter().filter_map(|(name, range)| {
            let need = match installed.peers.contains(name) {
                true => DependencyKind::Peer,
                false => DependencyKind::Plain,
            };
            let to = Id::parse(installed.dependencies.get(name)?)?;
            Some((edge(name, range, need), to))
        });
        Ok(resolved.collect())
    }
}
