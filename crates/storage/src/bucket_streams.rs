//! Streaming uploads and downloads. An object never has to fit in memory, and may exceed the server's request size
//! limit.

use std::time::Duration;

use aws_sdk_s3::config::Config;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::{ChecksumAlgorithm, CompletedMultipartUpload, CompletedPart};
use base::erased::{boxed, spawn_blocking};
use bytes::{Bytes, BytesMut};
use sha2::{Digest as _, Sha256};

use super::bucket::{ATTEMPT_TIMEOUT_BASE, ATTEMPTS, Bucket, timeout};
use super::bucket_error::{BucketError, BucketOperation, Cause};

/// Target maximum number of parts. S3 allows 10,000, and the margin covers an underestimated object size.
const TARGET_PARTS_MAX: u64 = 9_000;
/// Timeout for the server to assemble the parts of a multipart upload.
const COMPLETE_TIMEOUT: Duration = Duration::from_secs(600);

/// A streaming upload. The object only appears once `finish` succeeds. Call `abort` when abandoning an upload, or the
/// server retains the uploaded parts.
pub struct ObjectWriter<'a> {
    bucket: &'a Bucket,
    key: String,
    part_bytes: usize,
    /// Buffered data that has not been sent yet, at most one part.
    waiting: BytesMut,
    /// The multipart upload id, or `None` while the data fits in a single request.
    upload_id: Option<String>,
    parts: Vec<CompletedPart>,
    bytes: u64,
}

/// A streaming download.
pub struct ObjectReader<'a> {
    bucket: &'a Bucket,
    key: String,
    body: ByteStream,
    /// Number of bytes returned so far.
    bytes: u64,
    /// The object's total size.
    end: u64,
    /// Remaining attempts. Reset whenever data arrives.
    left: u32,
}

impl Bucket {
    /// Starts an upload. `bytes_about` is the estimated size, which determines the part size.
    pub fn writer(&self, key: &str, bytes_about: u64) -> ObjectWriter<'_> {
        let least = usize::try_from(bytes_about / TARGET_PARTS_MAX).unwrap_or(usize::MAX);
        ObjectWriter {
            bucket: self,
            key: key.to_owned(),
            part_bytes: self.part_bytes.max(least),
            waiting: BytesMut::new(),
            upload_id: None,
            parts: Vec::new(),
            bytes: 0,
        }
    }

    /// Starts a download. Returns `None` if the object does not exist.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request.
    #[boxed]
    pub async fn reader<'a>(&'a self, key: &str) -> Result<Option<ObjectReader<'a>>, BucketError> {
        let opened = self.open(key, 0).await;
        let opened = self.record_health(BucketOperation::Reading, opened)?;
        Ok(opened.map(|(body, end)| ObjectReader {
            bucket: self,
            key: key.to_owned(),
            body,
            bytes: 0,
            end,
            left: ATTEMPTS,
        }))
    }

    /// Requests the object from byte offset `from`. Returns the body and its length.
    async fn open(&self, key: &str, from: u64) -> Result<Option<(ByteStream, u64)>, BucketError> {
        let range = (from > 0).then(|| format!("bytes={from}-"));
        let reply = self.send(BucketOperation::Reading, key, |client| {
            let get = client.get_object().bucket(&self.name);
            get.key(self.key(key)).set_range(range.clone()).send()
        });
        match reply.await {
            Ok(got) => {
                let length = u64::try_from(got.content_length().unwrap_or_default()).unwrap_or(0);
                Ok(Some((got.body, length)))
            }
            Err(BucketError::Refused { code, .. }) if code == "NoSuchKey" => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl ObjectReader<'_> {
    /// Returns the next chunk, or `None` at the end. An interrupted download is resumed from the last byte received.
    ///
    /// # Errors
    /// Fails if the download cannot be resumed, or the object was deleted in the meantime.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Bytes>, BucketError> {
        loop {
            // The SDK only retries failures before the first byte, so interruptions of the body are handled here.
            let cause = match tokio::time::timeout(ATTEMPT_TIMEOUT_BASE, self.body.try_next()).await
            {
                Ok(Ok(Some(chunk))) => {
                    self.bytes += chunk.len() as u64;
                    self.left = ATTEMPTS;
                    return Ok(Some(chunk));
                }
                Ok(Ok(None)) if self.bytes >= self.end => return Ok(None),
                Ok(Err(error)) => Some(error.into()),
                Ok(Ok(None)) | Err(_) => None,
            };
            self.left -= 1;
            let opened = match self.left {
                0 => Err(self.interrupted_error(cause)),
                _ => match self.bucket.open(&self.key, self.bytes).await {
                    Err(error @ BucketError::Unavailable { .. }) => {
                        Err(self.interrupted_error(Some(error.into())))
                    }
                    opened => opened,
                },
            };
            let opened = self
                .bucket
                .record_health(BucketOperation::Reading, opened)?;
            let Some((body, left)) = opened else {
                // The object was deleted during the download.
                return Err(self.interrupted_error(None));
            };
            self.body = body;
            self.end = self.bytes + left;
        }
    }

    fn interrupted_error(&self, cause: Option<Cause>) -> BucketError {
        let bytes = usize::try_from(self.bytes).unwrap_or(usize::MAX);
        self.bucket.interrupted_error(&self.key, bytes, cause)
    }
}

