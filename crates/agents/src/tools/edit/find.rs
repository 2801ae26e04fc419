//! Finds the byte ranges that `old_string` names.

use std::ops::Range;

use memchr::memmem;

use super::{with_line_feeds, without_ending};
use crate::tools::context::{TimeLimit, ToolError, fail};

const MATCHES_MAX: usize = 1_000_000;

type Matches = Vec<Range<usize>>;

fn add(matches: &mut Matches, range: Range<usize>) -> Result<(), ToolError> {
    if matches.len() == MATCHES_MAX {
        return fail(format!(
            "old_string occurs more than {MATCHES_MAX} times. Add context, or use run_js."
        ));
    }
    matches.push(range);
    Ok(())
}

/// Finds `wanted`, which is not empty. Unless it has a carriage return, its line feeds also match CRLF.
pub(super) fn exact(
    text: &str,
    wanted: &str,
    may_overlap: bool,
    limit: &TimeLimit,
) -> Result<Matches, ToolError> {
    let is_literal = wanted.contains('\r');
    let haystack = if is_literal {
        text.to_owned()
    } else {
        with_line_feeds(text)
    };
    // Each of these converts ascending offsets in `haystack` to offsets in `text`.
    let [mut to_start, mut to_end] = [(); 2].map(|()| {
        let mut endings = memmem::find_iter(text.as_bytes(), "\r\n").peekable();
        let mut removed = 0;
        move |offset: usize| {
            while !is_literal
                && endings
                    .next_if(|ending| *ending < offset + removed)
                    .is_some()
            {
                removed += 1;
            }
            offset + removed
        }
    });
    let finder = memmem::Finder::new(wanted);
    let mut matches = Vec::new();
    let mut position = 0;
    while let Some(distance) = finder.find(&haystack.as_bytes()[position..]) {
        limit.check()?;
        let start = position + distance;
        add(&mut matches, to_start(start)..to_end(start + wanted.len()))?;
        position = start + if may_overlap { 1 } else { wanted.len() };
    }
    Ok(matches)
}

fn is_blank(character: char) -> bool {
    character.is_whitespace() || character == '\u{FEFF}'
}

fn normalize(line: &str) -> impl Iterator<Item = char> {
    line.trim_end_matches(is_blank)
        .chars()
        .map(|character| match character {
            '\u{2018}'..='\u{201B}' => '\'',
            '\u{201C}'..='\u{201F}' => '"',
            '\u{2010}'..='\u{2015}' | '\u{2212}' => '-',
            '\u{A0}' | '\u{202F}' => ' ',
            other => other,
        })
}

/// Finds whole lines loosely. A range includes the ending of its last line.
pub(super) fn similar_lines(
    text: &str,
    wanted: &str,
    limit: &TimeLimit,
) -> Result<Matches, ToolError> {
    let mut matches = Vec::new();
    // In text that has nothing else, the style of a quote, dash or blank is what the model means.
    if normalize(wanted)
        .all(|character| is_blank(character) || matches!(character, '\'' | '"' | '-'))
    {
        return Ok(matches);
    }
    let wanted: Vec<_> = wanted.split_inclusive('\n').collect();
    let starts_with_ending = without_ending(wanted[0]).is_empty();
    let body = text.strip_prefix('\u{FEFF}').unwrap_or(text);
    let mut line_start = text.len() - body.len();
    for line in body.split_inclusive('\n') {
        limit.check()?;
        let start = line_start
            + if starts_with_ending {
                without_ending(line).len()
            } else {
                0
            };
        let mut candidates = text[start..].split_inclusive('\n');
        let end = wanted.iter().try_fold(start, |end, wanted_line| {
            let candidate = candidates.next()?;
            normalize(candidate)
                .eq(normalize(wanted_line))
                .then_some(end + candidate.len())
        });
        if let Some(end) = end {
            add(&mut matches, start..end)?;
        }
        line_start += line.len();
    }
    Ok(matches)
}
