//! The memory for restoring heaps. A restore waits for its share of what concurrent restores may use, and then until
//! the node has that memory.

use supervisor::memory_budget::{MemoryBudget, MemoryClaim, RestoreTurn};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::Error;

/// Concurrent restores may together use the node's memory divided by this value.
const SHARE: u64 = 4;
/// One heap may use the node's memory divided by this value, because the node and the process each hold a copy.
const LARGEST_SHARE: u64 = 2;

/// A smaller read does not wait.
const LARGE_READ_BYTES: u64 = 16 << 20;
/// A run needs about this multiple of its session's deltas: for them, for the heap, and for its own work.
const RUN_BYTES_PER_DELTA_BYTE: u64 = 3;
/// Why a restore fails that the node's memory cannot hold.
pub const NO_MEMORY: &str =
    "the node has too little free memory to restore the heap; retry later, or give it more memory";

/// The memory budget that restores share.
pub struct RestoreBudget {
    node: MemoryBudget,
    free_mb: Semaphore,
    together_mb: u32,
    /// The largest heap that this node can restore.
    pub largest: HeapSizeLimit,
}

/// The maximum memory that one heap may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeapSizeLimit {
    mb: u64,
}

impl HeapSizeLimit {
    /// For a heap that this machine has built.
    pub const UNLIMITED: Self = Self { mb: u64::MAX };

    /// Checks that a heap of `bytes` fits.
    ///
    /// # Errors
    /// Returns [`Error::TooLarge`] if the size exceeds the limit.
    pub fn fits(self, bytes: u64) -> Result<(), Error> {
        let (mb, mb_max) = (bytes >> 20, self.mb);
        match mb > mb_max {
            true => Err(Error::TooLarge { mb, mb_max }),
            false => Ok(()),
        }
    }
}

impl RestoreBudget {
    /// Creates the budget for a node that may use `memory_bytes` of memory.
    pub fn new(memory_bytes: u64, node: MemoryBudget) -> Self {
        let memory_mb = memory_bytes >> 20;
        let together_mb = u32::try_from(memory_mb / SHARE).unwrap_or(u32::MAX).max(1);
        let permits = (together_mb as usize).min(Semaphore::MAX_PERMITS);
        Self {
            node,
            free_mb: Semaphore::new(permits),
            together_mb,
            largest: HeapSizeLimit {
                mb: memory_mb / LARGEST_SHARE,
            },
        }
    }

    /// Waits until the node can read deltas of `bytes`. The first large read also waits for the run's `turn`.
    pub async fn before_read(
        &self,
        bytes: u64,
        turn: &mut Option<RestoreTurn<'_>>,
    ) -> Result<Option<MemoryClaim>, Error> {
        if bytes < LARGE_READ_BYTES {
            return Ok(None);
        }
        if let Some(turn) = turn.take() {
            turn.wait(bytes.saturating_mul(RUN_BYTES_PER_DELTA_BYTE))
                .await;
        }
        self.take_exactly(bytes).await.map(Some)
    }

    /// Reserves memory for work that cannot pause. Fails if it would endanger the node.
    pub async fn take_exactly(&self, bytes: u64) -> Result<MemoryClaim, Error> {
        let claim = self.node.reserve_exactly(bytes).await;
        claim.ok_or_else(|| Error::Unavailable {
            reason: NO_MEMORY.into(),
        })
    }

    /// Reserves memory for optional work without waiting. Returns `None` unless the full amount is free.
    pub fn try_take(&self, bytes: u64) -> Option<SemaphorePermit<'_>> {
        let mb = u32::try_from((bytes >> 20) + 1).ok()?;
        let permit = self.free_mb.try_acquire_many(mb).ok()?;
        self.node.has_room(bytes).then_some(permit)
    }

    /// Waits until `bytes` of memory are free and reserves them. A request larger than the budget takes all of it.
    pub async fn take(&self, bytes: u64) -> (SemaphorePermit<'_>, MemoryClaim) {
        let mb = u32::try_from((bytes >> 20) + 1).unwrap_or(u32::MAX);
        let permit = self.free_mb.acquire_many(mb.min(self.together_mb));
        let permit = permit.await.expect("the semaphore is never closed");
        (permit, self.node.reserve(bytes).await)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn waits_for_budget_and_rejects_oversized_heap() {
        let budget = RestoreBudget::new(400 << 20, MemoryBudget::start(Default::default()));
        let take = |mb: u64| budget.take(mb << 20);

        let both = (take(40).await, take(40).await);
        assert!(take(40).now_or_never().is_none());
        assert!(budget.try_take(40 << 20).is_none() && budget.try_take(1 << 20).is_some());
        drop(both);
        assert!(budget.try_take(1000 << 20).is_none());
        let alone = take(101).await;
        assert!(take(0).now_or_never().is_none());
        drop(alone);
        assert!(take(0).now_or_never().is_some());

        assert_eq!(budget.largest.fits(200 << 20), Ok(()));
        let too_large = Error::TooLarge {
            mb: 201,
            mb_max: 200,
        };
        assert_eq!(budget.largest.fits(201 << 20), Err(too_large));
    }
}
