//! The phases of a seed: random faults, progress despite a faulty minority, recovery, starvation, and a final audit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base::cluster_settings::RaftTimings;
use cluster::node::{Cluster, Phase};
use tokio::task::JoinHandle;

use crate::faults::Fault;
use crate::network::{Machines, name_of};
use crate::operator::Request;
use crate::plan::{chance, pick};
use crate::rare_paths::RarePath;
use crate::world::{Violated, World};
use crate::{starvation, trace, workload};

/// The bound on every wait for progress, in simulated time.
const PROGRESS_MS_MAX: u64 = 30_000;
const POLL_PERIOD_MS: u64 = 50;
/// The consecutive rounds of a write and a read that show steady service. They take at least 2 s, so a leader that only
/// works until its lease expires does not pass.
const STEADY_ROUNDS: u32 = 9;
/// Longer than a founder waits for missing peers before it forms a cluster.
const FORMATION_MS: u64 = 4000;
/// Longer than a founder waits before it leaves a silent member out of its plan.
const REVISION_MS: u64 = 14_000;

/// Runs all phases.
pub fn run(world: &mut World, seed: u64) -> Result<(), Violated> {
    inject_faults(world)?;
    serve_with_faulty_minority(world)?;
    recover(world)?;
    starvation::run(world, seed)?;
    workload::stop_clients();
    trace::note(format_args!("PHASE audit"));
    let everyone = Machines::ALL;
    require(
        world,
        "every node passes the audit",
        Quorum::Each(everyone),
        workload::audit,
    )?;
    if world.plan.machines() == 3 && world.plan.peers == 3 && chance(&mut world.rng, 10) {
        lose_majority_of_disks(world)?;
    }
    Ok(())
}

fn inject_faults(world: &mut World) -> Result<(), Violated> {
    if world.plan.has_faulty_start {
        let spread_ms = pick(&mut world.rng, &[0, 50, 1000]);
        for node in &mut world.nodes {
            node.wakes_ms = world.rng.u64(..=spread_ms);
        }
        if world.rng.bool() {
            // The founder is now about to distribute its plan.
            while !trace::has_reached(RarePath::ClusterPlanned) && world.now_ms < REVISION_MS {
                world.run_for(1)?;
            }
            let pause_ms = world
                .rng
                .u64(..=4 * world.plan.latency_ms_max + world.plan.sync_ms_max);
            world.run_for(pause_ms)?;
            world.inject_fault_at_start();
        }
        // A cluster forms within a few round trips, so faults must be dense to hit that window.
        for _ in 0..world.rng.u32(1..=3) {
            let pause_ms = world
                .rng
                .u64(..=spread_ms / 2 + 20 * world.plan.latency_ms_max);
            world.run_for(pause_ms)?;
            world.inject_fault_at_start();
        }
        let is_planning = |world: &World| {
            let phase = world.nodes[0].inspect(|cluster| cluster.phase().borrow().clone());
            matches!(phase, Some(Phase::Waiting { .. }))
        };
        while is_planning(world) && world.now_ms < REVISION_MS {
            world.run_for(POLL_PERIOD_MS)?;
        }
    } else {
        require(
            world,
            "the cluster forms",
            Quorum::Any(Machines::ALL),
            |cluster| workload::probe(cluster, 1),
        )?;
    }
    trace::note(format_args!("PHASE faults"));
    let end_ms = world.now_ms + world.plan.fault_phase_ms;
    while world.now_ms < end_ms {
        world.inject_random_fault();
        let pause_ms = world.rng.u64(1..=world.plan.fault_pause_ms_max);
        world.run_for(pause_ms)?;
    }
    Ok(())
}

/// Heals only a majority of the voters, and requires it to serve while the others have faults that never end.
fn serve_with_faulty_minority(world: &mut World) -> Result<(), Violated> {
    // Unless the operator has intervened, voters are only added, so any leader's view is good enough.
    let is_settled = !world.operator.has_lost_disk && !world.operator.has_reduced_voters;
    // Until the first commit, the cluster is still forming, and only the founder knows the members.
    let view = |world: &World| {
        world
            .leader()
            .filter(|(_, status)| !status.joint && status.committed_index > 0)
    };
    if !is_settled || view(world).is_none() {
        recover(world)?;
        wait_until(world, "a leader has finished its changes", |world| {
            view(world).is_some()
        })?;
    }
    let (leader, status) = view(world).expect("a leader was just found");
    let mut faulty = world.voters(&status);
    let faulty_max = faulty.len().saturating_sub(1) / 2;
    world.rng.shuffle(&mut faulty);
    if chance(&mut world.rng, 70) {
        faulty.sort_by_key(|voter| *voter != leader);
    }
    faulty.truncate(faulty_max);
    if faulty.is_empty() {
        return Ok(());
    }
    let healthy = faulty.iter().copied().collect::<Machines>().others();
    trace::note(format_args!("PHASE faulty minority"));
    world.heal(Machines::ALL);
    world.run_for(1)?;
    let mut are_all_down = true;
    for &target in &faulty {
        // Long timeouts let a leader with lossy links keep its lease, which is the harder case.
        let has_long_timeouts = world.plan.timings != RaftTimings::default();
        let fault = if has_long_timeouts && target == leader && chance(&mut world.rng, 75) {
            Fault::PacketLoss
        } else {
            pick(&mut world.rng, Fault::LASTING)
        };
        world.inject(fault, target, 10 * PROGRESS_MS_MAX);
        are_all_down &= matches!(fault, Fault::Kill | Fault::PowerLoss);
    }
    if are_all_down {
        // The leader must refuse this if the remaining voters would lack a majority.
        let target = world.rng.usize(..world.nodes.len());
        world.request(Request::Demote, target);
    }
    require_steady_service(world, healthy)?;
    if faulty.contains(&leader) {
        trace::reach(RarePath::ServedDespiteFaultyLeader);
    }
    Ok(())
}

