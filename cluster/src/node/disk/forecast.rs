//! Projects when the disk will be low, from the trends of its free bytes and inodes, and finds what occupies it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::node::cluster::Cluster;
use crate::node::core::Core;
use crate::proto::{DiskForecast, DiskUsageReply, NamedBytes};

const SAMPLE_PERIOD: Duration = Duration::from_secs(5);
/// The trend covers at least 30 s, and at most 6 hours, in which the log and the garbage shrink several times.
const SAMPLES_MIN: usize = 7;
const SAMPLES_MAX: usize = 4320;
/// A shorter trend looks ahead only by this multiple of its length, because it may be a burst such as a node's set-up.
const HORIZON_FACTOR: u64 = 8;
/// The usage is measured each time that the uptime has doubled, and at least this often.
const USAGE_PERIOD_MAX: Duration = Duration::from_secs(3600);
/// The leader scans the state for the largest sessions only if less time than this is left.
const SESSIONS_SECS_MAX: u64 = 30 * 86_400;
/// It does not scan a state with more rows than this. `mcp-v8 admin usage` still does.
const SESSIONS_ROWS_MAX: u64 = 100_000;
/// The pause after a measurement is at least this multiple of its duration, which grows with the number of files.
const USAGE_PAUSE_FACTOR: u32 = 100;
/// A slower use of inodes counts as none.
const INODES_PER_SEC_MIN: f64 = 1.0 / 3600.0;
const LISTED_MAX: usize = 3;

impl Cluster {
    /// The trend of this node's disk. `None` shortly after a start.
    pub fn disk_forecast(&self) -> Option<DiskForecast> {
        self.core().disk.0.forecast.borrow().clone()
    }
}

/// Updates the forecast until the node stops.
pub(in crate::node) async fn forecast_loop(core: Arc<Core>) {
    let started = Instant::now();
    let mut bytes = Trend::default();
    let mut inodes = Trend::default();
    let mut usage = DiskUsageReply::default();
    let mut usage_due = started;
    let mut erasures = core.state.watch_erasures();
    loop {
        tokio::time::sleep(SAMPLE_PERIOD).await;
        let free_bytes = core.disk.free();
        let measured = core.disk.0.inodes.last();
        let inodes_per_sec = measured.and_then(|last| inodes.record(started.elapsed(), last.free));
        let Some(bytes_per_sec) = bytes.record(started.elapsed(), free_bytes) else {
            continue;
        };
        let usable_bytes = free_bytes.saturating_sub(core.disk.0.bounds.0);
        let bytes_low_in_secs =
            (bytes_per_sec >= 1.0).then(|| (usable_bytes as f64 / bytes_per_sec) as u64);
        let inodes_low_in_secs = inodes_per_sec
            .filter(|rate| *rate >= INODES_PER_SEC_MIN)
            .zip(measured)
            .map(|(rate, last)| (last.free.saturating_sub(last.low_below) as f64 / rate) as u64);
        let full_in_secs = bytes_low_in_secs
            .into_iter()
            .chain(inodes_low_in_secs)
            .min()
            .filter(|secs| bytes.reaches(*secs));
        if Instant::now() >= usage_due {
            let measuring = Instant::now();
            let is_leader = core
                .member
                .get()
                .is_some_and(|member| member.leader.is_local());
            let lists_sessions = is_leader
                && full_in_secs.is_some_and(|secs| secs < SESSIONS_SECS_MAX)
                && core.state.counts().values().sum::<u64>() <= SESSIONS_ROWS_MAX;
            usage = core
                .disk_usage(lists_sessions.then_some(LISTED_MAX as u32))
                .await
                .unwrap_or_default();
            let pause = started.elapsed().min(USAGE_PERIOD_MAX);
            usage_due = Instant::now() + pause.max(measuring.elapsed() * USAGE_PAUSE_FACTOR);
        }
        // The name of an erased session must not outlive it here.
        if erasures.borrow_and_update().has_changed() {
            usage.sessions.clear();
        }
        core.disk.0.forecast.send_replace(Some(DiskForecast {
            full_in_secs,
            partial_secs: bytes.partial_secs(),
            inodes_low_in_secs,
            inodes_per_hour: inodes_per_sec.map(|rate| (rate * 3600.0) as i64),
            bytes_per_hour: (bytes_per_sec * 3600.0) as i64,
            largest_parts: largest(&usage.files),
            largest_sessions: largest(&usage.sessions),
        }));
    }
}

/// The recent samples of a free amount, each with its time in seconds.
#[derive(Default)]
struct Trend(VecDeque<(f64, f64)>);

impl Trend {
    /// Adds a sample. Returns how much is used up per second, once there are enough samples.
    fn record(&mut self, time: Duration, free: u64) -> Option<f64> {
        if self.0.len() == SAMPLES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((time.as_secs_f64(), free as f64));
        (self.0.len() >= SAMPLES_MIN).then(|| -slope(&self.0))
    }

    /// The time that the samples cover, unless they are complete.
    fn partial_secs(&self) -> Option<u64> {
        let ((first, _), (last, _)) = (self.0.front()?, self.0.back()?);
        (self.0.len() < SAMPLES_MAX).then_some((last - first) as u64)
    }

    /// Whether the samples justify a statement about a time this far ahead.
    fn reaches(&self, ahead_secs: u64) -> bool {
        self.partial_secs()
            .is_none_or(|secs| ahead_secs <= secs * HORIZON_FACTOR)
    }
}

fn largest(users: &[NamedBytes]) -> Vec<NamedBytes> {
    let mut users = users.to_vec();
    users.sort_by_key(|user| std::cmp::Reverse(user.bytes));
    users.truncate(LISTED_MAX);
    users
}

/// The slope of the least-squares line through the points.
fn slope(points: &VecDeque<(f64, f64)>) -> f64 {
    let count = points.len() as f64;
    let mean_x = points.iter().map(|(x, _)| x).sum::<f64>() / count;
    let mean_y = points.iter().map(|(_, y)| y).sum::<f64>() / count;
    let covariance: f64 = points
        .iter()
        .map(|(x, y)| (x - mean_x) * (y - mean_y))
        .sum();
    covariance
        / points
            .iter()
            .map(|(x, _)| (x - mean_x).powi(2))
            .sum::<f64>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_on_a_new_node_gives_no_early_date() {
        let mut trend = Trend::default();
        for sample in 0..SAMPLES_MAX as u32 {
            let free = (20_u64 << 30) - (u64::from(sample.min(10)) << 27);
            if let Some(bytes_per_sec) = trend.record(SAMPLE_PERIOD * sample, free) {
                let ahead_secs = (free as f64 / bytes_per_sec) as u64;
                assert!(!trend.reaches(ahead_secs) || ahead_secs > 30 * 86_400);
            }
        }
        assert!(trend.reaches(u64::MAX));
    }

    #[test]
    fn a_sawtooth_does_not_hide_the_trend() {
        for trend in [-5000.0, 0.0, 5000.0] {
            let point = |sample: usize| {
                (
                    sample as f64,
                    2e10 + trend * sample as f64 - (sample % 60) as f64 * 1e5,
                )
            };
            let found = slope(&(0..SAMPLES_MAX).map(point).collect());
            assert!((found - trend).abs() < 50.0, "{found} for {trend}");
        }
    }
}
