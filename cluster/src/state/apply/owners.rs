//! Per-owner usage accounting. Usage is updated with every entry, so quotas are exact.
//!
//! The usage of `admin` is not tracked: it has no quota, and most of its data predates the counters. A command may
//! carry its owner's quota, and is rejected if it would exceed it (QUOTA, `actual` = the current usage).
//!
//! A person in Open WebUI is charged to the owner of its key. Such owners exist only from level 14 on.

use base::chat_names::{account_of, is_person};
use base::names::Name;

use super::{
    Abort, Context, Outcome, StoreError, Transaction, View, done, garbage, limits, refuse, require,
};
use crate::proto::hand_over::What;
use crate::proto::{
    self, BlobRecord, OwnerQuota, OwnerRecord, Reason, Refused, SessionRecord, TagRecord,
    TaskRecord, TaskState,
};
use crate::state::level::LEVEL_10;
use crate::state::table;

/// An amount of resources charged to an owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Charge {
    pub sessions: u64,
    pub tasks: u64,
    pub stored_bytes: u64,
}

impl Charge {
    /// The charge for one session.
    pub const SESSION: Self = Self {
        sessions: 1,
        tasks: 0,
        stored_bytes: 0,
    };

    /// The charge for stored bytes.
    pub fn bytes(stored_bytes: u64) -> Self {
        Self {
            stored_bytes,
            ..Self::default()
        }
    }
}

/// Charges `share` to an owner, or rejects the command if that would exceed the quota.
pub(super) fn charge<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    owner: &str,
    share: Charge,
) -> Result<(), Abort> {
    let owner = account_of(owner);
    if owner.is_empty() || share == Charge::default() {
        return Ok(());
    }
    let key = table::owner(owner);
    let before: Option<OwnerRecord> = rows.record(&key)?;
    let mut record = before.unwrap_or_else(|| OwnerRecord {
        owner: owner.to_owned(),
        ..OwnerRecord::default()
    });
    // The quota belongs to the command's owner. It does not limit charges to other owners.
    let quota = context.quota.filter(|_| owner == account_of(context.owner));
    let quota = quota.copied().unwrap_or_default();
    for (has, more, max, of) in [
        (
            &mut record.sessions,
            share.sessions,
            quota.sessions,
            OwnerQuota::Sessions,
        ),
        (
            &mut record.tasks,
            share.tasks,
            quota.tasks,
            OwnerQuota::Tasks,
        ),
        (
            &mut record.stored_bytes,
            share.stored_bytes,
            quota.stored_bytes,
            OwnerQuota::StoredBytes,
        ),
    ] {
        let after = has.saturating_add(more);
        if more > 0 && max.is_some_and(|max| after > max) {
            return Err(Abort::Refused(Refused {
                reason: Reason::Quota.into(),
                actual: *has,
                quota: of.into(),
            }));
        }
        *has = after;
    }
    Ok(rows.put(key, &record)?)
}

/// Rejects the command if `share` would exceed the quota, but leaves the charge to [`replace_charge`].
pub(super) fn require_quota<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    owner: &str,
    share: Charge,
) -> Result<(), Abort> {
    charge(rows, context, owner, share)?;
    Ok(refund(rows, owner, share)?)
}

/// Replaces one charge with another. The quota is not checked, because the change has already happened.
pub(super) fn replace_charge<V: View>(
    rows: &mut Transaction<V>,
    owner: &str,
    before: Charge,
    after: Charge,
) -> Result<(), StoreError> {
    if is_person(owner) && account_of(owner).is_empty() {
        return Ok(());
    }
    let owner = account_of(owner);
    let key = table::owner(owner);
    let record: Option<OwnerRecord> = rows.record(&key)?;
    let mut record = record.unwrap_or_else(|| OwnerRecord {
        owner: owner.to_owned(),
        ..OwnerRecord::default()
    });
    let changed =
        |has: u64, removed: u64, more: u64| has.saturating_sub(removed).saturating_add(more);
    record.sessions = changed(record.sessions, before.sessions, after.sessions);
    record.tasks = changed(record.tasks, before.tasks, after.tasks);
    record.stored_bytes = changed(record.stored_bytes, before.stored_bytes, after.stored_bytes);
    rows.put(key, &record)
}

/// Subtracts `share` from an owner's usage.
pub(super) fn refund<V: View>(
    rows: &mut Transaction<V>,
    owner: &str,
    share: Charge,
) -> Result<(), StoreError> {
    let owner = account_of(owner);
    if owner.is_empty() || share == Charge::default() {
        return Ok(());
    }
    let key = table::owner(owner);
    let Some(mut record) = rows.record::<OwnerRecord>(&key)? else {
        return Ok(());
    };
    record.sessions = record.sessions.saturating_sub(share.sessions);
    record.tasks = record.tasks.saturating_sub(share.tasks);
    record.stored_bytes = record.stored_bytes.saturating_sub(share.stored_bytes);
    match (record.sessions, record.tasks, record.stored_bytes) {
        (0, 0, 0) => rows.delete(&key),
        _ => rows.put(key, &record),
    }
}

