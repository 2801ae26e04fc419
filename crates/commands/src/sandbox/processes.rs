//! Reads the resource usage of a command's processes from the `/proc` of their PID namespace.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat, fstatfs, openat, readlinkat, statat};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Signal, pidfd_send_signal};

use super::BUBBLEWRAP_PROCESSES;
use crate::checkout::MappedFiles;

/// The command's first process, which follows bubblewrap's in the new PID namespace.
const MAIN_PID: u64 = BUBBLEWRAP_PROCESSES + 1;
/// The kernel's flag for a process that has not executed a program since it was forked.
const PF_FORKNOEXEC: u64 = 0x40;
const LISTEN_STATE: &str = "0A";
/// Maximum listening sockets and descriptors that a listing of processes visits.
const LISTENERS_MAX: usize = 256;
const DESCRIPTORS_MAX: usize = 20_000;
/// Maximum time that a listing waits for processes that are starting or dying.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(50);
const SETTLE_POLL: Duration = Duration::from_millis(1);
/// Maximum shared file mappings that are tracked one by one.
const MAPPINGS_MAX: usize = 10_000;

/// A process in a kept sandbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessInfo {
    /// Its id inside the sandbox.
    pub pid: u32,
    /// Its name, which it can choose.
    pub name: String,
    /// The TCP ports on which it listens.
    pub ports: Vec<u16>,
}

/// The processes of one command.
#[derive(Debug)]
pub(super) struct ProcessTable {
    directory: OwnedFd,
    /// The process that bubblewrap executes the program in.
    main_pid: u64,
}

/// The totals of all processes at one moment.
#[derive(Debug, Default)]
pub(super) struct Usage {
    pub threads: u64,
    /// Counts a shared page once for each process that maps it.
    pub resident_bytes: u64,
    /// Includes the children that the processes have waited for.
    pub cpu_time: Duration,
}

/// The fields of `/proc/PID/stat` that follow the command name.
struct StatFields(Vec<u64>);

impl StatFields {
    fn parse(text: &str) -> Option<Self> {
        // The command name may contain anything, including `)`.
        let fields = text.rsplit_once(')')?.1.split_ascii_whitespace();
        Some(Self(fields.map(|it| it.parse().unwrap_or(0)).collect()))
    }

    /// The field with this number in proc(5).
    fn get(&self, number: usize) -> u64 {
        self.0.get(number - 3).copied().unwrap_or(0)
    }
}

impl ProcessTable {
    /// In a kept sandbox, the program takes the place of bubblewrap's init.
    pub fn new(directory: OwnedFd, is_kept: bool) -> Self {
        Self {
            directory,
            main_pid: MAIN_PID - u64::from(is_kept),
        }
    }

    /// Whether bubblewrap has executed the command, and its first process still exists.
    pub fn is_executing(&self) -> bool {
        self.stat(self.main_pid)
            .is_some_and(|stat| stat.get(9) & PF_FORKNOEXEC == 0)
    }

    /// Sends a signal to the command's first process, unless it has exited.
    pub fn signal_main(&self, signal: Signal) {
        self.signal(self.main_pid, signal);
    }

    /// Sends a signal to a process, unless it has exited.
    pub fn signal(&self, pid: u64, signal: Signal) {
        if let Some(process) = self.open(&pid.to_string()) {
            let _ = pidfd_send_signal(process, signal);
        }
    }

    /// The first few listening TCP ports of the network namespace. The kernel lists them before all connections.
    pub fn listening_ports(&self) -> impl Iterator<Item = u16> {
        const SOCKETS_MAX: usize = 16;
        self.listeners(SOCKETS_MAX).map(|(port, _)| port)
    }

    /// The port and the inode of the listening sockets among the first rows of each table.
    fn listeners(&self, rows_max: usize) -> impl Iterator<Item = (u16, u64)> {
        let tables = ["1/net/tcp", "1/net/tcp6"]
            .into_iter()
            .filter_map(|path| self.open(path));
        let rows =
            tables.flat_map(move |table| BufReader::new(File::from(table)).lines().take(rows_max));
        rows.filter_map(|row| {
            let row = row.ok()?;
            let mut columns = row.split_ascii_whitespace();
            let (_, port) = columns.nth(1)?.split_once(':')?;
            let port = u16::from_str_radix(port, 16).ok();
            let port = port.filter(|_| columns.nth(1) == Some(LISTEN_STATE))?;
            Some((port, columns.nth(5)?.parse().ok()?))
        })
    }

    /// The processes of a kept sandbox other than its own, in ascending order. Some may have exited.
    pub fn kept_pids(&self) -> impl Iterator<Item = u64> + use<> {
        self.numbered_entries(".")
            .filter(|pid| *pid > BUBBLEWRAP_PROCESSES)
    }

