//! The reply of a run. In a session it is stored with the commit and replayed to retries.
//!
//! * `build`: assembles it; `outcome`: converts the worker's outcome; `execution_error`: its error.
//! * `script_hints`: hints for common mistakes; `svg`: renders an SVG result as PNG.
//! * `cleanup`: warnings about `finally` blocks and disposals that could not run.

mod build;
pub(super) mod cleanup;
pub(super) mod execution_error;
pub(super) mod outcome;
pub(super) mod script_hints;
mod svg;

use std::sync::Arc;

use cluster::proto::FinishTask;
use common::caller::Owner;
use common::error_code::ErrorCode;
use common::offload;
use common::util::{raw_json, reserved_key};
use egress::CallRecord;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::{HeapId, Reply};
use storage::BlobId;
use stored_data::internal_error::RecordKey;

use self::execution_error::ExecutionError;
use self::outcome::is_permanent_error;
use super::commands::ScriptOptions;
use super::types::{ExecutionRequest, LimitOverrides, Status};
use crate::client_tools::ClientTools;
use crate::workspace::{CHANGE_JSON_BYTES, FileInputs, RunAttachments};

/// The reply of a run, without the ids and timestamps that are specific to one request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredReply {
    /// The status of the run.
    pub status: Status,
    /// The result as JSON.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    pub result: Option<Arc<RawValue>>,
    /// The result as a console would print it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_text: Option<Arc<str>>,
    /// Whether the result was truncated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub result_truncated: bool,
    /// The exit code of a `bash` run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// The error that ended the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ExecutionError>,
    /// Warnings for the caller.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The console output.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
    /// The size of the output before truncation.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub output_bytes: u64,
    /// Whether the output was truncated. Older versions did not store this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_truncated: Option<bool>,
    /// Whether the run made an external call. Such a run is never retried automatically.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub called_out: bool,
    /// The log of the run's first external calls.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<CallRecord>,
    /// The files and images that the run returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivered: Option<Arc<RunAttachments>>,
    /// Set if the run was a slice of a durable program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<Arc<super::program::Step>>,
    /// The timeline events of a durable program's slice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Arc<super::program::timeline::TimelineSegment>>,
    /// Whether the run read a clock or random numbers. Only set for a replay, and not by versions up to 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_clock_or_random: Option<bool>,
    /// The loaded packages whose random state is in the heap. A fork warns about them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub random_state_packages: Vec<String>,
    /// The run's inputs, needed to replay it. Only set in the commits of a session.
    #[serde(rename = "given", default, skip_serializing_if = "RunInputs::is_empty")]
    pub inputs: RunInputs,
}

/// The inputs of a run other than its code.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RunInputs {
    /// The allowed hosts, if the request narrowed the node's rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_net: Option<Vec<String>>,
    /// The call journal, in the format that `egress::StoredJournal` decodes.
    #[serde(rename = "heard", default, skip_serializing_if = "Option::is_none")]
    pub journal: Option<String>,
    /// The files and packages that were supplied to the run.
    #[serde(rename = "brought", default, skip_serializing_if = "Option::is_none")]
    pub files: Option<Arc<FileInputs>>,
    /// The value of the global `input`.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    pub input: Option<Arc<RawValue>>,
    /// The request's limit overrides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<LimitOverrides>,
    /// The options of a `bash` run, without its standard input.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script: Option<Arc<ScriptOptions>>,
    /// The names of the tools that the request declared. A replay needs no schemas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_tools: Option<Vec<String>>,
}

impl RunInputs {
    /// Extracts the inputs from a request.
    pub(super) fn of(request: &ExecutionRequest) -> Self {
        let limits = request.options.limits;
        Self {
            allow_net: request.options.allow_net.clone(),
            journal: None,
            files: None,
            input: request.input.clone(),
            client_tools: request.client_tools.as_deref().map(ClientTools::names),
            limits: (limits != LimitOverrides::default()).then_some(limits),
            script: request
                .script
                .as_ref()
                .map(|script| Arc::new(script.without_stdin())),
        }
    }

    fn is_empty(&self) -> bool {
        let Self {
            allow_net,
            journal,
            files,
            input,
            limits,
            script,
            client_tools,
        } = self;
        allow_net.is_none()
            && journal.is_none()
            && files.is_none()
            && input.is_none()
            && limits.is_none()
            && script.is_none()
            && client_tools.is_none()
    }
}

