//! Allowlists outside a session's creation. They are only ever added to.
//!
//! | command | state | effect |
//! |---|---|---|
//! | RestrictHeap | the heap has no commit | NOT_FOUND |
//! | | otherwise | adds the lists to the heap's |
//! | MoveSession | | adds the command's lists to the session's |
//! | DeleteSession, RenameSession with `closes_name`; HandOver | the session has lists | closes its name |
//! | ClaimSession | the name is closed | NAME_CLOSED |
//!
//! A name opens again when a session is created under it, or is renamed or transferred to it.

use super::{
    Abort, Outcome, StoreError, Transaction, View, done, level_of, limits, refuse, require,
};
use crate::proto::{self, CommitRecord, HostList, Reason, Restrictions, SessionRecord};
use crate::state::{Feature, table};

pub(super) fn are_valid(restrictions: &Restrictions) -> bool {
    limits::host_lists(&restrictions.allow_net) && limits::host_lists(&restrictions.allow_tools)
}

fn add_lists(lists: &mut Vec<HostList>, added: &[HostList]) {
    for list in added {
        if !lists.contains(list) {
            lists.push(list.clone());
        }
    }
}

fn narrow(restrictions: &mut Restrictions, added: &Restrictions) -> Result<(), Abort> {
    require(are_valid(added), Reason::Invalid)?;
    add_lists(&mut restrictions.allow_net, &added.allow_net);
    add_lists(&mut restrictions.allow_tools, &added.allow_tools);
    require(are_valid(restrictions), Reason::Invalid)
}

pub(super) fn restrict_heap<V: View>(
    rows: &mut Transaction<V>,
    command: &proto::RestrictHeap,
) -> Result<Outcome, Abort> {
    require(limits::id(&command.heap_id), Reason::Invalid)?;
    let key = table::commit(&command.heap_id);
    let Some(mut commit) = rows.record::<CommitRecord>(&key)? else {
        return refuse(Reason::NotFound);
    };
    if let Some(added) = &command.restrictions {
        narrow(commit.restrictions.get_or_insert_default(), added)?;
        rows.put(key, &commit)?;
    }
    Ok(done())
}

/// Adds lists to those of a session. The caller must write the record.
pub(super) fn narrow_session(
    session: &mut SessionRecord,
    added: &Restrictions,
) -> Result<(), Abort> {
    let mut restrictions = session.restrictions();
    narrow(&mut restrictions, added)?;
    session.first_restrictions = Some(Box::new(session.initial_restrictions()));
    session.allow_net = restrictions.allow_net;
    session.allow_tools = restrictions.allow_tools;
    Ok(())
}

/// Stores the lists of a session that is being deleted with its last heap, if it committed that before level 14.
pub(super) fn keep_with_head<V: View>(
    rows: &mut Transaction<V>,
    session: &SessionRecord,
) -> Result<(), StoreError> {
    let key = table::commit(&session.heap_id);
    if session.is_restricted()
        && let Some(mut commit) = rows.record::<CommitRecord>(&key)?
        && commit.restrictions.is_none()
        && commit.session_id == session.id
        && commit.own_template_bytes().is_none()
    {
        commit.restrictions = Some(Box::new(session.restrictions()));
        rows.put(key, &commit)?;
    }
    Ok(())
}

/// Whether the state already needs level 14, so that a command without `closes_name` may close a name.
pub(super) fn may_close_names<V: View>(rows: &mut Transaction<V>) -> Result<bool, StoreError> {
    Ok(level_of(rows.get(&table::level())?)? >= Feature::HeapAllowlists.level())
}

/// Keeps runs from creating an unrestricted session in place of one that is losing its name.
pub(super) fn close_name<V: View>(
    rows: &mut Transaction<V>,
    session: &SessionRecord,
) -> Result<(), StoreError> {
    if session.is_restricted() {
        rows.put_bytes(table::closed_name(&session.name), bytes::Bytes::new())?;
    }
    Ok(())
}

pub(super) fn open_name<V: View>(rows: &mut Transaction<V>, name: &str) -> Result<(), StoreError> {
    let key = table::closed_name(name);
    if rows.contains(&key)? {
        rows.delete(&key)?;
    }
    Ok(())
}
