//! The `write` tool.

use serde::Deserialize;

use super::context::{ToolContext, ToolError, ToolPlan, absolute, display};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteInput {
    pub file_path: String,
    pub content: String,
}

/// Plans to create or replace a file. An existing file keeps its mode.
pub(super) fn plan(context: &mut ToolContext, input: WriteInput) -> Result<ToolPlan, ToolError> {
    let path = absolute(&input.file_path);
    let file = context.resolve(&path)?;
    let verb = if file.inode.is_some() {
        "Replaced"
    } else {
        "Created"
    };
    Ok(ToolPlan {
        text: format!("{verb} {} ({} bytes).", display(&path), input.content.len()),
        write: Some(context.plan_write(path, &file, input.content)?),
    })
}
