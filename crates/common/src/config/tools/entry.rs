//! Converts a server's entry from the forms of the various MCP clients to a [`ServerTable`].

use std::fmt;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::error::ServerProblem;
use super::server_table::ServerTable;
use super::spelling::resembles;
use crate::config::sources::unknown_key;
use crate::util::lenient::Lenient;

/// Keys that concern only a client's user interface, and are ignored without a warning.
const INTERFACE_KEYS: [&str; 9] = [
    "alwaysAllow",
    "autoApprove",
    "description",
    "dev",
    "gallery",
    "name",
    "source",
    "trust",
    "version",
];
/// Keys of Codex that have no effect here. Unlike other unknown keys, they are no error in the `--config` file.
const CODEX_KEYS: [&str; 8] = [
    "auth",
    "default_tools_approval_mode",
    "environment_id",
    "experimental_environment",
    "oauth_resource",
    "required",
    "supports_parallel_tool_calls",
    "tools",
];
/// Names that restrict a server in other clients, or misspell one that does so here, each with the key to use.
const RESTRICTING_KEYS: [(&str, &str); 13] = [
    ("include-tools", "include-tools"),
    ("enabled-tools", "include-tools"),
    ("allowed-tools", "include-tools"),
    ("exclude-tools", "exclude-tools"),
    ("disabled-tools", "exclude-tools"),
    ("disallowed-tools", "exclude-tools"),
    ("blocked-tools", "exclude-tools"),
    ("denied-tools", "exclude-tools"),
    ("roles", "roles"),
    ("owners", "owners"),
    ("roots", "roots"),
    ("enabled", "enabled"),
    ("disabled", "disabled"),
];
/// Keys that only Cline and its forks write.
const CLINE_KEYS: [&str; 3] = ["alwaysAllow", "autoApprove", "transportType"];
/// The longest `timeout` that Cline accepts.
const CLINE_TIMEOUT_SECS_MAX: f64 = 3600.0;

/// The kind of file that contains an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The `--config` file, in which a mistake prevents startup.
    ConfigFile,
    /// An `--mcp-servers` file. Other programs read it too, so it may have keys and entries that only they can use.
    ClientFile,
}

/// A server's entry as it was written. `Debug` output hides it, because it may contain credentials.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct ServerEntry(pub(super) Value);

impl fmt::Debug for ServerEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(server entry)")
    }
}

impl ServerEntry {
    /// Whether the entry refers to the named secret.
    pub(super) fn mentions_secret(&self, name: &str) -> bool {
        self.0.to_string().contains(&format!("${{secret:{name}}}"))
    }

    /// Checks the keys and the types of their values.
    pub(super) fn table(
        &self,
        origin: Origin,
        warnings: &mut Vec<String>,
    ) -> Result<ServerTable, ServerProblem> {
        let mut entry = self
            .0
            .as_object()
            .ok_or(ServerProblem::NotAnObject)?
            .clone();
        normalize(&mut entry);
        let is_from_cline = CLINE_KEYS.iter().any(|key| entry.contains_key(*key));
        let mut known = Map::new();
        let mut table = ServerTable::default();
        for (key, value) in entry {
            if INTERFACE_KEYS.contains(&key.as_str()) {
                continue;
            }
            let remedy = restriction_remedy(&key, &value);
            known.insert(key.clone(), value);
            // Converting after each key attributes an error to that key.
            let message = match Lenient::<ServerTable>::deserialize(Value::Object(known.clone())) {
                Ok(Lenient(converted)) => {
                    table = converted;
                    continue;
                }
                Err(error) => error.to_string(),
            };
            let Some((_, advice)) = unknown_key::key_and_advice(&message) else {
                let expected = expectation(&message).to_owned();
                return Err(ServerProblem::Value { key, expected });
            };
            if origin == Origin::ConfigFile && !CODEX_KEYS.contains(&key.as_str()) {
                let advice = advice
                    .unwrap_or_else(|| "see `mcp-v8 docs configuration` for the keys".to_owned());
                return Err(ServerProblem::UnknownKey { key, advice });
            }
            if let Some(remedy) = remedy {
                return Err(ServerProblem::IgnoredRestriction { key, remedy });
            }
            warnings.push(format!("ignoring the unsupported key {key:?}"));
            known.remove(&key);
        }
        if let Some(timeout) = table.timeout_ms()
            && (timeout < 1000.0 || (is_from_cline && timeout <= CLINE_TIMEOUT_SECS_MAX))
        {
            warnings.push(format!(
                "`timeout` is in milliseconds, so calls fail after {timeout} ms; if it means seconds, as in Cline, \
                 also set `timeout-secs` to {timeout}"
            ));
        }
        Ok(table)
    }
}

