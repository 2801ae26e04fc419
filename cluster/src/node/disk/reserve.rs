//! Disk space that a node reserves for emergencies. Releasing the space lets the node start on a full disk and accept
//! the writes that free more.
//!
//! The space is held by the file `reserve`. A released file is empty until the disk has enough free space to refill it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use base::files::{free_bytes, is_in_memory};
use rustix::fs::FallocateFlags;

const FILE: &str = "reserve";

/// A node's reserve file, which occupies `bytes` unless it has been released.
#[derive(Debug)]
pub(in crate::node) struct Reserve {
    directory: PathBuf,
    path: PathBuf,
    bytes: u64,
    given_back: AtomicBool,
}

impl Reserve {
    /// Opens the reserve of a data directory without writing anything.
    pub fn new(directory: &Path, bytes: u64) -> Self {
        let path = directory.join(FILE);
        let length = fs::metadata(&path).map(|file| file.len());
        Self {
            given_back: AtomicBool::new(length.is_ok_and(|length| length == 0)),
            directory: directory.to_owned(),
            path,
            bytes,
        }
    }

    /// Whether the reserved space has been released.
    pub fn is_released(&self) -> bool {
        self.given_back.load(Ordering::Relaxed)
    }

    /// Releases the reserved space and returns the number of bytes freed.
    pub fn release(&self) -> io::Result<u64> {
        let length = match fs::metadata(&self.path) {
            Ok(file) => file.len(),
            // The reserve was never allocated. The empty file still lets the node accept the writes that free space.
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        File::create(&self.path)?;
        self.given_back.store(true, Ordering::Relaxed);
        Ok(length)
    }

    /// Calls [`Reserve::release`] if fewer than `free_min` bytes are free.
    pub fn release_below(&self, free_min: u64) -> io::Result<u64> {
        match free_bytes(&self.directory)? < free_min {
            true => self.release(),
            false => Ok(0),
        }
    }

    /// Allocates the reserve if that leaves `free_min` of the `free` bytes. Returns whether the reserve is held.
    pub fn allocate(&self, free: u64, free_min: u64) -> io::Result<bool> {
        let length = fs::metadata(&self.path).map_or(0, |file| file.len());
        if length >= self.bytes {
            return Ok(true);
        }
        if free < free_min.saturating_add(self.bytes) {
            return Ok(false);
        }
        // On an in-memory file system the reserve would take memory from other processes.
        if is_in_memory(&File::open(&self.directory)?)? {
            if self.given_back.swap(false, Ordering::Relaxed) {
                fs::remove_file(&self.path)?;
            }
            return Ok(false);
        }
        let file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&self.path)?;
        let taken = rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, self.bytes);
        if let Err(error) = taken {
            // A file system that cannot preallocate gets no reserve.
            fs::remove_file(&self.path)?;
            self.given_back.store(false, Ordering::Relaxed);
            return Err(error.into());
        }
        self.given_back.store(false, Ordering::Relaxed);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allocates_and_releases_by_free_space() {
        // The temporary directory may be on an in-memory file system.
        let program = std::env::current_exe().expect("the test binary has a path");
        let beside = program.parent().expect("the test binary is in a directory");
        let directory = tempfile::tempdir_in(beside).expect("create a directory on disk");
        let bytes = 1 << 20;
        let reserve = Reserve::new(directory.path(), bytes);
        assert_eq!(reserve.release().expect("release a missing reserve"), 0);
        assert!(!reserve.allocate(bytes, 1).expect("skip the allocation"));
        assert!(reserve.allocate(bytes + 1, 1).expect("allocate"));
        assert!(!Reserve::new(directory.path(), bytes).is_released());
        assert_eq!(reserve.release_below(0).expect("skip the release"), 0);
        assert_eq!(reserve.release_below(u64::MAX).expect("release"), bytes);
        // The released state survives a restart.
        assert!(Reserve::new(directory.path(), bytes).is_released());
        assert!(reserve.allocate(bytes + 1, 1).expect("allocate again"));
        assert!(!reserve.is_released());
    }
}
