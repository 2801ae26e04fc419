//! Tests for the S3 blob store and bucket client against a local S3 server.

use std::path::Path;

use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_sdk_s3::config::{Credentials, SharedCredentialsProvider};

use super::*;
use crate::{BucketError, Claim, ClaimRecord, suite};

#[path = "../../../../tests/it/support/s3_server.rs"]
#[expect(dead_code, reason = "only the integration tests use the whole module")]
mod s3_server;
use s3_server::{BUCKET, InjectedS3Error, KEY, S3Server, SECRET};

fn bucket(server: &S3Server, name: &str, secret: &str) -> Bucket {
    let credentials = Credentials::new(KEY, secret, None, None, "the test");
    let config = SdkConfig::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::from_static("us-east-1"))
        .endpoint_url(server.url())
        .credentials_provider(SharedCredentialsProvider::new(credentials))
        .build();
    Bucket::new(&config, true, name.to_owned(), "a/".to_owned())
}

async fn start_server(directory: &Path) -> (S3Server, S3Blobs) {
    let server = S3Server::start(directory).await;
    let blobs = S3Blobs::new(Arc::new(bucket(&server, BUCKET, SECRET)));
    (server, blobs)
}

#[tokio::test]
async fn passes_blob_store_suite() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, blobs) = start_server(directory.path()).await;
    suite::blob_store(&blobs).await;
    drop(server);
    let (_server, blobs) = start_server(directory.path()).await;
    suite::after_a_restart(&blobs).await;
}

#[tokio::test]
async fn wrong_bucket_or_secret_is_permanent_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, _) = start_server(directory.path()).await;
    bucket(&server, BUCKET, SECRET).check().await.expect("good");
    let error = bucket(&server, "others", SECRET).check().await;
    let error = error.expect_err("no such bucket");
    assert!(matches!(error, BucketError::NoBucket { .. }), "{error}");
    assert!(error.is_permanent());
    let error = bucket(&server, BUCKET, "wrong").check().await;
    let error = error.expect_err("the secret is wrong");
    assert!(matches!(error, BucketError::Denied { .. }), "{error}");
    assert!(error.is_permanent());
}

#[tokio::test]
async fn retries_transient_failures() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, blobs) = start_server(directory.path()).await;
    let bytes = Bytes::from(vec![1; 1 << 20]);
    let id = BlobId::of(&bytes);
    server.refuse(2);
    blobs.put(id, bytes.clone()).await.expect("stored");
    server.refuse(2);
    assert_eq!(blobs.get(id).await.expect("read"), Some(bytes.clone()));
    server.truncate_responses(2);
    assert_eq!(blobs.get(id).await.expect("read"), Some(bytes));
    assert_eq!(server.faulted_requests(), 6);
    server.truncate_responses(u32::MAX);
    let error = blobs
        .get(id)
        .await
        .expect_err("every download is interrupted");
    assert!(
        matches!(error, BlobError::Bucket(BucketError::Broken { .. })),
        "{error}"
    );
    server.refuse(u32::MAX);
    let error = blobs.get(id).await.expect_err("every request is refused");
    assert!(
        matches!(&error, BlobError::Bucket(BucketError::Unavailable { .. })),
        "{error}"
    );
    drop(server);
    let error = blobs.get(id).await.expect_err("the server has stopped");
    assert!(
        matches!(&error, BlobError::Bucket(it @ BucketError::Unavailable { .. }) if !it.is_permanent()),
        "{error}"
    );
}

#[tokio::test]
async fn retries_every_kind_of_throttled_request() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, blobs) = start_server(directory.path()).await;
    let id = BlobId::of(b"bytes");
    for (status, code) in [(429, "TooManyRequests"), (409, "OperationAborted")] {
        let refusal = InjectedS3Error {
            header: "authorization",
            status,
            code,
            message: "Try again.",
        };
        let throttle = || server.inject_errors(2, refusal);
        throttle();
        let bytes = Bytes::from_static(b"bytes");
        blobs.put(id, bytes.clone()).await.expect("stored");
        throttle();
        assert_eq!(blobs.get(id).await.expect("read"), Some(bytes));
        throttle();
        assert_eq!(blobs.list().await.expect("listed").len(), 1);
        throttle();
        blobs.bucket().write("other", "1").await.expect("written");
        throttle();
        blobs.remove(id).await.expect("removed");
        // The response to a HEAD request has no code.
        if status == 429 {
            throttle();
            let status = blobs.check_metadata(id, 5).await.expect("checked");
            assert_eq!(status, BucketBlobStatus::Missing);
        }
    }
    assert_eq!(server.faulted_requests(), 22);
}

