//! Reads the data directory of a surviving node, to recover a cluster that has permanently lost its majority.

use std::path::Path;

use base::erased::boxed;
use base::ids::{ClusterId, NodeName};

use super::{LogChunk, RestoreError};
use crate::log::{LogOptions, LogStore};
use crate::membership::{Directory, Marker, MembershipState};
use crate::proto::BlobRecord;
use crate::state::{PAGE_ROWS_MAX, SnapshotFile, StateMachine, StateOptions, StateReader};

/// Approximate size of each log chunk, in bytes.
const LOG_CHUNK_BYTES: u64 = 8 << 20;

/// The data directory of a stopped node. Its data is read but not modified.
pub struct SurvivorDirectory {
    directory: Directory,
    _machine: StateMachine,
    state: StateReader,
    /// `None` if the log is lost.
    log: Option<LogStore>,
    cluster_id: ClusterId,
}

impl SurvivorDirectory {
    /// Opens and locks a data directory. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if a running node uses the directory, if it belongs to no cluster, or if it cannot be read.
    pub fn open(path: &Path) -> Result<Self, RestoreError> {
        // Check the marker first, so that nothing is created at a wrong path.
        let marker = Marker::read(path)?;
        let cluster_id = match marker.as_ref().map(|marker| &marker.standing) {
            Some(MembershipState::Member { cluster_id, .. }) => *cluster_id,
            _ => {
                let path = path.to_owned();
                return Err(RestoreError::NoMember { path });
            }
        };
        let directory = Directory::open(path, None)?;
        let log_path = path.join("raft");
        let log = crate::log::exists(&log_path)?
            .then(|| LogStore::open(LogOptions::new(log_path)))
            .transpose()?;
        let (machine, state) = StateMachine::open(StateOptions {
            // Without a log, an empty state has lost everything.
            applied_index_min: log.as_ref().map_or(Some(0), LogStore::purged_index),
            ..StateOptions::new(path)
        })?;
        Ok(Self {
            directory,
            _machine: machine,
            state,
            log,
            cluster_id,
        })
    }

    /// Returns the id of the directory's cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.cluster_id
    }

    /// Returns the node's name.
    pub fn name(&self) -> &NodeName {
        &self.directory.marker().name
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Exports the on-disk state as a snapshot.
    ///
    /// # Errors
    /// Fails on an I/O error or if the disk has too little free space.
    #[boxed]
    pub async fn snapshot(&self) -> Result<SnapshotFile, RestoreError> {
        Ok(self.state.export().await?.1)
    }

    /// Passes all log entries after the snapshot to `each`, in chunks. This includes entries that may not have been
    /// committed: that can no longer be determined, and they may hold acknowledged writes.
    ///
    /// # Errors
    /// Fails if the log cannot be read or `each` fails.
    pub async fn log<E: From<RestoreError>>(
        &self,
        mut each: impl AsyncFnMut(LogChunk) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(log) = &self.log else {
            return Ok(());
        };
        let (_, last) = log.bounds().map_err(RestoreError::from)?;
        let last = last.map_or(0, |last| last.index);
        let mut next = self.state.applied().map_or(0, |applied| applied.index + 1);
        while next <= last {
            let read = log.read(next..last + 1, LOG_CHUNK_BYTES).await;
            let read = read.map_err(RestoreError::from)?;
            let Some(chunk) = LogChunk::encode(&read) else {
                break;
            };
            next = chunk.last + 1;
            each(chunk).await?;
        }
        Ok(())
    }

    /// Whether the directory has its log. Without it, the state lacks the entries that were not yet flushed.
    pub fn has_log(&self) -> bool {
        self.log.is_some()
    }

    /// Closes the log and releases the directory.
    pub async fn close(self) {
        if let Some(log) = self.log {
            log.close().await;
        }
    }
}

/// Returns all blob records of a state, in hash order.
pub(super) async fn blobs(state: &StateReader) -> Result<Vec<BlobRecord>, RestoreError> {
    let mut all: Vec<BlobRecord> = Vec::new();
    loop {
        let after = all.last().map(|last| last.hash.clone());
        let page = state.blobs(after.as_deref(), PAGE_ROWS_MAX).await?;
        all.extend(page.rows);
        if !page.more {
            return Ok(all);
        }
    }
}
