//! Builds the replacement for a match, keeping the file's bytes wherever the model changed nothing.

use std::ops::Range;

use runs::diff::align;

use super::{EditInput, with_line_feeds, without_ending};

/// The new text for a range of `text`, or `None` if the edit is too long to align.
pub(super) fn replacement(
    text: &str,
    range: Range<usize>,
    input: &EditInput,
    is_loose: bool,
) -> Option<String> {
    let old = &input.old_string;
    let new = &input.new_string;
    // A model that writes a carriage return chooses the line endings itself.
    if !is_loose && (old.contains('\r') || new.contains('\r')) {
        return Some(new.clone());
    }
    let matched = &text[range.clone()];
    let is_within_line = !is_loose && !old.contains('\n');
    if is_within_line
        || (is_crlf_at(text, range.start) == is_crlf_at(text, range.end - 1)
            && matched == with_local_endings(old, text, range.start))
    {
        return Some(with_local_endings(new, text, range.start));
    }
    let ending = if is_loose && !old.ends_with('\n') {
        "\n"
    } else {
        ""
    };
    let before = with_line_feeds(old) + ending;
    let after = with_line_feeds(new) + ending;
    let mut merged = merge(
        text,
        &before,
        &after,
        &file_offsets(&before, matched, range.start),
    )?;
    if is_loose && !matched.ends_with('\n') {
        merged.truncate(without_ending(&merged).len());
    }
    Some(merged)
}

/// Whether the line at `offset` ends with CRLF. A last line without an ending follows the line before it.
fn is_crlf_at(text: &str, offset: usize) -> bool {
    let bytes = text.as_bytes();
    let next = memchr::memchr(b'\n', &bytes[offset..]).map(|distance| offset + distance);
    next.or_else(|| memchr::memrchr(b'\n', bytes))
        .is_some_and(|end| text[..end].ends_with('\r'))
}

/// Gives new text the line ending that the file has at `offset`.
fn with_local_endings(new: &str, text: &str, offset: usize) -> String {
    if new.contains('\n') && is_crlf_at(text, offset) {
        with_line_feeds(new).replace('\n', "\r\n")
    } else {
        new.to_owned()
    }
}

/// The offset in the file of each character of `before`, and of its end. Extra trailing blanks count as part of the
/// line's ending.
fn file_offsets(before: &str, matched: &str, mut line_start: usize) -> Vec<usize> {
    let mut originals = matched.split_inclusive('\n');
    let mut offsets = Vec::new();
    for line in before.split_inclusive('\n') {
        let original = originals.next().unwrap_or_default();
        let mut characters = without_ending(original).char_indices();
        for _ in line.chars() {
            offsets.push(line_start + characters.offset());
            characters.next();
        }
        line_start += original.len();
    }
    offsets.push(line_start);
    offsets
}

/// Splits text into ASCII words and single other characters.
fn words(mut text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    while let Some(first) = text.chars().next() {
        let word_bytes = text
            .bytes()
            .take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
            .count();
        let (word, rest) = text.split_at(word_bytes.max(first.len_utf8()));
        words.push(word);
        text = rest;
    }
    words
}

/// Returns `after`, with the file's text for the lines and words that it shares with `before`.
fn merge(text: &str, before: &str, after: &str, offsets: &[usize]) -> Option<String> {
    let [old_lines, new_lines] =
        [before, after].map(|side| side.split_inclusive('\n').collect::<Vec<_>>());
    let mut pairs = Vec::new();
    for (old, new) in align(&old_lines, &new_lines)? {
        if old == new {
            pairs.push((old, new));
        } else {
            pairs.extend(align(&words(&old), &words(&new))?);
        }
    }
    let mut merged = String::new();
    let mut position = 0;
    for (old, new) in pairs {
        let start = offsets[position];
        position += old.chars().count();
        if old != new {
            merged += &with_local_endings(&new, text, start);
            continue;
        }
        let original = &text[start..offsets[position]];
        merged += original;
        // The file's last line may have no ending.
        if new.ends_with('\n') && !original.ends_with('\n') {
            merged += &with_local_endings("\n", text, start);
        }
    }
    Some(merged)
}
