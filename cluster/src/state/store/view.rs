//! Reads all rows as of one log position while the database is still being written.
//!
//! Before a batch changes a row that a view has not read yet, it saves the row's previous value under the view's own
//! prefix. The view prefers these *undo rows*. They are in the database, so a slow view needs no memory and never holds
//! up `apply`. Later batches delete them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;

use super::base::{FIRST_ROW, ROWS_END};
use super::{Base, Header, StoreError};

/// Limits on what a view reads at once, from the rows and again from the undo rows.
const STEP_ROWS: usize = 1024;
const STEP_BYTES: usize = 1 << 20;
/// The first byte of an undo row's value: whether the row existed.
const EXISTED: u8 = 1;
const ABSENT: u8 = 0;

/// What the database's writer knows about a view.
pub(super) struct UndoLog {
    prefix: Vec<u8>,
    /// The view has read all rows before this key.
    next_key: Mutex<Bytes>,
}

impl UndoLog {
    pub fn new(prefix: Vec<u8>) -> Self {
        Self {
            prefix,
            next_key: Mutex::new(Bytes::from_static(&FIRST_ROW)),
        }
    }

    pub fn next_key(&self) -> Bytes {
        let next_key = self.next_key.lock();
        next_key.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The key of the undo row for the row `key`.
    pub fn key(&self, key: &[u8]) -> Vec<u8> {
        [&self.prefix, key].concat()
    }

    /// The value of an undo row.
    pub fn value(previous: Option<&[u8]>) -> Vec<u8> {
        previous.map_or_else(|| vec![ABSENT], |value| [&[EXISTED], value].concat())
    }
}

/// The state at one log position. It iterates over all rows in key order, including the replies in the header.
pub(in crate::state) struct StateView {
    pub header: Header,
    pub(super) base: Arc<Base>,
    undo: Arc<UndoLog>,
    ready: std::collections::btree_map::IntoIter<Bytes, Bytes>,
}

impl StateView {
    /// Starts a view of a database that is at `header`, and is not being written during this call.
    pub(super) fn new(base: Arc<Base>, header: Header) -> Self {
        Self {
            undo: base.start_undo_log(&header),
            ready: BTreeMap::new().into_iter(),
            base,
            header,
        }
    }

    fn read_step(&mut self, from: &Bytes) -> Result<(), StoreError> {
        let mut end = Bytes::from_static(&ROWS_END);
        // The rows come first: if one has changed by then, its undo row exists.
        let mut rows = take_step(self.base.range(from, &end), &mut end)?;
        let prefix_bytes = self.undo.prefix.len();
        let saved = self
            .base
            .raw_range(&self.undo.key(from), &self.undo.key(&end))
            .map(|row| row.map(|(key, value)| (key.slice(prefix_bytes..), value)));
        for (key, value) in take_step(saved, &mut end)? {
            if value.first() == Some(&EXISTED) {
                rows.insert(key, value.slice(1..));
            } else {
                rows.remove(&key);
            }
        }
        let answers = self.header.answers.iter();
        rows.extend(answers.filter(|(key, _)| key >= from).cloned());
        rows.split_off(&end);
        self.ready = rows.into_iter();
        let next_key = self.undo.next_key.lock();
        *next_key.unwrap_or_else(PoisonError::into_inner) = end;
        Ok(())
    }
}

/// Collects the first rows. If more remain, lowers `end` to the first of those.
fn take_step(
    rows: impl Iterator<Item = Result<(Bytes, Bytes), StoreError>>,
    end: &mut Bytes,
) -> Result<BTreeMap<Bytes, Bytes>, StoreError> {
    let mut taken = Vec::new();
    let mut bytes = 0;
    for row in rows {
        let (key, value) = row?;
        if taken.len() == STEP_ROWS || bytes >= STEP_BYTES {
            *end = key;
            break;
        }
        bytes += value.len();
        taken.push((key, value));
    }
    Ok(BTreeMap::from_iter(taken))
}

impl Iterator for StateView {
    type Item = Result<(Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(row) = self.ready.next() {
                return Some(Ok(row));
            }
            let from = self.undo.next_key();
            if from == ROWS_END[..] {
                return None;
            }
            if let Err(error) = self.read_step(&from) {
                return Some(Err(error));
            }
        }
    }
}
