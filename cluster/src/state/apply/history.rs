//! Moves the payloads of commits to history packs, and trims histories.
//!
//! | command | state | effect |
//! |---|---|---|
//! | PackHistory | the blob is unknown | NOT_DURABLE |
//! | | a commit is inline, or in the pack that `replaces` names | points the commit at the blob |
//! | | that commit is also in `absorbed_deltas` | releases the blob of its delta |
//! | | a commit is gone, or in another pack | skips it, and marks the blob as sparse |
//! | TrimHistory | no such session or heap | NOT_FOUND |
//! | | the session's fence has changed | FENCED |
//! | | the session is a workspace | HELD_BY_AGENT |
//! | | the heap has no image, is a template, or has no ancestor to release | WRONG_STATE |
//! | | otherwise | replaces the commit's parent with its template's heap, if any, and releases the parent |

use std::collections::BTreeSet;

use bytes::Bytes;

use super::owners::Charge;
use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, blobs, done, garbage, limits, owners,
    refuse, require,
};
use crate::proto::{self, BlobRecord, CommitRecord, ImageRecord, Reason, SessionRecord};
use crate::state::table;

/// Maximum number of commits in one history pack.
pub const PACKED_COMMITS_MAX: usize = 512;

pub(super) fn pack<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::PackHistory,
) -> Result<Outcome, Abort> {
    let is_valid = limits::optional_blob_hash(&command.blob)
        && limits::optional_blob_hash(&command.replaces)
        && command.blob.is_empty() == command.heaps.is_empty()
        && command.heaps.len() <= PACKED_COMMITS_MAX
        && command.absorbed_deltas.len() <= command.heaps.len()
        && command.heaps.iter().all(|heap| limits::id(heap));
    require(is_valid, Reason::Invalid)?;
    let mut has_skipped = false;
    for heap in &command.heaps {
        let key = table::commit(heap);
        let mut commit = match rows.record::<CommitRecord>(&key)? {
            Some(commit) if commit.history_pack == command.blob => continue,
            Some(commit) if !commit.is_packed() || commit.history_pack == command.replaces => {
                commit
            }
            _ => {
                has_skipped = true;
                continue;
            }
        };
        blobs::add_reference(rows, &command.blob)?;
        blobs::remove_reference(rows, context, &commit.history_pack)?;
        commit.packed_delta_bytes += commit.delta.len() as u64;
        if command.absorbed_deltas.contains(heap) {
            let delta_blob = std::mem::take(&mut commit.delta_blob);
            let delta_bytes = blobs::release_absorbed(rows, context, &delta_blob)?;
            commit.packed_delta_bytes = commit.packed_delta_bytes.saturating_add(delta_bytes);
        }
        commit.history_pack.clone_from(&command.blob);
        commit.heap_id.clear();
        commit.delta.clear();
        commit.code.clear();
        commit.reply.clear();
        rows.put(key, &commit)?;
    }
    if !command.replaces.is_empty() {
        rows.delete(&table::sparse_pack(&command.replaces))?;
    }
    if has_skipped {
        mark_sparse(rows, &command.blob)?;
    }
    Ok(done())
}

/// Records that a pack holds a payload that no commit needs, so that the leader rewrites the pack. A pack without
/// references is left to garbage collection instead.
pub(super) fn mark_sparse<V: View>(
    rows: &mut Transaction<V>,
    pack: &[u8],
) -> Result<(), StoreError> {
    let blob: Option<BlobRecord> = rows.record(&table::blob(pack))?;
    if blob.is_some_and(|blob| blob.references > 0) {
        rows.put_bytes(table::sparse_pack(pack), Bytes::new())
    } else {
        rows.delete(&table::sparse_pack(pack))
    }
}

