//! Reads the JSON files in which Claude, VS Code, Cursor and Gemini CLI list their MCP servers.

use std::path::{Path, PathBuf};

use serde::Deserialize as _;
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::error::{ServerProblem, ToolsError};
use super::server::ServerConfig;
use super::server_table::{ServerTable, is_name_character};
use super::variables::Variables;
use crate::util::text;

/// JSON pointers to the objects that list servers.
const SERVER_LISTS: [&str; 3] = ["/mcpServers", "/servers", "/mcp/servers"];
/// The directories in which clients keep a workspace's settings.
const SETTINGS_DIRECTORIES: [&str; 3] = [".vscode", ".cursor", ".gemini"];
/// Keys that concern only a client's user interface, and are ignored without a warning.
const CLIENT_KEYS: [&str; 7] = [
    "alwaysAllow",
    "autoApprove",
    "description",
    "dev",
    "gallery",
    "trust",
    "version",
];

/// Returns the enabled servers of a file.
pub(super) fn read(
    path: &Path,
    variables: &Variables<'_>,
    warnings: &mut Vec<String>,
) -> Result<Vec<ServerConfig>, ToolsError> {
    let document = parse(path).map_err(|reason| ToolsError::File {
        path: path.to_owned(),
        reason,
    })?;
    let variables = Variables {
        workspace: workspace_of(path),
        ..variables.clone()
    };
    let mut servers = Vec::new();
    for (name, entry) in server_lists(&document).flatten() {
        if !is_selected(&document, name) {
            continue;
        }
        let table = table(name, entry, warnings).map_err(|problem| ToolsError::Server {
            name: name.clone(),
            problem,
        })?;
        if table.is_this_program() {
            continue;
        }
        let identifier = name.replace(|letter| !is_name_character(letter), "_");
        servers.extend(table.server(&identifier, &variables)?);
    }
    Ok(servers)
}

fn parse(path: &Path) -> Result<Value, String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let text = text::decode_owned(bytes).map_err(|error| error.to_string())?;
    let text = Zeroizing::new(text);
    let document = jsonc_parser::parse_to_serde_value::<Value>(&text, &Default::default());
    let document = document.map_err(|error| format!("it is not valid JSON: {error}"))?;
    if server_lists(&document).next().is_none() {
        return Err("it has no \"mcpServers\" or \"servers\" object".to_owned());
    }
    Ok(document)
}

fn server_lists(document: &Value) -> impl Iterator<Item = &Map<String, Value>> {
    let lists = SERVER_LISTS.into_iter();
    lists.filter_map(|pointer| document.pointer(pointer)?.as_object())
}

/// Applies Gemini CLI's lists of allowed and excluded servers.
fn is_selected(document: &Value, name: &str) -> bool {
    let contains_name = |pointer| {
        let names = document.pointer(pointer)?.as_array()?;
        Some(names.iter().any(|listed| listed == name))
    };
    contains_name("/mcp/allowed") != Some(false) && contains_name("/mcp/excluded") != Some(true)
}

/// The directory that the file configures.
fn workspace_of(file: &Path) -> PathBuf {
    let mut path = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    path.pop();
    if SETTINGS_DIRECTORIES.iter().any(|name| path.ends_with(name)) {
        path.pop();
    }
    path
}

/// Converts an entry. Other programs read the same file, so an unknown key is only a warning.
fn table(
    name: &str,
    entry: &Value,
    warnings: &mut Vec<String>,
) -> Result<ServerTable, ServerProblem> {
    // Serde's messages quote the offending value, which may be a credential.
    let invalid = |key: &str, error: &serde_json::Error| {
        let message = error.to_string();
        let expected = message.rfind("expected").map(|at| &message[at..]);
        ServerProblem::Value {
            key: key.to_owned(),
            expected: expected.unwrap_or("it is set twice").to_owned(),
        }
    };
    let entry = Map::<String, Value>::deserialize(entry).map_err(|it| invalid(name, &it))?;
    let mut known = Map::new();
    for (key, mut value) in entry {
        if value.is_null() || CLIENT_KEYS.contains(&key.as_str()) {
            continue;
        }
        if !is_known_key(&key) {
            warnings.push(format!(
                "MCP server {name:?}: ignoring the unsupported key {key:?}"
            ));
            continue;
        }
        stringify_members(&mut value);
        known.insert(key.clone(), value);
        // Converting after each key attributes an error to that key.
        let so_far = ServerTable::deserialize(Value::Object(known.clone()));
        so_far.map_err(|error| invalid(&key, &error))?;
    }
    ServerTable::deserialize(Value::Object(known)).map_err(|error| invalid(name, &error))
}

/// Whether [`ServerTable`] has a field with this name or alias.
fn is_known_key(key: &str) -> bool {
    // Every field accepts one of these values.
    let samples = [
        Value::Null,
        Value::Bool(false),
        Value::Array(Vec::new()),
        Value::Object(Map::new()),
    ];
    samples.into_iter().any(|sample| {
        let entry = Map::from_iter([(key.to_owned(), sample)]);
        ServerTable::deserialize(Value::Object(entry)).is_ok()
    })
}

/// Converts numbers and booleans in `args`, `env` and `headers` to strings, as the clients do.
fn stringify_members(value: &mut Value) {
    let members: Vec<&mut Value> = match value {
        Value::Array(items) => items.iter_mut().collect(),
        Value::Object(members) => members.values_mut().collect(),
        _ => return,
    };
    for member in members {
        if member.is_number() || member.is_boolean() {
            *member = Value::String(member.to_string());
        }
    }
}
