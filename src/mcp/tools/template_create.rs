//! The tool template_create, which saves a session's state as a template.

use rmcp::model::CallToolResult;
use runs::templates::{Error, Template, TemplateOptions, TemplateSource};
use serde_json::json;
use service::Services;

use super::arguments::{ArgumentError, Arguments};
use super::definitions::{Definition, input, tool};
use super::{ToolError, reply};
use crate::mcp::client_view;

pub(super) const NAME: &str = "template_create";

pub(super) fn definition() -> Definition {
    let text = json!({ "type": "string" });
    tool::<Template>(
        NAME,
        "Create a template",
        "Saves a session's state under a new name. Runs start from it with `template`.",
        input(
            json!({ "session": text, "name": text, "description": text }),
            &["session", "name"],
        ),
    )
}

pub(super) async fn call(
    services: &Services,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let session = arguments.required_text("session")?;
    let name = arguments.required_text("name")?;
    let options = TemplateOptions {
        description: arguments.text("description")?,
        // Other clients may depend on an existing template.
        if_version: Some(0),
        ..TemplateOptions::default()
    };
    arguments.finish()?;
    let caller = &arguments.caller;
    let sessions = services.sessions.as_ref().ok_or(sessions::Error::Off)?;
    let heap = sessions.info(caller, &session).await?.heap;
    let heap = heap.ok_or_else(|| ArgumentError::Invalid {
        name: "session",
        reason: "the session has no runs; run the setup code in it first".to_owned(),
    })?;
    let template = services
        .templates
        .put(caller, &name, TemplateSource::Heap(heap), options)
        .await
        .map_err(|error| match error {
            Error::Changed { .. } => ToolError::from(ArgumentError::Invalid {
                name: "name",
                reason: "a template with this name exists; choose another name".to_owned(),
            }),
            other => ToolError::from(other),
        })?;
    let mut text = format!("Template {name} was created.");
    if let Some(tools) = client_view::any_offered(&["run_js", "run_python", "bash"]) {
        text += &format!(" Pass \"template\": {name:?} to {tools} to start from it.");
    }
    Ok(reply::with_notes(text.clone(), &template, [text]))
}
