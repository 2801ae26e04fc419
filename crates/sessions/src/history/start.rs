//! Finds the state in which a session's history began, which callers name as run 0.

use base::erased::boxed;
use cluster::proto::SessionRecord;

use crate::{Error, HeapId, Sessions};

/// The beginning of a history. A fork shares that of its source.
pub(super) enum Start {
    Empty,
    /// A template, whose own runs have the first numbers.
    Template {
        heap: HeapId,
        runs: u64,
    },
    /// A template that a durable program has cut from the history.
    Removed {
        first: u64,
    },
}

impl Sessions {
    #[boxed]
    pub(super) async fn start_of(&self, record: &SessionRecord) -> Result<Start, Error> {
        let mut next = HeapId::head_of(record)?;
        while let Some(heap) = next {
            let commit = self.commit_at(heap).await?;
            let Some(template) = &commit.template else {
                break;
            };
            let Some(heap) = HeapId::from_bytes(&template.heap_id) else {
                let oldest = self.inner.cluster.state().ancestor(commit, 1).await?;
                return Ok(Start::Removed {
                    first: oldest.number,
                });
            };
            let base = self.commit_at(heap).await?;
            if base.session_id != record.id {
                let runs = base.number;
                return Ok(Start::Template { heap, runs });
            }
            // One of the session's own heaps has become a template.
            next = HeapId::parent_of(&base)?;
        }
        Ok(Start::Empty)
    }
}
