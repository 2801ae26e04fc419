//! Drives an execution from the queue to its final status.

use std::pin::pin;
use std::sync::Arc;

use common::byte_budget::Hold;
use futures::future::BoxFuture;
use sessions::phases::Phase;
use stored_data::engines::EngineGate;
use supervisor::{FinishedRun, RunHost as _, RunRequest};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use super::admission::{Admitted, RunSlot};
use super::error::Error;
use super::limits::Limits;
use super::python::local_template::LocalTemplate;
use super::record::{ExecutionEnd, ExecutionRecord};
use super::reply::outcome;
use super::runs::Inner;
use super::template::TemplateStart;
use crate::workspace::Workspace;

/// The future that runs one execution. It must outlive its caller: if dropped midway, it could leave the record
/// unfinished.
pub(super) type ExecutionFuture = BoxFuture<'static, ()>;

/// Polls `drive` in the caller's task. If the caller drops this future, the execution is cancelled and `drive` moves
/// to a background task until the worker process is gone.
pub(super) fn drive_inline(
    drive: ExecutionFuture,
    cancel: CancellationToken,
) -> impl Future<Output = ()> {
    struct DetachOnDrop(Option<ExecutionFuture>, CancellationToken);
    impl Drop for DetachOnDrop {
        fn drop(&mut self) {
            // Without a runtime the process is shutting down, and `FinishGuard` finishes the record.
            if let Some((drive, runtime)) = self
                .0
                .take()
                .and_then(|drive| Some((drive, Handle::try_current().ok()?)))
            {
                self.1.cancel();
                runtime.spawn(drive);
            }
        }
    }
    let guard = DetachOnDrop(Some(drive), cancel);
    async move {
        let mut guard = guard;
        guard
            .0
            .as_mut()
            .expect("the future is present until it completes")
            .await;
        guard.0 = None;
    }
}

/// Guard that finishes the record if the driving future panics or is dropped at runtime shutdown.
pub(super) struct FinishGuard {
    pub(super) inner: Arc<Inner>,
    pub(super) record: Arc<ExecutionRecord>,
    pub(super) workspace: Arc<Workspace>,
    pub(super) _request: [Hold; 2],
}

impl Drop for FinishGuard {
    fn drop(&mut self) {
        // Normally the record is already finished and there is nothing to do.
        if !self.record.status().is_final() {
            self.inner.finish(&self.record, outcome::internal_error());
        }
        self.record.context.memory.release();
        // A cancellation may have finished the record before it got its entry.
        self.record.slot_holder.set_backlog_entry(None);
        // No commit is pending any more, so the marker and the history now decide what a retry gets.
        if self.record.is_interrupted() {
            self.inner.registry.release_key(&self.record);
        }
    }
}

impl FinishGuard {
    /// Waits for a run slot and for memory. Returns `None` if the execution is cancelled or refused first.
    pub(super) async fn acquire_slot(&self, admitted: Admitted) -> Option<RunSlot> {
        self.unless_overdue()?;
        let run_slot = match admitted {
            Admitted::Now(run_slot) => Some(run_slot),
            Admitted::Queued(slot) => tokio::select! {
                biased;
                () = self.record.cancel.cancelled() => {
                    self.inner.finish(&self.record, outcome::cancelled());
                    None
                }
                run_slot = slot.acquire() => self.unless_overdue().map(|()| run_slot),
            },
        }?;
        self.inner.memory.admit().await;
        Some(run_slot)
    }

    /// Finishes an execution that has waited too long on an overloaded node, and returns `None` for it.
    fn unless_overdue(&self) -> Option<()> {
        let checked = self.record.slot_holder.check_overdue();
        checked
            .map_err(|error| self.inner.finish(&self.record, error))
            .ok()
    }
}

/// Runs a stateless execution, which needs only a run slot.
pub(super) async fn run_stateless(
    guard: FinishGuard,
    admitted: Admitted,
    template: Option<TemplateStart>,
    local_template: Option<Arc<LocalTemplate>>,
    mut request: RunRequest,
    limits: Limits,
) {
    let Some(run_slot) = guard.acquire_slot(admitted).await else {
        return;
    };
    let FinishGuard { inner, record, .. } = &guard;
    if !record.begin() {
        return;
    }
    record.slot_holder.take(run_slot);
    record.context.phases.enter(Phase::Run);
    request.files = Some(guard.workspace.file_settings(false).await);
    if let Some(start) = &template {
        guard
            .workspace
            .start_heap
            .get_or_init(|| start.template.heap);
    }
    if let Some(local) = &local_template {
        local.supply_packs(&guard.workspace);
    }
    let run = run_in_fork(inner, record, template, local_template, request);
    let ended = run.instrument(tracing::debug_span!("run")).await;
    record.slot_holder.leave();
    match ended {
        Ok(ended) => {
            record.record_cpu(ended.cpu);
            let reply = guard.reply(ended.outcome, ended.cpu, &limits).await;
            let mut end = reply.map_or_else(ExecutionEnd::from, ExecutionEnd::from);
            end.duration = Some(ended.duration);
            inner.finish(record, end);
        }
        Err(error) => {
            tracing::warn!(execution_id = %record.id, %error, "a stateless execution could not run");
            inner.finish(record, error);
        }
    }
}

/// Runs the code in a fork of a template or of the base image, unless that engine is or becomes suspended.
async fn run_in_fork(
    inner: &Inner,
    record: &ExecutionRecord,
    template: Option<TemplateStart>,
    local_template: Option<Arc<LocalTemplate>>,
    request: RunRequest,
) -> Result<FinishedRun, Error> {
    let template_engine = template.as_ref().map(|start| start.template.engine);
    let cancel = record.cancel.child_token();
    let run = pin!(async {
        match (template, local_template) {
            (Some(template), _) => {
                Box::pin(template.run(&inner.config, request, record, &cancel)).await
            }
            (None, Some(local)) => Box::pin(local.run(request, record, cancel.clone())).await,
            (None, None) => Ok(inner.workers.run(request, record, cancel.clone()).await?),
        }
    });
    let Some(cluster) = &inner.cluster else {
        return run.await;
    };
    let engine = template_engine.unwrap_or_else(|| inner.workers.engine().id());
    let gate = match template_engine {
        Some(_) => EngineGate::new(cluster, engine),
        None => EngineGate::stateless(cluster, engine),
    };
    gate.supervise(&cancel, run).await.map_err(|error| {
        Error::not_committed(
            record.id,
            sessions::Error::engine(engine, error),
            record.called_out(),
        )
    })?
}
