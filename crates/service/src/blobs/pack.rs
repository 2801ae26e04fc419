//! Packs: the blobs that hold the contents of workspace files.

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use storage::BlobId;

/// Maximum size of a pack's contents, in bytes. A whole pack is held in memory while it is stored or verified.
pub const PACK_BYTES_MAX: usize = 4 << 20;
/// The prefix of every pack and of no other blob, which prevents a worker from reading a heap by its hash. This is a
/// stored format and must not change.
const MAGIC: &[u8] = b"mcpv8pak";

/// Concatenated file contents. The index of which file is where exists only in heaps. Cheap to clone.
#[derive(Clone)]
pub struct Pack {
    id: BlobId,
    blob: Bytes,
}

impl Pack {
    /// Creates a pack. This hashes the contents, which takes milliseconds.
    ///
    /// # Panics
    /// Panics if the contents exceed [`PACK_BYTES_MAX`].
    pub fn new(contents: &[u8]) -> Self {
        assert!(
            contents.len() <= PACK_BYTES_MAX,
            "the contents exceed the maximum pack size"
        );
        let blob = Bytes::from([MAGIC, contents].concat());
        // This library has vector code for CPUs without SHA instructions, unlike the one behind `BlobId::of`.
        let hash = digest(&SHA256, &blob);
        let id = BlobId(hash.as_ref().try_into().expect("a SHA-256 has 32 bytes"));
        Self { id, blob }
    }

    /// Wraps a stored blob. Returns `None` if the blob is not a pack.
    pub fn of_blob(id: BlobId, blob: Bytes) -> Option<Self> {
        Self::is_pack(&blob).then_some(Self { id, blob })
    }

    /// Whether a blob is a pack.
    pub fn is_pack(blob: &[u8]) -> bool {
        let contents = blob.strip_prefix(MAGIC);
        contents.is_some_and(|contents| contents.len() <= PACK_BYTES_MAX)
    }

    /// The blob id.
    pub fn id(&self) -> BlobId {
        self.id
    }

    /// The stored form, including the prefix.
    pub fn blob(&self) -> &Bytes {
        &self.blob
    }

    /// The size of the contents, without the prefix.
    pub fn contents_bytes(&self) -> usize {
        self.blob.len() - MAGIC.len()
    }

    /// Returns a range of the contents, clamped to their size.
    pub(crate) fn part(&self, offset: usize, length: usize) -> Bytes {
        let start = offset.saturating_add(MAGIC.len()).min(self.blob.len());
        let end = start.saturating_add(length).min(self.blob.len());
        self.blob.slice(start..end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_prefix_and_clamps_reads() {
        let pack = Pack::new(b"abc");
        assert_eq!(pack.blob(), "mcpv8pakabc");
        assert_eq!(pack.id(), BlobId::of(pack.blob()));
        assert_eq!(pack.part(1, usize::MAX), "bc");
        assert_eq!(pack.part(usize::MAX, 1), "");
        assert!(Pack::of_blob(pack.id(), "a delta".into()).is_none());
    }
}
