//! Tracks unsynced writes, so that a power loss can undo them.
//!
//! The files are real, but never really synced. Creating, renaming and deleting a file are durable at once.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};

/// The unit that a disk writes atomically.
const SECTOR_BYTES: u64 = 512;

/// The disk of one machine.
#[derive(Default)]
pub struct Disk {
    /// Maximum duration of a sync.
    pub sync_ms_max: Cell<u64>,
    /// The files with unsynced writes, in the order of their first such write. Inode numbers differ between runs.
    unsynced: RefCell<Vec<UnsyncedFile>>,
}

struct UnsyncedFile {
    inode: u64,
    file: File,
    durable_length: u64,
    /// The durable contents of the overwritten sectors, by offset.
    sectors: BTreeMap<u64, Vec<u8>>,
}

impl Disk {
    /// Saves the durable contents of a range that is about to be written.
    pub(crate) fn before_write(&self, file: &File, offset: u64, length: u64) -> io::Result<()> {
        let metadata = file.metadata()?;
        let mut files = self.unsynced.borrow_mut();
        let known = files.iter().position(|file| file.inode == metadata.ino());
        let position = known.unwrap_or(files.len());
        if known.is_none() {
            // A duplicate of the descriptor would keep the process's file locks alive.
            let link = format!("/proc/self/fd/{}", file.as_raw_fd());
            files.push(UnsyncedFile {
                inode: metadata.ino(),
                file: File::options().read(true).write(true).open(link)?,
                durable_length: metadata.len(),
                sectors: BTreeMap::new(),
            });
        }
        let unsynced = &mut files[position];
        let start = offset / SECTOR_BYTES * SECTOR_BYTES;
        let end = (offset + length).next_multiple_of(SECTOR_BYTES);
        // Whatever lies beyond the end of the file stays zero.
        let mut contents = vec![0; (end - start) as usize];
        unsynced.file.read_at(&mut contents, start)?;
        let offsets = (start..).step_by(SECTOR_BYTES as usize);
        for (offset, sector) in offsets.zip(contents.chunks(SECTOR_BYTES as usize)) {
            let saved = unsynced.sectors.entry(offset);
            saved.or_insert_with(|| sector.to_vec());
        }
        Ok(())
    }

    /// Makes a file's writes durable.
    pub(crate) fn synced(&self, file: &File) -> io::Result<()> {
        let inode = file.metadata()?.ino();
        let mut files = self.unsynced.borrow_mut();
        files.retain(|file| file.inode != inode);
        Ok(())
    }

    /// Restores a random subset of the unsynced sectors, and returns how many of them had changed.
    pub(crate) fn lose_unsynced(&self, rng: &mut fastrand::Rng) -> u64 {
        let files = self.unsynced.take();
        let lost = files.iter().map(|file| file.tear(rng));
        lost.sum::<io::Result<u64>>()
            .expect("the host's file system works")
    }
}

impl UnsyncedFile {
    fn tear(&self, rng: &mut fastrand::Rng) -> io::Result<u64> {
        let length = self.file.metadata()?.len();
        let loses_all = rng.bool();
        let mut lost = 0;
        for (&offset, durable) in &self.sectors {
            if loses_all || rng.bool() {
                let mut written = vec![0; durable.len()];
                self.file.read_at(&mut written, offset)?;
                lost += u64::from(written != *durable);
                self.file.write_all_at(durable, offset)?;
            }
        }
        let kept = if loses_all {
            self.durable_length
        } else {
            length
        };
        self.file.set_len(kept)?;
        Ok(lost)
    }
}
