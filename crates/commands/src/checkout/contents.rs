//! Reads, hashes and packs file contents. Holes are skipped, so a sparse file costs only its data.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use bytes::Bytes;
use common::util::hex;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use sha2::{Digest as _, Sha256};

use super::CheckoutError;
use super::tree::Extent;

const READ_BYTES: u64 = 256 << 10;

/// The storage of file contents, in blobs called packs. Methods may block.
pub trait PackStore {
    /// Maximum size of a pack's contents.
    fn pack_bytes_max(&self) -> usize;

    /// Returns a range of a pack's contents, which is shorter than `length` if the pack ends first.
    ///
    /// # Errors
    /// The pack does not exist or is unavailable.
    fn read(&mut self, pack: &str, offset: usize, length: usize) -> io::Result<Bytes>;

    /// Stores a pack and returns its id.
    ///
    /// # Errors
    /// There is no room for the pack.
    fn store(&mut self, contents: &[u8]) -> io::Result<String>;
}

/// Computes a file's tag. For a file without holes, that is its SHA-256, as for an uploaded file.
#[derive(Default)]
pub(super) struct TagHasher {
    data: Sha256,
    holes: Option<Sha256>,
    position: u64,
}

impl TagHasher {
    /// Adds the data at `start`, which must not precede the end of the previous data.
    pub fn update(&mut self, start: u64, bytes: &[u8]) {
        if start != self.position {
            let holes = self.holes.get_or_insert_default();
            holes.update(self.position.to_le_bytes());
            holes.update(start.to_le_bytes());
        }
        self.data.update(bytes);
        self.position = start + bytes.len() as u64;
    }

    pub fn finish(mut self, size: u64) -> String {
        self.update(size, &[]);
        let data = self.data.finalize();
        match self.holes {
            None => hex::encode(&data),
            Some(holes) => format!(
                "sparse-{}",
                hex::encode(&holes.chain_update(data).finalize())
            ),
        }
    }
}

/// Passes each chunk of a file's data to `take` with its position, and returns the file's tag.
pub(super) fn read_data(
    file: &File,
    size: u64,
    mut take: impl FnMut(u64, &[u8]) -> Result<(), CheckoutError>,
) -> Result<String, CheckoutError> {
    let mut hasher = TagHasher::default();
    let mut buffer = vec![0; size.min(READ_BYTES) as usize];
    let mut position = 0;
    while position < size {
        position = match seek(file, SeekFrom::Data(position)) {
            Ok(start) => start,
            Err(Errno::NXIO) => break,
            Err(errno) => return Err(io::Error::from(errno).into()),
        };
        let end = seek(file, SeekFrom::Hole(position)).map_err(io::Error::from)?;
        while position < end.min(size) {
            let chunk = &mut buffer[..(end.min(size) - position).min(READ_BYTES) as usize];
            file.read_exact_at(chunk, position)?;
            hasher.update(position, chunk);
            take(position, chunk)?;
            position += chunk.len() as u64;
        }
    }
    Ok(hasher.finish(size))
}

/// Concatenates the contents of changed files into packs.
pub(super) struct PackWriter<'a> {
    store: &'a mut dyn PackStore,
    open: Vec<u8>,
    packs: Vec<String>,
}

impl<'a> PackWriter<'a> {
    pub fn new(store: &'a mut dyn PackStore) -> Self {
        Self {
            store,
            open: Vec::new(),
            packs: Vec::new(),
        }
    }

    /// Stores the data that a file has at `start`, and records its location in the file's `extents`.
    pub fn write(
        &mut self,
        mut start: u64,
        mut bytes: &[u8],
        extents: &mut Vec<Extent>,
    ) -> io::Result<()> {
        while !bytes.is_empty() {
            let room = self.store.pack_bytes_max() - self.open.len();
            let (part, rest) = bytes.split_at(bytes.len().min(room));
            let pack = Some(self.packs.len());
            match extents.last_mut() {
                Some((last_start, length, last_pack, _))
                    if *last_pack == pack && *last_start + *length as u64 == start =>
                {
                    *length += part.len();
                }
                _ => extents.push((start, part.len(), pack, self.open.len())),
            }
            self.open.extend_from_slice(part);
            if part.len() == room {
                self.close_pack()?;
            }
            (start, bytes) = (start + part.len() as u64, rest);
        }
        Ok(())
    }

    /// Stores the last pack and returns the ids of all packs.
    pub fn finish(mut self) -> io::Result<Vec<String>> {
        if !self.open.is_empty() {
            self.close_pack()?;
        }
        Ok(self.packs)
    }

    fn close_pack(&mut self) -> io::Result<()> {
        self.packs.push(self.store.store(&self.open)?);
        self.open.clear();
        Ok(())
    }
}
