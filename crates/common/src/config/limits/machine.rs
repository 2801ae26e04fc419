//! Detects the memory, CPUs and processes available to this process, including cgroup limits.

use std::fs;
use std::path::{Component, Path, PathBuf};

use crate::config::MemoryConfig;

/// The name of the cgroup controller.
const MEMORY: &str = "memory";
/// The files of a cgroup that limit its memory. At `memory.high`, the kernel throttles all processes instead of killing
/// one. In cgroup v1, `memory.stat` has the lowest limit of all ancestors, including those that a container hides.
pub const MEMORY_LIMIT_FILES: [&str; 4] = [
    "memory.max",
    "memory.high",
    "memory.limit_in_bytes",
    "memory.stat",
];

/// The resources available to this process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// The smallest memory limit that applies to this process, in bytes.
    pub memory_bytes: u64,
    /// The source of the memory limit.
    pub memory_from: MemorySource,
    /// The number of CPUs, after applying affinity and cgroup quotas.
    pub cpus: usize,
}

/// The source of a memory limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemorySource {
    /// The machine's total memory. No cgroup sets a lower limit.
    Machine,
    /// A cgroup's limit file.
    Cgroup(PathBuf),
    /// The operator's setting.
    Setting,
}

impl std::fmt::Display for MemorySource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Machine => write!(f, "the memory of this machine"),
            Self::Cgroup(file) => write!(f, "the memory limit in {}", file.display()),
            Self::Setting => write!(f, "`limit-mb` in [memory]"),
        }
    }
}

impl Machine {
    /// Reads this process's limits.
    pub fn read() -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        Self::read_from(Path::new("/"), cpus)
    }

    /// Reads the smallest limit that the kernel or a cgroup sets on the number of processes and threads.
    pub fn processes_max() -> Option<u64> {
        processes_max(Path::new("/"))
    }

    /// Like [`Machine::read`], but reads the system files under `root`.
    pub fn read_from(root: &Path, cpus: usize) -> Self {
        let machine = Self {
            memory_bytes: memory_total_bytes(root).unwrap_or(u64::MAX),
            memory_from: MemorySource::Machine,
            cpus,
        };
        // A cgroup's limit applies to all its descendants, so every ancestor must be checked.
        // They are visited from the root, so that a limit is attributed to the cgroup that sets it.
        let cgroups = cgroup_directories(root, MEMORY);
        let files = MEMORY_LIMIT_FILES
            .iter()
            .flat_map(|name| cgroups.iter().rev().map(move |cgroup| cgroup.join(name)));
        files.fold(machine, |least, file| {
            let limit_bytes = read_limit(root, &file);
            least.limited_to(limit_bytes, MemorySource::Cgroup(file))
        })
    }

    /// Applies the operator's limit, if that is lower.
    #[must_use]
    pub fn with_setting(self, config: MemoryConfig) -> Self {
        self.limited_to(config.limit_bytes(), MemorySource::Setting)
    }

    fn limited_to(self, limit_bytes: Option<u64>, memory_from: MemorySource) -> Self {
        match limit_bytes {
            Some(memory_bytes) if memory_bytes < self.memory_bytes => Self {
                memory_bytes,
                memory_from,
                ..self
            },
            _ => self,
        }
    }

    /// The directories of this process's memory cgroup and of its ancestors, in that order. Some may not exist.
    pub fn memory_cgroups() -> Vec<PathBuf> {
        cgroup_directories(Path::new("/"), MEMORY)
    }
}

/// Parses a limit file of a cgroup. Returns `None` if it sets no limit.
pub fn parse_cgroup_limit(text: &str) -> Option<u64> {
    let inherited = text
        .lines()
        .find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    inherited.unwrap_or(text).trim().parse().ok()
}

/// Resolves an absolute system path under `root`.
pub(in crate::config) fn under(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

fn processes_max(root: &Path) -> Option<u64> {
    let cgroups = cgroup_directories(root, "pids").into_iter();
    let mut files: Vec<_> = cgroups.map(|cgroup| cgroup.join("pids.max")).collect();
    files.extend(["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max"].map(PathBuf::from));
    files.iter().filter_map(|file| read_limit(root, file)).min()
}

fn memory_total_bytes(root: &Path) -> Option<u64> {
    let text = fs::read_to_string(under(root, Path::new("/proc/meminfo"))).ok()?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib << 10)
}

