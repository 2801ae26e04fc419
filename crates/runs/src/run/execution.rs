//! [`Execution`], a snapshot of one execution, and the form in which nodes exchange it.

use std::sync::Arc;

use common::caller::Owner;
use common::util::code_summary::summary;
use common::util::raw_json;
use egress::CallRecord;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::phases::Phases;
use sessions::{Position, Target};

use super::id::ExecutionId;
use super::reply::StoredReply;
use super::reply::execution_error::ExecutionError;
use super::types::{ExecutionRequest, Status};
use crate::workspace::RunAttachments;

/// A snapshot of one execution.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "ExecutionWire", into = "ExecutionWire")]
pub struct Execution {
    /// The execution's id.
    pub id: ExecutionId,
    /// A summary of the request.
    pub request: RequestSummary,
    /// When the execution was accepted, in milliseconds since the Unix epoch.
    pub created_at_ms: u64,
    /// When the execution started running.
    pub started_at_ms: Option<u64>,
    /// When the execution finished.
    pub finished_at_ms: Option<u64>,
    /// Time spent in the worker, in milliseconds.
    pub duration_ms: Option<f64>,
    /// The time spent in each phase.
    pub phases: Option<Box<Phases>>,
    /// The concurrent execution that took this one's idempotency key, and has the result.
    pub superseded_by: Option<ExecutionId>,
    /// The position of the session or heap after the run.
    pub position: Option<Position>,
    /// The reply for the caller. It is partial until the execution finishes.
    pub reply: StoredReply,
    /// Whether the reply belongs to an earlier request that was found by its idempotency key.
    pub is_replayed: bool,
}

/// The parts of a request that a list of executions shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestSummary {
    /// The first meaningful line of the code.
    pub summary: String,
    /// The session that the request targeted.
    pub session: Option<String>,
    /// The task that the execution is a part of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task_id: Option<String>,
    /// The execution's owner.
    #[serde(default, skip_serializing_if = "Owner::is_admin")]
    pub owner: Owner,
}

impl RequestSummary {
    /// Whether the summary is missing.
    fn is_unknown(&self) -> bool {
        *self == Self::default()
    }

    /// Summarizes a request.
    pub fn of(request: &ExecutionRequest) -> Self {
        let session = request.target.as_ref().and_then(Target::session);
        let session = session.or_else(|| request.program.as_ref()?.session_name.as_deref());
        Self {
            summary: summary(&request.code),
            session: session.map(str::to_owned),
            task_id: request.task.as_ref().map(|task| task.id.clone()),
            owner: request.owner.clone(),
        }
    }
}

/// The form that is sent between nodes. The previous release must be able to read it.
#[derive(Serialize, Deserialize)]
struct ExecutionWire {
    id: ExecutionId,
    status: Status,
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    result: Option<Arc<RawValue>>,
    result_text: Option<Arc<str>>,
    result_truncated: bool,
    error: Option<ExecutionError>,
    warnings: Vec<String>,
    output: String,
    output_bytes_total: u64,
    output_truncated: bool,
    created_at_ms: u64,
    started_at_ms: Option<u64>,
    finished_at_ms: Option<u64>,
    duration_ms: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    phases: Option<Box<Phases>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    superseded_by: Option<ExecutionId>,
    #[serde(default)]
    place: Option<Position>,
    #[serde(default, skip_serializing_if = "RequestSummary::is_unknown")]
    asked: RequestSummary,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    called_out: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    calls: Vec<CallRecord>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delivered: Option<Arc<RunAttachments>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exit_code: Option<i32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    timeline: Option<Arc<super::program::timeline::TimelineSegment>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    read_clock_or_random: Option<bool>,
}

impl From<Execution> for ExecutionWire {
    fn from(execution: Execution) -> Self {
        let reply = execution.reply;
        Self {
            id: execution.id,
            output_truncated: reply.is_output_truncated(),
            status: reply.status,
            result: reply.result,
            result_text: reply.result_text,
            result_truncated: reply.result_truncated,
            error: reply.error,
            warnings: reply.warnings,
            output: reply.output,
            output_bytes_total: reply.output_bytes,
            created_at_ms: execution.created_at_ms,
            started_at_ms: execution.started_at_ms,
            finished_at_ms: execution.finished_at_ms,
            duration_ms: execution.duration_ms,
            phases: execution.phases,
            superseded_by: execution.superseded_by,
            place: execution.position,
            asked: execution.request,
            called_out: reply.called_out,
            calls: reply.calls,
            delivered: reply.delivered,
            exit_code: reply.exit_code,
            timeline: reply.timeline,
            read_clock_or_random: reply.read_clock_or_random,
        }
    }
}

impl From<ExecutionWire> for Execution {
    fn from(wire: ExecutionWire) -> Self {
        Self {
            id: wire.id,
            request: wire.asked,
            created_at_ms: wire.created_at_ms,
            started_at_ms: wire.started_at_ms,
            finished_at_ms: wire.finished_at_ms,
            duration_ms: wire.duration_ms,
            phases: wire.phases,
            superseded_by: wire.superseded_by,
            position: wire.place,
            is_replayed: false,
            reply: StoredReply {
                result: wire.result,
                result_text: wire.result_text,
                result_truncated: wire.result_truncated,
                error: wire.error,
                warnings: wire.warnings,
                output: wire.output,
                output_bytes: wire.output_bytes_total,
                output_truncated: Some(wire.output_truncated),
                called_out: wire.called_out,
                calls: wire.calls,
                delivered: wire.delivered,
                exit_code: wire.exit_code,
                timeline: wire.timeline,
                read_clock_or_random: wire.read_clock_or_random,
                ..StoredReply::new(wire.status)
            },
        }
    }
}
