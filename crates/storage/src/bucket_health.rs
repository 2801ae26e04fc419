//! Tracks a bucket's health from the latest result of each kind of request.

use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

use super::bucket_error::{BucketError, BucketOperation};

/// An ongoing failure of one kind of request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketFailure {
    /// The time of the first failure since the last success.
    pub since: SystemTime,
    /// The latest error message.
    pub why: String,
}

/// The failure state of each kind of request. They are separate because writes can fail while reads succeed.
#[derive(Debug, Default)]
pub(super) struct Health(Mutex<[Option<BucketFailure>; BucketOperation::ALL.len()]>);

impl Health {
    /// Records a request's result and returns it unchanged.
    pub fn record<T>(
        &self,
        doing: BucketOperation,
        went: Result<T, BucketError>,
    ) -> Result<T, BucketError> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let of_kind = &mut all[doing as usize];
        match &went {
            // A cold object says nothing about the others.
            Ok(_) | Err(BucketError::ColdStorage { .. }) => *of_kind = None,
            Err(error) => {
                let before = of_kind.take().map(|failing| failing.since);
                *of_kind = Some(BucketFailure {
                    since: before.unwrap_or_else(SystemTime::now),
                    why: error.to_string(),
                });
            }
        }
        went
    }

    /// Whether the last request of a kind failed.
    pub fn fails(&self, operation: BucketOperation) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)[operation as usize].is_some()
    }

    /// Returns the failure that has lasted the longest.
    pub fn failing(&self) -> Option<BucketFailure> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().flatten().min_by_key(|it| it.since).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_persists_until_same_operation_succeeds() {
        let health = Health::default();
        let bucket = || "heaps".to_owned();
        let fail = |doing| {
            let failed = Err::<(), _>(BucketError::NoBucket { bucket: bucket() });
            health
                .record(doing, failed)
                .expect_err("the error is passed through");
        };
        fail(BucketOperation::Writing);
        let since = health.failing().expect("it fails").since;
        fail(BucketOperation::Writing);
        health
            .record(BucketOperation::Reading, Ok(()))
            .expect("it works");
        assert_eq!(health.failing().expect("it fails").since, since);
        health
            .record(BucketOperation::Writing, Ok(()))
            .expect("it works");
        assert_eq!(health.failing(), None);
    }
}
