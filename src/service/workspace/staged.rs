use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate};

use super::{Failure, PACK_BYTES_MAX, Pack};
use crate::storage::BlobId;

/// Most runs make no more, and need no file.
const IN_MEMORY_BYTES_MAX: u64 = PACK_BYTES_MAX as u64;
/// With the packs that it is given, a run has no more than a commit can name.
const PACKS_MAX: usize = 10_000;

/// The packs that a run has made, until it is kept or over. It blocks.
#[derive(Default)]
pub(super) struct Staged {
    packs: HashMap<BlobId, Place>,
    bytes: u64,
    /// It has no name, so it goes with the run whatever becomes of the node.
    file: Option<File>,
    file_end: u64,
}

enum Place {
    Memory(Pack),
    File { start: u64, length: u64 },
}

impl Staged {
    /// Takes one more; all of them may have `bytes_max`.
    pub fn put(&mut self, pack: Pack, directory: &Path, bytes_max: u64) -> Result<(), Failure> {
        let (id, length) = (pack.id(), pack.blob().len() as u64);
        if self.packs.contains_key(&id) {
            return Ok(());
        }
        if self.bytes + length > bytes_max || self.packs.len() == PACKS_MAX {
            let why = "one run may change twice as much as --workspace-mb: do the rest in the next";
            return Err(Failure::new("ENOSPC", why));
        }
        let place = if self.bytes + length <= IN_MEMORY_BYTES_MAX {
            Place::Memory(pack)
        } else {
            let file = match &self.file {
                Some(file) => file,
                None => self.file.insert(tempfile::tempfile_in(directory)?),
            };
            let start = self.file_end;
            file.write_all_at(pack.blob(), start)?;
            self.file_end += length;
            Place::File { start, length }
        };
        self.bytes += length;
        self.packs.insert(id, place);
        Ok(())
    }

    /// No file needs it any more.
    pub fn remove(&mut self, id: &BlobId) {
        match (self.packs.remove(id), &self.file) {
            (Some(Place::Memory(pack)), _) => self.bytes -= pack.blob().len() as u64,
            (Some(Place::File { start, length }), Some(file)) => {
                let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                // Where the disk does not take its room back, it goes on counting.
                self.bytes -= fallocate(file, hole, start, length).map_or(0, |()| length);
            }
            _ => {}
        }
    }

    pub fn get(&self, id: BlobId) -> Result<Option<Pack>, Failure> {
        match (self.packs.get(&id), &self.file) {
            (Some(Place::Memory(pack)), _) => Ok(Some(pack.clone())),
            (Some(Place::File { start, length }), Some(file)) => {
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