    /// Whether every thread of a process is stopped or has exited.
    pub fn is_stopped(&self, pid: u64) -> bool {
        self.thread_states(pid)
            .all(|state| matches!(state, 'T' | 'Z' | 'X'))
    }

    fn thread_states(&self, pid: u64) -> impl Iterator<Item = char> {
        self.numbered_entries(&format!("{pid}/task"))
            .filter_map(move |thread| {
                let stat = self.read(pid, &format!("task/{thread}/stat"))?;
                stat.rsplit_once(") ")?.1.chars().next()
            })
    }

    /// Waits briefly until no process is busy that is new or has been sent a signal. `known` has ids in the sandbox.
    pub fn settle(&self, known: &[u32]) {
        let is_changing = |pid: u64| {
            let status = self.read(pid, "status").unwrap_or_default();
            let has_signal = ["SigPnd:", "ShdPnd:"].iter().any(|label| {
                field(&status, label).is_some_and(|mask| mask.bytes().any(|digit| digit != b'0'))
            });
            let is_new = inner_pid(&status).is_some_and(|pid| !known.contains(&pid));
            let is_exiting = field(&status, "VmSize:").is_none();
            (is_new || has_signal || is_exiting)
                && self
                    .thread_states(pid)
                    .any(|state| matches!(state, 'R' | 'D'))
        };
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        while self.kept_pids().any(is_changing) && Instant::now() < deadline {
            std::thread::sleep(SETTLE_POLL);
        }
    }

    /// The live processes of a kept sandbox other than its own.
    pub fn kept(&self) -> Vec<ProcessInfo> {
        let listeners: HashMap<_, _> = self
            .listeners(LISTENERS_MAX)
            .filter(|(port, _)| *port != super::proxy::PORT)
            .map(|(port, inode)| (format!("socket:[{inode}]").into_bytes(), port))
            .collect();
        let mut descriptors_left = if listeners.is_empty() {
            0
        } else {
            DESCRIPTORS_MAX
        };
        let is_alive = |pid: &u64| {
            self.thread_states(*pid)
                .any(|state| !matches!(state, 'Z' | 'X'))
        };
        let describe = |pid: u64| {
            let mut ports = Vec::new();
            for descriptor in self
                .numbered_entries(&format!("{pid}/fd"))
                .take(descriptors_left)
            {
                descriptors_left -= 1;
                if let Ok(target) = readlinkat(
                    &self.directory,
                    format!("{pid}/fd/{descriptor}"),
                    Vec::new(),
                ) {
                    ports.extend(listeners.get(target.as_bytes()));
                }
            }
            ports.sort_unstable();
            ports.dedup();
            let name = self.read(pid, "comm")?;
            Some(ProcessInfo {
                pid: inner_pid(&self.read(pid, "status")?)?,
                name: name.trim_end().replace(char::is_control, "?"),
                ports,
            })
        };
        self.kept_pids()
            .filter(is_alive)
            .filter_map(describe)
            .collect()
    }

    /// The files that the processes of a kept sandbox share with the disk. A read-only mapping can become writable.
    pub fn mapped_files(&self) -> MappedFiles {
        let mut mapped = MappedFiles::default();
        for pid in self.kept_pids() {
            // The first thread may have exited, and then lists nothing.
            let mut threads = self.numbered_entries(&format!("{pid}/task"));
            let maps = threads.find_map(|thread| {
                let maps = self.read(pid, &format!("task/{thread}/maps"));
                maps.filter(|maps| !maps.is_empty())
            });
            let is_alive = || {
                self.thread_states(pid)
                    .any(|state| !matches!(state, 'Z' | 'X'))
            };
            mapped.is_incomplete |= maps.is_none() && is_alive();
            for (inode, name) in maps
                .iter()
                .flat_map(|maps| maps.lines())
                .filter_map(shared_mapping)
            {
                if mapped.inodes.len().max(mapped.names.len()) == MAPPINGS_MAX {
                    mapped.is_incomplete = true;
                    return mapped;
                }
                mapped.inodes.insert(inode);
                mapped.names.insert(name.to_owned());
            }
        }
        mapped
    }

    pub fn usage(&self) -> Usage {
        let (mut threads, mut pages, mut ticks) = (0, 0, 0);
        for stat in self.numbered_entries(".").filter_map(|pid| self.stat(pid)) {
            threads += stat.get(20);
            pages += stat.get(24);
            ticks += (14..=17).map(|number| stat.get(number)).sum::<u64>();
        }
        Usage {
            threads,
            resident_bytes: pages * page_size() as u64,
            cpu_time: Duration::from_millis(ticks * 1000 / clock_ticks_per_second()),
        }
    }

