//! Measures a process's private memory and detects OOM kills.

use std::fs::{self, File};
use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};

use process_image::ProcessMemory;
use process_image::layout::PAGE;
use rustix::process::Pid;

use super::proc_file;

/// Checks the memory use of one process while it runs.
///
/// Measuring private memory requires a walk over all pages, during which the process cannot map memory. The kernel's
/// cheap counters are therefore checked first, to see whether the process can be over its limit at all.
pub struct MemoryMonitor {
    pid: Pid,
    status: Option<File>,
    has_warned: bool,
    last: Option<MemorySample>,
    anonymous_bytes: u64,
}

/// The last exact measurement, with the counters as read just before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct MemorySample {
    dirty_bytes: u64,
    anonymous_bytes: u64,
    faults: u64,
}

impl MemorySample {
    /// Upper bound on current private memory. A fault copies one page, and anything larger increases anonymous memory.
    fn dirty_bytes_max(self, anonymous_bytes: u64, faults: u64) -> u64 {
        let copied = faults.saturating_sub(self.faults) * PAGE as u64;
        self.dirty_bytes + copied + anonymous_bytes.saturating_sub(self.anonymous_bytes)
    }
}

/// An exact measurement of a process's private memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PrivateMemory {
    /// Size of the pages that the process has written, resident or swapped out.
    pub dirty_bytes: u64,
}

impl MemoryMonitor {
    /// Starts monitoring a process.
    pub fn new(pid: Pid) -> Self {
        Self {
            pid,
            status: None,
            has_warned: false,
            last: None,
            anonymous_bytes: 0,
        }
    }

    /// The anonymous memory at the last check, including the pages that a fork shares with its parent.
    pub fn anonymous_bytes(&self) -> u64 {
        self.anonymous_bytes
    }

    /// A cheap upper bound on the private memory at the last check, for a process without huge pages.
    pub fn faulted_bytes(&self) -> u64 {
        let faulted = faults(self.pid).map_or(u64::MAX, |count| count * PAGE as u64);
        faulted.min(self.anonymous_bytes)
    }

    /// Whether the process's private memory, including page tables, exceeds `bytes_max`.
    pub fn is_over(&mut self, bytes_max: u64) -> bool {
        let Some(status) = self.read_status() else {
            return false;
        };
        let fits = |bytes: u64| bytes + field(&status, "VmPTE:") <= bytes_max;
        let anonymous_bytes = anonymous_memory_bytes(&status);
        self.anonymous_bytes = anonymous_bytes;
        if fits(anonymous_bytes) {
            return false;
        }
        let faults = faults(self.pid);
        if let (Some(last), Some(faults)) = (self.last, faults)
            && fits(last.dirty_bytes_max(anonymous_bytes, faults))
        {
            return false;
        }
        let dirty_bytes = match measure_dirty_bytes(self.pid) {
            Ok(bytes) => bytes,
            Err(error) => {
                self.warn_once(&error);
                // Enforce the upper bound instead. Read it again, because it is zero if the process has just exited.
                return self
                    .read_status()
                    .is_some_and(|current| !fits(anonymous_memory_bytes(&current)));
            }
        };
        self.last = faults.map(|faults| MemorySample {
            dirty_bytes,
            anonymous_bytes,
            faults,
        });
        !fits(dirty_bytes)
    }

    /// Reads the process's counters. If the file cannot be opened, the next check tries again.
    fn read_status(&mut self) -> Option<String> {
        let text = match &self.status {
            Some(file) => proc_file::reread(file),
            None => File::open(format!("/proc/{}/status", self.pid.as_raw_nonzero()))
                .and_then(|file| proc_file::reread(self.status.insert(file))),
        };
        text.inspect_err(|error| self.warn_once(error)).ok()
    }

    fn warn_once(&mut self, error: &io::Error) {
        let has_exited = error.raw_os_error() == Some(libc::ESRCH);
        if !has_exited && !self.has_warned {
            self.has_warned = true;
            tracing::warn!(
                pid = self.pid.as_raw_pid(),
                %error,
                "cannot measure a run's memory, so its limit may apply early or late; check the node's limit on open \
                 files and its access to /proc"
            );
        }
    }
}

