//! The combined view of the state: in-memory changes layered over the database.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::StoreError;
use super::base::{Base, Header};
use super::overlay::Overlay;
use crate::state::apply::Change;
use crate::state::hash::StateHash;
use crate::state::index::IndexChanges;
use crate::state::table::Table;

/// Number of recent state hashes retained for comparing nodes.
const HASHES_MAX: usize = 16_384;
/// Maximum bytes of unsettled replies stored in the header, which must stay within the 64 KiB row limit. Above this,
/// the replies are written as ordinary rows.
const ANSWERS_BYTES_MAX: usize = 32 << 10;
/// Maximum number of changes that a scan reads from each overlay per batch.
const STEP_ROWS: usize = 1024;
/// A batch may have this many times as many bytes of commits as of other rows. The commits of a busy session are then
/// packed before they are written, so their payloads never reach the database.
const COMMIT_BATCH_FACTOR: usize = 32;
/// The same for index entries, which are small and often share a block.
const INDEX_BATCH_FACTOR: usize = 2;
/// The first batch of a scan is smaller, because most scans want only a few rows.
const FIRST_STEP_ROWS: usize = 64;

/// Changes that are being written.
pub(super) struct FrozenLayer {
    pub overlay: Overlay,
    /// The header as of these changes.
    pub header: Header,
}

/// The layers, from the newest to the oldest: `active`, `frozen`, `base`.
pub(super) struct Layers {
    pub base: Arc<Base>,
    pub frozen: Option<Arc<FrozenLayer>>,
    pub active: Overlay,
    /// The size of the replies that `active` started with, which are already part of the header being stored.
    active_bytes_kept: usize,
    /// The header as of all layers.
    pub header: Header,
    /// The header of the base layer, which is durable.
    pub synced: Header,
    /// The state hash after each recent entry, by log index.
    hashes: VecDeque<(u64, StateHash)>,
}

impl Layers {
    /// Creates the layers over a newly opened database.
    pub fn new(base: Base, mut header: Header) -> Self {
        let synced = header.clone();
        let answers = std::mem::take(&mut header.answers);
        let mut layers = Self {
            base: Arc::new(base),
            frozen: None,
            active: Overlay::default(),
            active_bytes_kept: 0,
            synced,
            header,
            hashes: VecDeque::new(),
        };
        layers.seed_active(&answers);
        layers.remember_hash();
        layers
    }

    /// Seeds the active overlay with the replies that stay in memory.
    fn seed_active(&mut self, answers: &[(Bytes, Bytes)]) {
        for (key, value) in answers {
            self.active.change(key.clone(), false, Some(value.clone()));
        }
        self.active_bytes_kept = self.active.bytes();
    }

    /// Freezes the active overlay for writing and starts a new one.
    pub fn freeze(&mut self) -> Arc<FrozenLayer> {
        let mut overlay = std::mem::take(&mut self.active);
        let answers = overlay.take_new(Table::Settlements, ANSWERS_BYTES_MAX);
        self.seed_active(&answers);
        let header = Header {
            answers,
            ..self.header.clone()
        };
        let frozen = Arc::new(FrozenLayer { overlay, header });
        self.frozen = Some(Arc::clone(&frozen));
        frozen
    }

    /// Returns whether the changes since the last freeze are enough for a batch of `batch_bytes`.
    pub fn fills_batch(&self, batch_bytes: usize) -> bool {
        let commit_bytes = self.active.commit_bytes();
        let index_bytes = self.active.index_bytes();
        let other_bytes = (self.active.bytes() - commit_bytes - index_bytes)
            .saturating_sub(self.active_bytes_kept);
        other_bytes >= batch_bytes
            || commit_bytes >= COMMIT_BATCH_FACTOR * batch_bytes
            || index_bytes >= INDEX_BATCH_FACTOR * batch_bytes
    }

    /// Returns the part of [`Layers::bytes`] that index entries take.
    pub fn index_bytes(&self) -> usize {
        let frozen = self.frozen.as_ref();
        self.active.index_bytes() + frozen.map_or(0, |frozen| frozen.overlay.index_bytes())
    }

