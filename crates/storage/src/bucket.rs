//! A client for the objects under one prefix of an S3 bucket.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aws_sdk_s3::Client;
use aws_sdk_s3::config::retry::{RetryConfig, RetryPartition, TokenBucket};
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::config::{Config, RequestChecksumCalculation, ResponseChecksumValidation};
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_s3::types::ChecksumMode;
use base::erased::{boxed, spawn_blocking};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{Bytes, BytesMut};
use md5::{Digest as _, Md5};
use sha2::{Digest as _, Sha256};

use super::bucket_client::BucketClient;
use super::bucket_error::{BucketError, BucketOperation};
use super::bucket_health::{BucketFailure, Health};
use super::bucket_settings;
use super::server_clock::ServerClock;
use super::throttling::ThrottleBackoff;

/// Maximum number of attempts per request, unless the server throttles it.
pub(super) const ATTEMPTS: u32 = 5;
/// Maximum backoff between attempts. Early retries wait less.
const BACKOFF_MAX: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Base timeout of one attempt.
pub(super) const ATTEMPT_TIMEOUT_BASE: Duration = Duration::from_secs(10);
/// Additional timeout per MiB of request body.
const ATTEMPT_TIMEOUT_PER_MIB: Duration = Duration::from_millis(500);
/// Default part size for multipart uploads.
const PART_BYTES: usize = 32 << 20;
/// An object this new counts as the result of a concurrent upload. It is far less than the age at which one is deleted.
const CONCURRENT_UPLOAD_AGE_MAX: Duration = Duration::from_secs(30);

/// The storage classes whose objects have metadata, but cannot be read.
pub(super) const COLD_STORAGE_CLASSES: [&str; 2] = ["GLACIER", "DEEP_ARCHIVE"];

/// A bucket on S3 or an S3-compatible server. Transient failures are retried with exponential backoff.
#[derive(Debug)]
pub struct Bucket {
    client: BucketClient,
    pub(super) name: String,
    pub(super) prefix: String,
    pub(super) clock: ServerClock,
    health: Health,
    /// Whether the server accepts a SHA-256 checksum header to verify uploads. Not all servers support it.
    takes_sha256: AtomicBool,
    /// Whether the server has answered a deletion with a delete marker.
    is_versioned: AtomicBool,
    /// The part size for multipart uploads. `ObjectWriter` uploads larger objects in parts.
    pub(super) part_bytes: usize,
}

/// An object's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// The key, without the bucket's prefix.
    pub key: String,
    /// The size in bytes.
    pub bytes: u64,
    /// Time since the last write, according to the server's clock.
    pub age: Duration,
    /// The SHA-256 sent with the upload, if the server stored it. Only [`Bucket::head`] requests it.
    pub sha256: Option<Vec<u8>>,
    /// Whether the object must be restored before it can be read, or is only restored for some days. A listing does not
    /// show this for the archive tiers of Intelligent-Tiering.
    pub is_cold: bool,
}

/// The base64 checksum that lets the server verify an upload. Exactly one field is set.
pub(super) struct UploadChecksum {
    pub sha256: Option<String>,
    pub md5: Option<String>,
}

impl Bucket {
    /// Creates a client with credentials, region and endpoint from the standard AWS sources: `AWS_*` environment
    /// variables, the shared configuration files and the instance role. Does not contact the bucket.
    #[boxed]
    pub async fn connect(name: String, prefix: String) -> Self {
        let (config, path_style) = bucket_settings::load().await;
        let mut bucket = Self::new(&config, path_style, name, prefix);
        bucket.client.can_reload = true;
        bucket
    }

