use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant as StdInstant};

use cluster::node::Cluster;
use futures::Stream;
use tokio::sync::Notify;
use tokio::time::Instant;
use tracing::Span;

use super::admission::{Admission, AwayBounds};
use super::limits::Limits;
use super::output::Cursor;
use super::record::{End, Record};
use super::registry::Registry;
use super::{
    Error, Event, Execution, ExecutionId, ExecutionList, ExecutionRequest, ListPage, OutputPage,
    OutputQuery, RunStats, Status, events, outcome,
};
use crate::caller::Caller;
use crate::clock::now_ms;
use crate::config::{QuotasConfig, RunConfig};
use crate::metrics;
use crate::outside::Gate;
use crate::service::packages::Packages;
use crate::service::quotas::Quotas;
use crate::service::workspace::Workspaces;
use crate::workers::{RunLimits, Workers};

/// This node's executions. A cheap handle: clones share everything.
#[derive(Clone)]
pub struct Runs {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) workers: Workers,
    /// What code may reach.
    pub(super) gate: Gate,
    pub(super) workspaces: Workspaces,
    /// None for a program that is no node.
    pub(super) cluster: Option<Cluster>,
    pub(super) config: RunConfig,
    pub(super) admission: Arc<Admission>,
    /// What owners use and may use.
    pub(super) quotas: Quotas,
    pub(super) registry: Registry,
    /// Set once the cluster has given this node its id.
    pub(super) node: OnceLock<u64>,
    pub(super) incarnation: u64,
    draining: AtomicBool,
    /// An operator keeps new work away, for a time.
    paused: AtomicBool,
    idle: Notify,
}

impl Runs {
    /// Executions of a program that is no node: it is its own first and only one.
    pub fn alone(workers: Workers, gate: Gate, packages: Packages, config: RunConfig) -> Self {
        let quotas = Quotas::new(QuotasConfig::default());
        let workspaces = Workspaces::new(&config.workspace, packages, None, std::env::temp_dir());
        let runs = Self::start(workers, gate, workspaces, config, quotas, None, now_ms());
        runs.set_node(1);
        runs
    }

    /// Executions on these workers, in this life of a node; none is taken before [`Self::set_node`]. Must
    /// be called inside a tokio runtime: finished executions are swept out by a loop that ends with the
    /// last handle.
    pub fn start(
        workers: Workers,
        gate: Gate,
        workspaces: Workspaces,
        config: RunConfig,
        quotas: Quotas,
        cluster: Option<Cluster>,
        incarnation: u64,
    ) -> Self {
        let memory_bytes = config.limits.memory_mb.default << 20;
        let away = AwayBounds {
            runs_max: config.runs_waiting_max,
            // Those that wait have done little yet; the rest of the memory is for those that run.
            bytes_max: config.runs_max as u64 * memory_bytes / 4,
        };
        let inner = Arc::new(Inner {
            admission: Admission::new(config.runs_max, config.queue_max, away),
            quotas,
            gate,
            workspaces,
            cluster,
            registry: Registry::new(&config),
            workers,
            config,
            node: OnceLock::new(),
            incarnation,
            draining: AtomicBool::new(false),
            paused: AtomicBool::new(false),
            idle: Notify::new(),
        });
        let weak = Arc::downgrade(&inner);
        let ttl = Duration::from_secs(inner.config.execution_ttl_secs);
        let period = (ttl / 10).clamp(Duration::from_secs(1), Duration::from_secs(30));
        tokio::spawn(async move {
            let mut ticks = tokio::time::interval(period);
            loop {
                ticks.tick().await;
                let Some(inner) = weak.upgrade() else {
                    return;
                };
                inner.registry.expire(StdInstant::now());
            }
        });
        Self { inner }
    }

    /// The cluster has given this node its id.
    ///
    /// # Panics
    /// When it had another one.
    pub fn set_node(&self, node: u64) {
        let known = *self.inner.node.get_or_init(|| node);
        assert_eq!(known, node, "a node keeps its id for as long as it lives");
    }

