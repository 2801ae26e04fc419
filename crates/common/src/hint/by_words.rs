//! The advice that only its words identify.
//!
//! The worker's protocol has no names for messages, and a stored engine never changes. Warnings, and the hints of 0.7.0
//! and earlier, are stored as plain text. The phrases here must therefore stay as they are. New advice gets a
//! [`HintName`](super::HintName) instead.

use super::Reader;
use crate::config::PerLimit;
use crate::old_engine::EngineCapability;

/// The phrases with which an engine's error recommends an MCP tool.
const TOOL_PHRASES: [(&str, &str); 2] = [
    ("`mcp-v8 task create`, `task_create`", "task_create"),
    ("Send the command as a run in the language `bash`", "bash"),
];

/// The advice to raise the limit in this field, for a warning. A hint uses [`Hint::raise`](super::Hint::raise).
pub fn raise_limit(field: &str) -> String {
    format!("raise `{field}`")
}

/// The MCP tool that an engine's error message recommends.
pub fn recommended_tool(message: &str) -> Option<&'static str> {
    let mut phrases = TOOL_PHRASES.into_iter();
    phrases.find_map(|(phrase, tool)| message.contains(phrase).then_some(tool))
}

/// What an old engine lacks, if its error message says so. These errors have no code.
pub fn missing_capability(message: &str) -> Option<EngineCapability> {
    if message.starts_with("import and export are not available")
        || message.ends_with("modules are not available here")
    {
        Some(EngineCapability::Modules)
    } else if message.contains("there are no other programs") {
        Some(EngineCapability::Commands)
    } else {
        None
    }
}

/// Replaces the advice that needs an argument which `reader` lacks.
pub(super) fn without_missing_arguments(reader: Reader, text: &str) -> String {
    let mut words = text.to_owned();
    if matches!(reader, Reader::Model | Reader::Person) {
        return words;
    }
    if reader == Reader::CodeOnly {
        words = words.replace(
            "Pass `keep_processes` to keep them running",
            "Start a server and its client in one command",
        );
    }
    words = words.replace("Raise that limit, or save", "Save");
    for (limit, _) in PerLimit::BUILTIN.each() {
        if !(reader == Reader::Agent && limit == "timeout_ms") {
            words = words.replace(
                &raise_limit(limit),
                "ask an operator to raise the default limit",
            );
        }
    }
    words
}
