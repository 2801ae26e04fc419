//! Drives an execution from the queue to its final status.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use common::fair_semaphore::FairPermit;
use common::old_engine::EngineCapability;
use futures::future::BoxFuture;
use sessions::Scope;
use sessions::phases::Phase;
use stored_data::engines::EngineGate;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;
use worker_protocol::Language;

use super::admission::{Admitted, RunSlot};
use super::commands::script::ScriptOutcome;
use super::connections::RunConnections;
use super::context::CallMode;
use super::error::Error;
use super::limits::Limits;
use super::local_template::LocalTemplate;
use super::record::{ExecutionEnd, ExecutionRecord};
use super::reply::StoredReply;
use super::runs::Inner;
use super::template::TemplateStart;
use super::{outcome, script_hints, svg};
use crate::workspace::{Delivery, Workspace};
use supervisor::{FinishedRun, Outcome, RunHost as _, RunRequest};

/// The first revision of the Python glue whose SQLAlchemy sends the types of parameters.
const TYPED_SQL_GLUE_REVISION: u32 = 3;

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
    pub(super) _request: FairPermit,
}

impl Drop for FinishGuard {
    fn drop(&mut self) {
        // Normally the record is already finished and there is nothing to do.
        if !self.record.status().is_final() {
            self.inner.finish(&self.record, outcome::internal_error());
        }
        self.record.context.memory.release();
        // No commit is pending any more, so the marker and the history now decide what a retry gets.
        if self.record.is_interrupted() {
            self.inner.registry.release_key(&self.record);
        }
    }
}

impl FinishGuard {
    /// Builds the caller's reply from the worker's outcome. Fails if the worker rejected the request's files. `cpu` is
    /// the CPU time that the execution has used.
    pub(super) async fn reply(
        &self,
        ended: Outcome,
        cpu: Duration,
        limits: &Limits,
    ) -> Result<StoredReply, Error> {
        self.reply_with(&self.workspace, ended, cpu, limits).await
    }

    /// Like [`Self::reply`], for a slice of a durable program, which has its own workspace.
    pub(super) async fn reply_with(
        &self,
        workspace: &Arc<Workspace>,
        ended: Outcome,
        cpu: Duration,
        limits: &Limits,
    ) -> Result<StoredReply, Error> {
        let mut delivery = Delivery::default();
        let mut random_state_packages = Vec::new();
        let warnings = &self.record.context.warnings;
        let is_paused = matches!(&ended, Outcome::Done(done) if done.paused.is_some());
        if let Outcome::Done(done) = &ended {
            // An older engine has run nothing, and a commit would put the script into the session's history.
            if limits.language == Language::Bash {
                ScriptOutcome::of(done)?;
            }
            for part in self.record.context.parts.iter() {
                part.check()?;
            }
            // An older engine has run nothing, and a commit would put the code into the session's history.
            if limits.language == Language::Python && !done.supports_python {
                return Err(sessions::PythonError::OldEngine.into());
            }
            if done.has_loaded_python && self.record.context.could_use_python_template {
                warnings.add(super::python::slow_start_warning());
            }
            if limits.language == Language::Python && done.python_glue_revision == 0 && !is_paused {
                warnings.add(EngineCapability::PythonFixes.missing().to_owned());
            }
            if limits.language == Language::Python
                && done.python_glue_revision < TYPED_SQL_GLUE_REVISION
                && let Some(connections) = self.record.context.parts.find::<RunConnections>()
                && connections.table.has_used_postgres()
            {
                warnings.add(EngineCapability::TypedSqlParameters.missing().to_owned());
            }
            random_state_packages = sessions::bounded_package_names(&done.random_state_packages);
            let bytes_max = limits.run.result_bytes_max;
            let is_in_session = matches!(self.record.context.origin, Some(Scope::Session(_)));
            delivery = workspace
                .deliver(done, bytes_max, is_in_session, warnings)
                .await?;
            if self.record.context.cleanup.has_using && !done.supports_top_level_using {
                warnings.add(EngineCapability::TopLevelUsing.missing().to_owned());
            }
            if limits.language == Language::Bash
                && let Some(delivered) = &mut delivery.attachments
            {
                let discarded = std::mem::take(&mut Arc::make_mut(delivered).discarded);
                warnings.extend(super::commands::discarded_warning(&discarded));
            }
        }
        self.record.context.call_log.repeats.end(warnings);
        let read_clock_or_random = match (&ended, &self.record.context.calls) {
            (Outcome::Done(done), CallMode::Repeated(_)) => done.read_clock_or_random,
            _ => None,
        };
        let mut reply = outcome::reply(ended, limits, &self.inner.config);
        reply.read_clock_or_random = read_clock_or_random;
        script_hints::add_tools_hint(&mut reply, &self.record.context.features_json);
        if self.record.context.resembles_python {
            script_hints::add_python_hint(
                &mut reply,
                &self.record.context.features_json,
                self.inner.config.python.is_some(),
            );
        }
        reply.delivered = delivery.attachments;
        if !is_paused {
            outcome::report_undelivered(&mut reply, &delivery.undelivered);
        }
        reply.random_state_packages = random_state_packages;
        for part in self.record.context.parts.iter() {
            part.complete_reply(&mut reply, is_paused);
        }
        if is_paused {
            // The worker does not raise its warnings again in the next slice.
            warnings.extend(reply.warnings.iter().cloned());
        } else {
            self.record.attach_warnings(&mut reply);
        }
        if !is_paused && let Some(svg) = svg::source(&reply) {
            // Boxed because this future is large and rarely needed.
            Box::pin(self.add_png(&mut reply, svg, cpu, limits)).await;
        }
        Ok(reply)
    }

    /// Waits for a run slot and for memory. Returns `None` if the execution is cancelled first.
    pub(super) async fn acquire_slot(&self, admitted: Admitted) -> Option<RunSlot> {
        let run_slot = match admitted {
            Admitted::Now(run_slot) => Some(run_slot),
            Admitted::Queued(slot) => tokio::select! {
                biased;
                () = self.record.cancel.cancelled() => {
                    self.inner.finish(&self.record, outcome::cancelled());
                    None
                }
                run_slot = slot.acquire() => Some(run_slot),
            },
        }?;
        self.inner.memory.admit().await;
        Some(run_slot)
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
