//! Explains a syntax error that comes from a character which word processors and web pages put in place of ASCII.

/// A character that looks like a space or a quote, or like nothing, and is the cause of a syntax error.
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
        _ if character.is_whitespace() && !character.is_ascii() => {
            Some((" ", "a special space", "replace it with an ordinary one"))
        }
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
        let repaired_text = zeroize::Zeroizing::new(lines.join("\n"));
        first.filter(|_| error_line(&repaired_text) != Some(line))
    }

    /// Like [`Self::find`], for TOML.
    pub(in crate::config) fn in_toml(text: &str) -> Option<Self> {
        Self::find(text, |text| {
            Some(toml::from_str::<toml::Table>(text).err()?.span()?.start)
        })
    }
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
