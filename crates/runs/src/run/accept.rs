//! Validates, admits and starts executions.

use std::sync::Arc;
use std::time::Duration;

use base::erased::{self, boxed};
use base::overload::Entry;
use common::byte_budget::Hold;
use common::caller::{Owner, RequestId};
use common::warnings::Warnings;
use egress::StoredJournal;
use sessions::{SessionLock, StatefulRun, Target};
use stored_data::quotas::MeteredRun;
use supervisor::{RunAction, RunRequest};
use tokio::time::Instant;
use tracing::{Instrument as _, field};
use worker_protocol::Language;

use super::admission::{Admitted, ExpectedRun};
use super::context::RunContext;
use super::drive::{ExecutionFuture, FinishGuard, drive_inline, run_stateless};
use super::error::Error;
use super::execution::{Execution, RequestSummary};
use super::feature::{RunScope, host_lists};
use super::id::ExecutionId;
use super::key;
use super::key::Digest;
use super::marker::MarkerWriter;
use super::python::json_for_code;
use super::record::{ExecutionRecord, Retention};
use super::registry::Inserted;
use super::reply::RunInputs;
use super::routing_state::RoutingState;
use super::runs::Runs;
use super::stateful::run_stateful;
use super::template::TemplateStart;
use super::types::ExecutionRequest;
use crate::workspace::Workspace;

/// What an execution waits for first.
enum FirstWait {
    /// A run slot.
    Slot(Admitted),
    /// The lock of its session or heap. The execution holds no run slot while it waits.
    SessionLock(SessionLock, Option<ExpectedRun>),
}

/// What an admitted execution holds.
struct Reservation {
    meter: Arc<MeteredRun>,
    backlog_entry: Option<Entry>,
    request_bytes: [Hold; 2],
    first_wait: FirstWait,
}

/// What a run needs from reading its whole request.
struct Derived {
    /// Set if the request has an idempotency key.
    digest: Option<Digest>,
    input_json: Option<String>,
}

impl Derived {
    fn of(request: &ExecutionRequest) -> Self {
        let has_key = request.idempotency_key.is_some();
        let is_python = request.language == Language::Python;
        let input = request.input.as_ref();
        Self {
            digest: has_key.then(|| key::request_digest(request)),
            input_json: input.map(|input| json_for_code(input.get(), is_python)),
        }
    }
}

impl Runs {
    /// Starts an execution and returns its state after at most `wait`, or its final state if `wait` is `None`. `lock`
    /// is the queue position for the session lock, if the execution runs in a session or heap.
    ///
    /// With a `wait`, the execution continues even if the caller goes away. Without one, dropping the future cancels
    /// it, unless the request has an idempotency key, because a retry may then still ask for the reply.
    ///
    /// # Errors
    /// Fails if the request is invalid or is not admitted. Without a `wait`, it also fails if the code did not run or
    /// the run was not committed.
    #[boxed]
    pub async fn run(
        &self,
        request: ExecutionRequest,
        lock: Option<SessionLock>,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        self.run_from(None, request, RoutingState::default(), lock, None, wait)
            .await
    }

    /// Like [`Self::run`]. Without a `lock`, the run starts from `template`. `expected` is dropped at admission.
    pub(crate) async fn run_from(
        &self,
        template: Option<TemplateStart>,
        request: ExecutionRequest,
        routing: RoutingState,
        lock: Option<SessionLock>,
        expected: Option<ExpectedRun>,
        wait: Option<Duration>,
    ) -> Result<Execution, Error> {
        let derived = request.derive(Derived::of).await;
        let retention = match wait {
            None => Retention::Answered,
            Some(_) => Retention::Awaited,
        };
        let (record, drive) = self.accept(
            template,
            (request, derived),
            routing,
            lock,
            expected,
            retention,
        )?;
        let is_known = drive.is_none();
        match drive {
            // Poll inline, so that no other tokio task has to be woken before the reply is sent.
            Some(drive) if wait.is_none() && record.key.is_none() => tokio::select! {
                biased;
                () = drive_inline(drive, record.cancel.clone()) => {}
                // The record finishes before the future does if the outcome of a commit stays unknown.
                _ = record.wait_finished(None) => {}
            },
            Some(drive) => drop(erased::spawn(drive)),
            None => {}
        }
        if wait != Some(Duration::ZERO) {
            record
                .wait_finished(wait.map(|wait| Instant::now() + wait))
                .await;
        }
        if let Some(error) = record
            .not_run()
            .filter(|error| wait.is_none() || matches!(error, Error::Superseded { .. }))
        {
            return Err(error);
        }
        let mut execution = record.view();
        execution.is_replayed |= is_known;
        Ok(execution)
    }

