//! A state that stands by itself, so that the history before it can go.

use std::collections::BTreeSet;

use bytes::Bytes;
use cluster::state::PACKS_MAX;

use super::{Error, HeapId, Inner};
use crate::storage::BlobId;

/// What a commit without a parent has to have.
pub(super) struct Whole {
    /// From the engine's base image.
    pub delta: (BlobId, Bytes),
    /// All that its history has named: only its process knows which of them files still need.
    pub packs: Vec<BlobId>,
}

impl Inner {
    /// What a run has made of a heap, with the packs that it has added. Where that can't be had the history stays.
    pub(super) async fn whole(
        &self,
        parent: HeapId,
        delta: Bytes,
        packs: &[BlobId],
    ) -> Option<Whole> {
        let whole = async {
            let packs = self.packs_until(parent, packs).await?;
            let (_, delta) = self.image(parent, Some(delta)).await?;
            let delta = BlobId::of_large(delta.into()).await;
            Ok::<_, Error>(Whole { delta, packs })
        };
        let warn = |error: &Error| tracing::warn!(heap = %parent, %error, "old steps of a task are not let go");
        whole.await.inspect_err(warn).ok()
    }

    async fn packs_until(&self, heap: HeapId, more: &[BlobId]) -> Result<Vec<BlobId>, Error> {
        let mut packs: BTreeSet<_> = more.iter().copied().collect();
        let mut next = Some(heap);
        while let Some(heap) = next {
            let commit = self.cluster.state().commit(&heap.0).await?;
            let commit = commit.ok_or(Error::HeapNotFound { heap })?;
            for pack in &commit.packs {
                packs.insert(BlobId::try_from(&pack[..]).map_err(|_| Error::Record)?);
            }
            if packs.len() > PACKS_MAX {
                let reason = format!("its files have had more than {PACKS_MAX} blobs").into();
                return Err(Error::Unavailable { reason });
            }
            next = HeapId::from_record(&commit.parent)?;
        }
        Ok(packs.into_iter().collect())
    }
}