    /// Whether a request is one that this node runs, if it has time.
    ///
    /// # Errors
    /// The code is too long, or a limit is not accepted.
    pub fn check(&self, request: &ExecutionRequest) -> Result<(), Error> {
        self.limits(request).map(|_| ())
    }

    /// Whether the node lets code reach anything; others of its cluster should have the same rules.
    pub fn may_call_out(&self) -> bool {
        self.inner.gate.is_open() || self.inner.workspaces.has_writable_mount()
    }

    /// The names of the secrets that code may use here.
    pub fn secret_names(&self) -> Vec<String> {
        self.inner.gate.secret_names()
    }

    /// The files of its runs.
    pub fn workspaces(&self) -> &Workspaces {
        &self.inner.workspaces
    }

    /// What the operator has said of them.
    pub fn config(&self) -> &RunConfig {
        &self.inner.config
    }

    /// The largest limits that a run may have.
    pub fn largest_limits(&self) -> RunLimits {
        Limits::largest(&self.inner.config).run
    }

    pub(super) fn limits(&self, request: &ExecutionRequest) -> Result<Limits, Error> {
        let config = &self.inner.config;
        let bytes = request.code.len() as u64;
        if bytes > config.code_bytes_max {
            return Err(Error::CodeTooLarge {
                bytes,
                bytes_max: config.code_bytes_max,
            });
        }
        Limits::resolve(config, &request.limits)
    }

    /// Refuses an execution that is none for a caller.
    ///
    /// # Errors
    /// It is not kept, or belongs to somebody else; nobody can tell which.
    pub fn require_seen(&self, caller: &Caller, id: &ExecutionId) -> Result<(), Error> {
        match caller.sees(&self.inner.registry.get(id)?.owner) {
            true => Ok(()),
            false => Err(Error::NotFound { id: *id }),
        }
    }

    /// Waits until it has ended or the time is over, and gives what is known then.
    pub async fn wait(&self, id: &ExecutionId, at_most: Duration) -> Result<Execution, Error> {
        let record = self.inner.registry.get(id)?;
        record.ended(Some(Instant::now() + at_most)).await;
        Ok(record.view())
    }

    /// What is known of it.
    pub fn get(&self, id: &ExecutionId) -> Result<Execution, Error> {
        Ok(self.inner.registry.get(id)?.view())
    }

    /// Executions, newest first, without results and outputs.
    pub fn list(&self, page: ListPage) -> ExecutionList {
        let (records, next) = self.inner.registry.list(&page);
        ExecutionList {
            executions: records.iter().map(|record| record.summary()).collect(),
            next,
        }
    }

    /// A part of its console output, and where it stands.
    pub fn output(
        &self,
        id: &ExecutionId,
        query: OutputQuery,
    ) -> Result<(OutputPage, Status), Error> {
        Ok(self.inner.registry.get(id)?.page(query))
    }

