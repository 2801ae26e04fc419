//! Local indexes: ordered entries that each node derives from its rows, and stores in its own database.
//!
//! They are not rows. `apply` never reads them, and neither the state hash nor a snapshot includes them, so nodes with
//! and without them form one cluster. A state that arrives without them is indexed in the background.
//!
//! `keys` lays out the entries, `derive` says which entries a row has, and `state` records how far the build has come.

mod derive;
pub(super) mod keys;
mod state;

use std::collections::BTreeMap;

use bytes::Bytes;

use self::derive::Entries;
pub(super) use self::state::IndexState;
use super::StoreError;
use super::apply::{Change, View};
use super::table::{self, Table};

/// Changes to index entries.
pub(super) type IndexChanges = Vec<Change>;

/// Returns how the changes of one log entry change the indexes. `before` must not have those changes yet.
pub(super) fn of_changes(
    before: &impl View,
    state: &IndexState,
    changes: &[Change],
) -> Result<IndexChanges, StoreError> {
    // A heap's commit may be created or deleted together with the row that holds it. The fields that are read through a
    // holder never change, so either version serves.
    let read = |key: &[u8]| match changes.iter().find(|change| change.key == key) {
        Some(change) => Ok(change.new.clone().or_else(|| change.old.clone())),
        None => before.get(key),
    };
    let mut old = Entries::new(&read, state);
    let mut new = Entries::new(&read, state);
    for change in changes {
        if let Some(value) = &change.old {
            old.add_row(&change.key, value)?;
        }
        if let Some(value) = &change.new {
            new.add_row(&change.key, value)?;
        }
    }
    Ok(difference(old.finish(), new.finish()))
}

/// Returns the entries of rows that the build has read from one of its sources.
pub(super) fn of_stored_rows(
    view: &impl View,
    rows: &[(Bytes, Bytes)],
) -> Result<IndexChanges, StoreError> {
    let read = |key: &[u8]| view.get(key);
    let complete = IndexState::default();
    let mut entries = Entries::new(&read, &complete);
    for (key, value) in rows {
        if Table::of(key) == Some(Table::SessionNames) {
            let session_key = table::session(value);
            if let Some(session) = view.get(&session_key)? {
                entries.add_row(&session_key, &session)?;
            }
        } else {
            entries.add_row(key, value)?;
        }
    }
    Ok(difference(BTreeMap::new(), entries.finish()))
}

fn difference(mut old: BTreeMap<Bytes, Bytes>, new: BTreeMap<Bytes, Bytes>) -> IndexChanges {
    let mut changes = Vec::new();
    for (key, value) in new {
        let previous = old.remove(&key);
        if previous.as_ref() != Some(&value) {
            changes.push(Change {
                key,
                old: previous,
                new: Some(value),
            });
        }
    }
    changes.extend(old.into_iter().map(|(key, value)| Change {
        key,
        old: Some(value),
        new: None,
    }));
    changes
}
