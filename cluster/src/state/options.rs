//! Configuration of the state store.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::LEVEL;

/// The state's directories and its limits on changes buffered in memory.
#[derive(Clone, Debug)]
pub struct StateOptions {
    /// The `state/` subdirectory of the data directory.
    pub directory: PathBuf,
    /// The `snapshots/` subdirectory of the data directory.
    pub snapshots: PathBuf,
    /// Minimum disk space that must remain free after a snapshot is written, in bytes. Below it, changes stay in
    /// memory unless a caller waits for them.
    pub disk_free_min: u64,
    /// Maximum size of the changes buffered in memory, in bytes. Above it, `apply` waits for the disk.
    pub overlay_bytes_max: usize,
    /// Buffered size at which changes are written without further delay, in bytes. sled serves no reads while it
    /// writes a batch, so a large batch delays concurrent commands.
    pub merge_bytes: usize,
    /// Maximum time that a change waits to be batched with others.
    pub merge_delay: Duration,
    /// Highest supported feature level. Commands and states above it are rejected.
    pub level: u32,
    /// The index that the state must have applied, because the log no longer has the entries up to it. An older or
    /// missing state is rebuilt from the snapshot.
    pub applied_index_min: Option<u64>,
}

impl StateOptions {
    /// Returns the default options for a data directory.
    pub fn new(data_directory: &Path) -> Self {
        Self {
            directory: data_directory.join("state"),
            snapshots: data_directory.join("snapshots"),
            disk_free_min: 0,
            overlay_bytes_max: 64 << 20,
            merge_bytes: 256 << 10,
            // Each batch adds a sync on top of the log's. Replies that are settled and payloads that are packed during
            // the delay are never written.
            merge_delay: Duration::from_secs(1),
            level: LEVEL,
            applied_index_min: None,
        }
    }
}
