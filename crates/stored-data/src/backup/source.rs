//! The location of a backup: its file, and the blobs that it shares with other backups.

use std::path::{Path, PathBuf};

use base::erased::boxed;
use storage::{BlobId, BlobStore as _, ObjectUrl, S3Blobs};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt as _;
use tokio::runtime::Handle;

use super::bucket::connect;
use super::{BLOBS, Error};

/// A backup to read from.
pub struct Source {
    file: PathBuf,
    shared: SharedBlobs,
    // Holds the downloaded copy of the file, which is deleted on drop.
    _copy: Option<TempDir>,
}

/// Where the blobs that are not in the file are stored.
enum SharedBlobs {
    Directory(PathBuf),
    Bucket(S3Blobs),
}

impl Source {
    /// A local backup file, with any shared blobs next to it.
    pub fn file(path: &Path) -> Self {
        let beside = path.parent().unwrap_or(Path::new("."));
        Self {
            file: path.to_owned(),
            shared: SharedBlobs::Directory(beside.join(BLOBS)),
            _copy: None,
        }
    }

    /// Downloads a backup object from a bucket. Its shared blobs are fetched one at a time as they are read.
    ///
    /// # Errors
    /// The object does not exist, the download fails, or the temporary file cannot be written.
    #[boxed]
    pub async fn object(url: &ObjectUrl) -> Result<Self, Error> {
        let (above, name) = url.split();
        let bucket = connect(&above).await;
        let reader = bucket.reader(name).await?;
        let mut reader = reader.ok_or_else(|| Error::NoObject { url: url.clone() })?;
        let copy = super::scratch()?;
        let file = copy.path().join("backup");
        let at = |source| Error::Io {
            path: file.clone(),
            source,
        };
        let mut written = tokio::fs::File::create(&file).await.map_err(at)?;
        while let Some(chunk) = reader.next().await? {
            written.write_all(&chunk).await.map_err(at)?;
        }
        drop(reader);
        written.flush().await.map_err(at)?;
        Ok(Self {
            file,
            shared: SharedBlobs::Bucket(S3Blobs::new(bucket)),
            _copy: Some(copy),
        })
    }

    /// The path of the backup file.
    pub(super) fn path(&self) -> &Path {
        &self.file
    }

    /// Reads a shared blob. Blocks, and must not be called from an async context.
    pub(super) fn shared(&self, id: BlobId) -> Result<Vec<u8>, Error> {
        match &self.shared {
            SharedBlobs::Bucket(blobs) => {
                let got = Handle::current().block_on(blobs.get(id))?;
                got.map(Vec::from).ok_or(Error::Incomplete { id })
            }
            SharedBlobs::Directory(directory) => {
                let name = id.to_string();
                let path = directory.join(&name[..2]).join(&name);
                match std::fs::read(&path) {
                    Ok(bytes) if BlobId::of(&bytes) == id => Ok(bytes),
                    Ok(_) => Err(Error::Beside { id, path }),
                    Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                        Err(Error::Beside { id, path })
                    }
                    Err(source) => Err(Error::Io { path, source }),
                }
            }
        }
    }
}
