//! Reads the resource usage of a command's processes from the `/proc` of their PID namespace.

use std::collections::HashSet;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat, fstatfs, openat, readlinkat, statat};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Signal, pidfd_send_signal};

use super::BUBBLEWRAP_PROCESSES;

/// The command's first process, which follows bubblewrap's in the new PID namespace.
const MAIN_PID: u64 = BUBBLEWRAP_PROCESSES + 1;
/// The kernel's flag for a process that has not executed a program since it was forked.
const PF_FORKNOEXEC: u64 = 0x40;

/// The processes of one command.
#[derive(Debug)]
pub(super) struct ProcessTable {
    directory: OwnedFd,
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
    pub fn new(directory: OwnedFd) -> Self {
        Self { directory }
    }

    /// Whether bubblewrap has executed the command, and its first process still exists.
    pub fn is_executing(&self) -> bool {
        self.stat(MAIN_PID)
            .is_some_and(|stat| stat.get(9) & PF_FORKNOEXEC == 0)
    }

    /// Sends a signal to the command's first process, unless it has exited.
    pub fn signal_main(&self, signal: Signal) {
        if let Some(process) = self.open(&MAIN_PID.to_string()) {
            let _ = pidfd_send_signal(process, signal);
        }
    }

    /// The first few listening TCP ports of the network namespace. The kernel lists them before all connections.
    pub fn listening_ports(&self) -> impl Iterator<Item = u16> {
        const LISTEN_STATE: &str = "0A";
        const SOCKETS_MAX: usize = 16;
        let tables = ["1/net/tcp", "1/net/tcp6"]
            .into_iter()
            .filter_map(|path| self.open(path));
        let rows =
            tables.flat_map(|table| BufReader::new(File::from(table)).lines().take(SOCKETS_MAX));
        rows.filter_map(|row| {
            let row = row.ok()?;
            let mut columns = row.split_ascii_whitespace();
            let (_, port) = columns.nth(1)?.split_once(':')?;
            u16::from_str_radix(port, 16)
                .ok()
                .filter(|_| columns.nth(1) == Some(LISTEN_STATE))
        })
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

    fn open(&self, path: &str) -> Option<OwnedFd> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        openat(&self.directory, path, flags, Mode::empty()).ok()
    }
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
    fn a_process_name_cannot_forge_fields() {
        let stat = StatFields::parse("7 (a) S 9 9 (b) R 1 7 7 0 -1 64 0").unwrap();
        assert_eq!((stat.get(4), stat.get(9), stat.get(52)), (1, 64, 0));
    }
}
