//! The tool list, the definitions of the execution tools, and helpers for input schemas.

use std::sync::Arc;

use agents::code_tool::{self, Features};
use common::config::RunConfig;
use rmcp::model::{JsonObject, Tool};
use runs::run::Status;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use wire::{ExecutionBody, ExecutionListBody, OutputBody};

use super::{sessions, tags, tasks};
use crate::mcp::guide;

/// Maximum value of `wait_ms`.
pub(super) const WAIT_MS_MAX: u64 = 120_000;
/// Maximum executions per list page.
pub(super) const LIST_MAX: u64 = 100;
/// Default executions per list page.
pub(super) const LIST_DEFAULT: u64 = 20;
/// Maximum lines per output page.
pub(super) const LINES_MAX: u64 = 10_000;
/// Default lines per output page.
pub(super) const LINES_DEFAULT: u64 = 200;
/// Maximum bytes per output page.
pub(super) const BYTES_MAX: u64 = 1 << 20;
/// Default bytes per output page.
pub(super) const BYTES_DEFAULT: u64 = 16 << 10;

/// A tool's `tools/list` entry and the schema of its result.
///
/// Clients send the whole list to the model in every conversation, so every word costs tokens repeatedly. The list
/// therefore holds only what a model needs to call a tool, and the result schemas are served as a resource.
pub(in crate::mcp) struct Definition {
    /// The `tools/list` entry.
    pub tool: Tool,
    /// Generates the schema of the tool's structured result.
    pub answer: fn(&mut SchemaGenerator) -> Schema,
}

/// Returns all tools in a fixed order, with this node's limits in their descriptions and schemas.
pub(in crate::mcp) fn all(config: &RunConfig, features: Features<'_>) -> Vec<Definition> {
    let mut tools = execution_tools(config, features);
    tools.extend(
        features
            .commands
            .map(|it| super::bash::definition(it, features)),
    );
    if config.python.is_some() {
        tools.insert(1, super::python::definition(config, features));
    }
    if !features.servers.is_empty() {
        tools.insert(1, super::tool_search::definition());
    }
    if features.has_sessions {
        tools.extend(sessions::definitions());
        tools.push(super::template_create::definition());
    }
    tools.extend(tasks::definitions(config, features));
    tools.extend(tags::definitions());
    if !features.offers("execution_get") {
        let runners = tools.iter_mut().map(|definition| &mut definition.tool);
        for tool in runners.filter(|tool| matches!(&*tool.name, "run_js" | super::python::NAME)) {
            // No tool could fetch the result of a call that has stopped waiting.
            if let Some(Value::Object(properties)) =
                Arc::make_mut(&mut tool.input_schema).get_mut("properties")
            {
                properties.shift_remove("wait_ms");
            }
        }
    }
    tools
}

fn execution_tools(config: &RunConfig, features: Features<'_>) -> Vec<Definition> {
    let has_sessions = features.has_sessions;
    let id = || json!({ "type": "string" });
    vec![
        tool::<ExecutionBody>(
            "run_js",
            "Run JavaScript",
            code_tool::run_js_description(config, features),
            input(run_properties(config, has_sessions), &["code"]),
        ),
        tool::<ExecutionBody>(
            "execution_start",
            "Start JavaScript in the background",
            guide::execution_start_description(config, features),
            input(start_properties(config, has_sessions), &["code"]),
        ),
        tool::<ExecutionBody>(
            "execution_get",
            "Get an execution",
            "Returns an execution's status, result and output.",
            input(
                json!({ "execution_id": id(), "wait_ms": wait_ms_schema() }),
                &["execution_id"],
            ),
        ),
        tool::<OutputBody>(
            "execution_output",
            "Read console output",
            "Returns a page of an execution's output, even while it runs.",
            input(
                json!({
                    "execution_id": id(),
                    "line_offset": { "type": "integer", "description": "Starts at 1" },
                    "line_limit": integer_schema(LINES_DEFAULT, LINES_MAX),
                    "byte_offset": { "type": "integer", "description": "Starts at 0" },
                    "byte_limit": integer_schema(BYTES_DEFAULT, BYTES_MAX),
                }),
                &["execution_id"],
            ),
        ),
        tool::<ExecutionListBody>(
            "execution_list",
            "List executions",
            "Lists executions, newest first.",
            input(
                json!({
                    "status": { "type": "string", "enum": Status::ALL.map(Status::as_str) },
                    "limit": integer_schema(LIST_DEFAULT, LIST_MAX),
                    "cursor": cursor_schema(),
                }),
                &[],
            ),
        ),
        tool::<ExecutionBody>(
            "execution_cancel",
            "Stop an execution",
            "Stops an execution.",
            input(json!({ "execution_id": id() }), &["execution_id"]),
        ),
    ]
}

