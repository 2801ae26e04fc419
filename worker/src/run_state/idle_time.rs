//! Adds the time between runs to the monotonic clock, which stops while a process is parked. Only the wall clock can
//! measure that time, because the next run may be on another machine.

use std::cell::Cell;

use crate::address_space::clock;

/// The time between the runs of a heap.
#[derive(Default)]
pub struct IdleTime {
    /// Wall-clock time minus monotonic time at the end of the last run, in nanoseconds.
    wall_lead_ns: Cell<Option<i64>>,
    total_ns: Cell<i64>,
}

impl IdleTime {
    /// Advances monotonic time by the time since the last run. A wall clock that is behind adds nothing.
    pub fn begin_run(&self) {
        let Some(wall_lead_ns) = self.wall_lead_ns.take().filter(|_| !clock::is_virtual()) else {
            return;
        };
        let now_ns = clock::monotonic_ns();
        let idle_ns = (clock::realtime_ns() - wall_lead_ns - now_ns).max(0);
        clock::advance_to(now_ns + idle_ns);
        self.total_ns.set(self.total_ns.get() + idle_ns);
    }

    /// Starts measuring.
    pub fn end_run(&self) {
        if !clock::is_virtual() {
            let wall_lead_ns = clock::realtime_ns() - clock::monotonic_ns();
            self.wall_lead_ns.set(Some(wall_lead_ns));
        }
    }

    /// All time that has been added.
    pub fn total_ns(&self) -> i64 {
        self.total_ns.get()
    }
}
