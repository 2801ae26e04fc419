//! Notices that a file has changed since something was derived from it.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The times of files advance in the kernel's ticks. This is twice the longest.
const TICK: Duration = Duration::from_millis(20);

/// A device and an inode.
pub(super) type Identity = (u64, u64);

pub(super) fn identity(metadata: &Metadata) -> Identity {
    (metadata.dev(), metadata.ino())
}

/// The state of a path. Take it before reading the file.
#[derive(Clone)]
pub(super) struct Stamp {
    path: PathBuf,
    state: Option<(Identity, u64, Duration)>,
    /// A further change in the same tick would leave the state as it is.
    is_recent: bool,
}

impl Stamp {
    pub fn of(path: PathBuf) -> Self {
        let state = path.metadata().ok().map(|metadata| {
            let changed = Duration::from_secs(metadata.ctime().unsigned_abs())
                + Duration::from_nanos(metadata.ctime_nsec().unsigned_abs());
            (identity(&metadata), metadata.len(), changed)
        });
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.unwrap_or_default();
        Self {
            path,
            state,
            is_recent: state.is_some_and(|(_, _, changed)| now.abs_diff(changed) < TICK),
        }
    }

    pub fn exists(&self) -> bool {
        self.state.is_some()
    }

    pub fn is_current(&self) -> bool {
        !self.is_recent && Self::of(self.path.clone()).state == self.state
    }
}
