//! The progress of erasures. `delete` removes a target's rows, and `fence` refuses writes to it.
//!
//! | command | state | effect |
//! |---|---|---|
//! | BeginErasure | an erasure of the same target is DELETING | returns its id |
//! | | too many erasures are unfinished | FULL |
//! | | otherwise | creates a record that waits for every node |
//! | AdvanceErasure | in the phase `from` | moves to the next phase |
//! | ConfirmErasure | the step is awaited, for this `clean_index` | records it; the last one finishes the erasure |
//! | AdvanceErasure, ConfirmErasure | otherwise | no change |
//! | RegisterNode, RemoveNode | | unfinished erasures start or stop waiting for the node |

pub(super) mod delete;
pub(super) mod fence;

use base::names::Name;
use prost::Message as _;

use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, done, limits, nodes, quorum, require,
};
use crate::proto::{
    self, ErasureKind, ErasurePhase, ErasureRecord, ErasureStep, ErasureTarget, NodeRecord,
    PendingErasures, Reason, SessionRecord,
};
use crate::state::erasure::{HOLDERS_MAX, SESSION_IDS_MAX};
use crate::state::table::{self, Table};

/// Limits on the row of unfinished erasures, above which no other begins.
const PENDING_MAX: usize = 128;
const PENDING_BYTES_MAX: usize = 32 * 1024;
/// The number of finished erasures whose records are retained.
const FINISHED_MAX: u64 = 256;
/// Maximum number of removed nodes that a record names.
const REMOVED_NAMES_MAX: usize = 8;

fn load<V: View>(rows: &mut Transaction<V>) -> Result<PendingErasures, StoreError> {
    Ok(rows.record(&table::pending_erasures())?.unwrap_or_default())
}

/// Changes the unfinished erasures, and finishes those that then wait for nothing.
fn update<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    mut change: impl FnMut(&mut ErasureRecord),
) -> Result<(), StoreError> {
    let mut erasures = Vec::new();
    for mut record in load(rows)?.erasures {
        change(&mut record);
        if record.phase() == ErasurePhase::Cleaning
            && record.pending_disks.is_empty()
            && !record.pending_bucket
        {
            record.set_phase(ErasurePhase::Done);
            record.finished_ms = context.time_ms;
            rows.put(table::finished_erasure(record.id), &record)?;
        } else {
            erasures.push(record);
        }
    }
    if erasures.is_empty() {
        rows.delete(&table::pending_erasures())
    } else {
        rows.put(table::pending_erasures(), &PendingErasures { erasures })
    }
}

fn node_ids<V: View>(rows: &Transaction<V>) -> Result<Vec<u64>, StoreError> {
    let keys = rows.keys_before(
        &Table::Nodes.key(&[]),
        &Table::Nodes.end(),
        nodes::NODES_MAX,
    )?;
    let ids = keys.iter().filter_map(|key| key.last_chunk::<8>());
    Ok(ids.map(|id| u64::from_be_bytes(*id)).collect())
}

fn is_valid(target: &ErasureTarget) -> bool {
    let has_session = !target.session_digest.is_empty() || !target.session_ids.is_empty();
    limits::owner(&target.owner)
        && match target.kind() {
            ErasureKind::Unspecified => false,
            ErasureKind::Owner => {
                !target.owner.is_empty() && !has_session && target.task.is_empty()
            }
            ErasureKind::Task => limits::text_id(&target.task) && !has_session,
            ErasureKind::Session => {
                limits::blob_hash(&target.session_digest)
                    && target.session_ids.len() <= SESSION_IDS_MAX
                    && target.session_ids.iter().all(|id| limits::random_id(id))
                    && target.task.is_empty()
            }
        }
}

