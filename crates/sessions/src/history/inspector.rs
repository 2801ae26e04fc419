//! Admits an owner's inspections, and charges their CPU time.

use std::sync::Arc;
use std::time::Duration;

use cluster::node::Cluster;
use common::caller::Owner;
use common::fair_queue::{FairQueue, QueuePermit};
use futures::future::BoxFuture;
use stored_data::engines::EngineGate;
use stored_data::quotas::{MeteredRun, Quotas};
use supervisor::session::{Session, SessionError};
use supervisor::{BlockingResult, ConsoleLine, Outcome, RunHost, RunRequest, SchedulingClass};
use worker_protocol::BlockingCall;

use crate::{Error, Inner};

/// Maximum time to wait for other inspections to finish.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs inspections for one owner. The permit is held until the last clone is dropped.
#[derive(Clone)]
pub(super) struct Inspector {
    pub owner: Owner,
    quotas: Quotas,
    cluster: Cluster,
    /// Answers the worker's blocking calls. Without it, they all fail.
    pub files: Option<Arc<dyn RunHost + Send>>,
    _permit: Arc<QueuePermit>,
}

impl Inner {
    /// Waits for one of `permits`.
    pub(super) async fn inspector(
        &self,
        permits: &FairQueue,
        owner: &Owner,
    ) -> Result<Inspector, Error> {
        let permit = permits.enter(owner, PERMIT_TIMEOUT).await;
        let permit = permit.ok_or(Error::Busy {
            operations: "reads of sessions",
        })?;
        Ok(Inspector {
            owner: owner.clone(),
            quotas: self.quotas.clone(),
            cluster: self.cluster.clone(),
            files: None,
            _permit: Arc::new(permit),
        })
    }
}

impl Inspector {
    /// Runs a request in a fork of `session` and discards the changes. The outer error means that the engine is
    /// suspended or retired. The caller must then drop `session`, which kills the fork.
    pub async fn run(
        &self,
        session: &mut Session,
        request: RunRequest,
    ) -> Result<Result<Outcome, SessionError>, Error> {
        let host = MeteringHost {
            meter: self.quotas.meter(&self.owner),
            files: self.files.clone(),
        };
        let engine = session.engine().id();
        let finished = tokio::select! {
            biased;
            error = EngineGate::new(&self.cluster, engine).closed() => return Err(Error::engine(engine, error)),
            finished = Box::pin(session.inspect(request, &host)) => finished,
        };
        Ok(finished.map(|finished| {
            host.report_cpu_time(finished.cpu);
            finished.outcome
        }))
    }
}

/// Charges CPU time as it is used, so that a caller who disconnects is charged too.
struct MeteringHost {
    meter: MeteredRun,
    files: Option<Arc<dyn RunHost + Send>>,
}

impl RunHost for MeteringHost {
    fn report_cpu_time(&self, cpu: Duration) -> SchedulingClass {
        self.meter.report_cpu_time(cpu);
        SchedulingClass::Even
    }

    fn print(&self, _: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }

    fn answer(&self, call: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        match &self.files {
            Some(files) => files.answer(call),
            None => Box::pin(std::future::ready(BlockingResult::unavailable())),
        }
    }
}
