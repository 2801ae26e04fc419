//! Temporary storage for the packs that a run creates before it is committed.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate};
use storage::BlobId;
use stored_data::blobs::{PACK_BYTES_MAX, Pack};

use super::Failure;

/// Packs stay in memory up to this total size. Most runs write less and need no temporary file.
const IN_MEMORY_BYTES_MAX: u64 = PACK_BYTES_MAX as u64;
/// Maximum number of staged packs. Together with the supplied packs, they must fit in one commit's list of packs.
const PACKS_MAX: usize = 10_000;

/// The packs that a run has created, held until it is committed or discarded. Methods do blocking I/O.
#[derive(Default)]
pub(super) struct StagedPacks {
    packs: HashMap<BlobId, PackLocation>,
    /// The packs that `remove` keeps.
    pinned: HashSet<BlobId>,
    bytes: u64,
    /// An unlinked temporary file, so it disappears with the run even if the node crashes.
    file: Option<File>,
    file_end: u64,
}

enum PackLocation {
    Memory(Pack),
    File { start: u64, length: u64 },
}

impl StagedPacks {
    /// Adds a pack. Fails with `ENOSPC` if the total would exceed `bytes_max` or `PACKS_MAX`.
    pub fn put(&mut self, pack: Pack, directory: &Path, bytes_max: u64) -> Result<(), Failure> {
        let (id, length) = (pack.id(), pack.blob().len() as u64);
        if self.packs.contains_key(&id) {
            return Ok(());
        }
        if self.bytes + length > bytes_max || self.packs.len() == PACKS_MAX {
            let why =
                "one run may write at most twice --workspace-mb: write the rest in a later run";
            return Err(Failure::new("ENOSPC", why));
        }
        let location = if self.bytes + length <= IN_MEMORY_BYTES_MAX {
            PackLocation::Memory(pack)
        } else {
            let file = match &self.file {
                Some(file) => file,
                None => self.file.insert(tempfile::tempfile_in(directory)?),
            };
            let start = self.file_end;
            file.write_all_at(pack.blob(), start)?;
            self.file_end += length;
            PackLocation::File { start, length }
        };
        self.bytes += length;
        self.packs.insert(id, location);
        Ok(())
    }

    /// Keeps a pack until the run ends. Returns whether it is staged.
    pub fn pin(&mut self, id: BlobId) -> bool {
        let is_staged = self.contains(&id);
        if is_staged {
            self.pinned.insert(id);
        }
        is_staged
    }

    pub fn contains(&self, id: &BlobId) -> bool {
        self.packs.contains_key(id)
    }

    /// Removes a pack that no file refers to any more, unless it is pinned.
    pub fn remove(&mut self, id: &BlobId) {
        if self.pinned.contains(id) {
            return;
        }
        match (self.packs.remove(id), &self.file) {
            (Some(PackLocation::Memory(pack)), _) => self.bytes -= pack.blob().len() as u64,
            (Some(PackLocation::File { start, length }), Some(file)) => {
                let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                // If the file system cannot punch the hole, the space still counts towards the limit.
                self.bytes -= fallocate(file, hole, start, length).map_or(0, |()| length);
            }
            _ => {}
        }
    }

    pub fn get(&self, id: BlobId) -> Result<Option<Pack>, Failure> {
        match (self.packs.get(&id), &self.file) {
            (Some(PackLocation::Memory(pack)), _) => Ok(Some(pack.clone())),
            (Some(PackLocation::File { start, length }), Some(file)) => {
                let mut blob = vec![0; *length as usize];
                file.read_exact_at(&mut blob, *start)?;
                Ok(Pack::of_blob(id, blob.into()))
            }
            _ => Ok(None),
        }
    }

    pub fn ids(&self) -> impl Iterator<Item = BlobId> {
        self.packs.keys().copied()
    }
}
