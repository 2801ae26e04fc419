//! The leader's automatic membership changes: which learners it promotes, and which members it removes or replaces.
//!
//! These are ordinary changes without `force`, so they need a quorum and wait for blobs like an operator's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::cluster_settings::Peer;

use super::change::Members;
use super::change_error::ChangeError;
use super::copies::CopyCheck;
use super::discover::{PeerInfo, identify, identify_request};
use crate::node::Core;
use crate::proto::NodeRecord;

/// Pause between two checks for absent members.
const CHECK_PERIOD: Duration = Duration::from_secs(1);
/// Timeout for removing one member.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

impl Core {
    /// Returns whether promoting `node` stays within `target` voters.
    pub fn has_voter_vacancy(&self, node: u64, target: usize) -> bool {
        let voters: Vec<_> = self
            .voters()
            .into_iter()
            .map(|voter| self.peers.name_of(voter))
            .collect();
        has_vacancy(
            &self.peers.name_of(node),
            &voters,
            &self.options.peers,
            target,
        )
    }
}

/// Vacancies are reserved for the nodes in `--peers`. Otherwise a temporary node could take the vote of one that is
/// late or is being replaced, and scaling down would then stop a voter.
fn has_vacancy(candidate: &str, voters: &[String], listed: &[Peer], target: usize) -> bool {
    let names = listed.iter().map(|peer| peer.name.as_str());
    let waiting: Vec<_> = names
        .filter(|name| !voters.iter().any(|voter| voter == name))
        .collect();
    let reserved = if waiting.contains(&candidate) {
        0
    } else {
        waiting.len()
    };
    voters.len() + reserved < target
}

impl Members {
    /// Removes a compute node at its own request. Also succeeds if it was already removed.
    pub(super) async fn release(&self, node: u64, deadline: Instant) -> Result<(), ChangeError> {
        self.require_current_leader(deadline).await?;
        match self.0.state.known_node(node) {
            None => Ok(()),
            Some(record) if record.compute => {
                self.remove_learner(node, CopyCheck::Full, deadline).await
            }
            Some(record) => Err(ChangeError::NotCompute { name: record.name }),
        }
    }

    /// Removes a stopped member that has the joiner's name and another data directory, so that the joiner can become a
    /// new member with a new id. A voter is replaced only with `replaces_voter`.
    pub(super) async fn vacate_name(
        &self,
        joiner: &PeerInfo,
        replaces_voter: bool,
        deadline: Instant,
    ) -> Result<(), ChangeError> {
        self.require_current_leader(deadline).await?;
        let Some((node, directory_id)) = self.registration(&joiner.name) else {
            return Ok(());
        };
        if joiner
            .directory_id
            .is_some_and(|id| id.to_vec() == directory_id)
        {
            return Ok(());
        }
        let name = joiner.name.clone();
        if self.0.voters().contains(&node) && !replaces_voter {
            return Err(ChangeError::NameTaken { name, node });
        }
        let is_alive = self
            .0
            .state
            .known_node(node)
            .is_some_and(|record| record.alive);
        if is_alive || self.is_running(node).await {
            return Err(ChangeError::NameInUse { name });
        }
        if replaces_voter {
            self.remove_emptied(node, deadline).await?;
        } else {
            self.remove_learner(node, CopyCheck::DiskLost, deadline)
                .await?;
        }
        tracing::warn!("{name} returned with an empty data directory: it joins as a new member");
        Ok(())
    }

    /// Looks up the node id and directory id that are registered for `name`.
    pub(super) fn registration(&self, name: &str) -> Option<(u64, Vec<u8>)> {
        let records = self.0.state.known_nodes();
        if let Some(record) = records.into_iter().find(|record| record.name == name) {
            return Some((record.id, record.directory_id));
        }
        // Just after the cluster is formed there are no node records yet, and only the Raft membership has the names.
        let members = self.0.status().members;
        let member = members.into_iter().find(|member| member.name == name)?;
        Some((member.node, Vec::new()))
    }

    /// Checks that a majority follows this node, and waits until it has applied every committed entry.
    pub(super) async fn require_current_leader(
        &self,
        deadline: Instant,
    ) -> Result<(), ChangeError> {
        self.require_leader()?;
        self.0
            .linearizable(deadline)
            .await
            .map_err(|_| ChangeError::Unknown)
    }

