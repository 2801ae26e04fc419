//! Decides what happens to a run whose session changed while it was running. If another node took the session over,
//! the run had no effect and is retried there. If the session was reset or deleted, the run is not retried, because
//! that operation was meant to discard it.

use std::pin::pin;
use std::time::{Duration, Instant};

use cluster::proto::SessionRecord;
use futures::future::{Either, select};

use crate::{CLAIM_TIMEOUT, Error, Fence, HeapId, Inner, SessionClaim, SessionId};

/// A run that lasts this long verifies its session's head. This node may learn late of a change that preceded the run,
/// and the run must then be retried after that change. A shorter run can always be treated as having started later.
const HEAD_CHECK_DELAY: Duration = Duration::from_millis(100);

/// The session state that a run starts from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    pub claim: SessionClaim,
    /// The starting heap, as far as this node knows.
    pub heap: Option<HeapId>,
}

impl Start {
    /// Checks that the session is still at this starting point. The fence alone is not enough: this node may apply
    /// its own commits late, in which case the run started from an outdated heap.
    fn confirm(&self, record: &SessionRecord) -> Option<ConfirmedHead> {
        let is_unchanged = Fence(record.fence) == self.claim.fence
            && record.heap_id == HeapId::to_record(self.heap);
        is_unchanged.then_some(ConfirmedHead {
            id: self.claim.id,
            claimed_ms: record.claimed_ms,
        })
    }
}

/// Evidence that a session was still at a run's starting point while the run was in progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConfirmedHead {
    id: SessionId,
    /// The time of the claim. A new claim increases it, whereas a reset leaves it unchanged.
    claimed_ms: u64,
}

impl Inner {
    /// Waits for a run to finish. For a long run, also returns whether the session was still at the starting point
    /// while the run was in progress.
    pub(crate) async fn run_with_head_check<T>(
        &self,
        start: Option<Start>,
        run: impl Future<Output = T>,
    ) -> (T, Option<ConfirmedHead>) {
        let check = pin!(self.check_head(start));
        match select(pin!(run), check).await {
            Either::Left((output, _)) => (output, None),
            Either::Right((confirmed_head, run)) => (run.await, confirmed_head),
        }
    }

    async fn check_head(&self, start: Option<Start>) -> Option<ConfirmedHead> {
        let start = start?;
        loop {
            tokio::time::sleep(HEAD_CHECK_DELAY).await;
            let deadline = Instant::now() + CLAIM_TIMEOUT;
            // Boxed because this path is rare and its future is large.
            let Ok(state) = Box::pin(self.cluster.linearizable(deadline)).await else {
                continue;
            };
            return start.confirm(&state.session(&start.claim.id.0).await.ok()??);
        }
    }

    /// Determines why a run was rejected after its session changed: a deletion, a reset or a takeover.
    pub(crate) async fn rejection_cause(&self, confirmed_head: ConfirmedHead) -> Error {
        let deadline = Instant::now() + CLAIM_TIMEOUT;
        let state = match self.cluster.linearizable(deadline).await {
            Ok(state) => state,
            Err(error) => return error.into(),
        };
        match state.session(&confirmed_head.id.0).await {
            Ok(None) => Error::Deleted,
            Ok(Some(record)) if record.claimed_ms == confirmed_head.claimed_ms => Error::Reset,
            Ok(Some(_)) => Error::Moved,
            Err(error) => error.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_start_is_not_confirmed() {
        let start = Start {
            claim: SessionClaim {
                id: SessionId([1; 16]),
                fence: Fence(7),
            },
            heap: Some(HeapId([2; 32])),
        };
        let there = SessionRecord {
            fence: 7,
            heap_id: vec![2; 32],
            claimed_ms: 5,
            ..SessionRecord::default()
        };
        assert_eq!(
            start
                .confirm(&there)
                .map(|confirmed_head| confirmed_head.claimed_ms),
            Some(5)
        );

        // This node's own last commit, which it had not applied when the run started.
        let ahead = SessionRecord {
            heap_id: vec![3; 32],
            ..there.clone()
        };
        assert!(start.confirm(&ahead).is_none());
        let claimed_anew = SessionRecord { fence: 8, ..there };
        assert!(start.confirm(&claimed_anew).is_none());
    }
}
