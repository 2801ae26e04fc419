//! Shortens text without splitting a character. Only the width of a terminal is handled elsewhere, in the command line.

use std::borrow::Cow;

/// The first `bytes_max` bytes at most.
pub fn first_bytes(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// The last `bytes_max` bytes at most.
pub fn last_bytes(text: &str, bytes_max: usize) -> &str {
    &text[text.ceil_char_boundary(text.len().saturating_sub(bytes_max))..]
}

/// Like [`first_bytes`], but reuses the buffer.
pub fn truncated(mut text: String, bytes_max: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

/// The first `bytes_max` bytes at most, followed by `…` if there are more.
pub fn ellipsize_bytes(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    format!("{}…", first_bytes(text, bytes_max))
}

/// The first `chars_max` characters, followed by `…` if there are more.
pub fn ellipsize_chars(text: &str, chars_max: usize) -> String {
    let end = text.char_indices().nth(chars_max);
    ellipsize_bytes(text, end.map_or(text.len(), |(offset, _)| offset))
}

/// At most `chars_max` characters, including the `…` of a longer text. That is cut after a word, unless this would lose
/// more than half.
pub fn ellipsize_words(text: String, chars_max: usize) -> String {
    if text.chars().count() <= chars_max {
        return text;
    }
    let start: String = text.chars().take(chars_max).collect();
    let space = start.rfind(' ').filter(|space| *space >= start.len() / 2);
    let bytes_max = space.unwrap_or(start.len().saturating_sub(1));
    format!("{}…", first_bytes(&start, bytes_max).trim_end())
}

/// Replaces the middle of a text with `…`, so that about `bytes_max` bytes remain.
pub fn ellipsize_middle(mut text: String, bytes_max: usize) -> String {
    if text.len() > bytes_max {
        let start = text.floor_char_boundary(bytes_max / 2);
        let end = text.floor_char_boundary(text.len() - bytes_max / 2);
        text.replace_range(start..end, "…");
    }
    text
}

/// Bounds an error's message, which may quote a name or value of any length. The text around the quotation remains.
pub fn error_message(message: String) -> String {
    const WORD_BYTES_MAX: usize = 2 << 10;
    const MESSAGE_BYTES_MAX: usize = 16 << 10;
    const QUOTED_BYTES: usize = 200;
    if message.len() <= WORD_BYTES_MAX {
        return message;
    }
    let words = message.split_inclusive(char::is_whitespace);
    let message: String = words
        .map(|word| {
            if word.len() > WORD_BYTES_MAX {
                Cow::Owned(ellipsize_middle(word.to_owned(), QUOTED_BYTES))
            } else {
                Cow::Borrowed(word)
            }
        })
        .collect();
    if message.len() > MESSAGE_BYTES_MAX {
        ellipsize_middle(message, WORD_BYTES_MAX)
    } else {
        message
    }
}

/// Truncates text longer than `bytes_max` to its start and end, preferably at line breaks. A marker line in between
/// gives the number of omitted bytes and the text from `whole`, which says how to get the full text.
pub fn head_and_tail<'a>(
    text: &'a str,
    bytes_max: usize,
    whole: impl FnOnce() -> String,
) -> Cow<'a, str> {
    if text.len() <= bytes_max {
        return Cow::Borrowed(text);
    }
    let half = bytes_max / 2;
    let head = cut_before(text, half);
    let tail = cut_after(text, text.len() - half);
    let left_out = text.len() - head.len() - tail.len();
    let whole = whole();
    Cow::Owned(format!(
        "{}\n[... {left_out} of {} bytes omitted; {whole} ...]\n{}",
        head.trim_end_matches('\n'),
        text.len(),
        tail.trim_start_matches('\n'),
    ))
}

/// Puts text on one line, and truncates it to about `bytes_max` with a note of its full size.
pub fn one_line(text: &str, bytes_max: usize) -> String {
    let text = text.trim();
    let start = first_bytes(text, bytes_max);
    let line = start.lines().map(str::trim).collect::<Vec<_>>().join("\\n");
    match start.len() < text.len() {
        true => format!("{line}... [{} bytes in all]", text.len()),
        false => line,
    }
}

/// Returns the text before `at`, ending at the previous line break if there is one nearby.
fn cut_before(text: &str, at: usize) -> &str {
    let at = text.floor_char_boundary(at);
    let near = text.floor_char_boundary(at - at / 4);
    match text[near..at].rfind('\n') {
        Some(line_break) => &text[..=near + line_break],
        None => &text[..at],
    }
}

/// Returns the text after `at`, starting after the next line break if there is one nearby.
fn cut_after(text: &str, at: usize) -> &str {
    let at = text.ceil_char_boundary(at);
    let near = text.ceil_char_boundary(at + (text.len() - at) / 4);
    match text[at..near].find('\n') {
        Some(line_break) => &text[at + line_break + 1..],
        None => &text[at..],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn never_splits_a_character() {
        assert_eq!(first_bytes("aéé", 4), "aé");
        assert_eq!(last_bytes("ééa", 4), "éa");
        assert_eq!(truncated("aéé".into(), 4), "aé");
        assert_eq!(ellipsize_bytes("aéé", 4), "aé…");
        assert_eq!(ellipsize_bytes("aéé", 5), "aéé");
        assert_eq!(ellipsize_chars("aéé", 2), "aé…");
        assert_eq!(ellipsize_chars("aéé", 3), "aéé");
        assert_eq!(ellipsize_middle("éééé".into(), 6), "é…éé");
    }

    fn cut(text: &str, bytes_max: usize) -> Cow<'_, str> {
        head_and_tail(text, bytes_max, || "ask for all".into())
    }

    #[test]
    fn one_line_says_when_it_truncates() {
        assert_eq!(one_line("a\n  b\n", 10), "a\\nb");
        assert_eq!(one_line("ééé", 3), "é... [6 bytes in all]");
    }

    #[test]
    fn keeps_short_text() {
        assert!(matches!(cut("abc", 3), Cow::Borrowed("abc")));
    }

    #[test]
    fn keeps_both_ends_and_marks_gap() {
        let text = (0..1000)
            .map(|line| format!("line {line}\n"))
            .collect::<String>();
        let short = cut(&text, 400);
        assert!(short.starts_with("line 0\nline 1\n"), "{short}");
        assert!(short.ends_with("line 998\nline 999\n"), "{short}");
        assert!(short.contains(&format!("of {} bytes omitted; ask for all", text.len())));
        assert!(short.len() < 400 + 100);
        // The cuts are at line breaks, so no line is partial.
        for line in short.lines().filter(|line| !line.starts_with('[')) {
            assert!(text.contains(&format!("{line}\n")), "{line}");
        }
    }

    #[test]
    fn cuts_at_char_boundaries() {
        let text = "é".repeat(5000);
        let short = cut(&text, 1001);
        assert!(short.starts_with('é') && short.ends_with('é'));
        assert!(short.len() < 1100);
    }
}
