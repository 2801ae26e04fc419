//! Lets a maintenance step continue past the blobs that fail, so that one of them cannot keep it from the others.

use storage::BlobError;

use super::{Blobs, Error};

/// The first failure that a step has skipped.
#[derive(Default)]
pub(super) struct SkippedFailure(Option<Error>);

impl SkippedFailure {
    /// Takes the result for one blob, and passes on only a failure that would affect every blob.
    pub async fn note(&mut self, blobs: &Blobs, result: Result<(), Error>) -> Result<(), Error> {
        let Err(error) = result else {
            return Ok(());
        };
        let is_isolated = match (&error, &blobs.0.bucket) {
            (Error::Store(BlobError::Bucket(_)) | Error::NotDurable { .. }, Some(bucket)) => {
                bucket.blobs.bucket().check().await.is_ok()
            }
            (Error::Store(_), _) => true,
            _ => false,
        };
        if !is_isolated {
            return Err(error);
        }
        self.0.get_or_insert(error);
        Ok(())
    }

    /// Returns the skipped failure, once the step has reached all blobs.
    pub fn finish(self) -> Result<(), Error> {
        self.0.map_or(Ok(()), Err)
    }
}
