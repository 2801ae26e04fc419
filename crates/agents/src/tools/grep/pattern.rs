//! Translates a JavaScript regular expression for ripgrep's engine, which runs in linear time.
//!
//! The two syntaxes give different meanings to the same text, such as `\<`, `a{`, `[[]` and `\w`. A construct without
//! an equivalent is replaced by one that matches more, and V8 then decides on the lines that remain.

use std::str::Chars;

use grep_matcher::Matcher as _;
use grep_regex::{RegexMatcher, RegexMatcherBuilder};

/// Maximum size of a compiled pattern, which bounds the time per byte. V8 evaluates larger patterns.
const COMPILED_BYTES_MAX: usize = 256 << 10;
const CACHE_BYTES_MAX: usize = 8 << 20;
const TRANSLATED_BYTES_MAX: usize = 16 << 10;

pub(super) struct Pattern {
    /// The JavaScript source.
    pub source: String,
    pub ignores_case: bool,
    /// Finds at least every matching line.
    pub matcher: RegexMatcher,
    /// Whether `matcher` finds no other lines.
    pub is_exact: bool,
    /// Whether a match cannot depend on line endings or a byte order mark.
    ignores_decoding: bool,
}

impl Pattern {
    pub fn new(text: &str) -> Self {
        let source = text.strip_prefix("(?i)").unwrap_or(text);
        let ignores_case = source.len() < text.len();
        let mut builder = RegexMatcherBuilder::new();
        builder
            .case_insensitive(ignores_case)
            .multi_line(true)
            .line_terminator(Some(b'\n'))
            .size_limit(COMPILED_BYTES_MAX)
            .dfa_size_limit(CACHE_BYTES_MAX);
        let (matcher, is_exact) = translate(source)
            .and_then(|(translated, is_exact)| Some((builder.build(&translated).ok()?, is_exact)))
            .unwrap_or_else(|| (builder.build("^").expect("a valid pattern"), false));
        Self {
            source: source.to_owned(),
            ignores_case,
            matcher,
            is_exact,
            ignores_decoding: is_exact && source.is_ascii() && !has_anchor_or_wildcard(source),
        }
    }

    /// Whether a file is known to have no match without decoding it, which takes longer than the search.
    pub fn is_absent_from(&self, contents: &[u8]) -> bool {
        let is_decoded =
            |text: &str| memchr::memchr(b'\r', contents).is_none() && !text.starts_with('\u{FEFF}');
        matches!(self.matcher.find_candidate_line(contents), Ok(None))
            && str::from_utf8(contents).is_ok_and(|text| self.ignores_decoding || is_decoded(text))
    }
}

fn has_anchor_or_wildcard(source: &str) -> bool {
    let mut rest = source.chars();
    while let Some(character) = rest.next() {
        if matches!(character, '^' | '$' | '.')
            || (character == '\\' && matches!(rest.next(), Some('D' | 'S' | 'W')))
        {
            return true;
        }
    }
    false
}

/// Consumes `prefix` if it comes next.
fn consume(rest: &mut Chars<'_>, prefix: &str) -> bool {
    let Some(after) = rest.as_str().strip_prefix(prefix) else {
        return false;
    };
    *rest = after.chars();
    true
}

/// Returns the translation and whether it is exact, or `None` for syntax that is rare or invalid.
fn translate(source: &str) -> Option<(String, bool)> {
    if source.len() > TRANSLATED_BYTES_MAX {
        return None;
    }
    let rest = &mut source.chars();
    let mut output = String::new();
    let mut is_exact = true;
    // For each open group that is a lookaround, where its contents start in the output.
    let mut groups = Vec::new();
    while let Some(character) = rest.next() {
        match character {
            '(' => {
                let is_lookaround = ["?=", "?!", "?<=", "?<!"]
                    .iter()
                    .any(|prefix| consume(rest, prefix));
                if !is_lookaround && !consume(rest, "?:") && consume(rest, "?") {
                    return None;
                }
                output += "(?:";
                groups.push(is_lookaround.then_some(output.len()));
            }
            ')' => {
                if let Some(start) = groups.pop()? {
                    output.truncate(start);
                    is_exact = false;
                }
                output.push(')');
            }
            '[' => output += &class(rest)?,
            '{' => output += &repetition(rest).unwrap_or_else(|| r"\{".to_owned()),
            '.' => output += r"[^\n\r\u2028\u2029]",
            '^' | '$' | '|' | '*' | '+' | '?' => output.push(character),
            '\\' if consume(rest, "b") => output += r"(?-u:\b)",
            '\\' if rest
                .as_str()
                .starts_with(|next: char| next.is_ascii_digit()) =>
            {
                *rest = rest
                    .as_str()
                    .trim_start_matches(|next: char| next.is_ascii_digit())
                    .chars();
                output += "(?:.*)";
                is_exact = false;
            }
            _ => output += &atom(character, rest)?,
        }
    }
    groups.is_empty().then_some((output, is_exact))
}