/// Measures a run's private memory whenever it starts to wait. A worker with a timer wakes once per second, so its pages
/// are walked again only if the kernel's counters have changed noticeably.
#[derive(Default)]
pub struct MemoryEstimator {
    /// Whether a fault adds at most one page.
    has_only_small_pages: bool,
    last: Option<MemorySample>,
}

impl MemoryEstimator {
    /// The largest change for which the last measurement is extrapolated.
    const DRIFT_BYTES_MAX: u64 = 256 << 10;
    /// The largest amount that is derived from the number of faults alone.
    const UNMEASURED_BYTES_MAX: u64 = 4 << 20;

    /// An estimator for a session's process.
    pub fn without_huge_pages() -> Self {
        Self {
            has_only_small_pages: true,
            last: None,
        }
    }

    /// A close upper bound on the memory that the process has written.
    pub fn dirty_bytes(&mut self, pid: Pid) -> u64 {
        let faults = faults(pid);
        if let Some(faulted_bytes) = faults.map(|count| count * PAGE as u64)
            && self.has_only_small_pages
            && faulted_bytes <= Self::UNMEASURED_BYTES_MAX
        {
            return faulted_bytes;
        }
        let status = proc_file::read(&format!("/proc/{}/status", pid.as_raw_nonzero()));
        let (Ok(status), Some(faults)) = (status, faults) else {
            return private_memory(pid).dirty_bytes;
        };
        let anonymous_bytes = anonymous_memory_bytes(&status);
        if let Some(last) = self.last {
            let bytes_max = last.dirty_bytes_max(anonymous_bytes, faults);
            let freed_bytes = last.anonymous_bytes.saturating_sub(anonymous_bytes);
            if bytes_max - last.dirty_bytes + freed_bytes <= Self::DRIFT_BYTES_MAX {
                return bytes_max;
            }
        }
        let dirty_bytes = private_memory(pid).dirty_bytes;
        self.last = Some(MemorySample {
            dirty_bytes,
            anonymous_bytes,
            faults,
        });
        dirty_bytes
    }
}

/// The number of minor and major page faults of a process.
fn faults(pid: Pid) -> Option<u64> {
    let stat = proc_file::read(&format!("/proc/{}/stat", pid.as_raw_nonzero())).ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let (minor, major) = (fields.nth(7)?, fields.nth(1)?);
    Some(minor.parse::<u64>().ok()? + major.parse::<u64>().ok()?)
}

/// The resident memory of a process.
pub fn resident_bytes(pid: Pid) -> Option<u64> {
    let text = proc_file::read(&format!("/proc/{}/statm", pid.as_raw_nonzero())).ok()?;
    Some(text.split(' ').nth(1)?.parse::<u64>().ok()? * PAGE as u64)
}

/// Measures the private memory of a process, or returns an upper bound if its pages cannot be walked. Returns zero if
/// the process is gone.
pub fn private_memory(pid: Pid) -> PrivateMemory {
    let dirty_bytes = measure_dirty_bytes(pid).unwrap_or_else(|_| {
        let path = format!("/proc/{}/status", pid.as_raw_nonzero());
        proc_file::read(&path).map_or(0, |status| anonymous_memory_bytes(&status))
    });
    PrivateMemory { dirty_bytes }
}

/// An upper bound on private memory, which also counts the pages that a fork shares with its parent.
fn anonymous_memory_bytes(status: &str) -> u64 {
    field(status, "RssAnon:") + field(status, "VmSwap:")
}

