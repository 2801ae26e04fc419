//! Turns console calls and the chunks of output streams into entries, without changing their bytes or their order.

use std::mem;

use worker_protocol::{ConsoleLevel, ConsoleLine};

use super::{Output, prefix};

/// The capacity that the open entry keeps between lines.
const OPEN_CAPACITY_BYTES: usize = 1024;

/// The text after the last entry. It has no line break.
#[derive(Debug, Default)]
pub(super) struct OpenEntry {
    pub text: String,
    pub level: ConsoleLevel,
    /// Whether the text starts with the level's prefix. It does unless it continues a line of that level.
    pub has_prefix: bool,
}

impl Output {
    /// Appends a console call or a chunk. Both continue an unfinished line, as in a terminal.
    pub fn push(&mut self, line: &ConsoleLine) {
        if line.is_chunk {
            self.write(line.level(), &line.text);
        } else {
            self.write_lines(line.level(), &line.text);
        }
    }

    /// Appends a chunk of a stream.
    pub fn write(&mut self, level: ConsoleLevel, chunk: &str) {
        let mut rest = chunk;
        // A reader of lines must not get an empty one if CR and LF arrive separately.
        if self.line_level == Some(level)
            && self.open.text.is_empty()
            && let Some(after) = rest.strip_prefix('\n')
        {
            self.end_line();
            rest = after;
        }
        if let Some((lines, after)) = rest.rsplit_once('\n') {
            self.write_lines(level, lines);
            rest = after;
        }
        // A progress bar writes a carriage return before or after each of its states.
        let state_bytes = match rest.rfind('\r') {
            _ if rest.starts_with('\r') => rest.len(),
            Some(index) => index + 1,
            None => 0,
        };
        let (state, rest) = rest.split_at(state_bytes);
        if !state.is_empty() {
            self.extend_entry(level, state);
            self.close_entry();
        }
        if !rest.is_empty() {
            self.extend_entry(level, rest);
            self.bound_entry();
        }
    }

    /// Ends the unfinished line, if there is one.
    pub fn end_line(&mut self) {
        if let Some(level) = self.line_level {
            self.write_lines(level, "");
        }
    }

    /// The level of the unfinished line.
    pub fn line_level(&self) -> Option<ConsoleLevel> {
        self.line_level
    }

    /// Makes an empty output continue a line that an earlier step of its task began.
    pub fn continue_line(&mut self, level: Option<ConsoleLevel>) {
        self.line_level = level;
    }

    /// Makes an entry of the open text, which the limit then applies to. The line stays unfinished.
    pub fn close_entry(&mut self) {
        if self.open.text.is_empty() {
            return;
        }
        let mut text = mem::take(&mut self.open.text);
        self.push_entry(self.open.level, &text, self.open.has_prefix);
        // The next line reuses the buffer.
        text.clear();
        text.shrink_to(OPEN_CAPACITY_BYTES);
        self.open.text = text;
    }

    /// Appends `text` and a line break.
    fn write_lines(&mut self, level: ConsoleLevel, text: &str) {
        self.extend_entry(level, text);
        self.open.text.push('\n');
        self.close_entry();
        self.line_level = None;
    }

    fn extend_entry(&mut self, level: ConsoleLevel, text: &str) {
        if self.line_level != Some(level) {
            self.close_entry();
            self.line_level = Some(level);
            self.open.has_prefix = true;
            self.open.text.push_str(prefix(level));
        } else if self.open.text.is_empty() {
            self.open.has_prefix = false;
        }
        self.open.level = level;
        self.open.text.push_str(text);
    }

    /// Splits a line of twice the limit. Its second half stays open, so that the tail is full when the line ends.
    fn bound_entry(&mut self) {
        let text = &mut self.open.text;
        if text.len() > 2 * self.bytes_max.max(OPEN_CAPACITY_BYTES) {
            let end = text.split_off(text.floor_char_boundary(text.len() - self.bytes_max));
            self.close_entry();
            self.extend_entry(self.open.level, &end);
        }
    }
}
