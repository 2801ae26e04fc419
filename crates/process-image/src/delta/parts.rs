//! Decodes a large delta one zstd frame at a time.

use sha2::{Digest, Sha256};
use zstd::bulk::Decompressor;
use zstd::zstd_safe::{find_frame_compressed_size, get_frame_content_size};

use super::{DIGEST_BYTES, Delta, DeltaError, DeltaLimits, MAGIC, TABLES_BYTES_MAX, WHOLE};
use crate::codec::Reader;
use crate::ids::{EngineId, StateId};
use crate::layout::PAGE;
use crate::mapping_table::Bounds;
use crate::page_set::PageSet;

/// Maximum page data per frame. This is eight times the zstd window, so splitting barely hurts compression.
pub const PART_BYTES: usize = 4 << 20;

/// The pages of a delta that are compressed in one frame.
pub struct Part<'a> {
    pub pages: PageSet,
    frame: &'a [u8],
}

impl Part<'_> {
    /// Decompresses the part's pages into `bytes`, replacing its contents.
    pub fn unpack(
        &self,
        zstd: &mut Decompressor<'_>,
        bytes: &mut Vec<u8>,
    ) -> Result<(), DeltaError> {
        let expected = self.pages.count() as usize * PAGE;
        bytes.clear();
        bytes.reserve(expected);
        match zstd.decompress_to_buffer(self.frame, bytes) {
            Ok(found) if found == expected => Ok(()),
            _ => Err(DeltaError::Compression),
        }
    }
}

/// Splits a multi-frame delta into a `Delta` with an empty `xor` and its compressed parts. The result must not be
/// trusted until [`verify_checksum`] passes. Returns `None` for any other input, which [`Delta::decode`] then decodes or rejects.
pub fn split<'a>(
    bytes: &'a [u8],
    limits: &DeltaLimits,
    bounds: &Bounds,
) -> Option<(Delta, Vec<Part<'a>>)> {
    let mut reader = Reader::new(bytes);
    if reader.array() != Ok(MAGIC) || reader.array() != Ok(WHOLE.to_le_bytes()) {
        return None;
    }
    let (engine, parent) = (
        EngineId(reader.array().ok()?),
        StateId(reader.array().ok()?),
    );
    let body_bytes = u64::from_le_bytes(reader.array().ok()?);
    let packed_bytes = u64::from_le_bytes(reader.array().ok()?);
    let mut packed = reader.take(packed_bytes.try_into().ok()?).ok()?;
    if reader.remaining() != DIGEST_BYTES || body_bytes > limits.body_bytes_max {
        return None;
    }
    let (frame, tables_bytes) = next_frame(&mut packed, TABLES_BYTES_MAX)?;
    let tables = zstd::bulk::decompress(frame, tables_bytes).ok()?;
    let mut reader = Reader::new(&tables);
    let delta = Delta::decode_tables(engine, parent, &mut reader, limits, bounds).ok()?;
    let changed = &delta.changed;
    reader.end().ok()?;
    let (mut parts, mut rest) = (Vec::new(), changed.pages());
    while !packed.is_empty() {
        let (frame, bytes) = next_frame(&mut packed, PART_BYTES)?;
        let pages: PageSet = rest.by_ref().take(bytes / PAGE).collect();
        if pages.is_empty() || pages.count() as usize * PAGE != bytes {
            return None;
        }
        parts.push(Part { pages, frame });
    }
    if rest.count() > 0 || tables.len() as u64 + changed.count() * PAGE as u64 != body_bytes {
        return None;
    }
    Some((delta, parts))
}

/// Verifies the trailing checksum of an encoded delta.
pub fn verify_checksum(bytes: &[u8]) -> Result<(), DeltaError> {
    if Delta::has_valid_checksum(bytes, |summed| Sha256::digest(summed).into()) {
        Ok(())
    } else {
        Err(DeltaError::Checksum)
    }
}

/// Removes the first frame from `packed` and returns it with its declared decompressed size.
fn next_frame<'a>(packed: &mut &'a [u8], bytes_max: usize) -> Option<(&'a [u8], usize)> {
    let bytes = usize::try_from(get_frame_content_size(packed).ok()??).ok()?;
    let frame = packed.split_off(..find_frame_compressed_size(packed).ok()?)?;
    (bytes <= bytes_max).then_some((frame, bytes))
}