/// Reads a limit file. Returns `None` if the file is missing or sets no limit.
fn read_limit(root: &Path, file: &Path) -> Option<u64> {
    parse_cgroup_limit(&fs::read_to_string(under(root, file)).ok()?)
}

/// The directories that may contain a controller's limits for this process, for both cgroup v1 and v2.
///
/// In a container, the mount's root is often this process's own cgroup, while `/proc/self/cgroup` still reports the
/// host's path. The list therefore covers every ancestor from the reported path up to the mount point. Files that do
/// not exist impose no limit.
fn cgroup_directories(root: &Path, controller: &str) -> Vec<PathBuf> {
    let read = |path: &str| fs::read_to_string(under(root, Path::new(path))).unwrap_or_default();
    let cgroups = read("/proc/self/cgroup");
    let mounts = read("/proc/self/mountinfo");
    let mut directories = Vec::new();
    for mount in mounts
        .lines()
        .filter_map(|line| Mount::parse(line, controller))
    {
        // cgroup v2 appears as hierarchy 0 with no controllers: `0::/path`.
        let own = cgroups.lines().find_map(|line| {
            let (_, rest) = line.split_once(':')?;
            let (controllers, path) = rest.split_once(':')?;
            let ours = if mount.is_v2 {
                controllers.is_empty()
            } else {
                controllers.split(',').any(|name| name == controller)
            };
            ours.then_some(path)
        });
        let mut path = PathBuf::from(own.unwrap_or("/"));
        if path.components().any(|part| part == Component::ParentDir) {
            // `/..` refers to a cgroup outside this namespace, which has no path here.
            path = PathBuf::from("/");
        }
        for ancestor in path.ancestors() {
            directories.push(under(&mount.point, ancestor));
        }
    }
    directories
}

/// The `memory.oom.group` files, which control whether an OOM kill terminates every process in the cgroup.
pub(in crate::config) fn memory_group_files(root: &Path) -> Vec<PathBuf> {
    let cgroups = cgroup_directories(root, MEMORY).into_iter();
    cgroups
        .map(|cgroup| cgroup.join("memory.oom.group"))
        .collect()
}

/// A mounted cgroup hierarchy that can have a given controller.
struct Mount {
    point: PathBuf,
    is_v2: bool,
}

