//! Explains an error that comes from a character which word processors and web pages put in place of ASCII.

use std::ops::Range;

use zeroize::Zeroizing;

/// How many lines are tried as the cause of a refusal. Each try validates the whole configuration.
const SUSPECT_LINES_MAX: usize = 32;

/// A character that looks like a space or a quote, or like nothing, and is the cause of an error.
#[derive(Debug, thiserror::Error)]
#[error("line {line} has {kind} (U+{:04X}), as copied text often has: {remedy}", u32::from(*character))]
pub struct Lookalike {
    line: usize,
    character: char,
    kind: &'static str,
    remedy: &'static str,
}

/// What a character stands for, its kind, and the remedy.
fn describe(character: char) -> Option<(&'static str, &'static str, &'static str)> {
    let straighten = "replace such quotes with straight ones";
    match character {
        '\u{201C}'..='\u{201F}' => Some(("\"", "a curly quote", straighten)),
        '\u{2018}'..='\u{201B}' => Some(("'", "a curly quote", straighten)),
        '\u{200B}'..='\u{200F}' | '\u{2060}' | '\u{FEFF}' => {
            Some(("", "an invisible character", "delete it"))
        }
        _ if character.is_whitespace() && !character.is_ascii() => Some((
            " ",
            "a special space",
            "replace it with an ordinary one, or delete it",
        )),
        _ => None,
    }
}

impl Lookalike {
    /// Finds the character whose replacement repairs the first faulty line. `error_offset` locates a text's syntax error.
    pub(in crate::config) fn find(
        text: &str,
        error_offset: impl Fn(&str) -> Option<usize>,
    ) -> Option<Self> {
        let error_line = |text: &str| Some(line_at(text, error_offset(text)?));
        let line = error_line(text)?;
        let mut lines: Vec<_> = text.split('\n').collect();
        let faulty = *lines.get(line - 1)?;
        let mut repaired = String::new();
        let mut first = None;
        for character in faulty.chars() {
            match describe(character) {
                Some((replacement, kind, remedy)) => {
                    repaired.push_str(replacement);
                    first.get_or_insert(Self {
                        line,
                        character,
                        kind,
                        remedy,
                    });
                }
                None => repaired.push(character),
            }
        }
        lines[line - 1] = &repaired;
        let repaired_text = Zeroizing::new(lines.join("\n"));
        first.filter(|_| error_line(&repaired_text) != Some(line))
    }

    /// Like [`Self::find`], for TOML.
    pub(in crate::config) fn in_toml(text: &str) -> Option<Self> {
        Self::find(text, |text| {
            Some(toml::from_str::<toml::Table>(text).err()?.span()?.start)
        })
    }

    /// The first special space or invisible character in a part of one line.
    pub(super) fn within(text: &str, span: Range<usize>) -> Option<Self> {
        let part = text.get(span.clone()).filter(|part| !part.contains('\n'))?;
        let character = part.chars().find(|character| is_hidden(*character))?;
        let (_, kind, remedy) = describe(character)?;
        Some(Self {
            line: line_at(text, span.start),
            character,
            kind,
            remedy,
        })
    }

    /// Finds the special space or invisible character without which a text is no longer refused in the same way.
    pub(super) fn in_value(text: &str, is_refused_alike: &dyn Fn(&str) -> bool) -> Option<Self> {
        let mut end = 0;
        let spans = text.split('\n').map(|line| {
            let start = end;
            end += line.len() + 1;
            start..start + line.len()
        });
        let mut suspects = spans
            .filter_map(|span| Some((Self::within(text, span.clone())?, span)))
            .take(SUSPECT_LINES_MAX);
        let (cause, _) = suspects.find(|(_, span)| {
            ["", " "].iter().any(|replacement| {
                let mut repaired = Zeroizing::new(text.to_owned());
                repaired.replace_range(
                    span.clone(),
                    &text[span.clone()].replace(is_hidden, replacement),
                );
                !is_refused_alike(&repaired)
            })
        })?;
        Some(cause)
    }
}

/// Curly quotes do not count: they are visible in a message, and valid in a value.
fn is_hidden(character: char) -> bool {
    matches!(describe(character), Some(("" | " ", _, _)))
}

/// The 1-based line of a byte offset.
pub(in crate::config) fn line_at(text: &str, offset: usize) -> usize {
    let before = text.bytes().take(offset);
    1 + before.filter(|byte| *byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_only_a_character_that_causes_the_error() {
        for (text, code) in [
            ("a = 1\nb =\u{A0}2", Some("U+00A0")),
            ("a = 1\nb\u{A0}= 2", Some("U+00A0")),
            ("a = 1\nb = \u{201C}x\u{201D}\nc =", Some("U+201C")),
            ("a = 1\n\u{200B}b = 2", Some("U+200B")),
            ("a = '\u{A0}'\nb = x # \u{A0}", None),
            ("a = '\u{201C}'", None),
        ] {
            let found = Lookalike::in_toml(text).map(|it| it.to_string());
            assert_eq!(found.is_some(), code.is_some(), "{text}: {found:?}");
            if let Some((found, code)) = found.zip(code) {
                assert!(
                    found.starts_with("line 2") && found.contains(code),
                    "{found}"
                );
            }
        }
    }
}
