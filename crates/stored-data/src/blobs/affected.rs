//! Finds the sessions that need missing blobs.

use std::collections::{BTreeSet, HashMap};

use base::names::Name;
use cluster::proto::CommitRecord;
use cluster::state::{PAGE_ROWS_MAX, StateReader, StoreError};
use storage::BlobId;

use super::Blobs;

/// Maximum number of heaps that are remembered as restorable.
const RESTORABLE_HEAPS_MAX: usize = 65_536;

/// The names of the sessions that need missing blobs.
#[derive(Clone, Debug, Default)]
pub struct AffectedSessions {
    /// Sessions whose heap cannot be rebuilt, or whose engine is gone.
    pub lost: Vec<String>,
    /// Sessions that open, but lack file contents or earlier runs.
    pub damaged: Vec<String>,
}

impl AffectedSessions {
    /// Searches all sessions and their histories.
    pub(crate) async fn find(
        state: &StateReader,
        missing: &BTreeSet<BlobId>,
    ) -> Result<Self, StoreError> {
        let mut affected = Self::default();
        if missing.is_empty() {
            return Ok(affected);
        }
        let mut heaps = Heaps {
            state,
            missing,
            open: HashMap::new(),
            complete: HashMap::new(),
        };
        let nodes = state.known_nodes();
        let mut lost_engines = state.engines().await?.rows;
        // A node stores its own engine again.
        lost_engines.retain(|engine| {
            (heaps.lacks(&engine.worker_blob) || heaps.lacks(&engine.base_image_blob))
                && nodes.iter().all(|node| node.engine_id != engine.id)
        });
        let all = Name::from_stored("");
        let mut after = None;
        loop {
            let page = state.sessions(&all, after.as_ref(), PAGE_ROWS_MAX).await?;
            for session in &page.rows {
                let name = Name::from_stored(&session.name).display_with_owner();
                let lacks_engine = lost_engines
                    .iter()
                    .any(|engine| engine.id == session.engine_id);
                if lacks_engine || !heaps.is_restorable(&session.heap_id).await? {
                    affected.lost.push(name);
                } else if !heaps.is_complete(&session.heap_id).await? {
                    affected.damaged.push(name);
                }
            }
            after = page.rows.last().map(|last| Name::from_stored(&last.name));
            if !page.more {
                return Ok(affected);
            }
        }
    }

    /// Returns all names, with the lost sessions first.
    pub(crate) fn into_names(self) -> Vec<String> {
        [self.lost, self.damaged].concat()
    }
}

impl Blobs {
    /// Whether this node knows of any lost blob.
    pub fn has_losses(&self) -> bool {
        !self.0.lost.borrow().is_empty()
    }

    /// Whether a lost blob keeps a heap from being restored.
    pub async fn is_heap_lost(&self, heap: &[u8]) -> Result<bool, StoreError> {
        let state = self.0.cluster.state();
        let Some(commit) = state.commit(heap).await? else {
            return Ok(false);
        };
        let missing = self.0.lost.borrow().clone();
        let mut heaps = Heaps {
            state,
            missing: &missing,
            open: HashMap::new(),
            complete: HashMap::new(),
        };
        // This saves a walk through the history for each run of a session.
        if self
            .0
            .inventory
            .lock()
            .restorable_heaps
            .remove(&commit.parent)
        {
            heaps.open.insert(commit.parent, true);
        }
        let is_restorable = heaps.is_restorable(heap).await?;
        let mut inventory = self.0.inventory.lock();
        if inventory.restorable_heaps.len() >= RESTORABLE_HEAPS_MAX {
            inventory.restorable_heaps.clear();
        }
        if is_restorable && *self.0.lost.borrow() == missing {
            inventory.restorable_heaps.insert(heap.to_owned());
        }
        Ok(!is_restorable)
    }
}

struct Heaps<'a> {
    state: &'a StateReader,
    missing: &'a BTreeSet<BlobId>,
    /// Caches whether each visited heap can be restored, because sessions share ancestors.
    open: HashMap<Vec<u8>, bool>,
    /// Caches whether the history of each visited heap has all its blobs.
    complete: HashMap<Vec<u8>, bool>,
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

    /// Whether the commits of a heap's history have all their blobs, including those of files.
    async fn is_complete(&mut self, heap: &[u8]) -> Result<bool, StoreError> {
        let mut heap = heap.to_owned();
        let mut visited = Vec::new();
        let is_complete = loop {
            if let Some(known) = self.complete.get(&heap) {
                break *known;
            }
            let Some(commit) = self.state.commit(&heap).await? else {
                break true;
            };
            let payloads = [
                &commit.delta_blob,
                &commit.record_blob,
                &commit.history_pack,
            ];
            if payloads
                .into_iter()
                .chain(&commit.packs)
                .any(|blob| self.lacks(blob))
            {
                break false;
            }
            // Any other image can be rebuilt from the deltas.
            if commit.requires_image() && !self.is_restorable(&heap).await? {
                break false;
            }
            visited.push(std::mem::replace(&mut heap, commit.parent));
        };
        self.complete
            .extend(visited.into_iter().map(|heap| (heap, is_complete)));
        Ok(is_complete)
    }

    fn lacks(&self, blob: &[u8]) -> bool {
        !blob.is_empty() && !self.has(blob)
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
