//! The tool session_diff.

use common::util::shorten::head_and_tail;
use rmcp::model::CallToolResult;
use runs::files::{DiffRequest, Files, PatchRequest};
use wire::SessionDiffBody;

use super::arguments::Arguments;
use super::{ToolError, reply};

/// Maximum number of files in a reply.
const FILES_MAX: usize = 200;
/// Maximum total size of the unified diffs in a reply.
const PATCH_BYTES_MAX: usize = 16 << 10;
/// Maximum size of the text that lists the variables and files.
const LIST_BYTES_MAX: usize = 12 << 10;

pub(super) async fn call(
    files: &Files,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let session = arguments.required_text("session")?;
    let request = DiffRequest {
        from: arguments.text_or_number("from")?,
        to: arguments.text_or_number("to")?,
        files_max: FILES_MAX,
        path: arguments.text("path")?,
        patches: arguments.flag("patch")?.then_some(PatchRequest {
            bytes_max: PATCH_BYTES_MAX,
            includes_binary: false,
        }),
    };
    let no_differences = match request.path {
        Some(_) => "No files differ in this path.",
        None => "No variables or files differ.",
    };
    arguments.finish()?;
    let body = SessionDiffBody::from(files.diff(&arguments.caller, &session, request).await?);
    let list = body.lines().join("\n");
    let whole = || "the structured content has the full list".to_owned();
    let text = match list.is_empty() {
        true => no_differences.to_owned(),
        false => format!(
            "{}\n\n{}",
            head_and_tail(&list, LIST_BYTES_MAX, whole),
            body.patch()
        ),
    };
    Ok(reply::of_body(
        text.trim_end_matches('\n').to_owned(),
        &body,
    ))
}