    /// Creates a client from an explicit SDK configuration.
    pub fn new(
        config: &aws_config::SdkConfig,
        path_style: bool,
        name: String,
        prefix: String,
    ) -> Self {
        let clock = ServerClock::default();
        let config = aws_sdk_s3::config::Builder::from(config)
            .force_path_style(path_style)
            .retry_config(
                RetryConfig::standard()
                    .with_max_attempts(ATTEMPTS)
                    .with_max_backoff(BACKOFF_MAX),
            )
            // By default the SDK stops retrying after many failures. Remove that quota, so that retries continue for
            // the whole outage.
            .retry_partition(
                RetryPartition::custom("mcp-v8")
                    .token_bucket(TokenBucket::unlimited())
                    .build(),
            )
            .timeout_config(timeout(0))
            // Each upload sets its own checksum. Many servers reject the other checksums that the SDK would add.
            .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
            // Callers verify the hash of everything that they read.
            .response_checksum_validation(ResponseChecksumValidation::WhenRequired)
            .interceptor(clock.clone())
            .build();
        Self {
            client: BucketClient::new(Client::from_conf(config)),
            name,
            prefix,
            clock,
            health: Health::default(),
            takes_sha256: AtomicBool::new(true),
            is_versioned: AtomicBool::new(false),
            part_bytes: PART_BYTES,
        }
    }

    /// Returns the longest-running current failure, if any kind of request is failing.
    pub fn failing(&self) -> Option<BucketFailure> {
        self.health.failing()
    }

    /// Whether the last write failed.
    pub fn fails_to_write(&self) -> bool {
        self.health.fails(BucketOperation::Writing)
    }

    /// Whether a deletion has shown that the bucket retains old versions of its objects.
    pub fn is_versioned(&self) -> bool {
        self.is_versioned.load(Ordering::Relaxed)
    }

    /// Returns the bucket's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Checks that the bucket exists and can be listed.
    ///
    /// # Errors
    /// Fails if the bucket does not exist, access is denied, or the server is unreachable.
    #[boxed]
    pub async fn check(&self) -> Result<(), BucketError> {
        self.send(BucketOperation::Listing, "", |client| {
            let listing = client.list_objects_v2().bucket(&self.name);
            listing.prefix(&self.prefix).max_keys(1).send()
        })
        .await?;
        Ok(())
    }

    /// Uploads an object whose key determines its contents. The server verifies the upload against a checksum.
    ///
    /// Some servers accept only one write per key and second, so a throttled upload also succeeds if another has just
    /// stored the object.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request. The object may still have been written.
    #[boxed]
    pub async fn put(&self, key: &str, bytes: Bytes, sha256: &[u8]) -> Result<(), BucketError> {
        let is_same_upload = |object: Object| {
            object.age <= CONCURRENT_UPLOAD_AGE_MAX
                && object.bytes == bytes.len() as u64
                && object.sha256.is_none_or(|stored| stored == sha256)
        };
        let mut backoff = ThrottleBackoff::new();
        let put = loop {
            match self.put_once(key, &bytes, sha256).await {
                Err(error) if backoff.wait_after(&error).await => {}
                put => break put,
            }
            // The credentials may not allow reads.
            let stored = self.head_once(key).await.unwrap_or_default();
            if stored.is_some_and(is_same_upload) {
                break Ok(());
            }
        };
        self.record_health(BucketOperation::Writing, put)
    }

