//! The phase in which nodes get too little CPU, while the network and the disks are healthy.

use base::cluster_settings::RaftTimings;
use fastrand::Rng;

use crate::network::Machines;
use crate::node::Pause;
use crate::plan::{chance, pick};
use crate::rare_paths::RarePath;
use crate::scenario::require_steady_service;
use crate::trace;
use crate::world::{Violated, World};

/// Longer than nodes remember the delayed probes of earlier faults.
const SETTLING_MS: u64 = 8000;
/// Longer than a lease, and than any verdict takes.
const DURATION_MS: u64 = 8000;
/// How long a starved process runs between two stalls.
const BURST_MS: std::ops::RangeInclusive<u64> = 10..=30;
/// The verdicts that blame the network.
const BLAME: &[RarePath] = &[
    RarePath::DistantLeaderResigned,
    RarePath::LossyLeaderResigned,
    RarePath::BlockedLeaderResigned,
];
/// What a cluster does when it gives up on a node.
const GIVING_UP: &[RarePath] = &[
    RarePath::NodeMarkedDown,
    RarePath::NodeIsolated,
    RarePath::LeaderMuted,
];

/// Who is starved.
#[derive(Clone, Copy, Debug)]
enum Starvation {
    /// One node, which shares its machine with busy programs.
    OfOne,
    /// All nodes, each at its own times.
    OfAll,
    /// All nodes at the same times, as under one CPU quota.
    OfAllInStep,
}

/// When a starved process runs. Equal schedules stall their processes at the same times.
#[derive(Clone)]
pub struct Schedule {
    rng: Rng,
    stall_ms_max: u64,
    next_stall_ms: u64,
}

impl World {
    /// Stalls a starved process whose burst is over.
    pub fn throttle(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let is_running = node.is_running();
        let Some(schedule) = &mut node.starvation else {
            return;
        };
        if is_running && schedule.next_stall_ms <= self.now_ms {
            let stall_ms = (schedule.rng).u64(schedule.stall_ms_max / 2..=schedule.stall_ms_max);
            node.wakes_ms = self.now_ms + stall_ms;
            schedule.next_stall_ms = node.wakes_ms + schedule.rng.u64(BURST_MS);
            node.pause(Pause::Starved, self.now_ms);
        }
    }
}

/// In every eighth seed, starves nodes of a cluster that has recovered from all faults.
pub fn run(world: &mut World, seed: u64) -> Result<(), Violated> {
    // A copy of the generator leaves the choices of the later phases as they are.
    let mut rng = world.rng.clone().fork();
    if !seed.is_multiple_of(8) || world.plan.timings != RaftTimings::default() {
        return Ok(());
    }
    world.run_for(SETTLING_MS)?;
    let Some((leader, before)) = world.leader() else {
        return Ok(());
    };
    // A drained leader hands over as soon as it can.
    if world.voters(&before).len() < 3 || before.members.iter().any(|member| member.draining) {
        return Ok(());
    }
    let (kind, stall_ms_max) = match rng.u8(..4) {
        0 => (Starvation::OfAll, pick(&mut rng, &[100, 250, 400])),
        1 => (Starvation::OfAllInStep, pick(&mut rng, &[100, 400, 1200])),
        _ => (Starvation::OfOne, pick(&mut rng, &[150, 300, 500, 700])),
    };
    let starved = match kind {
        Starvation::OfOne if chance(&mut rng, 75) => Machines::only(leader),
        Starvation::OfOne => Machines::only(rng.usize(..world.nodes.len())),
        Starvation::OfAll | Starvation::OfAllInStep => Machines::ALL,
    };
    trace::count_fault(format_args!("Starvation{kind:?}"));
    trace::note(format_args!(
        "PHASE starvation {kind:?}: {starved:?} stall for up to {stall_ms_max} ms"
    ));
    for index in (0..world.nodes.len()).filter(|index| starved.contains(*index)) {
        world.nodes[index].starvation = Some(Schedule {
            rng: match kind {
                Starvation::OfAllInStep => rng.clone(),
                Starvation::OfOne | Starvation::OfAll => rng.fork(),
            },
            stall_ms_max,
            next_stall_ms: 0,
        });
    }
    let is_shared = !matches!(kind, Starvation::OfOne);
    trace::forbid([BLAME, if is_shared { GIVING_UP } else { &[] }].concat());
    world.run_for(DURATION_MS)?;
    if !is_shared {
        require_steady_service(world, starved.others())?;
    }
    world.heal(Machines::ALL);
    // The measurements of the last stalls outlive them.
    world.run_for(DURATION_MS / 2)?;
    trace::forbid(Vec::new());
    if is_shared {
        let term = world.leader().map(|(_, status)| status.term);
        if term != Some(before.term) {
            let details = format_args!("term {} became {term:?}", before.term);
            trace::violate("calm under starvation", details);
            return Err(Violated);
        }
        trace::reach(RarePath::LeaderKeptWhileAllStarved);
    }
    Ok(())
}
