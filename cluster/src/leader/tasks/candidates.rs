//! Decides which of one owner's tasks is assigned next: those of a lost node first, and then each lane in turn.

use std::collections::{BTreeMap, VecDeque};

use super::timers::DueTask;
use crate::proto::TaskRecord;
use crate::state::{Lane, NextTask};

/// A task that needs a node.
pub(super) enum Candidate {
    Lost(Box<TaskRecord>),
    Suspended(DueTask),
    Queued(NextTask),
}

impl Candidate {
    /// `None` for a lost task, which precedes all lanes.
    pub fn lane(&self) -> Option<Lane> {
        match self {
            Self::Lost(_) => None,
            Self::Suspended(_) => Some(Lane::Resumed),
            Self::Queued(task) => Some(task.lane),
        }
    }

    /// Whether the task may be assigned while its owner occupies `slots` of the `slots_max` that its quotas allow.
    fn is_within_quota(&self, slots: usize, slots_max: usize) -> bool {
        match self {
            Self::Lost(_) => true,
            // Programs visit a node one at a time even over quota. It ends an overdue one, and postpones the others
            // with a visible reason.
            Self::Suspended(task) => task.is_agent_loop || slots < slots_max.max(1),
            Self::Queued(task) => !task.needs_run || slots < slots_max,
        }
    }
}

/// The lanes in the order in which they last got a slot. It outlives a pass, because slots become free one at a time.
#[derive(Default)]
pub(super) struct LaneRotation(Vec<Lane>);

impl LaneRotation {
    pub fn record_assignment(&mut self, lane: Lane) {
        self.0.retain(|served| *served != lane);
        self.0.push(lane);
    }

    /// The lane with the lowest rank is next.
    fn rank(&self, lane: Option<Lane>) -> Option<usize> {
        self.0.iter().position(|served| Some(*served) == lane)
    }
}

/// One owner's tasks in one pass, by lane.
#[derive(Default)]
pub(super) struct Candidates(BTreeMap<Option<Lane>, VecDeque<Candidate>>);

impl Candidates {
    pub fn push(&mut self, candidate: Candidate) {
        let lane = self.0.entry(candidate.lane()).or_default();
        lane.push_back(candidate);
    }

    /// Removes the next task that the owner's quota allows, and those before it in its lane.
    pub fn pop(
        &mut self,
        rotation: &LaneRotation,
        slots: usize,
        slots_max: usize,
    ) -> Option<Candidate> {
        loop {
            let lanes = self.0.iter_mut().filter(|(_, tasks)| !tasks.is_empty());
            let (_, tasks) = lanes.min_by_key(|(lane, _)| rotation.rank(**lane))?;
            let next = std::iter::from_fn(|| tasks.pop_front())
                .find(|task| task.is_within_quota(slots, slots_max));
            if next.is_some() {
                return next;
            }
        }
    }
}
