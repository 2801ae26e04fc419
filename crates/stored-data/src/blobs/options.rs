//! The settings of the blob service.

use std::time::Duration;

use common::config::{BlobCopies, Config, ScrubConfig};

/// How a node maintains its blobs.
#[derive(Clone, Copy, Debug)]
pub struct BlobOptions {
    /// The interval between maintenance rounds.
    pub check_period: Duration,
    /// Which voters hold each blob if there is no bucket.
    pub copies: BlobCopies,
    /// The pace of the scrub.
    pub scrub: ScrubConfig,
    /// The free disk space that must remain after fetching a copy which a majority does not need.
    pub extra_copy_free_bytes_min: u64,
}

impl From<&Config> for BlobOptions {
    fn from(config: &Config) -> Self {
        Self {
            check_period: config.blobs.check_period,
            copies: config.blobs.copies,
            scrub: config.scrub,
            // Fetching must stop before writes do.
            extra_copy_free_bytes_min: config.cluster.disk_free_min.saturating_mul(2),
        }
    }
}
