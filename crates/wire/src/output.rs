//! The JSON body for a page of console output.

use runs::run::{ExecutionId, OutputPage, Status};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A page of console output. Offsets refer to the full output and stay valid as it grows. A page ends where output was
/// dropped, and the next page starts after the gap.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "execution_id": "e1-19a2b3c4d5e-00112233445566778899",
    "status": "running",
    "data": "first\nsecond\n",
    "start_line": 1,
    "end_line": 2,
    "next_line_offset": 3,
    "total_lines": 10,
    "start_byte": 0,
    "end_byte": 13,
    "next_byte_offset": 13,
    "total_bytes": 70,
    "dropped_bytes": 0,
    "has_more": true
}))]
pub struct OutputBody {
    /// The execution id.
    pub execution_id: String,
    /// The execution's status. More output may follow until it is final.
    pub status: Status,
    /// The page's text.
    pub data: String,
    /// The first line's number, from 1; 0 if `data` is empty.
    pub start_line: u64,
    /// The last line's number; 0 if `data` is empty.
    pub end_line: u64,
    /// The next page's `line_offset`.
    pub next_line_offset: u64,
    /// Total lines of output.
    pub total_lines: u64,
    /// The offset of the first byte, from 0.
    pub start_byte: u64,
    /// The offset after the last byte.
    pub end_byte: u64,
    /// The next page's `byte_offset`.
    pub next_byte_offset: u64,
    /// Total bytes of output.
    pub total_bytes: u64,
    /// Total bytes dropped because of the `output_bytes` limit.
    pub dropped_bytes: u64,
    /// Whether more output is available now.
    pub has_more: bool,
    /// For a task, the number of trailing output bytes not yet saved in a step. They are lost if its node fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provisional_bytes: Option<u64>,
}

impl OutputBody {
    /// Builds the body for a page of an execution's output.
    pub fn new(id: &ExecutionId, page: OutputPage, status: Status) -> Self {
        Self {
            execution_id: id.to_string(),
            status,
            data: page.data,
            start_line: page.start_line,
            end_line: page.end_line,
            next_line_offset: page.next_line_offset,
            total_lines: page.total_lines,
            start_byte: page.start_byte,
            end_byte: page.end_byte,
            next_byte_offset: page.next_byte_offset,
            total_bytes: page.total_bytes,
            dropped_bytes: page.dropped_bytes,
            has_more: page.has_more,
            provisional_bytes: None,
        }
    }
}
