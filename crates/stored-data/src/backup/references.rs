//! A second record of the blobs that each incremental backup needs. A backup file that was moved away or deleted by
//! mistake therefore does not make its blobs look unused. All functions block.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::files::{create_directory, sync_directory};
use common::util::clock::now_ms;
use storage::BlobId;

use super::Error;
use super::directory::{backup_files, file_names};
use super::error::at;
use super::file::blob_ids;

/// The directory of the lists, next to the backup files.
pub(super) const DIRECTORY: &str = "backup-references";
/// Follows the name of a backup file in the name of its list.
const LIST_SUFFIX: &str = ".blobs";
/// Ends the name of a list that belongs to no present backup.
const MISSING_SUFFIX: &str = ".missing";
/// How long the blobs of a missing backup are retained.
const MISSING_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// The lists of a locked directory of backups. Each has one blob id per line.
#[derive(Clone)]
pub(super) struct References {
    repository: PathBuf,
    directory: PathBuf,
}

impl References {
    pub fn open(repository: &Path) -> Result<Self, Error> {
        let directory = repository.join(DIRECTORY);
        create_directory(&directory).map_err(at(&directory))?;
        Ok(Self {
            repository: repository.to_owned(),
            directory,
        })
    }

    /// Writes the lists that are absent, and starts the retention period of the backups that have disappeared.
    pub fn refresh(&self) -> Result<(), Error> {
        let mut expected = BTreeSet::new();
        for backup in backup_files(&self.repository)? {
            let list = self.list_of(&backup);
            // Pruning reports an unreadable backup.
            if !list.exists()
                && let Ok(ids) = blob_ids(&backup)
            {
                self.write(&list, &ids)?;
            }
            expected.insert(list);
        }
        for list in self.lists(LIST_SUFFIX)? {
            if !expected.contains(&list) {
                tracing::warn!(list = %list.display(), "a backup is missing; its blobs are retained for 7 days");
                self.retain(&Vec::from_iter(read(&list)?))?;
                fs::remove_file(&list).map_err(at(&list))?;
            }
        }
        Ok(())
    }

    /// Deletes the list of a backup that was deleted on purpose, and returns its blobs.
    pub fn release(&self, backup: &Path) -> Result<BTreeSet<BlobId>, Error> {
        let list = self.list_of(backup);
        if !list.exists() {
            return Ok(BTreeSet::new());
        }
        let ids = read(&list)?;
        fs::remove_file(&list).map_err(at(&list))?;
        Ok(ids)
    }

    /// Deletes the lists whose retention period has ended, and returns their blobs.
    pub fn release_expired(&self) -> Result<BTreeSet<BlobId>, Error> {
        let mut ids = BTreeSet::new();
        for list in self.lists(MISSING_SUFFIX)? {
            let modified = fs::metadata(&list).and_then(|file| file.modified());
            let age = modified.map_err(at(&list))?.elapsed().unwrap_or_default();
            if age >= MISSING_RETENTION {
                ids.extend(read(&list)?);
                fs::remove_file(&list).map_err(at(&list))?;
            }
        }
        Ok(ids)
    }

    /// Returns the blobs of all backups, including the missing ones.
    pub fn needed(&self) -> Result<BTreeSet<BlobId>, Error> {
        let mut needed = BTreeSet::new();
        for backup in backup_files(&self.repository)? {
            match blob_ids(&backup) {
                Ok(ids) => needed.extend(ids),
                Err(error) if self.list_of(&backup).exists() => {
                    tracing::warn!(%error, path = %backup.display(), "a backup is damaged");
                }
                Err(error) => return Err(error.in_file(&backup)),
            }
        }
        for suffix in [LIST_SUFFIX, MISSING_SUFFIX] {
            for list in self.lists(suffix)? {
                needed.extend(read(&list)?);
            }
        }
        Ok(needed)
    }

    /// Starts a retention period for blobs that a missing backup may need.
    pub fn retain(&self, ids: &[BlobId]) -> Result<(), Error> {
        if ids.is_empty() {
            return Ok(());
        }
        let list = (now_ms()..u64::MAX)
            .map(|number| self.directory.join(format!("{number}{MISSING_SUFFIX}")))
            .find(|list| !list.exists())
            .expect("a directory has fewer files than there are numbers");
        self.write(&list, ids)
    }

    fn list_of(&self, backup: &Path) -> PathBuf {
        let mut name = backup.file_name().unwrap_or_default().to_owned();
        name.push(LIST_SUFFIX);
        self.directory.join(name)
    }

    fn lists(&self, suffix: &str) -> Result<Vec<PathBuf>, Error> {
        let names = file_names(&self.directory)?.into_iter();
        let names = names.filter(|name| name.ends_with(suffix));
        Ok(names.map(|name| self.directory.join(name)).collect())
    }

    fn write(&self, list: &Path, ids: &[BlobId]) -> Result<(), Error> {
        let unfinished = self.directory.join("unfinished");
        let write = || -> io::Result<()> {
            let mut file = io::BufWriter::new(File::create(&unfinished)?);
            for id in ids {
                writeln!(file, "{id}")?;
            }
            file.into_inner()?.sync_all()?;
            fs::rename(&unfinished, list)?;
            sync_directory(&self.directory)
        };
        write().map_err(at(list))
    }
}

fn read(list: &Path) -> Result<BTreeSet<BlobId>, Error> {
    let bytes = fs::read(list).map_err(at(list))?;
    let lines = bytes.split(|byte| *byte == b'\n');
    let ids = lines.filter_map(|line| std::str::from_utf8(line).ok()?.parse().ok());
    Ok(ids.collect())
}
