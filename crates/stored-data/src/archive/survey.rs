//! The archives of all clusters under a prefix, and what they show about which cluster succeeded which.
//!
//! The claim, a cluster's origin and its predecessor's marker each record a succession, so that the loss of one object
//! never makes an old archive look current.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use storage::{Bucket, BucketError, ClaimRecord, Object};

use super::Error;
use super::keys::{self, ArchiveListing, Origin};

/// One cluster's folder.
#[derive(Debug)]
pub(super) struct ClusterArchive {
    pub objects: Vec<Object>,
    pub listing: ArchiveListing,
    pub origin: Option<Origin>,
    /// The time since a successor marked the archive as superseded.
    pub superseded_age: Option<Duration>,
}

impl ClusterArchive {
    /// Whether the folder has a snapshot or a log object.
    pub fn has_data(&self) -> bool {
        self.listing.last_index.is_some()
    }
}

/// The archives by cluster id.
#[derive(Debug)]
pub(super) struct Survey(pub BTreeMap<String, ClusterArchive>);

impl Survey {
    pub async fn read(bucket: &Bucket) -> Result<Self, BucketError> {
        Ok(Self::of(bucket.list("archive/").await?))
    }

    fn of(objects: Vec<Object>) -> Self {
        let mut folders = BTreeMap::<String, Vec<Object>>::new();
        for object in objects {
            if let Some((cluster_id, _)) = keys::split(&object.key)
                && keys::is_archive_object(&object.key)
            {
                let folder = folders.entry(cluster_id.to_owned()).or_default();
                folder.push(object);
            }
        }
        let archives = folders.into_iter().map(|(cluster_id, objects)| {
            let marker_key = keys::superseded_marker(&cluster_id);
            let marker = objects.iter().find(|object| object.key == marker_key);
            let archive = ClusterArchive {
                listing: ArchiveListing::of(objects.clone()),
                origin: objects.iter().find_map(|object| Origin::parse(&object.key)),
                superseded_age: marker.map(|marker| marker.age),
                objects,
            };
            (cluster_id, archive)
        });
        Self(archives.collect())
    }

    /// The clusters that have a snapshot or a log object.
    pub(crate) fn with_data(&self) -> impl Iterator<Item = &str> {
        let archives = self.0.iter().filter(|(_, archive)| archive.has_data());
        archives.map(|(cluster_id, _)| cluster_id.as_str())
    }

    /// The clusters with data that nothing shows to be superseded.
    pub fn current(&self) -> impl Iterator<Item = &str> {
        self.with_data().filter(|cluster_id| {
            !self.is_marked(cluster_id) && self.successor(cluster_id).is_none()
        })
    }

    pub fn has_data(&self, cluster_id: &str) -> bool {
        self.0.get(cluster_id).is_some_and(ClusterArchive::has_data)
    }

    pub fn origin(&self, cluster_id: &str) -> Option<&Origin> {
        self.0.get(cluster_id)?.origin.as_ref()
    }

    fn is_marked(&self, cluster_id: &str) -> bool {
        let archive = self.0.get(cluster_id);
        archive.is_some_and(|archive| archive.superseded_age.is_some())
    }

    fn end(&self, cluster_id: &str) -> Option<u64> {
        self.0.get(cluster_id)?.listing.end()
    }

    /// The origins of a cluster, starting with its own.
    fn lineage(&self, cluster_id: &str) -> impl Iterator<Item = &Origin> {
        let origins = std::iter::successors(self.origin(cluster_id), |origin| {
            self.origin(&origin.cluster_id)
        });
        // Copied objects could form a cycle.
        origins.take(self.0.len())
    }

    /// Whether `cluster_id` was restored from `ancestor`, directly or not.
    pub(crate) fn descends_from(&self, cluster_id: &str, ancestor: &str) -> bool {
        self.lineage(cluster_id)
            .any(|origin| origin.cluster_id == ancestor)
    }

    /// A cluster with data that descends from this one.
    fn successor(&self, cluster_id: &str) -> Option<&str> {
        self.with_data()
            .find(|other| self.descends_from(other, cluster_id))
    }

    /// The cluster that has replaced this one, even if the claim still names this one.
    pub fn replacement(&self, cluster_id: &str) -> Option<&str> {
        // Clusters that record no origin only mark their predecessors.
        let unrelated = || self.current().find(|_| self.is_marked(cluster_id));
        self.successor(cluster_id).or_else(unrelated)
    }

    /// Another cluster whose data keeps this one from claiming the prefix.
    pub fn rival(&self, cluster_id: &str) -> Option<&str> {
        let is_stranger =
            |other: &&str| *other != cluster_id && !self.descends_from(cluster_id, other);
        let stranger = if self.has_data(cluster_id) || self.origin(cluster_id).is_some() {
            self.current().find(is_stranger)
        } else {
            self.with_data().find(is_stranger)
        };
        self.replacement(cluster_id).or(stranger)
    }

    /// The clusters with objects that the claim's owner can show to have superseded.
    pub(crate) fn predecessors(&self, claimant: &ClaimRecord) -> BTreeSet<&str> {
        let own = claimant.cluster_id.as_str();
        // A cluster that was restored without recording its origin has superseded every other.
        let is_unrecorded = claimant.restored_from.is_some() && self.origin(own).is_none();
        let clusters = self.0.keys().map(String::as_str);
        clusters
            .filter(|other| *other != own && (is_unrecorded || self.descends_from(own, other)))
            .collect()
    }

