//! File system helpers for surviving a power loss. A file's name is durable only once its directory has been synced, so
//! even a synced file can be lost together with an unsynced parent directory.

use std::fs::{self, File};
use std::io;
use std::path::Path;

/// Makes a directory's entries durable.
///
/// # Errors
/// Fails if the directory cannot be opened or synced.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns the bytes available to this process on the file system that contains `path`.
///
/// # Errors
/// Fails if `statvfs` fails.
pub fn free_bytes(path: &Path) -> io::Result<u64> {
    let found = rustix::fs::statvfs(path)?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

/// The number of inodes of a file system. Each file and directory takes one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InodeCounts {
    /// The inodes that this process can still use.
    pub free: u64,
    /// All inodes, used or not.
    pub total: u64,
}

/// Counts the inodes of the file system that contains `path`. Returns `None` if it has no fixed number, like btrfs.
pub fn inode_counts(path: &Path) -> io::Result<Option<InodeCounts>> {
    let found = rustix::fs::statvfs(path)?;
    let counts = InodeCounts {
        free: found.f_favail,
        total: found.f_files,
    };
    // Network file systems report an unknown count as -1, or as more than the total.
    Ok((counts.total > 0 && counts.free <= counts.total).then_some(counts))
}

/// Whether an operation failed for lack of blocks or inodes.
pub fn is_out_of_space(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// The file system type that `statfs` reports for tmpfs.
const TMPFS_MAGIC: i64 = 0x0102_1994;

/// Returns whether an open file or directory is on tmpfs.
///
/// # Errors
/// Fails if `fstatfs` fails.
pub fn is_in_memory(file: &File) -> io::Result<bool> {
    Ok(rustix::fs::fstatfs(file)?.f_type as i64 == TMPFS_MAGIC)
}

/// Creates a directory and any missing parents. Their names are durable when this returns.
///
/// # Errors
/// Fails if a directory cannot be created or synced.
pub fn create_directory(path: &Path) -> io::Result<()> {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    let is_there = path.is_dir();
    if !is_there {
        if !parent.is_dir() {
            create_directory(parent)?;
        }
        match fs::create_dir(path) {
            // Another thread or process created it first.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
            created => created?,
        }
    }
    match sync_directory(parent) {
        // The parent of an existing directory is synced in case its creator was killed first, but it may be unreadable.
        Err(_) if is_there => Ok(()),
        synced => synced,
    }
}

/// Whether a file name is a number as this program writes it.
pub fn is_number(name: &str) -> bool {
    name.parse::<u64>()
        .is_ok_and(|number| number.to_string() == name)
}

/// Deletes the files and subdirectories whose names this program has chosen, and leaves all others.
///
/// # Errors
/// The directory exists and cannot be read, or an entry cannot be deleted.
pub fn remove_own_entries(directory: &Path, is_own: impl Fn(&str) -> bool) -> io::Result<()> {
    if !directory.try_exists()? {
        return Ok(());
    }
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_name().to_str().is_some_and(&is_own) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            std::fs::remove_dir_all(entry.path())?;
        } else {
            std::fs::remove_file(entry.path())?;
        }
    }
    sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creates_missing_parent_directories() {
        let root = tempfile::tempdir().expect("create a temporary directory");
        let path = root.path().join("a/b/c");
        for _ in 0..2 {
            create_directory(&path).expect("create or reuse the directory");
            assert!(path.is_dir());
        }
        fs::write(path.join("file"), "").expect("write a file");
        for of_a_file in ["file", "file/d"] {
            let error = create_directory(&path.join(of_a_file)).expect_err("a file is in the way");
            assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        }
    }
}
