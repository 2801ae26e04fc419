//! Runs the calls of file tools, so that a write takes effect at most once.
//!
//! A tool computes its result from a view of the workspace. A write is then committed by a run that has the call's
//! idempotency key and stores the result, where a later attempt finds it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use base::names::Name;
use common::error_code::{CallerError as _, ErrorCode};
use runs::files::view::WriteTarget;
use runs::run::{ExecutionRequest, Language, StoredReply, default_limits};
use runs::workspace::{FileInputs, RunFileRequest};
use stored_data::internal_error::RecordKey;
use tokio_util::sync::CancellationToken;

use super::Error;
use super::host::LoopHost;
use super::tools::{
    FileCall, PlannedWrite, ToolContext, ToolError, ToolOutput, ToolPlan, describe_failure,
};

const OUTCOME_UNKNOWN: &str =
    "interrupted, outcome unknown; read the file before you change it again";
/// Of a longer result, a run stores only the first line.
const STORED_BYTES_MAX: usize = 256 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl LoopHost {
    /// Runs a file tool. Dropping the future stops it.
    pub(super) async fn run_file_tool(
        &mut self,
        call: FileCall,
        key: &str,
    ) -> Result<ToolOutput, Error> {
        let is_write = call.is_write();
        let plan = Box::pin(self.plan_file_call(call)).await?;
        // The key is checked last. If it is still unused, the tool cannot have seen its own earlier write.
        if is_write && let Some(output) = Box::pin(self.committed_output(key)).await? {
            return Ok(output);
        }
        let plan = match plan {
            Ok(plan) => plan,
            Err(ToolError::Failed(text)) => return Ok(ToolOutput::failed(text)),
            Err(ToolError::Service(error)) => return Err((*error).into()),
            Err(ToolError::Cancelled) => return Err(Error::Draining),
        };
        let output = plan.output;
        let Some(write) = plan.write else {
            return Ok(output);
        };
        let error = match Box::pin(self.write_file(write, &output, key)).await {
            Ok(failure) => return Ok(failure.unwrap_or(output)),
            Err(error) => error,
        };
        match error.code() {
            ErrorCode::IdempotencyConflict => Box::pin(self.wait_for_earlier_attempt(key)).await,
            ErrorCode::WorkspaceFull | ErrorCode::FileConflict | ErrorCode::FileNotFound => {
                Ok(ToolOutput::failed(error.to_string()))
            }
            _ => Err(error),
        }
    }

    async fn plan_file_call(&self, call: FileCall) -> Result<Result<ToolPlan, ToolError>, Error> {
        let config = &self.agents.0.config;
        let parts = &self.agents.0.parts;
        let cancel = CancellationToken::new();
        let _stop_tool = cancel.clone().drop_guard();
        let session = Name::from_stored(&self.record.session);
        let access = config
            .run
            .workspace
            .project_access(&self.caller.owner, self.caller.role);
        let view = parts
            .files
            .view(&self.caller, session.plain(), access, cancel.clone())
            .await?;
        let mut context = ToolContext {
            view,
            workers: parts.workers.clone(),
            limits: default_limits(&config.run),
            cancel,
        };
        let instructed = self.transcript.instructed.clone();
        let quotas = parts.quotas.clone();
        let owner = self.caller.owner.clone();
        let plan = move || quotas.charge_thread(&owner, || call.plan(&mut context, &instructed));
        Ok(match spawn_blocking(plan).await {
            Ok(plan) => plan.map_err(runs::run::Error::from)?,
            Err(error) if error.is_cancelled() => Err(ToolError::Cancelled),
            Err(error) => Err(ToolError::Failed(format!("The tool failed: {error}."))),
        })
    }

    /// Performs a write. Returns the result that replaces `output` if the write fails.
    async fn write_file(
        &mut self,
        write: PlannedWrite,
        output: &ToolOutput,
        key: &str,
    ) -> Result<Option<ToolOutput>, Error> {
        match write.target {
            WriteTarget::Session { path, root_link } => {
                let files = &self.agents.0.parts.files;
                let (inputs, _references) = files
                    .stage(&self.caller.owner, path, root_link, write.contents)
                    .await?;
                self.commit_write(&write.path, inputs, output, key).await
            }
            // A mount is not part of the commit. Using up the key first prevents a second write after a crash, and
            // fails if the agent has been cancelled.
            WriteTarget::Mount { mounts, path } => {
                let unknown = ToolOutput::failed(OUTCOME_UNKNOWN);
                let failure = self
                    .commit_write(&write.path, FileInputs::default(), &unknown, key)
                    .await?;
                if failure.is_some() {
                    return Ok(failure);
                }
                let contents = write.contents;
                Ok(
                    match spawn_blocking(move || mounts.write(&path, &contents)).await {
                        Ok(Ok(())) => None,
                        Ok(Err(failure)) => {
                            Some(ToolOutput::failed(describe_failure(&write.path, &failure)))
                        }
                        Err(_) => Some(unknown),
                    },
                )
            }
        }
    }

    /// Commits changes together with the call's result. Returns another result if the run fails.
    async fn commit_write(
        &mut self,
        path: &str,
        inputs: FileInputs,
        output: &ToolOutput,
        key: &str,
    ) -> Result<Option<ToolOutput>, Error> {
        let mut stored = output.clone();
        if stored.text.len() > STORED_BYTES_MAX {
            stored.text.truncate(output.text.find('\n').unwrap_or(0));
        }
        let stored =
            serde_json::value::to_raw_value(&stored).expect("plain data serializes to JSON");
        let request = ExecutionRequest {
            // The code is just a string literal, which describes the change in the session's log.
            code: serde_json::json!(format!("write {path}")).to_string(),
            language: Language::JavaScript,
            input: Some(Arc::from(stored)),
            files: Some(Arc::new(RunFileRequest {
                uploaded: inputs,
                ..RunFileRequest::default()
            })),
            ..ExecutionRequest::new(&self.caller)
        };
        let request = self.in_workspace(request);
        match Box::pin(self.run(request, key, true))
            .await?
            .map(|reply| reply.error)
        {
            Some(None) => Ok(None),
            Some(Some(error)) => Ok(Some(ToolOutput::failed(error.message))),
            None => Ok(Some(ToolOutput::failed(OUTCOME_UNKNOWN))),
        }
    }

    /// The result of the call, if an earlier attempt has committed it.
    async fn committed_output(&self, key: &str) -> Result<Option<ToolOutput>, Error> {
        let sessions = self.agents.0.parts.executions.sessions()?;
        let session = Name::from_stored(&self.record.session);
        let Some(reply) = sessions
            .committed_reply(&self.caller, session.plain(), key)
            .await?
        else {
            return Ok(None);
        };
        let reply = StoredReply::decode(&reply)
            .map_err(|cause| RecordKey::Idempotency(key).invalid("reply", cause))?;
        // In 0.3.0 a file tool was a script, and the run's result was the tool's.
        let mut stored = reply.inputs.input.iter().chain(&reply.result);
        let output = stored.find_map(|json| serde_json::from_str::<ToolOutput>(json.get()).ok());
        Ok(Some(
            output.unwrap_or_else(|| ToolOutput::failed(OUTCOME_UNKNOWN)),
        ))
    }

    /// Waits for a run that has the call's key but another request, as one that 0.3.0 started does.
    async fn wait_for_earlier_attempt(&self, key: &str) -> Result<ToolOutput, Error> {
        let deadline = Instant::now() + default_limits(&self.agents.0.config.run).timeout;
        while Instant::now() < deadline {
            if let Some(output) = self.committed_output(key).await? {
                return Ok(output);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(ToolOutput::failed(OUTCOME_UNKNOWN))
    }
}
