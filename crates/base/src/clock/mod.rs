//! The cluster's time, which this process uses in place of its system clock.
//!
//! A clock is represented by its *epoch*: the time that it would have shown when this machine booted. An epoch is
//! constant until someone sets the clock. `cluster/src/node/health/clocks.rs` chooses the cluster's epoch from those of
//! the voters.

mod boot_time;

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

pub use self::boot_time::BootTime;

/// Clocks that differ by no more than this agree.
pub const TOLERANCE_MS: u64 = 1000;
/// A system clock that is further from the cluster's time is reported.
pub const OFFSET_MS_MAX: u64 = 2000;

const UNSET: i64 = i64::MIN;

/// Global like the system clock that it corrects.
static EPOCH_MS: AtomicI64 = AtomicI64::new(UNSET);

/// The cluster's time in Unix milliseconds. It is the system clock's, unless the voters disagree with that clock.
pub fn now_ms() -> u64 {
    let system_ms = system_ms();
    correct(system_ms).unwrap_or(system_ms).max(0) as u64
}

/// The cluster's time in Unix milliseconds, if the system clock is wrong.
pub fn corrected_ms() -> Option<i64> {
    correct(system_ms())
}

/// How far the system clock is ahead of the cluster's time.
pub fn offset_ms() -> i64 {
    system_epoch_ms().saturating_sub(epoch_ms())
}

fn correct(system_ms: i64) -> Option<i64> {
    let epoch_ms = EPOCH_MS.load(Ordering::Relaxed);
    let cluster_ms = epoch_ms.saturating_add(uptime_ms());
    (epoch_ms != UNSET && cluster_ms.abs_diff(system_ms) > TOLERANCE_MS).then_some(cluster_ms)
}

/// The system clock in Unix milliseconds.
pub fn system_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    i64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}

/// The milliseconds since this machine booted.
pub fn uptime_ms() -> i64 {
    BootTime::now().as_millis()
}

/// The system clock's epoch.
pub fn system_epoch_ms() -> i64 {
    // The process can be paused between two readings, which only ever makes the result too early.
    let read = || system_ms() - uptime_ms();
    read().max(read())
}

/// The cluster's epoch, or the system clock's until one is set.
pub fn epoch_ms() -> i64 {
    match EPOCH_MS.load(Ordering::Relaxed) {
        UNSET => system_epoch_ms(),
        epoch_ms => epoch_ms,
    }
}

/// Sets the cluster's epoch for this process.
pub fn set_epoch_ms(epoch_ms: i64) {
    EPOCH_MS.store(epoch_ms, Ordering::Relaxed);
}
