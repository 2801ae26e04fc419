//! The header and trailer around a delta's compressed body.

use super::{
    DIGEST_BYTES, Delta, DeltaError, DeltaLimits, HEADER_BYTES, MAGIC, SPARSE, SPARSE_BYTES_MAX,
    SPARSE_EXTRA_BYTES, TABLES_BYTES_MAX, WHOLE, unpack,
};
use crate::codec::{Malformed, Reader};
use crate::ids::{EngineId, StateId};
use crate::layout::PAGE;
use crate::mapping_table::Bounds;

/// An encoded delta whose header is valid. Its checksum is not verified.
pub struct Envelope<'a> {
    version: u32,
    engine: EngineId,
    parent: StateId,
    body_bytes: u64,
    packed: &'a [u8],
}

impl<'a> Envelope<'a> {
    pub fn open(bytes: &'a [u8]) -> Result<Self, DeltaError> {
        let mut reader = Reader::new(bytes);
        if reader.array::<8>().map_err(|_| DeltaError::Magic)? != MAGIC {
            return Err(DeltaError::Magic);
        }
        let version = u32::from_le_bytes(reader.array()?);
        if ![WHOLE, SPARSE].contains(&version) {
            return Err(DeltaError::Version { version });
        }
        let engine = EngineId(reader.array()?);
        let parent = StateId(reader.array()?);
        let body_bytes = u64::from_le_bytes(reader.array()?);
        let packed_bytes = u64::from_le_bytes(reader.array()?);
        let expected = packed_bytes.saturating_add((HEADER_BYTES + DIGEST_BYTES) as u64);
        if bytes.len() as u64 != expected {
            return Err(DeltaError::Length {
                found: bytes.len() as u64,
                expected,
            });
        }
        Ok(Self {
            version,
            engine,
            parent,
            body_bytes,
            packed: &bytes[HEADER_BYTES..bytes.len() - DIGEST_BYTES],
        })
    }

    pub fn is_sparse(&self) -> bool {
        self.version == SPARSE
    }

    /// Decompresses the body. Returns a delta with an empty `xor`, and its page data in the envelope's format.
    pub fn unpack(
        &self,
        limits: &DeltaLimits,
        bounds: &Bounds,
    ) -> Result<(Delta, Vec<u8>), DeltaError> {
        if self.body_bytes > limits.body_bytes_max {
            return Err(DeltaError::TooLarge {
                body_bytes: self.body_bytes,
                body_bytes_max: limits.body_bytes_max,
            });
        }
        let unpacked_bytes_max = if self.is_sparse() {
            self.body_bytes
                .min((TABLES_BYTES_MAX + SPARSE_BYTES_MAX) as u64)
                + SPARSE_EXTRA_BYTES
        } else {
            self.body_bytes
        };
        let mut body = unpack(self.packed, unpacked_bytes_max as usize)?;
        if !self.is_sparse() && body.len() as u64 != self.body_bytes {
            return Err(DeltaError::Compression);
        }
        let tables = &body[..body.len().min(TABLES_BYTES_MAX)];
        let mut reader = Reader::new(tables);
        let delta = Delta::decode_tables(self.engine, self.parent, &mut reader, limits, bounds)?;
        let tables_bytes = tables.len() - reader.remaining();
        // Cannot overflow: the address space has 2^36 pages.
        let xor_bytes = delta.changed.count() * PAGE as u64;
        if !self.is_sparse() {
            let mut reader = Reader::new(&body[tables_bytes..]);
            reader.take(usize::try_from(xor_bytes).map_err(|_| Malformed::Truncated)?)?;
            reader.end()?;
        } else if delta.is_large() || tables_bytes as u64 + xor_bytes != self.body_bytes {
            return Err(DeltaError::Compression);
        }
        // Reuse the buffer, because a delta that stores a whole image is as large as that image.
        body.drain(..tables_bytes);
        Ok((delta, body))
    }
}
