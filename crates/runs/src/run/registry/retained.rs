//! The finished executions by owner, so that the owner who retains the most loses one first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use common::caller::Owner;

use crate::run::record::{ExecutionRecord, Retention};

pub(super) struct RetainedExecution {
    pub record: Arc<ExecutionRecord>,
    pub expires: Instant,
    pub bytes: u64,
}

/// What the registry has too much of.
#[derive(Clone, Copy)]
pub(super) enum Measure {
    Bytes,
    Count,
}

const MEASURES: [Measure; 2] = [Measure::Bytes, Measure::Count];

/// An owner's usage, and the age of the execution that they would lose next.
type Rank = (u64, Reverse<u64>);

#[derive(Default)]
pub(super) struct RetainedExecutions {
    owners: HashMap<Owner, OwnerExecutions>,
    /// The owners, ordered by each [`Measure`]. A full registry evicts for every run, so it must not scan them.
    rankings: [BTreeMap<Rank, Owner>; MEASURES.len()],
}

/// One owner's executions, in order of completion.
#[derive(Default)]
struct OwnerExecutions {
    /// Those whose caller has received the result.
    answered: VecDeque<RetainedExecution>,
    /// Those that a caller will fetch later, or that have an idempotency key.
    awaited: VecDeque<RetainedExecution>,
    bytes: u64,
}

impl OwnerExecutions {
    fn push(&mut self, retained: RetainedExecution) {
        self.bytes += retained.bytes;
        if retained.record.key.is_some() || retained.record.retention == Retention::Awaited {
            self.awaited.push_back(retained);
        } else {
            self.answered.push_back(retained);
        }
    }

    fn pop(&mut self) -> Option<RetainedExecution> {
        let retained = self
            .answered
            .pop_front()
            .or_else(|| self.awaited.pop_front())?;
        self.bytes -= retained.bytes;
        Some(retained)
    }

    fn rank(&self, measure: Measure) -> Option<Rank> {
        let next = self.answered.front().or(self.awaited.front())?;
        let usage = match measure {
            Measure::Bytes => self.bytes,
            Measure::Count => (self.answered.len() + self.awaited.len()) as u64,
        };
        Some((usage, Reverse(next.record.order)))
    }

    fn expire(&mut self, now: Instant, expired: &mut Vec<RetainedExecution>) {
        let start = expired.len();
        let due = self
            .answered
            .partition_point(|retained| retained.expires <= now);
        expired.extend(self.answered.drain(..due));
        // This queue mixes two retention periods, so every entry must be checked.
        for retained in std::mem::take(&mut self.awaited) {
            if retained.expires <= now {
                expired.push(retained);
            } else {
                self.awaited.push_back(retained);
            }
        }
        self.bytes -= expired[start..]
            .iter()
            .map(|retained| retained.bytes)
            .sum::<u64>();
    }
}

impl RetainedExecutions {
    pub fn push(&mut self, retained: RetainedExecution) {
        let owner = retained.record.owner.clone();
        self.update(&owner, |executions| executions.push(retained));
    }

    /// Takes the oldest execution of the owner with the highest usage, preferring those whose caller has the result.
    pub fn pop(&mut self, measure: Measure) -> Option<RetainedExecution> {
        let owner = self.rankings[measure as usize]
            .values()
            .next_back()?
            .clone();
        self.update(&owner, OwnerExecutions::pop)
    }

    /// Takes the executions whose retention period has passed.
    pub fn take_expired(&mut self, now: Instant) -> Vec<RetainedExecution> {
        let mut expired = Vec::new();
        let owners: Vec<Owner> = self.owners.keys().cloned().collect();
        for owner in &owners {
            self.update(owner, |executions| executions.expire(now, &mut expired));
        }
        expired
    }

    /// Takes the executions that match, whatever their age.
    pub fn take_matching(
        &mut self,
        matches: impl Fn(&ExecutionRecord) -> bool,
    ) -> Vec<RetainedExecution> {
        let mut taken = Vec::new();
        let owners: Vec<Owner> = self.owners.keys().cloned().collect();
        for owner in &owners {
            self.update(owner, |executions| {
                let previous = std::mem::take(executions);
                for retained in previous.answered.into_iter().chain(previous.awaited) {
                    if matches(&retained.record) {
                        taken.push(retained);
                    } else {
                        executions.push(retained);
                    }
                }
            });
        }
        taken
    }

    /// Changes an owner's executions, and keeps the rankings consistent with them.
    fn update<T>(&mut self, owner: &Owner, change: impl FnOnce(&mut OwnerExecutions) -> T) -> T {
        let executions = self.owners.entry(owner.clone()).or_default();
        for measure in MEASURES {
            if let Some(rank) = executions.rank(measure) {
                self.rankings[measure as usize].remove(&rank);
            }
        }
        let result = change(executions);
        for measure in MEASURES {
            if let Some(rank) = executions.rank(measure) {
                self.rankings[measure as usize].insert(rank, owner.clone());
            }
        }
        if executions.answered.is_empty() && executions.awaited.is_empty() {
            self.owners.remove(owner);
        }
        result
    }
}