    /// What its console printed and prints, then its end.
    pub fn events(
        &self,
        id: &ExecutionId,
    ) -> Result<impl Stream<Item = Event> + Send + Unpin + 'static + use<>, Error> {
        self.events_after(id, 0)
    }

    /// The same for a follower that has seen the events up to a number.
    pub fn events_after(
        &self,
        id: &ExecutionId,
        seq: u64,
    ) -> Result<impl Stream<Item = Event> + Send + Unpin + 'static + use<>, Error> {
        let record = self.inner.registry.get(id)?;
        let cursor = match seq {
            0 => Cursor::default(),
            seq => record.cursor_after(seq),
        };
        Ok(events::follow(record, cursor))
    }

    /// Stops it. One that waits ends at once, one that runs within moments, one that has ended stays
    /// as it is. Gives where it stands right now.
    pub fn cancel(&self, id: &ExecutionId) -> Result<Status, Error> {
        let record = self.inner.registry.get(id)?;
        self.inner.cancel(&record);
        Ok(record.status())
    }

    /// Stops it and waits for its end, but not longer than this. Gives where it stands then.
    pub async fn cancel_and_wait(
        &self,
        id: &ExecutionId,
        at_most: Duration,
    ) -> Result<Status, Error> {
        let record = self.inner.registry.get(id)?;
        self.inner.cancel(&record);
        record.ended(Some(Instant::now() + at_most)).await;
        Ok(record.status())
    }

    /// The figures of this moment.
    pub fn stats(&self) -> RunStats {
        let (kept, kept_bytes) = self.inner.registry.size();
        RunStats {
            queued: self.inner.admission.queued(),
            running: self.inner.admission.running(),
            unfinished: self.inner.registry.unfinished_count(),
            runs_max: self.inner.config.runs_max,
            queue_max: self.inner.config.queue_max,
            tasks_in_line: self.inner.admission.tasks_in_line(),
            kept,
            kept_bytes,
            draining: self.inner.draining(),
        }
    }

    /// Takes no new executions while an operator wants that.
    pub fn set_paused(&self, paused: bool) {
        self.inner.paused.store(paused, Ordering::SeqCst);
    }

    /// Takes no new executions from now on.
    pub fn begin_drain(&self) {
        self.inner.draining.store(true, Ordering::SeqCst);
    }

    /// Waits until all executions have ended; those that have not at the deadline are stopped. Gives
    /// how many that were.
    pub async fn drained(&self, deadline: Duration) -> usize {
        /// A killed process is gone within moments; this only bounds the wait for a fault of ours.
        const KILL_MAX: Duration = Duration::from_secs(5);
        if self.idle_until(Instant::now() + deadline).await {
            return 0;
        }
        let left = self.inner.registry.unfinished();
        for record in &left {
            record.cut_off();
            self.inner.cancel(record);
        }
        if !self.idle_until(Instant::now() + KILL_MAX).await {
            tracing::error!(
                left = self.inner.registry.unfinished_count(),
                "executions did not end after they were stopped"
            );
        }
        left.len()
    }

    async fn idle_until(&self, deadline: Instant) -> bool {
        loop {
            let notified = self.inner.idle.notified();
            tokio::pin!(notified);
            notified.as_mut().enable();
            if self.inner.registry.unfinished_count() == 0 {
                return true;
            }
            if tokio::time::timeout_at(deadline, notified).await.is_err() {
                return false;
            }
        }
    }
}

impl Inner {
    pub(super) fn draining(&self) -> bool {
        self.draining.load(Ordering::SeqCst) || self.paused.load(Ordering::SeqCst)
    }

    fn cancel(&self, record: &Arc<Record>) {
        record.cancel.cancel();
        if record.status() == Status::Queued {
            self.finish(record, outcome::cancelled());
        }
    }

    /// Ends it, unless it has ended already.
    pub(super) fn finish(&self, record: &Arc<Record>, end: impl Into<End>) {
        let mut end = end.into();
        let duration = end.duration;
        if end.reply.status == Status::Cancelled && record.is_cut_off() {
            end = End {
                duration,
                ..outcome::cut_off().into()
            };
        }
        if end.reply.status == Status::Cancelled
            && let Some(error) = record.over_quota.get()
        {
            end = End {
                duration,
                ..outcome::over_quota(error).into()
            };
        }
        let status = end.reply.status;
        let Some(kept_bytes) = record.finish(end) else {
            return;
        };
        Span::current().record("status", status.as_str());
        tracing::debug!(execution_id = %record.id, status = status.as_str(), "an execution has ended");
        metrics::execution_finished(status, duration, record.output_bytes_total());
        self.registry.finished(record, kept_bytes);
        if self.draining.load(Ordering::SeqCst) && self.registry.unfinished_count() == 0 {
            self.idle.notify_waiters();
        }
    }
}
