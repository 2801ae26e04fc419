//! Decides which copies without a record can be removed, however recent they are and whichever nodes are away.
//! `DESIGN.md` explains why no concurrent store loses its blob.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{FenceBlobs, ReleaseBlobHold};
use common::util::clock::now_ms;
use futures::future::join_all;
use storage::BlobId;

use super::{Blobs, Error};
use crate::proposal::Proposal;

const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which a store checks whether the hold on its blob has ended.
const HOLD_POLL_PERIOD: Duration = Duration::from_millis(50);

/// The incarnations, by node id, that are asked for their pending blobs.
pub(super) type Witnesses = BTreeMap<u64, u64>;

fn prefix(id: &BlobId) -> u64 {
    u64::from_be_bytes(*id.0.first_chunk().expect("a hash has 32 bytes"))
}

impl Blobs {
    /// Waits until no erasure may be deleting the blob from the bucket. Returns the index of the latest fence.
    #[boxed]
    pub(super) async fn wait_for_holds(&self, id: BlobId, deadline: Instant) -> Result<u64, Error> {
        loop {
            let fence = self.0.cluster.state().blob_fence().await?;
            let is_held = fence
                .holds
                .iter()
                .any(|hold| hold.expires_ms > now_ms() && hold.prefixes.contains(&prefix(&id)));
            if !is_held {
                return Ok(fence.index);
            }
            if Instant::now() >= deadline {
                return Err(Error::NotDurable { id });
            }
            tokio::time::sleep(HOLD_POLL_PERIOD).await;
        }
    }

    /// Finds the nodes that reply and keep up with the log.
    #[boxed]
    pub(super) async fn find_witnesses(&self) -> Witnesses {
        let state = self.0.cluster.state();
        let index = state.applied().map_or(0, |applied| applied.index);
        let nodes = state.known_nodes();
        let mut calls = Vec::new();
        for node in &nodes {
            calls.push(self.find_pending_on(node.id, Vec::new(), index));
        }
        let replies = join_all(calls).await;
        nodes
            .iter()
            .zip(replies)
            .filter(|(_, reply)| reply.is_some())
            .map(|(node, _)| (node.id, node.incarnation))
            .collect()
    }

    /// Invalidates the unrecorded stores of all other nodes, and makes new stores of `held` wait. Returns the fence's index.
    pub(super) async fn raise_fence(
        &self,
        witnesses: &Witnesses,
        held: &[BlobId],
    ) -> Result<u64, Error> {
        let mut command = FenceBlobs {
            held_prefixes: held.iter().map(prefix).collect(),
            ..FenceBlobs::default()
        };
        command.witnesses.extend(witnesses);
        self.commit_locally(Kind::FenceBlobs(command)).await
    }

    pub(super) async fn release_hold(&self, fence_index: u64) -> Result<(), Error> {
        let command = Kind::ReleaseBlobHold(ReleaseBlobHold { fence_index });
        self.commit_locally(command).await.map(drop)
    }

    /// Returns those of `ids` that have no record, and cannot get one from a store that began before the fence.
    #[boxed]
    pub(super) async fn abandoned(
        &self,
        ids: &[BlobId],
        witnesses: &Witnesses,
        fence_index: u64,
    ) -> Result<Vec<BlobId>, Error> {
        let idle = self.without_pending(ids, witnesses, fence_index).await?;
        // A cancelled request drops its guard while its command is still being committed. A read could overtake that
        // command, unlike this write, which has no other effect.
        self.release_hold(0).await?;
        self.without_record(idle).await
    }

    /// Returns those of `ids` that no witness is about to reference, once it has applied `index`.
    #[boxed]
    pub(super) async fn without_pending(
        &self,
        ids: &[BlobId],
        witnesses: &Witnesses,
        index: u64,
    ) -> Result<Vec<BlobId>, Error> {
        let hashes: Vec<_> = ids.iter().map(|id| id.0.to_vec()).collect();
        let mut calls = Vec::new();
        for node in witnesses.keys() {
            calls.push(self.find_pending_on(*node, hashes.clone(), index));
        }
        let replies = join_all(calls).await;
        let mut idle = ids.to_vec();
        for (node, reply) in witnesses.keys().zip(replies) {
            let reply = reply.ok_or_else(|| Error::Unsettled {
                node: self.0.cluster.peers().name_of(*node),
            })?;
            idle.retain(|id| !reply.hashes.iter().any(|hash| *hash == id.0));
        }
        Ok(idle)
    }

    /// Returns those of `ids` that have no record in this node's state.
    pub(super) async fn without_record(&self, ids: Vec<BlobId>) -> Result<Vec<BlobId>, Error> {
        let mut unrecorded = Vec::new();
        for id in ids {
            if self.0.cluster.state().blob(&id.0).await?.is_none() {
                unrecorded.push(id);
            }
        }
        Ok(unrecorded)
    }

    /// Commits a command, waits until this node has applied it, and returns its index.
    #[boxed]
    pub(super) async fn commit_locally(&self, command: Kind) -> Result<u64, Error> {
        let proposal = Proposal::internal(&self.0.cluster, command, Instant::now() + WRITE_TIMEOUT);
        let verdict = proposal.applied_locally().send().await?;
        verdict.result.map_err(|refused| Error::Refused {
            reason: refused.reason,
        })?;
        Ok(verdict.index)
    }
}
