//! The git repository in an agent's workspace: its creation, `bundle` and `refresh`. See `projects/DESIGN.md`.

mod bundle;
mod refresh;

use std::sync::Arc;

use base::erased::boxed;
use common::caller::Caller;
use runs::run::{ExecutionRequest, Language};
use runs::workspace::{FileInputs, RunFileRequest};
use sessions::{HeapId, Target};
use stored_data::internal_error::BrokenInvariant;

pub(super) use self::refresh::earlier_bases;
pub use self::refresh::{ConflictHandling, RefreshedWorkspace};
use super::record::{AgentSettings, excerpt};
use super::{AgentWarning, Agents, Error};
use crate::projects::{HistoryPolicy, HistoryWarning, ProjectCopy};

/// Keeps the agent's exported variables, home directory and hooks from affecting a script.
const CLEAN_SHELL: &str = "/usr/bin/env -i -C /workspace PATH=\"/usr/local/bin:/usr/bin:/bin:$PATH\" LC_ALL=C \
    GIT_CONFIG_COUNT=2 GIT_CONFIG_KEY_0=core.hooksPath GIT_CONFIG_VALUE_0=/dev/null \
    GIT_CONFIG_KEY_1=core.fsmonitor GIT_CONFIG_VALUE_1= bash -c";

impl From<HistoryWarning> for AgentWarning {
    fn from(warning: HistoryWarning) -> Self {
        Self {
            configuration: warning.configuration(),
            ..Self::new(warning.code(), warning.to_string())
        }
    }
}

/// A run that the node makes on a workspace's state.
struct WorkspaceRun {
    /// Describes the run in the session's log and in errors.
    action: &'static str,
    inputs: FileInputs,
    /// A script that runs in the sandbox after the files are written, and its arguments.
    script: Option<(&'static str, Vec<String>)>,
}

impl WorkspaceRun {
    fn into_request(self, caller: &Caller, target: Target) -> ExecutionRequest {
        let mut request = ExecutionRequest {
            code: format!("{:?}", self.action),
            language: Language::JavaScript,
            files: Some(Arc::new(RunFileRequest {
                uploaded: self.inputs,
                ..RunFileRequest::default()
            })),
            target: Some(target),
            role: Some(super::tool_role(caller)),
            ..ExecutionRequest::new(caller)
        };
        if let Some((script, arguments)) = self.script {
            let words = [script, "bash"]
                .into_iter()
                .chain(arguments.iter().map(String::as_str));
            let words: Vec<_> = words
                .map(|word| format!("'{}'", word.replace('\'', r"'\''")))
                .collect();
            request.code = format!("# {}\n{CLEAN_SHELL} {}", self.action, words.join(" "));
            request.language = Language::Bash;
        }
        request
    }
}

impl Agents {
    fn history_policy(&self, caller: &Caller) -> HistoryPolicy {
        let config = &self.0.config;
        HistoryPolicy::new(
            config,
            Some(
                config
                    .run
                    .workspace
                    .project_access(&caller.owner, caller.role),
            ),
        )
    }

    /// Adds a repository to the copy of a project. Returns a description of it for the model.
    #[boxed]
    pub(super) async fn create_repository(
        &self,
        caller: &Caller,
        project: &str,
        session: &str,
        files: &ProjectCopy,
        settings: &mut AgentSettings,
    ) -> Result<String, Error> {
        let policy = self.history_policy(caller);
        let copy = self
            .0
            .projects
            .copy_history(
                caller,
                project,
                session,
                &policy,
                settings.template_heap,
                files,
            )
            .await?;
        let mut note = if copy.has_history {
            "Git has the project's history, branches and tags, without remotes or hooks. Changes that are uncommitted at \
             the start are the user's: do not discard them. The user can fetch your commits as a branch."
        } else {
            "Git has none of the project's history. Its only commit is the starting state."
        }
        .to_owned();
        if let Some(warning) = copy.warnings.first() {
            note = format!("{note} Note that {warning}.");
        }
        for warning in copy.warnings {
            settings.warn(warning.into());
        }
        Ok(note)
    }

    /// Returns the heap that a run makes of `heap`, and the run's output. No session changes.
    #[boxed]
    async fn derive_heap(
        &self,
        caller: &Caller,
        settings: &AgentSettings,
        heap: Option<HeapId>,
        run: WorkspaceRun,
    ) -> Result<(Option<HeapId>, String), Error> {
        let action = run.action;
        let failed = move |reason: &str| Error::Workspace {
            action,
            reason: excerpt(reason.trim()),
        };
        let heap = heap.ok_or_else(|| failed("the workspace is empty"))?;
        let mut request = run.into_request(caller, Target::Heap(heap));
        request.options.limits.memory_mb = settings.run_options.limits.memory_mb;
        // The workspace's git configuration can name programs, and its allowlists do not apply to a heap.
        request.options.allow_net = Some(Vec::new());
        let execution = Box::pin(self.0.parts.executions.run(request, None)).await?;
        let reply = execution.reply;
        match reply.error {
            None => Ok((
                Some(
                    execution
                        .position
                        .and_then(|position| position.heap)
                        .ok_or(BrokenInvariant("a completed run has no heap"))?,
                ),
                reply.output,
            )),
            Some(_) if reply.exit_code.is_some() && !reply.output.is_empty() => {
                Err(failed(&reply.output))
            }
            Some(error) => Err(failed(&error.message)),
        }
    }
}
