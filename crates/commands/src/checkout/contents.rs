//! Reads and hashes file contents. Holes are skipped, so a sparse file costs only its data.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use common::util::hex;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use sha2::{Digest as _, Sha256};

use super::{CheckoutError, check_cancelled};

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

    /// Stores a non-empty prefix of `pending` as a pack. Returns the pack's id and the length of the prefix.
    ///
    /// # Errors
    /// There is no room for the pack.
    fn store_prefix(&mut self, pending: &[u8]) -> io::Result<(String, usize)>;

    /// Keeps a pack that a file used when the command started, so that other files can use it. Returns `false` if that
    /// is not possible.
    fn retain(&mut self, pack: &str) -> bool;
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

    pub fn finish(mut self, size: u64) -> Arc<str> {
        self.update(size, &[]);
        let data = self.data.finalize();
        match self.holes {
            None => hex::encode(&data).into(),
            Some(holes) => format!(
                "sparse-{}",
                hex::encode(&holes.chain_update(data).finalize())
            )
            .into(),
        }
    }
}

pub(super) fn tag_of(
    file: &File,
    size: u64,
    cancelled: &AtomicBool,
) -> Result<Arc<str>, CheckoutError> {
    let mut hasher = TagHasher::default();
    read_data(file, size, |start, bytes| {
        hasher.update(start, bytes);
        check_cancelled(cancelled)
    })?;
    Ok(hasher.finish(size))
}

/// Passes each chunk of a file's data to `take` with its position.
pub(super) fn read_data(
    file: &File,
    size: u64,
    mut take: impl FnMut(u64, &[u8]) -> Result<(), CheckoutError>,
) -> Result<(), CheckoutError> {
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
            take(position, chunk)?;
            position += chunk.len() as u64;
        }
    }
    Ok(())
}
