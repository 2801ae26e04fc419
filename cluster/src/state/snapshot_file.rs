//! Snapshot files, which are written once, sent verbatim, and deleted with their last handle unless marked as kept.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use base::ids::RandomId;
use sha2::{Digest as _, Sha256};

/// File extension of a finished snapshot. It follows the digest in the file name.
const FINISHED: &str = "snapshot";

/// A finished snapshot. The file is deleted when the last clone is dropped, unless it is marked as kept.
#[derive(Clone, Debug)]
pub struct SnapshotFile(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    path: PathBuf,
    size: u64,
    digest: [u8; 32],
    kept: AtomicBool,
    is_suspect: AtomicBool,
    rows_read: AtomicU64,
}

impl Drop for Inner {
    fn drop(&mut self) {
        if !self.kept.load(Ordering::Relaxed) {
            // If this fails, the file is cleaned up when the directory is next opened.
            let _ = fs::remove_file(&self.path);
        }
    }
}

impl SnapshotFile {
    /// Adopts a snapshot finished by a previous process. Returns `None` if the file name is not that of a snapshot.
    pub(super) fn find(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        let (_, digits) = name
            .strip_suffix(FINISHED)?
            .strip_suffix('.')?
            .split_once('.')?;
        Some(Self(Arc::new(Inner {
            path: path.to_owned(),
            size: fs::metadata(path).ok()?.len(),
            digest: parse_digest(digits)?,
            kept: AtomicBool::new(false),
            is_suspect: AtomicBool::new(false),
            rows_read: AtomicU64::new(0),
        })))
    }

    /// Sets whether the file outlives its last handle, for use by the next process.
    pub(super) fn set_retained(&self, kept: bool) {
        self.0.kept.store(kept, Ordering::Relaxed);
    }

    /// Asks the scrub to verify the file now.
    pub(crate) fn mark_suspect(&self) {
        self.0.is_suspect.store(true, Ordering::Relaxed);
    }

    /// Returns whether the file was marked as suspect since the last call.
    pub(crate) fn take_suspicion(&self) -> bool {
        self.0.is_suspect.swap(false, Ordering::Relaxed)
    }

    pub(super) fn count_read_row(&self) {
        self.0.rows_read.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many rows have been read from the file, which shows the progress of its installation.
    pub(crate) fn rows_read(&self) -> u64 {
        self.0.rows_read.load(Ordering::Relaxed)
    }

    /// Returns the file size in bytes.
    pub fn size(&self) -> u64 {
        self.0.size
    }

    /// Returns the SHA-256 digest of the file.
    pub fn digest(&self) -> &[u8; 32] {
        &self.0.digest
    }

    /// Returns the file's path, which is valid while this handle exists.
    pub fn path(&self) -> &Path {
        &self.0.path
    }

    /// Opens the file for reading.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn open(&self) -> io::Result<File> {
        File::open(&self.0.path)
    }
}

/// Parses a hex-encoded digest.
fn parse_digest(digits: &str) -> Option<[u8; 32]> {
    let mut digest = [0; 32];
    if digits.len() != 2 * digest.len() || !digits.is_ascii() {
        return None;
    }
    for (position, byte) in digest.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&digits[2 * position..2 * position + 2], 16).ok()?;
    }
    Some(digest)
}

/// Writes a snapshot file that is built locally or received from a peer.
pub struct SnapshotWriter {
    file: File,
    path: PathBuf,
    size: u64,
    hasher: Sha256,
    finished: bool,
}

impl SnapshotWriter {
    /// Creates a new file in `directory`, which must exist.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn create(directory: &Path) -> io::Result<Self> {
        let path = directory.join(format!("{}.unfinished", RandomId::random()));
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .open(&path)?;
        Ok(Self {
            file,
            path,
            size: 0,
            hasher: Sha256::new(),
            finished: false,
        })
    }

    /// Appends bytes. Writes are unbuffered, so pass large chunks.
    ///
    /// # Errors
    /// Fails on an I/O error, after which the file is unusable.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.hasher.update(bytes);
        self.size += bytes.len() as u64;
        Ok(())
    }

    /// Returns the number of bytes written so far.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Syncs the file and puts its digest in its name, so that a later process need not recompute the digest.
    ///
    /// # Errors
    /// Fails if the sync or the rename fails.
    pub fn finish(mut self) -> io::Result<SnapshotFile> {
        self.file.sync_data()?;
        let digest = self.hasher.clone().finalize();
        let path = self.path.with_extension(format!("{digest:x}.{FINISHED}"));
        fs::rename(&self.path, &path)?;
        self.finished = true;
        Ok(SnapshotFile(Arc::new(Inner {
            path,
            size: self.size,
            digest: digest.into(),
            kept: AtomicBool::new(false),
            is_suspect: AtomicBool::new(false),
            rows_read: AtomicU64::new(0),
        })))
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        if !self.finished {
            let _ = fs::remove_file(&self.path);
        }
    }
}
