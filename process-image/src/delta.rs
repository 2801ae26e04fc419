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

pub(crate) mod parts;

const MAGIC: [u8; 8] = *b"mcpv8dlt";
/// Pages as they are.
const WHOLE: u32 = 1;
/// Pages without their zeros.
const SPARSE: u32 = 2;
const HEADER_BYTES: usize = 8 + 4 + 32 + 32 + 8 + 8;
/// Where the header says how long the body is.
const BODY_LENGTH_AT: usize = 8 + 4 + 32 + 32;
const DIGEST_BYTES: usize = 32;
/// The most bytes of a body that say what changes: as much as an image has for its tables. In
/// memory they take eight times as much, so the limit of the whole body is not enough.
const TABLES_BYTES_MAX: usize = 4 << 20;
/// Fast, and small enough: most of a delta is zeros.
const COMPRESSION_LEVEL: i32 = 1;
/// So many bytes of pages are worth their zeros being left out: what a small run changes is words here and there in
/// some fifty pages, and to compress these takes as long as to read them. More is read in place.
const SPARSE_BYTES_MAX: usize = 4 << 20;
/// By so much a body without zeros may be longer than with them: its first numbers may stand for none.
const SPARSE_EXTRA_BYTES: u64 = 8;

/// By how much a state differs from its parent.
///
/// As bytes, with numbers little-endian:
///
/// | offset | bytes | |
/// |---|---|---|
/// | 0 | 8 | `mcpv8dlt` |
/// | 8 | 4 | version, 1 or 2 |
/// | 12 | 32 | engine |
/// | 44 | 32 | the parent's state |
/// | 76 | 8 | length of the body, as version 1 has it |
/// | 84 | 8 | length of the body as it stands here, compressed with zstd |
/// | 92 | | the body, compressed |
/// | end − 32 | 32 | SHA-256 of everything before |
///
/// The body, with numbers as LEB128 in their shortest form: the change of the mapping table (how many of
/// the parent's mappings are gone, each as the gap to the one before it; the new ones), the pages that
/// are gone, the pages that changed, and for each of these, ascending, 4,096 bytes to be XORed with
/// the parent's page, or with zeros where the parent has none.
///
/// In version 1 the compressed body is written as several frames, one for the tables and one for each 4 MiB of pages at
/// most. To zstd that is the same as one, and who knows of it can take each by itself.
///
/// In version 2 the bytes of the pages are told as words of eight bytes, over and over until all are: how many are
/// zeros, how many follow that are not, and these.
#[derive(Clone, PartialEq, Eq)]
pub struct Delta {
    /// Whose states these are.
    pub engine: EngineId,
    /// The state to which it applies.
    pub parent: StateId,
    /// How the mappings change.
    pub table: TableChange,
    /// Pages that the parent has and this state has not.
    pub dropped: PageSet,
    /// Pages that are new or have other contents.
    pub changed: PageSet,
    /// Their contents XOR the parent's, one after the other.
    pub xor: Vec<u8>,
}

/// A delta as bytes.
pub(crate) struct Hashed {
    pub bytes: Vec<u8>,
    /// Of all of them.
    pub sha256: [u8; 32],
}

/// How one table of mappings becomes another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableChange {
    /// Which of the parent's mappings are gone: ascending indexes from 0.
    pub removed: Vec<usize>,
    /// What is there instead, sorted and disjoint.
    pub added: Vec<Mapping>,
}

/// What a delta may cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeltaLimits {
    /// The most bytes of its body, before compression.
    pub body_bytes_max: u64,
    /// The most pages that change.
    pub pages_max: u64,
}

