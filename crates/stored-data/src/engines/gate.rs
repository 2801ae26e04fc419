//! Keeps code from starting in a suspended or retired engine, and stops the code that is running in one.

use std::future::pending;
use std::pin::Pin;

use cluster::node::Cluster;
use cluster::proto::{EngineRecord, EngineState};
use cluster::state::EngineIndex;
use supervisor::EngineId;
use tokio_util::sync::CancellationToken;

use super::Error;

/// Decides from this node's applied state whether code may run in one engine.
#[derive(Clone, Copy)]
pub struct EngineGate<'a> {
    cluster: &'a Cluster,
    engine: EngineId,
    is_stateless: bool,
}

impl<'a> EngineGate<'a> {
    /// The gate for a heap or template of `engine`.
    pub fn new(cluster: &'a Cluster, engine: EngineId) -> Self {
        Self {
            cluster,
            engine,
            is_stateless: false,
        }
    }

    /// The gate for runs from the base image of the node's own `engine`, which retirement alone does not stop.
    pub fn stateless(cluster: &'a Cluster, engine: EngineId) -> Self {
        Self {
            cluster,
            engine,
            is_stateless: true,
        }
    }

    /// Fails if code may not run now.
    pub fn check(self) -> Result<(), Error> {
        self.check_in(&self.cluster.state().known_engines())
    }

    fn check_in(self, engines: &EngineIndex) -> Result<(), Error> {
        let record = if self.is_stateless {
            engines
                .all()
                .iter()
                .find(|record| record.suspended && self.is_built_in(record))
        } else {
            engines.get(&self.engine.0)
        };
        match record {
            Some(record) if record.state() == EngineState::Retired => Err(Error::Retired),
            Some(record) if record.suspended => Err(Error::Suspended),
            _ => Ok(()),
        }
    }

    /// The cluster knows a cross-built node's worker by the id of the capture that the node has adopted.
    fn is_built_in(self, record: &EngineRecord) -> bool {
        let node = self
            .cluster
            .node()
            .and_then(|node| self.cluster.state().known_node(node));
        record.id == self.engine.0 || node.is_some_and(|node| node.engine_id == record.id)
    }

    /// Waits until code may no longer run, and returns the reason.
    pub async fn closed(self) -> Error {
        let mut changes = self.cluster.state().watch_engines();
        loop {
            if let Err(error) = self.check() {
                return error;
            }
            if changes.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    /// Drives `run` unless the gate is closed. If it closes meanwhile, this triggers `cancel`, which must stop the run,
    /// and waits for the run's end.
    pub async fn supervise<F: Future>(
        self,
        cancel: &CancellationToken,
        mut run: Pin<&mut F>,
    ) -> Result<F::Output, Error> {
        self.check()?;
        let error = tokio::select! {
            biased;
            output = &mut run => return Ok(output),
            error = self.closed() => error,
        };
        cancel.cancel();
        drop(run.await);
        Err(error)
    }
}
