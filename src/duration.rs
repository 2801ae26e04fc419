//! Lengths of time as people write them.

use std::time::Duration;

/// The text is no length of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a time is a number with s, m, h, d or w, such as 90d")]
pub struct MalformedDuration;

/// A number above 0 with a unit.
///
/// # Errors
/// It is something else.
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
