//! Tracks the chains of commits that are not packed yet, and decides when each is due.

use std::collections::HashMap;
use std::time::Instant;

use cluster::state::{InlineCommit, PACKED_COMMITS_MAX};
use common::config::HistoryConfig;

/// Maximum number of tracked chains.
const CHAINS_MAX: usize = 100_000;

/// Consecutive inline commits of one session and owner.
struct Chain {
    author: (Vec<u8>, String),
    commits: usize,
    bytes: usize,
    due: Instant,
}

/// The chains, by the heap of their newest commit.
pub(super) struct Backlog {
    config: HistoryConfig,
    chains: HashMap<Vec<u8>, Chain>,
}

impl Backlog {
    pub fn new(config: HistoryConfig) -> Self {
        Self {
            config,
            chains: HashMap::new(),
        }
    }

    pub fn is_full(&self) -> bool {
        self.chains.len() >= CHAINS_MAX
    }

    pub fn add(&mut self, commit: InlineCommit, now: Instant) {
        let mut chain = Chain {
            author: (commit.session_id, commit.owner),
            commits: 1,
            bytes: commit.bytes,
            due: now + self.config.pack_after(),
        };
        if let Some(earlier) = self.chains.get(&commit.parent)
            && earlier.author == chain.author
        {
            chain.commits += earlier.commits;
            chain.bytes += earlier.bytes;
            chain.due = earlier.due;
            self.chains.remove(&commit.parent);
        }
        // A pack can be twice as large, so the commits that arrive until the next round still fit.
        if chain.bytes >= self.config.pack_bytes() || chain.commits >= PACKED_COMMITS_MAX / 2 {
            chain.due = chain.due.min(now);
        }
        self.chains.insert(commit.heap, chain);
    }

    /// Adds a chain that is due at a given time.
    pub fn requeue(&mut self, heap: Vec<u8>, due: Instant) {
        let chain = Chain {
            author: Default::default(),
            commits: 0,
            bytes: 0,
            due,
        };
        self.chains.insert(heap, chain);
    }

    /// Removes up to `limit` chains that are due, and returns their newest heaps. The longest due come first, so that
    /// chains which fail repeatedly displace no others.
    pub fn take_due(&mut self, now: Instant, limit: usize) -> Vec<Vec<u8>> {
        let is_full = self.is_full();
        let chains = self.chains.iter().map(|(heap, chain)| (chain.due, heap));
        let mut due: Vec<_> = chains.filter(|(due, _)| is_full || *due <= now).collect();
        if due.len() > limit {
            due.select_nth_unstable(limit);
            due.truncate(limit);
        }
        let heaps: Vec<_> = due.into_iter().map(|(_, heap)| heap.clone()).collect();
        for heap in &heaps {
            self.chains.remove(heap);
        }
        heaps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_is_due_by_its_size_or_its_oldest_commit() {
        let config = HistoryConfig::default();
        let commit = |heap: u8, session: u8, bytes| InlineCommit {
            delta_blob: Vec::new(),
            heap: vec![heap],
            parent: vec![heap - 1],
            session_id: vec![session],
            owner: String::new(),
            bytes,
        };
        let start = Instant::now();
        let later = start + config.pack_after() / 2;
        let mut backlog = Backlog::new(config);
        backlog.add(commit(1, 1, 10), start);
        backlog.add(commit(2, 1, 10), later);
        // A fork starts its own chain.
        backlog.add(commit(3, 2, config.pack_bytes() - 1), later);
        assert!(backlog.take_due(later, 9).is_empty());
        backlog.add(commit(4, 2, 1), later);
        assert_eq!(backlog.take_due(later, 9), [[4]]);
        assert_eq!(backlog.take_due(start + config.pack_after(), 9), [[2]]);
        assert!(backlog.chains.is_empty());
    }

    #[test]
    fn failing_chains_displace_no_others() {
        let mut now = Instant::now();
        let mut backlog = Backlog::new(HistoryConfig::default());
        for heap in 0..200 {
            backlog.requeue(vec![heap], now);
        }
        let mut tried = std::collections::HashSet::new();
        for _ in 0..20 {
            now += std::time::Duration::from_secs(1);
            for heap in backlog.take_due(now, 10) {
                tried.insert(heap.clone());
                backlog.requeue(heap, now);
            }
        }
        assert_eq!(tried.len(), 200);
    }
}