pub(super) fn trim<V: View>(
    rows: &mut Transaction<V>,
    command: proto::TrimHistory,
) -> Result<Outcome, Abort> {
    let is_valid = limits::random_id(&command.session_id)
        && limits::id(&command.heap_id)
        && command.packs.len() <= limits::PACKS_MAX
        && command.packs.iter().all(|pack| limits::blob_hash(pack));
    require(is_valid, Reason::Invalid)?;
    require_unchanged_session(rows, &command)?;
    let key = table::commit(&command.heap_id);
    let Some(mut commit) = rows.record::<CommitRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    let Some(image) = rows.record::<ImageRecord>(&table::image(&command.heap_id))? else {
        return refuse(Reason::WrongState);
    };
    // The images of this commit and of its descendants may be relative to the template. A heap that became a template
    // itself no longer records which one that is.
    let base = commit.template_heap().to_vec();
    let can_trim = base != command.heap_id && base != commit.parent && !commit.is_trimmed();
    require(can_trim, Reason::WrongState)?;
    garbage::hold(rows, &base)?;
    garbage::release(rows, &commit.parent, command.released_ms)?;
    let base_commit: Option<CommitRecord> = rows.record(&table::commit(&base))?;
    let base_number = base_commit.map_or(0, |base| base.number);
    commit.trimmed_runs = commit.number.saturating_sub(base_number).max(2) - 1;
    commit.original_parent = std::mem::replace(&mut commit.parent, base);

    let mut added_bytes = image.size;
    let mut known: BTreeSet<Vec<u8>> = commit.packs.iter().cloned().collect();
    for pack in command.packs {
        if known.insert(pack.clone()) {
            blobs::add_reference(rows, &pack)?;
            added_bytes = added_bytes.saturating_add(owners::blob_bytes(rows, &pack)?);
            commit.packs.push(pack);
        }
    }
    require(commit.packs.len() <= limits::PACKS_MAX, Reason::Full)?;
    if !commit.owner.is_empty() {
        commit.stored_bytes = commit.stored_bytes.saturating_add(added_bytes);
        let added = Charge::bytes(added_bytes);
        owners::replace_charge(rows, &commit.owner, Charge::default(), added)?;
    }
    if let Some(earlier) = &command.contributors {
        let contributors = commit.contributors.get_or_insert_default();
        contributors.include(Some(earlier));
        contributors.earlier_heap.clear();
    }
    rows.put(key, &commit)?;
    Ok(done())
}

/// Rejects a trim whose session may need more history than it did when the trim was planned.
fn require_unchanged_session<V: View>(
    rows: &mut Transaction<V>,
    command: &proto::TrimHistory,
) -> Result<(), Abort> {
    let Some(session) = rows.record::<SessionRecord>(&table::session(&command.session_id))? else {
        return refuse(Reason::NotFound);
    };
    require(session.fence == command.fence, Reason::Fenced)?;
    require(session.agent.is_empty(), Reason::HeldByAgent)?;
    let head: Option<CommitRecord> = rows.record(&table::commit(&session.heap_id))?;
    let is_complete = head.is_some_and(|head| !head.has_incomplete_contributors());
    require(is_complete, Reason::WrongState)
}

impl CommitRecord {
    /// Whether the commit's inline delta, code and reply have moved to a history pack.
    pub fn is_packed(&self) -> bool {
        !self.history_pack.is_empty()
    }

    /// The size of the payload that is still in the row.
    pub fn inline_bytes(&self) -> usize {
        self.delta.len() + self.code.len() + self.reply.len()
    }

    /// Whether the runs just before this one were removed by the history limit.
    pub fn is_trimmed(&self) -> bool {
        self.trimmed_runs > 0
    }

    /// Whether the heap can be restored only from its image, because its delta applies to a released heap.
    pub fn requires_image(&self) -> bool {
        !self.original_parent.is_empty()
    }

    /// The heap that the run started from, which may no longer exist.
    pub fn run_parent(&self) -> &[u8] {
        if self.is_trimmed() {
            &self.original_parent
        } else {
            &self.parent
        }
    }

    /// The heap of the nearest template in the history; empty if there is none.
    pub fn template_heap(&self) -> &[u8] {
        self.template.as_ref().map_or(&[], |base| &base.heap_id)
    }

    /// Whether the commit's contributors refer to an ancestor for the rest of the set.
    pub fn has_incomplete_contributors(&self) -> bool {
        let contributors = self.contributors.as_ref();
        contributors.is_some_and(|set| !set.earlier_heap.is_empty())
    }
}
