//! Handles `Adopt` requests, which assign an empty node its cluster and node id.

use base::ids::{ClusterId, MalformedId, NodeName};

use super::marker::{Marker, MembershipState};
use crate::proto::AdoptRequest;

/// A parsed `Adopt` request.
#[derive(Clone, Debug)]
pub(crate) struct Adoption {
    name: String,
    cluster_id: ClusterId,
    supersedes: Vec<ClusterId>,
    node: u64,
    from: NodeName,
    start: bool,
    founding_level: Option<u32>,
    /// Whether the node must not request promotion to voter.
    pub stay_learner: bool,
}

/// Why an `Adopt` request was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AdoptionError {
    /// The request is addressed to another node.
    #[error("this is node {own}, not {meant}: check the address configured for that node")]
    Misdirected { own: NodeName, meant: String },
    /// The node is about to become the first member of a restored cluster.
    #[error("a cluster is being restored into the directory of node {own}")]
    Restoring { own: NodeName },
    /// The node already belongs to a cluster.
    #[error("node {own} already belongs to cluster {cluster_id}")]
    Taken {
        own: NodeName,
        cluster_id: ClusterId,
    },
}

impl TryFrom<AdoptRequest> for Adoption {
    type Error = MalformedId;

    fn try_from(request: AdoptRequest) -> Result<Self, MalformedId> {
        let supersedes = request
            .supersedes
            .iter()
            .map(|id| ClusterId::try_from(&id[..]));
        Ok(Self {
            founding_level: request.founding_level,
            name: request.name,
            cluster_id: ClusterId::try_from(&request.cluster_id[..])?,
            supersedes: supersedes.collect::<Result<_, _>>()?,
            node: request.node,
            from: request.from.parse().map_err(|_| MalformedId)?,
            start: request.start,
            stay_learner: request.stay_learner,
        })
    }
}

impl Adoption {
    /// Returns the node's new membership state, or `None` if the request was already applied.
    pub fn step(&self, marker: &Marker) -> Result<Option<MembershipState>, AdoptionError> {
        let own = marker.name.clone();
        if own.as_str() != self.name {
            return Err(AdoptionError::Misdirected {
                own,
                meant: self.name.clone(),
            });
        }
        match &marker.standing {
            MembershipState::Empty => Ok(Some(self.standing())),
            MembershipState::Restoring => Err(AdoptionError::Restoring { own }),
            MembershipState::Adopted {
                cluster_id,
                node,
                from,
                ..
            } => {
                let same = *cluster_id == self.cluster_id && *node == self.node;
                let revised = *from == self.from && self.supersedes.contains(cluster_id);
                if same && !self.start {
                    Ok(None)
                } else if same || revised {
                    Ok(Some(self.standing()))
                } else {
                    Err(AdoptionError::Taken {
                        own,
                        cluster_id: *cluster_id,
                    })
                }
            }
            MembershipState::Member {
                cluster_id, node, ..
            } if *cluster_id == self.cluster_id && *node == self.node => Ok(None),
            MembershipState::Member { cluster_id, .. } => Err(AdoptionError::Taken {
                own,
                cluster_id: *cluster_id,
            }),
            MembershipState::Forming(plan) => Err(AdoptionError::Taken {
                own,
                cluster_id: plan.cluster_id,
            }),
        }
    }

    fn standing(&self) -> MembershipState {
        let (cluster_id, node) = (self.cluster_id, self.node);
        if self.start {
            MembershipState::member(cluster_id, node, self.founding_level)
        } else {
            MembershipState::Adopted {
                cluster_id,
                node,
                from: self.from.clone(),
                founding_level: self.founding_level,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn adoption(cluster_id: ClusterId, supersedes: &[ClusterId], from: &str) -> Adoption {
        Adoption {
            name: "n2".into(),
            cluster_id,
            supersedes: supersedes.to_vec(),
            node: 2,
            from: from.parse().unwrap(),
            start: false,
            founding_level: None,
            stay_learner: false,
        }
    }

    fn take(marker: &mut Marker, adoption: &Adoption) -> Result<(), AdoptionError> {
        if let Some(standing) = adoption.step(marker)? {
            marker.standing = standing;
        }
        Ok(())
    }

    #[test]
    fn only_founder_revises_plan_before_start() {
        let mut marker = Marker::new("n2".parse().unwrap());
        let [first, second, third] = [(); 3].map(|()| ClusterId::random());
        take(&mut marker, &adoption(first, &[], "n1")).unwrap();
        take(&mut marker, &adoption(first, &[], "n1")).expect("a repeated request is accepted");
        take(&mut marker, &adoption(second, &[first], "n1"))
            .expect("the founder may revise its plan");
        assert_eq!(marker.cluster_id(), Some(second));
        for other in [
            adoption(third, &[], "n1"),
            adoption(third, &[first], "n1"),
            adoption(third, &[second], "n3"),
        ] {
            assert!(matches!(
                take(&mut marker, &other),
                Err(AdoptionError::Taken { .. })
            ));
        }
        marker.standing = MembershipState::member(second, 2, None);
        take(&mut marker, &adoption(second, &[first], "n1")).expect("a late duplicate is accepted");
        let late = adoption(third, &[second], "n1");
        assert!(
            take(&mut marker, &late).is_err(),
            "a member may already have voted"
        );
    }

    #[test]
    fn the_founding_level_is_stored() {
        for start in [false, true] {
            let request = AdoptRequest {
                cluster_id: ClusterId::random().to_vec(),
                name: "n2".to_owned(),
                from: "n1".to_owned(),
                founding_level: Some(13),
                start,
                ..AdoptRequest::default()
            };
            let mut marker = Marker::new("n2".parse().unwrap());
            take(&mut marker, &request.try_into().unwrap()).unwrap();
            assert_eq!(marker.founding_level(), Some(13));
        }
    }

    #[test]
    fn rejects_request_for_another_node() {
        let mut marker = Marker::new("n3".parse().unwrap());
        let order = adoption(ClusterId::random(), &[], "n1");
        assert!(matches!(
            take(&mut marker, &order),
            Err(AdoptionError::Misdirected { .. })
        ));
    }
}
