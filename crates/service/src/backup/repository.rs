//! A directory of incremental backups. Each file holds a state snapshot and references blobs that are stored only once.
//!
//! ```text
//! backup-INDEX.mcpv8   the state snapshot at a log index, and the ids of its blobs
//! blobs/AB/ABCD…       the blobs
//! LOCK                 locked by the writer
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use cluster::files::{create_directory, sync_directory};
use common::erased::spawn_blocking;
use common::util::record_file::FileError;
use futures::{Stream, StreamExt as _};
use storage::{BlobId, BlobStore as _, LocalBlobs};
use tokio::sync::mpsc;

use super::file::{blob_ids, verify};
use super::splitter::{BackupSplitter, SplitOutput};
use super::{BLOBS, Error, Source, Summary, backup_name, backups_in};

/// Maximum number of chunks buffered for the disk writer.
const CHUNKS_BUFFERED: usize = 4;

/// A directory of backups, locked for exclusive writing.
pub struct Repository {
    directory: PathBuf,
    blobs: Arc<LocalBlobs>,
    _lock: File,
}

impl Repository {
    /// Opens or creates the directory. Blocks while another writer holds the lock.
    ///
    /// # Errors
    /// The directory cannot be created, opened or locked.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        let is_new = !directory.exists();
        create_directory(directory).map_err(at(directory))?;
        if is_new {
            // Backups contain all user data.
            let own = fs::Permissions::from_mode(0o700);
            fs::set_permissions(directory, own).map_err(at(directory))?;
        }
        let path = directory.join("LOCK");
        let lock = File::options().create(true).append(true).open(&path);
        let lock = lock.map_err(at(&path))?;
        lock.lock().map_err(at(&path))?;
        Ok(Self {
            blobs: Arc::new(LocalBlobs::open(&directory.join(BLOBS))?),
            directory: directory.to_owned(),
            _lock: lock,
        })
    }

    /// Lists the stored blobs, which a new backup can omit.
    ///
    /// # Errors
    /// The blob directory cannot be read.
    pub async fn stored_blobs(&self) -> Result<BTreeSet<BlobId>, Error> {
        let listed = self.blobs.list().await?;
        Ok(listed.into_iter().map(|blob| blob.id).collect())
    }

    /// Stores a backup stream and returns the path of its file.
    ///
    /// # Errors
    /// The stream fails or is damaged, or a write fails. No backup file is created.
    pub async fn store<E: From<Error>>(
        &self,
        chunks: impl Stream<Item = Result<Bytes, E>>,
    ) -> Result<PathBuf, E> {
        let (sender, receiver) = mpsc::channel(CHUNKS_BUFFERED);
        let (directory, blobs) = (self.directory.clone(), Arc::clone(&self.blobs));
        let written = spawn_blocking(move || write(&directory, &blobs, receiver));
        let mut chunks = std::pin::pin!(chunks);
        let mut failed = None;
        while let Some(chunk) = chunks.next().await {
            match chunk {
                Ok(chunk) => {
                    if sender.send(chunk).await.is_err() {
                        // The writer has failed. Its error is returned below.
                        break;
                    }
                }
                Err(error) => {
                    failed = Some(error);
                    break;
                }
            }
        }
        drop(sender);
        let written = written.await.expect("writing should not panic");
        match failed {
            Some(error) => Err(error),
            None => Ok(written?),
        }
    }

    /// Verifies a whole backup. A damaged blob is deleted, so that the next backup includes it again. Blocks.
    ///
    /// # Errors
    /// The backup is unreadable, damaged or truncated, or one of its blobs is missing or damaged.
    pub fn verify(&self, path: &Path) -> Result<Summary, Error> {
        let verified = verify(&Source::file(path));
        if let Err(Error::Beside { path, .. }) = &verified {
            // The blob may be missing rather than damaged.
            let _ = fs::remove_file(path);
        }
        verified
    }

    /// Deletes all but the newest `count` backups, and the blobs that only the deleted ones referenced. Blocks.
    ///
    /// # Errors
    /// A file cannot be listed or deleted, or a retained backup cannot be read.
    pub fn prune(&self, count: usize) -> Result<(), Error> {
        let (old, kept) = backups_in(&self.directory, count).map_err(at(&self.directory))?;
        if old.is_empty() {
            return Ok(());
        }
        let mut needed = BTreeSet::new();
        for path in &kept {
            needed.extend(blob_ids(path)?);
        }
        for path in &old {
            fs::remove_file(path).map_err(at(path))?;
        }
        for blob in self.blobs.list_blocking()? {
            if !needed.contains(&blob.id) {
                self.blobs.remove_blocking(&blob.id)?;
            }
        }
        Ok(())
    }
}

fn write(
    directory: &Path,
    blobs: &LocalBlobs,
    mut chunks: mpsc::Receiver<Bytes>,
) -> Result<PathBuf, Error> {
    let unfinished = directory.join("unfinished");
    let mut file = File::create(&unfinished).map_err(at(&unfinished))?;
    let mut sorter = BackupSplitter::new();
    while !sorter.has_ended() {
        match sorter.next()? {
            Some(SplitOutput::File(bytes)) => file.write_all(&bytes).map_err(at(&unfinished))?,
            Some(SplitOutput::Blob(id, bytes)) => blobs.put_blocking(&id, &bytes)?,
            None => match chunks.blocking_recv() {
                Some(chunk) => sorter.push(&chunk),
                None => return Err(FileError::Unread.into()),
            },
        }
    }
    let index = sorter.header().ok_or(FileError::Damaged)?.index;
    file.sync_all().map_err(at(&unfinished))?;
    let path = directory.join(backup_name(index));
    fs::rename(&unfinished, &path).map_err(at(&path))?;
    sync_directory(directory).map_err(at(directory))?;
    Ok(path)
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { path, source }
}