#[tokio::test]
async fn many_nodes_upload_one_blob_to_a_bucket_that_limits_writes_per_key() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, blobs) = start_server(directory.path()).await;
    server.limit_writes_per_key();
    let id = BlobId::of(b"bytes");
    let nodes: Vec<_> = (0..40)
        .map(|_| S3Blobs::new(Arc::new(bucket(&server, BUCKET, SECRET))))
        .collect();
    let uploads = nodes
        .iter()
        .map(|node| node.put(id, Bytes::from_static(b"bytes")));
    futures::future::try_join_all(uploads)
        .await
        .expect("stored");
    assert!(server.faulted_requests() > 0);

    // An old object is written again, because an upload must reset its age.
    let path = directory.path().join(BUCKET).join("a").join(key(id));
    let bytes = Bytes::from_static(b"bytes");
    blobs
        .bucket()
        .write(&key(id), "bytes")
        .await
        .expect("written");
    std::fs::File::open(path)
        .and_then(|file| file.set_modified(std::time::UNIX_EPOCH))
        .expect("backdated");
    blobs.put(id, bytes).await.expect("stored");
    assert!(blobs.list().await.expect("listed")[0].age < Duration::from_secs(3600));
}

#[tokio::test]
async fn concurrent_renewals_write_the_claim_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, _) = start_server(directory.path()).await;
    let period = Duration::from_secs(5);
    let bucket = Arc::new(bucket(&server, BUCKET, SECRET));
    let record = ClaimRecord::new("c".to_owned(), None, period);
    let earlier_process = Claim::new(Arc::clone(&bucket), period);
    earlier_process.write(&record).await.expect("written");
    server.limit_writes_per_key();
    let claim = Claim::new(bucket, period);
    tokio::try_join!(claim.renew("c", 0, false), claim.renew("c", 0, false)).expect("renewed");
    assert_eq!(server.faulted_requests(), 0);
    claim.renew("c", 0, true).await.expect("released");
    assert!(claim.read().await.expect("read").expect("a claim").stopped);
}

#[tokio::test]
async fn detects_damaged_object() {
    let directory = tempfile::tempdir().expect("a directory");
    let (_server, blobs) = start_server(directory.path()).await;
    let id = BlobId::of(b"bytes");
    blobs
        .put(id, b"bytes".as_slice().into())
        .await
        .expect("stored");
    let path = directory.path().join(BUCKET).join("a").join(key(id));
    std::fs::write(path, b"bytez").expect("written");
    let error = blobs.get(id).await.expect_err("damaged");
    assert!(matches!(error, BlobError::DamagedInBucket { .. }));
}

#[tokio::test]
async fn verifies_blob_from_metadata() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, blobs) = start_server(directory.path()).await;
    let id = BlobId::of(b"bytes");
    assert_eq!(
        blobs.check_metadata(id, 5).await.expect("checked"),
        BucketBlobStatus::Missing
    );
    blobs
        .put(id, b"bytes".as_slice().into())
        .await
        .expect("stored");
    assert_eq!(
        blobs.check_metadata(id, 5).await.expect("checked"),
        BucketBlobStatus::Proven
    );
    assert_eq!(
        blobs.check_metadata(id, 6).await.expect("checked"),
        BucketBlobStatus::Different
    );
    // Another client overwrites the object with different data of the same size.
    let other = bucket(&server, BUCKET, SECRET);
    other.write(&key(id), "bytez").await.expect("written");
    assert_eq!(
        blobs.check_metadata(id, 5).await.expect("checked"),
        BucketBlobStatus::Different
    );
}

