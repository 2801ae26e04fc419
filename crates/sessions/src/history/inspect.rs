//! Read-only inspection of a heap: runs code in the heap and discards the changes.

use std::sync::Arc;

use base::erased::{TrackerExt as _, boxed};
use base::names::Name;
use common::caller::{Caller, Owner};
use stored_data::internal_error::RecordKey;
use worker_protocol::{Done, RunFileSettings};

use super::Point;
use super::inspector::Inspector;
use crate::{Error, HeapId, Inner, Sessions};
use supervisor::session::SessionError;
use supervisor::{EngineId, Language, Outcome, RunAction, RunHost, RunLimits, RunRequest};

/// Maximum number of concurrent inspections. Each needs a process in addition to those of admitted runs.
pub(crate) const INSPECTIONS_MAX: usize = 2;

/// Maximum number of concurrent extractions. Each keeps a CPU busy.
pub(crate) fn extractions_max() -> usize {
    std::thread::available_parallelism().map_or(INSPECTIONS_MAX, |cpus| cpus.get().max(2))
}

/// A built-in script that inspects a session.
pub struct HeapInspection {
    /// The code.
    pub code: &'static str,
    /// The script's `input`, as JSON.
    pub input_json: String,
    /// The limits that the script runs under.
    pub limits: RunLimits,
}

impl Sessions {
    /// Checks that the caller has a session called `name`.
    ///
    /// # Errors
    /// Fails if the session does not exist or the cluster state cannot be read.
    pub async fn require(&self, caller: &Caller, name: &str) -> Result<(), Error> {
        self.record(caller, name).await.map(drop)
    }

    /// Runs a script at the session's head and returns its result as JSON, or `None` if the script fails. The script
    /// does not wait for the session lock, and its changes are discarded.
    ///
    /// # Errors
    /// Fails if the session does not exist, its heap cannot be inspected, or the wait for other inspections times out.
    pub async fn inspect(
        &self,
        caller: &Caller,
        name: &str,
        inspection: HeapInspection,
    ) -> Result<Option<String>, Error> {
        self.inner.quotas.meter(&caller.owner).check_cpu_quota()?;
        let (_, done) = self
            .inspect_with(caller, name, Point::Head, inspection, None)
            .await?;
        Ok(done.result_json.filter(|_| done.error.is_none()))
    }

    /// Like [`Self::inspect`], but accepts a point and a file query, and returns the heap and the worker's full response.
    ///
    /// # Errors
    /// Fails if the session does not exist, its heap cannot be inspected, or the wait for other inspections times out.
    pub async fn inspect_with(
        &self,
        caller: &Caller,
        name: &str,
        point: Point,
        inspection: HeapInspection,
        files: Option<RunFileSettings>,
    ) -> Result<(Option<HeapId>, Done), Error> {
        let record = self.record(caller, name).await?;
        let heap = self.heap_at(caller, &record, point).await?;
        // A heap outside the session's history may have another engine.
        let engine = (!matches!(point, Point::Heap(_))).then_some(&record.engine_id[..]);
        // A plain download never delays a run. A reader who follows the history would need a restore after each run.
        let lender = (point != Point::Head).then(|| caller.name(name));
        self.inspect_borrowing(
            &caller.owner,
            lender.as_ref(),
            engine,
            heap,
            inspection,
            files,
        )
        .await
        .map(|done| (heap, done))
    }