/// Consumes the rest of `{n}`, `{n,}` or `{n,m}`. Any other brace is a literal.
fn repetition(rest: &mut Chars<'_>) -> Option<String> {
    let (bounds, after) = rest.as_str().split_once('}')?;
    let (min, max) = bounds.split_once(',').unwrap_or((bounds, ""));
    if min.is_empty()
        || !min
            .bytes()
            .chain(max.bytes())
            .all(|byte| byte.is_ascii_digit())
    {
        return None;
    }
    *rest = after.chars();
    Some(format!("{{{bounds}}}"))
}

/// Translates a literal or an escape to one escaped character or one bracketed class.
fn atom(first: char, rest: &mut Chars<'_>) -> Option<String> {
    if first != '\\' {
        return Some(first.escape_unicode().to_string());
    }
    let translated = match rest.next()? {
        'd' => "[0-9]",
        'D' => "[^0-9]",
        'w' => "[0-9A-Za-z_]",
        'W' => "[^0-9A-Za-z_]",
        's' => r"[\s\uFEFF--\x85]",
        'S' => r"[\S\x85--\uFEFF]",
        't' => r"\t",
        'r' => r"\r",
        'n' => r"\n",
        other if other.is_ascii_alphanumeric() => return None,
        other => return Some(other.escape_unicode().to_string()),
    };
    Some(translated.to_owned())
}

/// Translates the text after a `[`.
fn class(rest: &mut Chars<'_>) -> Option<String> {
    let negation = if consume(rest, "^") { "^" } else { "" };
    let mut members = String::new();
    while !consume(rest, "]") {
        let low = atom(rest.next()?, rest)?;
        members += &low;
        if !rest.as_str().starts_with("-]") && consume(rest, "-") {
            let high = atom(rest.next()?, rest)?;
            // Next to a class such as `\w`, a hyphen is a literal.
            members += if low.starts_with('[') || high.starts_with('[') {
                r"\-"
            } else {
                "-"
            };
            members += &high;
        }
    }
    (!members.is_empty()).then(|| format!("[{negation}{members}]"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_matches_only_when_decoded_is_searched() {
        let contents = "\u{FEFF}aéb\r\n".as_bytes();
        for source in ["^a", "b$", "a.b", r"a\Sb", "a[^x]b", r"\ba"] {
            assert!(!Pattern::new(source).is_absent_from(contents), "{source}");
        }
        assert!(Pattern::new(r"a\.b").is_absent_from(contents));
        assert!(!Pattern::new("ab").is_absent_from(b"\xff\xfea\0b\0"));
    }

    /// `regress` is an independent implementation of JavaScript's regular expressions.
    #[test]
    fn finds_the_lines_that_javascript_finds() {
        let lines = [
            "", "a", "aa", "ab", "A-b", "é", "aé", "<a>", "f() {", "a{,2}", "[&]", "٣", "a\rb",
            "\u{FEFF}", "1 2",
        ];
        let exact = r"^$ a|b ^a{2}$ a{,2} \(\)\s{ \<a\> [[] [a&&b] ^\w+$ \W \d a\b a.b \s ^\S$ [\w-.]b [^a-z] [a-] (?:a|b)+?$ a[^\n]";
        let inexact = r"a(?=b) a(?!b) (?<=a)b (?<!(a|A))b (a)\1 (?<x>a)\k<x> [^] \x61 a\B \u00e9";
        for (sources, is_exact) in [(exact, true), (inexact, false)] {
            for source in sources.split(' ') {
                for (prefix, flags) in [("", ""), ("(?i)", "i")] {
                    let pattern = Pattern::new(&format!("{prefix}{source}"));
                    assert_eq!(pattern.is_exact, is_exact, "{source}");
                    let reference = regress::Regex::with_flags(source, flags).unwrap();
                    for line in lines {
                        let is_found = pattern.matcher.is_match(line.as_bytes()).unwrap();
                        let is_expected = reference.find(line).is_some();
                        assert!(
                            is_found == is_expected || (is_found && !is_exact),
                            "{prefix}{source} in {line:?}"
                        );
                    }
                }
            }
        }
    }
}