#[tokio::test]
async fn a_cold_object_is_not_proven() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, blobs) = start_server(directory.path()).await;
    let bytes = Bytes::from_static(b"bytes");
    let id = BlobId::of(&bytes);
    blobs.put(id, bytes).await.expect("stored");
    server.make_cold([format!("a/{}", key(id))]);
    let status = blobs.check_metadata(id, 5).await.expect("checked");
    assert_eq!(status, BucketBlobStatus::Cold);
    assert!(blobs.list().await.expect("listed")[0].is_cold);
    assert!(blobs.get(id).await.expect_err("unreadable").is_cold());
    assert_eq!(blobs.bucket().failing(), None);
}

#[tokio::test]
async fn lists_more_than_one_page() {
    let directory = tempfile::tempdir().expect("a directory");
    let (_server, blobs) = start_server(directory.path()).await;
    let prefix = directory.path().join(BUCKET).join("a");
    std::fs::create_dir_all(prefix.join("folder")).expect("created");
    for name in (0..1001).map(|number| number.to_string()) {
        std::fs::write(prefix.join(name), "").expect("written");
    }
    std::fs::write(prefix.join("folder/object"), "").expect("written");
    let bucket = blobs.bucket();
    assert_eq!(bucket.list("").await.expect("listed").len(), 1002);
    assert_eq!(bucket.list_top_level().await.expect("listed").len(), 1001);
}

/// Backblaze B2, for example, rejects the SHA-256 checksum header.
#[tokio::test]
async fn falls_back_to_md5() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, blobs) = start_server(directory.path()).await;
    server.inject_error(Some(InjectedS3Error {
        header: "x-amz-checksum-sha256",
        status: 400,
        code: "InvalidArgument",
        message: "Unsupported header 'x-amz-checksum-sha256' received for this API call.",
    }));
    for bytes in [b"bytes", b"again"] {
        let bytes = Bytes::from_static(bytes);
        let id = BlobId::of(&bytes);
        blobs.put(id, bytes.clone()).await.expect("stored");
        assert_eq!(blobs.get(id).await.expect("read"), Some(bytes));
        assert_eq!(
            blobs.check_metadata(id, 5).await.expect("checked"),
            BucketBlobStatus::Unproven
        );
    }
    assert_eq!(
        server.faulted_requests(),
        1,
        "the client remembers the fallback"
    );
}

#[tokio::test]
async fn credential_and_region_errors_are_permanent() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, _) = start_server(directory.path()).await;
    let respond = async |status, code| {
        server.inject_error(Some(InjectedS3Error {
            header: "authorization",
            status,
            code,
            message: "expecting 'eu-central-1'",
        }));
        let checked = bucket(&server, BUCKET, SECRET).check().await;
        checked.expect_err("refused")
    };
    let error = respond(400, "ExpiredToken").await;
    assert!(matches!(error, BucketError::Denied { .. }), "{error}");
    for (status, code) in [
        (301, "PermanentRedirect"),
        (400, "AuthorizationHeaderMalformed"),
    ] {
        let error = respond(status, code).await;
        assert!(error.is_permanent(), "{error}");
        assert!(error.to_string().contains("AWS_REGION"), "{error}");
    }
}

/// Uses the smallest part size that S3 allows.
#[tokio::test]
async fn an_object_may_be_larger_than_one_request() {
    let directory = tempfile::tempdir().expect("a directory");
    let (server, _) = start_server(directory.path()).await;
    let mut bucket = bucket(&server, BUCKET, SECRET);
    bucket.part_bytes = 5 << 20;
    let whole: Vec<u8> = (0..(12 << 20) + 3_u32).map(|it| (it >> 3) as u8).collect();
    let mut writer = bucket.writer("large", 0);
    for chunk in whole.chunks(1 << 20) {
        writer.write(chunk).await.expect("taken");
    }
    let written = writer.finish().await.expect("written");
    assert_eq!(written, whole.len() as u64);
    // An interrupted download resumes where it stopped.
    server.truncate_responses(2);
    let read = bucket.get("large").await.expect("read").expect("there");
    assert!(read == whole, "the download differs from the upload");

    let mut writer = bucket.writer("half", 0);
    writer.write(&whole).await.expect("taken");
    writer.abort().await;
    assert_eq!(bucket.head("half").await.expect("asked"), None);
    let left = std::fs::read_dir(directory.path()).expect("read").flatten();
    let left = left.filter(|it| it.file_name().to_string_lossy().contains("upload"));
    assert_eq!(left.count(), 0, "no parts are left");
}
