//! The node's record of a checkout, which shows what a command has changed without reading any file.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustix::fs::{FileType, Stat};

use super::pack_writer::Location;

/// The permission bits that are synchronised. Setuid, setgid and sticky bits are not.
pub(super) const PERMISSIONS: u32 = 0o777;
const NANOS_PER_SEC: i128 = 1_000_000_000;
const NANOS_PER_MS: i128 = 1_000_000;

/// The indexed children of a directory.
pub(super) type Children = BTreeMap<String, Indexed>;

/// What a name referred to when the checkout was last synchronised.
#[derive(Clone, Debug, Default)]
pub(super) enum Indexed {
    /// Nothing. This value exists only during a walk.
    #[default]
    Absent,
    Directory(IndexedDirectory),
    File(IndexedFile),
    Symlink {
        target: String,
    },
    /// A directory that exists only in the checkout.
    Cache,
}

#[derive(Clone, Debug, Default)]
pub(super) struct IndexedDirectory {
    /// The permission bits that the workspace has for this directory, or `None` if it lacks the directory.
    pub mode: Option<u32>,
    /// The directory's status when `children` was last compared with its listing.
    pub listed: Option<Status>,
    pub children: Children,
}

#[derive(Clone, Debug)]
pub(super) struct IndexedFile {
    pub status: Status,
    /// The hash of the contents, always computed by the node.
    pub tag: Arc<str>,
    /// Where the workspace has the contents.
    pub location: Location,
}

/// The parts of `lstat` that reveal a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Status {
    pub kind: FileType,
    pub mode: u32,
    pub inode: u64,
    pub size: u64,
    pub has_other_names: bool,
    pub modified_ms: i64,
    /// The status change time, which a command cannot set.
    pub changed_ns: i128,
    pub disk_bytes: u64,
}

impl From<Stat> for Status {
    fn from(stat: Stat) -> Self {
        let modified_ns =
            i128::from(stat.st_mtime) * NANOS_PER_SEC + i128::from(stat.st_mtime_nsec);
        Self {
            kind: FileType::from_raw_mode(stat.st_mode),
            mode: stat.st_mode & PERMISSIONS,
            inode: stat.st_ino,
            size: stat.st_size.unsigned_abs(),
            has_other_names: stat.st_nlink > 1,
            modified_ms: i64::try_from(modified_ns.div_euclid(NANOS_PER_MS)).unwrap_or_default(),
            changed_ns: i128::from(stat.st_ctime) * NANOS_PER_SEC + i128::from(stat.st_ctime_nsec),
            // An empty file still costs an inode and an entry in the index.
            disk_bytes: stat.st_blocks.unsigned_abs().max(1) * 512,
        }
    }
}

impl Status {
    /// Whether nothing has changed since `earlier` was recorded, given a command that started at `started_ns`.
    ///
    /// File times advance in ticks. A change within the tick in which the command started leaves no trace, so a status
    /// from that tick proves nothing.
    pub fn is_unchanged_since(&self, earlier: &Self, started_ns: i128) -> bool {
        self == earlier && self.changed_ns < started_ns
    }
}

/// Whether a file or a directory has changed at or after `time_ns`, according to the scan that has just updated the index.
pub(super) fn has_changed_since(children: &Children, time_ns: i128) -> bool {
    children.values().any(|child| match child {
        Indexed::Directory(directory) => {
            (directory.listed).is_none_or(|status| status.changed_ns >= time_ns)
                || has_changed_since(&directory.children, time_ns)
        }
        Indexed::File(file) => file.status.changed_ns >= time_ns,
        _ => false,
    })
}

/// Adds the target of every symbolic link that has one of `names` to `targets`.
pub(super) fn find_symlinks<'a>(
    children: &'a Children,
    names: &[&str],
    targets: &mut Vec<&'a str>,
) {
    for (name, child) in children {
        match child {
            Indexed::Directory(directory) => find_symlinks(&directory.children, names, targets),
            Indexed::Symlink { target } if names.contains(&name.as_str()) => targets.push(target),
            _ => {}
        }
    }
}