    /// Chooses the archive to restore, and checks that it is complete.
    pub fn source(&self, claimant: Option<&ClaimRecord>) -> Result<&str, Error> {
        let cluster_id = match claimant {
            Some(claimant) if self.replacement(&claimant.cluster_id).is_none() => {
                self.claimed_source(claimant)?
            }
            // The claim is missing, or an old copy of it was put back.
            _ => match self.current().collect::<Vec<_>>()[..] {
                [] => return Err(Error::NoCurrentArchive),
                [cluster_id] => cluster_id,
                ref several => {
                    let cluster_ids = several.iter().map(|id| (*id).to_owned()).collect();
                    return Err(Error::Ambiguous { cluster_ids });
                }
            },
        };
        let listing = &self.0[cluster_id].listing;
        let Some(end) = listing.end() else {
            let cluster_id = cluster_id.to_owned();
            return Err(Error::NoState { cluster_id });
        };
        if let Some((first, last)) = listing.hole {
            return Err(Error::Hole { first, last });
        }
        // A restored cluster continues its predecessor's indexes, so any of their claims is a lower bound.
        let last = claimant.map_or(0, |claimant| claimant.archived_index);
        if end < last {
            let first = end + 1;
            return Err(Error::Truncated { first, last });
        }
        for origin in self.lineage(cluster_id) {
            if self.end(&origin.cluster_id) > Some(origin.index) {
                return Err(Error::Diverged {
                    earlier: origin.cluster_id.clone(),
                    later: cluster_id.to_owned(),
                    index: origin.index,
                });
            }
        }
        Ok(cluster_id)
    }

    fn claimed_source(&self, claimant: &ClaimRecord) -> Result<&str, Error> {
        // A cluster that ended before its first snapshot has neither marked its predecessor nor stopped cleanly.
        let predecessor = claimant
            .restored_from
            .as_deref()
            .filter(|predecessor| !claimant.stopped && !self.is_marked(predecessor));
        let find = |wanted: &str| self.with_data().find(|other| *other == wanted);
        find(&claimant.cluster_id)
            .or_else(|| find(predecessor?))
            .ok_or_else(|| Error::NoState {
                cluster_id: claimant.cluster_id.clone(),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &str = "11111111111111111111111111111111";
    const SECOND: &str = "22222222222222222222222222222222";
    const STRANGER: &str = "33333333333333333333333333333333";

    fn survey(keys: &[String]) -> Survey {
        let objects = keys.iter().map(|key| Object {
            key: key.clone(),
            bytes: 1,
            age: Duration::ZERO,
            sha256: None,
            is_cold: false,
        });
        Survey::of(objects.collect())
    }

    fn claim(cluster_id: &str, restored_from: Option<&str>, archived_index: u64) -> ClaimRecord {
        let restored_from = restored_from.map(str::to_owned);
        let mut claim = ClaimRecord::new(cluster_id.to_owned(), restored_from, Duration::ZERO);
        claim.archived_index = archived_index;
        claim
    }

    /// The second cluster was restored from the first at index 9.
    fn two_generations() -> Vec<String> {
        let origin = Origin {
            cluster_id: FIRST.to_owned(),
            index: 9,
        };
        vec![
            keys::state(FIRST, 3),
            keys::log(FIRST, 4, 9),
            keys::superseded_marker(FIRST),
            origin.key(SECOND),
            keys::state(SECOND, 12),
            keys::log(SECOND, 13, 15),
            keys::log(SECOND, 16, 20),
        ]
    }

    #[test]
    fn no_missing_object_leads_to_an_older_state() {
        let claim = claim(SECOND, Some(FIRST), 20);
        for missing in 0..two_generations().len() {
            let mut keys = two_generations();
            let key = keys.remove(missing);
            let survey = survey(&keys);
            let source = survey.source(Some(&claim)).ok();
            assert_eq!(source, (missing < 4).then_some(SECOND), "{key}");
            assert_ne!(survey.source(None).ok(), Some(FIRST), "{key}");
            assert_eq!(survey.rival(SECOND), None, "{key}");
            assert_eq!(survey.rival(FIRST), Some(SECOND), "{key}");
            assert!(survey.rival(STRANGER).is_some(), "{key}");
        }
    }

    #[test]
    fn falls_back_to_the_predecessor_only_before_the_first_snapshot() {
        let keys = two_generations();
        let unknown_end = claim(SECOND, Some(FIRST), 0);
        assert_eq!(
            survey(&keys[..2]).source(Some(&unknown_end)).unwrap(),
            FIRST
        );
        survey(&keys[..4]).source(Some(&unknown_end)).unwrap_err();
        survey(&keys[..4]).source(None).unwrap_err();
        let archived = claim(SECOND, Some(FIRST), 12);
        survey(&keys[..2]).source(Some(&archived)).unwrap_err();
    }

    #[test]
    fn an_old_claim_or_a_late_log_object_is_noticed() {
        let mut keys = two_generations();
        let old = claim(FIRST, None, 9);
        assert_eq!(survey(&keys).source(Some(&old)).unwrap(), SECOND);
        keys.push(keys::log(FIRST, 10, 11));
        let error = survey(&keys).source(None).unwrap_err();
        assert!(matches!(error, Error::Diverged { index: 9, .. }), "{error}");
    }

    #[test]
    fn an_unrelated_archive_is_neither_chosen_nor_superseded() {
        let mut keys = two_generations();
        keys.push(keys::state(STRANGER, 1));
        let claim = claim(SECOND, Some(FIRST), 20);
        let error = survey(&keys).source(None).unwrap_err();
        assert!(matches!(error, Error::Ambiguous { .. }), "{error}");
        assert_eq!(survey(&keys).predecessors(&claim), BTreeSet::from([FIRST]));
        keys.remove(3);
        assert_eq!(survey(&keys).predecessors(&claim).len(), 2);
    }
}
