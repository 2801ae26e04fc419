//! Reads the files in which MCP clients list their servers.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::entry::ServerEntry;
use super::error::ToolsError;
use crate::config::SecretText;
use crate::config::sources::lookalike::{Lookalike, line_at};
use crate::util::{json_text, text};

/// JSON pointers to the objects that list servers. A file may have several.
const SERVER_LISTS: [&str; 3] = ["/mcpServers", "/servers", "/mcp/servers"];
/// The lists of Codex, Zed, Amp, VS Code's settings and workspaces, and dev containers.
const OTHER_SERVER_LISTS: [&str; 6] = [
    "/mcp_servers",
    "/context_servers",
    "/amp.mcpServers",
    "/mcp.servers",
    "/settings/mcp/servers",
    "/customizations/vscode/mcp/servers",
];
/// The lists of OpenCode and of Claude's plugins. Other files have unrelated settings in these positions.
const AMBIGUOUS_SERVER_LISTS: [&str; 2] = ["/mcp", ""];
/// The lists of the values for which VS Code prompts.
const INPUT_LISTS: [&str; 5] = [
    "/inputs",
    "/mcp/inputs",
    "/mcp.inputs",
    "/settings/mcp/inputs",
    "/customizations/vscode/mcp/inputs",
];
/// The directories in which clients keep a workspace's settings.
const SETTINGS_DIRECTORIES: [&str; 5] = [".vscode", ".cursor", ".gemini", ".codex", ".zed"];

/// The parts of a client's file that concern servers.
pub(super) struct ClientFile {
    /// The servers, with their names.
    pub entries: Vec<(String, ServerEntry)>,
    /// The id and the default of each input that has one.
    pub input_defaults: Vec<(String, SecretText)>,
}

pub(super) fn read(path: &Path) -> Result<ClientFile, ToolsError> {
    let error = |reason: String| ToolsError::File {
        path: path.to_owned(),
        reason,
    };
    let document = parse(path).map_err(error)?;
    let lists = server_lists(&document);
    if lists.is_empty() {
        return Err(error(
            "it has no \"mcpServers\", \"servers\" or \"mcp_servers\" object".to_owned(),
        ));
    }
    let entries = lists
        .into_iter()
        .flatten()
        .filter(|(name, _)| is_selected(&document, name));
    let inputs = INPUT_LISTS
        .into_iter()
        .filter_map(|pointer| document.pointer(pointer)?.as_array());
    Ok(ClientFile {
        entries: entries
            .map(|(name, entry)| (name.clone(), ServerEntry(entry.clone())))
            .collect(),
        input_defaults: inputs.flatten().filter_map(input_default).collect(),
    })
}

fn input_default(input: &Value) -> Option<(String, SecretText)> {
    let default = match &input["default"] {
        Value::String(text) => text.clone(),
        scalar @ (Value::Number(_) | Value::Bool(_)) => scalar.to_string(),
        _ => return None,
    };
    Some((input["id"].as_str()?.to_owned(), default.into()))
}

fn parse(path: &Path) -> Result<Value, String> {
    let text = Zeroizing::new(text::read_file(path).map_err(|error| error.to_string())?);
    if path
        .extension()
        .is_some_and(|extension| extension == "toml")
    {
        // The full error quotes the line, which may contain a credential.
        return toml::from_str(&text).map_err(|error| {
            if let Some(cause) = Lookalike::in_toml(&text) {
                return cause.to_string();
            }
            let line = line_at(&text, error.span().map_or(0, |span| span.start));
            format!("line {line} is not valid TOML: {}", error.message())
        });
    }
    let json = json_text::replace_lone_surrogates(&text);
    let parse = |json: &str| jsonc_parser::parse_to_serde_value::<Value>(json, &Default::default());
    parse(&json).map_err(|error| {
        match Lookalike::find(&json, |json| Some(parse(json).err()?.range().start)) {
            Some(cause) => format!("it is not valid JSON: {cause}"),
            None => format!("it is not valid JSON: {error}"),
        }
    })
}

fn server_lists(document: &Value) -> Vec<&Map<String, Value>> {
    let list_at = |pointer: &'static str| document.pointer(pointer)?.as_object();
    let mut lists: Vec<_> = SERVER_LISTS.into_iter().filter_map(list_at).collect();
    if lists.is_empty() {
        lists.extend(OTHER_SERVER_LISTS.into_iter().filter_map(list_at));
    }
    if lists.is_empty() {
        let is_server =
            |entry: &Value| entry.get("command").is_some() || entry.get("url").is_some();
        let mut candidates = AMBIGUOUS_SERVER_LISTS.into_iter().filter_map(list_at);
        lists.extend(
            candidates
                .find(|list| list.values().all(Value::is_object) && list.values().any(is_server)),
        );
    }
    lists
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
pub(super) fn workspace_of(file: &Path) -> PathBuf {
    let mut path = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    path.pop();
    if SETTINGS_DIRECTORIES.iter().any(|name| path.ends_with(name)) {
        path.pop();
    }
    path
}