/// The error name used when the code did not run.
pub(super) const NOT_RUN: &str = "NotRun";
/// The error name used when the code made an external call and its run was not committed.
pub(super) const NOT_COMMITTED: &str = "NotKept";

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl StoredReply {
    /// The error that a synchronous caller gets instead of this reply, if the code did not run or was not committed.
    pub(crate) fn refusal(&self) -> Option<super::error::Error> {
        let error = self.error.as_ref()?;
        let is_refusal = self.status == Status::Crashed
            && [NOT_RUN, NOT_COMMITTED].contains(&error.name.as_str());
        is_refusal.then(|| super::error::Error::Remote {
            code: error.code,
            detail: error.message.as_str().into(),
            errno: None,
        })
    }

    /// Whether a fault of the node or the cluster ended the run, so that this reply is not a result of its code.
    pub(crate) fn is_lost(&self) -> bool {
        self.refusal().is_some()
            || self
                .error
                .as_ref()
                .is_some_and(|error| error.code == ErrorCode::NodeStopped)
    }

    /// The reason why the committed run with this reply cannot be replayed in another engine, if there is one.
    pub fn why_not_replayable(&self) -> Option<&'static str> {
        if self.step.is_some() {
            Some("it is a step of a task")
        } else if (self.called_out || !self.calls.is_empty()) && self.inputs.journal.is_none() {
            Some("the responses to its calls were not stored (see --replies-kept-mb)")
        } else {
            None
        }
    }

    /// Creates an empty reply with the given status.
    pub fn new(status: Status) -> Self {
        Self {
            status,
            result: None,
            result_text: None,
            result_truncated: false,
            exit_code: None,
            error: None,
            warnings: Vec::new(),
            output: String::new(),
            output_bytes: 0,
            output_truncated: None,
            called_out: false,
            calls: Vec::new(),
            delivered: None,
            step: None,
            timeline: None,
            read_clock_or_random: None,
            random_state_packages: Vec::new(),
            inputs: RunInputs::default(),
        }
    }

    /// Creates the reply for code that could not be run.
    pub fn not_run(code: ErrorCode, message: String) -> Self {
        Self {
            error: Some(ExecutionError::new(code, NOT_RUN, message)),
            ..Self::new(Status::Failed)
        }
    }

    /// For the reply of a cancelled program: reports the exception with which the cancellation has ended it as that
    /// cancellation. An error of its clean-up stays.
    pub fn report_cancellation(&mut self) {
        if let Some(error) = &mut self.error
            && error.code == ErrorCode::ScriptError
            && error.has_cancellation_name()
        {
            error.code = ErrorCode::Cancelled;
            self.status = Status::Cancelled;
        }
    }

    /// Whether a program has ended with the exception of its cancellation, and so has run its clean-up.
    pub fn is_thrown_cancellation(&self) -> bool {
        let error = self.error.as_ref();
        error.is_some_and(ExecutionError::is_thrown_cancellation)
    }

    /// Whether the output was truncated.
    pub fn is_output_truncated(&self) -> bool {
        let differs = self.output_bytes != self.output.len() as u64;
        self.output_truncated.unwrap_or(differs)
    }

    /// Whether the result or the output was truncated.
    pub fn is_truncated(&self) -> bool {
        self.result_truncated || self.is_output_truncated()
    }

    /// Whether the code did not run.
    pub fn is_not_run(&self) -> bool {
        let error = self.error.as_ref();
        error.is_some_and(|error| error.name == NOT_RUN && error.code != ErrorCode::ScriptError)
    }

    /// Builds the command that reports this attempt to the run's task, which may then be retried.
    pub fn to_finish_task(&self) -> FinishTask {
        let error = self.error.as_ref();
        FinishTask {
            succeeded: self.status == Status::Completed,
            last: error.is_some_and(|error| is_permanent_error(error.code)),
            failure: error.map(ExecutionError::task_failure),
            ..FinishTask::default()
        }
    }

    /// Encodes the reply for the commit that ends its run. `packs` hold the files that the run added.
    pub(super) async fn to_commit(&self, owner: &Owner, packs: Vec<BlobId>) -> Reply {
        let changes = self
            .inputs
            .files
            .as_ref()
            .map_or(0, |files| files.changes.len());
        let attached_bytes = self
            .delivered
            .as_ref()
            .map_or(0, |attached| attached.bytes());
        let text_bytes = self.output.len() + self.result_text.as_ref().map_or(0, |text| text.len());
        // Raw JSON is only copied, so it does not count.
        let work_bytes = changes * CHANGE_JSON_BYTES + attached_bytes + text_bytes;
        let bytes = if work_bytes <= offload::INLINE_BYTES_MAX {
            self.encode()
        } else {
            let copy = Box::new(self.clone());
            offload::run(owner, work_bytes, move || copy.encode()).await
        };
        Reply {
            bytes,
            end_of_task: self.to_finish_task(),
            packs,
            step: None,
        }
    }

    /// Parses the reply in the commit of `heap`.
    ///
    /// # Errors
    /// Fails if the bytes are not the JSON of a reply.
    pub fn of_commit(heap: HeapId, bytes: &[u8]) -> Result<Self, sessions::Error> {
        Ok(RecordKey::Commit(&heap.0).json("reply", bytes)?)
    }

    /// Serializes the reply as JSON.
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain data serializes to JSON")
    }

    /// Parses a reply written by any version.
    ///
    /// # Errors
    /// Fails if the bytes are not the JSON of a reply.
    pub fn decode(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        reserved_key::parse_stored(bytes)
    }
}
