//! Compares a running command's resource usage with its limits.

use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use common::config::CommandLimits;
use rustix::fs::{fstat, fstatvfs};
use supervisor::memory_budget::MemoryUsage;

use super::BUBBLEWRAP_PROCESSES;
use super::cgroup::Cgroup;
use super::disk::{DiskMeter, allocated_bytes};
use super::processes::{ProcessTable, Usage};
use super::types::LimitExceeded;

/// The time between two checks.
pub(super) const PERIOD: Duration = Duration::from_millis(50);
/// The pause between two walks over the checkout, unless the disk fills quickly.
const WALK_PAUSE: Duration = Duration::from_secs(1);
/// Maximum entries of the checkout that one check visits.
const WALK_ENTRIES_MAX: usize = 2000;
/// Maximum open descriptors that one check visits.
const DESCRIPTORS_MAX: usize = 20_000;

/// The limits and measurements of one command.
pub(super) struct Watchdog<'a> {
    limits: &'a CommandLimits,
    cgroup: Option<&'a Cgroup>,
    processes: &'a ProcessTable,
    /// The tmpfs of the temporary directories.
    scratch: &'a OwnedFd,
    disk: DiskMeter,
    next_walk: Instant,
    /// The sizes of open files without a name.
    unlinked_disk_bytes: u64,
    unlinked_memory_bytes: u64,
    cpu_time: Duration,
    checked_at: Instant,
    /// The resident memory at the last check.
    memory_bytes: u64,
}

impl<'a> Watchdog<'a> {
    pub fn new(
        limits: &'a CommandLimits,
        cgroup: Option<&'a Cgroup>,
        processes: &'a ProcessTable,
        scratch: &'a OwnedFd,
        disk: DiskMeter,
    ) -> Self {
        let now = Instant::now();
        Self {
            limits,
            cgroup,
            processes,
            scratch,
            disk,
            next_walk: now + WALK_PAUSE,
            unlinked_disk_bytes: 0,
            unlinked_memory_bytes: 0,
            cpu_time: Duration::ZERO,
            checked_at: now,
            memory_bytes: 0,
        }
    }

    /// Whether the command has a cgroup of its own.
    pub fn has_cgroup(&self) -> bool {
        self.cgroup.is_some()
    }

    /// The CPU time at the last check.
    pub fn cpu_time(&self) -> Duration {
        self.cpu_time
    }

    /// The memory of the command's processes at the last check, and its limit.
    pub fn memory(&self) -> MemoryUsage {
        MemoryUsage {
            bytes: self.memory_bytes,
            bytes_max: self.limits.memory_bytes,
            may_repeat: false,
        }
    }

    /// Checks a running command.
    pub fn check(&mut self) -> Option<LimitExceeded> {
        self.checked_at = Instant::now();
        let exceeded = match self.cgroup {
            Some(cgroup) => {
                self.cpu_time = cgroup.cpu_time();
                self.memory_bytes = cgroup.memory_bytes();
                cgroup.exceeded(self.limits)
            }
            None => self.check_processes(&self.processes.usage()),
        };
        exceeded
            .or_else(|| self.check_tmp())
            .or_else(|| self.check_disk())
    }

    /// Checks a command that has exited, because it may have exceeded a limit since the last check.
    pub fn check_finally(&mut self) -> Option<LimitExceeded> {
        self.cpu_time = match self.cgroup {
            Some(cgroup) => cgroup.cpu_time(),
            // The kernel discards the counters with the PID namespace. Assume one busy core since the last check.
            None => self.cpu_time + self.checked_at.elapsed().min(PERIOD),
        };
        let exceeded = self.cgroup.and_then(|cgroup| cgroup.exceeded(self.limits));
        exceeded.or_else(|| self.check_tmp()).or_else(|| {
            let max_bytes = self.limits.disk_bytes;
            if self.disk.estimated_bytes() <= max_bytes {
                return None;
            }
            self.disk.restart();
            while self.disk.is_walking() && self.disk.bytes() <= max_bytes {
                self.disk.advance(WALK_ENTRIES_MAX);
            }
            (self.disk.bytes() > max_bytes).then_some(LimitExceeded::Disk { max_bytes })
        })
    }

    fn check_processes(&mut self, usage: &Usage) -> Option<LimitExceeded> {
        self.cpu_time = self.cpu_time.max(usage.cpu_time);
        self.memory_bytes = usage.resident_bytes + self.unlinked_memory_bytes;
        let max = self.limits.processes;
        if usage.threads > max + BUBBLEWRAP_PROCESSES {
            return Some(LimitExceeded::Processes { max });
        }
        let max_bytes = self.limits.memory_bytes;
        let is_over = |bytes: u64| bytes + self.unlinked_memory_bytes > max_bytes;
        let is_over = is_over(usage.resident_bytes) && is_over(self.processes.proportional_bytes());
        is_over.then_some(LimitExceeded::Memory { max_bytes })
    }

    fn check_tmp(&self) -> Option<LimitExceeded> {
        let space = fstatvfs(self.scratch).ok()?;
        let max_bytes = self.limits.tmp_bytes;
        (space.f_bavail == 0 || space.f_ffree == 0).then_some(LimitExceeded::Tmp { max_bytes })
    }

    fn check_disk(&mut self) -> Option<LimitExceeded> {
        if self.disk.is_node_disk_low() {
            return Some(LimitExceeded::NodeDisk);
        }
        let max_bytes = self.limits.disk_bytes;
        let is_due = self.checked_at >= self.next_walk || self.disk.estimated_bytes() > max_bytes;
        if is_due && !self.disk.is_walking() {
            self.measure_unlinked_files();
            self.disk.restart();
        }
        if self.disk.is_walking() {
            self.disk.advance(WALK_ENTRIES_MAX);
            self.next_walk = Instant::now() + WALK_PAUSE;
        }
        let bytes = self.disk.bytes() + self.unlinked_disk_bytes;
        (bytes > max_bytes).then_some(LimitExceeded::Disk { max_bytes })
    }

    fn measure_unlinked_files(&mut self) {
        let scratch_device = fstat(self.scratch).ok().map(|stat| stat.st_dev);
        (self.unlinked_disk_bytes, self.unlinked_memory_bytes) = (0, 0);
        for file in self.processes.unlinked_files(DESCRIPTORS_MAX) {
            if self.disk.holds(&file) {
                self.unlinked_disk_bytes += allocated_bytes(&file);
            } else if Some(file.st_dev) != scratch_device {
                // These are mostly from `memfd_create`.
                self.unlinked_memory_bytes += allocated_bytes(&file);
            }
        }
    }
}
