//! Measures what occupies the data directory.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use base::erased::{boxed, spawn_blocking};

use crate::node::cluster::Cluster;
use crate::node::core::Core;
use crate::proto::{DiskUsageReply, NamedBytes};
use crate::state::StoreError;

/// The subdirectories that are reported separately, and their names in the report.
const PARTS: [(&str, &str); 5] = [
    ("raft", "log"),
    ("state", "state"),
    ("snapshots", "snapshots"),
    ("blobs", "blobs"),
    ("checkouts", "checkouts"),
];

impl Cluster {
    /// Measures this node's files and, if `largest_sessions` is set, the cluster's data.
    ///
    /// # Errors
    /// The data directory or the state cannot be read.
    #[boxed]
    pub async fn disk_usage(
        &self,
        largest_sessions: Option<u32>,
    ) -> Result<DiskUsageReply, StoreError> {
        self.core().disk_usage(largest_sessions).await
    }
}

impl Core {
    pub(super) async fn disk_usage(
        &self,
        largest_sessions: Option<u32>,
    ) -> Result<DiskUsageReply, StoreError> {
        let mut usage = match largest_sessions {
            Some(count) => self.state.usage(count as usize).await?,
            None => DiskUsageReply::default(),
        };
        let directory = self.options.directory.clone();
        let measured = spawn_blocking(move || measure_parts(&directory)).await;
        usage.files = measured.map_err(|_| StoreError::Interrupted)??;
        usage.free_bytes = self.disk.free();
        Ok(usage)
    }
}

fn measure_parts(directory: &Path) -> std::io::Result<Vec<NamedBytes>> {
    let names = PARTS.iter().map(|(_, name)| *name).chain(["other"]);
    let mut parts: Vec<_> = names
        .map(|name| NamedBytes {
            name: name.to_owned(),
            bytes: 0,
        })
        .collect();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let known = PARTS
            .iter()
            .position(|(part, _)| entry.file_name() == *part);
        // The final dot follows a link, with which an operator may have moved a part to another disk.
        let path = if known.is_some() {
            entry.path().join(".")
        } else {
            entry.path()
        };
        parts[known.unwrap_or(PARTS.len())].bytes += allocated_bytes(path);
    }
    Ok(parts)
}

/// Counts like `du`, and skips what is deleted meanwhile.
fn allocated_bytes(root: PathBuf) -> u64 {
    let mut bytes = 0;
    let mut pending = vec![root];
    while let Some(path) = pending.pop() {
        let Ok(metadata) = fs::symlink_metadata(&path) else {
            continue;
        };
        bytes += metadata.blocks() * 512;
        if metadata.is_dir()
            && let Ok(entries) = fs::read_dir(&path)
        {
            pending.extend(entries.flatten().map(|entry| entry.path()));
        }
    }
    bytes
}
