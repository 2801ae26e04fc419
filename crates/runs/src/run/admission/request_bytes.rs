//! Bounds the memory held by queued and running requests.

use common::caller::Owner;
use common::fair_semaphore::{FairPermit, FairSemaphore};

use super::Admission;
use crate::metrics;
use crate::run::error::Error;

/// The budget for the code and input of queued and running requests, per run slot.
const REQUEST_BYTES_PER_RUN: usize = 16 << 20;
/// The minimum total budget.
const REQUEST_BYTES_MIN: usize = 64 << 20;

/// Creates the budget of a node with `runs_max` run slots. Each permit is one byte.
pub(super) fn budget(runs_max: usize) -> FairSemaphore {
    FairSemaphore::new(REQUEST_BYTES_MIN.max(runs_max * REQUEST_BYTES_PER_RUN))
}

impl Admission {
    /// Reserves memory for a request, whichever queue it waits in, or rejects it. A lone request is always accepted.
    pub fn hold(&self, owner: &Owner, bytes: usize) -> Result<FairPermit, Error> {
        let bytes_max = self.request_bytes.capacity();
        let permit = self
            .request_bytes
            .try_acquire_many(owner, bytes.min(bytes_max));
        permit.ok_or_else(|| {
            metrics::execution_refused();
            Error::QueueLarge {
                mb_max: bytes_max as u64 >> 20,
                retry_after_ms: self.retry_after_ms(),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::ReleasedRunLimits;
    use super::*;

    #[test]
    fn bounds_memory_of_admitted_requests() {
        let away = ReleasedRunLimits {
            runs_max: 0,
            bytes_max: 0,
        };
        let admission = Admission::new(1, 200, away);
        let owner = Owner::default();
        let larger = admission
            .hold(&owner, 2 * REQUEST_BYTES_MIN)
            .expect("a lone request is accepted");
        assert!(admission.hold(&owner, 1).is_err());
        assert!(
            admission
                .hold(&Owner::of_record("other"), REQUEST_BYTES_PER_RUN)
                .is_ok()
        );
        drop(larger);
        let half = REQUEST_BYTES_MIN / 2;
        let both = [half; 2].map(|bytes| admission.hold(&owner, bytes).expect("within the budget"));
        assert!(admission.hold(&owner, 1).is_err());
        drop(both);
        assert!(admission.hold(&owner, half).is_ok());
    }
}
