//! Asks all members which blobs they have.

use std::time::Duration;

use cluster::membership::BlobCensus;
use cluster::proto::HoldsRequest;
use futures::future::join_all;
use storage::BlobId;

use super::remote::{self, RemoteError};
use super::{Blobs, is_alive, members};

/// Maximum number of blobs in one census.
pub const CENSUS_BLOBS_MAX: usize = 1000;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

impl Blobs {
    /// Returns the census of each blob, in the order of `ids`.
    pub(super) async fn census(&self, ids: &[BlobId]) -> Vec<BlobCensus> {
        let mut censuses = vec![BlobCensus::default(); ids.len()];
        let members = members(&self.0.cluster);
        let requests: Vec<_> = members.iter().map(|node| self.ask(*node, ids)).collect();
        for (node, answer) in members.into_iter().zip(join_all(requests).await) {
            let held = answer.unwrap_or_default();
            for (index, census) in censuses.iter_mut().enumerate() {
                match held.get(index) {
                    Some(true) => census.holders.insert(node),
                    Some(false) => continue,
                    None => census.silent.insert(node),
                };
            }
        }
        censuses
    }

    /// Schedules a check of a blob that a peer has found to be lost. A node that neither holds nor reads the blob would
    /// not notice the loss, and would keep committing runs of a warm session on top of it.
    pub fn verify_loss(&self, id: BlobId) {
        if !self.is_lost(&id.0) {
            self.0.inventory.suspect(id);
        }
    }

    async fn ask(&self, node: u64, ids: &[BlobId]) -> Result<Vec<bool>, RemoteError> {
        let cluster = &self.0.cluster;
        if cluster.node() == Some(node) {
            return Ok(self.holds(ids.to_vec()).await);
        }
        if !is_alive(cluster, node) || cluster.unreachable_voters().contains(&node) {
            return Err(RemoteError::Unreachable);
        }
        let mut client = remote::client(cluster, node)?;
        let hashes = ids.iter().map(|id| id.0.to_vec());
        let request = HoldsRequest {
            lost_hashes: hashes.clone().filter(|hash| self.is_lost(hash)).collect(),
            hashes: hashes.collect(),
        };
        let reply = tokio::time::timeout(ANSWER_TIMEOUT, client.holds(request)).await;
        Ok(reply.map_err(|_| RemoteError::Silent)??.into_inner().held)
    }
}
