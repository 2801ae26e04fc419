//! Commits the runs that build the new heap. They can install packages, but make no host calls.

use std::sync::Arc;

use base::erased::boxed;
use common::caller::Caller;
use egress::StoredJournal;
use sessions::{HeapId, SessionId, Target};

use super::error::Stage;
use super::extraction::Extraction;
use super::report::{JavaScriptValues, PythonValues, Report};
use super::tree::{StoredTree, packs_of};
use super::{Error, scripts};
use crate::executions::Executions;
use crate::run::{ExecutionRequest, Language, LimitOverrides, Status, StoredReply};
use crate::workspace::{Change, FileInputs, RunFileRequest};

/// A commit lists a limited number of packs, so more files than this take several runs.
const PACKS_PER_RUN_MAX: usize = 4000;

pub(super) struct Restorer<'a> {
    executions: &'a Executions,
    caller: &'a Caller,
    session: SessionId,
    pub committed: Vec<HeapId>,
    /// Whether a module wrote a file when it was imported again. The session has had that effect already.
    has_written_files: bool,
}

impl<'a> Restorer<'a> {
    pub fn new(executions: &'a Executions, caller: &'a Caller, session: SessionId) -> Self {
        Self {
            executions,
            caller,
            session,
            committed: Vec::new(),
            has_written_files: false,
        }
    }

    /// Creates the files and JavaScript's values on top of `template`, or in an empty heap.
    #[boxed]
    pub async fn javascript(
        &mut self,
        template: Option<HeapId>,
        files: &StoredTree,
        extraction: &Extraction<JavaScriptValues>,
    ) -> Result<(HeapId, Report), Error> {
        let script = self
            .script("restore.js", scripts::restore_javascript())
            .await?;
        let changes = [
            &files.changes[..],
            &script.changes,
            &extraction.values.changes,
        ]
        .concat();
        let (parent, mut inputs) = self.copy_files(template, changes).await?;
        inputs.packs.extend(&extraction.values.package_packs);
        let code = scripts::RESTORE_JAVASCRIPT;
        self.restore(parent, Language::JavaScript, code, inputs)
            .await
    }

    #[boxed]
    pub async fn python(
        &mut self,
        parent: HeapId,
        extraction: &Extraction<PythonValues>,
    ) -> Result<(HeapId, Report), Error> {
        let script = self.script("restore.py", scripts::restore_python()).await?;
        let changes = [&script.changes[..], &extraction.values.changes].concat();
        let (parent, inputs) = self.copy_files(Some(parent), changes).await?;
        self.restore(parent, Language::Python, scripts::RESTORE_PYTHON, inputs)
            .await
    }

    /// Undoes what the imports did to the files, declares JavaScript's variables, and removes the scripts.
    #[boxed]
    pub async fn finish(
        &mut self,
        parent: HeapId,
        files: &StoredTree,
        report: &Report,
    ) -> Result<HeapId, Error> {
        let changes = if self.has_written_files || report.has_imported_files {
            files.changes.clone()
        } else {
            Vec::new()
        };
        let (parent, inputs) = self.copy_files(Some(parent), changes).await?;
        let (heap, _) = self
            .run(parent, Language::JavaScript, &report.declarations, inputs)
            .await?;
        Ok(heap)
    }

    async fn script(&self, name: &str, text: String) -> Result<StoredTree, Error> {
        let workspaces = self.executions.runs().workspaces();
        StoredTree::of_script(workspaces, &self.caller.owner, scripts::path(name), text).await
    }

    /// Commits as many of the changes as necessary, and returns the heap and the changes for one more run.
    async fn copy_files(
        &mut self,
        mut parent: Option<HeapId>,
        changes: Vec<Change>,
    ) -> Result<(Option<HeapId>, FileInputs), Error> {
        let mut inputs = FileInputs::default();
        for change in changes {
            if inputs.packs.len() >= PACKS_PER_RUN_MAX {
                let full = std::mem::take(&mut inputs);
                let copy = self.run(parent, Language::JavaScript, scripts::COPY_FILES, full);
                parent = Some(copy.await?.0);
            }
            inputs.packs.extend(packs_of(&change));
            inputs.changes.push(change);
        }
        Ok((parent, inputs))
    }

    async fn restore(
        &mut self,
        parent: Option<HeapId>,
        language: Language,
        code: &str,
        inputs: FileInputs,
    ) -> Result<(HeapId, Report), Error> {
        let (heap, reply) = self.run(parent, language, code, inputs).await?;
        let mut attachments = reply.delivered.iter();
        self.has_written_files |= attachments.any(|attachments| !attachments.written.is_empty());
        let report = reply
            .result
            .and_then(|result| serde_json::from_str(result.get()).ok());
        Ok((heap, report.ok_or(Error::Malformed(Stage::Rebuilding))?))
    }

    #[boxed]
    async fn run(
        &mut self,
        parent: Option<HeapId>,
        language: Language,
        code: &str,
        uploaded: FileInputs,
    ) -> Result<(HeapId, StoredReply), Error> {
        let runs = self.executions.runs();
        let sessions = self.executions.sessions()?;
        let target = parent.map(Target::Heap);
        let lock = match &target {
            Some(target) => sessions.enter(target, None, "", None).await?,
            None => sessions.setup_lock(None).await?,
        };
        // The session may have gathered its values in many runs.
        let limits: LimitOverrides = runs.config().limits.map(|bound| Some(bound.max)).into();
        let request = ExecutionRequest {
            code: code.to_owned(),
            language,
            target,
            options: limits.into(),
            // An empty journal fails every call.
            replay_journal: Some(StoredJournal::default().encode().into()),
            migrated_session: Some(self.session),
            allows_large_code: true,
            files: Some(Arc::new(RunFileRequest {
                uploaded,
                may_install: true,
                ..RunFileRequest::default()
            })),
            ..ExecutionRequest::new(self.caller)
        };
        let execution = runs.run(request, Some(lock), None).await?;
        let heap = execution.position.and_then(|position| position.heap);
        let heap = heap.filter(|heap| Some(*heap) != parent);
        self.committed.extend(heap);
        let reply = execution.reply;
        match heap {
            Some(heap) if reply.status == Status::Completed => Ok((heap, reply)),
            _ => {
                tracing::debug!(error = ?reply.error, "the script that rebuilds a heap's values failed");
                Err(Error::Script {
                    stage: Stage::Rebuilding,
                    status: reply.status,
                })
            }
        }
    }
}
