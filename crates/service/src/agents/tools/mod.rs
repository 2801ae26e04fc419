//! The tools with which an agent acts on its workspace.
//!
//! Every call is an ordinary run in the workspace's session, so it is committed, replicated and forked like any other.
//! This module only translates: a tool call into a request, and the run's reply into text for the model.

mod output;
mod specs;

use std::sync::Arc;

use common::caller::Caller;
pub use output::{ToolOutput, cut, result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
pub use specs::specs;
use worker_protocol::Language;

use crate::run::ExecutionRequest;

/// The tools that are scripts in `js/`.
const FILE_TOOLS: [&str; 5] = ["read", "write", "edit", "glob", "grep"];
const WRITE_SCRIPT: &str = include_str!("js/write.js");

// Unknown fields are errors, because a model that sends `offset` or `-i` must learn that it had no effect.

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReadInput {
    file_path: String,
    view_range: Option<[i32; 2]>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct WriteInput {
    file_path: String,
    content: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EditInput {
    file_path: String,
    old_string: String,
    new_string: String,
    replace_all: Option<bool>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SearchInput {
    pattern: String,
    path: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CodeInput {
    code: String,
    timeout_ms: Option<u64>,
}

/// Other fields are ignored here, because models add a `description` out of habit.
#[derive(Deserialize)]
struct BashInput {
    command: String,
    timeout_ms: Option<u64>,
}

/// The run that performs a call of any tool but `ask_user`. The caller adds the target and the key.
///
/// # Errors
/// The tool is unknown or its arguments are invalid. The error is a message for the model.
pub fn request(caller: &Caller, name: &str, input: &Value) -> Result<ExecutionRequest, String> {
    let source = |code, language, timeout_ms: Option<u64>| {
        let mut request = ExecutionRequest {
            code,
            language,
            ..ExecutionRequest::new(caller)
        };
        request.options.limits.timeout_ms = timeout_ms.filter(|ms| *ms > 0);
        request
    };
    Ok(match name {
        "read" => script(
            caller,
            include_str!("js/read.js"),
            &parse::<ReadInput>(input)?,
        ),
        "write" => script(caller, WRITE_SCRIPT, &parse::<WriteInput>(input)?),
        "edit" => script(
            caller,
            include_str!("js/edit.js"),
            &parse::<EditInput>(input)?,
        ),
        "glob" => script(
            caller,
            include_str!("js/glob.js"),
            &parse::<SearchInput>(input)?,
        ),
        "grep" => script(
            caller,
            include_str!("js/grep.js"),
            &parse::<SearchInput>(input)?,
        ),
        "run_js" => {
            let CodeInput { code, timeout_ms } = parse(input)?;
            source(code, Language::Auto, timeout_ms)
        }
        "bash" => {
            let BashInput {
                command,
                timeout_ms,
            } = parse(input)?;
            source(command, Language::Bash, timeout_ms)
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

/// Builds a single expression, which leaves no declarations in the session.
fn script(caller: &Caller, tool: &'static str, input: &impl Serialize) -> ExecutionRequest {
    let [harness, tool] = [include_str!("js/harness.js"), tool].map(|module| {
        let (_, function) = module
            .split_once("export default ")
            .expect("each module exports a function");
        function
    });
    let input = serde_json::value::to_raw_value(input).expect("the arguments came from JSON");
    ExecutionRequest {
        code: format!("await ({harness})({tool}, input)"),
        language: Language::JavaScript,
        input: Some(Arc::from(input)),
        ..ExecutionRequest::new(caller)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn accepts_every_declared_field_and_needs_the_required_ones() {
        for spec in specs(true).iter().filter(|spec| spec.name != "ask_user") {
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
            request(&Caller::default(), &spec.name, &input).unwrap();
            let required = spec.input_schema["required"].as_array().unwrap();
            for field in properties.keys() {
                let mut input = input.clone();
                input.as_object_mut().unwrap().remove(field);
                let is_refused = request(&Caller::default(), &spec.name, &input)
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
            let error = request(&Caller::default(), name, &input).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
