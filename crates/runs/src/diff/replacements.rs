//! Applies replacements to a text, and shows the lines that they touch.

use std::ops::Range;

const HUNKS_MAX: usize = 20;

/// New text for a range of bytes. Lists of replacements are ordered and do not overlap.
pub struct Replacement {
    /// The bytes to replace.
    pub range: Range<usize>,
    /// What replaces them.
    pub text: String,
}

/// Returns a range of `text` after the replacements, which must lie within that range.
pub fn replace(text: &str, range: Range<usize>, replacements: &[Replacement]) -> String {
    let mut result = String::new();
    let mut position = range.start;
    for replacement in replacements {
        result += &text[position..replacement.range.start];
        result += &replacement.text;
        position = replacement.range.end;
    }
    result + &text[position..range.end]
}

/// The number, counted from 1, of the line that contains a byte.
pub fn line_number(text: &str, offset: usize) -> usize {
    1 + memchr::memchr_iter(b'\n', &text.as_bytes()[..offset]).count()
}

/// Writes one hunk for each run of touched lines. The hunks are for reading, and omit carriage returns.
pub fn replacement_hunks(text: &str, mut replacements: &[Replacement]) -> String {
    let line_end = |offset: usize| {
        text[offset..]
            .find('\n')
            .map_or(text.len(), |length| offset + length)
    };
    let mut hunks = Vec::new();
    let mut removed_lines = 0;
    let mut added_lines = 0;
    while let Some(first) = replacements.first() {
        if hunks.len() == HUNKS_MAX {
            hunks.push("[more changes are not shown]".to_owned());
            break;
        }
        let start = text[..first.range.start]
            .rfind('\n')
            .map_or(0, |offset| offset + 1);
        let mut end = line_end(first.range.end);
        let mut count = 1;
        while let Some(next) = replacements
            .get(count)
            .filter(|next| next.range.start <= end)
        {
            if next.range.end > end {
                end = line_end(next.range.end);
            }
            count += 1;
        }
        let before = &text[start..end];
        let after = replace(text, start..end, &replacements[..count]);
        let old_line = line_number(text, start);
        hunks.push(hunk(
            before,
            &after,
            old_line,
            old_line + added_lines - removed_lines,
        ));
        removed_lines += lines(before).count();
        added_lines += lines(&after).count();
        replacements = &replacements[count..];
    }
    hunks.join("\n")
}

fn lines(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split('\n')
        .map(|line| line.strip_suffix('\r').unwrap_or(line))
}

fn hunk(before: &str, after: &str, old_line: usize, new_line: usize) -> String {
    let old_count = lines(before).count();
    let new_count = lines(after).count();
    let head = lines(before)
        .zip(lines(after))
        .take_while(|(old, new)| old == new)
        .count();
    let tail = lines(before)
        .rev()
        .zip(lines(after).rev())
        .take_while(|(old, new)| old == new)
        .count();
    let tail = tail.min(old_count.min(new_count) - head);
    let mut hunk = format!("@@ -{old_line},{old_count} +{new_line},{new_count} @@");
    for (sign, side, range) in [
        (" ", before, 0..head),
        ("-", before, head..old_count - tail),
        ("+", after, head..new_count - tail),
        (" ", before, old_count - tail..old_count),
    ] {
        for line in lines(side).take(range.end).skip(range.start) {
            hunk.extend(["\n", sign, line]);
        }
    }
    hunk
}
