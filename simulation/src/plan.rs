//! The sizes, settings and mix of faults of one seed.
//!
//! Each seed enables only some kinds of faults (Groce et al., 2012: "Swarm Testing"). With all of them at once, the
//! cluster would mostly be down, and one fault would hide the effects of another.

use base::cluster_settings::RaftTimings;
use fastrand::Rng;

use crate::faults::Fault;

/// How the node that is not among the initial members joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinerRole {
    Voter,
    Learner,
    Compute,
}

/// The choices that hold for a whole seed.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The number of nodes in `--peers`.
    pub peers: usize,
    pub joiner: Option<JoinerRole>,
    /// Whether the nodes have `--voters`, which enables automatic membership.
    pub has_voter_target: bool,
    /// The feature level of the nodes that have not been upgraded yet.
    pub old_level: Option<u32>,
    pub timings: RaftTimings,
    pub lease_ms: u64,
    pub log_segment_bytes: u64,
    pub snapshot_log_bytes: u64,
    pub scrub_interval_secs: u64,
    /// The one-way delay of a healthy link is between 1 ms and this.
    pub latency_ms_max: u64,
    pub sync_ms_max: u64,
    pub client_pause_ms_max: u64,
    pub faults: Vec<Fault>,
    /// Whether faults begin before the cluster has formed.
    pub has_faulty_start: bool,
    pub fault_phase_ms: u64,
    pub fault_pause_ms_max: u64,
    pub fault_duration_ms_max: u64,
}

/// Picks one of `choices`.
pub fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

/// Returns true with a probability of `percent`.
pub fn chance(rng: &mut Rng, percent: u32) -> bool {
    rng.u32(..100) < percent
}

impl Plan {
    pub fn choose(rng: &mut Rng) -> Self {
        let share = pick(rng, &[10, 20, 40]);
        let mut faults = vec![pick(rng, Fault::ALL)];
        faults.extend(Fault::ALL.iter().filter(|_| chance(rng, share)));
        let old_level = chance(rng, 15).then_some(cluster::state::LEVEL_MIN);
        faults.extend(old_level.map(|_| Fault::Upgrade));
        let joiner_roles = [
            JoinerRole::Voter,
            JoinerRole::Learner,
            JoinerRole::Compute,
            JoinerRole::Compute,
        ];
        let slower = RaftTimings {
            heartbeat_ms: 200,
            election_min_ms: 750,
            election_max_ms: 1500,
        };
        let has_slower_timings = chance(rng, 10);
        let joiner = chance(rng, 30).then(|| pick(rng, &joiner_roles));
        if joiner == Some(JoinerRole::Compute) {
            // A compute node leaves the cluster when it shuts down.
            faults.push(Fault::GracefulRestart);
        }
        Self {
            peers: pick(rng, &[1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5]),
            joiner,
            has_voter_target: chance(rng, 30),
            old_level,
            timings: if has_slower_timings {
                slower
            } else {
                RaftTimings::default()
            },
            lease_ms: if has_slower_timings {
                5000
            } else {
                pick(rng, &[2000, 2000, 5000])
            },
            log_segment_bytes: pick(rng, &[4 << 10, 16 << 10, 64 << 10]),
            snapshot_log_bytes: pick(rng, &[1 << 10, 256 << 20]),
            scrub_interval_secs: pick(rng, &[4, 86_400, 86_400, 86_400]),
            latency_ms_max: pick(rng, &[1, 1, 3, 10, 30]),
            sync_ms_max: pick(rng, &[0, 2, 10, 30]),
            client_pause_ms_max: pick(rng, &[300, 800, 800, 1500, 1500]),
            faults,
            // The members' levels are unknown only while the cluster forms.
            has_faulty_start: chance(rng, if old_level.is_some() { 70 } else { 25 }),
            fault_phase_ms: rng.u64(1500..=6000),
            fault_pause_ms_max: pick(rng, &[300, 800, 2000]),
            fault_duration_ms_max: pick(rng, &[500, 2000, 6000]),
        }
    }

    /// The number of machines.
    pub fn machines(&self) -> usize {
        self.peers + usize::from(self.joiner.is_some())
    }
}