    /// Whether the node answers as a member or as a joiner. It cannot report while it receives its first snapshot.
    async fn is_running(&self, node: u64) -> bool {
        let core = &self.0;
        let Some(route) = core.peers.route(node) else {
            return false;
        };
        let marker = core.home.marker();
        let Ok(peer) = identify(&core.peers, route, identify_request(&marker)).await else {
            return false;
        };
        if peer.member {
            return peer.node == node
                && peer.cluster_id == marker.cluster_id()
                && self.is_member(node);
        }
        let record = core.state.known_node(node).unwrap_or_default();
        peer.directory_id
            .is_some_and(|id| id.to_vec() == record.directory_id)
    }

    fn is_member(&self, node: u64) -> bool {
        self.0
            .state
            .membership()
            .membership()
            .get_node(&node)
            .is_some()
    }

    /// Whether a node's absence counts towards its removal. A record without a membership is left over from an
    /// interrupted join or removal.
    fn is_absent(&self, record: &NodeRecord) -> bool {
        // An operator drains a node to take it down for maintenance.
        let is_managed = record.compute || (self.0.options.voters.is_some() && !record.draining);
        is_managed
            && !(record.alive && self.is_member(record.id))
            && !self.0.voters().contains(&record.id)
    }
}

/// Measures how long nodes have been absent, on the clock of one leader in one term.
#[derive(Default)]
struct AbsenceTimer {
    term: Option<u64>,
    since: BTreeMap<u64, Instant>,
}

impl AbsenceTimer {
    /// Returns the nodes that were absent in every call for `limit`. `term` is `None` unless a majority follows this
    /// node, because nodes cannot report without a leader.
    fn overdue(
        &mut self,
        term: Option<u64>,
        mut absent: Vec<u64>,
        limit: Duration,
        now: Instant,
    ) -> Vec<u64> {
        let is_same_term = std::mem::replace(&mut self.term, term) == term;
        self.since
            .retain(|node, _| is_same_term && absent.contains(node));
        absent.retain(|node| {
            term.is_some() && now - *self.since.entry(*node).or_insert(now) >= limit
        });
        absent
    }
}

/// On the leader, removes the compute nodes, and with a voter target all learners, that have been absent for too long.
pub(crate) async fn absence_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let members = Members::new(Arc::clone(&core));
    let limit = core.options.remove_after;
    let mut timer = AbsenceTimer::default();
    loop {
        tokio::time::sleep(CHECK_PERIOD).await;
        let leads = core.leader() == Some(member.node);
        let term = member
            .leader
            .known()
            .filter(|_| leads)
            .map(|leader| leader.term);
        let absent: Vec<u64> = core
            .state
            .known_nodes()
            .iter()
            .filter(|record| leads && members.is_absent(record))
            .map(|record| record.id)
            .collect();
        for node in timer.overdue(term, absent, limit, Instant::now()) {
            // Whatever the outcome, the next attempt comes after another full wait.
            timer.since.remove(&node);
            if members.is_running(node).await {
                continue;
            }
            let name = core.peers.name_of(node);
            tracing::warn!(
                "{name} has been down for {} s: removing it",
                limit.as_secs()
            );
            let deadline = Instant::now() + REMOVAL_TIMEOUT;
            if let Err(error) = members
                .remove_learner(node, CopyCheck::Full, deadline)
                .await
            {
                tracing::warn!(%error, "cannot remove {name}; will retry");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vacancies_are_reserved_for_listed_nodes() {
        let listed = ["a", "b", "c"].map(|name| Peer {
            name: name.parse().unwrap(),
            address: String::new(),
        });
        let voters = ["a".to_owned(), "b".to_owned()];
        assert!(has_vacancy("c", &voters, &listed, 3));
        assert!(!has_vacancy("c", &voters, &listed, 2));
        assert!(!has_vacancy("d", &voters, &listed, 3));
        assert!(has_vacancy("d", &voters, &listed, 5));
        assert!(has_vacancy("d", &voters, &[], 3));
    }

    #[test]
    fn absence_must_be_continuous_under_one_leader() {
        let start = Instant::now();
        let mut timer = AbsenceTimer::default();
        let mut overdue = |term, absent: &[u64], secs| {
            let now = start + Duration::from_secs(secs);
            timer.overdue(term, absent.to_vec(), Duration::from_secs(10), now)
        };
        assert!(overdue(Some(1), &[4, 5], 0).is_empty());
        assert!(overdue(Some(1), &[4], 9).is_empty());
        assert_eq!(overdue(Some(1), &[4, 5], 10), [4]);
        assert!(overdue(None, &[5], 20).is_empty());
        assert!(overdue(None, &[5], 40).is_empty());
        assert!(overdue(Some(1), &[5], 50).is_empty());
        assert!(overdue(Some(2), &[5], 60).is_empty());
        assert_eq!(overdue(Some(2), &[5], 70), [5]);
    }
}
