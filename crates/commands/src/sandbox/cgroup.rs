//! Exact memory and process limits, on hosts that delegate a cgroup v2 subtree to the node.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use common::config::CommandLimits;
use rustix::fs::{Access, access, getxattr};
use rustix::process::Pid;

use super::BUBBLEWRAP_PROCESSES;
use super::error::StartError;
use super::types::LimitExceeded;

const HIERARCHY: &str = "/sys/fs/cgroup";
const PREFIX: &str = "command-";

/// A delegated cgroup, in which each command gets a child.
#[derive(Debug)]
pub(super) struct CgroupTree {
    path: PathBuf,
    next_id: AtomicU64,
}

impl CgroupTree {
    /// Prepares the configured cgroup, or else the one that systemd has delegated to the node.
    pub fn find(configured: Option<&Path>) -> Result<Option<Self>, StartError> {
        if let Some(path) = configured {
            let tree = Self::prepare(path).map_err(|cause| StartError::Cgroup {
                path: path.to_owned(),
                cause,
            })?;
            return Ok(Some(tree));
        }
        let Some(path) = own_cgroup().filter(|path| is_delegated(path)) else {
            return Ok(None);
        };
        let tree = Self::prepare(&path).inspect_err(|error| {
            tracing::warn!(path = %path.display(), %error, "cannot use the delegated cgroup for commands");
        });
        Ok(tree.ok())
    }

    fn prepare(path: &Path) -> io::Result<Self> {
        let controllers = fs::read_to_string(path.join("cgroup.controllers"))?;
        let has = |name: &str| controllers.split_whitespace().any(|it| it == name);
        if !has("memory") || !has("pids") {
            return Err(io::Error::other("a controller is missing"));
        }
        // A cgroup whose children have controllers cannot contain processes, so the node moves to a child.
        let members = fs::read_to_string(path.join("cgroup.procs"))?;
        for pid in members.lines() {
            fs::create_dir_all(path.join("node"))?;
            // This fails if the process has exited. If a process remains, enabling the controllers fails.
            let _ = fs::write(path.join("node/cgroup.procs"), pid);
        }
        fs::write(path.join("cgroup.subtree_control"), "+memory +pids")?;
        for entry in fs::read_dir(path)?.flatten() {
            if entry.file_name().to_string_lossy().starts_with(PREFIX) {
                // A node that was killed leaves empty cgroups. The kernel refuses to remove one that is in use.
                let _ = fs::remove_dir(entry.path());
            }
        }
        Ok(Self {
            path: path.to_owned(),
            next_id: AtomicU64::new(0),
        })
    }

    /// Creates the cgroup of one command.
    pub fn create(&self, limits: &CommandLimits) -> io::Result<Cgroup> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let path = self
            .path
            .join(format!("{PREFIX}{}-{id}", std::process::id()));
        fs::create_dir(&path)?;
        let cgroup = Cgroup { path };
        cgroup.write("memory.max", limits.memory_bytes)?;
        cgroup.write("memory.oom.group", 1)?;
        cgroup.write("pids.max", limits.processes + BUBBLEWRAP_PROCESSES)?;
        // This file is missing if the kernel has no swap accounting.
        let _ = cgroup.write("memory.swap.max", 0);
        Ok(cgroup)
    }
}

fn own_cgroup() -> Option<PathBuf> {
    let cgroups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let path = cgroups.lines().find_map(|line| line.strip_prefix("0::/"))?;
    Some(Path::new(HIERARCHY).join(path))
}

/// Whether systemd has marked the cgroup for `Delegate=yes`. Write access alone proves nothing for root.
fn is_delegated(path: &Path) -> bool {
    let mut value = [0_u8; 1];
    let is_marked = getxattr(path, "user.delegate", &mut value[..]).is_ok() && value == *b"1";
    // A container's cgroup has the mark too, but is mounted read-only.
    is_marked && access(path, Access::WRITE_OK).is_ok()
}

/// The cgroup of one command. It is removed on drop, which must happen after the processes have exited.
#[derive(Debug)]
pub(super) struct Cgroup {
    path: PathBuf,
}

impl Cgroup {
    /// Moves a process into the cgroup.
    pub fn add(&self, pid: Pid) -> io::Result<()> {
        self.write("cgroup.procs", pid.as_raw_nonzero())
    }

    /// The limit that the kernel has enforced, if any.
    pub fn exceeded(&self, limits: &CommandLimits) -> Option<LimitExceeded> {
        if self.counter("memory.events", "oom_kill") > 0 {
            let max_bytes = limits.memory_bytes;
            // `oom` counts only the times that this cgroup's own limit was reached.
            return Some(if self.counter("memory.events", "oom") > 0 {
                LimitExceeded::Memory { max_bytes }
            } else {
                LimitExceeded::NodeMemory
            });
        }
        let max = limits.processes;
        (self.counter("pids.events", "max") > 0).then_some(LimitExceeded::Processes { max })
    }

    /// The memory that only the end of the processes frees.
    pub fn memory_bytes(&self) -> u64 {
        self.counter("memory.stat", "anon") + self.counter("memory.stat", "shmem")
    }

    /// The switch that pauses all processes of this cgroup.
    pub fn freezer(&self) -> Freezer {
        Freezer(self.path.clone())
    }

    /// The CPU time of all processes so far.
    pub fn cpu_time(&self) -> Duration {
        Duration::from_micros(self.counter("cpu.stat", "usage_usec"))
    }

    fn write(&self, file: &str, value: impl ToString) -> io::Result<()> {
        fs::write(self.path.join(file), value.to_string())
    }

    fn counter(&self, file: &str, name: &str) -> u64 {
        let text = fs::read_to_string(self.path.join(file)).unwrap_or_default();
        let mut fields = text.lines().filter_map(|line| line.split_once(' '));
        let value = fields.find(|(key, _)| *key == name);
        value.and_then(|(_, value)| value.parse().ok()).unwrap_or(0)
    }
}

/// Pauses a cgroup in a way that its processes can neither see nor end.
pub(super) struct Freezer(PathBuf);

impl Freezer {
    pub fn set_frozen(&self, is_frozen: bool) -> io::Result<()> {
        fs::write(
            self.0.join("cgroup.freeze"),
            if is_frozen { "1" } else { "0" },
        )
    }

    /// Whether all processes have stopped.
    pub fn is_frozen(&self) -> io::Result<bool> {
        let events = fs::read_to_string(self.0.join("cgroup.events"))?;
        Ok(events.lines().any(|line| line == "frozen 1"))
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.path) {
            tracing::warn!(path = %self.path.display(), %error, "cannot remove a command's cgroup");
        }
    }
}
