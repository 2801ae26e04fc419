//! What `signal()` asks for, and what fits that.

use boon::{Compiler, SchemaIndex, Schemas, SchemeUrlLoader};
use cluster::proto::TaskAsk;
use serde::Deserialize;
use serde_json::Value;

const QUESTION_BYTES_MAX: usize = 4096;
const SCHEMA_BYTES_MAX: usize = 4096;
const SCHEMA_URL: &str = "urn:signal";

/// As the engine writes it.
#[derive(Deserialize)]
struct Asked {
    name: String,
    question: Option<String>,
    schema: Option<Value>,
    until_ms: u64,
}

/// What a call asks for, or why nobody can.
pub(super) fn read(call: u32, request: &str) -> Result<TaskAsk, String> {
    let asked: Asked = serde_json::from_str(request).map_err(|error| error.to_string())?;
    if !cluster::state::is_name(&asked.name) {
        return Err("a name has 1 to 256 bytes without control characters".to_owned());
    }
    let schema = asked.schema.map(|it| it.to_string()).unwrap_or_default();
    let question = asked.question.unwrap_or_default();
    if question.len() > QUESTION_BYTES_MAX || schema.len() > SCHEMA_BYTES_MAX {
        return Err(format!(
            "a question has {QUESTION_BYTES_MAX} bytes at most, and a schema {SCHEMA_BYTES_MAX}"
        ));
    }
    Ok(TaskAsk {
        call,
        name: asked.name,
        question,
        schema,
        until_ms: asked.until_ms,
        index: 0,
    })
}

/// A JSON Schema; none for the empty text.
pub(super) fn compiled(schema: &str) -> Result<Option<(Schemas, SchemaIndex)>, String> {
    if schema.is_empty() {
        return Ok(None);
    }
    // With references a short schema could take for ever, and it is checked in the node.
    if [r#""$ref":"#, r#""$dynamicRef":"#, r#""$recursiveRef":"#]
        .iter()
        .any(|word| schema.contains(word))
    {
        return Err("a schema may have no references: write them out".to_owned());
    }
    let schema = serde_json::from_str(schema).map_err(|error| error.to_string())?;
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    // One that knows no scheme: `$schema` leads to no file.
    compiler.use_loader(Box::new(SchemeUrlLoader::new()));
    let is_none = |error| format!("the schema is none: {}", reasons(&format!("{error:#}")));
    compiler.add_resource(SCHEMA_URL, schema).map_err(is_none)?;
    let index = compiler
        .compile(SCHEMA_URL, &mut schemas)
        .map_err(is_none)?;
    Ok(Some((schemas, index)))
}

/// Why a value does not fit a schema, if it does not.
pub fn misfit(schema: &str, value: &Value) -> Option<String> {
    let (schemas, index) = match compiled(schema) {
        Ok(compiled) => compiled?,
        Err(why) => return Some(why),
    };
    let error = schemas.validate(value, index).err()?;
    Some(reasons(&error.to_string()))
}

/// The first of them in one line, without the headline.
fn reasons(report: &str) -> String {
    let lines = report
        .lines()
        .skip(usize::from(report.contains('\n')))
        .take(5);
    let lines = lines.map(|line| line.trim_start_matches([' ', '-']).replace("at '': ", ""));
    lines.collect::<Vec<_>>().join("; ")
}
