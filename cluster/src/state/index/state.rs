//! The part of the database's header that describes its indexes.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::keys;
use crate::proto;
use crate::state::apply::Change;
use crate::state::table::Table;

/// The version of the entries' layout and meaning. A database with another version is indexed again.
const VERSION: u32 = 1;

/// The tables that the build reads, with those that callers wait for first. Sessions are read in the order of their
/// names, which most of their entries share.
const SOURCES: [Table; 6] = [
    Table::Tags,
    Table::SessionNames,
    Table::Tasks,
    Table::Agents,
    Table::IdempotencyKeys,
    Table::Commits,
];

fn source_position(key: &[u8]) -> Option<usize> {
    let table = Table::of(key)?;
    SOURCES.iter().position(|source| *source == table)
}

/// The default value describes the complete indexes of an empty state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::state) struct IndexState {
    /// `None` once the build has finished.
    pub cursor: Option<BuildCursor>,
    /// The size of all entries.
    pub bytes: u64,
    /// The number of entries with each of the prefixes that are counted.
    counts: BTreeMap<Vec<u8>, u64>,
}

/// The rows before the cursor have their entries, and `apply` keeps those up to date. The others have none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::state) struct BuildCursor {
    pub next_key: Bytes,
    pub rows_done: u64,
}

impl BuildCursor {
    /// The end of the table that is being read.
    pub fn end(&self) -> Bytes {
        Bytes::copy_from_slice(&[self.next_key[0] + 1])
    }

    /// The cursor after `rows` more rows, which end at `last`, or at the end of their table if that is `None`.
    pub fn advanced(&self, last: Option<&Bytes>, rows: usize) -> Option<Self> {
        let next_key = match last {
            Some(last) => [&last[..], &[0]].concat().into(),
            None => SOURCES.get(source_position(&self.next_key)? + 1)?.key(&[]),
        };
        Some(Self {
            next_key,
            rows_done: self.rows_done + rows as u64,
        })
    }
}

impl IndexState {
    /// Describes a state whose rows have no entries yet.
    pub fn unbuilt() -> Self {
        Self {
            cursor: Some(BuildCursor {
                next_key: SOURCES[0].key(&[]),
                rows_done: 0,
            }),
            ..Self::default()
        }
    }

    /// The number of rows that a whole build reads, given the row counts by table number.
    pub fn rows_to_read(counts: &BTreeMap<u8, u64>) -> u64 {
        let sources = SOURCES.iter();
        sources
            .filter_map(|table| counts.get(&table.number()))
            .sum()
    }

    /// Whether the build has passed a key of one of its sources.
    pub fn covers(&self, key: &[u8]) -> bool {
        self.cursor.as_ref().is_none_or(|cursor| {
            (source_position(key), key) < (source_position(&cursor.next_key), &cursor.next_key[..])
        })
    }

    /// Whether the build has finished the source `table`, and all before it.
    pub fn is_complete_for(&self, table: Table) -> bool {
        self.cursor.as_ref().is_none_or(|cursor| {
            source_position(&[table.number()]) < source_position(&cursor.next_key)
        })
    }

    /// The number of entries with a prefix from [`keys::of_engine`].
    pub fn count(&self, prefix: &[u8]) -> u64 {
        self.counts.get(prefix).copied().unwrap_or(0)
    }

    /// Updates the counts for a changed entry.
    pub fn record(&mut self, change: &Change) {
        let size = |value: &Option<Bytes>| {
            value
                .as_ref()
                .map_or(0, |value| (change.key.len() + value.len()) as u64)
        };
        self.bytes = (self.bytes + size(&change.new)).saturating_sub(size(&change.old));
        if let Some(prefix) = keys::counted_prefix(&change.key) {
            let count = self.count(prefix) + u64::from(change.new.is_some());
            match count.saturating_sub(u64::from(change.old.is_some())) {
                0 => self.counts.remove(prefix),
                count => self.counts.insert(prefix.to_vec(), count),
            };
        }
    }

    pub fn encode(&self, generation: u64) -> proto::IndexHeader {
        let counts = self.counts.iter().map(|(prefix, count)| proto::IndexCount {
            prefix: prefix.clone(),
            count: *count,
        });
        let cursor = self.cursor.as_ref();
        proto::IndexHeader {
            version: VERSION,
            generation,
            bytes: self.bytes,
            next_key: cursor.map_or_else(Vec::new, |cursor| cursor.next_key.to_vec()),
            rows_done: cursor.map_or(0, |cursor| cursor.rows_done),
            counts: counts.collect(),
        }
    }

    /// Returns `None` if the indexes have another version.
    pub fn decode(header: proto::IndexHeader) -> Option<Self> {
        let is_complete = header.next_key.is_empty();
        if header.version != VERSION || !is_complete && source_position(&header.next_key).is_none()
        {
            return None;
        }
        let counts = header.counts.into_iter();
        Some(Self {
            bytes: header.bytes,
            cursor: (!is_complete).then(|| BuildCursor {
                next_key: header.next_key.into(),
                rows_done: header.rows_done,
            }),
            counts: counts.map(|entry| (entry.prefix, entry.count)).collect(),
        })
    }
}
