//! The JSON request and response bodies shared by HTTP and MCP.
//!
//! This crate contains only data types and conversions. Each body derives both an OpenAPI schema and a JSON Schema for
//! MCP, so its doc comments are shown to users.

#[macro_use]
mod shared_fields;

mod approval;
mod changed_file;
mod client_call;
mod code_tool;
pub mod diagnosis;
mod diff;
mod execution;
mod file;
mod hand_over;
mod list;
pub mod markdown;
mod names;
mod new_task;
mod output;
mod process_list;
mod program;
mod purge;
mod reflog;
mod request;
mod session;
mod tag;
mod task;
mod template;
mod timeline;
mod variables;

pub use approval::{ApprovalBody, ApprovalListBody, DecidedBody, DecisionBody};
pub use changed_file::ChangedFileBody;
pub use changed_file::{PATH, SEGMENT};
pub use client_call::{
    CallReceiptBody, CallResultBody, ClaimRequestBody, ClaimedCallsBody, ClientCallBody,
    RenewRequestBody, RenewedCallsBody, StartBody,
};
pub use code_tool::CodeToolRequestBody;
pub use common::util::clock::rfc3339;
pub use common::util::code_summary::summary;
pub use diff::SessionDiffBody;
pub use execution::{ErrorBody, ExecutionBody, GapBody, LineBody, LineLevel, PartialBody};
pub use file::{DirectoryBody, FILE_KIND, FILE_MODE, MoveFileBody, RUN_WARNING};
pub use hand_over::HandOverBody;
pub use list::{CancelBody, ExecutionListBody};
pub use names::{JsonKind, LongName, MalformedName, UniqueFiles, check_name_lengths, check_names};
pub use new_task::NewTaskBody;
pub use output::OutputBody;
pub use process_list::ProcessListBody;
pub(crate) use program::WaitingBody;
pub use program::{ForkedFrom, Overlap, StepBody, StepListBody};
pub use purge::{PurgeBody, PurgeReportBody};
pub use reflog::{LEFT_HEAP, LeftHeapBody, ReflogBody};
pub use request::{ExecutionRequestBody, LanguageName, ValidationError, target, template};
pub use session::{
    CommitBody, CommitListBody, CreateSessionBody, RenameSessionBody, ResetSessionBody,
    SessionBody, SessionListBody, runs,
};
pub use tag::{PutTagBody, TagBody, TagListBody, TagVersionBody};
pub use task::{TaskBody, TaskListBody};
pub use template::{PutTemplateBody, TemplateListBody};
pub use timeline::{TimelineBody, TimelineEventBody};
pub use variables::VariableListBody;