impl ObjectWriter<'_> {
    /// Appends data, uploading full parts as they accumulate.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects a part.
    #[boxed]
    pub async fn write(&mut self, chunk: &[u8]) -> Result<(), BucketError> {
        self.waiting.extend_from_slice(chunk);
        while self.waiting.len() > self.part_bytes {
            let part = self.waiting.split_to(self.part_bytes).freeze();
            self.send(part).await?;
        }
        Ok(())
    }

    /// Completes the upload and returns the object's size in bytes.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the upload.
    #[boxed]
    pub async fn finish(&mut self) -> Result<u64, BucketError> {
        let last = std::mem::take(&mut self.waiting).freeze();
        if self.upload_id.is_none() {
            self.bytes = last.len() as u64;
            self.bucket.write(&self.key, last).await?;
            return Ok(self.bytes);
        }
        self.send(last).await?;
        self.complete().await?;
        self.upload_id = None;
        Ok(self.bytes)
    }

    /// Aborts the upload, so that the server does not retain and charge for its parts.
    pub async fn abort(&mut self) {
        let Some(upload_id) = self.upload_id.take() else {
            return;
        };
        let bucket = self.bucket;
        let abort = bucket.send(BucketOperation::Removing, &self.key, |client| {
            let abort = client.abort_multipart_upload().bucket(&bucket.name);
            let abort = abort.key(bucket.key(&self.key));
            abort.upload_id(&upload_id).send()
        });
        if let Err(error) = abort.await {
            tracing::warn!(%error, "cannot abort a multipart upload; its parts remain in the bucket");
        }
    }

    async fn begin(&self) -> Result<String, BucketError> {
        let bucket = self.bucket;
        loop {
            let sha256 = bucket.supports_sha256();
            let created = bucket.send(BucketOperation::Writing, &self.key, |client| {
                let create = client.create_multipart_upload().bucket(&bucket.name);
                let create = create.key(bucket.key(&self.key));
                let algorithm = sha256.then_some(ChecksumAlgorithm::Sha256);
                create.set_checksum_algorithm(algorithm).send()
            });
            match created.await {
                Ok(created) => return Ok(created.upload_id.unwrap_or_default()),
                Err(error) if sha256 && error.refuses_sha256() => bucket.disable_sha256(&error),
                Err(error) => return Err(error),
            }
        }
    }

    async fn send(&mut self, part: Bytes) -> Result<(), BucketError> {
        if self.upload_id.is_none() {
            let started = self.begin().await;
            self.upload_id = Some(
                self.bucket
                    .record_health(BucketOperation::Writing, started)?,
            );
        }
        let sent = self.send_part(&part).await;
        let sent = self.bucket.record_health(BucketOperation::Writing, sent)?;
        self.parts.push(sent);
        self.bytes += part.len() as u64;
        Ok(())
    }

    async fn send_part(&self, part: &Bytes) -> Result<CompletedPart, BucketError> {
        let number = i32::try_from(self.parts.len() + 1).expect("S3 allows at most 10,000 parts");
        let hashed = part.clone();
        let sha256 = spawn_blocking(move || Sha256::digest(&hashed)).await;
        let sha256 = sha256.expect("hashing does not panic");
        let bucket = self.bucket;
        loop {
            let proof = bucket.upload_checksum(part, &sha256).await;
            let sent = bucket.send(BucketOperation::Writing, &self.key, |client| {
                let send = client.upload_part().bucket(&bucket.name);
                let send = send.key(bucket.key(&self.key));
                let send = send.set_upload_id(self.upload_id.clone());
                let send = send.part_number(number).body(part.clone().into());
                let send = send.set_checksum_sha256(proof.sha256.clone());
                let send = send.set_content_md5(proof.md5.clone()).customize();
                let timeouts = Config::builder().timeout_config(timeout(part.len()));
                send.config_override(timeouts).send()
            });
            let sent = sent.await;
            match sent {
                Ok(sent) => {
                    return Ok(CompletedPart::builder()
                        .part_number(number)
                        .set_e_tag(sent.e_tag)
                        .set_checksum_sha256(proof.sha256)
                        .build());
                }
                Err(error) if proof.sha256.is_some() && error.refuses_sha256() => {
                    bucket.disable_sha256(&error);
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn complete(&self) -> Result<(), BucketError> {
        let bucket = self.bucket;
        let completed = bucket.send(BucketOperation::Writing, &self.key, |client| {
            let parts = CompletedMultipartUpload::builder().set_parts(Some(self.parts.clone()));
            let complete = client.complete_multipart_upload().bucket(&bucket.name);
            let complete = complete.key(bucket.key(&self.key));
            let complete = complete.set_upload_id(self.upload_id.clone());
            let complete = complete.multipart_upload(parts.build()).customize();
            let timeouts = timeout(0)
                .to_builder()
                .read_timeout(COMPLETE_TIMEOUT)
                .operation_attempt_timeout(COMPLETE_TIMEOUT);
            let timeouts = Config::builder().timeout_config(timeouts.build());
            complete.config_override(timeouts).send()
        });
        let completed = completed.await.map(drop);
        if let Err(BucketError::Refused { code, .. }) = &completed
            && code == "NoSuchUpload"
        {
            // An earlier attempt may have succeeded and its response been lost.
            let found = bucket.head(&self.key).await?;
            if found.is_some_and(|found| found.bytes == self.bytes) {
                return Ok(());
            }
        }
        bucket.record_health(BucketOperation::Writing, completed)
    }
}
