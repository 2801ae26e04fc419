//! The packs that a run may read, and those that its commit stores.

use std::collections::BTreeSet;
use std::sync::Arc;

use common::caller::Owner;
use futures::{StreamExt as _, TryStreamExt as _};
use storage::BlobId;
use stored_data::blobs::{PACK_BYTES_MAX, Pack, PackContents, ReferenceGuard};

use super::{Workspace, locked};
use crate::workspace::Failure;

impl Workspace {
    /// Creates a pack that is stored if the run is committed. May block.
    pub(super) fn stage_pack(&self, contents: &[u8]) -> Result<BlobId, Failure> {
        if !self.all.has_disk_space() {
            return Err(Failure::new("ENOSPC", "the node's disk is nearly full"));
        }
        if contents.len() > PACK_BYTES_MAX {
            return Err(Failure::io("a pack is too large"));
        }
        let pack = Pack::new(contents, self.encoding());
        let id = pack.id();
        locked(&self.staged).put(pack, &self.all.0.scratch, 2 * self.all.bytes_max())?;
        Ok(id)
    }

    /// Stages a command's output. The worker counts only the references to its own packs, so it could otherwise discard
    /// an identical pack that the command's files and the call journal still need.
    pub(crate) fn stage_command_pack(&self, contents: &[u8]) -> Result<BlobId, Failure> {
        let id = self.stage_pack(contents)?;
        locked(&self.staged).pin(id);
        Ok(id)
    }

    /// Whether a pack that one of the run's files has used will be in the history of its commit. A staged one is kept.
    pub async fn retain_pack(&self, id: BlobId) -> bool {
        if locked(&self.staged).pin(id) || locked(&self.inputs).0.packs.contains(&id) {
            return true;
        }
        let Some(heap) = self.start_heap.get() else {
            return false;
        };
        self.all
            .is_pack_in_history(Some(*heap), id)
            .await
            .unwrap_or(false)
    }

    /// Makes a stored pack readable by the run, and part of its commit. The run's owner must have access to it.
    pub fn refer_to_pack(&self, id: BlobId) {
        locked(&self.inputs).0.packs.insert(id);
    }

    /// Loads a pack that the run has received, written or inherited, and refuses any other.
    pub(crate) async fn pack(self: &Arc<Self>, id: BlobId) -> Result<PackContents, Failure> {
        let is_supplied = locked(&self.inputs).1.contains_key(&id);
        if is_supplied || locked(&self.staged).contains(&id) {
            return match self.all.cached_pack(&id) {
                Some(contents) => Ok(contents),
                None => self.all.decode(self.unstored_pack(id).await?).await,
            };
        }
        let is_input = locked(&self.inputs).0.packs.contains(&id);
        let loaded = if is_input {
            self.all.pack(id).await
        } else {
            self.all
                .pack_of_heap(self.start_heap.get().copied(), id)
                .await
        };
        loaded.inspect_err(|failure| {
            if failure.is_transient {
                self.outage.get_or_init(|| failure.clone());
            }
        })
    }

    /// The packs that the run has written or received, and that may not be stored as blobs yet.
    pub(crate) fn unstored_ids(&self) -> BTreeSet<BlobId> {
        let mut unstored: BTreeSet<_> = locked(&self.staged).ids().collect();
        unstored.extend(locked(&self.inputs).1.keys());
        unstored
    }

    pub(crate) async fn unstored_pack(self: &Arc<Self>, id: BlobId) -> Result<Pack, Failure> {
        let supplied = locked(&self.inputs).1.get(&id).cloned();
        if let Some(pack) = supplied {
            return Ok(pack.load().await?);
        }
        let staged = self
            .blocking(move |this| locked(&this.staged).get(id))
            .await?;
        staged.ok_or_else(|| Failure::io(format!("there is no pack {id}")))
    }

    /// Stores the packs of a finished run durably, and returns the ids that its commit must refer to.
    ///
    /// # Errors
    /// Fails if a pack cannot be stored durably, or if the run failed to read a temporarily unreachable pack.
    pub async fn store_packs(
        self: &Arc<Self>,
        owner: &Owner,
    ) -> Result<(Vec<BlobId>, Option<ReferenceGuard>), sessions::Error> {
        // The code saw an I/O error that a retry would not see, so the run is discarded and the caller may retry.
        if let Some(failure) = self.outage.get() {
            let reason = failure.message.as_str().into();
            return Err(sessions::Error::Unavailable { reason });
        }
        let unstored = self.unstored_ids();
        let named = locked(&self.inputs)
            .0
            .packs
            .union(&unstored)
            .copied()
            .collect();
        if unstored.is_empty() {
            return Ok((named, None));
        }
        let packs = futures::stream::iter(unstored).then(|id| self.unstored_pack(id));
        let packs = packs.map_err(|failure| sessions::Error::NotDurable {
            reason: failure.to_string().into(),
        });
        Ok((
            named,
            Some(Box::pin(self.all.store_packs(owner, packs.boxed())).await?),
        ))
    }
}
