//! What came of a run. Of one in a session it is kept with the commit, and given again to a retry.

use cluster::proto::FinishTask;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::sync::Arc;

use super::{ExecutionError, ExecutionRequest, LimitOverrides, Status, is_hopeless};
use crate::error_code::ErrorCode;
use crate::outside::CallRecord;
use crate::raw_json;
use crate::service::workspace::{Brought, Delivered};

/// What a caller is told of a run, but for the ids and times of one request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredReply {
    /// How it ended.
    pub status: Status,
    /// The value as JSON.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    pub result: Option<Arc<RawValue>>,
    /// What a console would print for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result_text: Option<Arc<str>>,
    /// It was cut.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub result_truncated: bool,
    /// The error that ended it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ExecutionError>,
    /// What the caller should know.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The console's output.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
    /// The size of all of it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub output_bytes: u64,
    /// Whether a part of it was left out; older versions did not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_truncated: Option<bool>,
    /// It has called outside of its sandbox, and is never repeated by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub called_out: bool,
    /// What it has called, the first of it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<CallRecord>,
    /// Files and pictures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivered: Option<Arc<Delivered>>,
    /// It is a stretch of a program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<Arc<super::program::Step>>,
    /// What the run was given, for who runs it again; a run of no session has it elsewhere.
    #[serde(default, skip_serializing_if = "Given::is_nothing")]
    pub given: Given,
}

/// What a request has beside its code.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Given {
    /// What it may reach, when it asked for less than the node allows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_net: Option<Vec<String>>,
    /// What it was told from outside, as `outside::Kept` reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard: Option<String>,
    /// The files and packages that came to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brought: Option<Arc<Brought>>,
    /// The global `input`.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    pub input: Option<Arc<RawValue>>,
    /// Its own limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<LimitOverrides>,
}

impl Given {
    /// What a request has.
    pub(super) fn of(request: &ExecutionRequest) -> Self {
        let limits = request.limits;
        Self {
            allow_net: request.allow_net.clone(),
            heard: None,
            brought: None,
            input: request.input.clone(),
            limits: (limits != LimitOverrides::default()).then_some(limits),
        }
    }

    fn is_nothing(&self) -> bool {
        let Self {
            allow_net,
            heard,
            brought,
            input,
            limits,
        } = self;
        allow_net.is_none()
            && heard.is_none()
            && brought.is_none()
            && input.is_none()
            && limits.is_none()
    }
}

/// The error's name where nothing ran.
pub(super) const NOT_RUN: &str = "NotRun";

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl StoredReply {
    /// That of a run that stands so, and has told nothing yet.
    pub fn new(status: Status) -> Self {
        Self {
            status,
            result: None,
            result_text: None,
            result_truncated: false,
            error: None,
            warnings: Vec::new(),
            output: String::new(),
            output_bytes: 0,
            output_truncated: None,
            called_out: false,
            calls: Vec::new(),
            delivered: None,
            step: None,
            given: Given::default(),
        }
    }

    /// The reply of what could not run.
    pub fn not_run(code: ErrorCode, message: String) -> Self {
        Self {
            error: Some(ExecutionError::new(code, NOT_RUN, message)),
            ..Self::new(Status::Failed)
        }
    }

    /// Whether a part of the output was left out.
    pub fn has_cut_output(&self) -> bool {
        let differs = self.output_bytes != self.output.len() as u64;
        self.output_truncated.unwrap_or(differs)
    }

    /// Whether a part of the result or the output was left out.
    pub fn is_cut(&self) -> bool {
        self.result_truncated || self.has_cut_output()
    }

    /// Nothing ran.
    pub fn is_not_run(&self) -> bool {
        let error = self.error.as_ref();
        error.is_some_and(|error| error.name == NOT_RUN && error.code != ErrorCode::ScriptError)
    }

    /// What it is for the run's task, which may be tried again.
    pub fn end_of_task(&self) -> FinishTask {
        let error = self.error.as_ref();
        FinishTask {
            succeeded: self.status == Status::Completed,
            last: error.is_some_and(|error| is_hopeless(error.code)),
            failure: error.map(ExecutionError::in_short),
            ..FinishTask::default()
        }
    }

    /// As bytes.
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain data has a JSON form")
    }

    /// From bytes of any version.
    ///
    /// # Errors
    /// They are no reply.
    pub fn decode(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(bytes)
    }
}
