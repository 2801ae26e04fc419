//! Reads the records of erasures, and plans their deletions.
//!
//! `objects` finds a target's sessions, tasks and other objects, and `heaps` decides which of its heaps can be deleted.
//! `branches` finds the unnamed branches of a session.

mod branches;
mod heaps;
mod objects;

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use base::erased::boxed;
use bytes::Bytes;
use prost::Message;
use tokio::sync::watch;

use self::heaps::HeapGraph;
use self::objects::Objects;
use super::{PAGE_ROWS_MAX, StateReader, decode, read_record, visit_rows};
use crate::proto::reply::Outcome;
use crate::proto::{
    BlobRecord, EraseRows, ErasureCounts, ErasureRecord, ErasureTarget, IdempotencyRecord, LeftBy,
    LeftHeapRecord, OwnerRecord, PendingErasures, RetainedHeaps, SettlementRecord,
};
use crate::state::machine::blocking;
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

/// The number of rows per command. A row can have 64 KiB, and other writes wait while a command is applied.
const BATCH_ROWS: usize = 64;

/// What remains to be deleted of a target.
#[derive(Debug, Default)]
pub struct ErasurePlan {
    /// The target, with the ids of its sessions.
    pub target: ErasureTarget,
    /// What the plan deletes.
    pub counts: ErasureCounts,
    /// The heaps that it cannot delete.
    pub retained: RetainedHeaps,
    marks: Vec<Vec<u8>>,
    /// A row precedes those through which it was found, so that a new plan finds the rest of an interrupted one.
    rows: Vec<Bytes>,
}

impl ErasurePlan {
    /// The commands that carry out the plan for the erasure `id`, in order. There are none once the target is gone.
    pub fn commands(&self, id: u64) -> Vec<EraseRows> {
        let marks = self.marks.chunks(BATCH_ROWS).map(|marks| EraseRows {
            id,
            marks: marks.to_vec(),
            rows: Vec::new(),
        });
        // An agent's key stands for a batch of its events, so it ends a command.
        let batches = self
            .rows
            .split_inclusive(|key| Table::of(key) == Some(Table::Agents))
            .flat_map(|keys| keys.chunks(BATCH_ROWS));
        let deletions = batches.map(|keys| EraseRows {
            id,
            marks: Vec::new(),
            rows: keys.iter().map(|key| key.to_vec()).collect(),
        });
        marks.chain(deletions).collect()
    }
}

impl StateReader {
    /// Subscribes to the unfinished erasures, oldest first.
    pub fn watch_erasures(&self) -> watch::Receiver<Arc<Vec<ErasureRecord>>> {
        self.0.erasures.subscribe()
    }

    /// Lists the unfinished and the recently finished erasures, oldest first.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn erasures(&self) -> Result<Vec<ErasureRecord>, StoreError> {
        // In this order, an erasure that finishes in between is read twice instead of missed.
        let pending = self.0.erasures.borrow().to_vec();
        let finished = self.page::<ErasureRecord>(table::finished_erasures(), None, PAGE_ROWS_MAX);
        let mut records = finished.await?.rows;
        records.extend(pending);
        records.sort_by_key(|record| record.id);
        records.dedup_by_key(|record| record.id);
        Ok(records)
    }

    /// Plans an erasure. This reads the whole state, and needs memory in proportion to the target.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn plan_erasure(&self, target: ErasureTarget) -> Result<ErasurePlan, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || plan(&store, target)).await
    }

    /// Returns the ids of the deleted sessions that can be restored. This reads all reflogs.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn restorable_sessions(&self) -> Result<HashSet<Vec<u8>>, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || -> Result<_, StoreError> {
            let mut ids = HashSet::new();
            scan(&store, Table::LeftHeaps, |_, entry: LeftHeapRecord| {
                if entry.left_by() != LeftBy::Reset {
                    ids.insert(entry.session_id);
                }
                Ok(())
            })?;
            Ok(ids)
        })
        .await
    }
}

/// Reads the unfinished erasures.
pub(in crate::state) fn read_erasures(
    store: &Store,
) -> Result<Arc<Vec<ErasureRecord>>, StoreError> {
    let pending: Option<PendingErasures> = read_record(store, &table::pending_erasures())?;
    Ok(Arc::new(pending.unwrap_or_default().erasures))
}

