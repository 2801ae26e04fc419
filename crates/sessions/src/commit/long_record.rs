//! The blob that holds a run's code and reply when either is too long to fit in the commit.

use base::erased::spawn_blocking;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use storage::BlobId;
use stored_data::blobs::CompressedFormat;
use stored_data::internal_error::{RecordError, RecordKey};

use crate::HeapId;

/// Stored as compressed JSON. It is plain if it is too large for that, or was written before 0.6.0.
#[derive(Serialize, Deserialize)]
pub(super) struct LongRecord {
    pub code: String,
    pub reply: String,
}

impl LongRecord {
    /// Returns the blob and its hash.
    pub async fn encode(self) -> (BlobId, Bytes) {
        let encoded = spawn_blocking(move || {
            let json = serde_json::to_vec(&self).expect("two strings always serialize to JSON");
            let blob = CompressedFormat::RECORD.compress(&[&json]).unwrap_or(json);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reads_plain_and_compressed_records() {
        let heap = HeapId([1; 32]);
        let plain = Bytes::from(r#"{"code":"c","reply":"r"}"#);
        let record = LongRecord::decode(heap, plain).await.unwrap();
        let (_, compressed) = record.encode().await;
        assert!(CompressedFormat::RECORD.matches(&compressed));
        let record = LongRecord::decode(heap, compressed).await.unwrap();
        assert_eq!((record.code.as_str(), record.reply.as_str()), ("c", "r"));
    }
}
