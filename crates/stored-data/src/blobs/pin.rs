//! Holds the replicated pin that keeps garbage collection away from an import or a backup in progress.

use std::time::{Duration, Instant};

use base::erased;
use cluster::node::{Cluster, ProposeError};
use cluster::proto::PinImport;
use cluster::proto::command::Kind;

use crate::proposal::Proposal;

/// A tenth of the pin's lease.
const RENEWAL_PERIOD: Duration = Duration::from_secs(60);
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a pin could not be written.
#[derive(Debug, thiserror::Error)]
pub enum PinError {
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// There are too many pins, or this node lags.
    #[error("the cluster is too busy")]
    Busy,
}

/// Protects the given heaps, and all blobs that are stored after its first write, until it is dropped.
pub struct CollectionPin {
    cluster: Cluster,
    command: PinImport,
    renewed: Option<Instant>,
}

impl CollectionPin {
    /// A pin that also protects the blobs that are already unreferenced.
    pub(crate) fn for_backup(cluster: Cluster) -> Self {
        let mut pin = Self::for_import(cluster);
        pin.command.all_blobs = true;
        pin
    }

    /// A pin for an import, which holds nothing yet.
    pub fn for_import(cluster: Cluster) -> Self {
        let mut id = vec![0; 16];
        getrandom::fill(&mut id).expect("the kernel provides random bytes");
        Self {
            cluster,
            command: PinImport {
                id,
                ..PinImport::default()
            },
            renewed: None,
        }
    }

    /// Pins the heap that is about to be committed, together with the previous one.
    pub async fn advance(&mut self, heap: &[u8]) -> Result<(), PinError> {
        let parent = self.command.heaps.pop();
        self.command.heaps = parent.into_iter().chain([heap.to_vec()]).collect();
        Box::pin(self.write()).await
    }

    /// Writes the pin again if it would otherwise expire.
    pub async fn renew_if_due(&mut self) -> Result<(), PinError> {
        if self
            .renewed
            .is_none_or(|renewed| renewed.elapsed() > RENEWAL_PERIOD)
        {
            Box::pin(self.write()).await?;
        }
        Ok(())
    }

    async fn write(&mut self) -> Result<(), PinError> {
        self.renewed = Some(Instant::now());
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let kind = Kind::PinImport(self.command.clone());
        let committed = Proposal::internal(&self.cluster, kind, deadline)
            .send()
            .await?;
        // The import skips heaps that exist locally, so this node must know of every collection before the pin.
        let is_applied = self
            .cluster
            .state()
            .wait_applied(committed.index, deadline)
            .await;
        if !is_applied || committed.result.is_err() {
            return Err(PinError::Busy);
        }
        Ok(())
    }
}

impl Drop for CollectionPin {
    fn drop(&mut self) {
        if self.renewed.is_none() {
            return;
        }
        let cluster = self.cluster.clone();
        self.command.release = true;
        let kind = Kind::PinImport(self.command.clone());
        erased::spawn(async move {
            let deadline = Instant::now() + WRITE_TIMEOUT;
            if let Err(error) = Proposal::internal(&cluster, kind, deadline).send().await {
                tracing::debug!(%error, "cannot release a pin; it will expire");
            }
        });
    }
}
