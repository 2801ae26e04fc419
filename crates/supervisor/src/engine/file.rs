//! The file format of an engine.
//!
//! All numbers are little-endian.
//!
//! ```text
//! engine  "mcpv8eng"  version u32  facts_bytes u32  facts (JSON)  part (program)  part (base image)
//! part    bytes u64  zstd
//! ```
//!
//! The engine id identifies the parts: it is a hash over all of them.

use std::borrow::Cow;
use std::io::{self, Read as _};
use std::sync::Arc;

use bytes::Bytes;
use process_image::base::{engine_id, pack};

use super::node_binary;
use crate::{Engine, EngineError, EngineMetadata};

const MAGIC: [u8; 8] = *b"mcpv8eng";
const VERSION: u32 = 1;
/// Maximum decompressed size of an executable or a base image.
const PART_BYTES_MAX: u64 = 256 << 20;

impl Engine {
    /// Returns the compressed executable and base image. Blocks to compress a part that was not loaded in that form.
    ///
    /// # Errors
    /// Reading the executable or compressing a part failed for lack of memory.
    pub fn packed_parts(&self) -> io::Result<[Bytes; 2]> {
        let to_bytes = |packed: &Cow<'static, [u8]>| match packed {
            Cow::Borrowed(embedded) => node_binary::release_after_use(embedded),
            Cow::Owned(bytes) => Bytes::copy_from_slice(bytes),
        };
        let program = match &self.packed_program {
            Some(packed) => to_bytes(packed),
            None => pack(&self.program_bytes()?)?.into(),
        };
        let base_image = match &self.packed_base_image {
            Some(packed) => to_bytes(packed),
            None => pack(self.base_bytes())?.into(),
        };
        Ok([program, base_image])
    }

    /// Serializes the engine in the format that [`Engine::from_file_bytes`] reads.
    ///
    /// # Errors
    /// Reading the executable or compressing a part failed for lack of memory.
    pub fn to_file_bytes(&self) -> io::Result<Vec<u8>> {
        let facts = serde_json::to_vec(self.facts()).expect("plain data serializes to JSON");
        let mut bytes = Vec::new();
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        let length = u32::try_from(facts.len()).expect("the engine metadata is small");
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(&facts);
        for part in self.packed_parts()? {
            bytes.extend_from_slice(&(part.len() as u64).to_le_bytes());
            bytes.extend_from_slice(&part);
        }
        Ok(bytes)
    }

    /// Loads an engine from the contents of an engine file.
    ///
    /// # Errors
    /// The file is not a valid engine, or this CPU cannot run it.
    pub fn from_file_bytes(bytes: &[u8]) -> Result<Arc<Self>, EngineError> {
        let malformed = || EngineError::Malformed { part: "file" };
        let mut rest = bytes;
        let take = |rest: &mut &[u8], length: u64| {
            let length = usize::try_from(length)
                .ok()
                .filter(|it| *it <= rest.len())?;
            let (taken, left) = rest.split_at(length);
            *rest = left;
            Some(taken.to_vec())
        };
        let magic = take(&mut rest, MAGIC.len() as u64).ok_or_else(malformed)?;
        let mut number = |bytes: u64| {
            let mut number = [0; 8];
            let taken = take(&mut rest, bytes).ok_or_else(malformed)?;
            number[..taken.len()].copy_from_slice(&taken);
            Ok::<_, EngineError>(u64::from_le_bytes(number))
        };
        if magic != MAGIC || number(4)? != u64::from(VERSION) {
            return Err(malformed());
        }
        let length = number(4)?;
        let facts = take(&mut rest, length).ok_or_else(malformed)?;
        let facts: EngineMetadata = serde_json::from_slice(&facts).map_err(|_| malformed())?;
        let mut part = |name| {
            let length = take(&mut rest, 8).ok_or_else(malformed)?;
            let length = length.try_into().map_err(|_| malformed())?;
            let packed = take(&mut rest, u64::from_le_bytes(length)).ok_or_else(malformed)?;
            let bytes = unpack(&packed).map_err(|_| EngineError::Malformed { part: name })?;
            Ok::<_, EngineError>((bytes, Cow::Owned(packed)))
        };
        let (program, packed_program) = part("program")?;
        let (base_image, packed_base_image) = part("base image")?;
        let id = engine_id(&program, &base_image, &facts.v8_flags);
        Ok(Arc::new(Self {
            packed_program: Some(packed_program),
            packed_base_image: Some(packed_base_image),
            ..Self::load_with_id(id, facts, &program, base_image)?
        }))
    }
}

/// Decompresses the output of [`pack`]. Output beyond 256 MiB is truncated.
///
/// # Errors
/// The data is damaged.
pub fn unpack(packed: &[u8]) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let decoder = zstd::Decoder::new(packed)?;
    decoder.take(PART_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn embedded_executable_is_not_compressed_again() {
        let built = embedded_engine::built();
        let engine = Engine::embedded(built).expect("load the embedded engine");
        let [program, _] = engine.packed_parts().expect("enough memory");
        assert_eq!(program.as_ptr(), built.packed_program.as_ptr());
    }

    #[test]
    fn engine_file_round_trips_and_detects_damage() {
        let engine = Engine::embedded(embedded_engine::built()).expect("load the embedded engine");
        let bytes = engine.to_file_bytes().expect("serialize the engine");
        let again = Engine::from_file_bytes(&bytes).expect("parse the engine file");
        assert_eq!(again.id(), engine.id());
        assert_eq!(again.facts(), engine.facts());
        for index in [0, 9, 20, bytes.len() - 1] {
            let mut wrong = bytes.clone();
            wrong[index] ^= 1;
            // A flipped bit in the metadata may yield a valid engine, but one with a different id.
            let read = Engine::from_file_bytes(&wrong);
            assert!(read.is_err() || read.is_ok_and(|it| it.id() != engine.id()));
            assert!(Engine::from_file_bytes(&bytes[..index]).is_err());
        }
    }
}
