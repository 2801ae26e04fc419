//! Writes and prunes the backup files in a directory, whether they are self-contained or share their blobs.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::erased::spawn_blocking;
use base::files::{create_directory, sync_directory};
use bytes::Bytes;
use cluster::proto::BackupLosses;
use common::util::record_file::FileError;
use futures::{Stream, StreamExt as _};
use storage::LocalBlobs;
use tempfile::NamedTempFile;
use tokio::sync::mpsc;

use super::error::at;
use super::file::header;
use super::names::BackupName;
use super::splitter::{BackupSplitter, SplitOutput};
use super::{CHUNKS_BUFFERED, Error};

const UNFINISHED_SUFFIX: &str = ".unfinished";
const RANDOM_CHARS: usize = 6;

/// A backup file that has just been written.
#[derive(Clone, Debug)]
pub struct StoredBackup {
    /// The file.
    pub path: PathBuf,
    /// What the backup lacks, if it is partial.
    pub losses: Option<BackupLosses>,
    cluster_id: Vec<u8>,
}

/// Writes a backup stream to a new file. With `shared`, the blobs go there instead. A failure leaves no file behind.
pub(super) async fn store<E: From<Error>>(
    directory: PathBuf,
    shared: Option<Arc<LocalBlobs>>,
    chunks: impl Stream<Item = Result<Bytes, E>>,
) -> Result<StoredBackup, E> {
    let (sender, receiver) = mpsc::channel(CHUNKS_BUFFERED);
    let writer = spawn_blocking(move || write(&directory, shared.as_deref(), receiver));
    let forwarded = async move {
        let mut chunks = std::pin::pin!(chunks);
        while let Some(chunk) = chunks.next().await {
            if sender.send(chunk?).await.is_err() {
                // The writer has failed. Its error is returned below.
                break;
            }
        }
        Ok::<_, E>(())
    };
    let forwarded = forwarded.await;
    let written = writer.await.expect("writing should not panic");
    forwarded?;
    Ok(written?)
}

fn write(
    directory: &Path,
    shared: Option<&LocalBlobs>,
    mut chunks: mpsc::Receiver<Bytes>,
) -> Result<StoredBackup, Error> {
    let mut file = create_unfinished(directory)?;
    let mut splitter = BackupSplitter::new();
    while !splitter.has_ended() {
        match (splitter.next()?, shared) {
            (Some(SplitOutput::File(bytes)), Some(_)) => {
                file.write_all(&bytes).map_err(at(directory))?
            }
            (Some(SplitOutput::Blob(id, bytes)), Some(blobs)) => blobs.put_blocking(&id, &bytes)?,
            // For a self-contained file, the splitter only validates the stream.
            (Some(_), None) => {}
            (None, _) => {
                let chunk = chunks.blocking_recv().ok_or(FileError::Unread)?;
                if shared.is_none() {
                    file.write_all(&chunk).map_err(at(directory))?;
                }
                splitter.push(&chunk);
            }
        }
    }
    file.as_file().sync_all().map_err(at(directory))?;
    let header = splitter.header().ok_or(FileError::Damaged)?;
    let losses = splitter.losses().cloned();
    let name = BackupName::next(backup_names(directory)?, header.index, losses.is_some());
    let path = directory.join(name.to_string());
    let persisted = match file.persist_noclobber(&path) {
        // Some network file systems support only a plain rename.
        Err(failure) if failure.error.kind() != io::ErrorKind::AlreadyExists => {
            failure.file.persist(&path)
        }
        persisted => persisted,
    };
    persisted.map_err(|failure| at(&path)(failure.error))?;
    sync_directory(directory).map_err(at(directory))?;
    Ok(StoredBackup {
        path,
        losses,
        cluster_id: header.cluster_id.clone(),
    })
}

/// Whether this or an earlier release gave this name to a backup in progress.
fn is_unfinished(name: &str) -> bool {
    let Some(stem) = name.strip_suffix(UNFINISHED_SUFFIX) else {
        return false;
    };
    let random = stem.strip_prefix(BackupName::PREFIX).unwrap_or_default();
    (random.len() == RANDOM_CHARS && random.bytes().all(|byte| byte.is_ascii_alphanumeric()))
        || BackupName::parse(stem)
            .or_else(|| BackupName::parse(&format!("{stem}.mcpv8")))
            .is_some()
}

/// Creates a locked temporary file, after deleting those whose writers have died.
fn create_unfinished(directory: &Path) -> Result<NamedTempFile, Error> {
    create_directory(directory).map_err(at(directory))?;
    for name in file_names(directory)? {
        let path = directory.join(&name);
        if is_unfinished(&name)
            && let Ok(file) = File::options().append(true).open(&path)
            && !matches!(file.try_lock(), Err(TryLockError::WouldBlock))
            && let Err(error) = fs::remove_file(&path)
        {
            tracing::warn!(%error, path = %path.display(), "cannot delete an unfinished backup");
        }
    }
    let file = tempfile::Builder::new()
        .prefix(BackupName::PREFIX)
        .suffix(UNFINISHED_SUFFIX)
        .rand_bytes(RANDOM_CHARS)
        .tempfile_in(directory)
        .map_err(at(directory))?;
    // On a file system without locks, a concurrent writer can at worst make this backup fail.
    let _ = file.as_file().try_lock();
    Ok(file)
}

/// Deletes all but the newest `count` backups of the cluster that wrote `latest`. Spares `latest`, the last complete
/// backup, and all files that are not known to belong to that cluster. Adds their paths to `deleted`, and continues
/// after a failure. Blocks.
pub(super) fn prune(
    directory: &Path,
    latest: &StoredBackup,
    count: usize,
    deleted: &mut Vec<PathBuf>,
) -> Result<(), Error> {
    let path_of = |name: &BackupName| directory.join(name.to_string());
    let mut names = backup_names(directory)?;
    names.retain(|name| {
        header(&path_of(name)).is_ok_and(|header| header.cluster_id == latest.cluster_id)
    });
    names.sort_unstable();
    let last_complete = names.iter().rfind(|name| !name.is_partial);
    let mut outcome = Ok(());
    for name in names.iter().rev().skip(count) {
        let path = path_of(name);
        if Some(name) != last_complete && path != latest.path {
            match fs::remove_file(&path) {
                Ok(()) => deleted.push(path),
                Err(error) => outcome = outcome.and(Err(at(&path)(error))),
            }
        }
    }
    outcome
}

pub(super) fn backup_names(directory: &Path) -> Result<Vec<BackupName>, Error> {
    let names = file_names(directory)?;
    Ok(names
        .iter()
        .filter_map(|name| BackupName::parse(name))
        .collect())
}

/// Lists the files that look like backups, including renamed ones, newest first. Blocks.
pub(super) fn backup_files(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut names = file_names(directory)?;
    names.retain(|name| name.ends_with(".mcpv8"));
    names.sort_unstable();
    Ok(names
        .iter()
        .rev()
        .map(|name| directory.join(name))
        .collect())
}

pub(super) fn file_names(directory: &Path) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory).map_err(at(directory))? {
        names.extend(entry.map_err(at(directory))?.file_name().into_string());
    }
    Ok(names)
}
