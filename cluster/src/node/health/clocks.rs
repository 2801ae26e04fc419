//! Chooses the cluster's time from the voters' clocks, which the probes read. `base::clock` defines *epoch*.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::clock::{self, OFFSET_MS_MAX, TOLERANCE_MS};

use crate::node::cluster::Cluster;
use crate::node::core::Core;
use crate::proto::ClockReading;

/// How long the reading of a voter that has stopped answering still counts.
const READING_LIFETIME: Duration = Duration::from_secs(10);
/// Maximum time for which nothing expires after the cluster's time has jumped ahead.
const JUMP_GRACE_MAX: Duration = Duration::from_secs(3600);
/// Maximum time for which a starting node waits for the voters' clocks.
const STARTUP_WAIT_MAX: Duration = Duration::from_secs(3);
const STARTUP_POLL_PERIOD: Duration = Duration::from_millis(10);

/// The latest reading of each peer's clock, and this node's conclusions.
#[derive(Default)]
pub(crate) struct ClockMonitor(Mutex<MonitorState>);

#[derive(Default)]
struct MonitorState {
    /// When each peer last replied.
    peers: HashMap<u64, (Instant, PeerClock)>,
    /// The node has chosen a time, or has given up waiting for its peers.
    is_set: bool,
    /// The chosen time goes back to clocks that agreed.
    is_confirmed: bool,
    expiry_epoch_ms: Option<i64>,
    grace_until: Option<Instant>,
    has_warned: bool,
}

#[derive(Clone, Copy)]
struct PeerClock {
    system_epoch_ms: i64,
    cluster_epoch_ms: i64,
    is_confirmed: bool,
}

/// The epoch that is right if at most one clock is wrong, or `None` if the clocks do not tell.
fn agreed_epoch(sorted_epochs: &[i64], is_only_clock: bool) -> Option<i64> {
    match *sorted_epochs {
        [] => None,
        [only] => is_only_clock.then_some(only),
        [early, late] => (early.abs_diff(late) <= TOLERANCE_MS).then_some(early),
        _ => Some(sorted_epochs[(sorted_epochs.len() - 1) / 2]),
    }
}

impl ClockMonitor {
    fn state(&self) -> MutexGuard<'_, MonitorState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// This node's clocks, for the reply to a probe.
    pub fn reading(&self) -> ClockReading {
        let state = self.state();
        ClockReading {
            system_ms: clock::system_ms(),
            cluster_ms: clock::epoch_ms().saturating_add(clock::uptime_ms()),
            confirmed: state.is_confirmed,
        }
    }

    /// Records the reply to a probe that was sent at the uptime `sent_ms`.
    pub fn record(&self, peer: u64, reading: ClockReading, sent_ms: i64) {
        let received_ms = clock::uptime_ms();
        // The peer read its clock at some point of the round trip. Assuming the point that agrees best keeps a slow
        // reply from looking like a wrong clock.
        let epoch_of = |time_ms: i64| {
            clock::epoch_ms().clamp(
                time_ms.saturating_sub(received_ms),
                time_ms.saturating_sub(sent_ms),
            )
        };
        let peer_clock = PeerClock {
            system_epoch_ms: epoch_of(reading.system_ms),
            cluster_epoch_ms: epoch_of(reading.cluster_ms),
            is_confirmed: reading.confirmed,
        };
        self.state()
            .peers
            .insert(peer, (Instant::now(), peer_clock));
    }

    /// Whether the node has compared its clock with those of the voters.
    pub fn is_set(&self) -> bool {
        self.state().is_set
    }

    /// See [`Cluster::expiry_time_ms`].
    pub fn expiry_time_ms(&self) -> u64 {
        let state = self.state();
        match state.expiry_epoch_ms {
            Some(epoch_ms) if state.grace_until < Some(Instant::now()) => {
                epoch_ms.saturating_add(clock::uptime_ms()).max(0) as u64
            }
            _ => 0,
        }
    }
}

