//! Checks the storage quota before blobs are written. The state machine enforces the quota when a command refers to
//! them, but by then they occupy the disks.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use cluster::node::Cluster;
use cluster::state::StoreError;
use common::caller::Owner;
use storage::BlobId;

use super::over_quota::OverQuota;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The new blobs of one request, counted against its owner's remaining quota.
pub struct StorageBudget {
    cluster: Cluster,
    owner: Owner,
    sizes: HashMap<BlobId, u64>,
}

impl StorageBudget {
    /// Starts an empty count.
    pub fn new(cluster: &Cluster, owner: &Owner) -> Self {
        Self {
            cluster: cluster.clone(),
            owner: owner.clone(),
            sizes: HashMap::new(),
        }
    }

    /// Counts a blob. Fails only if the command that refers to the blobs so far would be refused.
    pub async fn admit(&mut self, id: BlobId, bytes: usize) -> Result<(), OverQuota> {
        let quota = self.cluster.quota_of(self.owner.record());
        let Some(bytes_max) = quota.and_then(|quota| quota.stored_bytes) else {
            return Ok(());
        };
        self.sizes.insert(id, bytes as u64);
        // The local state may lack a deletion, so only a current one can justify a refusal.
        if let Ok(Some(_)) = Box::pin(self.excess(id, bytes_max)).await
            && Box::pin(self.cluster.linearizable(Instant::now() + CATCH_UP_TIMEOUT))
                .await
                .is_ok()
            && let Ok(Some(error)) = Box::pin(self.excess(id, bytes_max)).await
        {
            return Err(error);
        }
        Ok(())
    }

    async fn excess(
        &mut self,
        id: BlobId,
        bytes_max: u64,
    ) -> Result<Option<OverQuota>, StoreError> {
        let state = self.cluster.state();
        // A blob in use takes no more space, and the retry of a committed request must get its stored response.
        if state
            .blob(&id.0)
            .await?
            .is_some_and(|blob| blob.references > 0)
        {
            self.sizes.remove(&id);
            return Ok(None);
        }
        let has = state.owner(self.owner.record()).await?.stored_bytes;
        let total = has.saturating_add(self.sizes.values().sum());
        Ok((total > bytes_max).then_some(OverQuota::StoredBytes { has }))
    }
}
