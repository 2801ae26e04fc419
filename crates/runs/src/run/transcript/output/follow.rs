//! Reads console output entry by entry, for live followers.

use super::segment::Segment;
use super::{Output, into_text, prefix};
use crate::run::types::Event;

/// A follower's position in the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::run) struct Cursor {
    /// Number of entries before this position.
    entry: u64,
    /// Number of bytes before this position.
    byte: u64,
    /// The position up to which the follower has got text in [`Event::Partial`].
    partial_byte: u64,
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
            partial_byte: 0,
        }
    }

    /// Returns the events of the entries after the cursor, and advances it.
    pub fn next(&self, cursor: &mut Cursor) -> Vec<Event> {
        let segment = if cursor.entry < self.head.end_entry() {
            &self.head
        } else {
            &self.tail
        };
        if cursor.byte < segment.first_byte || cursor.entry < segment.first_entry {
            let gap = Event::Gap {
                seq: segment.first_entry,
                dropped: segment.first_entry - cursor.entry,
                dropped_bytes: segment.first_byte - cursor.byte,
            };
            (cursor.entry, cursor.byte) = (segment.first_entry, segment.first_byte);
            return vec![gap];
        }
        let mut batch = Vec::new();
        let start = cursor.byte;
        while cursor.entry < segment.end_entry()
            && batch.len() < BATCH_ENTRIES
            && cursor.byte - start < BATCH_BYTES as u64
        {
            batch.push(entry_event(segment, cursor));
        }
        batch
    }

    /// Whether the open entry has text that the follower has not got.
    pub fn has_partial(&self, cursor: &Cursor) -> bool {
        self.partial_start(cursor) < self.open.text.len()
    }

    /// Returns that text to a follower that has read all entries, and advances the cursor.
    pub fn next_partial(&self, cursor: &mut Cursor) -> Event {
        let text = self.open.text[self.partial_start(cursor)..].to_owned();
        cursor.partial_byte = self.bytes_total();
        let level = self.open.level;
        Event::Partial { level, text }
    }

    fn partial_start(&self, cursor: &Cursor) -> usize {
        let sent_bytes = cursor.partial_byte.saturating_sub(self.closed_bytes) as usize;
        let prefix_bytes = prefix(self.open.level).len() * usize::from(self.open.has_prefix);
        sent_bytes.max(prefix_bytes)
    }
}

/// Returns the event of the entry at the cursor, and advances the cursor.
fn entry_event(segment: &Segment, cursor: &mut Cursor) -> Event {
    let entry = segment.entry(cursor.entry);
    let level = entry.level();
    let end = cursor.byte + entry.bytes() as u64;
    let start = if entry.start_is_cut() {
        cursor.byte
    } else {
        (cursor.byte + prefix(level).len() as u64).min(end)
    };
    let mut bytes = Vec::with_capacity((end - start) as usize);
    segment.copy(start, end, &mut bytes);
    let mut text = into_text(bytes);
    (cursor.entry, cursor.byte) = (cursor.entry + 1, end);
    if entry.start_is_cut() && text == "\n" {
        // The previous event had the whole line, so this is not another one.
        return Event::Partial { level, text };
    }
    let sent_bytes = (cursor.partial_byte.clamp(start, end) - start) as usize;
    let rest = (sent_bytes > 0 || entry.end_is_cut()).then(|| text[sent_bytes..].to_owned());
    if !entry.end_is_cut() {
        text.pop();
    }
    Event::Line {
        seq: cursor.entry,
        level,
        text,
        rest,
    }
}
