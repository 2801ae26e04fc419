//! The `edit` tool.
//!
//! `read` hides line endings, so a line feed in `old_string` also matches CRLF. Without such a match, a single edit may
//! match whole lines that differ in trailing blanks and in the style of quotes and dashes. In both cases, the text that
//! `old_string` and `new_string` have in common keeps the file's bytes.

mod find;
mod merge;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use common::util::file_text::{self, FileEncoding};
use runs::diff::{Replacement, line_number, replace, replacement_hunks};
use serde::Deserialize;

use super::ToolOutput;
use super::context::{
    FILE_BYTES_MAX, TimeLimit, ToolContext, ToolError, ToolPlan, absolute, display, fail,
};

/// Maximum number of lines that the message about an ambiguous edit names.
const NAMED_LINES_MAX: usize = 10;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EditInput {
    pub file_path: String,
    old_string: String,
    new_string: String,
    replace_all: Option<bool>,
}

/// How edited text becomes bytes again.
#[derive(Clone, Copy)]
enum Storage {
    Text(FileEncoding),
    /// Each character is one byte. This preserves a file with invalid bytes, in which only ASCII can be edited.
    Bytes,
}

struct EditedFile {
    contents: Vec<u8>,
    /// The summary and the diff.
    report: String,
}

/// Plans to replace text in a file.
pub(super) fn plan(context: &mut ToolContext, input: &EditInput) -> Result<ToolPlan, ToolError> {
    if input.old_string.is_empty() {
        return fail("old_string must not be empty. Use write to create a file.");
    }
    if input.old_string == input.new_string {
        return fail("old_string and new_string are the same.");
    }
    let path = absolute(&input.file_path);
    let file = context.resolve(&path)?;
    let contents = context.read_text(&path, &file)?;
    let edited = edit(display(&path), &contents, input, &context.time_limit())?;
    Ok(ToolPlan {
        output: ToolOutput::succeeded(edited.report),
        write: Some(context.plan_write(path, &file, edited.contents)?),
    })
}

fn edit(
    name: &str,
    contents: &[u8],
    input: &EditInput,
    limit: &TimeLimit,
) -> Result<EditedFile, ToolError> {
    let Some((text, storage)) = editable_text(contents, input) else {
        return fail(format!(
            "{name} has bytes that no text reproduces, so this edit could change them. Use run_js."
        ));
    };
    let text = &*text;
    let is_certain = matches!(storage, Storage::Text(encoding) if !encoding.is_guessed());
    let replaces_all = input.replace_all == Some(true);
    // Overlapping matches make a single replacement ambiguous.
    let mut matches = find::exact(text, &input.old_string, !replaces_all, limit)?;
    let is_loose = matches.is_empty() && !replaces_all && is_certain;
    if is_loose {
        matches = find::similar_lines(text, &input.old_string, limit)?;
    }
    if !is_certain
        && matches
            .iter()
            .any(|range| may_split_character(text, range.start))
    {
        return fail(format!(
            "{name} is not UTF-8, and old_string may start inside a character. Start it at a blank or a line's start."
        ));
    }
    let count = matches.len();
    if count == 0 {
        return fail(format!(
            "old_string was not found in {name}. Read the file, and copy the text without the line numbers."
        ));
    }
    if count > 1 && !replaces_all {
        let named = matches.iter().take(NAMED_LINES_MAX);
        let lines: Vec<_> = named
            .map(|range| line_number(text, range.start).to_string())
            .collect();
        let remedy = if is_loose {
            "Add context."
        } else {
            "Add context, or set replace_all."
        };
        return fail(format!(
            "old_string occurs {count} times in {name} (lines {}). {remedy}",
            lines.join(", ")
        ));
    }
    if count.saturating_mul(input.new_string.len()) as u64 > FILE_BYTES_MAX {
        return fail(format!(
            "The edit would insert more than {FILE_BYTES_MAX} bytes into {name}. Use run_js."
        ));
    }
    let mut replacements = Vec::new();
    for range in matches {
        limit.check()?;
        let Some(text) = merge::replacement(text, range.clone(), input, is_loose) else {
            return fail(format!(
                "old_string differs from {name} in line ends, quotes or dashes, and is too long to preserve them. \
                 Make smaller edits."
            ));
        };
        replacements.push(Replacement { range, text });
    }
    let contents = replace(text, 0..text.len(), &replacements);
    if contents == text {
        return fail(format!(
            "{name} already has new_string there, so nothing changed."
        ));
    }
    let plural = if count == 1 { "" } else { "s" };
    let note = if is_loose {
        ", ignoring differences in line ends, quotes and dashes"
    } else {
        ""
    };
    let hunks = replacement_hunks(text, &replacements);
    let guess = match storage {
        Storage::Text(encoding) if encoding.is_guessed() => {
            format!(" It stays in {encoding}, which is a guess.")
        }
        _ => String::new(),
    };
    let report = format!("Replaced {count} occurrence{plural} in {name}{note}.{guess}\n{hunks}");
    let contents = match storage {
        Storage::Bytes => contents.chars().map(|character| character as u8).collect(),
        Storage::Text(encoding) => match encoding.encode(&contents) {
            Some(bytes) => bytes,
            None => {
                return fail(format!(
                    "{name} seems to be in {encoding}, which lacks a character of new_string. Use write, which saves \
                     UTF-8, or run_js."
                ));
            }
        },
    };
    Ok(EditedFile { contents, report })
}

/// The text of a file, such that storing it again gives the same bytes.
fn editable_text<'a>(contents: &'a [u8], input: &EditInput) -> Option<(Cow<'a, str>, Storage)> {
    let file = file_text::decode(contents)?;
    let encoding = file.encoding;
    if encoding.encode(&file.text).as_deref() == Some(contents) {
        return Some((file.text, Storage::Text(encoding)));
    }
    let extends_ascii = encoding.is_utf8() || encoding.is_guessed();
    let latin1: String = contents.iter().copied().map(char::from).collect();
    (extends_ascii && input.old_string.is_ascii() && input.new_string.is_ascii())
        .then_some((Cow::Owned(latin1), Storage::Bytes))
}

/// In Shift JIS, GB 18030 and Big5, the second byte of a character can look like ASCII from `0` upwards. A wrong
/// guess would not show that.
fn may_split_character(text: &str, position: usize) -> bool {
    text[..position].ends_with(|before: char| !before.is_ascii())
        && text[position..].starts_with(|first: char| first >= '0')
}

fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n")
}

fn without_ending(line: &str) -> &str {
    line.strip_suffix("\r\n")
        .or_else(|| line.strip_suffix('\n'))
        .unwrap_or(line)
}
