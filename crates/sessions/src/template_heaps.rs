//! Resolves template names, and handles the sessions and heaps that descend from a template.

use std::sync::{Arc, Weak};
use std::time::Instant;

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{MarkTemplateHeap, TemplateRecord};
use common::caller::{Caller, Owner, Principal};
use stored_data::internal_error::RecordKey;
use stored_data::proposal::Proposal;
use supervisor::{EngineId, RunLimits, RunRequest};
use worker_protocol::Language;

use super::commit::language_of;
use super::history::create::{InitialState, SessionOptions};
use super::ownership::check_name;
use super::warm::{Chain, WarmProcess};
use super::{CLAIM_TIMEOUT, Error, HeapId, Inner, SessionInfo, Sessions, Target};

/// The template of requests that name none.
pub const DEFAULT_TEMPLATE: &str = "default";

/// The heap that a template's name stood for when a run started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TemplateHeap {
    /// The heap.
    pub heap: HeapId,
    /// The heap's engine.
    pub engine: EngineId,
    /// The memory that does not count towards a run's limits.
    pub memory_bytes: u64,
    /// Whether the heap has allowlists.
    pub is_restricted: bool,
}

/// The parts of a run's request that determine its template.
#[derive(Clone, Copy)]
pub struct TemplateRequest<'a> {
    /// Who sent the request.
    pub principal: &'a Principal,
    /// The owner of the run.
    pub owner: &'a Owner,
    /// The session or heap that the run starts from.
    pub target: Option<&'a Target>,
    /// The template that the request names.
    pub name: Option<&'a str>,
    /// Whether the run replays an earlier one.
    pub is_replay: bool,
    /// The language of the code.
    pub language: Language,
    /// Whether a Python run should start from the template with SciPy.
    pub prefers_second: bool,
}

impl TemplateHeap {
    pub(super) fn of(record: &TemplateRecord) -> Result<Self, Error> {
        Ok(Self {
            heap: HeapId(RecordKey::Template(&record.name).id("heap_id", &record.heap_id)?),
            engine: EngineId(RecordKey::Template(&record.name).id("engine_id", &record.engine_id)?),
            memory_bytes: record.memory_bytes,
            is_restricted: record.is_restricted,
        })
    }
}

/// Exempts a template's memory from a run's limits.
pub fn limits_in_template(
    limits: RunLimits,
    language: Language,
    template_bytes: u64,
    memory_ceiling_bytes: u64,
) -> RunLimits {
    // V8 never moves Python's memory, and Python's default limit may already be all that the node can afford.
    let ceiling_bytes = if language == Language::Python {
        limits.memory_bytes_max
    } else {
        memory_ceiling_bytes
    };
    limits.excluding(template_bytes, ceiling_bytes)
}

impl Sessions {
    /// Returns the heap of the template that `heap` descends from.
    pub async fn template_base(&self, heap: Option<HeapId>) -> Result<Option<HeapId>, Error> {
        self.inner.template_base(heap).await
    }

    /// Finds the template that a request asks for. No name means the default template, and an empty name means none.
    /// Only an unknown name needs the leader. It does not wait for the Python template.
    pub(crate) async fn resolve_template(
        &self,
        owner: &Owner,
        name: Option<&str>,
    ) -> Result<Option<TemplateHeap>, Error> {
        if self.is_python_template(owner, name) {
            return self.best_python_template(true).map(Some);
        }
        let found = self.local_template(owner, name)?;
        let Some(unknown) = name.filter(|name| found.is_none() && !name.is_empty()) else {
            return Ok(found);
        };
        Box::pin(self.refresh()).await?;
        let found = self.local_template(owner, name)?;
        found.map(Some).ok_or_else(|| Error::TemplateNotFound {
            name: unknown.to_owned(),
        })
    }

