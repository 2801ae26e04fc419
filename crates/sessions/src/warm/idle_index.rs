//! The idle processes in the order of `sessions::eviction`. Choosing a victim visits each owner, not each process.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use common::caller::Owner;
use supervisor::EngineId;

use crate::eviction::Shortage;
use crate::{HeapId, SessionId};

/// Where the pool holds an idle process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProcessKey {
    Session(SessionId),
    Branch(HeapId),
}

/// A heap file, which counts once for each owner whose processes map it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct MappedFile {
    pub address: usize,
    pub bytes: u64,
}

/// What eviction needs to know about a process.
#[derive(Clone, Copy)]
pub(super) struct IdleProcess {
    pub key: ProcessKey,
    /// Logical time of the last use, which no two processes share.
    pub used: u64,
    pub engine: EngineId,
    /// Whether the process was restored only for an inspection.
    pub is_inspected: bool,
    /// Whether the process keeps a template's file mapped for new sessions.
    pub is_template: bool,
    /// The process's memory, without `file`.
    pub bytes: u64,
    pub file: Option<MappedFile>,
}

/// The index. No other lock is taken under its lock, so a process may be dropped anywhere. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct IdleIndex(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    owners: HashMap<Owner, Holdings>,
    inspected: BTreeMap<u64, IdleProcess>,
}

/// One owner's idle processes.
#[derive(Default)]
struct Holdings {
    processes: BTreeMap<u64, IdleProcess>,
    /// The number of processes that map each file.
    files: HashMap<MappedFile, usize>,
    bytes: u64,
}

/// Keeps a process in the index until it is dropped.
pub(super) struct IdleGuard {
    index: IdleIndex,
    owner: Owner,
    pub key: ProcessKey,
    pub used: u64,
}

/// For each owner, the logical time from which a search continues.
#[derive(Default)]
pub(super) struct Cursor(HashMap<Owner, u64>);

impl IdleIndex {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn insert(&self, owner: Owner, process: IdleProcess) -> IdleGuard {
        let mut state = self.state();
        if process.is_inspected {
            state.inspected.insert(process.used, process);
        }
        state
            .owners
            .entry(owner.clone())
            .or_default()
            .insert(process);
        IdleGuard {
            index: self.clone(),
            owner,
            key: process.key,
            used: process.used,
        }
    }

    /// Returns the least recently used of the inspected processes, if there are at least `count_min`.
    pub fn oldest_inspected(&self, count_min: usize) -> Option<IdleProcess> {
        let state = self.state();
        let (_, oldest) = state.inspected.first_key_value()?;
        (state.inspected.len() >= count_min).then_some(*oldest)
    }

    /// Returns the next process in eviction order that is eligible, and moves `cursor` past it.
    pub fn next_victim(
        &self,
        shortage: Shortage,
        cursor: &mut Cursor,
        is_eligible: &dyn Fn(&IdleProcess) -> bool,
    ) -> Option<IdleProcess> {
        let state = self.state();
        let candidates = state.owners.iter().filter_map(|(owner, holdings)| {
            let start = cursor.0.get(owner).copied().unwrap_or(0);
            let mut remaining = holdings.processes.range(start..);
            let (_, oldest) = remaining.find(|(_, process)| is_eligible(process))?;
            let held = match shortage {
                Shortage::Entries => holdings.processes.len() as u64,
                Shortage::Bytes => holdings.bytes,
            };
            Some((held, owner, oldest))
        });
        let (_, owner, victim) =
            candidates.max_by_key(|(held, _, oldest)| (*held, Reverse(oldest.used)))?;
        cursor.0.insert(owner.clone(), victim.used + 1);
        Some(*victim)
    }
}

impl Holdings {
    fn insert(&mut self, process: IdleProcess) {
        self.processes.insert(process.used, process);
        self.bytes += process.bytes;
        if let Some(file) = process.file {
            let mappings = self.files.entry(file).or_default();
            *mappings += 1;
            if *mappings == 1 {
                self.bytes += file.bytes;
            }
        }
    }

    fn remove(&mut self, used: u64) {
        let Some(process) = self.processes.remove(&used) else {
            return;
        };
        self.bytes -= process.bytes;
        if let Some(file) = process.file
            && let Some(mappings) = self.files.get_mut(&file)
        {
            *mappings -= 1;
            if *mappings == 0 {
                self.files.remove(&file);
                self.bytes -= file.bytes;
            }
        }
    }
}

impl Drop for IdleGuard {
    fn drop(&mut self) {
        let mut state = self.index.state();
        state.inspected.remove(&self.used);
        if let Some(holdings) = state.owners.get_mut(&self.owner) {
            holdings.remove(self.used);
            if holdings.processes.is_empty() {
                state.owners.remove(&self.owner);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn insert(index: &IdleIndex, owner: &str, used: u64, file_bytes: u64) -> IdleGuard {
        let process = IdleProcess {
            key: ProcessKey::Session(SessionId([0; 16])),
            used,
            engine: EngineId([0; 32]),
            is_inspected: false,
            is_template: false,
            bytes: 1,
            file: Some(MappedFile {
                address: 1,
                bytes: file_bytes,
            }),
        };
        index.insert(Owner::of_record(owner), process)
    }

    #[test]
    fn orders_by_holdings_and_counts_a_file_once() {
        let index = IdleIndex::default();
        let order = |shortage| -> Vec<u64> {
            let mut cursor = Cursor::default();
            std::iter::from_fn(|| index.next_victim(shortage, &mut cursor, &|_| true))
                .map(|victim| victim.used)
                .collect()
        };
        let small = insert(&index, "a", 0, 1);
        let large = insert(&index, "a", 1, 20);
        let forks = [2, 3, 4].map(|used| insert(&index, "b", used, 10));
        assert_eq!(order(Shortage::Entries), [2, 3, 4, 0, 1]);
        assert_eq!(order(Shortage::Bytes), [0, 1, 2, 3, 4]);
        drop(large);
        assert_eq!(order(Shortage::Bytes), [2, 3, 4, 0]);
        drop((small, forks));
        assert!(index.state().owners.is_empty());
    }

    #[test]
    fn visits_one_process_of_each_owner() {
        let index = IdleIndex::default();
        let _guards: Vec<_> = (0..1000).map(|used| insert(&index, "a", used, 0)).collect();
        let visits = Cell::new(0);
        let victim = index.next_victim(Shortage::Entries, &mut Cursor::default(), &|_| {
            visits.set(visits.get() + 1);
            true
        });
        assert_eq!(victim.map(|process| process.used), Some(0));
        assert_eq!(visits.get(), 1);
    }
}