/// Defines a tool whose structured result is a `T`.
pub(super) fn tool<T: JsonSchema>(
    name: &'static str,
    title: &'static str,
    description: impl Into<String>,
    input: Arc<JsonObject>,
) -> Definition {
    let mut tool = Tool::new(name, description.into(), input);
    tool.annotations = super::annotations::of(name, None);
    if matches!(name, "run_js" | super::python::NAME) {
        // Claude Code otherwise spends a turn on loading the tool.
        tool.meta
            .get_or_insert_default()
            .0
            .insert("anthropic/alwaysLoad".to_owned(), true.into());
    }
    Definition {
        tool: tool.with_title(title),
        answer: SchemaGenerator::subschema_for::<T>,
    }
}

/// Builds a tool's input schema. Unknown arguments are rejected at call time with a list of the valid names.
pub(super) fn input(properties: Value, required: &[&str]) -> Arc<JsonObject> {
    let mut schema = Map::new();
    schema.insert("type".to_owned(), "object".into());
    schema.insert("properties".to_owned(), properties);
    if !required.is_empty() {
        schema.insert("required".to_owned(), required.into());
    }
    Arc::new(schema)
}

/// Builds the argument schemas of run_js.
fn run_properties(config: &RunConfig, has_sessions: bool) -> Value {
    let mut properties = json!({
        "code": { "type": "string" },
        "language": { "type": "string", "enum": ["auto", "javascript", "typescript"] },
        "input": { "description": "Any JSON value; becomes the global `input`" },
        "files": {
            "type": "object",
            "description": "Files to write first: {\"path\": \"text\" or {\"base64\": \"...\"}}",
        },
        "return_files": {
            "type": "array",
            "items": { "type": "string" },
            "description": "Paths to return as links",
        },
        "session": {
            "type": "string",
            "description": "Runs with this name share state. A run keeps its changes if it throws, but not if a limit kills it",
        },
        "heap": {
            "type": "string",
            "description": "Start from an earlier run's heap id, outside its session",
        },
        "idempotency_key": {
            "type": "string",
            "description": "A retry with this key never repeats side effects",
        },
        "wait_ms": {
            "type": "integer",
            "maximum": WAIT_MS_MAX,
            "description": "Stop waiting after this long; then use execution_get",
        },
    });
    if let Some(properties) = properties.as_object_mut() {
        let limits = config.limits.each();
        properties
            .extend(limits.map(|(name, it)| (name.to_owned(), integer_schema(it.default, it.max))));
        if !has_sessions {
            properties.remove("session");
            properties.remove("heap");
        }
    }
    properties
}

/// Builds the arguments of run_js for a tool that does not wait. Only types and enums remain, to save tokens.
pub(super) fn brief_run_properties(config: &RunConfig, has_sessions: bool) -> Value {
    let mut properties = run_properties(config, has_sessions);
    if config.python.is_some()
        && let Some(languages) = properties["language"]["enum"].as_array_mut()
    {
        languages.push("python".into());
    }
    if let Some(properties) = properties.as_object_mut() {
        properties.remove("wait_ms");
        for schema in properties.values_mut().filter_map(Value::as_object_mut) {
            schema.retain(|word, _| ["type", "enum", "items"].contains(&word.as_str()));
        }
    }
    properties
}

/// Builds the argument schemas of execution_start.
fn start_properties(config: &RunConfig, has_sessions: bool) -> Value {
    let mut properties = brief_run_properties(config, has_sessions);
    let timeout_ms_max = config.limits.timeout_ms.max;
    properties["timeout_ms"] = integer_schema(timeout_ms_max, timeout_ms_max);
    properties
}

/// Builds the schema of `wait_ms` for a tool that fetches an execution or a task.
pub(super) fn wait_ms_schema() -> Value {
    json!({ "type": "integer", "maximum": WAIT_MS_MAX })
}

/// Builds the schema of a pagination argument. It needs no description, because each page says how to continue.
pub(super) fn cursor_schema() -> Value {
    json!({ "type": "string" })
}

