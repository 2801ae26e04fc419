//! The eviction order of the caches that owners share: the owner who holds the most loses their oldest entry.

use std::cmp::Reverse;
use std::collections::HashMap;

use common::caller::Owner;

/// A cache entry that may be evicted.
pub struct Candidate<K> {
    pub key: K,
    pub owner: Owner,
    pub bytes: u64,
    /// Logical time of the last use.
    pub used: u64,
}

/// The limit that a cache has exceeded, which is also the measure of what an owner holds.
#[derive(Clone, Copy)]
pub enum Shortage {
    Entries,
    Bytes,
}

impl Shortage {
    /// Returns the exceeded limit, if there is one.
    pub fn of(has_too_many: bool, is_too_large: bool) -> Option<Self> {
        if is_too_large {
            Some(Self::Bytes)
        } else {
            has_too_many.then_some(Self::Entries)
        }
    }

    /// Chooses the entry to evict. Among owners who hold equally much, it is the least recently used one.
    pub fn victim<K>(self, candidates: impl IntoIterator<Item = Candidate<K>>) -> Option<K> {
        let candidates = Vec::from_iter(candidates);
        let mut held = HashMap::<Owner, u64>::new();
        for candidate in &candidates {
            *held.entry(candidate.owner.clone()).or_default() += match self {
                Self::Entries => 1,
                Self::Bytes => candidate.bytes,
            };
        }
        let rank = |candidate: &Candidate<K>| (held[&candidate.owner], Reverse(candidate.used));
        Some(candidates.into_iter().max_by_key(rank)?.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_the_oldest_entry_of_the_largest_owner() {
        // Each row has the owners and sizes from oldest to newest, and the index of the victim.
        for (shortage, entries, expected) in [
            (Shortage::Bytes, [("a", 1), ("a", 9), ("a", 1)], 0),
            (Shortage::Entries, [("a", 9), ("b", 1), ("b", 1)], 1),
            (Shortage::Bytes, [("a", 1), ("a", 1), ("b", 9)], 2),
            (Shortage::Entries, [("c", 1), ("b", 9), ("a", 1)], 0),
        ] {
            let candidates = (0..).zip(entries).map(|(used, (owner, bytes))| Candidate {
                key: used,
                owner: Owner::of_record(owner),
                bytes,
                used,
            });
            assert_eq!(shortage.victim(candidates), Some(expected), "{entries:?}");
        }
    }
}
