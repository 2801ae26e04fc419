//! Measures a checkout while a command changes it.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use rustix::fs::{
    AtFlags, CWD, Dir, FileType, Mode, OFlags, Stat, fstat, fstatvfs, openat, statat,
};
use rustix::path::Arg;

/// The minimum size that an entry counts for, which also limits the number of entries.
const ENTRY_BYTES_MIN: u64 = 1024;
/// Maximum depth of the walk, which needs one descriptor for each level.
const DEPTH_MAX: usize = 256;
/// The free space that commands leave to the node, unless that is more than a twentieth of the file system.
const RESERVE_BYTES: u64 = 512 << 20;

/// A repeated walk over a checkout. It advances in steps, so that a huge tree does not delay the other checks.
///
/// The walk never follows a symbolic link, and opens only directories.
#[derive(Debug)]
pub(super) struct DiskMeter {
    root: OwnedFd,
    device: u64,
    /// The open directories of the current walk.
    stack: Vec<Dir>,
    walked_bytes: u64,
    /// The result of the last complete walk.
    measured_bytes: u64,
    /// The file system's free space when the command started, and when the last walk started.
    free_bytes_at_start: u64,
    free_bytes_at_walk: u64,
    reserve_bytes: u64,
}

impl DiskMeter {
    pub fn new(checkout: &Path) -> io::Result<Self> {
        let root = open_directory(CWD, checkout)?;
        let space = fstatvfs(&root)?;
        let free_bytes = space.f_bavail * space.f_frsize;
        Ok(Self {
            device: fstat(&root)?.st_dev,
            root,
            stack: Vec::new(),
            walked_bytes: 0,
            measured_bytes: 0,
            free_bytes_at_start: free_bytes,
            free_bytes_at_walk: free_bytes,
            reserve_bytes: RESERVE_BYTES.min(space.f_blocks * space.f_frsize / 20),
        })
    }

    /// Whether the file is on the checkout's file system.
    pub fn holds(&self, file: &Stat) -> bool {
        file.st_dev == self.device
    }

    /// Whether a walk has started and is not complete.
    pub fn is_walking(&self) -> bool {
        !self.stack.is_empty()
    }

    /// The size of the checkout, as far as it is known.
    pub fn bytes(&self) -> u64 {
        self.walked_bytes.max(self.measured_bytes)
    }

    /// An upper estimate of the size, which assumes that the command caused all recent growth of the file system.
    pub fn estimated_bytes(&self) -> u64 {
        self.bytes() + self.free_bytes_at_walk.saturating_sub(self.free_bytes())
    }

    /// Whether the file system has lost free space since the command started, and is now almost full.
    pub fn is_node_disk_low(&self) -> bool {
        // Without the margin, the node's own log would stop a command that only deletes files.
        let margin = self.reserve_bytes / 16;
        self.free_bytes()
            < self
                .reserve_bytes
                .min(self.free_bytes_at_start.saturating_sub(margin))
    }

    /// Starts a new walk, and abandons the current one.
    pub fn restart(&mut self) {
        self.free_bytes_at_walk = self.free_bytes();
        self.walked_bytes = 0;
        self.stack.clear();
        self.stack.extend(Dir::read_from(&self.root).ok());
    }

    /// Continues the walk for at most `entries` entries.
    pub fn advance(&mut self, entries: usize) {
        for _ in 0..entries {
            let depth = self.stack.len();
            let Some(directory) = self.stack.last_mut() else {
                break;
            };
            let (Some(Ok(entry)), Ok(parent)) = (directory.read(), directory.fd()) else {
                self.stack.pop();
                continue;
            };
            let name = entry.file_name();
            if name == c"." || name == c".." {
                continue;
            }
            // The command may remove or replace the entry at any moment.
            let Ok(stat) = statat(parent, name, AtFlags::SYMLINK_NOFOLLOW) else {
                continue;
            };
            let is_directory = FileType::from_raw_mode(stat.st_mode) == FileType::Directory;
            // Each hard link counts for its share of the file.
            #[allow(
                clippy::useless_conversion,
                reason = "the count has 32 bits on aarch64"
            )]
            let links = if is_directory {
                1
            } else {
                u64::from(stat.st_nlink).max(1)
            };
            self.walked_bytes += (allocated_bytes(&stat) / links).max(ENTRY_BYTES_MIN);
            if is_directory && depth < DEPTH_MAX {
                let child = open_directory(parent, name).and_then(Dir::new);
                self.stack.extend(child.ok());
            }
        }
        if !self.is_walking() {
            self.measured_bytes = self.walked_bytes;
        }
    }

    fn free_bytes(&self) -> u64 {
        fstatvfs(&self.root).map_or(u64::MAX, |space| space.f_bavail * space.f_frsize)
    }
}

/// The space that a file occupies. The holes of a sparse file do not count.
pub(super) fn allocated_bytes(file: &Stat) -> u64 {
    u64::try_from(file.st_blocks).unwrap_or(0) * 512
}

fn open_directory(parent: impl AsFd, name: impl Arg) -> rustix::io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    openat(parent, name, flags, Mode::empty())
}
