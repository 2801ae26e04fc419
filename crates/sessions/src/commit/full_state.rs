//! Builds self-contained commits, so that the history before them can be garbage collected.

use std::collections::BTreeSet;

use bytes::Bytes;
use cluster::state::PACKS_MAX;
use storage::BlobId;
use stored_data::internal_error::RecordKey;

use crate::{Error, HeapId, Inner};

/// The contents of a commit that has no parent.
pub(crate) struct FullState {
    /// The delta from the engine's base image.
    pub delta: (BlobId, Bytes),
    /// Every pack referenced in the history, because only the process knows which ones its files still need.
    pub packs: Vec<BlobId>,
}

impl Inner {
    /// Combines `parent` with a run's delta and new packs. Returns `None` on failure, and the history is retained.
    pub(crate) async fn full_state(
        &self,
        parent: HeapId,
        delta: Bytes,
        packs: &[BlobId],
    ) -> Option<FullState> {
        let full_state = async {
            let packs = self.packs_until(parent, packs).await?;
            let (_, delta) = self.image(parent, Some(delta)).await?;
            let delta = BlobId::of_large(delta.into()).await;
            Ok::<_, Error>(FullState { delta, packs })
        };
        let warn = |error: &Error| tracing::warn!(heap = %parent, %error, "failed to release a task's old steps");
        full_state.await.inspect_err(warn).ok()
    }

    pub(crate) async fn packs_until(
        &self,
        heap: HeapId,
        more: &[BlobId],
    ) -> Result<Vec<BlobId>, Error> {
        let mut packs: BTreeSet<_> = more.iter().copied().collect();
        let mut next = Some(heap);
        while let Some(heap) = next {
            let commit = self.cluster.state().commit(&heap.0).await?;
            let commit = commit.ok_or(Error::HeapNotFound { heap })?;
            for pack in &commit.packs {
                packs.insert(BlobId(RecordKey::Commit(&heap.0).id("packs", pack)?));
            }
            if packs.len() > PACKS_MAX {
                let reason =
                    format!("the history references more than {PACKS_MAX} file blobs").into();
                return Err(Error::Unavailable { reason });
            }
            next = HeapId::parent_of(&commit)?;
        }
        Ok(packs.into_iter().collect())
    }
}
