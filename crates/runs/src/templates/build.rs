//! Builds a template's heap from code, or by replaying its history in this node's engine.

use common::caller::Caller;
use common::config::PerLimit;
use sessions::{HeapId, Target};
use stored_data::internal_error::BrokenInvariant;

use super::{Error, Template, TemplateOptions, TemplateSource, Templates, require_may_write};
use crate::run::{Execution, ExecutionRequest, Language, LimitOverrides, Status, StoredReply};

/// Maximum number of runs that a rebuild replays.
const REPLAYED_RUNS_MAX: u64 = 10_000;

/// Returns the heap that a run committed on top of `parent`. With `may_throw`, a script error is not a failure.
fn committed_heap(
    execution: Execution,
    parent: Option<HeapId>,
    number: u64,
    may_throw: bool,
) -> Result<HeapId, Error> {
    let heap = execution
        .position
        .and_then(|it| it.heap)
        .filter(|it| Some(*it) != parent);
    match (heap, execution.reply.error) {
        (Some(heap), None) => Ok(heap),
        (Some(heap), Some(_)) if may_throw => Ok(heap),
        (_, Some(error)) => Err(Error::Failed {
            number,
            error: Box::new(error),
        }),
        (None, None) => {
            Err(sessions::Error::from(BrokenInvariant("a completed run has no heap")).into())
        }
    }
}

impl Templates {
    /// Runs a template's setup code, and returns the resulting heap.
    pub async fn build(&self, mut request: ExecutionRequest) -> Result<HeapId, Error> {
        request.options.limits = self.setup_limits(request.language, request.options.limits);
        let base = self.executions.setup_base(&request).await?;
        let execution = Box::pin(self.executions.run_setup_from(base, request)).await?;
        committed_heap(execution, base.map(|base| base.heap), 1, false)
    }

    /// Builds a heap by running `imports` twice. The first import after a run that loaded modules checks all their files
    /// for changes, which every run from the template would otherwise repeat.
    pub(super) async fn build_imports(
        &self,
        caller: &Caller,
        imports: String,
    ) -> Result<HeapId, Error> {
        let request = |parent: Option<HeapId>| ExecutionRequest {
            code: imports.clone(),
            target: parent.map(Target::Heap),
            options: self
                .setup_limits(Language::Auto, LimitOverrides::default())
                .into(),
            ..ExecutionRequest::new(caller)
        };
        let loaded = Some(self.build(request(None)).await?);
        let execution = Box::pin(self.executions.run(request(loaded), None)).await?;
        committed_heap(execution, loaded, 2, false)
    }

    /// A setup does the work of many runs, so its time and memory default to the node's maximums.
    pub(crate) fn setup_limits(
        &self,
        language: Language,
        requested: LimitOverrides,
    ) -> LimitOverrides {
        if language == Language::Bash {
            return requested;
        }
        let PerLimit {
            timeout_ms,
            heap_mb,
            array_buffer_mb,
            memory_mb,
            ..
        } = self.executions.runs().config().limits;
        LimitOverrides {
            timeout_ms: requested.timeout_ms.or(Some(timeout_ms.max)),
            heap_mb: requested.heap_mb.or(Some(heap_mb.max)),
            array_buffer_mb: requested.array_buffer_mb.or(Some(array_buffer_mb.max)),
            memory_mb: requested.memory_mb.or(Some(memory_mb.max)),
            ..requested
        }
    }

    /// Moves a template to this node's engine, unless it is there already. Its runs are replayed with their stored
    /// inputs, packages and responses, so nothing is sent again.
    ///
    /// # Errors
    /// Fails if a run cannot be replayed, a run that completed now fails, or the template is replaced meanwhile.
    pub async fn rebuild(&self, caller: &Caller, name: &str) -> Result<Template, Error> {
        let record = self.record(caller, name).await?;
        require_may_write(caller, record.shared)?;
        if record.engine_id == self.executions.sessions()?.current_engine().await?.0 {
            return Ok(self.describe(&record));
        }
        let sessions = self.executions.sessions()?;
        let (mut history, mut next) = (Vec::new(), HeapId::from_bytes(&record.heap_id));
        while let Some(heap) = next {
            let commit = sessions.commit_at(heap).await?;
            if commit.number > REPLAYED_RUNS_MAX {
                return Err(Error::NotReplayable {
                    number: commit.number,
                    reason: "the history is too long",
                });
            }
            if commit.is_trimmed() {
                return Err(Error::NotReplayable {
                    number: commit.number,
                    reason: "the history before it was trimmed",
                });
            }
            history.push((commit.number, heap));
            next = HeapId::from_bytes(&commit.parent);
        }
        let mut rebuilt = None;
        while let Some((number, original)) = history.pop() {
            rebuilt = Some(Box::pin(self.replay(caller, number, original, rebuilt)).await?);
        }
        let no_runs = sessions::Error::from(BrokenInvariant("a template has no runs"));
        let source = TemplateSource::Heap(rebuilt.ok_or(no_runs)?);
        let options = TemplateOptions {
            if_version: Some(record.version),
            preload: Some(record.preload),
            ..TemplateOptions::default()
        };
        self.put(caller, name, source, options).await
    }

    /// Replays the run that produced `original` on top of `parent`.
    async fn replay(
        &self,
        caller: &Caller,
        number: u64,
        original: HeapId,
        parent: Option<HeapId>,
    ) -> Result<HeapId, Error> {
        let (code, language, reply) = self.executions.sessions()?.run_of(original).await?;
        let reply = StoredReply::of_commit(original, &reply)?;
        if let Some(reason) = reply.why_not_replayable() {
            return Err(Error::NotReplayable { number, reason });
        }
        let stack_kb = reply.inputs.limits.and_then(|it| it.stack_kb);
        let request = ExecutionRequest {
            code,
            language,
            input: reply.inputs.input,
            target: parent.map(Target::Heap),
            options: self
                .setup_limits(
                    language,
                    LimitOverrides {
                        stack_kb,
                        ..LimitOverrides::default()
                    },
                )
                .into(),
            replies_of: Some(original),
            ..ExecutionRequest::new(caller)
        };
        let execution = match parent {
            None => Box::pin(self.executions.run_setup(request)).await?,
            Some(_) => Box::pin(self.executions.run(request, None)).await?,
        };
        committed_heap(execution, parent, number, reply.status != Status::Completed)
    }
}
