//! Formats matches as `grep -n` does.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

const MATCHES_MAX: usize = 500;
const LINE_CHARS_MAX: usize = 300;

pub(super) struct SearchedFile {
    /// The file's position in the search.
    pub index: usize,
    pub name: String,
    pub text: String,
    /// Names an encoding that was guessed.
    pub note: Option<String>,
}

pub(super) struct Line {
    pub file: Rc<SearchedFile>,
    pub number: u64,
    /// The line's bytes in the file's text, without its ending.
    pub range: Range<usize>,
}

impl Line {
    pub fn text(&self) -> &str {
        &self.file.text[self.range.clone()]
    }
}

#[derive(Default)]
pub(super) struct Report {
    context_lines: usize,
    /// The rows by file index and line number.
    rows: BTreeMap<(usize, u64), String>,
    /// What the model must know about the decoding of the files with matches, by file index.
    notes: BTreeMap<usize, String>,
    matches: usize,
}

impl Report {
    pub fn new(context_lines: usize) -> Self {
        Self {
            context_lines,
            ..Self::default()
        }
    }

    pub fn is_full(&self) -> bool {
        self.matches > MATCHES_MAX
    }

    /// Adds a line whose first match starts at the byte `offset`.
    pub fn add(&mut self, line: &Line, offset: usize) {
        self.matches += 1;
        if self.is_full() {
            return;
        }
        let SearchedFile {
            index,
            name,
            text,
            note,
        } = &*line.file;
        if let Some(note) = note {
            self.notes.insert(*index, format!("[{name}: {note}]"));
        }
        let row = format!("{name}:{}:{}", line.number, excerpt(line.text(), offset));
        self.rows.insert((*index, line.number), row);
        let before = (1..line.number)
            .rev()
            .zip(text[..line.range.start].rsplit_terminator('\n'));
        let after = (line.number..)
            .zip(text[line.range.end..].split_terminator('\n'))
            .skip(1);
        for (number, text) in before
            .take(self.context_lines)
            .chain(after.take(self.context_lines))
        {
            self.rows
                .entry((*index, number))
                .or_insert_with(|| format!("{name}-{number}-{}", excerpt(text, 0)));
        }
    }

    pub fn finish(self, unsearched_files: usize, has_ignored: bool) -> String {
        let mut rows = Vec::new();
        for ((index, number), row) in &self.rows {
            if self.context_lines > 0
                && !rows.is_empty()
                && !self.rows.contains_key(&(*index, number - 1))
            {
                rows.push("--");
            }
            rows.push(row.as_str());
        }
        if rows.is_empty() {
            rows.push("No matches.");
            rows.extend(has_ignored.then_some(
                "[files that git ignores were skipped; set skip_ignored to false to search them]",
            ));
        }
        rows.extend(self.notes.values().map(String::as_str));
        let mut text = rows.join("\n");
        if self.is_full() {
            text += "\n[more matches; narrow the pattern or the path]";
        } else if unsearched_files > 0 {
            text += &format!(
                "\n[binary, very large or unreadable files that were not searched: {unsearched_files}]"
            );
        }
        text
    }
}

/// Shortens a long line to the part around the byte `offset`.
fn excerpt(line: &str, offset: usize) -> String {
    if line.chars().nth(LINE_CHARS_MAX).is_none() {
        return line.to_owned();
    }
    let before = &line[..line.floor_char_boundary(offset)];
    let start = before
        .char_indices()
        .nth_back(LINE_CHARS_MAX / 2 - 1)
        .map_or(0, |(start, _)| start);
    let shown: String = line[start..].chars().take(LINE_CHARS_MAX).collect();
    let head = if start > 0 { "…" } else { "" };
    let tail = if start + shown.len() < line.len() {
        "…"
    } else {
        ""
    };
    format!("{head}{shown}{tail}")
}
