//! Reads from the kernel how much memory the node and its processes can still take.

use std::fs::File;
use std::path::Path;

use common::config::{Machine, MemorySource};

use crate::process::proc_file;

/// cgroup v1 does not say which kernel memory is reclaimable. Up to the limit divided by this counts as in use, which
/// covers the page tables of warm sessions. More is assumed to be cached directory entries.
const V1_KERNEL_DIVISOR: u64 = 8;

/// The kernel's account of the node's memory. The files stay open, so that it works without free descriptors.
pub(super) struct Gauge {
    limit_bytes: u64,
    meminfo: Option<File>,
    cgroup: Option<CgroupFiles>,
    oom_counter: Option<File>,
}

struct CgroupFiles {
    usage: File,
    stat: File,
    /// Only in cgroup v1.
    kernel_usage: Option<File>,
}

impl Gauge {
    pub fn open(machine: &Machine) -> Self {
        let directory = match &machine.memory_from {
            MemorySource::Cgroup(limit_file) => limit_file.parent(),
            MemorySource::Machine => None,
        };
        let oom_counter = directory
            .and_then(|directory| open_any(directory, &["memory.events", "memory.oom_control"]));
        Self {
            limit_bytes: machine.memory_bytes,
            meminfo: File::open("/proc/meminfo").ok(),
            cgroup: directory.and_then(CgroupFiles::open),
            oom_counter: oom_counter.or_else(|| File::open("/proc/vmstat").ok()),
        }
    }

    /// The memory that is free, or that the kernel can reclaim without killing a process.
    pub fn available_bytes(&self) -> u64 {
        let in_machine = read(self.meminfo.as_ref()).and_then(|meminfo| {
            let swap_kib = field(&meminfo, "SwapFree:").unwrap_or(0);
            Some((field(&meminfo, "MemAvailable:")? + swap_kib) << 10)
        });
        let used = self.cgroup.as_ref();
        let used = used.and_then(|files| files.used_bytes(self.limit_bytes));
        let in_cgroup = self.limit_bytes.saturating_sub(used.unwrap_or(0));
        in_cgroup.min(in_machine.unwrap_or(u64::MAX))
    }

    /// The number of processes that the kernel has killed for lack of this memory.
    pub fn oom_kills(&self) -> u64 {
        let counters = read(self.oom_counter.as_ref());
        counters
            .and_then(|counters| field(&counters, "oom_kill"))
            .unwrap_or(0)
    }
}

impl CgroupFiles {
    fn open(directory: &Path) -> Option<Self> {
        Some(Self {
            usage: open_any(directory, &["memory.current", "memory.usage_in_bytes"])?,
            stat: open_any(directory, &["memory.stat"])?,
            kernel_usage: open_any(directory, &["memory.kmem.usage_in_bytes"]),
        })
    }

    fn used_bytes(&self, limit_bytes: u64) -> Option<u64> {
        let number = |file| read(file)?.trim().parse::<u64>().ok();
        let stat = read(Some(&self.stat))?;
        let kernel_bytes = number(self.kernel_usage.as_ref()).unwrap_or(0);
        let cached_kernel_bytes = kernel_bytes.saturating_sub(limit_bytes / V1_KERNEL_DIVISOR);
        let usage = number(Some(&self.usage))?;
        Some(usage.saturating_sub(reclaimable_bytes(&stat) + cached_kernel_bytes))
    }
}

/// The page cache and reclaimable slabs in a `memory.stat`. In-memory files are on neither list of file pages.
fn reclaimable_bytes(stat: &str) -> u64 {
    let counter = |name: &str| {
        // In cgroup v1, only the totals include descendants.
        let total = field(stat, &format!("total_{name}"));
        total.or_else(|| field(stat, name)).unwrap_or(0)
    };
    counter("active_file") + counter("inactive_file") + counter("slab_reclaimable")
}

fn open_any(directory: &Path, names: &[&str]) -> Option<File> {
    names
        .iter()
        .find_map(|name| File::open(directory.join(name)).ok())
}

fn read(file: Option<&File>) -> Option<String> {
    proc_file::reread(file?).ok()
}

/// The number after `name` at the start of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|first| *first == name)?;
        words.next()?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT_BYTES: u64 = 8000;

    fn gauge(limit_file: &str, files: &[(&str, &str)]) -> Gauge {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in files {
            std::fs::write(directory.path().join(name), text).unwrap();
        }
        Gauge::open(&Machine {
            memory_bytes: LIMIT_BYTES,
            memory_from: MemorySource::Cgroup(directory.path().join(limit_file)),
            cpus: 1,
        })
    }

    #[test]
    fn v2_page_cache_is_available_but_in_memory_files_are_not() {
        let stat = "anon 3000\nfile 3500\nshmem 2000\ninactive_file 1000\nactive_file 500\nslab_reclaimable 100\n";
        let gauge = gauge(
            "memory.max",
            &[
                ("memory.current", "7000\n"),
                ("memory.stat", stat),
                ("memory.events", "oom 9\noom_kill 2\noom_group_kill 0\n"),
            ],
        );
        assert_eq!(gauge.available_bytes(), 2600);
        assert_eq!(gauge.oom_kills(), 2);
    }

    #[test]
    fn v1_uses_totals_and_bounds_kernel_memory() {
        let stat =
            "inactive_file 1\nactive_file 1\ntotal_inactive_file 1000\ntotal_active_file 500\n";
        let gauge = gauge(
            "memory.limit_in_bytes",
            &[
                ("memory.usage_in_bytes", "8000\n"),
                ("memory.kmem.usage_in_bytes", "3000\n"),
                ("memory.stat", stat),
                ("memory.oom_control", "oom_kill_disable 0\noom_kill 3\n"),
            ],
        );
        assert_eq!(gauge.available_bytes(), 3500);
        assert_eq!(gauge.oom_kills(), 3);
    }

    #[test]
    fn unreadable_cgroup_causes_no_shortage() {
        for files in [&[][..], &[("memory.current", "?"), ("memory.stat", "")]] {
            assert_eq!(gauge("memory.max", files).available_bytes(), LIMIT_BYTES);
        }
    }
}
