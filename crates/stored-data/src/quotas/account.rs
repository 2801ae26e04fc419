//! One owner's usage counters and quota checks.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use common::config::OwnerQuota;

use super::hour::HourlyCounter;
use super::{Quota, QuotaError, Usage};

const SECOND_US: u64 = 1_000_000;
/// The retry delay suggested to an owner who has too many concurrent runs.
const RUNS_RETRY_MS: u64 = 1000;
/// Cap on values reported by other nodes. It exceeds any real usage, and keeps the sum with local usage from wrapping.
const REMOTE_USAGE_MAX: u64 = 1 << 60;
/// How long a report of runs on other nodes stays valid.
const REMOTE_RUNS_TTL: Duration = Duration::from_secs(10);

/// One owner's usage on this node and, as last reported, on the others. Times are measured from the node's start.
#[derive(Default)]
pub(super) struct Account {
    pub quota: OwnerQuota,
    runs: AtomicU64,
    /// Usage not yet added to `hours`. These counters can be incremented without the lock.
    cpu_us: AtomicU64,
    calls: AtomicU64,
    hours: Mutex<UsageWindows>,
}

#[derive(Default)]
struct UsageWindows {
    cpu_us: HourlyCounter,
    calls: HourlyCounter,
    others_cpu_us: HourlyCounter,
    others_calls: HourlyCounter,
    others_runs: u64,
    reported_at: Duration,
}

impl UsageWindows {
    fn runs_elsewhere(&self, now: Duration) -> u64 {
        match now.saturating_sub(self.reported_at) < REMOTE_RUNS_TTL {
            true => self.others_runs,
            false => 0,
        }
    }
}

impl Account {
    pub fn new(quota: OwnerQuota) -> Self {
        Self {
            quota,
            ..Self::default()
        }
    }

    /// Counts a new run, if the concurrency quota and the hourly quotas allow it.
    pub fn begin(&self, now: Duration) -> Result<(), QuotaError> {
        self.has_cpu(now)?;
        // A call quota of 0 forbids calls but still allows runs.
        if let Some(max @ 1..) = self.quota.calls {
            calls_left(&mut self.flush_counters(now), max, now)?;
        }
        let Some(max) = self.quota.runs else {
            self.runs.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        };
        let elsewhere = self.hours().runs_elsewhere(now);
        let started = self
            .runs
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, |runs| {
                (runs + elsewhere < max).then_some(runs + 1)
            });
        match started {
            Ok(_) => Ok(()),
            Err(runs) => {
                let retry = Duration::from_millis(RUNS_RETRY_MS);
                Err(used_up(Quota::Runs, runs + elsewhere, max, retry))
            }
        }
    }

    pub fn end(&self) {
        self.runs.fetch_sub(1, Ordering::Relaxed);
    }

    pub fn add_cpu(&self, used_us: u64) {
        self.cpu_us.fetch_add(used_us, Ordering::Relaxed);
    }

    /// Counts an external call, if the quota allows it.
    pub fn call(&self, now: Duration) -> Result<(), QuotaError> {
        let Some(max) = self.quota.calls else {
            self.calls.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        };
        let mut hours = self.flush_counters(now);
        calls_left(&mut hours, max, now)?;
        hours.calls.add(1, now);
        Ok(())
    }

    /// Checks that the hourly CPU quota is not used up.
    pub fn has_cpu(&self, now: Duration) -> Result<(), QuotaError> {
        let Some(max_secs) = self.quota.cpu_secs else {
            return Ok(());
        };
        let mut hours = self.flush_counters(now);
        let used_us = hours.cpu_us.sum(now) + hours.others_cpu_us.sum(now);
        let max_us = max_secs * SECOND_US;
        if used_us < max_us {
            return Ok(());
        }
        let free = hours
            .cpu_us
            .time_until_below(&hours.others_cpu_us, max_us, now);
        Err(used_up(Quota::CpuSecs, used_us / SECOND_US, max_secs, free))
    }

    /// The usage on this node.
    pub fn local_usage(&self, now: Duration) -> Usage {
        let mut hours = self.flush_counters(now);
        Usage {
            runs: self.runs.load(Ordering::Relaxed),
            cpu: Duration::from_micros(hours.cpu_us.sum(now)),
            calls: hours.calls.sum(now),
        }
    }

    /// Records the total usage reported by all other nodes.
    pub fn set_remote_usage(&self, others: Usage, now: Duration) {
        let mut hours = self.hours();
        let cpu_us = u64::try_from(others.cpu.as_micros()).unwrap_or(u64::MAX);
        hours
            .others_cpu_us
            .set_sum(cpu_us.min(REMOTE_USAGE_MAX), now);
        hours
            .others_calls
            .set_sum(others.calls.min(REMOTE_USAGE_MAX), now);
        (hours.others_runs, hours.reported_at) = (others.runs.min(REMOTE_USAGE_MAX), now);
    }

    /// The usage on all nodes.
    pub fn usage(&self, now: Duration) -> Usage {
        let here = self.local_usage(now);
        let mut hours = self.hours();
        Usage {
            runs: here.runs + hours.runs_elsewhere(now),
            cpu: here.cpu + Duration::from_micros(hours.others_cpu_us.sum(now)),
            calls: here.calls + hours.others_calls.sum(now),
        }
    }

    fn hours(&self) -> MutexGuard<'_, UsageWindows> {
        self.hours.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn flush_counters(&self, now: Duration) -> MutexGuard<'_, UsageWindows> {
        let mut hours = self.hours();
        let (cpu_us, calls) = (&self.cpu_us, &self.calls);
        hours.cpu_us.add(cpu_us.swap(0, Ordering::Relaxed), now);
        hours.calls.add(calls.swap(0, Ordering::Relaxed), now);
        hours
    }
}

fn calls_left(hours: &mut UsageWindows, max: u64, now: Duration) -> Result<(), QuotaError> {
    let used = hours.calls.sum(now) + hours.others_calls.sum(now);
    if used < max {
        return Ok(());
    }
    let free = hours.calls.time_until_below(&hours.others_calls, max, now);
    Err(used_up(Quota::Calls, used, max, free))
}

fn used_up(quota: Quota, used: u64, max: u64, free: Duration) -> QuotaError {
    QuotaError {
        quota,
        used,
        max,
        unit: quota.unit(),
        retry_after_ms: u64::try_from(free.as_millis()).unwrap_or(u64::MAX),
    }
}
