//! Parses and formats durations.

use std::time::Duration;

use jiff::fmt::friendly::{Designator, Spacing, SpanPrinter};

/// The text is not a valid duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a duration must be a positive whole number followed by s, m, h, d or w, such as 90d")]
pub struct MalformedDuration;

/// Parses a positive integer followed by a unit: `s`, `m`, `h`, `d` or `w`.
///
/// jiff's parser would also accept signs, months and years, whose checks are no shorter than this.
///
/// # Errors
/// The unit is missing or unknown, or the number is not a positive 32-bit integer.
pub fn parse(text: &str) -> Result<Duration, MalformedDuration> {
    let units = [
        ("s", 1),
        ("m", 60),
        ("h", 3600),
        ("d", 86_400),
        ("w", 604_800),
    ];
    let parsed = units.iter().find_map(|(unit, secs)| {
        let number: u32 = text.strip_suffix(unit)?.parse().ok()?;
        Some(u64::from(number) * secs).filter(|secs| *secs > 0)
    });
    parsed.map(Duration::from_secs).ok_or(MalformedDuration)
}

/// Formats a limit exactly and in words, such as "1 minute 30 seconds".
pub fn exact(ms: u64) -> String {
    SpanPrinter::new()
        .designator(Designator::Verbose)
        .spacing(Spacing::BetweenUnitsAndDesignators)
        .unsigned_duration_to_string(&Duration::from_millis(ms))
}

/// Formats a measured time in its largest unit, such as "1.5 min" or "13 days".
pub fn rounded(ms: u64) -> String {
    let units = [
        (86_400_000, "days"),
        (3_600_000, "h"),
        (60_000, "min"),
        (1000, "s"),
    ];
    let largest = units.into_iter().find(|(unit_ms, _)| ms >= *unit_ms);
    let (unit_ms, unit) = largest.unwrap_or((1, "ms"));
    let amount = ms as f64 / unit_ms as f64;
    let scale = if amount < 10.0 { 10.0 } else { 1.0 };
    match ((amount * scale).round() / scale, unit) {
        (1.0, "days") => "1 day".to_owned(),
        (amount, unit) => format!("{amount} {unit}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_exactly_or_with_two_digits() {
        for (ms, in_words, short) in [
            (200, "200 milliseconds", "200 ms"),
            (30_000, "30 seconds", "30 s"),
            (100_000, "1 minute 40 seconds", "1.7 min"),
            (750_000, "12 minutes 30 seconds", "13 min"),
            (86_400_000, "24 hours", "1 day"),
            (691_200_000, "192 hours", "8 days"),
        ] {
            assert_eq!([exact(ms), rounded(ms)], [in_words, short]);
        }
    }
}