/// Why bytes are no delta, or a delta does not apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeltaError {
    /// It does not begin like one.
    #[error("this is no delta")]
    Magic,
    /// Another version of the format.
    #[error("format {version}; this build reads formats {WHOLE} and {SPARSE}")]
    Version {
        /// Its version.
        version: u32,
    },
    /// It is cut, or something is left over.
    #[error("{found} bytes where its header says {expected}")]
    Length {
        /// What there is.
        found: u64,
        /// What there should be.
        expected: u64,
    },
    /// The checksum is another.
    #[error("the checksum is wrong")]
    Checksum,
    /// The body is over the limit.
    #[error("{body_bytes} bytes, more than {body_bytes_max}")]
    TooLarge {
        /// How long it is.
        body_bytes: u64,
        /// The limit.
        body_bytes_max: u64,
    },
    /// The body can't be decompressed to what the header says.
    #[error("the body can't be decompressed")]
    Compression,
    /// The body can't be read.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// A set of pages can't be read.
    #[error(transparent)]
    Pages(#[from] PageSetError),
    /// The mappings are refused.
    #[error(transparent)]
    Mappings(#[from] MappingError),
    /// A mapping is to go that the parent does not have.
    #[error("mapping {index} of the parent is to go, but it has {mappings}")]
    NoSuchMapping {
        /// Which one.
        index: u64,
        /// How many there are.
        mappings: usize,
    },
    /// A page is to go that the parent does not have, or that changes too.
    #[error("page {page:#x} is to go, but is not there or changes too")]
    NotDroppable {
        /// Which one.
        page: u64,
    },
    /// A page lies in no mapping.
    #[error("page {page:#x} is not mapped")]
    Unmapped {
        /// Which one.
        page: u64,
    },
}

impl TableChange {
    /// What makes `to` of `from`.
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

    /// The table that `from` becomes.
    ///
    /// # Errors
    /// When `from` lacks what is to go, or the result breaks a rule of `bounds`.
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
    /// The bytes.
    ///
    /// # Panics
    /// When `xor` is not as long as `changed` says.
    pub fn encode(&self) -> Vec<u8> {
        self.hashed().bytes
    }

    pub(crate) fn hashed(&self) -> Hashed {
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
        let mut body = self.tables();
        let tables_bytes = body.len();
        put_sparse(&self.xor, &mut body);
        self.framed(SPARSE, tables_bytes, vec![pack(&body)])
    }

    /// Whether it is encoded in parts.
    pub(crate) fn is_large(&self) -> bool {
        self.changed.count() > (SPARSE_BYTES_MAX / PAGE) as u64
    }

    /// The bytes of one whose pages are not in `xor`, but [packed](pack) already.
    pub(crate) fn encode_parts(&self, mut frames: Vec<Vec<u8>>) -> Hashed {
        let tables = self.tables();
        frames.insert(0, pack(&tables));
        self.framed(WHOLE, tables.len(), frames)
    }

    fn framed(&self, version: u32, tables_bytes: usize, frames: Vec<Vec<u8>>) -> Hashed {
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
        // The checksum and the hash by which the bytes are kept begin alike: one pass makes both.
        let summed = Sha256::new_with_prefix(&bytes);
        let digest = summed.clone().finalize();
        bytes.extend_from_slice(&digest);
        let sha256 = summed.chain_update(digest).finalize().into();
        Hashed { bytes, sha256 }
    }

    /// What stands in the body before the pages.
    fn tables(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.table.encode(&mut bytes);
        self.dropped.encode(&mut bytes);
        self.changed.encode(&mut bytes);
        bytes
    }

    /// How much memory it takes to read these bytes, as they say themselves; nothing where they are no delta.
    pub fn memory_bytes(bytes: &[u8]) -> u64 {
        let length = bytes.get(BODY_LENGTH_AT..).and_then(<[u8]>::first_chunk);
        length.map_or(0, |length| u64::from_le_bytes(*length))
    }

    /// Reads and checks the bytes of a delta.
    ///
    /// # Errors
    /// Whatever is wrong with them; nothing over the limits is allocated before that is known.
    pub fn decode(bytes: &[u8], limits: &DeltaLimits, bounds: &Bounds) -> Result<Self, DeltaError> {
        let mut reader = Reader::new(bytes);
        if reader.array::<8>().map_err(|_| DeltaError::Magic)? != MAGIC {
            return Err(DeltaError::Magic);
        }
        let version = u32::from_le_bytes(reader.array()?);
        if ![WHOLE, SPARSE].contains(&version) {
            return Err(DeltaError::Version { version });
        }
        let (engine, parent) = (EngineId(reader.array()?), StateId(reader.array()?));
        let body_bytes = u64::from_le_bytes(reader.array()?);
        let packed_bytes = u64::from_le_bytes(reader.array()?);
        let expected = packed_bytes.saturating_add((HEADER_BYTES + DIGEST_BYTES) as u64);
        if bytes.len() as u64 != expected {
            return Err(DeltaError::Length {
                found: bytes.len() as u64,
                expected,
            });
        }
        let (summed, digest) = bytes.split_at(bytes.len() - DIGEST_BYTES);
        if Sha256::digest(summed).as_slice() != digest {
            return Err(DeltaError::Checksum);
        }
        if body_bytes > limits.body_bytes_max {
            let body_bytes_max = limits.body_bytes_max;
            return Err(DeltaError::TooLarge {
                body_bytes,
                body_bytes_max,
            });
        }
        let unpacked_bytes_max = match version {
            WHOLE => body_bytes,
            _ => body_bytes.min((TABLES_BYTES_MAX + SPARSE_BYTES_MAX) as u64) + SPARSE_EXTRA_BYTES,
        };
        let mut body = unpack(&summed[HEADER_BYTES..], unpacked_bytes_max as usize)?;
        if version == WHOLE && body.len() as u64 != body_bytes {
            return Err(DeltaError::Compression);
        }
        let tables = &body[..body.len().min(TABLES_BYTES_MAX)];
        let mut reader = Reader::new(tables);
        let table = TableChange::decode(&mut reader, bounds.mappings_max)?;
        let dropped = PageSet::decode(&mut reader, u64::MAX)?;
        let changed = PageSet::decode(&mut reader, limits.pages_max)?;
        let tables_bytes = tables.len() - reader.left();
        // No overflow: the address space has 2^36 pages.
        let xor_bytes = changed.count() * PAGE as u64;
        let mut reader = Reader::new(&body[tables_bytes..]);
        let xor = if version == WHOLE {
            reader.take(usize::try_from(xor_bytes).map_err(|_| Malformed::Truncated)?)?;
            reader.end()?;
            // In place: an image's body is as large as the image.
            body.drain(..tables_bytes);
            body
        } else {
            if xor_bytes > SPARSE_BYTES_MAX as u64 || tables_bytes as u64 + xor_bytes != body_bytes
            {
                return Err(DeltaError::Compression);
            }
            sparse(reader, xor_bytes as usize)?
        };
        Ok(Self {
            engine,
            parent,
            table,
            dropped,
            changed,
            xor,
        })
    }

    /// The changed pages with their bytes, ascending.
    pub fn pages(&self) -> impl Iterator<Item = (u64, &[u8; PAGE])> {
        self.changed.pages().zip(self.xor.as_chunks().0)
    }

    /// The mappings and pages of the state that it makes of a parent's.
    ///
    /// # Errors
    /// When it does not fit the parent, or leads to a state that can't be.
    pub fn apply(
        &self,
        table: &MappingTable,
        present: &PageSet,
        bounds: &Bounds,
    ) -> Result<(MappingTable, PageSet), DeltaError> {
        // Most runs write to pages that are there, and do nothing else.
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

/// One frame of zstd.
pub(crate) fn pack(bytes: &[u8]) -> Vec<u8> {
    // A context is a megabyte that a small delta would spend more time on than on itself.
    thread_local! {
        static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::new(
            Compressor::new(COMPRESSION_LEVEL).expect("the level is one that there is"),
        );
    }
    let mut frame = COMPRESSOR
        .with_borrow_mut(|compressor| compressor.compress(bytes))
        .expect("the buffer is made for the worst case");
    frame.shrink_to_fit();
    frame
}

/// What frames of zstd hold, which may be so many bytes.
fn unpack(packed: &[u8], bytes_max: usize) -> Result<Vec<u8>, DeltaError> {
    // As for packing: a restore has up to a thousand small ones.
    thread_local! {
        static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
    }
    let unpacked = DECOMPRESSOR.with_borrow_mut(|it| it.decompress(packed, bytes_max));
    unpacked.map_err(|_| DeltaError::Compression)
}

/// Appends the bytes of pages without their zeros.
fn put_sparse(pages: &[u8], bytes: &mut Vec<u8>) {
    let words = pages.as_chunks::<8>().0;
    let mut rest = words;
    while !rest.is_empty() {
        let zeros = leading_zeros(rest);
        rest = &rest[zeros..];
        let others = rest.iter().take_while(|word| !is_zero(word)).count();
        put_number(bytes, zeros as u64);
        put_number(bytes, others as u64);
        bytes.extend_from_slice(rest[..others].as_flattened());
        rest = &rest[others..];
    }
}

/// How many words are zeros before the first that is not. Most are, so many are looked at at once.
fn leading_zeros(words: &[[u8; 8]]) -> usize {
    let blocks = words.as_chunks::<8>().0.iter();
    let bits = |block: &[[u8; 8]; 8]| {
        block
            .iter()
            .fold(0, |bits, it| bits | u64::from_ne_bytes(*it))
    };
    let passed = 8 * blocks.take_while(|block| bits(block) == 0).count();
    let rest = words[passed..].iter();
    passed + rest.take_while(|word| is_zero(word)).count()
}

fn is_zero(word: &[u8; 8]) -> bool {
    u64::from_ne_bytes(*word) == 0
}

/// Reads what [`put_sparse`] wrote: so many bytes, and nothing behind them.
fn sparse(mut reader: Reader<'_>, pages_bytes: usize) -> Result<Vec<u8>, DeltaError> {
    let mut pages = vec![0; pages_bytes];
    let mut rest = &mut pages[..];
    while !rest.is_empty() {
        let (zeros, others) = (reader.number()?, reader.number()?);
        let words = (rest.len() / 8) as u64;
        if zeros > words || others > words - zeros || zeros + others == 0 {
            return Err(DeltaError::Compression);
        }
        let (told, after) = rest.split_at_mut((zeros + others) as usize * 8);
        told[zeros as usize * 8..].copy_from_slice(reader.take(others as usize * 8)?);
        rest = after;
    }
    reader.end()?;
    Ok(pages)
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
