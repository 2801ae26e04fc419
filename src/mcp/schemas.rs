//! Serves the tools' result schemas as a resource. In `tools/list` they would cost tokens in every conversation.

use rmcp::model::{CacheScope, ReadResourceResult, Resource, ResourceContents};
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use super::replies::NOTES_FIELD;
use super::tools::Definition;

/// The URI of the resource.
pub(super) const URI: &str = "schema://answers";

/// Cache lifetime of the resource. The schemas never change while the server runs.
const TTL_MS: u64 = 3_600_000;

/// Returns the entry for `resources/list`.
pub(super) fn resource() -> Resource {
    Resource::new(URI, "answers")
        .with_title("Tool result schemas")
        .with_description(
            "A JSON Schema with one property per tool, describing that tool's structuredContent.",
        )
        .with_mime_type("application/schema+json")
}

/// Returns the result of `resources/read`.
pub(super) fn contents(answers: &Value) -> ReadResourceResult {
    let contents = ResourceContents::text(answers.to_string(), URI);
    ReadResourceResult::new(vec![contents.with_mime_type("application/schema+json")])
        .with_ttl_ms(TTL_MS)
        .with_cache_scope(CacheScope::Public)
}

/// Builds one schema with a property for each tool. Shared types appear once, in `$defs`.
pub(super) fn result_schemas(tools: &[Definition]) -> Value {
    let mut generator = SchemaSettings::draft2020_12()
        .for_serialize()
        .into_generator();
    let properties: Map<String, Value> = tools
        .iter()
        .map(|tool| {
            let mut answer = (tool.answer)(&mut generator);
            let notes = json!({ "type": "array", "items": { "type": "string" }, "description": "Advice from the reply's text" });
            answer.insert("properties".to_owned(), json!({ NOTES_FIELD: notes }));
            (tool.tool.name.to_string(), answer.to_value())
        })
        .collect();
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "type": "object",
        "properties": properties,
        "$defs": generator.take_definitions(true),
    })
}

#[cfg(test)]
mod tests {
    use agents::code_tool::Features;
    use common::config::RunConfig;

    use super::*;
    use crate::mcp::tools::all;

    #[test]
    fn every_tool_has_a_result_schema() {
        let tools = all(&RunConfig::default(), Features::default());
        let schema = result_schemas(&tools);
        for tool in &tools {
            let answer = &schema["properties"][&*tool.tool.name]["$ref"];
            let pointer = answer.as_str().and_then(|it| it.strip_prefix('#'));
            let answer = schema.pointer(pointer.expect("a reference"));
            let answer = answer.expect("the reference resolves");
            assert_eq!(answer["type"], "object", "{}", tool.tool.name);
        }
    }
}
