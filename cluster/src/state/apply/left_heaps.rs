//! The previous heaps of sessions. Like git's reflog, this allows a reset or a deletion to be undone.
//!
//! These records hold no reference, so a previous heap becomes unreferenced unless something else uses it. A record is
//! retained for as long as unreferenced heaps are.

use super::{Context, StoreError, Transaction, View};
use crate::proto::{LeftBy, LeftHeapRecord, SessionRecord};
use crate::state::Feature;
use crate::state::table::{self, Table};

/// Records the session's current heap before the session is moved or deleted.
pub(super) fn record_previous_heap<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    session: &SessionRecord,
    left_by: LeftBy,
) -> Result<(), StoreError> {
    if session.heap_id.is_empty() {
        return Ok(());
    }
    let key = table::left_heap(&session.name, context.index);
    rows.put_bytes(
        table::left_heap_age(context.time_ms, &key),
        bytes::Bytes::new(),
    )?;
    let keeps_lists = left_by != LeftBy::Reset
        && session.is_restricted()
        && context.level >= Feature::HeapAllowlists.level();
    let record = LeftHeapRecord {
        restrictions: keeps_lists.then(|| session.restrictions()),
        name: session.name.clone(),
        session_id: session.id.clone(),
        heap_id: session.heap_id.clone(),
        engine_id: session.engine_id.clone(),
        left_by: left_by.into(),
        left_ms: context.time_ms,
        principal: context.principal.to_owned(),
    };
    rows.put(key, &record)
}

/// Deletes up to `limit` records older than `before_ms`, and returns how many were deleted.
pub(super) fn expire<V: View>(
    rows: &mut Transaction<V>,
    before_ms: u64,
    limit: usize,
) -> Result<usize, StoreError> {
    let from = Table::LeftHeapAges.key(&[]);
    let to = Table::LeftHeapAges.key(&[&before_ms.to_be_bytes()]);
    let old = rows.keys_before(&from, &to, limit)?;
    for key in &old {
        rows.delete(key)?;
        if let Some((_, rest)) = table::time_of(key) {
            rows.delete(&Table::LeftHeaps.key(&[rest]))?;
        }
    }
    Ok(old.len())
}
