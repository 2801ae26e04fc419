//! Reads console output in pages, by line or by byte.

use serde::{Deserialize, Serialize};

use super::{Output, gap_marker, into_text};

/// Selects a part of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutputQuery {
    /// Whole lines. An unfinished line is left for a later page.
    Lines {
        /// The first line, starting at 1.
        offset: u64,
        /// Maximum number of lines.
        limit: u64,
    },
    /// A byte range, adjusted to character boundaries.
    Bytes {
        /// The first byte, starting at 0.
        offset: u64,
        /// Maximum number of bytes. A single character that exceeds it is returned whole.
        limit: u64,
    },
}

/// A page of output. Positions refer to the whole output, including dropped parts. A page ends before a gap, and the
/// next page starts after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputPage {
    /// The text.
    pub data: String,
    /// The number of the page's first line, starting at 1. It is 0 for an empty page.
    pub start_line: u64,
    /// The number of the page's last line. It is 0 for an empty page.
    pub end_line: u64,
    /// The line offset of the next page.
    pub next_line_offset: u64,
    /// Number of lines in the whole output.
    pub total_lines: u64,
    /// The position of the page's first byte.
    pub start_byte: u64,
    /// The position after the page's last byte.
    pub end_byte: u64,
    /// The byte offset of the next page.
    pub next_byte_offset: u64,
    /// Number of bytes in the whole output.
    pub total_bytes: u64,
    /// Number of bytes dropped from the whole output.
    pub dropped_bytes: u64,
    /// Whether more output is available now.
    pub has_more: bool,
}

/// A page of lines ends with the line that brings it to this size.
const PAGE_BYTES: u64 = 1 << 20;

impl Output {
    /// Returns one page of the retained output.
    pub fn page(&self, query: OutputQuery) -> OutputPage {
        match query {
            OutputQuery::Lines { offset, limit } => self.lines(offset.max(1) - 1, limit),
            OutputQuery::Bytes { offset, limit } => self.bytes(offset, limit),
        }
    }

    /// `line` is 0-based here: it is the number of preceding line breaks.
    fn lines(&self, line: u64, limit: u64) -> OutputPage {
        let gap_after_head = self.bytes_dropped() > 0;
        // The line in which the gap starts belongs to the head, unless the head ends with a line break.
        let head_lines = self.head.end_line() + u64::from(self.head_ends_inside_a_line());
        let (segment, line) = if line < head_lines {
            (&self.head, line)
        } else {
            (&self.tail, line.max(self.tail.first_line))
        };
        if line >= self.lines_total {
            return self.empty_page(line + 1, self.bytes_total());
        }

        let start = segment.line_start(line);
        let mut end = start;
        let mut lines = 0;
        let mut broken = false;
        let lines_max = limit.clamp(1, self.lines_total - line);
        while lines < lines_max && end - start < PAGE_BYTES && end < segment.end_byte() {
            lines += 1;
            match segment.after_break(end) {
                Some(next) => end = next,
                None => {
                    end = segment.end_byte();
                    broken = true;
                }
            }
        }
        let mut data = Vec::with_capacity((end - start) as usize);
        segment.copy(start, end, &mut data);
        let last = line + lines;
        let mut next_byte = end;
        let mut next_line = last + 1;
        if broken {
            // The head ends inside this line. The tail either continues the same line or starts in a later one.
            if gap_after_head {
                data.extend_from_slice(gap_marker(self.bytes_dropped()).as_bytes());
            }
            next_byte = self.tail.first_byte;
            if self.tail.first_line + 1 == last {
                next_byte = self
                    .tail
                    .after_break(next_byte)
                    .unwrap_or(self.tail.end_byte());
                self.tail.copy(self.tail.first_byte, next_byte, &mut data);
                end = next_byte;
            } else {
                data.push(b'\n');
                next_line = self.tail.first_line + 1;
            }
        } else if gap_after_head && end == self.head.end_byte() {
            next_byte = self.tail.first_byte;
            next_line = self.tail.first_line + 1;
        }
        OutputPage {
            data: into_text(data),
            start_line: line + 1,
            end_line: last,
            next_line_offset: next_line,
            start_byte: start,
            end_byte: end,
            next_byte_offset: next_byte,
            has_more: next_line <= self.lines_total,
            ..self.empty_page(0, 0)
        }
    }

    fn bytes(&self, offset: u64, limit: u64) -> OutputPage {
        let segment = if offset < self.head.end_byte() {
            &self.head
        } else {
            &self.tail
        };
        let start = offset.max(segment.first_byte);
        if start >= self.bytes_total() {
            return self.empty_page(self.lines_total + 1, offset);
        }
        let mut data = Vec::new();
        let (start, start_line) = if start < segment.end_byte() {
            let start = segment.boundary_from(start);
            let wanted = start.saturating_add(limit).min(segment.end_byte());
            let mut end = segment.boundary_up_to(wanted);
            if end <= start && start < segment.end_byte() {
                end = segment.boundary_from(start + 1);
            }
            segment.copy(start, end, &mut data);
            (start, segment.line_of(start) + 1)
        } else {
            let index = start.saturating_sub(self.closed_bytes) as usize;
            let index = self.open.text.ceil_char_boundary(index);
            (self.closed_bytes + index as u64, self.lines_total + 1)
        };
        if let Some(index) = (start + data.len() as u64).checked_sub(self.closed_bytes) {
            let open = &self.open.text[index as usize..];
            let free_bytes = limit.saturating_sub(data.len() as u64) as usize;
            let bytes_min = open.ceil_char_boundary(usize::from(data.is_empty()));
            let bytes = open.floor_char_boundary(free_bytes).max(bytes_min);
            data.extend_from_slice(&open.as_bytes()[..bytes]);
        }
        let end = start + data.len() as u64;
        let breaks = memchr::memchr_iter(b'\n', &data).count() as u64;
        let ends_with_break = data.last() == Some(&b'\n');
        let next = if end == self.head.end_byte() && self.bytes_dropped() > 0 {
            self.tail.first_byte
        } else {
            end
        };
        OutputPage {
            data: into_text(data),
            start_line,
            end_line: start_line + breaks - u64::from(ends_with_break),
            next_line_offset: start_line + breaks,
            start_byte: start,
            end_byte: end,
            next_byte_offset: next,
            has_more: next < self.bytes_total(),
            ..self.empty_page(0, 0)
        }
    }

    /// An empty page, for a reader that has reached the end.
    fn empty_page(&self, next_line_offset: u64, next_byte_offset: u64) -> OutputPage {
        OutputPage {
            data: String::new(),
            start_line: 0,
            end_line: 0,
            next_line_offset,
            total_lines: self.lines_total,
            start_byte: next_byte_offset,
            end_byte: next_byte_offset,
            next_byte_offset,
            total_bytes: self.bytes_total(),
            dropped_bytes: self.bytes_dropped(),
            has_more: false,
        }
    }

    fn head_ends_inside_a_line(&self) -> bool {
        !self.head.is_empty() && self.head.entry(self.head.end_entry() - 1).end_is_cut()
    }
}
