//! Packs: the blobs that hold the contents of workspace files.

use bytes::Bytes;
use fastcdc::v2020::FastCDC;
use storage::BlobId;

/// Maximum size of a pack's contents, in bytes. A whole pack is held in memory while it is stored or verified.
pub const PACK_BYTES_MAX: usize = 4 << 20;
/// Smaller packs would be shared more often, but each costs a Raft write and a request to the bucket.
const BOUNDARY_BYTES_MIN: usize = 1 << 20;
const BOUNDARY_BYTES_AVERAGE: usize = 2 << 20;
/// The prefixes of packs and of no other blob, which prevent a worker from reading a heap by its hash. These are stored
/// formats and must not change. The second precedes one zstd frame that states the size of its contents.
const PLAIN_MAGIC: &[u8] = b"mcpv8pak";
const COMPRESSED_MAGIC: &[u8] = b"mcpv8pkz";
const COMPRESSION_LEVEL: i32 = 1;
/// A smaller pack occupies one disk block either way.
const COMPRESSED_BYTES_MIN: usize = 4096;

/// How new packs are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PackEncoding {
    /// Unchanged, for contents that are compressed already, or are not stored.
    Plain,
    /// Compressed, if that saves an eighth.
    Compressed,
}

/// Concatenated file contents in their stored form. The index of which file is where exists only in heaps. Cheap to clone.
#[derive(Clone)]
pub struct Pack {
    id: BlobId,
    blob: Bytes,
    contents_bytes: usize,
}

/// The decoded contents of a pack. Cheap to clone.
#[derive(Clone)]
pub struct PackContents(pub Bytes);

impl Pack {
    /// Creates a pack, which takes milliseconds.
    ///
    /// # Panics
    /// Panics if the contents exceed [`PACK_BYTES_MAX`].
    pub fn new(contents: &[u8], encoding: PackEncoding) -> Self {
        assert!(
            contents.len() <= PACK_BYTES_MAX,
            "the contents exceed the maximum pack size"
        );
        let blob = if encoding == PackEncoding::Compressed
            && contents.len() >= COMPRESSED_BYTES_MIN
            && let Ok(frame) = zstd::bulk::compress(contents, COMPRESSION_LEVEL)
            && frame.len() <= contents.len() / 8 * 7
        {
            [COMPRESSED_MAGIC, &frame].concat()
        } else {
            [PLAIN_MAGIC, contents].concat()
        };
        Self {
            id: BlobId::of(&blob),
            blob: blob.into(),
            contents_bytes: contents.len(),
        }
    }

    /// The length of the first pack of `pending`, which has [`PACK_BYTES_MAX`] or more unless it is the end of the data.
    /// The boundary depends on the bytes before it, so an insertion changes only the nearest packs.
    pub fn boundary(pending: &[u8]) -> usize {
        let mut chunks = FastCDC::new(
            pending,
            BOUNDARY_BYTES_MIN,
            BOUNDARY_BYTES_AVERAGE,
            PACK_BYTES_MAX,
        );
        chunks.next().map_or(0, |chunk| chunk.length)
    }

    /// Wraps a stored blob. Returns `None` if the blob does not start like a pack.
    pub fn of_blob(id: BlobId, blob: Bytes) -> Option<Self> {
        let contents_bytes = declared_bytes(&blob)?;
        Some(Self {
            id,
            blob,
            contents_bytes,
        })
    }

    /// Whether a blob starts like a pack.
    pub fn is_pack(blob: &[u8]) -> bool {
        declared_bytes(blob).is_some()
    }

    /// Whether a pack's blob is compressed.
    pub fn is_compressed(blob: &[u8]) -> bool {
        blob.starts_with(COMPRESSED_MAGIC)
    }

    /// The blob id.
    pub fn id(&self) -> BlobId {
        self.id
    }

    /// The stored form, including the prefix.
    pub fn blob(&self) -> &Bytes {
        &self.blob
    }

    /// The size of the decoded contents.
    pub fn contents_bytes(&self) -> usize {
        self.contents_bytes
    }

    /// Returns the contents, which takes milliseconds if they are compressed. Only an imported pack can be invalid.
    pub fn decode(&self) -> Option<PackContents> {
        let contents = match self.blob.strip_prefix(COMPRESSED_MAGIC) {
            Some(frame) => zstd::bulk::decompress(frame, self.contents_bytes)
                .ok()?
                .into(),
            None => self.blob.slice(PLAIN_MAGIC.len()..),
        };
        Some(PackContents(contents))
    }
}

impl PackContents {
    /// Returns a range of the contents, clamped to their size.
    pub fn part(&self, offset: usize, length: usize) -> Bytes {
        let start = offset.min(self.0.len());
        self.0
            .slice(start..start.saturating_add(length).min(self.0.len()))
    }
}

fn declared_bytes(blob: &[u8]) -> Option<usize> {
    let (magic, body) = blob.split_at_checked(PLAIN_MAGIC.len())?;
    let bytes = match magic {
        PLAIN_MAGIC => body.len(),
        COMPRESSED_MAGIC => zstd::zstd_safe::get_frame_content_size(body)
            .ok()??
            .try_into()
            .ok()?,
        _ => return None,
    };
    (bytes.max(body.len()) <= PACK_BYTES_MAX).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(blob: &[u8]) -> Option<Bytes> {
        Some(
            Pack::of_blob(BlobId::of(blob), Bytes::copy_from_slice(blob))?
                .decode()?
                .0,
        )
    }

    #[test]
    fn checks_prefix_and_clamps_reads() {
        let pack = Pack::new(b"abc", PackEncoding::Compressed);
        assert_eq!(pack.blob(), "mcpv8pakabc");
        assert_eq!(pack.id(), BlobId::of(pack.blob()));
        let contents = pack.decode().unwrap();
        assert_eq!(contents.part(1, usize::MAX), "bc");
        assert_eq!(contents.part(usize::MAX, 1), "");
        assert!(Pack::of_blob(pack.id(), "a delta".into()).is_none());
    }

    #[test]
    fn reads_the_golden_compressed_pack() {
        assert_eq!(
            decode(b"mcpv8pkz\x28\xb5\x2f\xfd\x20\x05\x2b\x00\x00a").unwrap(),
            "aaaaa"
        );
    }

    #[test]
    fn refuses_truncated_and_oversized_frames() {
        let contents = "some text ".repeat(1000);
        assert!(!Pack::is_compressed(
            Pack::new(contents.as_bytes(), PackEncoding::Plain).blob()
        ));
        let blob = Pack::new(contents.as_bytes(), PackEncoding::Compressed).blob;
        assert_eq!(decode(&blob).unwrap(), contents);
        for length in 0..blob.len() {
            assert_eq!(decode(&blob[..length]), None);
        }
        assert_eq!(
            decode(&[&blob[..], &blob[COMPRESSED_MAGIC.len()..]].concat()),
            None
        );
        let oversized = zstd::bulk::compress(&vec![0; PACK_BYTES_MAX + 1], 1).unwrap();
        assert!(!Pack::is_pack(&[COMPRESSED_MAGIC, &oversized].concat()));
    }
}
