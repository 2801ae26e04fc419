//! Reads from the kernel how much memory the node and its processes can still take.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use common::config::{MEMORY_LIMIT_FILES, Machine, MemoryConfig, MemorySource, parse_cgroup_limit};

use crate::process::proc_file;

/// cgroup v1 does not say which kernel memory is reclaimable. Up to the limit divided by this counts as in use, which
/// covers the page tables of warm sessions. More is assumed to be cached directory entries.
const V1_KERNEL_DIVISOR: u64 = 8;

/// The kernel's account of the node's memory. The files stay open, so that it works without free descriptors.
pub(super) struct Gauge {
    limit_bytes: AtomicU64,
    setting_bytes: u64,
    meminfo: Option<File>,
    cgroups: Vec<Cgroup>,
    oom_counter: Option<File>,
}

/// The node's cgroup, or one of its ancestors.
struct Cgroup {
    limits: Vec<File>,
    /// The operator's limit, which applies to the node's own cgroup.
    setting_bytes: u64,
    /// The lowest of these limits at the last look, or `u64::MAX` if the machine has less.
    limit_bytes: AtomicU64,
    usage: File,
    stat: File,
    /// Only in cgroup v1.
    kernel_usage: Option<File>,
}

impl Gauge {
    /// `directories` are those of the node's cgroup and its ancestors, in that order.
    pub fn open(machine: &Machine, directories: &[PathBuf], config: MemoryConfig) -> Self {
        let limit_file = match &machine.memory_from {
            MemorySource::Cgroup(limit_file) => Some(limit_file.as_path()),
            MemorySource::Machine | MemorySource::Setting => None,
        };
        let oom_counter = limit_file
            .and_then(Path::parent)
            .and_then(|directory| open_any(directory, &["memory.events", "memory.oom_control"]));
        let mut cgroups: Vec<_> = directories
            .iter()
            .filter_map(|directory| Cgroup::open(directory, limit_file))
            .collect();
        let setting_bytes = config.limit_bytes().unwrap_or(u64::MAX);
        match cgroups.first_mut() {
            Some(own) => own.setting_bytes = setting_bytes,
            None if config.limit_bytes().is_some() => tracing::warn!(
                "no cgroup counts the node's memory, so `limit-mb` in [memory] only sets the defaults of other limits"
            ),
            None => {}
        }
        let gauge = Self {
            limit_bytes: AtomicU64::new(machine.memory_bytes.min(setting_bytes)),
            setting_bytes,
            meminfo: File::open("/proc/meminfo").ok(),
            cgroups,
            oom_counter: oom_counter.or_else(|| File::open("/proc/vmstat").ok()),
        };
        gauge.read_limits();
        gauge
    }

    /// Reads the limits again, because an operator or Kubernetes can change them while the node runs.
    pub fn read_limits(&self) {
        let total_kib = read(self.meminfo.as_ref()).and_then(|text| field(&text, "MemTotal:"));
        let machine_bytes = total_kib.map_or(u64::MAX, |kib| kib << 10);
        let mut least_bytes = machine_bytes.min(self.setting_bytes);
        for cgroup in &self.cgroups {
            let limits = cgroup.limits.iter();
            let limit_bytes = limits
                .filter_map(|file| parse_cgroup_limit(&read(Some(file))?))
                .chain([cgroup.setting_bytes])
                .filter(|bytes| *bytes < machine_bytes)
                .fold(u64::MAX, u64::min);
            cgroup.limit_bytes.store(limit_bytes, Ordering::Relaxed);
            least_bytes = least_bytes.min(limit_bytes);
        }
        let before = self.limit_bytes.swap(least_bytes, Ordering::Relaxed);
        if before != least_bytes {
            let limit_mb = least_bytes >> 20;
            tracing::info!(limit_mb, "the node's memory limit has changed");
        }
    }

    /// The node's memory, as of the last [`Self::read_limits`].
    pub fn limit_bytes(&self) -> u64 {
        self.limit_bytes.load(Ordering::Relaxed)
    }

