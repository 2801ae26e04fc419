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
//! A name opens again when a session is created under it, or is renamed or transferred to it, or once its
//! owner has closed [`CLOSED_NAMES_MAX`] later names.

use base::names::Name;
use bytes::Bytes;

use super::{
    Abort, Outcome, StoreError, Transaction, View, done, has_level_of, limits, refuse, require,
};
use crate::proto::{self, CommitRecord, HostList, Reason, Restrictions, SessionRecord};
use crate::state::{Feature, table};

/// The number of an owner's latest closings that are retained. Each takes about 100 bytes.
const CLOSED_NAMES_MAX: u64 = 100_000;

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
    has_level_of(rows, Feature::HeapAllowlists)
}

/// Keeps runs from creating an unrestricted session in place of one that is losing its name.
pub(super) fn close_name<V: View>(
    rows: &mut Transaction<V>,
    session: &SessionRecord,
) -> Result<(), StoreError> {
    if session.is_restricted() {
        record_closing(rows, &session.name, CLOSED_NAMES_MAX)?;
    }
    Ok(())
}

/// Writes a closed name into the next slot of its owner's ring, and opens the name that was there.
fn record_closing<V: View>(
    rows: &mut Transaction<V>,
    name: &str,
    slots: u64,
) -> Result<(), StoreError> {
    let stored = Name::from_stored(name);
    let cursor_key = table::closed_names(stored.owner());
    let slot = rows.record::<u64>(&cursor_key)?.unwrap_or(0);
    let slot_key = table::closed_name_slot(stored.owner(), slot);
    // The earlier name may have been opened since, and closed again in another slot.
    if let Some(earlier_key) = rows.record::<Bytes>(&slot_key)?
        && rows.record::<u64>(&earlier_key)? == Some(slot)
    {
        rows.delete(&earlier_key)?;
    }
    let key = table::closed_name(name);
    rows.put(slot_key, &key)?;
    rows.put(key, &slot)?;
    rows.put(cursor_key, &(slot.saturating_add(1) % slots))
}

pub(super) fn open_name<V: View>(rows: &mut Transaction<V>, name: &str) -> Result<(), StoreError> {
    let key = table::closed_name(name);
    if rows.contains(&key)? {
        rows.delete(&key)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    struct NoRows;

    impl View for NoRows {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
            Ok(None)
        }

        fn keys(&self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<Bytes>, StoreError> {
            Ok(Vec::new())
        }
    }

    #[test]
    fn only_the_latest_closings_of_an_owner_are_retained() {
        let mut rows = Transaction::new(&NoRows);
        let foreign = Name::new("eve", "a");
        record_closing(&mut rows, foreign.as_stored(), 3).unwrap();
        for (closed, expected) in [
            ("a", "a"),
            ("b", "ab"),
            ("a", "ab"),
            ("c", "abc"),
            ("d", "acd"),
            ("e", "cde"),
        ] {
            record_closing(&mut rows, closed, 3).unwrap();
            let names = ["a", "b", "c", "d", "e"].into_iter();
            let retained: String = names
                .filter(|name| rows.contains(&table::closed_name(name)).unwrap())
                .collect();
            assert_eq!(retained, expected, "after closing {closed}");
        }
        let foreign_key = table::closed_name(foreign.as_stored());
        assert!(rows.contains(&foreign_key).unwrap());
        assert_eq!(rows.finish().len(), (1 + 2 * 3) + (1 + 2));
    }
}
