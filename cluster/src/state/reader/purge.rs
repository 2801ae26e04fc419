//! Finds the heaps and blobs that an owner can delete before their retention period ends.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use base::erased::boxed;
use base::names::Name;
use bytes::Bytes;

use super::{Page, StateReader, decode, read_record, visit_rows};
use crate::proto::{
    BlobFence, BlobRecord, CommitRecord, ImportPins, LeftHeapRecord, ReflogPosition,
};
use crate::state::machine::blocking;
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

/// The data that a purge covers.
#[derive(Clone, Debug, Default)]
pub struct PurgeScope {
    /// The owner, as stored in records.
    pub owner: String,
    /// Limits the purge to the sessions that had this name.
    pub session: Option<Name>,
    /// Also covers what nobody has deleted: the former heaps of live sessions, and unnamed branches.
    pub includes_unreferenced: bool,
}

/// The rows that a purge deletes.
#[derive(Debug, Default)]
pub struct PurgePlan {
    /// The heaps. Children precede their parents.
    pub heaps: Vec<Vec<u8>>,
    /// The reflog entries.
    pub reflog: Vec<ReflogPosition>,
    /// The heaps that those entries name.
    pub heads: HashSet<Vec<u8>>,
    /// The ids of the sessions that those entries belong to.
    pub sessions: HashSet<Vec<u8>>,
}

impl StateReader {
    /// Plans a purge. This reads the reflog and the unreferenced heaps of all owners.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn plan_purge(&self, scope: PurgeScope) -> Result<PurgePlan, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let mut plan = PurgePlan::default();
            plan.add_sessions(&store, &scope)?;
            plan.add_heaps(&store, &scope)?;
            // This comes last, so that it sees the reflog entry of every deletion whose heaps were added.
            plan.exclude_other_undo(&store)?;
            Ok(plan)
        })
        .await
    }

    /// Returns the latest fence against concurrent stores of blobs, whose index is 0 if there has been none.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn blob_fence(&self) -> Result<BlobFence, StoreError> {
        Ok(self.record(table::blob_fence()).await?.unwrap_or_default())
    }

    /// Returns the pins of imports and backups, including expired ones.
    #[boxed]
    pub(crate) async fn import_pins(&self) -> Result<ImportPins, StoreError> {
        Ok(self.record(table::import_pins()).await?.unwrap_or_default())
    }

    /// Returns the total size of an owner's unreferenced blobs.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn garbage_bytes(&self, owner: &str) -> Result<u64, StoreError> {
        Ok(self
            .record::<u64>(table::garbage_bytes(owner))
            .await?
            .unwrap_or(0))
    }

    /// Lists an owner's unreferenced blobs in hash order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn garbage_blobs(
        &self,
        owner: &str,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Page<BlobRecord>, StoreError> {
        let prefix = table::garbage_blob(owner, &[]);
        let hash_at = prefix.len();
        let after = after.map(|hash| table::garbage_blob(owner, hash));
        let blob = move |row: &Bytes, _: &Bytes| row.get(hash_at..).map(table::blob);
        self.page_by(prefix, after, limit, blob).await
    }
}

impl PurgePlan {
    /// Adds the sessions in scope, with their reflog entries under all the names that they had.
    fn add_sessions(&mut self, store: &Store, scope: &PurgeScope) -> Result<(), StoreError> {
        let mut entries = Vec::new();
        visit_rows(store, &Table::LeftHeaps.key(&[]), |key, value| {
            let entry: LeftHeapRecord = decode(key, value)?;
            if Name::from_stored(&entry.name).owner() == scope.owner
                && let Some(inverted) = key.last_chunk()
            {
                entries.push((u64::MAX - u64::from_be_bytes(*inverted), entry));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        for (_, entry) in &entries {
            if scope
                .session
                .as_ref()
                .is_none_or(|name| name.as_stored() == entry.name)
                && (scope.includes_unreferenced || !is_live(store, &entry.session_id)?)
            {
                self.sessions.insert(entry.session_id.clone());
            }
        }
        for (index, entry) in entries {
            if self.sessions.contains(&entry.session_id) {
                self.heads.insert(entry.heap_id);
                self.reflog.push(ReflogPosition {
                    name: entry.name,
                    index,
                });
            }
        }
        Ok(())
    }

    /// Adds the unreferenced heaps in scope, and the ancestors that only they reference.
    fn add_heaps(&mut self, store: &Store, scope: &PurgeScope) -> Result<(), StoreError> {
        let includes_branches = scope.includes_unreferenced && scope.session.is_none();
        let mut purged_children: HashMap<Vec<u8>, u64> = HashMap::new();
        visit_rows(store, &Table::LooseHeaps.key(&[]), |key, _| {
            let mut heap = table::time_of(key).map_or_else(Vec::new, |(_, heap)| heap.to_vec());
            while let Some(commit) = read_record::<CommitRecord>(store, &table::commit(&heap))? {
                // The commits of a transferred session stay charged to its former owner.
                let is_own =
                    commit.owner == scope.owner || self.sessions.contains(&commit.session_id);
                let is_purged = is_own
                    && (includes_branches || !may_be_unnamed_branch(&heap, &commit))
                    && match purged_children.get(&heap) {
                        Some(children) => *children >= commit.references,
                        None => self.covers(store, scope, &heap, &commit)?,
                    };
                if !is_purged {
                    break;
                }
                purged_children.remove(&heap);
                *purged_children.entry(commit.parent.clone()).or_default() += 1;
                self.heaps.push(std::mem::replace(&mut heap, commit.parent));
            }
            Ok(ControlFlow::Continue(()))
        })
    }

    /// Whether an unreferenced heap of the owner is in scope.
    fn covers(
        &self,
        store: &Store,
        scope: &PurgeScope,
        heap: &[u8],
        commit: &CommitRecord,
    ) -> Result<bool, StoreError> {
        if self.heads.contains(heap) || self.sessions.contains(&commit.session_id) {
            return Ok(true);
        }
        let was_deleted = if commit.session_id.is_empty() {
            // A heap that never had a reference may belong to an import or a template in progress.
            commit.loose_ms != commit.committed_ms
        } else {
            !is_live(store, &commit.session_id)?
        };
        Ok(scope.session.is_none() && (was_deleted || scope.includes_unreferenced))
    }

    /// Removes the heaps that the remaining reflog entries name. Their ancestors then stay referenced.
    fn exclude_other_undo(&mut self, store: &Store) -> Result<(), StoreError> {
        let purged: HashSet<Bytes> = self
            .reflog
            .iter()
            .map(|entry| table::left_heap(&entry.name, entry.index))
            .collect();
        let mut needed = HashSet::new();
        visit_rows(store, &Table::LeftHeaps.key(&[]), |key, value| {
            if !purged.contains(key) {
                needed.insert(decode::<LeftHeapRecord>(key, value)?.heap_id);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        self.heaps.retain(|heap| !needed.contains(heap));
        Ok(())
    }
}

/// Whether a run from a heap may have made the commit. Its caller can use the id without holding a reference.
fn may_be_unnamed_branch(heap: &[u8], commit: &CommitRecord) -> bool {
    let is_template = commit
        .template
        .as_ref()
        .is_some_and(|base| base.heap_id == heap);
    commit.session_id.is_empty() && !commit.is_dependent && !is_template
}

fn is_live(store: &Store, session_id: &[u8]) -> Result<bool, StoreError> {
    Ok(store.get(&table::session(session_id))?.is_some())
}
