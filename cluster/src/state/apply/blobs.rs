//! Blob records: which blobs are durable, and where they are stored.
//!
//! | command | state | effect |
//! |---|---|---|
//! | PutBlob | neither on a majority of the voters nor in the bucket | NOT_DURABLE |
//! | | no record | creates the record |
//! | | record with the same size | adds the holders, and drops those that are removed or compute nodes |
//! | | same size, with `only` | replaces the holders and the bucket flag |
//! | | record with a different size | EXISTS |
//! | DeleteBlob | still referenced | WRONG_STATE, `actual` = the reference count |
//! | | otherwise | deletes the record; also succeeds if there is none |

use std::collections::BTreeSet;

use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, blob_fence, done, limits, nodes,
    quorum, refuse, refuse_as, require,
};
use crate::proto::{self, BlobRecord, Reason};
use crate::state::level::LEVEL_11;
use crate::state::table;

/// Maximum number of nodes recorded as holders of one blob.
const HOLDERS_MAX: usize = 64;

pub(super) fn put<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::PutBlob,
) -> Result<Outcome, Abort> {
    let fits = limits::blob_hash(&command.hash) && command.holders.len() <= HOLDERS_MAX;
    require(fits, Reason::Invalid)?;
    let durable = command.in_bucket || quorum::is_majority(rows, &command.holders)?;
    require(durable, Reason::NotDurable)?;
    let key = table::blob(&command.hash);
    let known: Option<BlobRecord> = rows.record(&key)?;
    if known.is_none() {
        blob_fence::check(rows, context, &command)?;
    }
    if let Some(known) = known.as_ref().filter(|known| known.references == 0) {
        remove_from_garbage(rows, known)?;
    }
    let mut record = known.unwrap_or_else(|| BlobRecord {
        hash: command.hash,
        size: command.size,
        ..BlobRecord::default()
    });
    if record.size != command.size {
        return refuse_as(Reason::Exists, record.size);
    }
    if command.only {
        record.holders.clear();
        record.in_bucket = false;
    }
    let named: BTreeSet<u64> = record.holders.into_iter().chain(command.holders).collect();
    record.holders = Vec::with_capacity(named.len());
    for holder in named {
        if nodes::get(rows, holder)?.is_some_and(|node| !node.compute) {
            record.holders.push(holder);
        }
    }
    require(record.holders.len() <= HOLDERS_MAX, Reason::Invalid)?;
    record.in_bucket |= command.in_bucket;
    record.changed_ms = context.time_ms;
    if context
        .quota
        .is_some_and(|quota| quota.stored_bytes.is_some())
    {
        attribute(context, &mut record);
    }
    if record.references == 0 {
        add_to_garbage(rows, &record)?;
    }
    context.principal.clone_into(&mut record.principal);
    rows.put(key, &record)?;
    Ok(done())
}

pub(super) fn delete<V: View>(
    rows: &mut Transaction<V>,
    command: &proto::DeleteBlob,
) -> Result<Outcome, Abort> {
    require(limits::blob_hash(&command.hash), Reason::Invalid)?;
    let key = table::blob(&command.hash);
    let record: Option<BlobRecord> = rows.record(&key)?;
    if let Some(record) = &record
        && record.references > 0
    {
        return refuse_as(Reason::WrongState, record.references);
    }
    delete_if_unreferenced(rows, &command.hash)?;
    Ok(done())
}

/// Increments a blob's reference count. An empty hash means no blob.
///
/// A reference to an unrecorded blob is rejected, because its bytes may not be stored anywhere.
pub(super) fn add_reference<V: View>(rows: &mut Transaction<V>, hash: &[u8]) -> Result<(), Abort> {
    if hash.is_empty() {
        return Ok(());
    }
    let key = table::blob(hash);
    let known: Option<BlobRecord> = rows.record(&key)?;
    let Some(mut record) = known else {
        return refuse(Reason::NotDurable);
    };
    if record.references == 0 {
        remove_from_garbage(rows, &record)?;
    }
    record.references = record.references.saturating_add(1);
    rows.put(key, &record)
        .map_err(|error: StoreError| error.into())
}

/// Decrements a blob's reference count. At zero, the blob is listed for garbage collection.
pub(super) fn remove_reference<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    hash: &[u8],
) -> Result<(), StoreError> {
    if hash.is_empty() {
        return Ok(());
    }
    let key = table::blob(hash);
    let known: Option<BlobRecord> = rows.record(&key)?;
    let Some(mut record) = known else {
        return Ok(());
    };
    record.references = record.references.saturating_sub(1);
    if record.references == 0 {
        record.changed_ms = context.time_ms;
        attribute(context, &mut record);
        add_to_garbage(rows, &record)?;
    }
    rows.put(key, &record)
}

/// Like [`remove_reference`], for a delta that a history pack has replaced, and returns its size. The blob becomes the
/// garbage of the owner who stored it, so that packing cannot be used to evade the limit on that garbage.
pub(super) fn release_absorbed<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    hash: &[u8],
) -> Result<u64, StoreError> {
    let key = table::blob(hash);
    let Some(mut record) = rows.record::<BlobRecord>(&key)? else {
        return Ok(0);
    };
    record.is_absorbed = true;
    rows.put(key, &record)?;
    let owner = record.owner.as_deref().unwrap_or_default();
    remove_reference(rows, &Context { owner, ..*context }, hash)?;
    Ok(record.size)
}

/// Deletes a blob's record if the blob is unreferenced.
pub(super) fn delete_if_unreferenced<V: View>(
    rows: &mut Transaction<V>,
    hash: &[u8],
) -> Result<(), StoreError> {
    let key = table::blob(hash);
    let known: Option<BlobRecord> = rows.record(&key)?;
    if let Some(record) = known
        && record.references == 0
    {
        remove_from_garbage(rows, &record)?;
        rows.delete(&key)?;
    }
    Ok(())
}

/// Makes the command's owner responsible for the blob whenever it is unreferenced.
fn attribute(context: &Context<'_>, record: &mut BlobRecord) {
    if context.level >= LEVEL_11 {
        record.owner = Some(context.owner.to_owned());
    }
}

/// Lists an unreferenced blob for collection, and counts it as its owner's garbage.
fn add_to_garbage<V: View>(
    rows: &mut Transaction<V>,
    record: &BlobRecord,
) -> Result<(), StoreError> {
    rows.put_bytes(
        table::unreferenced_blob(record.changed_ms, &record.hash),
        bytes::Bytes::new(),
    )?;
    let Some(owner) = &record.owner else {
        return Ok(());
    };
    rows.put_bytes(
        table::garbage_blob(owner, &record.hash),
        bytes::Bytes::new(),
    )?;
    let key = table::garbage_bytes(owner);
    let total = rows.record::<u64>(&key)?.unwrap_or(0);
    rows.put(key, &total.saturating_add(record.size))
}

/// Reverts [`add_to_garbage`].
fn remove_from_garbage<V: View>(
    rows: &mut Transaction<V>,
    record: &BlobRecord,
) -> Result<(), StoreError> {
    rows.delete(&table::unreferenced_blob(record.changed_ms, &record.hash))?;
    let Some(owner) = &record.owner else {
        return Ok(());
    };
    rows.delete(&table::garbage_blob(owner, &record.hash))?;
    let key = table::garbage_bytes(owner);
    let total = rows.record::<u64>(&key)?.unwrap_or(0);
    match total.saturating_sub(record.size) {
        0 => rows.delete(&key),
        remaining => rows.put(key, &remaining),
    }
}
