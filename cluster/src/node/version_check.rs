//! Keeps this node from harming members whose release is too old to work with it.
//!
//! Commands have the level [`LEVEL_MIN`], and an older member stops when it applies one. Until the cluster has applied
//! that level, a node therefore asks the others for theirs before it campaigns or proposes, and exits if one is too old.
//! The node records cannot decide this, because they also show old levels after all nodes were stopped and upgraded.
//!
//! A silent member may be down, or old and merely unreachable. The node waits until the silent ones are a minority of the
//! voters, which the cluster can lose. If they return with the old release, they stop at the first new command.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;

use super::core::{Core, MemberParts};
use super::error::ProposeError;
use super::health::membership_check::configured_peers;
use super::health::probe::voter_sets;
use super::phase::Failure;
use crate::majority::is_majority;
use crate::membership::{discover, identify, identify_request, refuse_old_peers};
use crate::state::LEVEL_MIN;

/// Pause between two rounds of questions.
const PERIOD: Duration = Duration::from_millis(100);

/// How much this node knows about the releases of the other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VersionCheck {
    /// The node neither campaigns nor proposes.
    Pending,
    /// A majority of the voters is new enough, but the node's list of members may be outdated. It may campaign.
    MajoritySupported,
    /// The node may also propose.
    Passed,
}

impl VersionCheck {
    /// The starting point for a state that has applied `level`.
    pub fn at(level: u32) -> Self {
        match level >= LEVEL_MIN {
            true => Self::Passed,
            false => Self::Pending,
        }
    }
}

impl Core {
    /// Whether the members' releases allow this node to stand in elections.
    pub fn may_campaign(&self) -> bool {
        *self.version_check.borrow() != VersionCheck::Pending
    }

    /// Waits until the members' releases allow this node to propose.
    pub async fn version_check_passed(&self) {
        let mut check = self.version_check.subscribe();
        let passed = check.wait_for(|check| *check == VersionCheck::Passed).await;
        drop(passed.expect("the sender lives as long as the node"));
    }

    /// Like [`Self::version_check_passed`], for a write with a deadline.
    pub(super) async fn wait_to_propose(&self, deadline: Instant) -> Result<(), ProposeError> {
        self.member.get().ok_or(ProposeError::NotMember)?;
        let passed = tokio::time::timeout_at(deadline.into(), self.version_check_passed()).await;
        passed.map_err(|_| ProposeError::NoLeader)
    }
}

/// Asks the recorded members once, before Raft starts, so that a node beside old members never takes part.
///
/// # Errors
/// A running member is too old.
pub(super) async fn check_before_start(core: &Core) -> Result<(), Failure> {
    if !core.may_campaign() && !core.state.known_nodes().is_empty() {
        supported_members(core).await?;
    }
    Ok(())
}

/// Asks the members until this node may propose. Fails the node if a running member is too old.
pub(super) async fn version_check_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let mut leadership = member.leader.clone();
    let is_settled = || core.state.applied_level() >= LEVEL_MIN;
    let mut has_logged = false;
    while !is_settled() {
        let deadline = Instant::now() + core.leader_silence_max();
        let is_current = core.leader().is_some() && core.linearizable(deadline).await.is_ok();
        // A node that has just joined knows no voters yet.
        if !is_settled() && !core.voters().is_empty() {
            match supported_members(&core).await {
                Ok(nodes) if is_majority(&voter_sets(member), |voter| nodes.contains(&voter)) => {
                    if is_current {
                        break;
                    }
                    advance(&core, member, VersionCheck::MajoritySupported);
                }
                Err(failure) if !is_settled() => return core.fail(failure),
                Ok(_) if !has_logged => {
                    tracing::info!("waiting for a majority of the voters to report their versions");
                    has_logged = true;
                }
                Ok(_) | Err(_) => {}
            }
        }
        if !is_settled() {
            let _ = tokio::time::timeout(PERIOD, leadership.changed()).await;
        }
    }
    advance(&core, member, VersionCheck::Passed);
}

fn advance(core: &Core, member: &MemberParts, check: VersionCheck) {
    if core.version_check.send_replace(check) == VersionCheck::Pending {
        member.raft.runtime_config().elect(true);
    }
}

/// Returns the members that are known to be new enough, including this node.
///
/// # Errors
/// A running member is too old.
async fn supported_members(core: &Core) -> Result<BTreeSet<u64>, Failure> {
    let (marker, records) = (core.home.marker(), core.state.known_nodes());
    let mut addresses: BTreeSet<String> = configured_peers(core).collect();
    addresses.extend(records.iter().map(|record| record.address.clone()));
    addresses.extend(
        core.status()
            .members
            .into_iter()
            .map(|member| member.address),
    );
    addresses.retain(|address| !address.is_empty() && *address != core.address);
    let addresses = Vec::from_iter(addresses);
    let request = identify_request(&marker);
    let mut detours = Vec::new();
    for node in core.peers.detoured_nodes() {
        if let Some(route) = core.peers.route(node) {
            detours.push(identify(&core.peers, route, request.clone()));
        }
    }
    let (discovery, detoured) = tokio::join!(
        discover(&core.peers, &addresses, &request),
        join_all(detours)
    );
    let mut peers = discovery.found;
    peers.extend(detoured.into_iter().flatten());
    peers.retain(|peer| peer.cluster_id == marker.cluster_id());
    refuse_old_peers(&peers)?;
    let mut supported: BTreeSet<u64> = peers.iter().map(|peer| peer.node).collect();
    supported.extend(marker.node());
    let recorded = records.iter().filter(|record| record.level >= LEVEL_MIN);
    supported.extend(recorded.map(|record| record.id));
    Ok(supported)
}