impl MonitorState {
    fn update(&mut self, node: u64, voters: &[u64], leader: Option<u64>) {
        self.peers.retain(|peer, (replied, _)| {
            voters.contains(peer) && replied.elapsed() < READING_LIFETIME
        });
        let mut epochs: Vec<i64> = self
            .peer_clocks()
            .map(|peer| peer.system_epoch_ms)
            .collect();
        if voters.contains(&node) {
            epochs.push(clock::system_epoch_ms());
        }
        epochs.sort_unstable();
        self.expiry_epoch_ms = agreed_epoch(&epochs, voters.len() == 1);
        if let Some(epoch_ms) = self.expiry_epoch_ms {
            self.is_confirmed = true;
            self.adopt(epoch_ms);
        } else if let [early, late] = epochs[..] {
            // Either clock may be the wrong one, so data expires only when both say so.
            self.expiry_epoch_ms = Some(early);
            if let Some(epoch_ms) = self.break_tie(node, leader) {
                self.adopt(epoch_ms.clamp(early, late));
            }
        }
    }

    fn peer_clocks(&self) -> impl Iterator<Item = PeerClock> {
        self.peers.values().map(|(_, peer_clock)| *peer_clock)
    }

    /// Continues the last time that the voters agreed on. If no running node remembers one, the leader's applies.
    fn break_tie(&mut self, node: u64, leader: Option<u64>) -> Option<i64> {
        if self.is_confirmed {
            return Some(clock::epoch_ms());
        }
        let witness = self.peer_clocks().find(|peer| peer.is_confirmed);
        if let Some(witness) = witness {
            self.is_confirmed = true;
            return Some(witness.cluster_epoch_ms);
        }
        if leader == Some(node) {
            return Some(clock::epoch_ms());
        }
        let (_, leader_clock) = self.peers.get(&leader?)?;
        Some(leader_clock.cluster_epoch_ms)
    }

    fn adopt(&mut self, epoch_ms: i64) {
        let jump_ms = epoch_ms.saturating_sub(clock::epoch_ms());
        if self.is_set && jump_ms.unsigned_abs() > OFFSET_MS_MAX {
            tracing::warn!(jump_ms, "the cluster's time has jumped");
            // Everything looks older after a jump ahead, including the sessions that are in use.
            let grace = Duration::from_millis(jump_ms.max(0) as u64).min(JUMP_GRACE_MAX);
            self.grace_until = self.grace_until.max(Some(Instant::now() + grace));
        }
        clock::set_epoch_ms(epoch_ms);
        self.is_set = true;
        self.log_offset();
    }

    fn log_offset(&mut self) {
        let offset_ms = clock::offset_ms();
        if !self.has_warned && offset_ms.unsigned_abs() > OFFSET_MS_MAX {
            self.has_warned = true;
            tracing::warn!(
                offset_ms,
                "this machine's clock differs from the cluster's time, which the node uses instead: synchronize the clocks"
            );
        } else if self.has_warned && offset_ms.unsigned_abs() <= TOLERANCE_MS {
            self.has_warned = false;
            tracing::info!("this machine's clock agrees with the cluster's time again");
        }
    }
}

impl Core {
    /// Chooses the cluster's time from the latest readings.
    pub fn update_clock(&self) {
        if let Some(member) = self.member.get() {
            let voters = self.voters();
            let leader = self.leader();
            self.clocks.state().update(member.node, &voters, leader);
        }
    }

    /// Waits briefly for the voters' clocks, so that a node that starts with a wrong one never uses it for a request.
    pub async fn wait_for_clock(&self) {
        let started = Instant::now();
        self.update_clock();
        while !self.clocks.is_set() && started.elapsed() < STARTUP_WAIT_MAX {
            tokio::time::sleep(STARTUP_POLL_PERIOD).await;
            self.update_clock();
        }
        self.clocks.state().is_set = true;
    }
}

impl Cluster {
    /// The time by which to decide that data is old enough to be deleted, in Unix milliseconds. While the clocks are in
    /// doubt, it is earlier than the cluster's time, or 0.
    pub fn expiry_time_ms(&self) -> u64 {
        self.0.core.clocks.expiry_time_ms()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_clock_is_never_chosen() {
        for right in [&[0][..], &[0, 5], &[0, 5, 9], &[0, 5, 7, 9]] {
            for wrong in [i64::MIN, -120_000, 120_000, i64::MAX] {
                let mut epochs = [right, &[wrong]].concat();
                epochs.sort_unstable();
                match agreed_epoch(&epochs, false) {
                    Some(chosen) => assert!(right.contains(&chosen), "{epochs:?}"),
                    None => assert_eq!(epochs.len(), 2),
                }
                assert_eq!(agreed_epoch(&[wrong], false), None);
            }
        }
    }
}
