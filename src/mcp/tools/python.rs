//! The definition of run_python. Its calls are handled as those of run_js.

use agents::code_tool::{Features, run_python_description};
use common::config::RunConfig;
use runs::run::python_defaults;
use serde_json::json;
use wire::ExecutionBody;

use super::definitions::{Definition, input, integer_schema, tool};

pub(super) const NAME: &str = "run_python";

/// The tool accepts the arguments of run_js. The schema omits the rare ones to save tokens.
pub(super) fn definition(config: &RunConfig, features: Features<'_>) -> Definition {
    let defaults = python_defaults(config);
    let mut properties = json!({
        "code": { "type": "string" },
        "input": { "description": "Any JSON value" },
        "files": { "type": "object" },
        "return_files": { "type": "array", "items": { "type": "string" } },
        "idempotency_key": { "type": "string" },
        "wait_ms": { "type": "integer" },
        "timeout_ms": integer_schema(defaults.timeout_ms, config.limits.timeout_ms.max),
        "memory_mb": integer_schema(defaults.memory_mb, config.limits.memory_mb.max),
    });
    if !features.offers("run_js") {
        // Hints name these limits, which the model otherwise learns from the schema of run_js.
        for (name, _) in config.limits.each() {
            if properties.get(name).is_none() {
                properties[name] = json!({ "type": "integer" });
            }
        }
    }
    if features.has_sessions {
        properties["session"] = json!({ "type": "string" });
        properties["heap"] = json!({ "type": "string" });
    }
    tool::<ExecutionBody>(
        NAME,
        "Run Python",
        run_python_description(config, features, true),
        input(properties, &["code"]),
    )
}
