//! Storage for blobs, which are addressed by their SHA-256, on local disk or in S3. Knows nothing of Raft or V8.

mod blob_id;
mod bucket;
mod bucket_client;
mod bucket_error;
mod bucket_health;
mod bucket_listing;
mod bucket_settings;
mod bucket_streams;
mod claim;
mod error;
mod hashed_read;
mod local;
mod object_url;
mod retained_blobs;
mod s3;
mod server_clock;
mod store;
#[cfg(test)]
mod suite;
mod throttling;

pub use self::blob_id::{BlobId, MalformedBlobId};
pub use self::bucket::{Bucket, Object};
pub use self::bucket_error::{BucketError, BucketOperation, Cause};
pub use self::bucket_health::BucketFailure;
pub use self::bucket_streams::{ObjectReader, ObjectWriter};
pub use self::claim::{Claim, ClaimError, ClaimRecord};
pub use self::error::BlobError;
pub use self::local::LocalBlobs;
pub use self::object_url::{MalformedObjectUrl, ObjectUrl};
pub use self::retained_blobs::{RetainedBlobs, RetainedBlobsError};
pub use self::s3::{BucketBlobStatus, S3Blobs};
pub use self::store::{BlobStore, StoredBlob};
