//! A blob store in an S3 bucket, with one object per blob under `blobs/`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::{BlobError, BlobId, BlobStore, Bucket, StoredBlob};

const FOLDER: &str = "blobs/";

/// A blob store in an S3 bucket. Cheap to clone.
#[derive(Clone, Debug)]
pub struct S3Blobs {
    bucket: Arc<Bucket>,
}

impl S3Blobs {
    /// Creates a store backed by `bucket`.
    pub fn new(bucket: Arc<Bucket>) -> Self {
        Self { bucket }
    }
}

impl BlobStore for S3Blobs {
    async fn put(&self, id: BlobId, bytes: Bytes) -> Result<(), BlobError> {
        Ok(self.bucket.put(&key(id), bytes, &id.0).await?)
    }

    async fn get(&self, id: BlobId) -> Result<Option<Bytes>, BlobError> {
        let Some(bytes) = self.bucket.get(&key(id)).await? else {
            return Ok(None);
        };
        let (found, bytes) = BlobId::of_large(bytes).await;
        if found != id {
            let bytes = bytes.len();
            return Err(BlobError::DamagedInBucket { id, bytes });
        }
        Ok(Some(bytes))
    }

    async fn remove(&self, id: BlobId) -> Result<(), BlobError> {
        Ok(self.bucket.remove(&key(id)).await?)
    }

    async fn remove_aged(&self, id: BlobId, age_min: Duration) -> Result<bool, BlobError> {
        // A bucket cannot be locked, so a concurrent write can slip in between the age check and the removal.
        let stored = self.bucket.head(&key(id)).await?;
        if stored.is_some_and(|blob| blob.age < age_min) {
            return Ok(false);
        }
        self.remove(id).await?;
        Ok(true)
    }

    async fn list(&self) -> Result<Vec<StoredBlob>, BlobError> {
        self.list_folder(FOLDER).await
    }

    async fn list_shard(&self, shard: u8) -> Result<Vec<StoredBlob>, BlobError> {
        self.list_folder(&format!("{FOLDER}{shard:02x}/")).await
    }
}

impl S3Blobs {
    async fn list_folder(&self, folder: &str) -> Result<Vec<StoredBlob>, BlobError> {
        let stored = self.bucket.list(folder).await?.into_iter();
        let stored = stored.filter_map(|object| {
            let (_, name) = object.key.rsplit_once('/')?;
            Some(StoredBlob {
                id: name.parse().ok().filter(|id| key(*id) == object.key)?,
                bytes: object.bytes,
                age: object.age,
                is_cold: object.is_cold,
            })
        });
        Ok(stored.collect())
    }
}

/// What an object's metadata shows about a blob, without downloading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketBlobStatus {
    /// The object does not exist.
    Missing,
    /// The object's size or checksum does not match the blob.
    Different,
    /// The object is in a storage class that does not allow reads.
    Cold,
    /// The checksum that the server verified on upload matches the blob id.
    Proven,
    /// The size matches, but the server has no SHA-256 for the object.
    Unproven,
}

impl S3Blobs {
    /// Returns the underlying bucket.
    pub fn bucket(&self) -> &Bucket {
        &self.bucket
    }

    /// Compares an object's metadata with the blob's id and its expected size, `bytes`.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request.
    pub async fn check_metadata(
        &self,
        id: BlobId,
        bytes: u64,
    ) -> Result<BucketBlobStatus, BlobError> {
        let Some(found) = self.bucket.head(&key(id)).await? else {
            return Ok(BucketBlobStatus::Missing);
        };
        Ok(match found.sha256 {
            _ if found.bytes != bytes => BucketBlobStatus::Different,
            _ if found.is_cold => BucketBlobStatus::Cold,
            Some(sha256) if sha256 == id.0 => BucketBlobStatus::Proven,
            Some(_) => BucketBlobStatus::Different,
            None => BucketBlobStatus::Unproven,
        })
    }
}

/// Shards keys by the first two hex digits, so that people browsing the bucket see the same layout as on disk.
fn key(id: BlobId) -> String {
    let name = id.to_string();
    format!("{FOLDER}{}/{name}", &name[..2])
}

#[cfg(test)]
mod tests;
