//! The faults, and the rules that keep them within the assumptions of docs/guarantees.md.

use crate::network::{Effect, Impairment, Machines, name_of};
use crate::node::Pause;
use crate::operator::Request;
use crate::plan::{chance, pick};
use crate::trace;
use crate::world::World;

macro_rules! faults {
    ($($(#[$doc:meta])* $fault:ident,)*) => {
        /// A kind of fault. Each has a target machine and a duration.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Fault {
            $($(#[$doc])* $fault,)*
        }

        impl Fault {
            pub const ALL: &[Self] = &[$(Self::$fault,)*];
        }
    };
}

faults! {
    Isolation,
    /// The machines split into two random groups.
    Partition,
    /// One link fails, in one direction or both.
    BrokenLink,
    /// The target can only send, or only receive.
    OneWayIsolation,
    SlowLinks,
    OneSlowLink,
    PacketLoss,
    WrongMtu,
    BlockedPort,
    RefusedPort,
    Freeze,
    /// The target resumes with old replies in its sockets, and without news of a later leader.
    FreezeInIsolation,
    Suspension,
    Kill,
    PowerLoss,
    PowerLossEverywhere,
    GracefulRestart,
    Upgrade,
    SlowDisk,
    EmptiedDisk,
    ClockStep,
    Drain,
    LeaderTransfer,
    Demotion,
    Promotion,
    Removal,
    /// Every node takes a snapshot and purges its log, so that a node that lags needs the snapshot.
    LogPurge,
    Compaction,
}

impl Fault {
    /// The faults that a machine outside the healthy majority can have for good.
    pub const LASTING: &[Self] = &[
        Self::Isolation,
        Self::BrokenLink,
        Self::OneWayIsolation,
        Self::SlowLinks,
        Self::SlowLinks,
        Self::OneSlowLink,
        Self::PacketLoss,
        Self::PacketLoss,
        Self::WrongMtu,
        Self::BlockedPort,
        Self::RefusedPort,
        Self::Freeze,
        Self::Kill,
        Self::PowerLoss,
    ];
}

impl World {
    /// Injects one of the plan's faults. The leader is the most likely target.
    pub fn inject_random_fault(&mut self) {
        let fault = pick(&mut self.rng, &self.plan.faults);
        let any = self.rng.usize(..self.nodes.len());
        let leader = self.rng.bool().then(|| self.leader()).flatten();
        let duration_ms = self.rng.u64(20..=self.plan.fault_duration_ms_max);
        self.inject(fault, leader.map_or(any, |(leader, _)| leader), duration_ms);
    }

    /// Injects a fault of any link or process. Some last longer than a founder waits for a planned member.
    pub fn inject_fault_at_start(&mut self) {
        let fault = pick(&mut self.rng, Fault::LASTING);
        let target = self.rng.usize(..self.nodes.len());
        let duration_ms = pick(&mut self.rng, &[100, 500, 2000, 15_000]);
        self.inject(fault, target, duration_ms);
    }

    /// Injects a fault, unless it would have no effect or break an assumption.
    pub fn inject(&mut self, fault: Fault, target: usize, duration_ms: u64) {
        let target = match fault {
            // Clocks are corrected only while most of them are right.
            Fault::ClockStep => self.plan.fault_phase_ms as usize % self.nodes.len(),
            Fault::Upgrade => self.oldest_node(),
            _ => target,
        };
        if !self.allows(fault, target) {
            return;
        }
        trace::count_fault(fault);
        trace::note(format_args!(
            "FAULT {fault:?} of {} for {duration_ms} ms",
            name_of(target)
        ));
        let ends_ms = self.now_ms + duration_ms;
        self.impair_links(fault, target, ends_ms);
        self.disturb_machine(fault, target, ends_ms);
        match fault {
            Fault::Drain => self.request(Request::Drain, target),
            Fault::LeaderTransfer => {
                let successor = self.rng.usize(..self.nodes.len());
                self.request(Request::TransferLeader, successor);
            }
            Fault::Demotion => self.request(Request::Demote, target),
            Fault::Promotion => {
                (0..self.nodes.len()).for_each(|index| self.request(Request::Promote, index))
            }
            Fault::Removal => self.remove(target),
            Fault::LogPurge => {
                (0..self.nodes.len()).for_each(|index| self.request(Request::PurgeLog, index))
            }
            Fault::Compaction => self.request(Request::Compact, target),
            _ => {}
        }
    }

    fn oldest_node(&self) -> usize {
        let oldest = (0..self.nodes.len()).min_by_key(|index| self.nodes[*index].level);
        oldest.expect("there is a node")
    }

    fn allows(&self, fault: Fault, target: usize) -> bool {
        let node = &self.nodes[target];
        match fault {
            Fault::Freeze
            | Fault::FreezeInIsolation
            | Fault::Suspension
            | Fault::GracefulRestart => node.is_running(),
            Fault::Upgrade => node.level < cluster::state::LEVEL && self.knows_all_levels(target),
            // A majority of the voters must keep their disks, so a seed either loses a disk or reduces its voters.
            Fault::EmptiedDisk => !self.operator.has_reduced_voters && self.can_spare_a_disk(),
            Fault::Removal => self.can_spare_a_disk(),
            Fault::Demotion => !self.operator.has_lost_disk && self.leader().is_some(),
            _ => true,
        }
    }

    /// Whether a node is running, and has seen every machine come up. A node that joins at the leader's own level does
    /// not hold the cluster's level back until then, so an upgrade must wait for it (docs/upgrading.md).
    fn knows_all_levels(&self, observer: usize) -> bool {
        let records = self.nodes[observer].inspect(|cluster| cluster.state().known_nodes());
        let up = records
            .iter()
            .flatten()
            .filter(|record| record.incarnation > 0);
        up.count() >= self.nodes.len()
    }

    /// Whether one node can start empty. If a majority of the peers were empty, they would rightly form a new cluster.
    fn can_spare_a_disk(&self) -> bool {
        let have_all_joined = (0..self.nodes.len()).all(|index| self.id_of(index).is_some());
        // Until the first commit, only the founder knows the members.
        let has_three_voters = |(_, status)| {
            self.voters(&status).len() >= 3 && !status.joint && status.committed_index > 0
        };
        !self.operator.has_lost_disk
            && self.plan.peers >= 3
            && have_all_joined
            && self.leader().is_some_and(has_three_voters)
    }

    fn impair_links(&mut self, fault: Fault, target: usize, ends_ms: u64) {
        let rng = &mut self.rng;
        let machines = self.nodes.len();
        let mut near = Machines::only(target);
        let mut far = near.others();
        let mut begins_ms = self.now_ms;
        let mut ends_ms = ends_ms;
        if matches!(fault, Fault::BrokenLink | Fault::OneSlowLink) {
            far = Machines::only((target + rng.usize(1..machines.max(2))) % machines);
        }
        let effect = match fault {
            Fault::Isolation | Fault::BrokenLink | Fault::OneWayIsolation => Effect::DropsAll,
            Fault::Partition => {
                near = (0..machines)
                    .filter(|index| *index == target || chance(rng, 30))
                    .collect();
                far = near.others();
                Effect::DropsAll
            }
            Fault::FreezeInIsolation => {
                begins_ms += 100;
                ends_ms += 500;
                Effect::DropsAll
            }
            Fault::SlowLinks | Fault::OneSlowLink => {
                let delay_ms_max = pick(rng, &[100, 250, 700]);
                Effect::DelaysMs(rng.u64(30..=delay_ms_max))
            }
            Fault::PacketLoss => Effect::DropsPercent(rng.u32(10..=35)),
            Fault::WrongMtu => Effect::DropsLargePackets,
            Fault::BlockedPort => Effect::BlocksPort,
            Fault::RefusedPort => Effect::RefusesPort,
            _ => return,
        };
        let is_one_way = match fault {
            Fault::Isolation | Fault::Partition | Fault::FreezeInIsolation => false,
            Fault::OneWayIsolation | Fault::BlockedPort | Fault::RefusedPort => true,
            _ => chance(rng, 30),
        };
        let mut directions = vec![(near, far), (far, near)];
        if is_one_way {
            directions.remove(rng.usize(..2));
        }
        for (from, to) in directions {
            trace::note(format_args!("      from {from:?} to {to:?}: {effect:?}"));
            self.network.impairments.push(Impairment {
                from,
                to,
                effect,
                begins_ms,
                ends_ms,
            });
        }
    }

    fn disturb_machine(&mut self, fault: Fault, target: usize, ends_ms: u64) {
        let node = &mut self.nodes[target];
        match fault {
            Fault::Freeze | Fault::FreezeInIsolation => node.pause(Pause::Frozen, self.now_ms),
            Fault::Suspension => node.pause(Pause::Suspended, self.now_ms),
            Fault::Kill => node.kill(),
            Fault::PowerLoss => node.power_off(),
            Fault::GracefulRestart => node.terminate(),
            Fault::Upgrade => {
                node.level = cluster::state::LEVEL;
                return node.terminate();
            }
            Fault::EmptiedDisk => {
                node.empty_disk();
                self.operator.has_lost_disk = true;
            }
            Fault::PowerLossEverywhere => {
                for node in &mut self.nodes {
                    node.power_off();
                    node.wakes_ms = self.rng.u64(self.now_ms..=ends_ms);
                }
                return;
            }
            Fault::SlowDisk => {
                node.machine
                    .disk
                    .sync_ms_max
                    .set(pick(&mut self.rng, &[100, 500, 2000]));
                node.slow_disk_ends_ms = ends_ms;
                return;
            }
            Fault::ClockStep => {
                let error_ms_max = pick(&mut self.rng, &[3000, 60_000, 30 * 86_400_000]);
                let error_ms = self.rng.i64(-error_ms_max..=error_ms_max);
                trace::note(format_args!(
                    "      the clock is now ahead by {error_ms} ms"
                ));
                return node.machine.clock.error_ms.set(error_ms);
            }
            _ => return,
        }
        node.wakes_ms = ends_ms;
    }
}