    fn local_template(
        &self,
        owner: &Owner,
        name: Option<&str>,
    ) -> Result<Option<TemplateHeap>, Error> {
        let templates = self.inner.cluster.state().templates();
        let record = templates.resolve(owner.record(), name.unwrap_or(DEFAULT_TEMPLATE));
        // Preloading only saves time, so it must not keep the runs of an upgraded node in an older engine.
        let is_outdated = |template: &TemplateRecord| {
            !template.preload.is_empty() && template.engine_id != self.inner.engines.own().id().0
        };
        record
            .filter(|template| name.is_some() || !is_outdated(template))
            .map(TemplateHeap::of)
            .transpose()
    }

    /// Returns the template that a request would start from. A heap or an existing session has none.
    pub async fn template_of(
        &self,
        request: TemplateRequest<'_>,
    ) -> Result<Option<TemplateHeap>, Error> {
        let TemplateRequest {
            owner,
            name,
            is_replay,
            ..
        } = request;
        let is_python_default = name.is_none() && request.language == Language::Python;
        // A migration replays a whole history, including the runs of its template.
        if name.is_none()
            && (is_replay || (!is_python_default && self.local_template(owner, None)?.is_none()))
        {
            return Ok(None);
        }
        match request.target {
            None => {}
            Some(Target::Heap(_)) => return Ok(None),
            Some(Target::Session(session)) => {
                check_name(session.plain())?;
                if self.inner.find(session).await?.is_some() {
                    return Ok(None);
                }
                Box::pin(self.refresh()).await?;
                if self.inner.find(session).await?.is_some() {
                    return Ok(None);
                }
            }
        }
        if is_python_default || self.is_python_template(owner, name) {
            return self.best_python_template(request.prefers_second).map(Some);
        }
        self.resolve_template(owner, name).await
    }

