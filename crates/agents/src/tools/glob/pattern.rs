//! Parses glob patterns. `globset` lacks ranges such as `{1..3}`, groups such as `!(a|b)` and POSIX classes.

use grep_matcher::Matcher as _;
use grep_regex::{RegexMatcher, RegexMatcherBuilder};

use crate::tools::context::{ToolError, fail};

const PATTERN_BYTES_MAX: usize = 4096;
const EXPANSIONS_MAX: usize = 10_000;
/// Maximum number of groups in one segment, which also bounds their nesting.
const GROUPS_MAX: usize = 16;

/// The part of a pattern between two slashes.
pub(super) enum Segment {
    Literal(String),
    /// `**`.
    AnyDepth,
    Wildcard {
        matches_hidden: bool,
        /// The segment with `*` in place of each `!(…)`.
        included: Box<RegexMatcher>,
        /// For each `!(…)`, the segment with that group's choices in its place.
        excluded: Vec<RegexMatcher>,
    },
}

impl Segment {
    pub fn matches(&self, name: &str) -> bool {
        let is_match = |matcher: &RegexMatcher| matcher.is_match(name.as_bytes()) == Ok(true);
        match self {
            Self::Literal(literal) => literal == name,
            Self::AnyDepth => !name.starts_with('.'),
            Self::Wildcard {
                matches_hidden,
                included,
                excluded,
            } => {
                (*matches_hidden || !name.starts_with('.'))
                    && is_match(included)
                    && !excluded.iter().any(is_match)
            }
        }
    }
}

/// Splits the bracketed list at the start of `text` into its choices, and returns them with the text after it.
fn split_list(text: &str, [open, separator, close]: [char; 3]) -> Option<(Vec<&str>, &str)> {
    let text = text.strip_prefix(open)?;
    let mut choices = Vec::new();
    let mut depth = 0;
    let mut start = 0;
    for (offset, character) in text.char_indices() {
        if depth == 0 && (character == separator || character == close) {
            choices.push(&text[start..offset]);
            start = offset + 1;
            if character == close {
                return Some((choices, &text[start..]));
            }
        } else {
            depth += i32::from(character == open) - i32::from(character == close);
        }
    }
    None
}

/// Expands `1..5` or `a..e`, with an optional step.
fn expand_range(text: &str) -> Option<Vec<String>> {
    let (from, rest) = text.split_once("..")?;
    let (to, step) = rest.split_once("..").unwrap_or((rest, "1"));
    let step = step.parse::<isize>().ok()?.unsigned_abs().max(1);
    if let ([first], [last]) = (from.as_bytes(), to.as_bytes())
        && first.is_ascii_alphabetic()
        && last.is_ascii_alphabetic()
    {
        let codes = sequence((*first).into(), (*last).into(), step);
        return Some(
            codes
                .map(|code| char::from(code as u8).to_string())
                .collect(),
        );
    }
    let is_padded = [from, to]
        .iter()
        .any(|end| end.len() > 1 && end.trim_start_matches('-').starts_with('0'));
    let width = if is_padded {
        from.len().max(to.len())
    } else {
        0
    };
    let numbers = sequence(from.parse().ok()?, to.parse().ok()?, step);
    Some(numbers.map(|number| format!("{number:0width$}")).collect())
}

fn sequence(first: i64, last: i64, step: usize) -> impl Iterator<Item = i128> {
    let direction = if first <= last { 1 } else { -1 };
    let distances = (0..=first.abs_diff(last))
        .step_by(step)
        .take(EXPANSIONS_MAX + 1);
    distances.map(move |distance| i128::from(first) + direction * i128::from(distance))
}

/// Returns all patterns that the braces stand for. A backslash is a slash, as in Node.js.
pub(super) fn expand_braces(pattern: &str) -> Result<Vec<String>, ToolError> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return fail(format!(
            "The pattern is longer than {PATTERN_BYTES_MAX} bytes. Shorten it."
        ));
    }
    // Each item is a pattern and the offset up to which it is expanded.
    let mut pending = vec![(pattern.replace('\\', "/"), 0)];
    let mut expanded = Vec::new();
    let mut steps = 0;
    while let Some((text, offset)) = pending.pop() {
        steps += 1;
        if expanded.len() + pending.len() >= EXPANSIONS_MAX || steps > 4 * EXPANSIONS_MAX {
            return fail(format!(
                "The braces have more than {EXPANSIONS_MAX} combinations. Use * instead."
            ));
        }
        let Some(start) = text[offset..].find('{').map(|distance| offset + distance) else {
            expanded.push(text);
            continue;
        };
        let (choices, rest) = split_list(&text[start..], ['{', ',', '}']).unwrap_or_default();
        let choices = match choices[..] {
            [only] => expand_range(only).unwrap_or_default(),
            _ => choices.into_iter().map(str::to_owned).collect(),
        };
        pending.extend(
            choices
                .iter()
                .map(|choice| (format!("{}{choice}{rest}", &text[..start]), start)),
        );
        if choices.is_empty() {
            pending.push((text, start + 1));
        }
    }
    Ok(expanded)
}

/// Parses a pattern whose braces are expanded.
pub(super) fn parse(pattern: &str) -> Result<Vec<Segment>, ToolError> {
    pattern.split('/').map(parse_segment).collect()
}

