//! Templates: named heaps that runs start from.
//!
//! | command | state | effect |
//! |---|---|---|
//! | PutTemplate | `if_version` is not the current version (0 = none) | VERSION_MISMATCH |
//! | | a new name, and the owner or the cluster has too many | FULL |
//! | | the heap has no commit | NOT_FOUND |
//! | | otherwise | marks and references the heap, and releases the previous one |
//! | DeleteTemplate | no such template | NOT_FOUND |
//! | | otherwise | deletes the template and releases its heap, which stays marked |
//! | MarkTemplateHeap | the heap has no commit | NOT_FOUND |
//! | | otherwise | makes the heap its own `TemplateBase`, unless it already is |

use base::cluster_settings::TEMPLATE_TEXT_BYTES_MAX;
use base::names::Name;

use super::{
    Abort, Context, Outcome, Transaction, View, done, garbage, limits, refuse, refuse_as, require,
};
use crate::proto::{self, CommitRecord, Reason, TemplateBase, TemplateRecord};
use crate::state::table::{self, Table};

/// Maximum number of templates in a cluster. Every node keeps all records in memory.
pub const TEMPLATES_MAX: usize = 4096;
/// Maximum number of templates of an owner other than `admin`.
pub const OWNER_TEMPLATES_MAX: usize = 64;

pub(super) fn put<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::PutTemplate,
) -> Result<Outcome, Abort> {
    let is_valid = limits::name_of(context, &command.name)
        && command.description.len() <= TEMPLATE_TEXT_BYTES_MAX
        && command.preload.len() <= TEMPLATE_TEXT_BYTES_MAX
        && (!command.shared || context.owner.is_empty());
    require(is_valid, Reason::Invalid)?;
    let key = table::template(&command.name);
    let previous: Option<TemplateRecord> = rows.record(&key)?;
    let version = previous.as_ref().map_or(0, |it| it.version);
    if command.if_version.is_some_and(|it| it != version) {
        return refuse_as(Reason::VersionMismatch, version);
    }
    let commit = mark(rows, &command.heap_id, command.memory_bytes)?;
    garbage::hold(rows, &command.heap_id)?;
    match previous {
        Some(previous) => garbage::release(rows, &previous.heap_id, context.time_ms)?,
        None => require_capacity(rows, context.owner)?,
    }
    let record = TemplateRecord {
        name: command.name,
        heap_id: command.heap_id,
        is_restricted: commit.restrictions.is_some(),
        engine_id: commit.engine_id,
        memory_bytes: command.memory_bytes,
        shared: command.shared,
        description: command.description,
        preload: command.preload,
        version: context.index,
        changed_ms: context.time_ms,
        principal: context.principal.to_owned(),
    };
    rows.put(key, &record)?;
    Ok(done())
}

fn require_capacity<V: View>(rows: &Transaction<V>, owner: &str) -> Result<(), Abort> {
    let all = rows.keys_before(
        &Table::Templates.key(&[]),
        &Table::Templates.end(),
        TEMPLATES_MAX,
    )?;
    let prefix = table::template(Name::new(owner, "").as_stored());
    let owned = all.iter().filter(|key| key.starts_with(&prefix)).count();
    require(
        all.len() < TEMPLATES_MAX && (owner.is_empty() || owned < OWNER_TEMPLATES_MAX),
        Reason::Full,
    )
}

pub(super) fn delete<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: &proto::DeleteTemplate,
) -> Result<Outcome, Abort> {
    require(limits::name_of(context, &command.name), Reason::Invalid)?;
    let key = table::template(&command.name);
    let Some(record) = rows.record::<TemplateRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    rows.delete(&key)?;
    garbage::release(rows, &record.heap_id, context.time_ms)?;
    Ok(done())
}

/// Marks a heap and returns its commit. The first mark stays, because other owners' sessions may depend on it.
pub(super) fn mark<V: View>(
    rows: &mut Transaction<V>,
    heap: &[u8],
    memory_bytes: u64,
) -> Result<CommitRecord, Abort> {
    require(limits::id(heap), Reason::Invalid)?;
    let key = table::commit(heap);
    let Some(mut commit) = rows.record::<CommitRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    if commit.template_heap() != heap {
        commit.template = Some(TemplateBase {
            heap_id: heap.to_vec(),
            memory_bytes,
        });
        rows.put(key, &commit)?;
    }
    Ok(commit)
}

/// Carries a template's memory allowance from the step `previous` to the cut `heap`, which has no parent.
pub(super) fn carry_over_cut<V: View>(
    rows: &mut Transaction<V>,
    previous: &[u8],
    heap: &[u8],
) -> Result<(), Abort> {
    if !limits::id(previous) {
        return Ok(());
    }
    let previous: Option<CommitRecord> = rows.record(&table::commit(previous))?;
    let key = table::commit(heap);
    if let Some(mut base) = previous.and_then(|it| it.template)
        && let Some(mut commit) = rows.record::<CommitRecord>(&key)?
    {
        base.heap_id.clear();
        commit.template = Some(base);
        rows.put(key, &commit)?;
    }
    Ok(())
}

impl CommitRecord {
    /// Returns the heap's memory if the heap itself is or was a template.
    pub fn own_template_bytes(&self) -> Option<u64> {
        let base = self.template.as_ref()?;
        (base.heap_id == self.heap_id).then_some(base.memory_bytes)
    }
}