    /// Creates the request's session if it does not exist and should start from a template.
    pub async fn create_if_from_template(&self, request: TemplateRequest<'_>) -> Result<(), Error> {
        // An isolated node delegates the request, and the peer creates the session.
        if let Some(Target::Session(name)) = request.target
            && !self.is_isolated()
            && let Some(template) = self.template_of(request).await?
        {
            self.require_open_name(name).await?;
            let caller = Caller::on_behalf_of(request.principal.clone(), request.owner.clone(), "");
            match Box::pin(self.create_on(
                &caller,
                name.plain(),
                template,
                SessionOptions::default(),
            ))
            .await
            {
                Ok(_) | Err(Error::Exists { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Creates a session from the named template, from the default one, or empty if there is no default.
    ///
    /// # Errors
    /// Fails if the template does not exist, and otherwise like [`Self::create`].
    #[boxed]
    pub async fn create_from_template(
        &self,
        caller: &Caller,
        name: String,
        template: Option<&str>,
        options: Option<SessionOptions>,
    ) -> Result<SessionInfo, Error> {
        check_name(&name)?;
        if self.is_python_template(&caller.owner, template) {
            self.await_python_template().await?;
            self.second_template_load().request().await;
        }
        match self.resolve_template(&caller.owner, template).await? {
            Some(template) => {
                self.create_on(caller, &name, template, options.unwrap_or_default())
                    .await
            }
            None => self.create(caller, name, None, options).await,
        }
    }

    async fn create_on(
        &self,
        caller: &Caller,
        name: &str,
        template: TemplateHeap,
        options: SessionOptions,
    ) -> Result<SessionInfo, Error> {
        let initial = InitialState {
            heap: Some(template.heap),
            engine_id: template.engine.0.to_vec(),
            options,
        };
        self.create_at(caller, name, initial, caller.deadline())
            .await
    }

    /// Returns the code, the language and the reply of the run that produced `heap`.
    pub async fn run_of(&self, heap: HeapId) -> Result<(String, Language, Vec<u8>), Error> {
        let commit = self.commit_at(heap).await?;
        let (code, reply) = self.inner.record_of(heap, &commit).await?;
        Ok((
            code,
            language_of(&commit.language).ok_or_else(|| {
                RecordKey::Commit(&heap.0).invalid(
                    "language",
                    format!("unknown language {:?}", commit.language),
                )
            })?,
            reply,
        ))
    }

    /// Maximum memory of one template.
    pub fn template_bytes_max(&self) -> u64 {
        self.inner.templates.config.size_mb_max << 20
    }

    /// Restores a heap, which proves that it can be opened, and returns what it adds to the base image.
    pub async fn measure_heap(&self, heap: HeapId) -> Result<u64, Error> {
        Box::pin(self.inner.keep_warm(heap)).await
    }

    /// Records that an imported or replayed heap was a template.
    pub async fn mark_template_heap(&self, heap: HeapId, bytes: u64) -> Result<(), Error> {
        let mark = Kind::MarkTemplateHeap(MarkTemplateHeap {
            heap_id: heap.0.to_vec(),
            memory_bytes: bytes.min(self.template_bytes_max()),
        });
        let deadline = Instant::now() + CLAIM_TIMEOUT;
        let committed = Proposal::internal(&self.inner.cluster, mark, deadline)
            .send()
            .await?;
        committed.result.map_err(|_| Error::HeapNotFound { heap })?;
        self.inner.applied(committed.index).await
    }
}

impl Inner {
    /// Returns the nearest template heap in the history of `heap`, which may be `heap` itself.
    pub(super) async fn template_base(
        &self,
        heap: Option<HeapId>,
    ) -> Result<Option<HeapId>, Error> {
        let Some(heap) = heap else {
            return Ok(None);
        };
        let commit = self.cluster.state().commit(&heap.0).await?;
        Ok(commit.and_then(|commit| HeapId::from_bytes(&commit.template?.heap_id)))
    }

    /// Returns the limits for a run in this process, which exempt the memory of its template.
    pub(super) fn limits_in(&self, process: &WarmProcess, request: &RunRequest) -> RunLimits {
        limits_in_template(
            request.limits,
            request.language,
            process.template_bytes,
            self.memory_ceiling_bytes,
        )
    }

    /// Updates what a process knows about its template. Its heap may have become one since the last run.
    ///
    /// A commit inherits its parent's template, so this reads a commit only after the templates have changed.
    pub(super) async fn sync_with_template(&self, process: &mut WarmProcess) -> Result<(), Error> {
        // Taken before the commit is read, so that a change in between is noticed by the next run.
        let templates = self.cluster.state().templates();
        if process.synced_templates.as_ptr() == Arc::as_ptr(&templates) {
            return Ok(());
        }
        let is_empty = process.session.state() == HeapId::state(None);
        process.synced_templates = match is_empty || Box::pin(self.read_template(process)).await? {
            true => Arc::downgrade(&templates),
            false => Weak::new(),
        };
        Ok(())
    }

    /// Applies the template in the commit of the process's heap. Returns false if the next run must do so again.
    async fn read_template(&self, process: &mut WarmProcess) -> Result<bool, Error> {
        let heap = HeapId(process.session.state().0);
        // A commit that this node has not applied yet has the same template as the one before it.
        let Some(commit) = self.cluster.state().commit(&heap.0).await? else {
            return Ok(false);
        };
        let Some(base) = commit.template else {
            return Ok(true);
        };
        process.template_bytes = base.memory_bytes;
        if base.heap_id != heap.0 {
            return Ok(true);
        }
        process.chain = Chain::default();
        // An idle process keeps the file mapped, so that the next session or task needs no restore.
        if self.warm.mapped.get(heap).is_some() {
            Box::pin(self.keep_warm(heap)).await?;
        }
        Ok(false)
    }

    /// Leaves an idle process of `heap` among the warm ones, and returns what the heap adds to the base image.
    pub(super) async fn keep_warm(&self, heap: HeapId) -> Result<u64, Error> {
        let mut process = match self.warm.take_branch(&heap) {
            Some(process) => process,
            None => self.open(None, Some(heap)).await?,
        };
        process.template_heap = Some(heap);
        let bytes = process.session.added_bytes();
        self.warm.put_branch(heap, process);
        self.evict_excess(0);
        Ok(bytes)
    }
}