fn measure_dirty_bytes(pid: Pid) -> io::Result<u64> {
    let pid = pid.as_raw_nonzero();
    let memory = ProcessMemory::open(pid.get() as u32).ok();
    let only_read = || {
        memory
            .as_ref()
            .and_then(|it| it.file_pages_read_alone().ok())
            .unwrap_or(0)
    };
    // The process keeps running, so sample twice to avoid charging it for file pages that it reads or unmaps meanwhile.
    let read_before = only_read();
    let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup"))?;
    if !text.contains("Private_Dirty:") {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let read_bytes = read_before.max(only_read()) * PAGE as u64;
    // `VmSwap` in `status` excludes swapped file pages.
    let status = proc_file::read(&format!("/proc/{pid}/status"))?;
    // File pages that were only read count as dirty for an in-memory file, and for a file on disk until writeback.
    let private_bytes = field(&text, "Private_Dirty:") + field(&text, "Private_Clean:");
    let written_bytes = private_bytes.saturating_sub(read_bytes);
    Ok(written_bytes + field(&status, "VmSwap:"))
}

/// The size of a process's page tables. Returns zero if the process is gone.
pub fn page_table_bytes(pid: Pid) -> u64 {
    let path = format!("/proc/{}/status", pid.as_raw_nonzero());
    proc_file::read(&path).map_or(0, |text| field(&text, "VmPTE:"))
}

/// Parses the KiB value of the line that starts with `name` and returns it in bytes.
fn field(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let number = line.and_then(|rest| rest.split_whitespace().next());
    number
        .and_then(|number| number.parse::<u64>().ok())
        .unwrap_or(0)
        * 1024
}

/// Distinguishes OOM kills from other kills, using the kernel's `oom_kill` counter.
#[derive(Debug)]
pub struct OomKills {
    told: AtomicU64,
}

impl OomKills {
    /// Counts OOM kills from now on.
    pub fn new() -> Self {
        Self {
            told: AtomicU64::new(count().unwrap_or(0)),
        }
    }

    /// Claims an OOM kill that has not been attributed yet, and returns whether there was one. Each kill is claimed
    /// once, because several runs may be killed at the same time.
    pub fn take_one(&self) -> bool {
        self.take_one_of(count().unwrap_or(0))
    }

    fn take_one_of(&self, kills: u64) -> bool {
        let next = |reported| (reported < kills).then_some(reported + 1);
        let order = Ordering::Relaxed;
        self.told.fetch_update(order, order, next).is_ok()
    }
}

fn count() -> Option<u64> {
    let mut text = String::new();
    File::open("/proc/vmstat")
        .ok()?
        .read_to_string(&mut text)
        .ok()?;
    text.lines()
        .find_map(|line| line.strip_prefix("oom_kill "))?
        .trim()
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::*;

    /// Measures a separate process, because other tests allocate and free memory in this one.
    #[test]
    fn private_memory_grows_with_writes() {
        const KEPT: usize = 32 << 20;
        let mut child = Command::new("tail")
            .args(["-c", &KEPT.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .expect("spawn `tail`");
        let pid = Pid::from_child(&child);
        let mut estimator = MemoryEstimator::default();
        let before = estimator.dirty_bytes(pid);
        let mut stdin = child.stdin.take().expect("stdin is piped");
        stdin.write_all(&vec![1; KEPT]).expect("write to `tail`");
        let after = estimator.dirty_bytes(pid);
        assert!(after >= before + (30 << 20), "{before} {after}");
        let mut watch = MemoryMonitor::new(pid);
        assert!(!watch.is_over(1 << 40));
        assert_eq!(
            watch.last, None,
            "pages should not be walked far below the limit"
        );
        assert!(watch.is_over(1 << 20));
        assert!(watch.last.is_some_and(|look| look.faults > 0));
        assert!(watch.is_over(1 << 20));
        drop(stdin);
        assert!(child.wait().expect("reap the child").success());
    }

    #[test]
    fn each_oom_kill_is_claimed_once() {
        let kills = OomKills {
            told: AtomicU64::new(7),
        };
        assert!(!kills.take_one_of(7));
        assert!(kills.take_one_of(9) && kills.take_one_of(9) && !kills.take_one_of(9));
    }

    #[test]
    fn fields_are_read_in_bytes() {
        assert_eq!(field("A: 3 kB\nSwap:     12 kB\n", "Swap:"), 12 << 10);
        assert_eq!(field("", "Swap:"), 0);
    }
}
