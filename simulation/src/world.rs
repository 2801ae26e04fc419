//! The scheduler. It advances all machines and the network in steps, and restarts processes as a supervisor would.

use std::time::Duration;

use cluster::node::{Cluster, Failure, Phase, Status};
use fastrand::Rng;

use crate::network::{Machines, Network};
use crate::node::Node;
use crate::operator::Operator;
use crate::plan::Plan;
use crate::process::Exit;
use crate::rare_paths::RarePath;
use crate::{replicas, trace};

/// The length of a step while no packet is due. A packet leaves at the end of its step, so this adds to the jitter.
const STEP_MS_MAX: u64 = 10;
/// How long the supervisor waits before it restarts a process that has exited.
const RESTART_DELAY_MS: u64 = 300;

/// The seed has failed, and the trace has the reason.
pub struct Violated;

/// All simulated machines, and the time.
pub struct World {
    pub plan: Plan,
    /// The source of the scenario's choices. The nodes' behaviour draws on other generators, so that a change to the
    /// cluster crate leaves most of a seed's faults as they were.
    pub rng: Rng,
    pub now_ms: u64,
    pub nodes: Vec<Node>,
    pub network: Network,
    pub operator: Operator,
    process_rng: Rng,
}

impl World {
    pub fn new(plan: Plan, mut rng: Rng) -> Self {
        let (network, hosts) = Network::new(plan.machines(), plan.latency_ms_max, rng.fork());
        let oldest = plan.old_level.map(|_| rng.usize(..plan.machines()));
        let create = |(index, host)| {
            let old_level = plan
                .old_level
                .filter(|_| Some(index) == oldest || rng.bool());
            Node::new(
                index,
                host,
                old_level.unwrap_or(cluster::state::LEVEL),
                rng.u64(..),
            )
        };
        Self {
            nodes: hosts.into_iter().enumerate().map(create).collect(),
            plan,
            process_rng: rng.fork(),
            rng,
            now_ms: 0,
            network,
            operator: Operator::default(),
        }
    }

    /// Advances the time.
    pub fn run_for(&mut self, duration_ms: u64) -> Result<(), Violated> {
        let end_ms = self.now_ms + duration_ms;
        while self.now_ms < end_ms {
            self.step(end_ms);
            if trace::has_failed() {
                return Err(Violated);
            }
        }
        Ok(())
    }

    fn step(&mut self, limit_ms: u64) {
        for index in 0..self.nodes.len() {
            self.supervise(index);
            self.throttle(index);
        }
        self.attend_cluster();
        let next_ms = self.network.next_arrival_ms().unwrap_or(u64::MAX);
        let end_ms = next_ms.min(limit_ms).min(self.now_ms + STEP_MS_MAX);
        // No packet arrives within a step, so the order of the machines does not matter.
        for node in &self.nodes {
            node.run_for(Duration::from_millis(end_ms - self.now_ms));
        }
        self.now_ms = end_ms;
        let silent = (0..self.nodes.len()).filter(|index| self.nodes[*index].is_silent());
        self.network.silent = silent.collect();
        self.network.advance(end_ms);
        trace::end_step(end_ms);
    }

    fn supervise(&mut self, index: usize) {
        if let Some(exit) = self.nodes[index].exit() {
            self.handle_exit(index, exit);
        }
        if self.is_too_old_to_join(index) {
            self.nodes[index].kill();
            self.nodes[index].level = cluster::state::LEVEL;
        }
        let node = &mut self.nodes[index];
        if node.slow_disk_ends_ms <= self.now_ms {
            node.machine.disk.sync_ms_max.set(self.plan.sync_ms_max);
        }
        if node.wakes_ms <= self.now_ms {
            if !node.has_process() {
                self.network.free_sockets(index, self.now_ms);
            }
            node.wake(&self.plan, self.now_ms, &mut self.process_rng);
        }
    }

    /// Whether a node waits to join a cluster that has moved past its level. Its log then asks for an upgrade.
    fn is_too_old_to_join(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        let is_waiting =
            |cluster: &Cluster| matches!(*cluster.phase().borrow(), Phase::Waiting { .. });
        let is_ahead = |cluster: &Cluster| cluster.state().applied_level() > node.level;
        node.level < cluster::state::LEVEL
            && node.inspect(is_waiting) == Some(true)
            && (self.nodes.iter()).any(|other| other.inspect(is_ahead) == Some(true))
    }

    /// Applies the remedy that the exit's message names. A node may fail only because of what was done to it.
    fn handle_exit(&mut self, index: usize, exit: Exit) {
        let node = &mut self.nodes[index];
        node.kill();
        node.wakes_ms = node.wakes_ms.max(self.now_ms + RESTART_DELAY_MS);
        let name = &node.machine.name;
        match exit {
            Exit::Stopped | Exit::Failed(Failure::MustRejoin { .. }) => {}
            Exit::Failed(Failure::Removed { .. }) if self.operator.has_removed(index) => {
                node.empty_disk()
            }
            Exit::Failed(Failure::Known { node: id, .. })
                if replicas::ids_of(name).contains(&id) =>
            {
                trace::reach(RarePath::EmptiedVoterRejected);
                self.operator.replace(id);
            }
            Exit::Failed(failure) => {
                trace::violate("no failure", format_args!("{name} exited: {failure}"))
            }
            Exit::CannotStart(error) => {
                trace::violate("no failure", format_args!("{name} cannot start: {error}"))
            }
        }
    }

    /// The running node that leads in the highest term, and its view of the cluster.
    pub fn leader(&self) -> Option<(usize, Status)> {
        let views = self.nodes.iter().enumerate().filter_map(|(index, node)| {
            let status = node.inspect(|cluster| cluster.leads().then(|| cluster.status()));
            Some((index, status??))
        });
        views.max_by_key(|(_, status)| status.term)
    }

    /// The machines whose current members are voters in `status`.
    pub fn voters(&self, status: &Status) -> Vec<usize> {
        let is_voter = |id| {
            status
                .members
                .iter()
                .any(|member| member.voter && member.node == id)
        };
        let machines = 0..self.nodes.len();
        machines
            .filter(|index| self.id_of(*index).is_some_and(is_voter))
            .collect()
    }

    /// The id that a machine had when it was last a member.
    pub fn id_of(&self, index: usize) -> Option<u64> {
        replicas::ids_of(&self.nodes[index].machine.name)
            .last()
            .copied()
    }

    /// Ends the faults of these machines, and of all links.
    pub fn heal(&mut self, machines: Machines) {
        trace::note(format_args!("HEAL {machines:?}"));
        self.network.impairments.clear();
        for index in (0..self.nodes.len()).filter(|index| machines.contains(*index)) {
            // The cluster may have moved on to a level that an old version cannot join.
            if self.id_of(index).is_none() && self.nodes[index].level < cluster::state::LEVEL {
                self.nodes[index].kill();
                self.nodes[index].level = cluster::state::LEVEL;
            }
            self.nodes[index].wakes_ms = self.now_ms;
            self.nodes[index].slow_disk_ends_ms = self.now_ms;
            self.nodes[index].starvation = None;
        }
    }
}