fn plan(store: &Store, mut target: ErasureTarget) -> Result<ErasurePlan, StoreError> {
    let mut objects = Objects::find(store, &target)?;
    let graph = HeapGraph::build(store, &target, &objects)?;
    let heaps = graph.deleted();
    let mut rows = idempotency_keys(store, &target, &objects, &graph)?;
    rows.append(&mut objects.rows);
    rows.extend(heaps.iter().map(|heap| table::commit(heap)));
    rows.append(&mut objects.reflog);
    scan(
        store,
        Table::Settlements,
        |key, record: SettlementRecord| {
            if let Some(Outcome::HeapCommitted(committed)) =
                record.reply.and_then(|reply| reply.outcome)
                && !committed.reply.is_empty()
                && store.get(&table::commit(&committed.heap_id))?.is_none()
            {
                rows.push(key.clone());
            }
            Ok(())
        },
    )?;
    let usage = table::owner(&target.owner);
    if read_record::<OwnerRecord>(store, &usage)?.is_some_and(|record| record.is_zero()) {
        rows.push(usage);
    }
    let mut counts = objects.counts;
    counts.heaps = heaps.len() as u64;
    objects.blobs.extend(graph.released_blobs(store)?);
    count_blobs(store, objects.blobs, &mut counts)?;
    let marks = graph.unmarked();
    target.session_ids = objects.recent_sessions;
    Ok(ErasurePlan {
        target,
        counts,
        retained: graph.retained(),
        marks,
        rows,
    })
}

/// Finds the idempotency keys and run markers of the target's requests.
fn idempotency_keys(
    store: &Store,
    target: &ErasureTarget,
    objects: &Objects,
    graph: &HeapGraph,
) -> Result<Vec<Bytes>, StoreError> {
    let is_erased = |id: &[u8]| {
        objects.sessions.contains(id)
            || graph.is_deleted(id)
            || std::str::from_utf8(id)
                .is_ok_and(|id| objects.ids.contains(id) || target.covers_task(id))
    };
    let mut keys = Vec::new();
    let mut executions = Vec::new();
    let mut other_markers = HashMap::new();
    scan(
        store,
        Table::IdempotencyKeys,
        |key, record: IdempotencyRecord| {
            let Some((owner, scope)) = table::idempotency_parts(key) else {
                return Ok(());
            };
            if owner == target.owner {
                if target.covers_owner(owner) || is_erased(scope) || is_erased(&record.made) {
                    keys.push(key.clone());
                    executions.extend(record.marker.map(|marker| marker.execution_id));
                } else if let Some(marker) = record.marker {
                    other_markers.insert(marker.execution_id, key.clone());
                }
            } else if is_erased_session_or_task(store, objects, scope)?
                || is_erased_session_or_task(store, objects, &record.made)?
            {
                // A transfer leaves the keys with the former owner.
                keys.push(key.clone());
            }
            Ok(())
        },
    )?;
    // The scope of a marker's alias is a hash, so only its execution links it to the session.
    let aliases = executions.iter().filter_map(|id| other_markers.remove(id));
    Ok(aliases.chain(keys).collect())
}

fn is_erased_session_or_task(
    store: &Store,
    objects: &Objects,
    id: &[u8],
) -> Result<bool, StoreError> {
    match std::str::from_utf8(id) {
        // The id may also be an agent's.
        Ok(id) if objects.ids.contains(id) => Ok(store.get(&table::task(id))?.is_some()),
        _ => Ok(!id.is_empty() && objects.sessions.contains(id)),
    }
}

/// Counts the blobs that lose all their references, and those that keep some. `released` has one hash per reference.
fn count_blobs(
    store: &Store,
    mut released: Vec<Vec<u8>>,
    counts: &mut ErasureCounts,
) -> Result<(), StoreError> {
    released.sort_unstable();
    for references in released.chunk_by(|left, right| left == right) {
        match read_record::<BlobRecord>(store, &table::blob(&references[0]))? {
            Some(blob) if blob.references > references.len() as u64 => counts.shared_blobs += 1,
            Some(_) => counts.blobs += 1,
            None => {}
        }
    }
    Ok(())
}

/// Visits every record of a table.
fn scan<M: Message + Default>(
    store: &Store,
    table: Table,
    visit: impl FnMut(&Bytes, M) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    scan_prefix(store, &table.key(&[]), visit)
}

fn scan_prefix<M: Message + Default>(
    store: &Store,
    prefix: &Bytes,
    mut visit: impl FnMut(&Bytes, M) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    visit_rows(store, prefix, |key, value| {
        visit(key, decode(key, value)?)?;
        Ok(ControlFlow::Continue(()))
    })
}
