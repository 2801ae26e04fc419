//! Holds the replicated pin that keeps garbage collection away from an import in progress.

use std::time::{Duration, Instant};

use cluster::node::Cluster;
use cluster::proto::PinImport;
use cluster::proto::command::Kind;
use cluster::state::IMPORT_PINS;
use common::erased;

use crate::proposal::Proposal;
use crate::sessions::Error;

/// A tenth of the pin's lease.
const RENEWAL_PERIOD: Duration = Duration::from_secs(60);
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Protects the given heaps, and all blobs that are stored after its first write, until it is dropped.
pub(super) struct ImportPin {
    cluster: Cluster,
    command: PinImport,
    renewed: Option<Instant>,
}

impl ImportPin {
    pub fn new(cluster: Cluster) -> Self {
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
    pub async fn advance(&mut self, heap: &[u8]) -> Result<(), Error> {
        let parent = self.command.heaps.pop();
        self.command.heaps = parent.into_iter().chain([heap.to_vec()]).collect();
        Box::pin(self.write()).await
    }

    pub async fn renew_if_due(&mut self) -> Result<(), Error> {
        if self
            .renewed
            .is_none_or(|renewed| renewed.elapsed() > RENEWAL_PERIOD)
        {
            Box::pin(self.write()).await?;
        }
        Ok(())
    }

    async fn write(&mut self) -> Result<(), Error> {
        if self.cluster.state().member_below(IMPORT_PINS).is_some() {
            return Ok(());
        }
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
            return Err(Error::Unavailable {
                reason: "the cluster is too busy for this import".into(),
            });
        }
        Ok(())
    }
}

impl Drop for ImportPin {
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
                tracing::debug!(%error, "cannot release an import's pin; it will expire");
            }
        });
    }
}
