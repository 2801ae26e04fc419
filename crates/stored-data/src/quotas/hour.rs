//! A sliding one-hour counter with one-minute buckets.

use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);
const MINUTES: usize = 60;
/// The length of the window.
pub(super) const HOUR: Duration = Duration::from_secs(3600);

/// An amount for each minute of the last hour. Times are measured from the node's start.
#[derive(Clone, Debug)]
pub(super) struct HourlyCounter {
    minutes: [u64; MINUTES],
    /// The current minute, counted from the node's start.
    newest: u64,
    sum: u64,
}

impl Default for HourlyCounter {
    fn default() -> Self {
        Self {
            minutes: [0; MINUTES],
            newest: 0,
            sum: 0,
        }
    }
}

impl HourlyCounter {
    /// Adds `amount` to the current minute.
    pub fn add(&mut self, amount: u64, now: Duration) {
        self.advance_to(now);
        *self.slot(self.newest) += amount;
        self.sum += amount;
    }

    /// The total for the last hour.
    pub fn sum(&mut self, now: Duration) -> u64 {
        self.advance_to(now);
        self.sum
    }

    /// Sets the total to a value that was counted elsewhere. An increase is attributed to the current minute, and a
    /// decrease is taken from the oldest minutes.
    pub fn set_sum(&mut self, sum: u64, now: Duration) {
        self.advance_to(now);
        if let Some(more) = sum.checked_sub(self.sum) {
            return self.add(more, now);
        }
        let mut excess = self.sum - sum;
        for minute in self.oldest()..=self.newest {
            let slot = self.slot(minute);
            let gone = excess.min(*slot);
            *slot -= gone;
            excess -= gone;
        }
        self.sum = sum;
    }

    /// Time until the sum of both counters falls below `bound`, if nothing is added. At most one hour.
    pub fn time_until_below(&self, other: &Self, bound: u64, now: Duration) -> Duration {
        let mut left = self.sum + other.sum;
        for minute in self.oldest().min(other.oldest())..=self.newest.max(other.newest) {
            left -= self.of(minute) + other.of(minute);
            if left < bound {
                let gone = MINUTE.as_secs() * (minute + MINUTES as u64);
                return Duration::from_secs(gone).saturating_sub(now).min(HOUR);
            }
        }
        HOUR
    }

    fn oldest(&self) -> u64 {
        self.newest.saturating_sub(MINUTES as u64 - 1)
    }

    fn of(&self, minute: u64) -> u64 {
        match (self.oldest()..=self.newest).contains(&minute) {
            true => self.minutes[minute as usize % MINUTES],
            false => 0,
        }
    }

    fn slot(&mut self, minute: u64) -> &mut u64 {
        &mut self.minutes[minute as usize % MINUTES]
    }

    fn advance_to(&mut self, now: Duration) {
        let minute = now.as_secs() / MINUTE.as_secs();
        for each in (self.newest + 1..=minute).take(MINUTES) {
            self.sum -= std::mem::take(self.slot(each));
        }
        self.newest = self.newest.max(minute);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minute: u64) -> Duration {
        MINUTE * minute as u32
    }

    #[test]
    fn usage_expires_after_an_hour() {
        let mut hour = HourlyCounter::default();
        hour.add(5, at(0));
        hour.add(7, at(10));
        assert_eq!(hour.sum(at(59)), 12);
        assert_eq!(hour.sum(at(60)), 7);
        assert_eq!(hour.sum(at(70)), 0);
        hour.add(1, at(71));
        assert_eq!(hour.sum(at(100_000)), 0);
    }

    #[test]
    fn predicts_when_usage_falls_below_the_limit() {
        let (mut own, mut others) = (HourlyCounter::default(), HourlyCounter::default());
        own.add(5, at(3));
        others.add(5, at(5));
        own.add(5, at(9));
        let now = at(9) + Duration::from_secs(10);
        let in_minutes =
            |bound| own.time_until_below(&others, bound, now) + Duration::from_secs(10);
        assert_eq!(in_minutes(11), at(63 - 9));
        assert_eq!(in_minutes(10), at(65 - 9));
        assert_eq!(in_minutes(1), at(69 - 9));
        assert_eq!(own.time_until_below(&others, 0, now), HOUR);
    }

    #[test]
    fn reported_sums_expire_approximately() {
        let mut remote = HourlyCounter::default();
        remote.set_sum(10, at(1));
        remote.set_sum(30, at(20));
        // The first 10 expire slightly earlier on the reporting node than here.
        remote.set_sum(20, at(60));
        assert_eq!((remote.sum(at(60)), remote.sum(at(79))), (20, 20));
        assert_eq!(remote.sum(at(80)), 0);
    }
}