    /// Returns what [`Self::inspect_at`] needs to inspect a session's present state, even if that is empty.
    pub async fn engine_and_head(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<(Vec<u8>, Option<HeapId>), Error> {
        let record = self.record(caller, name).await?;
        let heap = HeapId::head_of(&record)?;
        Ok((record.engine_id, heap))
    }

    /// Inspects a heap that the caller is known to have access to. `engine` defaults to the heap's engine.
    pub async fn inspect_at(
        &self,
        owner: &Owner,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
        inspection: HeapInspection,
        files: Option<RunFileSettings>,
    ) -> Result<Done, Error> {
        self.inspect_borrowing(owner, None, engine, heap, inspection, files)
            .await
    }

    /// Runs a request that reads a heap's values for a move, in a fork that is discarded. `files` answers its blocking
    /// calls, and it can make no host call.
    #[boxed]
    pub async fn extract(
        &self,
        owner: &Owner,
        heap: HeapId,
        request: RunRequest,
        files: Arc<dyn RunHost + Send>,
    ) -> Result<Outcome, Error> {
        self.inner.quotas.meter(owner).check_cpu_quota()?;
        let mut inspector = self.inner.inspector(&self.inner.extractions, owner).await?;
        inspector.files = Some(files);
        let (_, outcome) = self
            .inner
            .run_in(&inspector, None, Some(heap), request)
            .await?;
        Ok(outcome)
    }

    /// Like [`Self::inspect_at`], but saves a restore if the session `lender` has an idle process of that heap on this
    /// node. The session's runs wait meanwhile.
    pub async fn inspect_borrowing(
        &self,
        owner: &Owner,
        lender: Option<&Name>,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
        inspection: HeapInspection,
        files: Option<RunFileSettings>,
    ) -> Result<Done, Error> {
        let inspector = self.inner.inspector(&self.inner.inspections, owner).await?;
        let request = RunRequest {
            code: inspection.code.to_owned(),
            language: Language::JavaScript,
            input_json: Some(inspection.input_json),
            limits: inspection.limits,
            reproducible: None,
            ask: RunAction::Run,
            secret_names: Vec::new(),
            features_json: String::new(),
            program: None,
            files,
        };
        let outcome =
            match Box::pin(self.inner.run_borrowed(&inspector, lender, heap, &request)).await {
                Some(outcome) => outcome,
                None => {
                    self.inner
                        .inspect_heap(&inspector, engine, heap, request)
                        .await?
                        .1
                }
            };
        match outcome {
            Outcome::Done(done) => Ok(done),
            outcome => Err(Error::Unavailable {
                reason: format!("failed to inspect the heap: {outcome:?}").into(),
            }),
        }
    }
}

impl Inner {
    pub(super) async fn run_borrowed(
        &self,
        inspector: &Inspector,
        lender: Option<&Name>,
        heap: Option<HeapId>,
        request: &RunRequest,
    ) -> Option<Outcome> {
        let mut state = self.warm.lock_if_idle(lender?.as_stored())?;
        let process = state
            .process
            .as_mut()
            .filter(|process| heap == Some(HeapId(process.session.state().0)))?;
        let mut request = request.clone();
        request.limits = self.limits_in(process, &request);
        let inspector = inspector.clone();
        // The inspection must finish even if the caller disconnects. An abandoned fork could fail the session's next run.
        let task = self.tasks.spawn_boxed(async move {
            let process = state.process.as_mut()?;
            let Ok(attempt) = inspector.run(&mut process.session, request).await else {
                state.process = None;
                return None;
            };
            attempt.ok()
        });
        task.await.ok().flatten()
    }

    /// Runs a request in a heap and discards the changes. Returns the heap's engine and the outcome.
    pub(super) async fn inspect_heap(
        &self,
        inspector: &Inspector,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
        request: RunRequest,
    ) -> Result<(EngineId, Outcome), Error> {
        let engine_id = match (engine, heap) {
            (None, Some(heap)) => Box::pin(self.engine_for_routing(heap)).await?,
            _ => engine.map(<[u8]>::to_vec),
        };
        if let Some(id) = engine_id
            && let Some(architecture) = self.foreign_architecture(&id).await?
        {
            let id = EngineId(RecordKey::Engine(&id).id("id", &id)?);
            let done = Box::pin(self.inspect_on(&inspector.owner, architecture, id, heap, request))
                .await?;
            return Ok((id, Outcome::Done(done)));
        }
        // Boxed because this future is large and is embedded in many others.
        Box::pin(self.run_in(inspector, engine, heap, request)).await
    }

    pub(super) async fn run_in(
        &self,
        inspector: &Inspector,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
        mut request: RunRequest,
    ) -> Result<(EngineId, Outcome), Error> {
        let mut process = match heap.and_then(|heap| self.warm.take_branch(&heap)) {
            Some(process) => process,
            None => {
                let mut process = self.open(engine, heap).await?;
                process.inspected_heap = heap;
                process
            }
        };
        self.sync_with_template(&mut process).await?;
        request.limits = self.limits_in(&process, &request);
        let mut attempt = inspector.run(&mut process.session, request.clone()).await?;
        if matches!(attempt, Err(SessionError::Gone)) {
            // A warm process may have died while idle.
            process = self.open(engine, heap).await?;
            attempt = inspector.run(&mut process.session, request).await?;
        }
        let outcome = attempt.map_err(|error| Error::Unavailable {
            reason: error.to_string().into(),
        })?;
        let engine = process.session.engine().id();
        // The heap may have been erased during the inspection.
        if let Some(heap) = heap
            && !self.is_heap_deleted(heap).await?
        {
            self.warm.put_branch(heap, process);
        } else {
            process.into_session().close().await;
        }
        Ok((engine, outcome))
    }
}
