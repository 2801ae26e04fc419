//! Reads console output entry by entry, for live followers.

use worker_protocol::ConsoleLevel;

use super::{Output, Segment, into_text, prefix};

/// A follower's position in the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::run) struct Cursor {
    /// Number of entries before this position.
    entry: u64,
    /// Number of bytes before this position.
    byte: u64,
}

/// The next batch for a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::run) enum Entries {
    /// The next entries, each with its 1-based number in the whole output.
    Some(Vec<(u64, ConsoleLevel, String)>),
    /// Entries were dropped before the follower reached them.
    Gap {
        /// The number of the last entry before the next available one.
        last: u64,
        /// Number of dropped console calls.
        entries: u64,
        /// Upper bound on the number of dropped bytes.
        bytes: u64,
    },
    /// No new entries yet.
    None,
}

/// A batch ends with the entry that brings it to this size.
const BATCH_BYTES: usize = 64 << 10;
const BATCH_ENTRIES: usize = 256;

impl Output {
    /// The position after the entry with this number, for a follower that reconnects.
    pub(crate) fn cursor_after(&self, number: u64) -> Cursor {
        let number = number.min(self.entries_total);
        let segment = if number <= self.head.end_entry() {
            &self.head
        } else {
            &self.tail
        };
        let byte = if number < segment.first_entry {
            self.head.end_byte()
        } else {
            let entries = segment.first_entry..number;
            let bytes: u64 = entries
                .map(|entry| segment.entry(entry).bytes() as u64)
                .sum();
            segment.first_byte + bytes
        };
        Cursor {
            entry: number,
            byte,
        }
    }

    /// Returns the entries after the cursor and advances it.
    pub fn next(&self, cursor: &mut Cursor) -> Entries {
        let segment = if cursor.entry < self.head.end_entry() {
            &self.head
        } else {
            &self.tail
        };
        if cursor.byte < segment.first_byte {
            let gap = Entries::Gap {
                last: segment.first_entry,
                entries: segment.first_entry - cursor.entry,
                bytes: segment.first_byte - cursor.byte,
            };
            *cursor = Cursor {
                entry: segment.first_entry,
                byte: segment.first_byte,
            };
            return gap;
        }
        let mut batch = Vec::new();
        let mut bytes = 0;
        while cursor.entry < segment.end_entry()
            && batch.len() < BATCH_ENTRIES
            && bytes < BATCH_BYTES
        {
            let (level, text) = entry_text(segment, cursor);
            bytes += text.len();
            batch.push((cursor.entry, level, text));
        }
        if batch.is_empty() {
            Entries::None
        } else {
            Entries::Some(batch)
        }
    }
}

/// Returns the entry at the cursor, without its level prefix and final line break, and advances the cursor.
fn entry_text(segment: &Segment, cursor: &mut Cursor) -> (ConsoleLevel, String) {
    let entry = segment.entry(cursor.entry);
    let level = entry.level();
    let end = cursor.byte + entry.bytes() as u64;
    let from = if entry.start_is_cut() {
        cursor.byte
    } else {
        (cursor.byte + prefix(level).len() as u64).min(end)
    };
    let to = if entry.end_is_cut() { end } else { end - 1 };
    let mut text = Vec::with_capacity((to.max(from) - from) as usize);
    segment.copy(from, to.max(from), &mut text);
    *cursor = Cursor {
        entry: cursor.entry + 1,
        byte: end,
    };
    (level, into_text(text))
}
