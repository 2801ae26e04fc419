//! Finds the sessions that cannot be restored because blobs are missing.

use std::collections::{BTreeSet, HashMap};

use cluster::names::Name;
use cluster::proto::CommitRecord;
use cluster::state::{PAGE_ROWS_MAX, StateReader, StoreError};
use storage::BlobId;

/// Returns the names of the sessions whose heaps cannot be rebuilt without the `missing` blobs.
pub(super) async fn sessions(
    state: &StateReader,
    missing: &BTreeSet<BlobId>,
) -> Result<Vec<String>, StoreError> {
    let mut lost = Vec::new();
    if missing.is_empty() {
        return Ok(lost);
    }
    let mut heaps = Heaps {
        state,
        missing,
        open: HashMap::new(),
    };
    let (all, mut after) = (Name::from_stored(""), None);
    loop {
        let page = state.sessions(&all, after.as_ref(), PAGE_ROWS_MAX).await?;
        for session in &page.rows {
            if !heaps.is_restorable(&session.heap_id).await? {
                lost.push(Name::from_stored(&session.name).display_with_owner());
            }
        }
        after = page.rows.last().map(|last| Name::from_stored(&last.name));
        if !page.more {
            return Ok(lost);
        }
    }
}

struct Heaps<'a> {
    state: &'a StateReader,
    missing: &'a BTreeSet<BlobId>,
    /// Caches whether each visited heap can be restored, because sessions share ancestors.
    open: HashMap<Vec<u8>, bool>,
}

impl Heaps<'_> {
    /// A heap can be restored from its image, or from its delta if its parent can be restored. The first heap's parent
    /// is the engine's base image, represented by an empty id.
    async fn is_restorable(&mut self, heap: &[u8]) -> Result<bool, StoreError> {
        let (mut heap, mut passed) = (heap.to_owned(), Vec::new());
        let opens = loop {
            if heap.is_empty() {
                break true;
            }
            if let Some(known) = self.open.get(&heap) {
                break *known;
            }
            let image = self.state.image(&heap).await?;
            if let Some(image) = image.filter(|image| self.has(&image.blob)) {
                passed.push(std::mem::replace(&mut heap, image.base_heap));
                continue;
            }
            let commit: Option<CommitRecord> = self.state.commit(&heap).await?;
            let Some(commit) = commit.filter(|commit| self.has_delta(commit)) else {
                break false;
            };
            passed.push(std::mem::replace(&mut heap, commit.parent));
        };
        passed.push(heap);
        self.open
            .extend(passed.into_iter().map(|heap| (heap, opens)));
        Ok(opens)
    }

    /// Whether a commit has a readable delta from its parent.
    fn has_delta(&self, commit: &CommitRecord) -> bool {
        let blob = if commit.delta_blob.is_empty() {
            &commit.history_pack
        } else {
            &commit.delta_blob
        };
        !commit.requires_image() && (blob.is_empty() || self.has(blob))
    }

    fn has(&self, blob: &[u8]) -> bool {
        BlobId::try_from(blob).is_ok_and(|id| !self.missing.contains(&id))
    }
}
