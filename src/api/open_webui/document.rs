//! The OpenAPI document from which Open WebUI takes the model's tools.
//!
//! The document is public, so its descriptions are generic; the system prompt has the packages and hosts. Open WebUI
//! knows the names `run_command`, `write_file` and `display_file`, and updates its file pane after them.

use common::config::Config;
use serde_json::{Map, Value, json};

/// An argument's name, JSON type and description, and whether it is required.
type Argument = (&'static str, &'static str, &'static str, bool);

const PATH: Argument = (
    "path",
    "string",
    "Absolute, or relative to /workspace",
    true,
);

pub(super) fn of(config: &Config) -> Value {
    let mut paths = Map::new();
    let mut add = |path: &str, operation: Value| paths.insert(path.to_owned(), operation);
    if config.run.python.is_some() {
        let description = "Run Python in this chat's sandbox. Variables and files persist between calls. Returns the \
                           last expression, the printed output and any charts.";
        let code = ("code", "string", "Python", true);
        add("/run/python", post("run_python", description, &[code]));
    }
    let description = "Run JavaScript or TypeScript in this chat's sandbox. Variables and files persist between \
                       calls. Returns the last expression and the console output.";
    let code = ("code", "string", "JavaScript or TypeScript", true);
    add("/run/js", post("run_js", description, &[code]));
    if config.commands.is_some() {
        let description = "Run a bash command on this chat's files, and wait for it to end.";
        let command = ("command", "string", "A bash script", true);
        add("/run/command", post("run_command", description, &[command]));
    }
    let directory = ("directory", "string", "Default: /workspace", false);
    let description = "List a directory.";
    add("/files/list", get("list_files", description, &[directory]));
    let description = "Read a text file, or look at an image. The user does not see it.";
    let arguments = [
        PATH,
        ("start_line", "integer", "The first line, from 1", false),
        ("end_line", "integer", "The last line", false),
    ];
    add("/files/excerpt", get("read_file", description, &arguments));
    let description = "Create or replace a text file, in UTF-8, and create its directories.";
    let arguments = [PATH, ("content", "string", "The whole text", true)];
    add("/files/write", post("write_file", description, &arguments));
    let description = "Show a file or a chart to the user, who can then download it.";
    add("/files/display", get("display_file", description, &[PATH]));
    json!({
        "openapi": "3.1.0",
        "info": {"title": "mcp-v8", "description": "A code interpreter", "version": "1"},
        "paths": paths,
    })
}

fn get(name: &str, description: &str, arguments: &[Argument]) -> Value {
    let parameters = arguments.iter().map(|(name, kind, description, is_required)| {
        let schema = json!({"type": kind});
        json!({"name": name, "in": "query", "description": description, "required": is_required, "schema": schema})
    });
    let mut operation = operation(name, description);
    operation["parameters"] = parameters.collect();
    json!({"get": operation})
}

fn post(name: &str, description: &str, arguments: &[Argument]) -> Value {
    let mut properties = Map::new();
    let mut required = Vec::new();
    for &(name, kind, description, is_required) in arguments {
        let schema = json!({"type": kind, "description": description});
        properties.insert(name.to_owned(), schema);
        required.extend(is_required.then_some(name));
    }
    let schema = json!({"type": "object", "properties": properties, "required": required});
    let mut operation = operation(name, description);
    operation["requestBody"] =
        json!({"required": true, "content": {"application/json": {"schema": schema}}});
    json!({"post": operation})
}

fn operation(name: &str, description: &str) -> Value {
    json!({"operationId": name, "description": description, "responses": {"200": {"description": "The result"}}})
}