    /// The memory that the kernel cannot reclaim, with shared pages counted once. Slower than [`Self::usage`].
    pub fn proportional_bytes(&self) -> u64 {
        let of_process = |pid: u64| match self.read(pid, "smaps_rollup") {
            Some(text) => sum_of_kib(&text, &["Pss_Anon:", "Pss_Shmem:"]),
            None => {
                let status = self.read(pid, "status").unwrap_or_default();
                sum_of_kib(&status, &["RssAnon:", "RssShmem:"])
            }
        };
        self.numbered_entries(".").map(of_process).sum::<u64>() << 10
    }

    /// The regular files that are open but have no name, among the first `descriptors_max` descriptors. They occupy
    /// disk space or memory that appears nowhere else.
    pub fn unlinked_files(&self, descriptors_max: usize) -> Vec<Stat> {
        let paths = self.numbered_entries(".").flat_map(|pid| {
            let descriptors = self.numbered_entries(&format!("{pid}/fd"));
            descriptors.map(move |descriptor| format!("{pid}/fd/{descriptor}"))
        });
        let mut seen = HashSet::new();
        let files = paths.take(descriptors_max).filter_map(|path| {
            let file = statat(&self.directory, path.as_str(), AtFlags::empty()).ok()?;
            let is_regular = FileType::from_raw_mode(file.st_mode) == FileType::RegularFile;
            let is_unlinked = is_regular && (file.st_nlink == 0 || self.is_deleted_on_fuse(&path));
            (is_unlinked && seen.insert((file.st_dev, file.st_ino))).then_some(file)
        });
        files.collect()
    }

    /// fuse-overlayfs, a storage driver for containers, still reports one link for a deleted file.
    fn is_deleted_on_fuse(&self, path: &str) -> bool {
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        readlinkat(&self.directory, path, Vec::new())
            .is_ok_and(|target| target.as_bytes().ends_with(b" (deleted)"))
            && openat(&self.directory, path, flags, Mode::empty())
                .and_then(fstatfs)
                .is_ok_and(|file_system| file_system.f_type == libc::FUSE_SUPER_MAGIC)
    }

    fn numbered_entries(&self, path: &str) -> impl Iterator<Item = u64> + use<> {
        let directory = self.open(path).and_then(|it| Dir::new(it).ok());
        let entries = directory.into_iter().flatten().map_while(Result::ok);
        entries.filter_map(|entry| entry.file_name().to_str().ok()?.parse().ok())
    }

    fn stat(&self, pid: u64) -> Option<StatFields> {
        StatFields::parse(&self.read(pid, "stat")?)
    }

    fn read(&self, pid: u64, file: &str) -> Option<String> {
        let mut bytes = Vec::with_capacity(1024);
        let mut file = File::from(self.open(&format!("{pid}/{file}"))?);
        file.read_to_end(&mut bytes).ok()?;
        // A process can choose a name that is not UTF-8.
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }

    pub fn open(&self, path: &str) -> Option<OwnedFd> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        openat(&self.directory, path, flags, Mode::empty()).ok()
    }
}

/// The last word of a line of `/proc/PID/status`. The kernel escapes line breaks in a process's name.
fn field<'a>(status: &'a str, label: &str) -> Option<&'a str> {
    let values = status.lines().find_map(|line| line.strip_prefix(label))?;
    values.split_ascii_whitespace().last()
}

/// The process's id in the innermost PID namespace, which commands see.
fn inner_pid(status: &str) -> Option<u32> {
    field(status, "NSpid:")?.parse().ok()
}

/// The inode and the name of the file in a line of `/proc/PID/maps`, if the mapping is shared.
fn shared_mapping(line: &str) -> Option<(u64, &str)> {
    let mut columns = line.split_ascii_whitespace();
    columns
        .nth(1)
        .filter(|permissions| permissions.ends_with('s'))?;
    let inode = columns.nth(2)?.parse().ok()?;
    Some((inode, line.rsplit('/').next()?))
}

/// Adds the values of lines such as `RssAnon:  120 kB`.
fn sum_of_kib(text: &str, labels: &[&str]) -> u64 {
    let value = |line: &str| {
        let rest = labels.iter().find_map(|label| line.strip_prefix(label))?;
        rest.split_ascii_whitespace().next()?.parse::<u64>().ok()
    };
    text.lines().filter_map(value).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_shared_mappings() {
        let line =
            |permissions| format!("7f00-7f01 {permissions} 00000000 fd:00 42    /workspace/a b.db");
        assert_eq!(shared_mapping(&line("rw-s")), Some((42, "a b.db")));
        assert_eq!(shared_mapping(&line("r--s")), Some((42, "a b.db")));
        assert_eq!(shared_mapping(&line("rw-p")), None);
    }

    #[test]
    fn a_process_name_cannot_forge_fields() {
        let stat = StatFields::parse("7 (a) S 9 9 (b) R 1 7 7 0 -1 64 0").unwrap();
        assert_eq!((stat.get(4), stat.get(9), stat.get(52)), (1, 64, 0));
    }
}