pub(super) fn begin<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::BeginErasure,
) -> Result<Outcome, Abort> {
    let mut target = command.target.unwrap_or_default();
    require(is_valid(&target), Reason::Invalid)?;
    // A session may have been transferred since the proposer listed it.
    for id in std::mem::take(&mut target.session_ids) {
        let session = rows.record::<SessionRecord>(&table::session(&id))?;
        if session.is_none_or(|session| Name::from_stored(&session.name).owner() == target.owner) {
            target.session_ids.push(id);
        }
    }
    let mut pending = load(rows)?;
    let same = pending.erasures.iter().find(|record| {
        record.phase() == ErasurePhase::Deleting
            && record.target.as_ref().map(ErasureTarget::mark) == Some(target.mark())
    });
    if let Some(record) = same {
        return Ok(Outcome::ErasureBegun(proto::ErasureBegun { id: record.id }));
    }
    let has_room =
        pending.erasures.len() < PENDING_MAX && pending.encoded_len() < PENDING_BYTES_MAX;
    require(has_room, Reason::Full)?;
    let counter = Table::Meta.key(&[b"last_erasure"]);
    let id = rows.record::<u64>(&counter)?.unwrap_or(0).saturating_add(1);
    rows.put(counter, &id)?;
    let oldest_retained = table::finished_erasure(id.saturating_sub(FINISHED_MAX));
    for key in rows.keys_before(&table::finished_erasures(), &oldest_retained, PENDING_MAX)? {
        rows.delete(&key)?;
    }
    let nodes = node_ids(rows)?;
    pending.erasures.push(ErasureRecord {
        id,
        target: Some(target),
        phase: ErasurePhase::Deleting.into(),
        started_ms: context.time_ms,
        // Ids start at 1, and are never reused.
        former_nodes: quorum::next_node(rows)?.saturating_sub(nodes.len() as u64 + 1),
        pending_caches: nodes.clone(),
        pending_disks: nodes,
        pending_bucket: true,
        counts: command.counts,
        ..ErasureRecord::default()
    });
    rows.put(table::pending_erasures(), &pending)?;
    Ok(Outcome::ErasureBegun(proto::ErasureBegun { id }))
}

pub(super) fn advance<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::AdvanceErasure,
) -> Result<Outcome, Abort> {
    let fits = command.retained.as_ref().is_none_or(|retained| {
        retained.holders.len() <= HOLDERS_MAX
            && retained.holders.iter().all(|holder| {
                limits::text_id(&holder.kind)
                    && limits::owner(&holder.owner)
                    && holder.name.is_empty()
            })
    });
    require(fits, Reason::Invalid)?;
    update(rows, context, |record| {
        if record.id != command.id || record.phase != command.from {
            return;
        }
        match record.phase() {
            ErasurePhase::Deleting => {
                record.retained.clone_from(&command.retained);
                record.set_phase(ErasurePhase::Evicting);
            }
            ErasurePhase::Evicting => record.set_phase(ErasurePhase::Collecting),
            ErasurePhase::Collecting => {
                record.clean_index = context.index;
                record.clean_ms = context.time_ms;
                record.set_phase(ErasurePhase::Cleaning);
            }
            ErasurePhase::Unspecified | ErasurePhase::Cleaning | ErasurePhase::Done => {}
        }
    })?;
    Ok(done())
}

pub(super) fn confirm<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::ConfirmErasure,
) -> Result<Outcome, Abort> {
    update(rows, context, |record| {
        if record.id != command.id {
            return;
        }
        let is_current = record.clean_index == command.clean_index;
        match command.step() {
            ErasureStep::Caches if record.awaits_caches(command.node) => {
                record.pending_caches.retain(|node| *node != command.node);
            }
            ErasureStep::Disk if is_current && record.awaits_disk(command.node) => {
                record.pending_disks.retain(|node| *node != command.node);
            }
            ErasureStep::Bucket if is_current && record.awaits_bucket() => {
                record.pending_bucket = false;
                record.bucket_is_versioned |= command.bucket_is_versioned;
            }
            _ => {}
        }
    })?;
    Ok(done())
}

/// Waits for a new node too, because it may receive a log or a snapshot that is not clean yet.
pub(super) fn node_added<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    node: u64,
) -> Result<(), StoreError> {
    update(rows, context, |record| {
        record.pending_caches.push(node);
        record.pending_disks.push(node);
    })
}

/// Stops waiting for a node, and records that its disk is out of reach.
pub(super) fn node_removed<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    node: &NodeRecord,
) -> Result<(), StoreError> {
    update(rows, context, |record| {
        if !record.pending_disks.contains(&node.id) {
            return;
        }
        record.pending_caches.retain(|id| *id != node.id);
        record.pending_disks.retain(|id| *id != node.id);
        if record.removed_nodes.len() < REMOVED_NAMES_MAX {
            record.removed_nodes.push(node.name.clone());
        } else {
            record.former_nodes = record.former_nodes.saturating_add(1);
        }
    })
}
