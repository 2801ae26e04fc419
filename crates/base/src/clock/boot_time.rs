//! A monotonic clock that keeps running while the machine is suspended.
//!
//! `Instant` stops during a suspend, but the other nodes may elect a new leader in that time, so leases cannot use it.
//! No clock in a virtual machine counts the time for which the host has paused it.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The time since boot, including time spent suspended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BootTime(Duration);

impl BootTime {
    /// The current time.
    pub fn now() -> Self {
        let now = clock_gettime(ClockId::Boottime);
        let seconds = u64::try_from(now.tv_sec).unwrap_or_default();
        let nanos = u32::try_from(now.tv_nsec).unwrap_or_default();
        Self(Duration::new(seconds, nanos))
    }

    /// The milliseconds since boot.
    pub fn as_millis(self) -> i64 {
        i64::try_from(self.0.as_millis()).unwrap_or(i64::MAX)
    }

    /// The instant `time` earlier, or `None` if that is before boot.
    pub fn before(self, time: Duration) -> Option<Self> {
        self.0.checked_sub(time).map(Self)
    }
}
