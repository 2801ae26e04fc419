//! One-line summaries that identify code in listings.

/// Maximum length of a summary, in characters.
const CHARACTERS_MAX: usize = 80;

/// The first meaningful line of `code`, truncated to 80 characters. Blank code gives an empty summary.
///
/// Comments and `'use strict'` are skipped unless there is nothing else. Control characters are removed, so the
/// summary is safe to print in a terminal.
pub fn summary(code: &str) -> String {
    let mut in_comment = false;
    let telling = code
        .lines()
        .find(|line| is_meaningful_line(line, &mut in_comment));
    let line = telling.or_else(|| code.lines().find(|line| !line.trim().is_empty()));
    let words = line.unwrap_or_default().split_whitespace();
    let spaced = words.flat_map(|word| std::iter::once(' ').chain(word.chars()));
    let visible = spaced.skip(1).filter(|character| !character.is_control());
    let mut shown: Vec<char> = visible.take(CHARACTERS_MAX + 1).collect();
    if shown.len() > CHARACTERS_MAX {
        shown.truncate(CHARACTERS_MAX - 1);
        shown.push('…');
    }
    shown.into_iter().collect()
}

/// Whether a line contains more than comments and punctuation. `in_comment` tracks block comments across lines.
fn is_meaningful_line(line: &str, in_comment: &mut bool) -> bool {
    let mut rest = line.trim();
    loop {
        if *in_comment {
            let Some((_, behind)) = rest.split_once("*/") else {
                return false;
            };
            *in_comment = false;
            rest = behind.trim_start();
        }
        match rest.strip_prefix("/*") {
            Some(comment) => {
                *in_comment = true;
                rest = comment;
            }
            None => break,
        }
    }
    let directive = rest.trim_end_matches(';').trim_matches(['\'', '"']);
    !rest.starts_with("//") && directive != "use strict" && rest.contains(char::is_alphanumeric)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_first_meaningful_line() {
        for (code, line) in [
            ("1 + 2", "1 + 2"),
            ("\n\n  const a\t= 1;\nb", "const a = 1;"),
            (
                "// Sums\n'use strict';\n/* all\n rows */ sum(rows)\n1",
                "rows */ sum(rows)",
            ),
            ("({\n  a: 1 })", "a: 1 })"),
            ("/** one */ /* two */ f()", "/** one */ /* two */ f()"),
            ("// only this", "// only this"),
            ("{}", "{}"),
            ("a\u{1b}[31m", "a[31m"),
            ("  \n", ""),
            ("", ""),
        ] {
            assert_eq!(summary(code), line, "{code:?}");
        }
    }

    #[test]
    fn truncates_at_character_boundary() {
        assert_eq!(summary(&"é".repeat(80)), "é".repeat(80));
        assert_eq!(summary(&"é".repeat(81)), "é".repeat(79) + "…");
    }
}
