//! Walks a history from a heap to its first commit.

use cluster::proto::CommitRecord;
use cluster::state::StateReader;
use stored_data::internal_error::RecordKey;

use crate::{Error, HeapId};

/// Maximum number of commits per read. Most walks are short, so the first reads are smaller.
const BATCH_MAX: usize = 256;

/// A heap's commit and its ancestors, newest first.
pub struct Ancestors<'a> {
    state: &'a StateReader,
    next: Vec<u8>,
    batch: std::vec::IntoIter<CommitRecord>,
    batch_size: usize,
}

impl<'a> Ancestors<'a> {
    /// Starts at the commit of `heap`.
    pub fn of(state: &'a StateReader, heap: &[u8]) -> Self {
        Self {
            state,
            next: heap.to_vec(),
            batch: Vec::new().into_iter(),
            batch_size: 1,
        }
    }

    /// Returns the next commit. A missing commit is an error, so that a partial walk never counts as complete.
    pub async fn next(&mut self) -> Result<Option<CommitRecord>, Error> {
        let Some(heap) = HeapId::from_record(RecordKey::Commit(&self.next), "heap_id", &self.next)?
        else {
            return Ok(None);
        };
        if self.batch.as_slice().is_empty() {
            let batch = self
                .state
                .commits_since_image(&heap.0, self.batch_size)
                .await?;
            self.batch = batch.into_iter();
            self.batch_size = (self.batch_size * 4).min(BATCH_MAX);
        }
        let commit = self.batch.next().ok_or(Error::HeapNotFound { heap })?;
        self.next.clone_from(&commit.parent);
        Ok(Some(commit))
    }
}