impl Mount {
    /// Parses a `mountinfo` line such as `35 31 0:32 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory`.
    fn parse(line: &str, controller: &str) -> Option<Self> {
        let (mount, filesystem) = line.split_once(" - ")?;
        let point = mount.split(' ').nth(4)?.replace("\\040", " ");
        let mut filesystem = filesystem.split(' ');
        let kind = filesystem.next()?;
        let is_v2 = kind == "cgroup2";
        let mut options = filesystem.nth(1).unwrap_or_default().split(',');
        let has_controller = kind == "cgroup" && options.any(|option| option == controller);
        (is_v2 || has_controller).then(|| Self {
            point: PathBuf::from(point),
            is_v2,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    /// A directory with the system files of a fake machine that has 8 GiB of memory.
    struct FakeSystem(tempfile::TempDir);

    impl FakeSystem {
        fn new(cgroup: &str, mountinfo: &str) -> Self {
            let fake = Self(tempfile::tempdir().unwrap());
            fake.write(
                "/proc/meminfo",
                "MemTotal:        8388608 kB\nMemFree: 1 kB\n",
            );
            fake.write("/proc/self/cgroup", cgroup);
            fake.write("/proc/self/mountinfo", mountinfo);
            fake
        }

        fn write(&self, path: &str, text: &str) {
            let path = under(self.0.path(), Path::new(path));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        fn read(&self) -> Machine {
            Machine::read_from(self.0.path(), 2)
        }
    }

    const V2: &str = "29 23 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n";
    const V1: &str = "31 23 0:28 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755\n\
                      32 31 0:29 / /sys/fs/cgroup/cpu rw,relatime - cgroup cgroup rw,cpu\n\
                      35 31 0:32 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory\n\
                      41 31 0:38 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n";

    #[test]
    fn uses_total_memory_without_cgroup_limit() {
        let fake = FakeSystem::new("0::/user.slice\n", V2);
        fake.write("/sys/fs/cgroup/user.slice/memory.max", "max\n");
        let machine = fake.read();
        assert_eq!(machine.memory_bytes, 8 * GIB);
        assert_eq!(machine.memory_from, MemorySource::Machine);
        assert_eq!(machine.cpus, 2);
    }

    #[test]
    fn reads_v2_limit_in_cgroup_namespace() {
        let fake = FakeSystem::new("0::/\n", V2);
        fake.write("/sys/fs/cgroup/memory.max", "536870912\n");
        assert_eq!(fake.read().memory_bytes, GIB / 2);
    }

    #[test]
    fn uses_smallest_v2_ancestor_limit() {
        let fake = FakeSystem::new("0::/a.slice/b.scope\n", V2);
        fake.write("/sys/fs/cgroup/a.slice/b.scope/memory.max", "4294967296\n");
        fake.write("/sys/fs/cgroup/a.slice/memory.max", "1073741824\n");
        let machine = fake.read();
        assert_eq!(machine.memory_bytes, GIB);
        let file = PathBuf::from("/sys/fs/cgroup/a.slice/memory.max");
        assert_eq!(machine.memory_from, MemorySource::Cgroup(file));
    }

    #[test]
    fn reads_v1_memory_controller() {
        let fake = FakeSystem::new("4:memory:/jobs/1\n1:cpu:/\n0::/\n", V1);
        fake.write(
            "/sys/fs/cgroup/memory/jobs/1/memory.limit_in_bytes",
            "9223372036854771712\n",
        );
        fake.write(
            "/sys/fs/cgroup/memory/jobs/memory.limit_in_bytes",
            "2147483648\n",
        );
        fake.write(
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "9223372036854771712\n",
        );
        assert_eq!(fake.read().memory_bytes, 2 * GIB);
    }

    #[test]
    fn reads_v1_limit_at_container_mount_root() {
        let fake = FakeSystem::new("4:memory:/docker/0123abcd\n", V1);
        fake.write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n");
        assert_eq!(fake.read().memory_bytes, GIB / 2);
    }

    #[test]
    fn throttling_limits_hidden_parents_and_the_setting_count() {
        let v2 = FakeSystem::new("0::/node.service\n", V2);
        v2.write("/sys/fs/cgroup/node.service/memory.max", "4294967296\n");
        v2.write("/sys/fs/cgroup/node.service/memory.high", "1073741824\n");
        v2.write("/sys/fs/cgroup/node.service/memory.stat", "anon 5\n");
        assert_eq!(v2.read().memory_bytes, GIB);

        let v1 = FakeSystem::new("4:memory:/ecs/task/container\n", V1);
        let stat = "cache 5\nhierarchical_memory_limit 2147483648\nhierarchical_memsw_limit 7\n";
        v1.write("/sys/fs/cgroup/memory/memory.stat", stat);
        assert_eq!(v1.read().memory_bytes, 2 * GIB);

        for (limit_mb, memory_bytes) in [(512, GIB / 2), (4096, 2 * GIB)] {
            let config = toml::from_str(&format!("limit-mb = {limit_mb}")).unwrap();
            assert_eq!(v1.read().with_setting(config).memory_bytes, memory_bytes);
        }
    }

    #[test]
    fn reads_smallest_process_limit() {
        let v1 = "36 31 0:33 / /sys/fs/cgroup rw - cgroup cgroup rw,pids\n";
        for fake in [
            FakeSystem::new("0::/a/b\n", V2),
            FakeSystem::new("3:pids:/a/b\n", v1),
        ] {
            fake.write("/proc/sys/kernel/pid_max", "32768\n");
            fake.write("/sys/fs/cgroup/a/b/pids.max", "max\n");
            assert_eq!(processes_max(fake.0.path()), Some(32_768));
            fake.write("/sys/fs/cgroup/a/pids.max", "200\n");
            assert_eq!(processes_max(fake.0.path()), Some(200));
        }
    }

    #[test]
    fn ignores_limit_above_total_memory() {
        let fake = FakeSystem::new("0::/\n", V2);
        fake.write("/sys/fs/cgroup/memory.max", "99999999999999\n");
        assert_eq!(fake.read().memory_from, MemorySource::Machine);
    }

    #[test]
    fn the_real_machine_has_memory_and_a_processor() {
        let machine = Machine::read();
        assert!(machine.memory_bytes > 0 && machine.memory_bytes < u64::MAX);
        assert!(machine.cpus >= 1);
    }
}
