//! Reads a file and hashes it at the same time.

use std::fs::File;
use std::io::{self, Read as _};
use std::sync::mpsc;
use std::thread;

use aws_lc_rs::digest::{Context, SHA256};

use super::BlobId;

/// Size of each read. Files smaller than two chunks are hashed without a second thread.
const CHUNK_BYTES: usize = 1 << 20;

/// Reads and hashes an immutable file. Reading a large file takes as long as hashing it, so the two run in parallel.
pub fn read_hashed(mut file: File) -> io::Result<(BlobId, Vec<u8>)> {
    let length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
    let mut bytes = vec![0; length];
    if length < 2 * CHUNK_BYTES {
        file.read_exact(&mut bytes)?;
        return Ok((BlobId::of(&bytes), bytes));
    }
    let id = thread::scope(|scope| {
        // The channel is unbounded, but holds at most one message per chunk.
        let (read, chunks) = mpsc::channel::<&[u8]>();
        let hash = || {
            let mut context = Context::new(&SHA256);
            chunks.into_iter().for_each(|chunk| context.update(chunk));
            context.finish()
        };
        let hashing = thread::Builder::new().spawn_scoped(scope, hash)?;
        for chunk in bytes.chunks_mut(CHUNK_BYTES) {
            file.read_exact(chunk)?;
            read.send(chunk).expect("hashing does not panic");
        }
        drop(read);
        let hashed = hashing.join().expect("hashing does not panic");
        Ok::<_, io::Error>(BlobId::try_from(hashed.as_ref()).expect("a SHA-256 has 32 bytes"))
    })?;
    Ok((id, bytes))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn hashes_whole_file() {
        for length in [0, 5, 2 * CHUNK_BYTES, 3 * CHUNK_BYTES + 1] {
            let bytes: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let file = tempfile::tempfile().expect("a file");
            file.write_all_at(&bytes, 0).expect("write succeeds");
            assert!(read_hashed(file).expect("read") == (BlobId::of(&bytes), bytes));
        }
    }
}
