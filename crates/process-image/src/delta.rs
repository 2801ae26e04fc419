//! The delta format: encoding, decoding, and applying a delta to a state's mappings and page set.

use std::cell::RefCell;
use std::convert::Infallible;

use sha2::{Digest, Sha256};
use zstd::bulk::{Compressor, Decompressor};

use crate::codec::{Malformed, Reader, put_number};
use crate::cores;
use crate::ids::{EngineId, StateId};
use crate::layout::PAGE;
use crate::mapping_table::{
    Bounds, Mapping, MappingError, MappingTable, decode_mappings, encode_mappings,
};
use crate::page_set::{PageSet, PageSetError};

mod envelope;
pub(crate) mod parts;
mod sparse;
mod tokens;
mod words;

use envelope::Envelope;
pub(crate) use sparse::SparseEncoder;
use sparse::decode_sparse;
pub use tokens::{TOKEN_STREAMS, TokenDelta};

const MAGIC: [u8; 8] = *b"mcpv8dlt";
/// Format version that stores pages in full.
const WHOLE: u32 = 1;
/// Format version that omits runs of zero words from pages.
const SPARSE: u32 = 2;
const HEADER_BYTES: usize = 8 + 4 + 32 + 32 + 8 + 8;
/// Offset of the uncompressed body length in the header.
const BODY_LENGTH_AT: usize = 8 + 4 + 32 + 32;
const DIGEST_BYTES: usize = 32;
/// Maximum size of the tables at the start of a body, the same as for an image. Decoded tables take eight times as much
/// memory, so the limit on the whole body is not enough.
const TABLES_BYTES_MAX: usize = 4 << 20;
/// The zstd level. A fast level compresses well enough, because a delta is mostly zeros. Heap ids hash the compressed
/// bytes, which [`TokenDelta::encode`] must reproduce, so the level is part of the format.
const COMPRESSION_LEVEL: i32 = 1;
/// Maximum size of page data that uses the sparse format. A small run changes scattered words in about 50 pages, and
/// compressing those pages in full takes as long as reading them. Larger deltas store full pages and decode in place.
pub(crate) const SPARSE_BYTES_MAX: usize = 4 << 20;
/// Maximum amount by which a sparse body can exceed the full body: its first run lengths may replace no zeros.
const SPARSE_EXTRA_BYTES: u64 = 8;

/// The difference between a state and its parent state.
///
/// The encoding, with little-endian integers:
///
/// | offset | bytes | content |
/// |---|---|---|
/// | 0 | 8 | `mcpv8dlt` |
/// | 8 | 4 | version, 1 or 2 |
/// | 12 | 32 | engine id |
/// | 44 | 32 | parent state id |
/// | 76 | 8 | length of the uncompressed body in its version 1 form |
/// | 84 | 8 | length of the stored, zstd-compressed body |
/// | 92 | | the compressed body |
/// | end − 32 | 32 | SHA-256 of all preceding bytes |
///
/// The body uses shortest-form LEB128 integers and contains, in order:
///
/// 1. The mapping table change: the number of removed parent mappings, their indexes (each as the gap from the previous
///    one), and the added mappings.
/// 2. The set of dropped pages.
/// 3. The set of changed pages.
/// 4. For each changed page in ascending order, 4,096 bytes to XOR with the parent's page, or with zeros if the parent
///    does not have that page.
///
/// In version 1 the body is compressed as several zstd frames: one for the tables (items 1 to 3), then frames of at
/// most 4 MiB of pages. zstd decodes them as a single stream, but a reader can also decode each frame separately.
///
/// In version 2 the page data is a sequence of runs of 8-byte words. Each run consists of the number of zero words, the
/// number of non-zero words that follow them, and those non-zero words.
#[derive(Clone, PartialEq, Eq)]
pub struct Delta {
    /// The engine that both states belong to.
    pub engine: EngineId,
    /// The state that the delta applies to.
    pub parent: StateId,
    /// The change to the mapping table.
    pub table: TableChange,
    /// Pages that are in the parent state but not in the new state.
    pub dropped: PageSet,
    /// Pages that are new or whose contents changed.
    pub changed: PageSet,
    /// The contents of the changed pages XORed with the parent's, concatenated in ascending order.
    pub xor: Vec<u8>,
}

/// An encoded delta with its hash.
pub(crate) struct HashedDelta {
    pub bytes: Vec<u8>,
    /// The SHA-256 of all of `bytes`, including the trailing checksum.
    pub sha256: [u8; 32],
}

