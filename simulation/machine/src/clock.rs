//! A machine's clocks. All of them follow the paused tokio clock of its process, which is also its `Instant`.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

/// The correct wall-clock time at the start of a simulation, in Unix milliseconds.
const START_UNIX_MS: u64 = 1_800_000_000_000;
/// How long a machine has been up when its first process can start.
const BOOT_DURATION_MS: u64 = 5000;

/// Converts the process's `Instant` to the simulation's time, the boot clock and the wall clock.
#[derive(Default)]
pub struct Clock {
    /// An instant of the process, and the simulation's time at that instant.
    anchor: Cell<Option<(Instant, u64)>>,
    booted_ms: Cell<u64>,
    /// How far the wall clock is ahead of the correct time.
    pub error_ms: Cell<i64>,
}

impl Clock {
    /// Declares that the process's current instant is `now_ms` in the simulation.
    pub fn anchor(&self, now_ms: u64) {
        self.anchor.set(Some((Instant::now(), now_ms)));
    }

    /// Restarts the boot clock.
    pub fn reboot(&self, now_ms: u64) {
        self.booted_ms.set(now_ms);
    }

    /// The simulation's time, in milliseconds since its start. It is the same on all machines.
    pub fn now_ms(&self) -> u64 {
        let (instant, anchor_ms) = self.anchor.get().expect("a process has started");
        anchor_ms + instant.elapsed().as_millis() as u64
    }

    /// The value of `CLOCK_BOOTTIME`.
    pub fn since_boot(&self) -> Duration {
        Duration::from_millis(BOOT_DURATION_MS + self.now_ms() - self.booted_ms.get())
    }

    /// The value of `CLOCK_REALTIME`.
    pub fn since_epoch(&self) -> Duration {
        let correct_ms = START_UNIX_MS + self.now_ms();
        Duration::from_millis(correct_ms.saturating_add_signed(self.error_ms.get()))
    }
}
