//! Runs the code that builds a Python template. The result is shared beyond this node, so the run gets no secrets,
//! mounts, tools, commands or network, and records none of the node's settings. It takes no run slot.

use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use bytes::Bytes;
use common::caller::{Caller, Owner, Role};
use common::util::error_chain::error_chain;
use futures::future::BoxFuture;
use serde_json::json;
use sessions::{TemplateLayer, limits_in_template};
use storage::BlobId;
use supervisor::memory_budget::{ClaimKind, MemoryClaim};
use supervisor::session::StateLimits;
use supervisor::{BlockingResult, ConsoleLine, RunAction, RunHost, RunRequest, Workers};
use tokio_util::sync::CancellationToken;
use worker_protocol::{BlockingCall, Topic};

use crate::run::limits::Limits;
use crate::run::reply::outcome;
use crate::run::runs::Runs;
use crate::run::types::Language;
use crate::templates::Error;
use crate::workspace::{PythonSource, Workspace};

/// Independent of `--timeout-secs-max`, which may be shorter than any build.
const BUILD_TIMEOUT: Duration = Duration::from_secs(1800);
/// The largest value of `size-mb` in `[templates]`. The node's own value applies when it stores the template.
const TEMPLATE_BYTES_MAX: u64 = 8 << 30;

/// Answers only the requests for Python's own files.
struct BuildHost<'a> {
    workspace: Arc<Workspace>,
    source: &'a dyn PythonSource,
    memory: MemoryClaim,
}

impl RunHost for BuildHost<'_> {
    fn print(&self, _: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }

    fn memory(&self) -> Option<&MemoryClaim> {
        Some(&self.memory)
    }

    fn answer(&self, question: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        Box::pin(async move {
            let reply = match question.topic() {
                Topic::ReadPack | Topic::StorePack => {
                    return self.workspace.answer(question, None).await;
                }
                Topic::Python => {
                    let reply = self
                        .workspace
                        .python(&question.request, Some(self.source), false);
                    reply
                        .await
                        .unwrap_or_else(|error| json!({ "error": error }))
                }
                Topic::Prepared => json!({}),
                _ => return BlockingResult::unavailable(),
            };
            BlockingResult {
                reply: reply.to_string(),
                bytes: Bytes::new(),
            }
        })
    }
}

pub(in crate::run) fn unavailable(error: impl std::error::Error) -> sessions::Error {
    let reason = error_chain(&error).into();
    sessions::Error::Unavailable { reason }
}

impl Runs {
    /// Runs `code` in an empty heap or on top of `parent`. Dropping the future stops the run.
    ///
    /// # Errors
    /// The code fails, exceeds a limit, or cannot be captured.
    #[boxed]
    pub async fn build_python_layer(
        &self,
        workers: &Workers,
        state_limits: StateLimits,
        parent: Option<&TemplateLayer>,
        code: &str,
        source: &dyn PythonSource,
    ) -> Result<TemplateLayer, Error> {
        let config = self.config();
        let workspace = self.admin_workspace();
        let inherited = parent.map_or(&[][..], |parent| &parent.packs);
        for pack in inherited {
            workspace.supply_pack(pack.clone());
        }
        let mut session = TemplateLayer::open(parent.as_slice(), workers, state_limits).await?;
        session.allow_setup(TEMPLATE_BYTES_MAX);
        let mut limits = Limits::python_setup(config);
        limits.run.timeout = limits.run.timeout.max(BUILD_TIMEOUT);
        let request = RunRequest {
            code: code.to_owned(),
            language: Language::Python,
            input_json: None,
            limits: limits_in_template(limits.run, Language::Python, session.added_bytes(), 0),
            reproducible: None,
            ask: RunAction::Run,
            secret_names: Vec::new(),
            features_json: String::new(),
            files: Some(workspace.build_settings()),
            program: None,
        };
        let host = BuildHost {
            workspace: Arc::clone(&workspace),
            source,
            memory: self.memory().claim(&Owner::default(), ClaimKind::Run),
        };
        let attempt = session.run(request, &host, CancellationToken::new()).await;
        let attempt = attempt.map_err(unavailable)?;
        let mut reply = outcome::reply(attempt.ended().outcome.clone(), &limits, config);
        let delta = match attempt.encoded() {
            Ok((delta, hash)) => Some((BlobId(hash), delta.clone())),
            Err(refusal) => {
                if refusal.code().is_some() {
                    reply = outcome::not_committed(refusal, false);
                }
                None
            }
        };
        drop(attempt);
        session.close().await;
        if let Some(error) = reply.error {
            let number = 1 + u64::from(parent.is_some());
            return Err(Error::Failed {
                number,
                error: Box::new(error),
            });
        }
        let delta = delta.ok_or(sessions::Error::from(
            stored_data::internal_error::BrokenInvariant("a completed run has no delta"),
        ))?;
        let mut packs = Vec::new();
        for id in workspace.unstored_ids() {
            if inherited.iter().all(|pack| pack.id() != id) {
                packs.push(workspace.unstored_pack(id).await.map_err(unavailable)?);
            }
        }
        reply.inputs.files = workspace.file_inputs();
        let reply = reply.encode().into();
        let engine = workers.engine().id();
        let parent = parent.map(|parent| parent.heap);
        Ok(TemplateLayer::new(engine, parent, code.to_owned(), reply, delta, packs).await)
    }

    /// An empty workspace for a run that the node makes for itself.
    pub(in crate::run) fn admin_workspace(&self) -> Arc<Workspace> {
        let owner = Caller::anonymous_admin().owner;
        let projects = self.config().workspace.project_access(&owner, Role::Admin);
        Workspace::new(self.workspaces().clone(), &owner, None, projects)
    }
}
