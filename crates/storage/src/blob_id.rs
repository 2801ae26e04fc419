//! Content-based blob identifiers.

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::digest::{SHA256, digest};
use base::erased::spawn_blocking;
use bytes::Bytes;
use common::util::hex;

/// A blob's id: the SHA-256 of its contents.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BlobId(pub [u8; 32]);

/// The input is not a valid blob id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid blob id: expected 32 bytes (64 hex digits), got {bytes} bytes")]
pub struct MalformedBlobId {
    /// The length of the input in bytes, or half its length if it is hex text.
    pub bytes: usize,
}

impl BlobId {
    /// Computes the id of `bytes`.
    pub fn of(bytes: &[u8]) -> Self {
        // Unlike `sha2`, this library has vector code for CPUs without SHA instructions.
        let hash = digest(&SHA256, bytes);
        Self(hash.as_ref().try_into().expect("a SHA-256 has 32 bytes"))
    }

    /// Like [`BlobId::of`], but hashes large inputs on a blocking thread. Returns the bytes along with the id.
    pub async fn of_large(bytes: Bytes) -> (Self, Bytes) {
        const INLINE_BYTES_MAX: usize = 256 << 10;
        if bytes.len() <= INLINE_BYTES_MAX {
            return (Self::of(&bytes), bytes);
        }
        spawn_blocking(move || (Self::of(&bytes), bytes))
            .await
            .expect("hashing does not panic")
    }
}

impl TryFrom<&[u8]> for BlobId {
    type Error = MalformedBlobId;

    fn try_from(bytes: &[u8]) -> Result<Self, MalformedBlobId> {
        let found = bytes.len();
        let bytes = bytes
            .try_into()
            .map_err(|_| MalformedBlobId { bytes: found })?;
        Ok(Self(bytes))
    }
}

impl FromStr for BlobId {
    type Err = MalformedBlobId;

    fn from_str(text: &str) -> Result<Self, MalformedBlobId> {
        hex::decode_hash(text).map(Self).ok_or(MalformedBlobId {
            bytes: text.len() / 2,
        })
    }
}

impl fmt::Display for BlobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&common::util::hex::encode(&self.0))
    }
}

impl fmt::Debug for BlobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BlobId({self})")
    }
}

impl serde::Serialize for BlobId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> serde::Deserialize<'de> for BlobId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}
