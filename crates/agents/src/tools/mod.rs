//! The tools with which an agent acts on its workspace.
//!
//! `run_js`, `run_python` and `bash` are runs in the workspace's session. The file tools are functions over a view of
//! its files, so the model's code cannot affect them. Nothing in this module changes the workspace.
//!
//! Unknown arguments are errors, because a model that sends `offset` or `-i` must learn that it had no effect.

mod context;
mod edit;
mod glob;
mod grep;
mod instructions;
mod output;
mod read;
mod specs;
mod write;

use std::collections::HashSet;
use std::sync::Arc;

use common::caller::Caller;
pub use context::ToolError;
pub(crate) use context::{PlannedWrite, ToolContext, ToolPlan, describe_failure};
pub(crate) use instructions::INSTRUCTION_FILES;
pub use output::result;
pub(crate) use output::{ToolOutput, cut};
use runs::run::{ExecutionRequest, ScriptOptions};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
pub(crate) use specs::specs;
use worker_protocol::Language;

/// How a tool call is performed.
#[derive(Debug)]
pub enum ToolAction {
    File(FileCall),
    /// The caller adds the target and the key.
    Run(Box<ExecutionRequest>),
}

/// A call of a file tool.
#[derive(Debug)]
pub enum FileCall {
    Read(read::ReadInput),
    Write(write::WriteInput),
    Edit(edit::EditInput),
    Glob(glob::GlobInput),
    Grep(grep::GrepInput),
}

impl FileCall {
    pub fn is_write(&self) -> bool {
        matches!(self, Self::Write(_) | Self::Edit(_))
    }

    /// Computes the call's result and the file to write. The model has the instructions of the `instructed`
    /// directories already. Blocks.
    pub fn plan(
        self,
        context: &mut ToolContext,
        instructed: &HashSet<String>,
    ) -> Result<ToolPlan, ToolError> {
        let (path, mut plan) = match self {
            Self::Write(input) => (
                context::absolute(&input.file_path),
                write::plan(context, input)?,
            ),
            Self::Edit(input) => (
                context::absolute(&input.file_path),
                edit::plan(context, &input)?,
            ),
            Self::Read(input) => (
                context::absolute(&input.file_path),
                ToolPlan::from(read::run(context, &input)?),
            ),
            Self::Glob(input) => {
                return Ok(search_plan(glob::run(context, &input)?, context));
            }
            Self::Grep(input) => {
                return Ok(search_plan(grep::run(context, &input)?, context));
            }
        };
        plan.output.instructions = instructions::above(&mut context.view, &path, instructed)?;
        Ok(plan)
    }
}

/// The result of a search, with a note on the files that it could not see.
fn search_plan(mut text: String, context: &mut ToolContext) -> ToolPlan {
    if let Some(warning) = context.view.take_listing_warning() {
        text.extend(["\n[", &warning, "]"]);
    }
    ToolOutput::succeeded(text).into()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CodeInput {
    code: String,
    timeout_ms: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BashInput {
    command: String,
    timeout_ms: Option<u64>,
    keep_processes: Option<bool>,
    /// Models add this out of habit, and expect no effect.
    #[serde(rename = "description")]
    _description: Option<IgnoredAny>,
}

/// Parses a call of any tool but `ask_user`.
///
/// # Errors
/// The tool is unknown or its arguments are invalid. The error is a message for the model.
pub fn action(caller: &Caller, name: &str, input: &Value) -> Result<ToolAction, String> {
    let source = |code, language, timeout_ms: Option<u64>| {
        let mut request = ExecutionRequest {
            code,
            language,
            ..ExecutionRequest::new(caller)
        };
        request.options.limits.timeout_ms = timeout_ms.filter(|ms| *ms > 0);
        ToolAction::Run(Box::new(request))
    };
    Ok(match name {
        "read" => ToolAction::File(FileCall::Read(parse(input)?)),
        "write" => ToolAction::File(FileCall::Write(parse(input)?)),
        "edit" => ToolAction::File(FileCall::Edit(parse(input)?)),
        "glob" => ToolAction::File(FileCall::Glob(parse(input)?)),
        "grep" => ToolAction::File(FileCall::Grep(parse(input)?)),
        "run_js" => {
            let CodeInput { code, timeout_ms } = parse(input)?;
            source(code, Language::Auto, timeout_ms)
        }
        "run_python" => {
            let CodeInput { code, timeout_ms } = parse(input)?;
            source(code, Language::Python, timeout_ms)
        }
        "bash" => {
            let BashInput {
                command,
                timeout_ms,
                keep_processes,
                ..
            } = parse(input)?;
            let mut action = source(command, Language::Bash, timeout_ms);
            if let (ToolAction::Run(request), Some(true)) = (&mut action, keep_processes) {
                request.script = Some(Arc::new(ScriptOptions {
                    keep_processes: true,
                    ..ScriptOptions::default()
                }));
            }
            action
        }
        _ => return Err(format!("There is no tool named {name:?}.")),
    })
}

fn parse<T: DeserializeOwned>(input: &Value) -> Result<T, String> {
    if !input.is_object() {
        return Err("The arguments are not a valid JSON object. Send the call again.".to_owned());
    }
    T::deserialize(input).map_err(|error| format!("Invalid arguments: {error}."))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn accepts_every_declared_field_and_needs_the_required_ones() {
        for spec in specs(&Default::default(), Some(&Default::default()))
            .iter()
            .filter(|spec| spec.name != "ask_user")
        {
            let properties = spec.input_schema["properties"].as_object().unwrap();
            let example = |schema: &Value| match schema["type"].as_str().unwrap() {
                "string" => json!("a"),
                "integer" => json!(1),
                "boolean" => json!(true),
                _ => json!([1, -1]),
            };
            let input: Value = properties
                .iter()
                .map(|(key, it)| (key.clone(), example(it)))
                .collect();
            action(&Caller::anonymous_admin(), &spec.name, &input).unwrap();
            let required = spec.input_schema["required"].as_array().unwrap();
            for field in properties.keys() {
                let mut input = input.clone();
                input.as_object_mut().unwrap().remove(field);
                let is_refused = action(&Caller::anonymous_admin(), &spec.name, &input)
                    .is_err_and(|it| it.contains(field));
                assert_eq!(
                    is_refused,
                    required.contains(&json!(field)),
                    "{} {field}",
                    spec.name
                );
            }
        }
    }

    #[test]
    fn explains_bad_calls() {
        for (name, input, expected) in [
            (
                "bash",
                json!({"command": "a", "description": "b", "timeout": 5}),
                "unknown field `timeout`",
            ),
            ("cat", json!({}), "no tool named \"cat\""),
            ("read", json!("{\"file_pa"), "not a valid JSON object"),
            (
                "read",
                json!({"file_path": "a", "offset": 3}),
                "`view_range`",
            ),
            (
                "read",
                json!({"file_path": "a", "view_range": [1]}),
                "length 2",
            ),
        ] {
            let error = action(&Caller::anonymous_admin(), name, &input).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