/// Requires one of the healthy machines, which include a majority of the voters, to serve steadily.
pub fn require_steady_service(world: &mut World, healthy: Machines) -> Result<(), Violated> {
    let goal = format!("the healthy majority ({healthy:?}) serves steadily");
    require(world, &goal, Quorum::Any(healthy), |cluster| {
        workload::probe(cluster, STEADY_ROUNDS)
    })
}

/// Ends all faults, and requires every node to serve again.
fn recover(world: &mut World) -> Result<(), Violated> {
    trace::note(format_args!("PHASE recovery"));
    world.heal(Machines::ALL);
    wait_until(world, "the operator's requests finish", |world| {
        world.operator.is_idle()
    })?;
    require(
        world,
        "every node serves",
        Quorum::Each(Machines::ALL),
        |cluster| workload::probe(cluster, 1),
    )
}

/// Empties the founder and a second node. The data is then beyond any guarantee, but a founder that has seen the
/// survivor must not form a second cluster, even if it restarts while the survivor is stopped for its recovery.
fn lose_majority_of_disks(world: &mut World) -> Result<(), Violated> {
    trace::note(format_args!("PHASE loss of two disks"));
    let [founder, second, survivor] = [0, 1, 2];
    world.nodes[founder].empty_disk();
    world.nodes[second].empty_disk();
    wait_until(world, "the founder finds the survivor", |world| {
        let phase = world.nodes[founder].inspect(|cluster| cluster.phase().borrow().clone());
        match phase {
            Some(Phase::Waiting { answered, .. }) => answered.contains(&name_of(survivor)),
            // It has been rejected.
            _ => world.nodes[founder].wakes_ms > world.now_ms,
        }
    })?;
    world.inject(Fault::Kill, survivor, 2 * FORMATION_MS);
    world.inject(Fault::Kill, founder, 1);
    trace::reach(RarePath::MajorityOfDisksLost);
    world.run_for(FORMATION_MS)
}

/// The machines on which a task must finish.
#[derive(Clone, Copy)]
enum Quorum {
    Any(Machines),
    Each(Machines),
}

/// Runs `task` on the quorum's machines until it has finished on enough of them. It starts again if its process does.
fn require<Task>(
    world: &mut World,
    goal: &str,
    quorum: Quorum,
    task: impl Fn(Cluster) -> Task,
) -> Result<(), Violated>
where
    Task: Future<Output = ()> + Send + 'static,
{
    struct Attempt {
        machine: usize,
        handle: Option<JoinHandle<()>>,
        is_done: Arc<AtomicBool>,
    }
    let (Quorum::Any(machines) | Quorum::Each(machines)) = quorum;
    let machines = (0..world.nodes.len()).filter(|machine| machines.contains(*machine));
    let attempt = |machine| Attempt {
        machine,
        handle: None,
        is_done: Arc::default(),
    };
    let mut attempts: Vec<_> = machines.map(attempt).collect();
    let is_done = |attempt: &Attempt| attempt.is_done.load(Ordering::Relaxed);
    wait_until(world, goal, |world| {
        for attempt in attempts.iter_mut().filter(|attempt| !is_done(attempt)) {
            if attempt.handle.as_ref().is_none_or(JoinHandle::is_finished) {
                let is_done = Arc::clone(&attempt.is_done);
                attempt.handle = world.nodes[attempt.machine].spawn(|cluster| {
                    let task = task(cluster);
                    async move {
                        task.await;
                        is_done.store(true, Ordering::Relaxed);
                    }
                });
            }
        }
        match quorum {
            Quorum::Any(_) => attempts.iter().any(is_done),
            Quorum::Each(_) => attempts.iter().all(is_done),
        }
    })?;
    let handles = attempts
        .iter()
        .filter_map(|attempt| attempt.handle.as_ref());
    handles.for_each(JoinHandle::abort);
    Ok(())
}

fn wait_until(
    world: &mut World,
    goal: &str,
    mut is_reached: impl FnMut(&World) -> bool,
) -> Result<(), Violated> {
    let deadline_ms = world.now_ms + PROGRESS_MS_MAX;
    while !is_reached(world) {
        if world.now_ms >= deadline_ms {
            for node in &world.nodes {
                node.inspect(|cluster| trace::note(format_args!("{:?}", cluster.status())));
            }
            trace::violate(
                "progress",
                format_args!("not within {PROGRESS_MS_MAX} ms: {goal}"),
            );
            return Err(Violated);
        }
        world.run_for(POLL_PERIOD_MS)?;
    }
    trace::note(format_args!("reached: {goal}"));
    Ok(())
}
