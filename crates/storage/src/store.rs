//! The interface shared by the local and S3 blob stores.

use std::time::Duration;

use bytes::Bytes;

use super::{BlobError, BlobId};

/// A content-addressed blob store. All implementations pass the same test suite.
pub trait BlobStore: Send + Sync {
    /// Stores `bytes` under `id`, which must be their [`BlobId::of`]. On success the blob survives a power loss, and
    /// its age is reset to zero.
    fn put(&self, id: BlobId, bytes: Bytes) -> impl Future<Output = Result<(), BlobError>> + Send;

    /// Reads a blob and verifies its hash. Returns `None` if it does not exist.
    fn get(&self, id: BlobId) -> impl Future<Output = Result<Option<Bytes>, BlobError>> + Send;

    /// Removes a blob. Succeeds if it does not exist.
    fn remove(&self, id: BlobId) -> impl Future<Output = Result<(), BlobError>> + Send;

    /// Like [`BlobStore::remove`], but leaves the blob and returns false if it was stored within `age_min`.
    fn remove_aged(
        &self,
        id: BlobId,
        age_min: Duration,
    ) -> impl Future<Output = Result<bool, BlobError>> + Send;

    /// Lists all blobs in no particular order.
    fn list(&self) -> impl Future<Output = Result<Vec<StoredBlob>, BlobError>> + Send;

    /// Lists the blobs whose id starts with the byte `shard`, in no particular order.
    fn list_shard(
        &self,
        shard: u8,
    ) -> impl Future<Output = Result<Vec<StoredBlob>, BlobError>> + Send;
}

/// A stored blob's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredBlob {
    /// The blob's id.
    pub id: BlobId,
    /// The size in bytes.
    pub bytes: u64,
    /// Time since the blob was last stored.
    pub age: Duration,
    /// Whether the blob is in a storage class that does not allow reads.
    pub is_cold: bool,
}