    /// Validates and enqueues a request. Returns no future to drive if the execution already exists.
    fn accept(
        &self,
        template: Option<TemplateStart>,
        (request, derived): (ExecutionRequest, Derived),
        routing: RoutingState,
        lock: Option<SessionLock>,
        expected: Option<ExpectedRun>,
        retention: Retention,
    ) -> Result<(Arc<ExecutionRecord>, Option<ExecutionFuture>), Error> {
        let inner = &self.inner;
        let limits = self.limits(&request)?;
        let projects = inner
            .config
            .workspace
            .project_access(&request.owner, request.role());
        let grant = self.grant(request.access.as_ref())?;
        let workspaces = grant
            .as_ref()
            .map_or(&inner.workspaces, |grant| &grant.workspaces);
        let workspace = Workspace::new(
            workspaces.clone(),
            &request.owner,
            request.files.clone(),
            projects,
        );
        let template_allowlists = template.as_ref().map(|start| &start.allowlists);
        let policy = inner.policy(
            grant.as_deref(),
            host_lists(&request, lock.as_ref(), template_allowlists),
        )?;
        let journal = request.replay_journal.as_ref();
        let journal =
            journal.map(|journal| StoredJournal::decode(journal, inner.egress.replay_bytes_max()));
        let mut context = RunContext::new(RunScope {
            request: &request,
            lock: lock.as_ref(),
            template_allowlists,
            workspace: &workspace,
            grant: grant.as_deref(),
            warnings: Warnings::default(),
            policy,
            node: inner,
            routing,
            limits,
            journal: journal.transpose()?,
        })?;
        let key = match request.idempotency_key.as_ref().zip(derived.digest) {
            Some((key, digest)) => {
                let scope = lock.as_ref().map(SessionLock::scope);
                Some((key::of(key, scope, &request)?, digest))
            }
            None => None,
        };
        let keyed = key
            .as_ref()
            .map(|(key, digest)| (key.key.to_string(), *digest));
        let node = inner.node().ok_or(Error::NotMember)?;
        let id = match &request.task {
            None => ExecutionId::new(node, inner.incarnation),
            Some(task) => ExecutionId::of_task(node, inner.incarnation, task),
        };
        // A task's run is submitted again when the reply to the first submission was lost.
        if request.task.is_some()
            && let Ok(record) = inner.registry.get(&id)
        {
            return Ok((record, None));
        }
        context.marker = key
            .as_ref()
            .and_then(|key| MarkerWriter::new(inner, id, key, &request, routing, &context));
        let redirectable = key
            .as_ref()
            .filter(|_| routing.allows_handover())
            .map(|(key, _)| key.clone());
        let admit = || {
            // A concurrent request with the same key has just been handed over. A retry follows it.
            if redirectable.is_some_and(|key| self.redirects().contains(&key)) {
                return Err(inner.admission.reject());
            }
            self.admit(&request, routing, lock, expected)
        };
        let inserted = inner.registry.insert(key, admit, |admitted, order, key| {
            let (summary, meter) = (RequestSummary::of(&request), Arc::clone(&admitted.meter));
            ExecutionRecord::new(id, summary, order, context, meter, retention, key)
        })?;
        let (record, admitted) = match inserted {
            Inserted::New(record, admitted) => (record, admitted),
            Inserted::Known(record) => return Ok((record, None)),
        };
        record.slot_holder.set_backlog_entry(admitted.backlog_entry);
        let guard = FinishGuard {
            inner: Arc::clone(inner),
            record: Arc::clone(&record),
            workspace,
            _request: admitted.request_bytes,
        };
        let drive = self.launch(
            guard,
            admitted.first_wait,
            template,
            (request, derived),
            routing,
            keyed,
        );
        Ok((record, Some(drive)))
    }

