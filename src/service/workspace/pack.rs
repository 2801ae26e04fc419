use bytes::Bytes;

use crate::storage::BlobId;

/// The contents of one pack, in bytes. It is in memory as a whole while it is kept or checked.
pub const PACK_BYTES_MAX: usize = 4 << 20;
/// Each begins so, and no other blob does: a worker can read no heap by its hash. A format that never changes.
const MAGIC: &[u8] = b"mcpv8pak";

/// Bytes of files, one after the other; which is where, only heaps know. Cheap to clone.
#[derive(Clone)]
pub struct Pack {
    id: BlobId,
    blob: Bytes,
}

impl Pack {
    /// One with these contents. It hashes them, which takes milliseconds.
    ///
    /// # Panics
    /// When they are over [`PACK_BYTES_MAX`].
    pub fn new(contents: &[u8]) -> Self {
        assert!(contents.len() <= PACK_BYTES_MAX, "a pack is bounded");
        let blob = Bytes::from([MAGIC, contents].concat());
        let id = BlobId::of(&blob);
        Self { id, blob }
    }

    /// The one that a blob of this name is, if it is one.
    pub fn of_blob(id: BlobId, blob: Bytes) -> Option<Self> {
        Self::is_one(&blob).then_some(Self { id, blob })
    }

    /// Whether a blob is a pack.
    pub fn is_one(blob: &[u8]) -> bool {
        let contents = blob.strip_prefix(MAGIC);
        contents.is_some_and(|contents| contents.len() <= PACK_BYTES_MAX)
    }

    /// Its name.
    pub fn id(&self) -> BlobId {
        self.id
    }

    /// As it is stored.
    pub fn blob(&self) -> &Bytes {
        &self.blob
    }

    /// How long its contents are.
    pub fn contents_bytes(&self) -> usize {
        self.blob.len() - MAGIC.len()
    }

    /// So much of its contents, or what there is.
    pub(super) fn part(&self, offset: usize, length: usize) -> Bytes {
        let start = offset.saturating_add(MAGIC.len()).min(self.blob.len());
        let end = start.saturating_add(length).min(self.blob.len());
        self.blob.slice(start..end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pack_is_told_from_other_blobs_and_never_read_past_its_end() {
        let pack = Pack::new(b"abc");
        assert_eq!(pack.blob(), "mcpv8pakabc");
        assert_eq!(pack.part(1, usize::MAX), "bc");
        assert_eq!(pack.part(usize::MAX, 1), "");
        assert!(Pack::of_blob(pack.id(), "a delta".into()).is_none());
    }
}
