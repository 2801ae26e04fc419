//! Logs leader changes, and transfers the leadership away from a node that is drained, low on disk space or without the bucket.

pub(super) mod leader;
pub(super) mod succession;
pub(super) mod ticks;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::MissedTickBehavior;

use super::core::{Core, MemberParts};
use super::disk::DiskLevel;
use crate::membership::Members;

/// Interval between checks of the leader.
const PERIOD: Duration = Duration::from_millis(250);
/// Timeout for a leadership transfer. Attempts start at least twice this far apart.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// Logs a line for operators whenever a leader is elected or lost.
pub(super) async fn log_leader_changes_loop(core: Arc<Core>) {
    let mut beat = tokio::time::interval(PERIOD);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let started = Instant::now();
    let mut last_logged: Option<Option<u64>> = None;
    loop {
        beat.tick().await;
        let leader = core.leader();
        // A node that has just started has had no time to hear from the leader.
        let is_early = last_logged.is_none() && started.elapsed() < core.leader_silence_max();
        if last_logged == Some(leader) || (leader.is_none() && is_early) {
            continue;
        }
        let term = core.member.get().and_then(|it| it.leader.known());
        let term = term.map_or(0, |known| known.term);
        match (leader, last_logged.flatten()) {
            (Some(leader), _) => tracing::info!(term, "{} leads", core.peers.name_of(leader)),
            (None, Some(before)) => tracing::warn!(
                "no leader: this node sees no majority of the voters following {}; writes are unavailable \
                until a leader has a majority",
                core.peers.name_of(before)
            ),
            (None, None) => tracing::warn!(
                "no leader: none has contacted this node since it started; a majority of the voters must be running"
            ),
        }
        last_logged = Some(leader);
    }
}

/// While this node is the leader and is drained, low on disk space or without the bucket, transfers the leadership to a better voter.
pub(super) async fn hand_over_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let mut beat = tokio::time::interval(PERIOD);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut tried: Option<Instant> = None;
    loop {
        beat.tick().await;
        let recently = tried.is_some_and(|at| at.elapsed() < LEADER_TRANSFER_TIMEOUT * 2);
        if recently || !member.leader.is_local() {
            continue;
        }
        let is_drained = core.is_drained(member.node);
        let has_lost_bucket = core.has_lost_bucket_alone();
        if !is_drained && !has_lost_bucket && core.disk.level() == DiskLevel::Roomy {
            continue;
        }
        let Some(to) = better_voter(&core, member, is_drained && !has_lost_bucket) else {
            continue;
        };
        tried = Some(Instant::now());
        let members = Members::new(Arc::clone(&core));
        let handed = members.transfer_leader(Some(to), Instant::now() + LEADER_TRANSFER_TIMEOUT);
        let to = core.peers.name_of(to);
        let why = if has_lost_bucket {
            "this node cannot use the bucket"
        } else if is_drained {
            "this node is drained"
        } else {
            "the disk is low"
        };
        match handed.await {
            Ok(_) => tracing::info!(to, why, "leadership transferred"),
            Err(error) => tracing::warn!(to, why, %error, "leadership transfer failed"),
        }
    }
}

impl Core {
    /// Whether an operator has drained the node.
    pub fn is_drained(&self, node: u64) -> bool {
        let record = self.state.known_node(node);
        record.is_some_and(|record| record.draining)
    }
}

/// Picks a live voter that recently reported enough disk space. Prefers voters that are not drained, and considers only
/// those if `undrained` is set. Among equals, it prefers one with a working, fast link.
fn better_voter(core: &Core, member: &MemberParts, undrained: bool) -> Option<u64> {
    let now = Instant::now();
    let has_room = |voter: &u64| {
        let record = core.state.known_node(*voter);
        let load = record
            .filter(|record| record.alive && *voter != member.node)
            .and_then(|record| core.liveness.load(record.id, record.incarnation, now));
        load.is_some_and(|load| load.disk == DiskLevel::Roomy)
    };
    let mut without_bucket = core.peers_without_bucket();
    if core.shares_bucket_outage() {
        without_bucket.clear();
    }
    let voters = core
        .voters()
        .into_iter()
        .filter(|voter| has_room(voter) && !without_bucket.contains(voter));
    let distant = core.distant_voters(member);
    let rated = voters.map(|voter| (core.is_drained(voter), distant.contains(&voter), voter));
    let best = rated.filter(|(drained, ..)| !(undrained && *drained)).min();
    best.map(|(.., voter)| voter)
}
