//! Takes blobs from data directories and backups, without modifying them. All functions block.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use storage::{BlobId, LocalBlobs};

use super::directory::backup_files;
use super::error::at;
use super::file::{extract_blobs, header};
use super::{BLOBS, Error};

/// A place that may have copies of blobs. Its cluster does not matter, because each copy is checked against its hash.
pub(super) struct BlobSource {
    /// A directory with one file for each blob. It need not exist.
    directory: PathBuf,
    backups: Vec<PathBuf>,
}

impl BlobSource {
    pub fn data_directory(path: &Path) -> Self {
        Self {
            directory: path.join(BLOBS),
            backups: Vec::new(),
        }
    }

    /// Accepts a backup, a directory of backups, a data directory, or the blob directory of either.
    pub fn open(path: &Path) -> Result<Self, Error> {
        if !fs::metadata(path).map_err(at(path))?.is_dir() {
            header(path).map_err(|error| error.in_file(path))?;
            return Ok(Self {
                directory: path.with_file_name(BLOBS),
                backups: vec![path.to_owned()],
            });
        }
        let backups = backup_files(path)?;
        let directory = if path.join(BLOBS).is_dir() || !backups.is_empty() {
            path.join(BLOBS)
        } else if (0..=u8::MAX).any(|shard| path.join(format!("{shard:02x}")).is_dir()) {
            path.to_owned()
        } else {
            return Err(Error::NoBlobs {
                path: path.to_owned(),
            });
        };
        Ok(Self { directory, backups })
    }

    /// Copies the `wanted` blobs that are intact here to `into`, and removes them from the set.
    pub fn copy(&self, wanted: &mut BTreeSet<BlobId>, into: &LocalBlobs) -> Result<(), Error> {
        for id in wanted.clone() {
            let name = id.to_string();
            // Another source may have a blob that is unreadable or damaged here.
            if let Ok(bytes) = fs::read(self.directory.join(&name[..2]).join(&name))
                && BlobId::of(&bytes) == id
            {
                into.put_blocking(&id, &bytes)?;
                wanted.remove(&id);
            }
        }
        self.backups
            .iter()
            .try_for_each(|path| extract_blobs(path, wanted, into))
    }
}
