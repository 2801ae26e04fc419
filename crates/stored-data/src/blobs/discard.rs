//! Removes one owner's unreferenced blobs from the disks without waiting for their retention period.
//!
//! Any request may be storing the same bytes again, so the phases are those of `reclaim`, except that none of them
//! waits for other requests:
//!
//! 1. Every node reports its current time (the mark).
//! 2. Every node reports which of the blobs its pending commands may reference.
//! 3. The records of the other blobs are deleted, unless they have changed.
//! 4. Every node removes the copies that have no record and were last stored before its mark.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use base::erased::{self, boxed};
use cluster::proto::command::Kind;
use cluster::proto::{
    BlobVersion, DiscardBlobs, DiscardRequest, FindPendingReply, FindPendingRequest,
};
use cluster::state::{PAGE_ROWS_MAX, PURGED_MAX};
use common::caller::Owner;
use common::util::clock::now_ms;
use futures::future::join_all;
use storage::{BlobId, BlobStore as _};

use super::reclaim::{FILE_TIME_SLACK, UNREACHABLE_GRACE};
use super::{Blobs, Error, is_alive, members, remote};
use crate::proposal::Proposal;

/// Time limit for one call or command.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of blobs that one discard removes.
const BLOBS_MAX: usize = 65_536;
/// Added to the wait for [`FILE_TIME_SLACK`], for rounding and for copies that are still in transfer.
const WAIT_MARGIN: Duration = Duration::from_millis(100);

impl Blobs {
    /// Discards an owner's garbage if it exceeds `bytes_max`. Whatever remains is left to the next discard, or to
    /// garbage collection.
    #[boxed]
    pub async fn discard_garbage(&self, owner: &Owner, bytes_max: u64, deadline: Instant) {
        let discarded = async {
            let permit = self.0.discarding.acquire(owner).await;
            let blobs = self.clone();
            let owner = owner.clone();
            // Spawned, because files would stay behind if the caller gave up after their records are deleted.
            erased::spawn(async move {
                if let Err(error) = blobs.discard_all(&owner, bytes_max).await {
                    tracing::info!(%error, owner = owner.record(), "cannot discard an owner's garbage yet");
                }
                drop(permit);
            }).await
        };
        if tokio::time::timeout_at(deadline.into(), discarded)
            .await
            .is_err()
        {
            tracing::debug!(
                owner = owner.record(),
                "an owner's garbage was not discarded in time"
            );
        }
    }

    async fn discard_all(&self, owner: &Owner, bytes_max: u64) -> Result<(), Error> {
        let state = self.0.cluster.state();
        let mut garbage: Vec<BlobVersion> = Vec::new();
        let mut has_more = state.garbage_bytes(owner.record()).await? > bytes_max;
        while has_more && garbage.len() < BLOBS_MAX {
            let after = garbage.last().map(|blob| &blob.hash[..]);
            let page = state
                .garbage_blobs(owner.record(), after, PAGE_ROWS_MAX)
                .await?;
            has_more = page.more;
            garbage.extend(page.rows.into_iter().map(|blob| BlobVersion {
                hash: blob.hash,
                changed_ms: blob.changed_ms,
            }));
        }
        if !garbage.is_empty() {
            // A file that is younger than this at the mark would be retained.
            tokio::time::sleep(FILE_TIME_SLACK + WAIT_MARGIN).await;
        }
        for batch in garbage.chunks(PURGED_MAX) {
            self.discard_batch(batch.to_vec()).await?;
        }
        Ok(())
    }

