//! Reports what each owner stores in the cluster, and how much of each quota they use.

use cluster::node::Cluster;
use cluster::proto::OwnerRecord;
use cluster::state::StoreError;
use common::caller::Owner;
use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use serde::Serialize;
use utoipa::ToSchema;

use super::Quotas;

/// Reports per-owner usage. Cheap to clone.
#[derive(Clone)]
pub struct Holdings {
    cluster: Cluster,
    quotas: Quotas,
}

/// The resources that the cluster stores for an owner.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(example = json!({"owner": "team:data", "sessions": 7, "tasks": 2, "stored_bytes": 1048576}))]
pub struct Holding {
    /// The owner's name.
    pub owner: String,
    /// Number of sessions.
    pub sessions: u64,
    /// Number of unfinished tasks.
    pub tasks: u64,
    /// Total size of the owner's heaps, tags and tasks, in bytes.
    pub stored_bytes: u64,
}

/// An owner's usage of one quota, and its limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(example = json!({"quota": "sessions", "used": 7, "max": 100}))]
pub struct QuotaUse {
    /// The quota's name, as in `--quota-…`. `runs` counts current runs; `cpu-secs` and `calls` cover the last hour.
    pub quota: &'static str,
    /// The amount used.
    pub used: u64,
    /// The limit. Omitted if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<u64>,
}

/// The cluster state could not be read.
#[derive(Debug, thiserror::Error)]
#[error("failed to read the cluster state")]
pub struct HoldingsError(#[from] StoreError);

impl CallerError for HoldingsError {
    fn code(&self) -> ErrorCode {
        ErrorCode::Internal
    }

    fn hint(&self) -> Option<Hint> {
        Some("see the node's log for details".into())
    }
}

impl Holdings {
    /// Creates the service for a cluster.
    pub fn new(cluster: Cluster, quotas: Quotas) -> Self {
        Self { cluster, quotas }
    }

    /// An owner's usage of each quota, as known to this node. Sessions, tasks and bytes are not counted for `admin`.
    ///
    /// # Errors
    /// The cluster state cannot be read from disk.
    pub async fn uses(&self, owner: &Owner) -> Result<Vec<QuotaUse>, HoldingsError> {
        let mut uses = self.quotas.uses(owner);
        if !owner.is_admin() {
            let holding = self.cluster.state().owner(owner.record()).await?;
            let quota = self.quotas.of(owner);
            // Nearly low disks lower the configured limit.
            let enforced = self.cluster.quota_of(owner.record()).unwrap_or_default();
            let stored_mb = enforced.stored_bytes.map(|bytes| bytes >> 20);
            let of = |quota, used, max| QuotaUse { quota, used, max };
            uses.extend([
                of("sessions", holding.sessions, quota.sessions),
                of("tasks", holding.tasks, quota.tasks),
                of("stored-mb", holding.stored_bytes >> 20, stored_mb),
            ]);
        }
        Ok(uses)
    }

    /// Lists the owners that have resources, starting after `after`, and returns whether more follow.
    ///
    /// # Errors
    /// The cluster state cannot be read from disk.
    pub async fn list(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<(Vec<Holding>, bool), HoldingsError> {
        let page = self.cluster.state().owners(after, limit).await?;
        let owners = page.rows.into_iter().map(Holding::from);
        Ok((owners.collect(), page.more))
    }
}

impl From<OwnerRecord> for Holding {
    fn from(record: OwnerRecord) -> Self {
        Self {
            owner: record.owner,
            sessions: record.sessions,
            tasks: record.tasks,
            stored_bytes: record.stored_bytes,
        }
    }
}
