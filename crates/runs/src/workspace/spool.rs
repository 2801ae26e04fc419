//! Holds the packs of a node's packages: in memory up to one budget, and beyond it in an unnamed file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cluster::node::{Cluster, DiskLevel};
use storage::BlobId;
use stored_data::blobs::{Pack, PackEncoding};
use tempfile::SpooledTempFile;

/// The unit in which the file's space is allocated and reused.
const BLOCK_BYTES: usize = 32 << 10;
/// A buffer moves to the disk at this size.
const BUFFER_BYTES_MAX: usize = 16 << 20;

/// The storage of all packages that are cached or in use. Cheap to clone.
#[derive(Clone)]
pub struct PackSpool(Arc<Shared>);

struct Shared {
    directory: PathBuf,
    cluster: Option<Cluster>,
    space: Mutex<FreeSpace>,
}

struct FreeSpace {
    memory_bytes: u64,
    /// Exists while it holds a pack.
    file: Option<Arc<File>>,
    block_count: usize,
    free_blocks: Vec<usize>,
}

/// A pack that can be read until its last handle is dropped. Cheap to clone.
#[derive(Clone)]
pub struct SpooledPack {
    /// The hash of the pack's blob.
    pub id: BlobId,
    /// The size of the contents before compression.
    pub contents_bytes: usize,
    pub(crate) blob_bytes: usize,
    allocation: Arc<Allocation>,
}

enum Allocation {
    /// With the spool whose budget it counts towards.
    Memory(Pack, Option<PackSpool>),
    File {
        file: Arc<File>,
        blocks: Vec<usize>,
        spool: PackSpool,
    },
}

impl PackSpool {
    pub(crate) fn new(memory_bytes: u64, directory: PathBuf, cluster: Option<Cluster>) -> Self {
        let space = Mutex::new(FreeSpace {
            memory_bytes,
            file: None,
            block_count: 0,
            free_blocks: Vec::new(),
        });
        Self(Arc::new(Shared {
            directory,
            cluster,
            space,
        }))
    }

    /// A standalone process stores nothing, so it would gain nothing from compression.
    pub(crate) fn encoding(&self) -> PackEncoding {
        match self.0.cluster {
            Some(_) => PackEncoding::Compressed,
            None => PackEncoding::Plain,
        }
    }

    /// Returns a buffer for data of any size.
    pub(crate) fn buffer(&self) -> SpooledTempFile {
        tempfile::spooled_tempfile_in(BUFFER_BYTES_MAX, &self.0.directory)
    }

    /// Takes over a pack. May block.
    pub fn put(&self, pack: &Pack) -> io::Result<SpooledPack> {
        let allocation = self.allocate(pack)?;
        if let Allocation::File { file, blocks, .. } = &allocation {
            for (bytes, block) in pack.blob().chunks(BLOCK_BYTES).zip(blocks) {
                file.write_all_at(bytes, (block * BLOCK_BYTES) as u64)?;
            }
        }
        Ok(SpooledPack::new(pack, allocation))
    }

    fn allocate(&self, pack: &Pack) -> io::Result<Allocation> {
        let mut space = self.space();
        if let Some(rest) = space.memory_bytes.checked_sub(pack.blob().len() as u64) {
            space.memory_bytes = rest;
            return Ok(Allocation::Memory(pack.clone(), Some(self.clone())));
        }
        if self
            .0
            .cluster
            .as_ref()
            .is_some_and(|cluster| cluster.disk_level() != DiskLevel::Roomy)
        {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let file = match &space.file {
            Some(file) => Arc::clone(file),
            None => Arc::clone(
                space
                    .file
                    .insert(tempfile::tempfile_in(&self.0.directory)?.into()),
            ),
        };
        let blocks = pack
            .blob()
            .chunks(BLOCK_BYTES)
            .map(|_| space.take_block())
            .collect();
        Ok(Allocation::File {
            file,
            blocks,
            spool: self.clone(),
        })
    }

    fn space(&self) -> MutexGuard<'_, FreeSpace> {
        self.0.space.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FreeSpace {
    fn take_block(&mut self) -> usize {
        self.free_blocks.pop().unwrap_or_else(|| {
            self.block_count += 1;
            self.block_count - 1
        })
    }

    fn release_blocks(&mut self, blocks: &[usize]) {
        self.free_blocks.extend(blocks.iter().rev());
        if self.free_blocks.len() == self.block_count {
            self.file = None;
            self.block_count = 0;
            self.free_blocks.clear();
        }
    }
}

impl Drop for Allocation {
    fn drop(&mut self) {
        match self {
            Self::Memory(_, None) => {}
            Self::Memory(pack, Some(spool)) => {
                spool.space().memory_bytes += pack.blob().len() as u64
            }
            Self::File { blocks, spool, .. } => spool.space().release_blocks(blocks),
        }
    }
}

impl SpooledPack {
    fn new(pack: &Pack, allocation: Allocation) -> Self {
        Self {
            id: pack.id(),
            contents_bytes: pack.contents_bytes(),
            blob_bytes: pack.blob().len(),
            allocation: Arc::new(allocation),
        }
    }

    /// Returns the pack. May block.
    pub(crate) fn read(&self) -> io::Result<Pack> {
        match &*self.allocation {
            Allocation::Memory(pack, _) => Ok(pack.clone()),
            Allocation::File { file, blocks, .. } => {
                let mut blob = vec![0; self.blob_bytes];
                for (bytes, block) in blob.chunks_mut(BLOCK_BYTES).zip(blocks) {
                    file.read_exact_at(bytes, (block * BLOCK_BYTES) as u64)?;
                }
                Pack::of_blob(self.id, blob.into()).ok_or_else(|| io::ErrorKind::InvalidData.into())
            }
        }
    }

    /// Like [`Self::read`], without blocking the runtime.
    pub(crate) async fn load(self) -> io::Result<Pack> {
        match &*self.allocation {
            Allocation::Memory(..) => self.read(),
            Allocation::File { .. } => base::erased::spawn_blocking(move || self.read()).await?,
        }
    }
}

/// For a pack that another limit bounds, such as that of a request's size.
impl From<Pack> for SpooledPack {
    fn from(pack: Pack) -> Self {
        Self::new(&pack, Allocation::Memory(pack.clone(), None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spills_beyond_its_budget_and_reuses_freed_space() {
        const BUDGET_BYTES: u64 = 100_000;
        let spool = PackSpool::new(BUDGET_BYTES, std::env::temp_dir(), None);
        let mut held = Vec::new();
        for round in 0..200 {
            let pack = Pack::new(
                &vec![round as u8; round * 7919 % 90_000],
                PackEncoding::Plain,
            );
            held.push((spool.put(&pack).unwrap(), pack));
            if held.len() > 8 {
                held.swap_remove(round * 5 % 9);
            }
            let mut memory_bytes = 0;
            for (spooled, pack) in &held {
                assert_eq!(spooled.read().unwrap().blob(), pack.blob());
                if matches!(*spooled.allocation, Allocation::Memory(..)) {
                    memory_bytes += spooled.blob_bytes as u64;
                }
            }
            assert!(memory_bytes <= BUDGET_BYTES);
        }
        assert!((1..=9 * 3).contains(&spool.space().block_count));
        held.clear();
        assert!(spool.space().file.is_none());
        assert_eq!(spool.space().memory_bytes, BUDGET_BYTES);
    }
}