/// What to write instead of an unsupported key, if ignoring it would let code do more than the entry allows.
fn restriction_remedy(key: &str, value: &Value) -> Option<String> {
    let needs_approval = match (key, value) {
        ("default_tools_approval_mode", _) => value == "prompt",
        ("tools", Value::Object(tools)) => {
            tools.values().any(|tool| tool["approval_mode"] == "prompt")
        }
        _ => false,
    };
    if needs_approval {
        return Some("use `approve` in [tools] instead".to_owned());
    }
    if key == "sandboxEnabled" && value.as_bool() == Some(true) {
        return Some("remove it, and start the server in a container".to_owned());
    }
    let (_, instead) = RESTRICTING_KEYS
        .iter()
        .find(|(name, _)| resembles(key, name))?;
    Some(format!("use `{instead}` instead"))
}

/// The end of a message from serde, whose start quotes the offending value, which may be a credential.
pub(super) fn expectation(message: &str) -> &str {
    message
        .rfind("expected")
        .map_or("it is set twice", |start| &message[start..])
}

fn normalize(entry: &mut Map<String, Value>) {
    // Continue nests the settings in `transport`, and Zed in `command`.
    for key in ["transport", "command"] {
        if let Some(Value::Object(nested)) = entry.get(key).cloned() {
            entry.remove(key);
            for (name, value) in nested {
                let name = if name == "path" { key } else { name.as_str() };
                entry.entry(name).or_insert(value);
            }
        }
    }
    // Settings dialogs leave unused fields empty.
    let may_be_empty = ["type", "command", "args", "url", "envFile"];
    entry.retain(|key, value| {
        !(value.is_null() || (value.as_str() == Some("") && may_be_empty.contains(&key.as_str())))
    });
    for (preferred, other) in [
        ("type", "transport"),
        ("httpUrl", "url"),
        ("httpUrl", "serverUrl"),
        ("url", "serverUrl"),
    ] {
        if entry.contains_key(preferred) {
            entry.remove(other);
        }
    }
    // Copilot lists the tools to offer in `tools`.
    if entry.get("tools").is_some_and(Value::is_array)
        && let Some(tools) = entry.remove("tools")
    {
        entry.entry("includeTools").or_insert(tools);
    }
    normalize_opencode(entry);
    // Codex also accepts `{ name = "NAME", source = "local" }`.
    for variable in entry.get_mut("env_vars").map(members).unwrap_or_default() {
        if let Some(name) = variable.get("name").cloned() {
            *variable = name;
        }
    }
    entry.values_mut().for_each(stringify_members);
}

/// OpenCode has the whole command line in `command`, calls `env` `environment`, and writes variables as `{env:NAME}`.
fn normalize_opencode(entry: &mut Map<String, Value>) {
    let words = entry.get("command").and_then(Value::as_array).cloned();
    if words.is_none() && entry.get("type").and_then(Value::as_str) != Some("remote") {
        return;
    }
    if let Some([program, arguments @ ..]) = words.as_deref() {
        entry.insert("command".to_owned(), program.clone());
        if let Value::Array(args) = entry.entry("args").or_insert(Value::Array(Vec::new())) {
            *args = [arguments, args.as_slice()].concat();
        }
    }
    if let Some(environment) = entry.remove("environment") {
        entry.entry("env").or_insert(environment);
    }
    entry.values_mut().for_each(convert_opencode_variables);
}

fn convert_opencode_variables(value: &mut Value) {
    if let Value::String(text) = value {
        *text = text.replace("${env:", "{env:").replace("{env:", "${env:");
    }
    members(value)
        .into_iter()
        .for_each(convert_opencode_variables);
}

fn members(value: &mut Value) -> Vec<&mut Value> {
    match value {
        Value::Array(items) => items.iter_mut().collect(),
        Value::Object(fields) => fields.values_mut().collect(),
        _ => Vec::new(),
    }
}

/// Converts numbers and booleans in `args`, `env` and `headers` to strings, as the clients do. `null` means unset.
fn stringify_members(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|_, field| !field.is_null());
    }
    for member in members(value) {
        // The parser has rounded an integer beyond 64 bits. It stays a number, and so is rejected.
        let is_rounded = member.is_f64()
            && member
                .as_f64()
                .is_some_and(|number| number.abs() >= i64::MAX as f64);
        if (member.is_number() && !is_rounded) || member.is_boolean() {
            *member = Value::String(member.to_string());
        }
    }
}
