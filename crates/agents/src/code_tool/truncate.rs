//! Truncation of long text in tool replies.

use std::borrow::Cow;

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
    let start = &text[..text.floor_char_boundary(bytes_max)];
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
