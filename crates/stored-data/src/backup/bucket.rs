//! Backups under an S3 prefix, with the same layout as in a directory. A prefix cannot be locked, so nothing is ever
//! deleted here, and concurrent writers are allowed.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use common::util::record_file::FileError;
use futures::{Stream, StreamExt as _};
use storage::{BlobError, BlobId, BlobStore as _, Bucket, ObjectUrl, ObjectWriter, S3Blobs};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::Error;
use super::names::BackupName;
use super::splitter::{BackupSplitter, SplitOutput};
use crate::archive::is_cluster_prefix;

/// Maximum number of concurrent blob uploads.
const BLOBS_SENT_AT_ONCE: usize = 8;
/// Maximum total size of concurrent blob uploads.
const BYTES_SENT_AT_ONCE: usize = 64 << 20;

/// A bucket prefix that holds backups.
pub struct BucketRepository {
    url: ObjectUrl,
    bucket: Arc<Bucket>,
    blobs: S3Blobs,
}

/// Connects to the prefix at this URL, with the endpoint and credentials from the environment.
pub(super) async fn connect(above: &ObjectUrl) -> Arc<Bucket> {
    Arc::new(Bucket::connect(above.bucket.clone(), above.prefix()).await)
}

impl BucketRepository {
    /// Connects and checks that the bucket is accessible.
    ///
    /// # Errors
    /// The bucket does not exist or is unreachable, access is denied, or a cluster uses the prefix.
    pub async fn open(url: ObjectUrl) -> Result<Self, Error> {
        let bucket = connect(&url).await;
        bucket.check().await.map_err(BlobError::from)?;
        if is_cluster_prefix(&bucket).await? {
            return Err(Error::ClaimedPrefix { url });
        }
        Ok(Self {
            url,
            blobs: S3Blobs::new(Arc::clone(&bucket)),
            bucket,
        })
    }

    /// Whether a prefix holds backups, and no cluster uses it.
    ///
    /// # Errors
    /// Listing the bucket fails.
    pub async fn owns(bucket: &Bucket) -> Result<bool, Error> {
        let objects = bucket.list_top_level().await?;
        Ok(objects
            .iter()
            .any(|object| BackupName::parse(&object.key).is_some())
            && !is_cluster_prefix(bucket).await?)
    }

    /// Lists the readable blobs, which a new backup can omit.
    ///
    /// # Errors
    /// Listing the bucket fails.
    pub async fn stored_blobs(&self) -> Result<BTreeSet<BlobId>, Error> {
        let listed = self.blobs.list().await?;
        let readable = listed.into_iter().filter(|blob| !blob.is_cold);
        Ok(readable.map(|blob| blob.id).collect())
    }

    /// Like [`Self::stored_blobs`], but downloads the blobs and leaves out the damaged ones.
    ///
    /// # Errors
    /// Listing or reading the bucket fails.
    pub async fn intact_blobs(&self) -> Result<BTreeSet<BlobId>, Error> {
        let mut intact = BTreeSet::new();
        for id in self.stored_blobs().await? {
            match self.blobs.get(id).await {
                Ok(found) => intact.extend(found.map(|_| id)),
                Err(BlobError::DamagedInBucket { .. }) => {}
                Err(error) if error.is_cold() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(intact)
    }

    /// Streams a backup into the bucket, without using the disk, and returns its URL.
    ///
    /// # Errors
    /// The stream fails or is damaged, or an upload fails. No backup object is created.
    pub async fn store<E: From<Error>>(
        &self,
        pieces: impl Stream<Item = Result<Bytes, E>>,
    ) -> Result<ObjectUrl, E> {
        let pieces = std::pin::pin!(pieces);
        let mut taking = BackupUpload {
            pieces,
            sorter: BackupSplitter::new(),
            blobs: &self.blobs,
            sending: JoinSet::new(),
            room: Arc::new(Semaphore::new(BYTES_SENT_AT_ONCE)),
        };
        // The header comes first. It determines the object's name and expected size.
        let first = taking.next().await?;
        let header = taking.sorter.header().ok_or(FileError::Damaged);
        let header = header.map_err(Error::from)?;
        let objects = self.bucket.list_top_level().await.map_err(Error::from)?;
        let existing = objects
            .iter()
            .filter_map(|object| BackupName::parse(&object.key));
        // The upload needs its name before it is known whether the backup is partial.
        let name = BackupName::next(existing, header.index, false).to_string();
        let mut writer = self.bucket.writer(&name, header.state_bytes);
        let written = taking.write(first, &mut writer).await;
        if written.is_err() {
            writer.abort().await;
        }
        written.map(|()| self.url.join(&name))
    }
}

/// An incoming backup, whose blobs are uploaded as they arrive.
struct BackupUpload<'a, P> {
    pieces: Pin<&'a mut P>,
    sorter: BackupSplitter,
    blobs: &'a S3Blobs,
    sending: JoinSet<Result<(), BlobError>>,
    /// Limits the bytes being uploaded concurrently.
    room: Arc<Semaphore>,
}

impl<P> BackupUpload<'_, P> {
    /// Uploads the backup file, starting with `first`.
    async fn write<E: From<Error>>(
        &mut self,
        first: Option<Bytes>,
        writer: &mut ObjectWriter<'_>,
    ) -> Result<(), E>
    where
        P: Stream<Item = Result<Bytes, E>>,
    {
        let mut next = first;
        while let Some(bytes) = next {
            writer.write(&bytes).await.map_err(Error::from)?;
            next = self.next().await?;
        }
        writer.finish().await.map_err(Error::from)?;
        Ok(())
    }

    /// Returns the next bytes of the file, or `None` once the file is complete and all of its blobs are uploaded.
    async fn next<E: From<Error>>(&mut self) -> Result<Option<Bytes>, E>
    where
        P: Stream<Item = Result<Bytes, E>>,
    {
        loop {
            match self.sorter.next()? {
                Some(SplitOutput::File(bytes)) => return Ok(Some(bytes)),
                Some(SplitOutput::Blob(id, bytes)) => self.send(id, bytes).await?,
                None if self.sorter.has_ended() => break,
                None => match self.pieces.next().await {
                    Some(chunk) => self.sorter.push(&chunk?),
                    None => return Err(Error::from(FileError::Unread).into()),
                },
            }
        }
        while let Some(sent) = self.sending.join_next().await {
            sent.expect("sending should not panic")
                .map_err(Error::from)?;
        }
        Ok(None)
    }

    async fn send(&mut self, id: BlobId, bytes: Bytes) -> Result<(), Error> {
        // A blob larger than the limit takes all permits and is uploaded alone.
        let wanted = bytes
            .len()
            .clamp(BYTES_SENT_AT_ONCE / BLOBS_SENT_AT_ONCE, BYTES_SENT_AT_ONCE);
        let wanted = u32::try_from(wanted).expect("the limit fits in a u32");
        let capacity = Arc::clone(&self.room).acquire_many_owned(wanted).await;
        let capacity = capacity.expect("the semaphore is never closed");
        while let Some(sent) = self.sending.try_join_next() {
            sent.expect("sending should not panic")?;
        }
        let blobs = self.blobs.clone();
        self.sending.spawn(async move {
            let _room = capacity;
            blobs.put(id, bytes).await
        });
        Ok(())
    }
}