fn parse_segment(text: &str) -> Result<Segment, ToolError> {
    if text == "**" {
        return Ok(Segment::AnyDepth);
    }
    if !["*", "?", "[", "+(", "@(", "!("]
        .iter()
        .any(|wildcard| text.contains(wildcard))
    {
        return Ok(Segment::Literal(text.to_owned()));
    }
    if text.matches('(').count() > GROUPS_MAX {
        return fail(format!(
            "{text} has more than {GROUPS_MAX} groups. Simplify it."
        ));
    }
    let compile = |source: String| {
        let matcher = RegexMatcherBuilder::new().build(&format!(r"(?s)\A{source}\z"));
        matcher.or_else(|_| {
            fail(format!(
                "{text} is not a valid pattern. Check its brackets."
            ))
        })
    };
    let mut negations = 0;
    let included = compile(translate(text, None, &mut negations))?;
    let excluded = (0..negations).map(|index| compile(translate(text, Some(index), &mut 0)));
    Ok(Segment::Wildcard {
        matches_hidden: text.starts_with('.'),
        included: Box::new(included),
        excluded: excluded.collect::<Result<_, _>>()?,
    })
}

/// Translates a segment to a regular expression, and counts its `!(…)` groups in `negations`. The group with the index
/// `inverted` matches its choices, and the others match anything.
fn translate(mut text: &str, inverted: Option<usize>, negations: &mut usize) -> String {
    let mut source = String::new();
    while let Some(character) = text.chars().next() {
        text = &text[character.len_utf8()..];
        if "?*+@!".contains(character)
            && let Some((choices, rest)) = split_list(text, ['(', '|', ')'])
        {
            let choices: Vec<_> = choices
                .iter()
                .map(|choice| translate(choice, inverted, negations))
                .collect();
            source += &match character {
                '!' if inverted != Some(*negations) => ".*".to_owned(),
                '!' | '@' => format!("(?:{})", choices.join("|")),
                quantifier => format!("(?:{}){quantifier}", choices.join("|")),
            };
            *negations += usize::from(character == '!');
            text = rest;
        } else if character == '['
            && let Some((class, rest)) = translate_class(text)
        {
            source += &class;
            text = rest;
        } else {
            match character {
                '*' => source += ".*",
                '?' => source += ".",
                literal => source.extend(literal.escape_unicode()),
            }
        }
    }
    source
}

/// Translates the text after a `[`, and returns the class with the text after it. Returns `None` if it has no end.
fn translate_class(text: &str) -> Option<(String, &str)> {
    let (negation, mut text) = text
        .strip_prefix(['!', '^'])
        .map_or(("", text), |rest| ("^", rest));
    let mut members = String::new();
    loop {
        if let Some((name, rest)) = text
            .strip_prefix("[:")
            .and_then(|rest| rest.split_once(":]"))
        {
            match name {
                "alnum" => members += r"\p{Alphabetic}\d",
                "alpha" | "lower" | "upper" | "punct" | "space" => {
                    members += &format!(r"\p{{{name}}}")
                }
                "word" => members += r"\w",
                _ => members += &format!("[:{name}:]"),
            }
            text = rest;
            continue;
        }
        let character = text.chars().next()?;
        text = &text[character.len_utf8()..];
        match character {
            ']' if !members.is_empty() => return Some((format!("[{negation}{members}]"), text)),
            '-' if !members.ends_with('-') => members.push('-'),
            literal => members.extend(literal.escape_unicode()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::process::Command;

    use super::*;

    #[test]
    fn matches_the_same_names_as_bash() {
        let names = [
            "a.js",
            "a.test.js",
            "b.ts",
            ".env",
            "f01",
            "f02",
            "f10",
            "Ab",
            "abab",
            "]x",
            "-",
            "{a}",
            "[x",
        ];
        let directory = tempfile::tempdir().unwrap();
        for name in names {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        let patterns = "* .e* ?.?s *.{js,ts} {a.{js,x},b*} f{01..10..9} f{10..02} {a..c}.* {a} [!a]* []]x [a-]* [x \
                        [[:upper:]]* f[[:digit:]]2 !(*.test).js !(a*|f*) +(ab) a?(.test).js @(a|b).*";
        for pattern in patterns.split(' ') {
            let script = format!("printf '%s\\n' {pattern}");
            let output = Command::new("bash")
                .args(["-O", "extglob", "-c", &script])
                .current_dir(&directory)
                .output()
                .unwrap();
            let output = String::from_utf8(output.stdout).unwrap();
            let expected: BTreeSet<_> =
                output.lines().filter(|name| names.contains(name)).collect();
            let mut actual = BTreeSet::new();
            for alternative in expand_braces(pattern).unwrap() {
                let segment = parse_segment(&alternative).unwrap();
                actual.extend(names.into_iter().filter(|name| segment.matches(name)));
            }
            assert!(!actual.is_empty(), "{pattern}");
            assert_eq!(actual, expected, "{pattern}");
        }
    }

    #[test]
    fn refuses_patterns_that_are_too_complex() {
        assert!(expand_braces(&"{a,b}".repeat(40)).is_err());
        assert!(expand_braces("{1..999999999999}").is_err());
        assert!(parse(&"+(".repeat(1000)).is_err());
    }
}