    /// Uploads an object, and does not retry if the server throttles the request.
    #[boxed]
    pub(super) async fn put_once(
        &self,
        key: &str,
        bytes: &Bytes,
        sha256: &[u8],
    ) -> Result<(), BucketError> {
        loop {
            let proof = self.upload_checksum(bytes, sha256).await;
            let put = self.send_once(BucketOperation::Writing, key, |client| {
                let put = client.put_object().bucket(&self.name);
                let put = put.key(self.key(key)).body(bytes.clone().into());
                let put = put.set_checksum_sha256(proof.sha256.clone());
                let put = put.set_content_md5(proof.md5.clone()).customize();
                let timeouts = Config::builder().timeout_config(timeout(bytes.len()));
                put.config_override(timeouts).send()
            });
            match put.await {
                Ok(_) => return Ok(()),
                Err(error) if proof.sha256.is_some() && error.refuses_sha256() => {
                    self.disable_sha256(&error);
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the checksum to send with `bytes`: SHA-256 if the server supports it, otherwise MD5.
    pub(super) async fn upload_checksum(&self, bytes: &Bytes, sha256: &[u8]) -> UploadChecksum {
        if self.supports_sha256() {
            return UploadChecksum {
                sha256: Some(BASE64_STANDARD.encode(sha256)),
                md5: None,
            };
        }
        let hashed = bytes.clone();
        let md5 = spawn_blocking(move || Md5::digest(&hashed)).await;
        let md5 = md5.expect("hashing does not panic");
        UploadChecksum {
            sha256: None,
            md5: Some(BASE64_STANDARD.encode(md5)),
        }
    }

    pub(super) fn supports_sha256(&self) -> bool {
        self.takes_sha256.load(Ordering::Relaxed)
    }

    /// Records that the server rejects SHA-256 checksums, so that later uploads use MD5.
    pub(super) fn disable_sha256(&self, error: &BucketError) {
        if self.takes_sha256.swap(false, Ordering::Relaxed) {
            tracing::info!(%error, "the S3 server rejects SHA-256 checksums; using Content-MD5 from now on");
        }
    }

    /// Hashes and uploads an object. Use this for objects that are not content-addressed.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request. The object may still have been written.
    pub async fn write(&self, key: &str, bytes: impl Into<Bytes>) -> Result<(), BucketError> {
        let bytes = bytes.into();
        let sha256 = Sha256::digest(&bytes);
        let mut backoff = ThrottleBackoff::new();
        loop {
            match self.put_once(key, &bytes, &sha256).await {
                Err(error) if backoff.wait_after(&error).await => {}
                written => return self.record_health(BucketOperation::Writing, written),
            }
        }
    }

    /// Downloads an object. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request, or the download cannot be completed.
    #[boxed]
    pub async fn get(&self, key: &str) -> Result<Option<Bytes>, BucketError> {
        let Some(mut reader) = self.reader(key).await? else {
            return Ok(None);
        };
        let mut bytes = BytesMut::new();
        while let Some(chunk) = reader.next().await? {
            bytes.extend_from_slice(&chunk);
        }
        Ok(Some(bytes.freeze()))
    }

    /// Fetches an object's metadata. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request.
    pub async fn head(&self, key: &str) -> Result<Option<Object>, BucketError> {
        let mut backoff = ThrottleBackoff::new();
        loop {
            match self.head_once(key).await {
                Err(error) if backoff.wait_after(&error).await => {}
                found => return self.record_health(BucketOperation::Reading, found),
            }
        }
    }

    #[boxed]
    async fn head_once(&self, key: &str) -> Result<Option<Object>, BucketError> {
        let found = self.send_once(BucketOperation::Reading, key, |client| {
            let head = client.head_object().bucket(&self.name).key(self.key(key));
            let head = head.checksum_mode(ChecksumMode::Enabled);
            async move {
                match head.send().await {
                    Ok(found) => Ok(Some(found)),
                    // A HEAD response has no body, so a missing object and a missing bucket look the same.
                    Err(error) => match error.raw_response().map(|raw| raw.status().as_u16()) {
                        Some(404) => Ok(None),
                        _ => Err(error),
                    },
                }
            }
        });
        Ok(found.await?.map(|found| Object {
            key: key.to_owned(),
            bytes: u64::try_from(found.content_length().unwrap_or_default()).unwrap_or(0),
            age: self.clock.since(found.last_modified()),
            // A multipart object has a composite checksum with a part count suffix, which fails to decode here.
            sha256: found
                .checksum_sha256()
                .and_then(|checksum| BASE64_STANDARD.decode(checksum).ok()),
            is_cold: found.archive_status().is_some()
                || found
                    .storage_class()
                    .is_some_and(|class| COLD_STORAGE_CLASSES.contains(&class.as_str())),
        }))
    }

    /// Deletes an object. Succeeds if it does not exist.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request.
    pub async fn remove(&self, key: &str) -> Result<(), BucketError> {
        let removal = self.send(BucketOperation::Removing, key, |client| {
            let removal = client.delete_object().bucket(&self.name);
            removal.key(self.key(key)).send()
        });
        let removed = match removal.await {
            Ok(reply) => {
                self.is_versioned
                    .fetch_or(reply.delete_marker() == Some(true), Ordering::Relaxed);
                Ok(())
            }
            // Some servers report a missing key as an error, although S3 does not.
            Err(BucketError::Refused { code, .. }) if code == "NoSuchKey" => Ok(()),
            Err(error) => Err(error),
        };
        self.record_health(BucketOperation::Removing, removed)
    }

    /// Deletes objects. One that cannot be deleted does not keep the others.
    ///
    /// # Errors
    /// Returns the first failure.
    #[boxed]
    pub async fn remove_all(&self, keys: Vec<String>) -> Result<(), BucketError> {
        let mut first_failure = None;
        for key in keys {
            if let Err(error) = self.remove(&key).await {
                // The failure concerns more than this object.
                if self.check().await.is_err() {
                    return Err(error);
                }
                first_failure.get_or_insert(error);
            }
        }
        first_failure.map_or(Ok(()), Err)
    }

    pub(super) fn key(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }

    pub(super) fn record_health<T>(
        &self,
        doing: BucketOperation,
        went: Result<T, BucketError>,
    ) -> Result<T, BucketError> {
        self.health.record(doing, went)
    }

    /// Sends a request, and repeats it for as long as [`ThrottleBackoff`] allows.
    pub(super) async fn send<T, E, F>(
        &self,
        doing: BucketOperation,
        key: &str,
        request: impl Fn(&Client) -> F,
    ) -> Result<T, BucketError>
    where
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
        F: Future<Output = Result<T, SdkError<E>>>,
    {
        let mut backoff = ThrottleBackoff::new();
        loop {
            let error = match self.send_once(doing, key, &request).await {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            if !backoff.wait_after(&error).await {
                return Err(error);
            }
        }
    }

    /// Sends a request, and repeats it only if the credentials were rejected and have been reloaded.
    async fn send_once<T, E, F>(
        &self,
        doing: BucketOperation,
        key: &str,
        request: impl Fn(&Client) -> F,
    ) -> Result<T, BucketError>
    where
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
        F: Future<Output = Result<T, SdkError<E>>>,
    {
        let mut is_repeated = false;
        loop {
            let sent_at = tokio::time::Instant::now();
            // The SDK's futures are large.
            let reply = Box::pin(request(&self.client.current()));
            let error = match reply.await {
                Ok(reply) => return Ok(reply),
                Err(error) => BucketError::new(&self.name, doing, &self.key(key), error),
            };
            if is_repeated || !self.client.reload_after(&error, sent_at).await {
                return Err(error);
            }
            is_repeated = true;
        }
    }

    pub(super) fn interrupted_error(
        &self,
        key: &str,
        bytes: usize,
        cause: Option<super::Cause>,
    ) -> BucketError {
        BucketError::Broken {
            bucket: self.name.clone(),
            key: self.key(key),
            bytes,
            cause,
        }
    }
}

pub(super) fn timeout(bytes: usize) -> TimeoutConfig {
    let mib = u32::try_from(bytes >> 20).unwrap_or(u32::MAX);
    TimeoutConfig::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(ATTEMPT_TIMEOUT_BASE + ATTEMPT_TIMEOUT_PER_MIB * mib)
        .operation_attempt_timeout(ATTEMPT_TIMEOUT_BASE + ATTEMPT_TIMEOUT_PER_MIB * mib)
        .build()
}
