//! Garbage collection of unreferenced heaps and blobs, old idempotency keys and finished tasks.
//!
//! The leader checks the oldest row of each kind and proposes commands to remove expired rows, so that all nodes remove
//! the same ones.

use std::time::Duration;

use crate::proto::command::Kind;
use crate::proto::{CollectGarbage, ExpireIdempotencyKeys, ExpireTasks};
use crate::state::{KEY_TTL_MS, StateReader, StoreError, Table};

/// How long an unreferenced blob is retained, because a command that references it may be in flight.
const BLOB_GRACE: Duration = Duration::from_secs(3600);
/// Maximum number of items of each kind that one command removes.
const LIMIT: u32 = 256;
/// Maximum number of surplus tasks that one collection removes.
const SURPLUS_MAX: u64 = 25_600;

/// Maximum number of commands of each kind that are in flight. A node has at most 4,096 writes in flight, and each can
/// add one item of a kind, so one round trip of the log can remove as many items as it adds.
const COMMANDS_AT_ONCE_MAX: usize = 16;

/// Adapts the number of concurrent commands to the backlog.
///
/// A command waits for the log like any other write. With one in flight, collection would be limited to 256 items per
/// round trip, while the number of writes per round trip grows with the load.
#[derive(Debug)]
pub(crate) struct Pace {
    commands: usize,
}

impl Default for Pace {
    fn default() -> Self {
        Self { commands: 1 }
    }
}

impl Pace {
    /// Returns the commands of the next round.
    pub fn round(&self, due: &[Kind]) -> Vec<Kind> {
        let copies = due.iter().map(|kind| vec![kind.clone(); self.commands]);
        copies.flatten().collect()
    }

    /// Records how many items each command of a round has removed.
    pub fn record(&mut self, removed: &[u32]) {
        let full = removed.iter().filter(|count| **count >= LIMIT).count();
        self.commands = (2 * full).clamp(1, COMMANDS_AT_ONCE_MAX);
    }
}

/// Retention limits for data that is no longer in use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    /// How long unreferenced heaps are retained.
    pub heap_ttl: Duration,
    /// How long finished tasks are retained.
    pub task_ttl: Duration,
    /// Maximum number of finished tasks to retain.
    pub tasks_kept_max: u64,
}

impl Retention {
    fn blob_ttl(self) -> Duration {
        self.heap_ttl.min(BLOB_GRACE)
    }

    /// Returns the garbage collection commands that are due at `now_ms`.
    pub async fn due(self, state: &StateReader, now_ms: u64) -> Result<Vec<Kind>, StoreError> {
        let before = |ttl: Duration| now_ms.saturating_sub(ttl.as_millis() as u64);
        let (heaps, blobs) = (before(self.heap_ttl), before(self.blob_ttl()));
        let mut due = Vec::new();
        let is_due = |oldest: Option<u64>, before: u64| oldest.is_some_and(|it| it < before);
        let heap = is_due(state.oldest_ms(Table::LooseHeaps).await?, heaps);
        let blob = is_due(state.oldest_ms(Table::LooseBlobs).await?, blobs);
        let left = is_due(state.oldest_ms(Table::LeftHeapAges).await?, heaps);
        if heap || blob || left {
            due.push(Kind::CollectGarbage(CollectGarbage {
                heaps_before_ms: heaps,
                blobs_before_ms: blobs,
                limit: LIMIT,
            }));
        }
        let keys = now_ms.saturating_sub(KEY_TTL_MS);
        if is_due(state.oldest_ms(Table::IdempotencyAges).await?, keys) {
            due.push(Kind::ExpireIdempotencyKeys(ExpireIdempotencyKeys {
                before_ms: keys,
                limit: LIMIT,
            }));
        }
        let ended = before(self.task_ttl);
        if is_due(state.oldest_ms(Table::EndedTasks).await?, ended) {
            due.push(Kind::ExpireTasks(ExpireTasks {
                before_ms: ended,
                keep_max: u64::MAX,
                limit: LIMIT,
            }));
        }
        Ok(due)
    }

    /// Returns the commands that remove the finished tasks over the limit, from the owners who have the most.
    pub async fn surplus(self, state: &StateReader) -> Result<Vec<Kind>, StoreError> {
        let finished = state.task_counts().await?.ended;
        let surplus = finished
            .saturating_sub(self.tasks_kept_max)
            .min(SURPLUS_MAX);
        if surplus == 0 {
            return Ok(Vec::new());
        }
        if let Some(deletions) = state.surplus_tasks(surplus).await? {
            return Ok(deletions.into_iter().map(Kind::DeleteTask).collect());
        }
        let oldest = Kind::ExpireTasks(ExpireTasks {
            before_ms: 0,
            keep_max: self.tasks_kept_max,
            limit: LIMIT,
        });
        Ok(vec![oldest; surplus.div_ceil(LIMIT.into()) as usize])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collection_keeps_up_with_all_writes_in_flight() {
        let due = [Kind::CollectGarbage(CollectGarbage::default())];
        let mut pace = Pace::default();
        let mut backlog = 0;
        let mut run_round = |added: u32| {
            backlog += added;
            let mut removed = Vec::new();
            for _ in pace.round(&due) {
                removed.push(backlog.min(LIMIT));
                backlog -= backlog.min(LIMIT);
            }
            pace.record(&removed);
            (backlog, removed.len())
        };
        let backlogs: Vec<_> = (0..100).map(|_| run_round(4096).0).collect();
        assert_eq!(backlogs[99], backlogs[10], "the backlog must stop growing");
        let idle: Vec<_> = (0..10).map(|_| run_round(0)).collect();
        assert_eq!(idle[9], (0, 1));
    }
}