    #[boxed]
    async fn discard_batch(&self, mut blobs: Vec<BlobVersion>) -> Result<(), Error> {
        let cluster = &self.0.cluster;
        let nodes = members(cluster);
        let marks = join_all(
            nodes
                .iter()
                .map(|node| self.find_pending_on(*node, Vec::new(), 0)),
        )
        .await;
        let replies = join_all(
            nodes
                .iter()
                .map(|node| self.find_pending_on(*node, hashes_of(&blobs), 0)),
        )
        .await;
        let mut grace_ms = 0;
        if replies.contains(&None) {
            // The node that did not reply may be about to reference any recent blob.
            grace_ms = UNREACHABLE_GRACE.as_secs() * 1000;
            blobs.retain(|blob| now_ms().saturating_sub(blob.changed_ms) > grace_ms);
        }
        let pending: HashSet<Vec<u8>> = replies
            .into_iter()
            .flatten()
            .flat_map(|reply| reply.hashes)
            .collect();
        blobs.retain(|blob| !pending.contains(&blob.hash));
        if blobs.is_empty() {
            return Ok(());
        }
        let hashes = hashes_of(&blobs);
        let command = Kind::DiscardBlobs(DiscardBlobs { blobs });
        // The files are removed even if the outcome is unknown, because each node checks the records itself.
        let deleted = Proposal::internal(cluster, command, Instant::now() + STEP_TIMEOUT)
            .applied_locally()
            .commit(|refused| Error::Refused {
                reason: refused.reason,
            })
            .await;
        let mut removals = Vec::new();
        for (node, mark) in nodes.into_iter().zip(marks) {
            if let Some(mark) = mark {
                let request = DiscardRequest {
                    hashes: hashes.clone(),
                    mark_ms: mark.mark_ms.saturating_sub(grace_ms),
                };
                removals.push(self.discard_on(node, request));
            }
        }
        if join_all(removals).await.contains(&None) {
            tracing::info!("a node did not remove discarded blobs; its maintenance will");
        }
        deleted.map(drop)
    }

    /// Returns `None` if the node does not reply.
    #[boxed]
    pub(super) async fn find_pending_on(
        &self,
        node: u64,
        hashes: Vec<Vec<u8>>,
        applied_index: u64,
    ) -> Option<FindPendingReply> {
        let request = FindPendingRequest {
            hashes,
            applied_index,
        };
        let cluster = &self.0.cluster;
        if cluster.node() == Some(node) {
            return self.find_pending_here(request).await;
        }
        if !is_alive(cluster, node) {
            return None;
        }
        let mut client = remote::client(cluster, node).ok()?;
        let call = client.find_pending(request);
        let reply = tokio::time::timeout(STEP_TIMEOUT, call).await;
        Some(reply.ok()?.ok()?.into_inner())
    }

    /// Returns `None` if the node fails.
    #[boxed]
    async fn discard_on(&self, node: u64, request: DiscardRequest) -> Option<()> {
        let cluster = &self.0.cluster;
        if cluster.node() == Some(node) {
            return self.discard_here(request).await.ok();
        }
        let mut client = remote::client(cluster, node).ok()?;
        let reply = tokio::time::timeout(STEP_TIMEOUT, client.discard(request)).await;
        reply.ok()?.ok().map(drop)
    }

    /// Returns the requested blobs that this node's pending commands may reference, and its current time. Returns
    /// `None` if the node does not reach the requested log index in time.
    #[boxed]
    pub async fn find_pending_here(&self, request: FindPendingRequest) -> Option<FindPendingReply> {
        let FindPendingRequest {
            mut hashes,
            applied_index,
        } = request;
        let deadline = Instant::now() + STEP_TIMEOUT;
        if applied_index > 0
            && !self
                .0
                .cluster
                .state()
                .wait_applied(applied_index, deadline)
                .await
        {
            return None;
        }
        let pending = self.0.namings.blobs();
        hashes.retain(|hash| BlobId::try_from(&hash[..]).is_ok_and(|id| pending.contains(&id)));
        Some(FindPendingReply {
            hashes,
            mark_ms: now_ms(),
        })
    }

    /// Removes this node's copies of the requested blobs, if they have no record and were last stored before the mark.
    ///
    /// # Errors
    /// Fails if there is no leader or a disk operation fails.
    #[boxed]
    pub async fn discard_here(&self, request: DiscardRequest) -> Result<(), Error> {
        let state = self
            .0
            .cluster
            .linearizable(Instant::now() + STEP_TIMEOUT)
            .await?;
        let since_mark = Duration::from_millis(now_ms().saturating_sub(request.mark_ms));
        let started = Instant::now();
        for hash in &request.hashes {
            if let Ok(id) = BlobId::try_from(&hash[..])
                && state.blob(hash).await?.is_none()
            {
                let age_min = since_mark + started.elapsed() + FILE_TIME_SLACK;
                self.0.local.remove_aged(id, age_min).await?;
            }
        }
        Ok(())
    }
}

fn hashes_of(blobs: &[BlobVersion]) -> Vec<Vec<u8>> {
    blobs.iter().map(|blob| blob.hash.clone()).collect()
}
