//! Lets the fuzz targets reach a durable program's private parsers without a task.

use std::sync::Arc;

use cluster::proto::TaskAsk;
use egress::CallLog;
use supervisor::Outcome;

use super::signal_request::{check_schema, read};
use super::timeline::{TimelineRecorder, TimelineSegment};

/// Parses the request of a `signal()` call, and compiles its schema.
pub fn signal_request(request: &str) -> Result<TaskAsk, String> {
    let ask = read(1, request)?;
    check_schema(&ask.schema)?;
    Ok(ask)
}

/// The timeline of a program whose only slice has this outcome.
pub fn timeline(outcome: &Outcome) -> Option<Arc<TimelineSegment>> {
    let mut recorder = TimelineRecorder::default();
    recorder.add_slice(outcome, &CallLog::default());
    recorder.take_last(0)
}