    /// Reserves memory for a request while it waits or runs: what its front end holds already, and the rest.
    pub(crate) fn hold_request(&self, request: &ExecutionRequest) -> Result<[Hold; 2], Error> {
        let shared = request.request_bytes.upgrade();
        let rest_bytes = request.bytes().saturating_sub(shared.bytes());
        let budget = self.inner.memory.in_flight();
        let rest = budget.try_hold_for_run(&request.owner, rest_bytes);
        let rest = rest.map_err(|over| {
            crate::metrics::execution_refused();
            Error::QueueLarge {
                mb_max: over.capacity_mb as u64,
                retry_after_ms: over.retry_after_ms,
            }
        })?;
        Ok([shared, rest])
    }

    /// Reserves what a new execution needs: quota, memory for its request, and a position in a queue.
    fn admit(
        &self,
        request: &ExecutionRequest,
        routing: RoutingState,
        lock: Option<SessionLock>,
        expected: Option<ExpectedRun>,
    ) -> Result<Reservation, Error> {
        let inner = &self.inner;
        let meter = match routing.commits_files_of {
            // A drain or a quota may be the reason why the processes have ended.
            Some(_) => inner.quotas.meter(&Owner::default()),
            None if inner.draining() => return Err(Error::Draining),
            None => inner.quotas.begin(&request.owner)?,
        };
        let backlog_entry = if routing.is_awaited && !routing.is_lookup_only {
            let turns = lock.as_ref().map_or(0, SessionLock::runs_ahead);
            Some(inner.admission.admit_awaited(&request.owner, turns)?)
        } else {
            None
        };
        Ok(Reservation {
            meter: Arc::new(meter),
            backlog_entry,
            request_bytes: self.hold_request(request)?,
            first_wait: match lock {
                Some(lock) => FirstWait::SessionLock(lock, expected),
                None => FirstWait::Slot(
                    inner
                        .admission
                        .admit(&request.owner, request.task.is_some())?,
                ),
            },
        })
    }

    /// Returns the future that drives an admitted execution. `keyed` is its idempotency key and request digest.
    fn launch(
        &self,
        guard: FinishGuard,
        first_wait: FirstWait,
        template: Option<TemplateStart>,
        (request, derived): (ExecutionRequest, Derived),
        routing: RoutingState,
        keyed: Option<(String, Digest)>,
    ) -> ExecutionFuture {
        let (id, limits) = (guard.record.id, guard.record.context.limits);
        // The only span that is created even without a trace collector, so that a run's log lines carry both ids.
        let span = tracing::info_span!(
            "execution",
            execution_id = %id,
            request_id = RequestId::current().map(field::display),
            session = request.target.as_ref().and_then(Target::session),
            task_id = request.task.as_ref().map(|task| task.id.as_str()),
            status = field::Empty,
        );
        let inputs = RunInputs::of(&request);
        let local_template = self.local_template(&request);
        let run = RunRequest {
            code: request.code,
            language: request.language,
            input_json: derived.input_json,
            limits: limits.run,
            reproducible: None,
            ask: RunAction::Run,
            secret_names: self.inner.egress.placeholder_names(),
            features_json: guard.record.context.features_json.clone(),
            program: None,
            files: None,
        };
        match first_wait {
            FirstWait::Slot(admitted) => Box::pin(
                run_stateless(guard, admitted, template, local_template, run, limits)
                    .instrument(span),
            ),
            FirstWait::SessionLock(lock, expected) => {
                let run = StatefulRun {
                    request: run,
                    principal: request.principal,
                    owner: request.owner,
                    key: keyed,
                    task: request.task,
                    is_lookup_only: routing.is_lookup_only,
                    is_replay: request.replay_journal.is_some(),
                    migrated_session: request.migrated_session,
                    phases: Arc::clone(&guard.record.context.phases),
                };
                Box::pin(
                    run_stateful(guard, lock, expected, run, inputs, limits, request.program)
                        .instrument(span),
                )
            }
        }
    }
}
