//! Garbage collection of unreferenced heaps and blobs.
//!
//! A commit's reference count covers the sessions at that heap, its child commits, its tags and templates, and the
//! tasks that created it or will run in it. A commit with no references (*loose* in field names) is indexed by the time
//! it became unreferenced. Deleting it releases its parent with the same timestamp. A long chain is therefore collected
//! by a series of bounded commands, without any scan.
//!
//! | command | effect |
//! |---|---|
//! | CollectGarbage | deletes heaps unreferenced since before the cutoff and their images, and releases their blobs |
//! | | deletes the records of blobs unreferenced since before the cutoff; nodes then delete the files |
//! | | deletes sessions' previous-heap records that are older than the heap cutoff |
//! | | once the state has level 10, continues with the parents that this leaves unreferenced |
//! | | deletes at most 256 of each kind per command, and replies with the count |

use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, blobs, history, import_pins,
    left_heaps, level_of, owners, refuse,
};
use crate::proto::{self, CommitRecord, ImageRecord, Reason};
use crate::state::level::LEVEL_10;
use crate::state::table::{self, Table};

/// Maximum number of items of each kind that one command deletes.
const COLLECTED_MAX: u32 = 256;

/// Increments the reference count of a heap, which must exist. An empty id means the engine's base image.
pub(super) fn hold<V: View>(rows: &mut Transaction<V>, heap: &[u8]) -> Result<(), Abort> {
    if heap.is_empty() {
        return Ok(());
    }
    let key = table::commit(heap);
    let Some(mut record) = rows.record::<CommitRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    if record.loose_ms > 0 {
        rows.delete(&table::unreferenced_heap(record.loose_ms, heap))?;
        record.loose_ms = 0;
    }
    record.references = record.references.saturating_add(1);
    Ok(rows.put(key, &record)?)
}

/// Decrements a heap's reference count. At zero, the heap is marked as unreferenced since `since_ms`.
pub(super) fn release<V: View>(
    rows: &mut Transaction<V>,
    heap: &[u8],
    since_ms: u64,
) -> Result<(), StoreError> {
    if heap.is_empty() {
        return Ok(());
    }
    let key = table::commit(heap);
    let Some(mut record) = rows.record::<CommitRecord>(&key)? else {
        return Ok(());
    };
    record.references = record.references.saturating_sub(1);
    if record.references == 0 {
        mark_unreferenced(rows, heap, &mut record, since_ms)?;
    }
    rows.put(key, &record)
}

/// Marks a heap as unreferenced. The caller must write the record.
pub(super) fn mark_unreferenced<V: View>(
    rows: &mut Transaction<V>,
    heap: &[u8],
    record: &mut CommitRecord,
    since_ms: u64,
) -> Result<(), StoreError> {
    // 0 is reserved for heaps that are referenced.
    record.loose_ms = since_ms.max(1);
    let key = table::unreferenced_heap(record.loose_ms, heap);
    rows.put_bytes(key, bytes::Bytes::new())
}

pub(super) fn collect<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::CollectGarbage,
) -> Result<Outcome, Abort> {
    let limit = command.limit.min(COLLECTED_MAX) as usize;
    let before = |table: Table, time: u64| (table.key(&[]), table.key(&[&time.to_be_bytes()]));
    let (from, to) = before(Table::LooseHeaps, command.heaps_before_ms);
    let mut heaps = rows.keys_before(&from, &to, limit)?;
    let mut blobs_before_ms = command.blobs_before_ms;
    let pins = import_pins::active(rows, context)?;
    for pin in &pins {
        heaps.retain(|key| {
            table::time_of(key)
                .is_none_or(|(_, heap)| pin.heaps.iter().all(|pinned| pinned != heap))
        });
        blobs_before_ms = blobs_before_ms.min(pin.started_ms);
    }
    let (from, to) = before(Table::LooseBlobs, blobs_before_ms);
    let loose_blobs = rows.keys_before(&from, &to, limit)?;
    // With one heap of a chain per command, collection could not keep up with a busy session that is being trimmed.
    let follows_parents = level_of(rows.get(&table::level())?)? >= LEVEL_10;
    let mut position = 0;
    while let Some(key) = heaps.get(position).cloned() {
        position += 1;
        rows.delete(&key)?;
        let Some((since_ms, heap)) = table::time_of(&key) else {
            continue;
        };
        let parent = delete_heap(rows, context, heap, since_ms)?;
        let parent_key = table::unreferenced_heap(since_ms, &parent);
        if follows_parents
            && heaps.len() < limit
            && pins.iter().all(|pin| !pin.heaps.contains(&parent))
            && rows.contains(&parent_key)?
        {
            heaps.push(parent_key);
        }
    }
    for key in &loose_blobs {
        rows.delete(key)?;
        if let Some((_, hash)) = table::time_of(key) {
            blobs::delete_if_unreferenced(rows, hash)?;
        }
    }
    let left = left_heaps::expire(rows, command.heaps_before_ms, limit)?;
    let count = heaps.len() + loose_blobs.len() + left;
    let count = u32::try_from(count).expect("the limit is a u32");
    Ok(Outcome::Expired(proto::Expired { count }))
}

/// Deletes a heap and returns its parent, or an empty id if no parent was released.
fn delete_heap<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    heap: &[u8],
    since_ms: u64,
) -> Result<Vec<u8>, StoreError> {
    let key = table::commit(heap);
    let Some(record) = rows.record::<CommitRecord>(&key)? else {
        return Ok(Vec::new());
    };
    if record.loose_ms != since_ms {
        return Ok(Vec::new());
    }
    delete_commit(rows, context, heap, &record)?;
    release(rows, &record.parent, since_ms)?;
    Ok(record.parent)
}

/// Deletes a commit and its image, and releases its blobs and its charge. The caller must release the parent.
pub(super) fn delete_commit<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    heap: &[u8],
    record: &CommitRecord,
) -> Result<(), StoreError> {
    rows.delete(&table::commit(heap))?;
    let share = owners::Charge::bytes(record.stored_bytes);
    owners::refund(rows, &record.owner, share)?;
    let image_key = table::image(heap);
    if let Some(image) = rows.record::<ImageRecord>(&image_key)? {
        rows.delete(&image_key)?;
        blobs::remove_reference(rows, context, &image.blob)?;
    }
    blobs::remove_reference(rows, context, &record.delta_blob)?;
    blobs::remove_reference(rows, context, &record.record_blob)?;
    for pack in &record.packs {
        blobs::remove_reference(rows, context, pack)?;
    }
    if record.is_packed() {
        blobs::remove_reference(rows, context, &record.history_pack)?;
        history::mark_sparse(rows, &record.history_pack)?;
    }
    Ok(())
}
