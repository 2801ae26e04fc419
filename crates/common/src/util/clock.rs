//! The wall clock, and the text form of timestamps.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use base::clock::{corrected_ms, now_ms};
use jiff::Timestamp;

/// The cluster's time. Do not compare it with the times of files, which come from the system clock.
pub fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(now_ms())
}

/// Formats milliseconds since the Unix epoch as an RFC 3339 timestamp in UTC, always with three fractional digits.
pub fn rfc3339(ms: u64) -> String {
    let time = i64::try_from(ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_times() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_399_999, "2000-02-28T23:59:59.999Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_709_251_200_001, "2024-03-01T00:00:00.001Z"),
            (1_234_567_890_123, "2009-02-13T23:31:30.123Z"),
            (u64::MAX, "9999-12-30T22:00:00.999Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
        ] {
            assert_eq!(rfc3339(ms), text);
        }
    }
}
