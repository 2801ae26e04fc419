//! Finds the current time in a request. Code that builds its request inside a retry loop reads the clock again.

use common::util::clock::rfc3339;

/// How far a time may be from the node's clock.
const TOLERANCE_MS: u64 = 60_000;
/// The lengths of a Unix time in seconds, milliseconds, microseconds and nanoseconds.
const UNIX_DIGITS: [usize; 4] = [10, 13, 16, 19];
/// These include the forms in URLs and form data.
const DATE_SEPARATORS: [&[u8]; 4] = [b"T", b" ", b"+", b"%20"];
const COLONS: [&[u8]; 2] = [b":", b"%3A"];

/// The time at which a request is made.
pub(super) struct CurrentTime {
    now_ms: u64,
    /// The previous, current and next minute in RFC 3339.
    minutes: [String; 3],
}

impl CurrentTime {
    pub fn at(now_ms: u64) -> Self {
        let (earlier_ms, later_ms) = (now_ms.saturating_sub(TOLERANCE_MS), now_ms + TOLERANCE_MS);
        Self {
            now_ms,
            minutes: [earlier_ms, now_ms, later_ms].map(rfc3339),
        }
    }

    /// Splits the text at each place that states this time, as a Unix time or in ISO 8601 and UTC.
    pub fn split<'a>(&self, text: &'a [u8]) -> Vec<&'a [u8]> {
        let mut parts = Vec::new();
        let (mut start, mut position) = (0, 0);
        while position < text.len() {
            let rest = &text[position..];
            let digits = count_digits(rest);
            if let Some(after) = self.after_time(rest, digits) {
                parts.push(&text[start..position]);
                position = text.len() - after_number(after, b".").unwrap_or(after).len();
                start = position;
            } else {
                position += digits.max(1);
            }
        }
        parts.push(&text[start..]);
        parts
    }

    /// What follows the whole seconds, if the text starts with this time.
    fn after_time<'a>(&self, text: &'a [u8], digits: usize) -> Option<&'a [u8]> {
        if digits == 4 {
            let mut minutes = self.minutes.iter();
            return minutes.find_map(|minute| after_minute(text, minute.as_bytes()));
        }
        if !UNIX_DIGITS.contains(&digits) {
            return None;
        }
        let seconds: u64 = std::str::from_utf8(&text[..10]).ok()?.parse().ok()?;
        ((seconds * 1000).abs_diff(self.now_ms) <= TOLERANCE_MS).then(|| &text[digits..])
    }
}

fn after_minute<'a>(text: &'a [u8], minute: &[u8]) -> Option<&'a [u8]> {
    let text = text.strip_prefix(&minute[..10])?;
    let text = after_any(text, &DATE_SEPARATORS)?.strip_prefix(&minute[11..13])?;
    let text = after_any(text, &COLONS)?.strip_prefix(&minute[14..16])?;
    COLONS.iter().find_map(|colon| after_number(text, colon))
}

fn after_any<'a>(text: &'a [u8], prefixes: &[&[u8]]) -> Option<&'a [u8]> {
    prefixes
        .iter()
        .find_map(|prefix| text.strip_prefix(*prefix))
}

fn after_number<'a>(text: &'a [u8], prefix: &[u8]) -> Option<&'a [u8]> {
    let text = text.strip_prefix(prefix)?;
    let digits = count_digits(text);
    (digits > 0).then(|| &text[digits..])
}

fn count_digits(text: &[u8]) -> usize {
    text.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_only_at_the_current_time() {
        // 2023-11-14T22:13:20Z
        let now = CurrentTime::at(1_700_000_000_000);
        let masked = |text: &str| String::from_utf8(now.split(text.as_bytes()).join(&b'#'));
        for (text, expected) in [
            ("[1700000000,1699999990123,5]", "[#,#,5]"),
            ("t=1700000001.25&n=1700000000123456789.", "t=#&n=#."),
            ("2023-11-14T22:13:20.123Z", "#Z"),
            ("2023-11-14 22:12:59+00:00", "#+00:00"),
            ("at=2023-11-14+22%3A14%3A01&a", "at=#&a"),
        ] {
            assert_eq!(masked(text).as_deref(), Ok(expected));
        }
        for text in [
            "",
            "1700003600",
            "17000000001",
            "2023",
            "2023-11-14",
            "2023-11-14T23:13:20Z",
        ] {
            assert_eq!(masked(text).as_deref(), Ok(text));
        }
    }
}