/// The difference between two mapping tables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableChange {
    /// Ascending, zero-based indexes of the parent's mappings that are removed.
    pub removed: Vec<usize>,
    /// The added mappings, sorted and disjoint.
    pub added: Vec<Mapping>,
}

/// Size limits for decoding a delta.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeltaLimits {
    /// Maximum size of the uncompressed body, in bytes.
    pub body_bytes_max: u64,
    /// Maximum number of changed pages.
    pub pages_max: u64,
}

/// An error while decoding or applying a delta.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeltaError {
    /// The input does not start with the delta magic number.
    #[error("not a delta file")]
    Magic,
    /// The format version is not supported.
    #[error("unsupported delta format {version}; this build reads formats {WHOLE} and {SPARSE}")]
    Version {
        /// The version in the header.
        version: u32,
    },
    /// The input is truncated or has trailing bytes.
    #[error("the delta has {found} bytes, but its header says {expected}")]
    Length {
        /// The actual length in bytes.
        found: u64,
        /// The length that the header implies.
        expected: u64,
    },
    /// The checksum does not match the contents.
    #[error("the delta's checksum is wrong")]
    Checksum,
    /// The uncompressed body exceeds the size limit.
    #[error("the delta's body has {body_bytes} bytes, more than the limit of {body_bytes_max}")]
    TooLarge {
        /// The body size that the header declares.
        body_bytes: u64,
        /// The limit.
        body_bytes_max: u64,
    },
    /// The body does not decompress, or its size does not match the header.
    #[error("cannot decompress the delta's body")]
    Compression,
    /// The header or body is malformed.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// A page set is invalid.
    #[error(transparent)]
    Pages(#[from] PageSetError),
    /// The mappings are invalid.
    #[error(transparent)]
    Mappings(#[from] MappingError),
    /// The delta removes a mapping that the parent does not have.
    #[error("the delta removes mapping {index}, but the parent has at most {mappings} mappings")]
    NoSuchMapping {
        /// The index of the removed mapping.
        index: u64,
        /// The parent's number of mappings or, during decoding, the limit on that number.
        mappings: usize,
    },
    /// The delta drops a page that the parent does not have, or both drops and changes a page.
    #[error("the delta drops page {page:#x}, which is absent or also listed as changed")]
    NotDroppable {
        /// The page number.
        page: u64,
    },
    /// A page of the resulting state is outside all mappings.
    #[error("page {page:#x} is not mapped")]
    Unmapped {
        /// The page number.
        page: u64,
    },
}

impl TableChange {
    /// Computes the change that turns `from` into `to`.
    pub fn between(from: &MappingTable, to: &MappingTable) -> Self {
        let (from, to) = (from.mappings(), to.mappings());
        let mut change = Self::default();
        let mut kept = to.iter().peekable();
        for (index, mapping) in from.iter().enumerate() {
            while let Some(added) = kept.next_if(|added| added.start < mapping.start) {
                change.added.push(*added);
            }
            if kept.next_if(|other| *other == mapping).is_none() {
                change.removed.push(index);
            }
        }
        change.added.extend(kept);
        change
    }

    /// Applies the change to `from` and returns the new table.
    ///
    /// # Errors
    /// Fails if a removed index is not in `from`, or the resulting table is invalid for `bounds`.
    pub fn apply(&self, from: &MappingTable, bounds: &Bounds) -> Result<MappingTable, DeltaError> {
        let mut removed = self.removed.iter().peekable();
        let mut mappings: Vec<Mapping> = from
            .mappings()
            .iter()
            .enumerate()
            .filter(|(index, _)| removed.next_if_eq(&index).is_none())
            .map(|(_, mapping)| *mapping)
            .collect();
        if let Some(index) = removed.next() {
            return Err(DeltaError::NoSuchMapping {
                index: *index as u64,
                mappings: from.mappings().len(),
            });
        }
        mappings.extend_from_slice(&self.added);
        mappings.sort_by_key(|mapping| mapping.start);
        Ok(MappingTable::check(mappings, bounds)?)
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        put_number(bytes, self.removed.len() as u64);
        let mut next = 0;
        for index in &self.removed {
            put_number(bytes, (index - next) as u64);
            next = index + 1;
        }
        encode_mappings(&self.added, bytes);
    }

    fn decode(reader: &mut Reader<'_>, mappings_max: usize) -> Result<Self, DeltaError> {
        let count = reader.number()?;
        let mut removed = Vec::with_capacity((count as usize).min(mappings_max));
        let mut next = 0_u64;
        for _ in 0..count {
            let index = next.saturating_add(reader.number()?);
            if index >= mappings_max as u64 {
                return Err(DeltaError::NoSuchMapping {
                    index,
                    mappings: mappings_max,
                });
            }
            removed.push(index as usize);
            next = index + 1;
        }
        let added = decode_mappings(reader, mappings_max)?;
        Ok(Self { removed, added })
    }
}

impl Delta {
    /// Makes an encoded delta apply to `parent`, which must be another id for the same state.
    ///
    /// # Errors
    /// Fails if the delta is damaged.
    pub fn set_parent(encoded: &mut [u8], parent: StateId) -> Result<(), DeltaError> {
        if encoded.len() < HEADER_BYTES + DIGEST_BYTES || !encoded.starts_with(&MAGIC) {
            return Err(DeltaError::Magic);
        }
        let (contents, digest) = encoded.split_at_mut(encoded.len() - DIGEST_BYTES);
        if Sha256::digest(&*contents)[..] != *digest {
            return Err(DeltaError::Checksum);
        }
        contents[BODY_LENGTH_AT - parent.0.len()..BODY_LENGTH_AT].copy_from_slice(&parent.0);
        digest.copy_from_slice(&Sha256::digest(&*contents));
        Ok(())
    }

    /// Encodes the delta.
    ///
    /// # Panics
    /// Panics if `xor` does not hold exactly one page for each page in `changed`.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with_hash().bytes
    }

    pub(crate) fn encode_with_hash(&self) -> HashedDelta {
        assert!(
            self.xor.len() as u64 == self.changed.count() * PAGE as u64,
            "{} bytes for {} pages",
            self.xor.len(),
            self.changed.count()
        );
        if self.is_large() {
            let parts: Vec<&[u8]> = self.xor.chunks(parts::PART_BYTES).collect();
            let each = |(): &mut (), index: usize| Ok::<_, Infallible>(pack(parts[index]));
            let Ok(frames) = cores::map(parts.len(), each);
            return self.encode_parts(frames);
        }
        let mut pages = SparseEncoder::default();
        pages.push(&self.xor);
        self.encode_sparse(pages)
    }

    /// Encodes a delta that is not [large](Self::is_large), and whose page data is in `pages`. Ignores `xor`.
    pub(crate) fn encode_sparse(&self, pages: SparseEncoder) -> HashedDelta {
        let tables = self.tables();
        let body = [&tables[..], &pages.finish()].concat();
        self.encode_frames(SPARSE, tables.len(), vec![pack(&body)])
    }

    /// Returns whether the delta is too large for the sparse format and is therefore encoded in parts.
    pub(crate) fn is_large(&self) -> bool {
        self.changed.count() > (SPARSE_BYTES_MAX / PAGE) as u64
    }

    /// Encodes a delta whose page data is already [compressed](pack) in `frames`. Ignores `xor`.
    pub(crate) fn encode_parts(&self, mut frames: Vec<Vec<u8>>) -> HashedDelta {
        let tables = self.tables();
        frames.insert(0, pack(&tables));
        self.encode_frames(WHOLE, tables.len(), frames)
    }

    fn encode_frames(
        &self,
        version: u32,
        tables_bytes: usize,
        frames: Vec<Vec<u8>>,
    ) -> HashedDelta {
        let body_bytes = tables_bytes as u64 + self.changed.count() * PAGE as u64;
        let packed_bytes: usize = frames.iter().map(Vec::len).sum();
        let mut bytes = Vec::with_capacity(HEADER_BYTES + packed_bytes + DIGEST_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&version.to_le_bytes());
        bytes.extend_from_slice(&self.engine.0);
        bytes.extend_from_slice(&self.parent.0);
        bytes.extend_from_slice(&body_bytes.to_le_bytes());
        bytes.extend_from_slice(&(packed_bytes as u64).to_le_bytes());
        frames
            .into_iter()
            .for_each(|it| bytes.extend_from_slice(&it));
        // The checksum and the content hash cover the same prefix, so one pass computes both.
        let summed = Sha256::new_with_prefix(&bytes);
        let digest = summed.clone().finalize();
        bytes.extend_from_slice(&digest);
        let sha256 = summed.chain_update(digest).finalize().into();
        HashedDelta { bytes, sha256 }
    }

    /// Encodes the part of the body that precedes the page data.
    fn tables(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.table.encode(&mut bytes);
        self.dropped.encode(&mut bytes);
        self.changed.encode(&mut bytes);
        bytes
    }

    /// Estimates the memory needed to decode `bytes` from the unverified header. Returns 0 if `bytes` is too short.
    pub fn memory_bytes(bytes: &[u8]) -> u64 {
        let length = bytes.get(BODY_LENGTH_AT..).and_then(<[u8]>::first_chunk);
        length.map_or(0, |length| u64::from_le_bytes(*length))
    }

    /// Whether an encoded delta matches its checksum. The caller supplies SHA-256, of which it may have a faster version.
    pub fn has_valid_checksum(bytes: &[u8], sha256: impl FnOnce(&[u8]) -> [u8; 32]) -> bool {
        bytes
            .split_last_chunk::<DIGEST_BYTES>()
            .is_some_and(|(summed, digest)| sha256(summed) == *digest)
    }

    /// Decodes and validates a delta.
    ///
    /// # Errors
    /// Fails if the input is malformed, corrupt or over `limits`. Limits are checked before memory is allocated.
    pub fn decode(bytes: &[u8], limits: &DeltaLimits, bounds: &Bounds) -> Result<Self, DeltaError> {
        let envelope = Envelope::open(bytes)?;
        parts::verify_checksum(bytes)?;
        let (delta, mut xor) = envelope.unpack(limits, bounds)?;
        if envelope.is_sparse() {
            xor = decode_sparse(Reader::new(&xor), delta.changed.count() as usize * PAGE)?;
        }
        Ok(Self { xor, ..delta })
    }

    /// Decodes the [tables](Self::tables) into a delta with an empty `xor`.
    fn decode_tables(
        engine: EngineId,
        parent: StateId,
        reader: &mut Reader<'_>,
        limits: &DeltaLimits,
        bounds: &Bounds,
    ) -> Result<Self, DeltaError> {
        Ok(Self {
            engine,
            parent,
            table: TableChange::decode(reader, bounds.mappings_max)?,
            dropped: PageSet::decode(reader, u64::MAX)?,
            changed: PageSet::decode(reader, limits.pages_max)?,
            xor: Vec::new(),
        })
    }

    /// Iterates over the changed pages and their XOR data in ascending order.
    pub fn pages(&self) -> impl Iterator<Item = (u64, &[u8; PAGE])> {
        self.changed.pages().zip(self.xor.as_chunks().0)
    }

    /// Computes the new state's mappings and page set from the parent's.
    ///
    /// # Errors
    /// Fails if the delta does not match the parent, or the resulting state is invalid.
    pub fn apply(
        &self,
        table: &MappingTable,
        present: &PageSet,
        bounds: &Bounds,
    ) -> Result<(MappingTable, PageSet), DeltaError> {
        // Fast path: most runs only write to existing pages.
        let is_in_place = self.table == TableChange::default() && self.dropped.is_empty();
        if is_in_place && present.covers(&self.changed) {
            return Ok((table.clone(), present.clone()));
        }
        let table = self.table.apply(table, bounds)?;
        let undroppable = self
            .dropped
            .difference(present)
            .union(&self.dropped.intersection(&self.changed));
        if let Some(page) = undroppable.pages().next() {
            return Err(DeltaError::NotDroppable { page });
        }
        let present = present.difference(&self.dropped).union(&self.changed);
        match table.first_unmapped(&present) {
            Some(page) => Err(DeltaError::Unmapped { page }),
            None => Ok((table, present)),
        }
    }
}

/// Compresses `bytes` into one zstd frame.
pub(crate) fn pack(bytes: &[u8]) -> Vec<u8> {
    // Reuse the 1 MB context: creating one takes longer than compressing a small delta.
    thread_local! {
        static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::new(
            Compressor::new(COMPRESSION_LEVEL).expect("the compression level is valid"),
        );
    }
    let mut frame = COMPRESSOR
        .with_borrow_mut(|compressor| compressor.compress(bytes))
        .expect("the buffer is sized for the worst case");
    frame.shrink_to_fit();
    frame
}

/// Decompresses zstd frames into at most `bytes_max` bytes.
fn unpack(packed: &[u8], bytes_max: usize) -> Result<Vec<u8>, DeltaError> {
    // Reuse the context, because a restore decodes up to a thousand small deltas.
    thread_local! {
        static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
    }
    let unpacked = DECOMPRESSOR.with_borrow_mut(|it| it.decompress(packed, bytes_max));
    unpacked.map_err(|_| DeltaError::Compression)
}

impl std::fmt::Debug for Delta {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Delta")
            .field("engine", &self.engine)
            .field("parent", &self.parent)
            .field("table", &self.table)
            .field("dropped", &self.dropped)
            .field("changed", &self.changed)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