/// Returns a blob's size, or 0 if the hash is empty or unknown.
pub(super) fn blob_bytes<V: View>(
    rows: &mut Transaction<V>,
    hash: &[u8],
) -> Result<u64, StoreError> {
    if hash.is_empty() {
        return Ok(0);
    }
    let blob: Option<BlobRecord> = rows.record(&table::blob(hash))?;
    Ok(blob.map_or(0, |blob| blob.size))
}

/// Returns the charge for a tag.
pub(super) fn tag_charge(record: &TagRecord) -> Charge {
    Charge::bytes((record.name.len() + record.value.len()) as u64)
}

/// Returns the charge for a task, according to its record.
pub(super) fn task_charge(record: &TaskRecord) -> Charge {
    Charge {
        sessions: 0,
        tasks: u64::from(super::task_rows::is_live(record.state()) && !record.shares_task_quota),
        stored_bytes: record.stored_bytes,
    }
}

/// Transfers a session, tag or task to another owner.
///
/// | command | state | effect |
/// |---|---|---|
/// | HandOver | no such object / the new owner already uses the name | NOT_FOUND / EXISTS |
/// | | the task is running | WRONG_STATE |
/// | | otherwise | the object moves to the new owner under the same name |
pub(super) fn hand_over<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    command: proto::HandOver,
) -> Result<Outcome, Abort> {
    require(limits::owner(&command.owner), Reason::Invalid)?;
    let to = &command.owner[..];
    match command.what {
        None => refuse(Reason::Invalid),
        Some(What::SessionId(id)) => session(rows, context, &id, to),
        Some(What::Tag(name)) => tag(rows, context, &name, to),
        Some(What::TaskId(id)) => task(rows, context, &id, to),
    }?;
    Ok(done())
}

fn session<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    id: &[u8],
    to: &str,
) -> Result<(), Abort> {
    require(limits::random_id(id), Reason::Invalid)?;
    let key = table::session(id);
    let Some(mut record) = rows.record::<SessionRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    let before = Name::from_stored(&record.name);
    if before.owner() == to {
        return Ok(());
    }
    require(record.agent.is_empty(), Reason::HeldByAgent)?;
    let after = Name::new(to, before.plain());
    let name_key = table::session_name(after.as_stored());
    let taken = rows.contains(&name_key)?;
    require(!taken, Reason::Exists)?;
    if super::restrictions::may_close_names(rows)? {
        super::restrictions::close_name(rows, &record)?;
    }
    super::restrictions::open_name(rows, after.as_stored())?;
    rows.delete(&table::session_name(before.as_stored()))?;
    rows.put_bytes(name_key, record.id.clone().into())?;
    refund(rows, before.owner(), Charge::SESSION)?;
    charge(rows, context, to, Charge::SESSION)?;
    after.as_stored().clone_into(&mut record.name);
    Ok(rows.put(key, &record)?)
}

fn tag<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    name: &str,
    to: &str,
) -> Result<(), Abort> {
    let key = table::tag(name);
    let Some(record) = rows.record::<TagRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    let before = Name::from_stored(name);
    if before.owner() == to {
        return Ok(());
    }
    let after = TagRecord {
        name: Name::new(to, before.plain()).as_stored().to_owned(),
        version: context.index,
        ..record.clone()
    };
    let after_key = table::tag(&after.name);
    let taken = rows.contains(&after_key)?;
    require(!taken, Reason::Exists)?;
    rows.delete(&key)?;
    if !record.heap_id.is_empty() {
        garbage::hold(rows, &record.heap_id)?;
        rows.delete(&table::heap_tag(&record.heap_id, &record.name))?;
        garbage::release(rows, &record.heap_id, context.time_ms)?;
        let row = table::heap_tag(&after.heap_id, &after.name);
        rows.put_bytes(row, bytes::Bytes::new())?;
    }
    refund(rows, before.owner(), tag_charge(&record))?;
    charge(rows, context, to, tag_charge(&after))?;
    Ok(rows.put(after_key, &after)?)
}

fn task<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    id: &str,
    to: &str,
) -> Result<(), Abort> {
    let before = super::tasks::require_task(rows, id)?;
    require(before.state() != TaskState::Running, Reason::WrongState)?;
    require(before.agent.is_empty(), Reason::HeldByAgent)?;
    if before.owner == to {
        return Ok(());
    }
    let session = match &before.session[..] {
        "" => String::new(),
        name => Name::new(to, Name::from_stored(name).plain())
            .as_stored()
            .to_owned(),
    };
    let record = TaskRecord {
        owner: to.to_owned(),
        session,
        transferred: before.transferred || (context.level >= LEVEL_10 && !to.is_empty()),
        ..before.clone()
    };
    super::task_rows::hand_over(rows, context, &before, &record)
}
