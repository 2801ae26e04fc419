//! Backs up and restores the whole cluster. A backup is either one self-contained file, or one of several files that
//! share their blobs in a directory or a bucket.
//!
//! A backup is a snapshot of the state plus the blobs that it references. It is consistent although the cluster keeps
//! running, because the snapshot is taken at one log index and blobs never change.

mod bucket;
mod directory;
mod engines;
mod error;
mod file;
mod names;
mod progress;
mod recover;
mod references;
mod repository;
mod restore;
mod salvage;
mod save;
mod schedule;
mod source;
mod splitter;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base::erased;
use bytes::Bytes;
use cluster::node::Cluster;
use storage::BlobId;
use tempfile::TempDir;
use tokio::sync::{Mutex, mpsc};
use tokio_stream::wrappers::ReceiverStream;

pub use self::bucket::BucketRepository;
pub(crate) use self::directory::StoredBackup;
pub use self::error::{Error, describe_losses};
pub use self::file::{Summary, verify};
use self::progress::ScheduleProgress;
pub use self::recover::{RecoveryReport, recover};
pub use self::repository::Repository;
pub use self::restore::{Target, restore};
pub use self::schedule::start_schedule;
pub use self::source::Source;
use super::blobs::Blobs;
use super::engines::Engines;

/// The directory of shared blobs, next to the backup files.
const BLOBS: &str = "blobs";
/// Maximum number of chunks buffered for the consumer.
const CHUNKS_BUFFERED: usize = 4;

/// Takes backups. Cheap to clone.
#[derive(Clone)]
pub struct Backups {
    cluster: Cluster,
    blobs: Blobs,
    engines: Engines,
    /// Allows one backup at a time, because each makes a copy of the state on this node's disk.
    taking: Arc<Mutex<()>>,
    progress: Arc<ScheduleProgress>,
}

impl Backups {
    /// Creates the backup service for a node's cluster. `period` is the interval of its scheduled backups.
    pub fn new(cluster: Cluster, blobs: Blobs, engines: Engines, period: Option<Duration>) -> Self {
        Self {
            cluster,
            blobs,
            engines,
            taking: Arc::default(),
            progress: Arc::new(ScheduleProgress::new(period)),
        }
    }

    /// Returns the long operations on this node. A backup that has sent nothing yet waits for some of them.
    pub fn operations(&self) -> Vec<cluster::proto::OperationProgress> {
        self.cluster.state().operations()
    }

    /// Streams a backup of the current state, omitting the data of the blobs in `have`. If the backup fails, the
    /// last item is an error. With `allow_partial`, a lost blob is omitted instead.
    pub fn save(
        &self,
        have: BTreeSet<BlobId>,
        allow_partial: bool,
    ) -> ReceiverStream<Result<Bytes, Error>> {
        let (out, chunks) = mpsc::channel(CHUNKS_BUFFERED);
        let backups = self.clone();
        // The task ends when the stream is dropped.
        erased::spawn(async move {
            let _place = backups.taking.lock().await;
            if let Err(error) = save::save(&backups, &have, allow_partial, &out).await {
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