    /// Returns the estimated memory use of both overlays, in bytes.
    pub fn bytes(&self) -> usize {
        let frozen = self.frozen.as_ref();
        self.active.bytes() + frozen.map_or(0, |frozen| frozen.overlay.bytes())
    }

    /// Looks up a row in the overlays. `Some(None)` means that it was deleted, and `None` that neither overlay has it.
    pub fn get_in_memory(&self, key: &[u8]) -> Option<Option<Bytes>> {
        let frozen = || self.frozen.as_ref()?.overlay.get(key);
        self.active.get(key).or_else(frozen)
    }

    /// Records the changes of one entry. The caller must already have set the header's log id.
    pub fn change(&mut self, changes: Vec<Change>) {
        for Change { key, old, new } in changes {
            self.header.change(&key, old.as_deref(), new.as_deref());
            self.active.change(key, old.is_some(), new);
        }
        self.remember_hash();
    }

    /// Records changes to index entries, which count neither as rows nor towards the state hash.
    pub fn change_index(&mut self, changes: IndexChanges) {
        for change in changes {
            self.header.index.record(&change);
            self.active
                .change(change.key, change.old.is_some(), change.new);
        }
    }

    fn remember_hash(&mut self) {
        if let Some(last) = &self.header.last_applied {
            if self.hashes.len() == HASHES_MAX {
                self.hashes.pop_front();
            }
            self.hashes.push_back((last.index, self.header.hash));
        }
    }

    /// Returns the state hash after the entry at `index`, if it is still retained.
    pub fn hash_at(&self, index: u64) -> Option<StateHash> {
        let place = self
            .hashes
            .binary_search_by_key(&index, |(index, _)| *index);
        place.ok().map(|place| self.hashes[place].1)
    }

    /// Returns the first batch of changes in a range from both overlays, and the key before which it is complete.
    fn changes_in(
        &self,
        from: &[u8],
        to: &Bytes,
        rows_max: usize,
    ) -> (BTreeMap<Bytes, Option<Bytes>>, Bytes) {
        let mut changes = BTreeMap::new();
        let mut complete = to.clone();
        let frozen = self.frozen.as_ref().map(|frozen| &frozen.overlay);
        // The newer overlay comes last, so its values win.
        for overlay in frozen.into_iter().chain([&self.active]) {
            for (count, (key, value)) in overlay.range(from, to).enumerate() {
                if count == rows_max {
                    complete = complete.min(key.clone());
                    break;
                }
                changes.insert(key.clone(), value.clone());
            }
        }
        changes.retain(|key, _| *key < complete);
        (changes, complete)
    }
}

/// Passes the rows in `from..to` to `take` in key order, until `take` returns false.
///
/// The overlays are read under the lock and the database without it, so the scan is not a consistent snapshot. Each row
/// was current at some point during the scan.
pub(super) fn scan(
    layers: &std::sync::RwLock<Layers>,
    from: &[u8],
    to: &[u8],
    mut take: impl FnMut(Bytes, Bytes) -> bool,
) -> Result<(), StoreError> {
    let to = Bytes::copy_from_slice(to);
    let mut from = Bytes::copy_from_slice(from);
    let mut rows_max = FIRST_STEP_ROWS;
    while from < to {
        let (changes, complete, base) = {
            let layers = super::read(layers);
            let (changes, complete) = layers.changes_in(&from, &to, rows_max);
            (changes, complete, layers.base.clone())
        };
        let mut changes = changes.into_iter().peekable();
        for row in base.range(&from, &complete) {
            let (key, value) = row?;
            while let Some((changed, new)) = changes.next_if(|(changed, _)| *changed < key) {
                if let Some(new) = new
                    && !take(changed, new)
                {
                    return Ok(());
                }
            }
            let value = match changes.next_if(|(changed, _)| *changed == key) {
                None => Some(value),
                Some((_, new)) => new,
            };
            if let Some(value) = value
                && !take(key, value)
            {
                return Ok(());
            }
        }
        for (changed, new) in changes {
            if let Some(new) = new
                && !take(changed, new)
            {
                return Ok(());
            }
        }
        from = complete;
        rows_max = STEP_ROWS;
    }
    Ok(())
}
