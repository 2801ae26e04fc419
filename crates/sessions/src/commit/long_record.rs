//! The blob that holds a run's code and reply when either is too long to fit in the commit.

use base::erased::spawn_blocking;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use storage::BlobId;
use stored_data::blobs::{CompressedFormat, PackEncoding};
use stored_data::internal_error::{RecordError, RecordKey};

use crate::HeapId;

/// Stored as JSON, which may be compressed.
#[derive(Serialize, Deserialize)]
pub(super) struct LongRecord {
    pub code: String,
    pub reply: String,
}

impl LongRecord {
    /// Returns the blob and its hash.
    pub async fn encode(self, encoding: PackEncoding) -> (BlobId, Bytes) {
        let encoded = spawn_blocking(move || {
            let json = serde_json::to_vec(&self).expect("two strings always serialize to JSON");
            let blob = match encoding {
                PackEncoding::Plain => json,
                PackEncoding::Compressed => {
                    CompressedFormat::RECORD.compress(&[&json]).unwrap_or(json)
                }
            };
            (BlobId::of(&blob), blob.into())
        });
        encoded.await.expect("encoding does not panic")
    }

    /// Decodes the record of `heap`.
    pub async fn decode(heap: HeapId, blob: Bytes) -> Result<Self, RecordError> {
        let decoded = spawn_blocking(move || {
            let json = CompressedFormat::RECORD
                .decompress(&blob)
                .map_or(blob, Bytes::from);
            RecordKey::Commit(&heap.0).json("record_blob", &json)
        });
        decoded.await.expect("decoding does not panic")
    }
}
