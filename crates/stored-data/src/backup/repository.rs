//! A directory of incremental backups. Each file holds a state snapshot and references blobs that are stored only once.
//!
//! ```text
//! backup-NUMBER.mcpv8  the state snapshot at a log index, and the ids of its blobs
//! blobs/AB/ABCD…       the blobs
//! backup-references/   the ids of each backup's blobs, again
//! LOCK                 locked by the writer
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::erased::spawn_blocking;
use base::files::create_directory;
use bytes::Bytes;
use futures::Stream;
use storage::{BlobId, BlobStore as _, LocalBlobs};

use super::error::at;
use super::file::verify;
use super::references::{self, References};
use super::{BLOBS, Error, Source, StoredBackup, Summary, directory};

/// Either of these shows that a directory is a node's.
const NODE_FILES: [&str; 2] = ["node.json", "state/CURRENT"];

fn is_data_directory(directory: &Path) -> bool {
    NODE_FILES.iter().any(|name| directory.join(name).exists())
}

/// A directory of backups, locked for exclusive writing.
pub struct Repository {
    directory: PathBuf,
    blobs: Arc<LocalBlobs>,
    references: References,
    _lock: File,
}

impl Repository {
    /// Opens or creates the directory. Blocks while another writer holds the lock.
    ///
    /// # Errors
    /// The directory is a node's data directory, or cannot be created, opened or locked.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        if is_data_directory(directory) {
            return Err(Error::DataDirectory {
                path: directory.to_owned(),
            });
        }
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
        let references = References::open(directory)?;
        references.refresh()?;
        Ok(Self {
            references,
            blobs: Arc::new(LocalBlobs::open(&directory.join(BLOBS))?),
            directory: directory.to_owned(),
            _lock: lock,
        })
    }

    /// Checks that a directory which is to become a node's holds no incremental backups. Blocks.
    ///
    /// # Errors
    /// It holds some.
    pub fn require_absent(directory: &Path) -> Result<(), Error> {
        // A node's directory may hold self-contained backups.
        let has_shared_blobs = !is_data_directory(directory)
            && directory.join(BLOBS).is_dir()
            && directory::backup_names(directory).is_ok_and(|names| !names.is_empty());
        if has_shared_blobs || directory.join(references::DIRECTORY).is_dir() {
            return Err(Error::BackupDirectory {
                path: directory.to_owned(),
            });
        }
        Ok(())
    }

    async fn stored_blobs(&self) -> Result<BTreeSet<BlobId>, Error> {
        let listed = self.blobs.list().await?;
        Ok(listed.into_iter().map(|blob| blob.id).collect())
    }

    /// Lists the intact blobs, which a new backup can omit, and deletes the damaged ones.
    ///
    /// # Errors
    /// The blob directory cannot be read.
    pub async fn intact_blobs(&self) -> Result<BTreeSet<BlobId>, Error> {
        let mut intact = BTreeSet::new();
        for id in self.stored_blobs().await? {
            match self.blobs.get(id).await {
                Ok(found) => intact.extend(found.map(|_| id)),
                Err(error) => {
                    tracing::warn!(%error, "a blob of the backups is damaged; copying it again")
                }
            }
        }
        self.blobs.remove_damaged().await?;
        Ok(intact)
    }

    /// Stores a backup stream.
    ///
    /// # Errors
    /// The stream fails or is damaged, or a write fails. No backup file is created.
    pub async fn store<E: From<Error>>(
        &self,
        chunks: impl Stream<Item = Result<Bytes, E>>,
    ) -> Result<StoredBackup, E> {
        let blobs = Some(Arc::clone(&self.blobs));
        let stored = directory::store(self.directory.clone(), blobs, chunks).await?;
        let references = self.references.clone();
        let listed = spawn_blocking(move || references.refresh()).await;
        // The backup is valid regardless, and the next one writes the list.
        if let Err(error) = listed.expect("listing a backup's blobs should not panic") {
            tracing::warn!(%error, "cannot record the blobs of a backup");
        }
        Ok(stored)
    }

    /// Verifies a new backup. If one of its blobs is damaged, deletes the backup, which must not count as complete, and
    /// the blob, so that the next backup includes it again. Blocks.
    ///
    /// # Errors
    /// The backup is unreadable, damaged or truncated, or one of its blobs is missing or damaged.
    pub fn verify(&self, backup: &StoredBackup) -> Result<Summary, Error> {
        let verified = verify(&Source::file(&backup.path));
        if let Err(Error::Beside { path, .. }) = &verified {
            // The blob may be missing rather than damaged.
            let _ = fs::remove_file(path);
            fs::remove_file(&backup.path).map_err(at(&backup.path))?;
            self.references.release(&backup.path)?;
        }
        verified
    }

    /// Deletes the backups of the cluster that wrote `latest`, except the newest `count` and the last complete one, and
    /// then their blobs that no other backup references. A blob that no known backup lists is retained for some days first,
    /// because a missing one may need it. Blocks.
    ///
    /// # Errors
    /// A file cannot be listed or deleted, or a retained backup cannot be read.
    pub fn prune(&self, latest: &StoredBackup, count: usize) -> Result<(), Error> {
        self.references.refresh()?;
        let mut deleted = Vec::new();
        let mut outcome = directory::prune(&self.directory, latest, count, &mut deleted);
        let mut released = BTreeSet::new();
        for backup in deleted {
            released.extend(self.references.release(&backup)?);
        }
        released.extend(self.references.release_expired()?);
        let needed = self.references.needed()?;
        let mut unlisted = Vec::new();
        for blob in self.blobs.list_blocking()? {
            if needed.contains(&blob.id) {
                continue;
            }
            if released.contains(&blob.id) {
                outcome = outcome.and(self.blobs.remove_blocking(&blob.id).map_err(Error::from));
            } else {
                unlisted.push(blob.id);
            }
        }
        outcome.and(self.references.retain(&unlisted))
    }
}