    /// The memory that is free, or that the kernel can reclaim without killing a process.
    pub fn available_bytes(&self) -> u64 {
        let in_machine = read(self.meminfo.as_ref()).and_then(|meminfo| {
            let swap_kib = field(&meminfo, "SwapFree:").unwrap_or(0);
            Some((field(&meminfo, "MemAvailable:")? + swap_kib) << 10)
        });
        let in_cgroups = self.cgroups.iter().filter_map(Cgroup::available_bytes);
        in_cgroups
            .chain(in_machine)
            .fold(self.limit_bytes(), u64::min)
    }

    /// The number of processes that the kernel has killed for lack of this memory.
    pub fn oom_kills(&self) -> u64 {
        let counters = read(self.oom_counter.as_ref());
        counters
            .and_then(|counters| field(&counters, "oom_kill"))
            .unwrap_or(0)
    }
}

impl Cgroup {
    fn open(directory: &Path, lowest_limit: Option<&Path>) -> Option<Self> {
        let limits = MEMORY_LIMIT_FILES
            .iter()
            .map(|name| directory.join(name))
            // That file is slow to read in a cgroup with many descendants.
            .filter(|path| !path.ends_with("memory.stat") || Some(path.as_path()) == lowest_limit)
            .filter_map(|path| File::open(path).ok());
        Some(Self {
            usage: open_any(directory, &["memory.current", "memory.usage_in_bytes"])?,
            stat: open_any(directory, &["memory.stat"])?,
            kernel_usage: open_any(directory, &["memory.kmem.usage_in_bytes"]),
            limits: limits.collect(),
            setting_bytes: u64::MAX,
            limit_bytes: AtomicU64::new(u64::MAX),
        })
    }

    /// The memory below its limit, if it has one.
    fn available_bytes(&self) -> Option<u64> {
        let limit_bytes = self.limit_bytes.load(Ordering::Relaxed);
        if limit_bytes == u64::MAX {
            return None;
        }
        let number = |file| read(file)?.trim().parse::<u64>().ok();
        let stat = read(Some(&self.stat))?;
        let kernel_bytes = number(self.kernel_usage.as_ref()).unwrap_or(0);
        let cached_kernel_bytes = kernel_bytes.saturating_sub(limit_bytes / V1_KERNEL_DIVISOR);
        let usage = number(Some(&self.usage))?;
        let used_bytes = usage.saturating_sub(reclaimable_bytes(&stat) + cached_kernel_bytes);
        Some(limit_bytes.saturating_sub(used_bytes))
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
        gauge_in(directory.path(), limit_file, files, MemoryConfig::default())
    }

    fn gauge_in(
        directory: &Path,
        limit_file: &str,
        files: &[(&str, &str)],
        config: MemoryConfig,
    ) -> Gauge {
        std::fs::write(directory.join(limit_file), LIMIT_BYTES.to_string()).unwrap();
        for (name, text) in files {
            std::fs::write(directory.join(name), text).unwrap();
        }
        let machine = Machine {
            memory_bytes: LIMIT_BYTES,
            memory_from: MemorySource::Cgroup(directory.join(limit_file)),
            cpus: 1,
        };
        Gauge::open(&machine, &[directory.to_owned()], config)
    }

    #[test]
    fn follows_limits_that_change() {
        let directory = tempfile::tempdir().unwrap();
        let files = [
            ("memory.current", "3000"),
            ("memory.stat", ""),
            ("memory.high", "max"),
        ];
        let config = serde_json::from_str(r#"{"limit-mb": 1}"#).unwrap();
        let gauge = gauge_in(directory.path(), "memory.max", &files, config);
        for (name, text, limit_bytes) in [
            ("memory.max", "5000", 5000),
            ("memory.high", "4000", 4000),
            ("memory.max", "max", 4000),
            ("memory.high", "max", 1 << 20),
        ] {
            std::fs::write(directory.path().join(name), text).unwrap();
            gauge.read_limits();
            assert_eq!(gauge.limit_bytes(), limit_bytes);
            assert_eq!(gauge.available_bytes(), limit_bytes - 3000);
        }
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
        let files = [("memory.current", "?"), ("memory.stat", "")];
        assert_eq!(gauge("memory.max", &files).available_bytes(), LIMIT_BYTES);
        assert!(gauge("memory.max", &[]).available_bytes() >= LIMIT_BYTES);
    }
}
