//! Backs up and restores the whole cluster. A backup is either one self-contained file, or one of several files that
//! share their blobs in a directory or a bucket.
//!
//! A backup is a snapshot of the state plus the blobs that it references. It is consistent although the cluster keeps
//! running, because the snapshot is taken at one log index and blobs never change.

mod bucket;
mod error;
mod file;
mod lost;
mod recover;
mod repository;
mod restore;
mod save;
mod schedule;
mod source;
mod splitter;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use bytes::Bytes;
use cluster::node::Cluster;
use common::erased;
use storage::BlobId;
use tempfile::TempDir;
use tokio::sync::{Mutex, mpsc};
use tokio_stream::wrappers::ReceiverStream;

pub use self::bucket::BucketRepository;
pub use self::error::Error;
pub use self::file::{Summary, verify};
pub use self::recover::{RecoveryReport, recover};
pub use self::repository::Repository;
pub use self::restore::{Target, restore};
pub use self::schedule::Schedule;
pub use self::source::Source;
use super::blobs::Blobs;

/// The directory of shared blobs, next to the backup files.
const BLOBS: &str = "blobs";
/// Maximum number of chunks buffered for the consumer.
const CHUNKS_BUFFERED: usize = 4;

/// Takes backups. Cheap to clone.
#[derive(Clone)]
pub struct Backups {
    cluster: Cluster,
    blobs: Blobs,
    /// Allows one backup at a time, because each makes a copy of the state on this node's disk.
    taking: Arc<Mutex<()>>,
}

impl Backups {
    /// Creates the backup service for a node's cluster.
    pub fn new(cluster: Cluster, blobs: Blobs) -> Self {
        Self {
            cluster,
            blobs,
            taking: Arc::default(),
        }
    }

    /// Streams a backup of the current state, omitting the data of the blobs in `have`. If the backup is incomplete,
    /// the last item is an error.
    pub fn save(&self, have: BTreeSet<BlobId>) -> ReceiverStream<Result<Bytes, Error>> {
        let (out, chunks) = mpsc::channel(CHUNKS_BUFFERED);
        let backups = self.clone();
        // The task ends when the stream is dropped.
        erased::spawn(async move {
            let _place = backups.taking.lock().await;
            if let Err(error) = save::save(&backups, &have, &out).await {
                // The receiver may be gone.
                let _ = out.send(Err(error)).await;
            }
        });
        ReceiverStream::new(chunks)
    }
}

/// Creates a temporary directory that is deleted on drop. It may grow large and `/tmp` may be in memory, so `/var/tmp`
/// is tried first unless `TMPDIR` is set.
fn scratch() -> Result<TempDir, Error> {
    let on_disk = match std::env::var_os("TMPDIR") {
        None => tempfile::tempdir_in("/var/tmp").ok(),
        Some(_) => None,
    };
    let made = on_disk.map_or_else(tempfile::tempdir, Ok);
    made.map_err(|source| Error::Io {
        path: std::env::temp_dir(),
        source,
    })
}

/// The file name of the backup at log index `index`. Names sort by age, whichever node takes the backup.
fn backup_name(index: u64) -> String {
    format!("backup-{index:020}.mcpv8")
}

/// Lists the backups in a directory, split into the older ones and the newest `count`. Blocks.
fn backups_in(directory: &Path, count: usize) -> io::Result<(Vec<PathBuf>, Vec<PathBuf>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        if name.is_some_and(|name| name.starts_with("backup-") && name.ends_with(".mcpv8")) {
            found.push(path);
        }
    }
    found.sort();
    let newest = found.split_off(found.len().saturating_sub(count));
    Ok((found, newest))
}
