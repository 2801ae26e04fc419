//! How much memory a process has of its own, and whether the kernel killed one for lack of it.

use std::fs::{self, File};
use std::io::Read;
use std::sync::atomic::{AtomicU64, Ordering};

use process_image::ProcessMemory;
use process_image::layout::PAGE;
use rustix::process::Pid;

use super::proc_file;

/// Watches one process while it runs.
///
/// What it has of its own is told only by a walk through all of its pages, during which it can't map memory. So the
/// kernel's counters, which cost nothing, decide whether it can be over its limit at all.
pub struct Watch {
    pid: Pid,
    status: Option<File>,
    last: Option<Look>,
}

/// The last closer look, with the counters as they were before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Look {
    dirty_bytes: u64,
    anonymous_bytes: u64,
    faults: u64,
}

impl Look {
    /// The most that the process can have by now: a fault copies one page, and what brings more makes it larger.
    fn dirty_bytes_max(self, anonymous_bytes: u64, faults: u64) -> u64 {
        let copied = faults.saturating_sub(self.faults) * PAGE as u64;
        self.dirty_bytes + copied + anonymous_bytes.saturating_sub(self.anonymous_bytes)
    }
}

/// What a closer look at a process found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Own {
    /// Pages that it has written, in memory and swapped out.
    pub dirty_bytes: u64,
}

impl Watch {
    /// Begins to watch.
    pub fn new(pid: Pid) -> Self {
        Self {
            pid,
            status: File::open(format!("/proc/{}/status", pid.as_raw_nonzero())).ok(),
            last: None,
        }
    }

    /// Whether the process has more than `bytes_max` of its own, with its page tables.
    pub fn is_over(&mut self, bytes_max: u64) -> bool {
        let Some(Ok(status)) = self.status.as_ref().map(proc_file::read_again) else {
            return own(self.pid).dirty_bytes + page_table_bytes(self.pid) > bytes_max;
        };
        let fits = |bytes: u64| bytes + field(&status, "VmPTE:") <= bytes_max;
        let anonymous_bytes = field(&status, "RssAnon:") + field(&status, "VmSwap:");
        if fits(anonymous_bytes) {
            return false;
        }
        let faults = faults(self.pid);
        if let (Some(last), Some(faults)) = (self.last, faults)
            && fits(last.dirty_bytes_max(anonymous_bytes, faults))
        {
            return false;
        }
        let dirty_bytes = own(self.pid).dirty_bytes;
        self.last = faults.map(|faults| Look {
            dirty_bytes,
            anonymous_bytes,
            faults,
        });
        !fits(dirty_bytes)
    }
}

/// The page faults of a process, minor and major.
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

/// The memory that a process has of its own; nothing when it is gone.
pub fn own(pid: Pid) -> Own {
    let pid = pid.as_raw_nonzero();
    let memory = ProcessMemory::open(pid.get() as u32).ok();
    let only_read = || {
        memory
            .as_ref()
            .and_then(|it| it.file_pages_read_alone().ok())
            .unwrap_or(0)
    };
    // The process goes on meanwhile, and must not be blamed for what it reads or unmaps in between.
    let read_before = only_read();
    let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap_or_default();
    let read_bytes = read_before.max(only_read()) * PAGE as u64;
    // The status leaves out what is swapped of a file.
    let status = proc_file::read(&format!("/proc/{pid}/status")).unwrap_or_default();
    // What was read of a file is dirty where that is memory, and of one on a disk until it is written there.
    let private_bytes = field(&text, "Private_Dirty:") + field(&text, "Private_Clean:");
    let written_bytes = private_bytes.saturating_sub(read_bytes);
    Own {
        dirty_bytes: written_bytes + field(&status, "VmSwap:"),
    }
}

/// The page tables of a process; nothing when it is gone.
pub fn page_table_bytes(pid: Pid) -> u64 {
    let path = format!("/proc/{}/status", pid.as_raw_nonzero());
    proc_file::read(&path).map_or(0, |text| field(&text, "VmPTE:"))
}

/// A line's number, told in KiB, in bytes.
fn field(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let number = line.and_then(|rest| rest.split_whitespace().next());
    number
        .and_then(|number| number.parse::<u64>().ok())
        .unwrap_or(0)
        * 1024
}

/// Tells kills by the kernel for lack of memory from other kills, by the kernel's own count.
#[derive(Debug)]
pub struct OomKills {
    told: AtomicU64,
}

impl OomKills {
    /// Counts from here on.
    pub fn new() -> Self {
        Self {
            told: AtomicU64::new(count().unwrap_or(0)),
        }
    }

    /// Whether the kernel killed for lack of memory and nobody was told of it. Each kill is told once: several
    /// runs may end by it at the same time.
    pub fn take_one(&self) -> bool {
        self.take_one_of(count().unwrap_or(0))
    }

    fn take_one_of(&self, kills: u64) -> bool {
        let next = |told| (told < kills).then_some(told + 1);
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

    /// Of another process: in this one other tests take and free memory meanwhile.
    #[test]
    fn own_memory_grows_with_what_is_written() {
        const KEPT: usize = 32 << 20;
        let mut child = Command::new("tail")
            .args(["-c", &KEPT.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .expect("tail is there");
        let pid = Pid::from_child(&child);
        let before = own(pid).dirty_bytes;
        let mut stdin = child.stdin.take().expect("it is a pipe");
        stdin.write_all(&vec![1; KEPT]).expect("it reads all");
        let after = own(pid).dirty_bytes;
        assert!(after >= before + (30 << 20), "{before} {after}");
        let mut watch = Watch::new(pid);
        assert!(!watch.is_over(1 << 40));
        assert_eq!(watch.last, None, "far from the limit no page is looked at");
        assert!(watch.is_over(1 << 20));
        assert!(watch.last.is_some_and(|look| look.faults > 0));
        assert!(watch.is_over(1 << 20));
        drop(stdin);
        assert!(child.wait().expect("it is our child").success());
    }

    #[test]
    fn each_kill_is_told_once() {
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