/// Builds the schema of an integer with a default and a maximum.
pub(super) fn integer_schema(default: u64, maximum: u64) -> Value {
    json!({ "type": "integer", "default": default, "maximum": maximum })
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::config::{HostEntry, Mount, NetConfig, NetRule, SecretConfig, SecretSource};

    /// Size budget of `tools/list`, which a client may send to the model on every turn. `tests/interop/openapi`
    /// counts its tokens.
    const LIST_BYTES_MAX: usize = 16_000;

    #[test]
    fn tool_list_is_stable_and_valid() {
        let config = RunConfig::default();
        let list = |has_sessions| -> Vec<Tool> {
            let features = Features {
                has_sessions,
                ..Features::default()
            };
            let all = all(&config, features);
            all.into_iter().map(|definition| definition.tool).collect()
        };
        let tools = list(true);
        assert_eq!(tools, list(true));
        let names: Vec<_> = tools.iter().map(|tool| &*tool.name).collect();
        assert_eq!(names[0], "run_js");
        assert!(names.contains(&"session_log"));
        let without = list(false);
        assert!(
            without
                .iter()
                .all(|tool| !tool.name.starts_with("session_"))
        );
        assert!(
            without[0].input_schema["properties"]
                .get("session")
                .is_none()
        );
        for tool in &tools {
            assert!(tool.name.len() <= 64);
            assert!(
                tool.name
                    .bytes()
                    .all(|byte| byte.is_ascii_lowercase() || byte == b'_')
            );
            assert_eq!(tool.input_schema["type"], "object", "{}", tool.name);
            assert!(tool.annotations.is_some());
            // Older protocol versions require each property schema to be an object, so `true` is not allowed.
            for (name, property) in tool.input_schema["properties"].as_object().unwrap() {
                assert!(property.is_object(), "{}: {name} is {property}", tool.name);
            }
        }
    }

    #[test]
    fn tool_list_fits_size_budget() {
        // Every list in the descriptions is as long as it can get.
        let names: Vec<_> = (0..100).map(|it| format!("name-{it}")).collect();
        let hosts = HostEntry::list(&names).unwrap();
        let net = NetConfig {
            rules: hosts.iter().cloned().map(NetRule::of).collect(),
            ..NetConfig::default()
        };
        let mount = |name: &String| Mount {
            name: name.clone(),
            directory: "/srv".into(),
            is_writable: true,
            allowed: Vec::new(),
        };
        let secret = |name: &String| SecretConfig {
            name: name.clone(),
            source: SecretSource::Env(name.clone()),
            hosts: hosts.clone(),
            places: Vec::new(),
            aws4_key_id: None,
            is_hmac_key: false,
            is_login: false,
        };
        let reachable = code_tool::reachable_hosts(&net);
        let mounts: Vec<_> = names.iter().map(mount).collect();
        let secrets: Vec<_> = names.iter().map(secret).collect();
        let features = Features {
            hosts: reachable.as_deref(),
            packages: Some(&names),
            mounts: &mounts,
            secrets: &secrets,
            ..Features::default()
        };
        let mut sizes = Vec::new();
        for definition in all(&RunConfig::default(), features) {
            let json = serde_json::to_string(&definition.tool).unwrap();
            sizes.push((json.len(), definition.tool.name));
        }
        let bytes: usize = sizes.iter().map(|(bytes, _)| bytes).sum();
        sizes.sort();
        assert!(bytes <= LIST_BYTES_MAX, "{bytes} bytes: {sizes:?}");
    }

    #[test]
    fn optional_tools_fit_size_budget() {
        use crate::mcp::tools::{agents, bash, tool_search};

        // 5,000 tokens are about 17,400 bytes, of which a server's own hosts, mounts and templates need some.
        const ALL_TOOLS_BYTES_MAX: usize = 16_600;
        let mut tools = all(&RunConfig::default(), Features::default());
        tools.extend([
            bash::definition(&Default::default(), Features::default()),
            tool_search::definition(),
        ]);
        tools.extend(agents::definitions());
        let bytes: usize = tools
            .iter()
            .map(|definition| serde_json::to_string(&definition.tool).unwrap().len())
            .sum();
        assert!(bytes <= ALL_TOOLS_BYTES_MAX, "{bytes} bytes");
    }

    #[test]
    fn code_is_the_first_argument() {
        let tools = all(&RunConfig::default(), Features::default());
        let properties = tools[0].tool.input_schema["properties"]
            .as_object()
            .unwrap();
        assert_eq!(properties.keys().next().unwrap(), "code");
        assert_eq!(properties["timeout_ms"]["maximum"], 300_000);
        assert_eq!(properties["heap_mb"]["default"], 256);
    }
}
