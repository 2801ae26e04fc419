//! Tells a model that its run created the session. Otherwise, a mistyped name looks like lost state.

use common::caller::Caller;
use rmcp::model::{CallToolRequestParams, CallToolResult};
use service::Services;

use super::replies;

/// Returns the note for a call that is about to create the session that its arguments name.
pub(super) async fn note(
    services: &Services,
    caller: &Caller,
    request: &CallToolRequestParams,
) -> Option<String> {
    if !matches!(
        &*request.name,
        "run_js" | "run_python" | "bash" | "execution_start" | "task_create"
    ) {
        return None;
    }
    let name = request.arguments.as_ref()?.get("session")?.as_str()?;
    let is_new = services.sessions.as_ref()?.is_missing(caller, name).await;
    is_new.then(|| format!("Session `{name}` is new."))
}

/// Adds the note to a result. A refused call, which has no structured content, gets none.
pub(super) fn with_note(mut result: CallToolResult, note: Option<String>) -> CallToolResult {
    if let Some(note) = note
        && result.structured_content.is_some()
    {
        replies::append_text(&mut result, &note);
        replies::add_notes(&mut result, [note]);
    }
    result
}
