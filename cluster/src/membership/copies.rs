//! Prevents the removal of a member whose copies of blobs are still needed because no bucket has them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::change::Members;
use super::change_error::ChangeError;
use crate::node::Core;
use crate::proto::BlobRecord;
use crate::state::{PAGE_ROWS_MAX, StoreError};

/// The members' answers to the question whether they have a blob.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlobCensus {
    /// The members that have a copy.
    pub holders: BTreeSet<u64>,
    /// The members that did not answer, and may have a copy.
    pub silent: BTreeSet<u64>,
}

/// The blobs that were found on fewer than a majority of the voters, by hash.
pub type BlobsAtRisk = BTreeMap<Vec<u8>, BlobCensus>;

/// Which blobs the removal of a member waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CopyCheck {
    /// None.
    Skip,
    /// All that the member may have.
    Full,
    /// Only those that can be copied from another member.
    DiskLost,
}

impl Members {
    /// Replaces the blob service's findings. Records only say where a blob was stored, not where it still exists.
    pub fn set_blobs_at_risk(&self, blobs: BlobsAtRisk) {
        self.0.blobs_at_risk.send_replace(blobs);
    }
}

/// Checks that every blob held by the demoted `node` is in the bucket, on a majority of the voters, or lost.
pub(super) async fn require_replicated(
    core: &Core,
    node: u64,
    check: CopyCheck,
    deadline: Instant,
) -> Result<(), ChangeError> {
    // A new leader may not have applied the node's demotion yet.
    let newest = core.linearizable(deadline).await;
    newest.map_err(|_| ChangeError::Unknown)?;
    match are_needed(core, node, check).await {
        Ok(false) => Ok(()),
        Ok(true) => Err(ChangeError::CopiesNeeded {
            name: core.peers.name_of(node),
        }),
        Err(error) => {
            tracing::error!(%error, "cannot list the blobs");
            Err(ChangeError::Unknown)
        }
    }
}

async fn are_needed(core: &Core, node: u64, check: CopyCheck) -> Result<bool, StoreError> {
    let stored = core.state.membership();
    let voters = stored.membership().get_joint_config();
    let is_needed = |blob: &BlobRecord| {
        if let Some(census) = core.blobs_at_risk.borrow().get(&blob.hash) {
            if census.holders.is_empty() {
                return check != CopyCheck::DiskLost && census.silent.contains(&node);
            }
            if census.holders.contains(&node) {
                return true;
            }
        }
        let on_majority = voters.iter().all(|set| {
            let have = set.iter().filter(|voter| blob.holders.contains(voter));
            have.count() > set.len() / 2
        });
        blob.holders.contains(&node) && !blob.in_bucket && !on_majority
    };
    let mut after: Option<Vec<u8>> = None;
    loop {
        let page = core.state.blobs(after.as_deref(), PAGE_ROWS_MAX).await?;
        let needed = page.rows.iter().any(is_needed);
        if needed || !page.more {
            return Ok(needed);
        }
        after = page.rows.last().map(|blob| blob.hash.clone());
    }
}
