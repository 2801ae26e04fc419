//! The retained console output of one execution: its beginning (head), and its end (tail) in a ring buffer.
//!
//! The output is a sequence of entries, followed by the unfinished line. An entry is a console call, the lines that a
//! write completes, or one state of a progress bar.
//!
//! Positions (bytes, lines and entries) count everything printed, retained or not, and never change. A reader that
//! pages or follows while the script prints therefore never moves backward, and can tell what it missed.

mod follow;
mod page;
mod segment;
mod write;

pub(in crate::run) use follow::Cursor;
use memchr::memchr_iter;
pub use page::{OutputPage, OutputQuery};
use segment::{Entry, Segment};
use worker_protocol::ConsoleLevel;
use write::OpenEntry;

/// Each entry counts as at least this many bytes, which bounds the bookkeeping for empty lines.
const ENTRY_BYTES_MIN: usize = 4;

/// The console output of one execution.
#[derive(Debug)]
pub(in crate::run) struct Output {
    bytes_max: usize,
    head: Segment,
    head_is_open: bool,
    tail: Segment,
    open: OpenEntry,
    /// The level of the last write, if that did not end its line.
    line_level: Option<ConsoleLevel>,
    /// The position of the open entry.
    closed_bytes: u64,
    lines_total: u64,
    entries_total: u64,
}

impl Output {
    /// Retains at most `bytes_max` bytes: half from the start, and the rest from the end.
    pub fn new(bytes_max: u64) -> Self {
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        Self {
            bytes_max: bytes_max.min(Entry::BYTES_MAX),
            head: Segment::default(),
            head_is_open: true,
            tail: Segment::default(),
            open: OpenEntry::default(),
            line_level: None,
            closed_bytes: 0,
            lines_total: 0,
            entries_total: 0,
        }
    }

    /// Forgets everything that was printed. No reader may hold a position.
    pub fn clear(&mut self) {
        *self = Self::new(self.bytes_max as u64);
    }

    /// Total bytes printed.
    pub(crate) fn bytes_total(&self) -> u64 {
        self.closed_bytes + self.open.text.len() as u64
    }

    /// Bytes printed but not retained.
    pub(crate) fn bytes_dropped(&self) -> u64 {
        self.closed_bytes - (self.head.len() + self.tail.len()) as u64
    }

    /// The memory used by the retained output.
    pub fn retained_bytes(&self) -> usize {
        self.head.retained_bytes() + self.tail.retained_bytes() + self.open.text.capacity()
    }

    /// Frees spare capacity. Called once the output is complete.
    pub fn shrink(&mut self) {
        self.close_entry();
        self.open.text.shrink_to_fit();
        self.head.shrink();
        self.tail.shrink();
    }

    /// Appends an entry, whose text starts with the level's prefix if it `has_prefix`.
    fn push_entry(&mut self, level: ConsoleLevel, text: &str, has_prefix: bool) {
        let bytes = text.len();
        let entry = || Entry::new(level, bytes, !has_prefix, !text.ends_with('\n'));
        if self.head_is_open {
            let entries_max = self.bytes_max / 2 / ENTRY_BYTES_MIN;
            if self.head.len() + bytes <= self.bytes_max / 2
                && self.head.entry_count() < entries_max.max(1)
            {
                self.head.push(entry(), text);
                self.advance(bytes, self.head.end_line());
                return;
            }
            self.head_is_open = false;
            self.restart_tail(0, 0);
        }
        if bytes > self.tail_bytes_max() {
            self.push_huge(level, text, has_prefix);
            return;
        }
        self.tail.push(entry(), text);
        self.advance(bytes, self.tail.end_line());
        let bytes_max = self.tail_bytes_max();
        let entries_max = self.bytes_max / ENTRY_BYTES_MIN;
        let entries_max = entries_max.saturating_sub(self.head.entry_count()).max(1);
        while self.tail.len() > bytes_max || self.tail.entry_count() > entries_max {
            self.tail.pop_front();
        }
    }

    /// Appends an entry that is too large for the tail. Its start goes into the head if the head has space and nothing
    /// comes between them. Its end replaces the tail.
    fn push_huge(&mut self, level: ConsoleLevel, text: &str, has_prefix: bool) {
        let mut rest = text;
        let head_free_bytes = (self.bytes_max / 2).saturating_sub(self.head.len());
        let (start, end) = text.split_at(text.floor_char_boundary(head_free_bytes));
        if self.tail.is_empty() && self.bytes_dropped() == 0 && !start.is_empty() {
            let entry = Entry::new(level, start.len(), !has_prefix, true);
            self.head.push(entry, start);
            self.advance(start.len(), self.head.end_line());
            rest = end;
        }
        let retained_from =
            rest.ceil_char_boundary(rest.len().saturating_sub(self.tail_bytes_max()));
        let (dropped, retained) = rest.split_at(retained_from);
        self.restart_tail(
            dropped.len(),
            memchr_iter(b'\n', dropped.as_bytes()).count(),
        );
        let start_cut = !has_prefix || retained.len() < text.len();
        self.tail.push(
            Entry::new(level, retained.len(), start_cut, !retained.ends_with('\n')),
            retained,
        );
        self.advance(rest.len(), self.tail.end_line());
    }

    fn tail_bytes_max(&self) -> usize {
        self.bytes_max - self.head.len()
    }

    fn restart_tail(&mut self, skipped_bytes: usize, skipped_lines: usize) {
        self.tail.restart(
            self.closed_bytes + skipped_bytes as u64,
            self.lines_total + skipped_lines as u64,
            self.entries_total,
        );
    }

    fn advance(&mut self, bytes: usize, lines_total: u64) {
        self.closed_bytes += bytes as u64;
        self.lines_total = lines_total;
        self.entries_total += 1;
    }

    /// All retained text, with a marker line in place of any dropped part.
    pub fn render(&self) -> String {
        let mut text = Vec::with_capacity(self.head.len() + self.tail.len() + 64);
        self.head
            .copy(self.head.first_byte, self.head.end_byte(), &mut text);
        let dropped = self.bytes_dropped();
        if dropped > 0 {
            if text.last().is_some_and(|&last| last != b'\n') {
                text.push(b'\n');
            }
            text.extend_from_slice(gap_marker(dropped).as_bytes());
            text.push(b'\n');
        }
        self.tail
            .copy(self.tail.first_byte, self.tail.end_byte(), &mut text);
        text.extend_from_slice(self.open.text.as_bytes());
        into_text(text)
    }
}

/// The prefix for lines of this level.
pub fn prefix(level: ConsoleLevel) -> &'static str {
    match level {
        ConsoleLevel::Log | ConsoleLevel::Debug => "",
        ConsoleLevel::Info => "[INFO] ",
        ConsoleLevel::Warn => "[WARN] ",
        ConsoleLevel::Error => "[ERROR] ",
    }
}

fn gap_marker(bytes: u64) -> String {
    format!("[... {bytes} bytes left out ...]")
}

/// Converts bytes that were only ever split at character boundaries.
fn into_text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).expect("output is split only at character boundaries")
}

#[cfg(test)]
mod tests;
